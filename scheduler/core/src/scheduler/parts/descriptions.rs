//! The descriptions that agents store with their copies, as far as this leader has heard of them.
//!
//! A new leader can't tell whether its state is the latest one. So it launches no task on a copy before it has seen a
//! task there, or the copy's agent has said that nothing has replaced it.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::net::SocketAddr;
use std::time::Duration;

use extensions::descriptions::{Describe, Described, Description};
use extensions::exchange::{Exchange, Intervals, Status};
use model::AgentId;

use super::{Agents, ListState, Presence, Store};
use crate::VolumeId;
use crate::scheduler::{Changed, Effect, Timer, Turn};
use crate::state::{Agent, CopyState, Volume, VolumeCopy, VolumeName};

/// The intervals of the requests that launches wait for. Agents of Apache Mesos never answer.
pub(super) const INTERVALS: Intervals = Intervals {
    first_retry: Duration::from_millis(500),
    max_retry: Duration::from_secs(10),
    timeout: Duration::from_secs(4),
};

#[derive(Debug, Clone, Default)]
pub(crate) struct Descriptions {
    /// The scheduler's name.
    scheduler: String,
    agents: BTreeMap<SocketAddr, Asked>,
    /// The volumes with a copy whose agent has not confirmed its description.
    unconfirmed: BTreeSet<VolumeName>,
    /// The copies that some scheduler has created, and that the state doesn't have.
    strangers: BTreeMap<VolumeId, (AgentId, SocketAddr)>,
    /// The copies on which a task could not start, each with whether its agent has said that its folder is gone.
    suspects: BTreeMap<VolumeId, bool>,
    /// Whether the master's list of agents is due, which shows such copies.
    wants_list: bool,
    has_list: bool,
    changes: BTreeSet<Changed>,
}

/// The latest request to one agent, and its latest answer.
#[derive(Debug, Clone)]
struct Asked {
    exchange: Exchange,
    request: Describe,
    answer: Option<Described>,
}

/// An agent's word on a copy.
pub(crate) enum Testimony {
    Described(Description),
    Undescribed,
    /// The agent stores no descriptions.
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

    /// Returns those of them whose agents have answered, each with its agent and the answer.
    pub(crate) fn answered_strangers(&self) -> Vec<(VolumeId, AgentId, Testimony)> {
        let answered = self.strangers.iter().filter_map(|(id, (agent, address))| {
            let testimony = match self.stored(*address, id) {
                Some(Some(description)) => Testimony::Described(description.clone()),
                Some(None) => Testimony::Undescribed,
                None => self
                    .is_unsupported(*address)
                    .then_some(Testimony::Unsupported)?,
            };
            Some((id.clone(), agent.clone(), testimony))
        });
        answered.collect()
    }

    /// Returns the copies whose folders are gone.
    pub(crate) fn lost_folders(&self) -> BTreeSet<VolumeId> {
        let lost = self.suspects.iter().filter(|(_, is_lost)| **is_lost);
        lost.map(|(id, _)| id.clone()).collect()
    }

    pub(crate) fn scheduler(&self) -> &str {
        &self.scheduler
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
        now: Duration,
    ) {
        let Some(asked) = self.agents.get_mut(&address) else {
            return;
        };
        let before = asked.exchange.status();
        match described {
            Some(_) => asked.exchange.record_answer(),
            None => asked.exchange.record_unsupported(now),
        }
        if asked.exchange.status() != before || asked.answer != described {
            self.changes.insert(Changed::Descriptions);
        }
        for id in &asked.request.suspects {
            if described
                .as_ref()
                .is_some_and(|answer| answer.lost.contains(id))
            {
                self.suspects.insert(id.as_str().into(), true);
            } else {
                self.suspects.remove(id.as_str());
            }
        }
        asked.answer = described;
    }

    /// Returns an agent's entry for a copy, if it has said that it has the copy.
    fn stored(&self, address: SocketAddr, id: &VolumeId) -> Option<&Option<Description>> {
        let answer = self.agents.get(&address)?.answer.as_ref()?;
        answer.copies.get(id.as_str())
    }

    fn is_confirmed(&self, address: SocketAddr, id: &VolumeId, wanted: &Description) -> bool {
        let stored = self.stored(address, id).and_then(Option::as_ref);
        stored.is_some_and(|it| !wanted.adds_to(it))
    }

    /// Returns whether an agent has timed out, or has no descriptions.
    fn cannot_answer(&self, address: SocketAddr) -> bool {
        let asked = self.agents.get(&address);
        asked.is_some_and(|asked| asked.exchange.has_failed())
    }

    fn is_unsupported(&self, address: SocketAddr) -> bool {
        let asked = self.agents.get(&address);
        asked.is_some_and(|asked| asked.exchange.status() == Status::Unsupported)
    }

    /// Returns whether all copies within reach have told what they are, as far as they can.
    pub(crate) fn has_surveyed(&self) -> bool {
        let is_heard = |(id, (_, address)): (_, &(_, _))| {
            self.stored(*address, id).is_some() || self.cannot_answer(*address)
        };
        self.has_list && self.strangers.iter().all(is_heard)
    }

    /// Returns the agent of an unknown copy, if that may yet tell what the copy is.
    pub(crate) fn awaited_for<'a>(&self, id: &VolumeId, agents: &'a Agents) -> Option<&'a Agent> {
        let (agent, address) = self.strangers.get(id)?;
        let agent = &*agents.get(agent)?.agent;
        // Other agents may be silent because they have no descriptions.
        let will_answer = agent.has_extensions() == Some(true);
        let is_awaited = will_answer || !self.cannot_answer(*address);
        (self.stored(*address, id).is_none() && !self.is_unsupported(*address) && is_awaited)
            .then_some(agent)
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
        let asked = self.agents.get(&address);
        match asked.and_then(|asked| asked.answer.as_ref()) {
            _ if !copy.is_current() => may_answer(copy, agents) && !self.cannot_answer(address),
            _ if self.is_unsupported(address) => false,
            // Generation 1 replaces no copy, so tasks need not wait until its description is written. The disk may be full.
            Some(_) => copy.generation > 1 || self.stored(address, &copy.id).is_none(),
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
        for id in store.take_suspects() {
            self.suspects.entry(id).or_default();
        }
        // A lost folder is looked for again and again, since an import or an operator may bring it back.
        self.suspects.retain(|id, _| {
            let address = store
                .copy(id.as_str())
                .and_then(|(_, copy)| address_of(&copy, agents));
            address.is_some_and(|address| {
                requests
                    .entry(address)
                    .or_default()
                    .suspects
                    .insert(id.to_string());
                true
            })
        });
        for (address, request) in requests {
            self.ask(address, request, turn);
        }
    }

    /// Sends a request if it is new, or due again.
    fn ask(&mut self, address: SocketAddr, request: Describe, turn: &mut Turn<'_, '_>) {
        let asked = self.agents.entry(address).or_insert_with(|| Asked {
            exchange: Exchange::new(INTERVALS),
            request: Describe::default(),
            answer: None,
        });
        if asked.request != request && asked.exchange.status() != Status::Unsupported {
            asked.exchange.ask_now();
        }
        if asked.exchange.take_due(turn.env.now) {
            asked.request = request.clone();
            turn.effects.push(Effect::Describe(address, request));
        }
        if asked.exchange.check_timeout(turn.env.now) {
            self.changes.insert(Changed::Descriptions);
        }
        turn.wake_at(Timer::Describe(address), asked.exchange.next_time());
    }

    pub(crate) fn take_changes(&mut self) -> BTreeSet<Changed> {
        mem::take(&mut self.changes)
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
