//! The descriptions that agents store with their copies, as far as this leader has heard of them.
//!
//! A new leader can't tell whether its state is the latest one. So it launches no task on a copy before it has seen a
//! task there, or the copy's agent has said that nothing has replaced it.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::net::SocketAddr;
use std::time::Duration;

use model::AgentId;
use transfers::descriptions::{Describe, Described, Description};

use super::{Agents, ListState, Presence, Store};
use crate::scheduler::{Changed, ClockStep, Effect, Timer, Turn};
use crate::state::{Agent, CopyState, Volume, VolumeCopy, VolumeName};
use crate::{Timestamp, VolumeId};

/// Time without an answer after which an agent counts as silent. Those of Apache Mesos never answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(4);

/// The first and the longest interval at which a request is repeated.
const RETRY_INTERVALS: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(10));

/// Interval at which an agent without descriptions is asked again, since it may have been upgraded.
const UPGRADE_INTERVAL: Duration = Duration::from_secs(600);

#[derive(Debug, Clone, Default)]
pub(crate) struct Descriptions {
    /// The scheduler's name.
    scheduler: String,
    agents: BTreeMap<SocketAddr, Exchange>,
    /// The volumes with a copy whose agent has not confirmed its description.
    unconfirmed: BTreeSet<VolumeName>,
    /// The copies that some scheduler has created, and that the state doesn't have.
    strangers: BTreeMap<VolumeId, (AgentId, SocketAddr)>,
    /// Whether the master's list of agents is due, which shows such copies.
    wants_list: bool,
    has_list: bool,
    changes: BTreeSet<Changed>,
}

/// The requests to one agent, and its answers.
#[derive(Debug, Clone, Default)]
struct Exchange {
    answer: Option<Answer>,
    /// The latest request.
    sent: Option<Describe>,
    /// Time of the first request without an answer.
    waiting_since: Option<Timestamp>,
    is_silent: bool,
    /// Time from which the latest request is repeated, and the interval before it.
    retry: (Timestamp, Duration),
}

#[derive(Debug, Clone, PartialEq)]
enum Answer {
    Copies(Described),
    /// The agent is of an earlier release.
    Unsupported,
}

impl Descriptions {
    /// `may_have_volumes` is false for a scheduler without a role.
    pub(crate) fn new(scheduler: &str, store: &Store, may_have_volumes: bool) -> Self {
        Self {
            scheduler: scheduler.to_owned(),
            unconfirmed: store.volumes.keys().cloned().collect(),
            wants_list: may_have_volumes,
            ..Self::default()
        }
    }

    pub(crate) fn wants_list(&self) -> bool {
        self.wants_list
    }

    pub(crate) fn want_list(&mut self) {
        self.wants_list = true;
    }

    /// Replaces the copies that the state doesn't have by those of a new list of agents.
    pub(crate) fn set_strangers<'a>(&mut self, found: impl Iterator<Item = (&'a str, &'a Agent)>) {
        self.strangers.clear();
        self.add_strangers(found);
        self.has_list = true;
        if mem::take(&mut self.wants_list) {
            self.changes.insert(Changed::Descriptions);
        }
    }

    pub(crate) fn add_strangers<'a>(&mut self, found: impl Iterator<Item = (&'a str, &'a Agent)>) {
        let located =
            |(id, agent): (&str, &Agent)| Some((id.into(), (agent.id.clone(), agent.daemon()?)));
        self.strangers.extend(found.filter_map(located));
    }

    /// Returns those of them that describe themselves as this scheduler's, each with its agent.
    pub(crate) fn own_strangers(&self) -> Vec<(VolumeId, AgentId, Description)> {
        let described = self.strangers.iter().filter_map(|(id, (agent, address))| {
            let description = self.stored(*address, id)?.as_ref()?;
            self.is_own(description)
                .then(|| (id.clone(), agent.clone(), description.clone()))
        });
        described.collect()
    }

    pub(crate) fn forget_stranger(&mut self, id: &VolumeId) {
        self.strangers.remove(id);
    }

    pub(crate) fn is_own(&self, description: &Description) -> bool {
        description.scheduler == self.scheduler
    }

    /// Records an agent's answer. `None` means that it has no actor for descriptions.
    pub(crate) fn record(
        &mut self,
        address: SocketAddr,
        described: Option<Described>,
        now: Timestamp,
    ) {
        let Some(exchange) = self.agents.get_mut(&address) else {
            return;
        };
        if described.is_none() {
            exchange.retry.0 = now + UPGRADE_INTERVAL;
        }
        let answer = Some(described.map_or(Answer::Unsupported, Answer::Copies));
        if mem::take(&mut exchange.is_silent) || exchange.answer != answer {
            self.changes.insert(Changed::Descriptions);
        }
        (exchange.answer, exchange.waiting_since) = (answer, None);
    }

    /// Returns an agent's entry for a copy, if it has said that it has the copy.
    fn stored(&self, address: SocketAddr, id: &VolumeId) -> Option<&Option<Description>> {
        match self.agents.get(&address)?.answer.as_ref()? {
            Answer::Copies(described) => described.copies.get(id.as_str()),
            Answer::Unsupported => None,
        }
    }

    fn is_confirmed(&self, address: SocketAddr, id: &VolumeId, wanted: &Description) -> bool {
        let stored = self.stored(address, id).and_then(Option::as_ref);
        stored.is_some_and(|it| !wanted.adds_to(it))
    }

    /// Returns whether an agent has timed out, or has no descriptions.
    fn cannot_answer(&self, address: SocketAddr) -> bool {
        let exchange = self.agents.get(&address);
        exchange.is_some_and(|it| it.is_silent || it.answer == Some(Answer::Unsupported))
    }

    /// Returns whether all copies within reach have told what they are, as far as they can.
    pub(crate) fn has_surveyed(&self) -> bool {
        let is_heard = |(id, (_, address)): (_, &(_, _))| {
            self.stored(*address, id).is_some() || self.cannot_answer(*address)
        };
        self.has_list && self.strangers.iter().all(is_heard)
    }

    /// Returns whether a task may get the current copy of a volume.
    pub(crate) fn allows(&self, volume: &Volume, store: &Store, agents: &Agents) -> bool {
        match volume.current() {
            _ if volume.name.is_placeholder() => true,
            Some(copy) if matches!(copy.state, CopyState::Outdated(_)) => false,
            Some(copy) if store.is_trusted(&copy.id) => true,
            _ => self.has_surveyed() && volume.kept().all(|it| !self.awaits(volume, it, agents)),
        }
    }

    /// Returns whether tasks wait for a copy's agent to confirm its description.
    fn awaits(&self, volume: &Volume, copy: &VolumeCopy, agents: &Agents) -> bool {
        let Some(address) = address_of(copy, agents) else {
            return false;
        };
        if self.is_confirmed(address, &copy.id, &volume.describe(copy, &self.scheduler)) {
            return false;
        }
        let answer = self.agents.get(&address).and_then(|it| it.answer.as_ref());
        match answer {
            _ if !copy.is_current() => may_answer(copy, agents) && !self.cannot_answer(address),
            Some(Answer::Unsupported) => false,
            // Generation 1 replaces no copy, so tasks need not wait until its description is written. The disk may be full.
            Some(Answer::Copies(_)) => {
                copy.generation > 1 || self.stored(address, &copy.id).is_none()
            }
            None => copy.is_described || !self.cannot_answer(address),
        }
    }

    /// Returns the current copy of a volume, if tasks wait because its agent is silent.
    pub(crate) fn unchecked<'a>(
        &self,
        volume: &'a Volume,
        store: &Store,
        agents: &Agents,
    ) -> Option<&'a VolumeCopy> {
        volume.current().filter(|copy| {
            address_of(copy, agents).is_some_and(|it| self.cannot_answer(it))
                && !self.allows(volume, store, agents)
        })
    }

    /// Sends the descriptions that agents have not confirmed, and asks those that have copies of unknown origin.
    pub(crate) fn send(&mut self, store: &mut Store, agents: &Agents, turn: &mut Turn<'_, '_>) {
        let mut requests = BTreeMap::<_, Describe>::new();
        let mut open = mem::take(&mut self.unconfirmed);
        open.extend(store.take_edited_volumes());
        let volumes = open.iter().filter_map(|it| store.volumes.get(it));
        for volume in volumes.filter(|it| !it.name.is_placeholder()) {
            for copy in volume.kept() {
                let (address, wanted) = (
                    address_of(copy, agents),
                    volume.describe(copy, &self.scheduler),
                );
                if address.is_some_and(|it| self.is_confirmed(it, &copy.id, &wanted)) {
                    continue;
                }
                self.unconfirmed.insert(volume.name.clone());
                if let Some(address) = address.filter(|_| may_answer(copy, agents)) {
                    let request = requests.entry(address).or_default();
                    request.copies.insert(copy.id.to_string(), wanted);
                }
            }
        }
        for (id, (_, address)) in &self.strangers {
            if self.stored(*address, id).is_none() {
                requests.entry(*address).or_default();
            }
        }
        for (address, request) in requests {
            let exchange = self.agents.entry(address).or_default();
            if exchange.send(address, request, turn) {
                self.changes.insert(Changed::Descriptions);
            }
        }
    }

    pub(crate) fn shift(&mut self, step: ClockStep) {
        for exchange in self.agents.values_mut() {
            let times = exchange
                .waiting_since
                .iter_mut()
                .chain([&mut exchange.retry.0]);
            times.for_each(|it| *it = step.apply(*it));
        }
    }

    pub(crate) fn take_changes(&mut self) -> BTreeSet<Changed> {
        mem::take(&mut self.changes)
    }
}

impl Exchange {
    /// Sends a request if it is new or due again. Returns whether the agent has just become silent.
    fn send(&mut self, address: SocketAddr, request: Describe, turn: &mut Turn<'_, '_>) -> bool {
        let is_new =
            self.sent.as_ref() != Some(&request) && self.answer != Some(Answer::Unsupported);
        if is_new || self.retry.0 <= turn.now {
            let (first, longest) = RETRY_INTERVALS;
            let interval = if is_new {
                first
            } else {
                (self.retry.1 * 2).min(longest)
            };
            self.retry = (turn.now + interval, interval);
            self.waiting_since.get_or_insert(turn.now);
            self.sent = Some(request.clone());
            turn.effects.push(Effect::Describe(address, request));
        }
        let timeout = self
            .waiting_since
            .filter(|_| !self.is_silent)
            .map(|it| it + ANSWER_TIMEOUT);
        let has_timed_out = timeout.is_some_and(|it| it <= turn.now);
        self.is_silent |= has_timed_out;
        let next = timeout
            .filter(|_| !has_timed_out)
            .map_or(self.retry.0, |it| it.min(self.retry.0));
        turn.timers.set(Timer::Describe(address), next);
        has_timed_out
    }
}

/// Returns the address of a copy's agent. Earlier releases did not store it.
pub(crate) fn address_of(copy: &VolumeCopy, agents: &Agents) -> Option<SocketAddr> {
    let listed = agents.get(&copy.agent.id).and_then(|it| it.agent.daemon());
    listed.or_else(|| copy.agent.daemon())
}

/// Returns whether the agent of a copy may be within reach, and have it.
fn may_answer(copy: &VolumeCopy, agents: &Agents) -> bool {
    let known = agents.get(&copy.agent.id);
    agents.list_state() != ListState::Available
        || (known.is_some_and(|it| it.presence != Presence::Away) && !agents.lacks(copy))
}
