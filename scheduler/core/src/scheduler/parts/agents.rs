//! The cluster's agents, their drains, and the quotas.
//!
//! Offers tell only what is free, so the scheduler also asks the master for its list of agents. If the master refuses
//! that, offers have to do.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use messages::v1::master::response::get_agents;
use messages::v1::quota::QuotaConfig;
use model::agent_name::address_in_id;
use model::{AgentId, Role, abilities};

use super::{KnownAgent, Presence};
use crate::scheduler::{Changed, ClockStep, Effect, Timer, Turn};
use crate::state::{Agent, CopyState, NetworkSupport, Obstacle, VolumeCopy};
use crate::{Timestamp, VolumeId};

/// Interval at which the master is asked for its agents while that list is needed. Each agent adds
/// a millisecond.
const LIST_INTERVAL: Duration = Duration::from_secs(5);

/// Time after which a failed request is repeated while rollouts wait for the first list.
const FIRST_LIST_RETRY: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Default)]
pub(crate) struct Agents {
    known: BTreeMap<AgentId, KnownAgent>,
    /// The agents that should be emptied, each with at least one cause.
    drains: BTreeMap<AgentId, BTreeSet<DrainCause>>,
    /// The quotas that limit the scheduler's roles, including those of their ancestors.
    quotas: Vec<QuotaConfig>,
    /// The copies that the master lists, although their agents have said that their folders are gone.
    lost_folders: BTreeSet<VolumeId>,
    list_state: ListState,
    /// Whether the list was ever needed for more than a survey of copies.
    was_polled: bool,
    /// Whether a request for the list is under way.
    is_listing: bool,
    /// Time of the latest request for the list.
    requested: Timestamp,
    listed: Timestamp,
    next_list: Timestamp,
    /// A plan waits for a list that is requested at this time or later.
    required_from: Timestamp,
    /// Whether records of an earlier release wait for a list, to learn what they lack.
    pub(crate) completes_records: bool,
    changes: BTreeSet<Changed>,
}

/// Whether the scheduler has the master's list of agents.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum ListState {
    /// The master has not answered yet.
    #[default]
    Pending,
    Available,
    /// The master does not tell, so agents are known only from their offers.
    Refused,
}

/// The reason for a drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DrainCause {
    Request,
    Maintenance,
}

impl Agents {
    pub(crate) fn new(completes_records: bool) -> Self {
        Self {
            completes_records,
            ..Self::default()
        }
    }

    pub(crate) fn list_state(&self) -> ListState {
        self.list_state
    }

    /// Returns the time at which the present list was requested. The list is no older than that.
    pub(crate) fn listed(&self) -> Timestamp {
        self.listed
    }

    pub(crate) fn get(&self, id: &AgentId) -> Option<&KnownAgent> {
        self.known.get(id)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &KnownAgent> {
        self.known.values()
    }

    /// Returns an agent if the list says that it makes offers.
    pub(crate) fn active(&self, id: &AgentId) -> Option<&KnownAgent> {
        self.get(id).filter(|it| self.is_active(it))
    }

    pub(crate) fn all_active(&self) -> impl Iterator<Item = &KnownAgent> {
        self.all().filter(|it| self.is_active(it))
    }

    /// Iterates over the active agents that are not draining.
    pub(crate) fn all_usable(&self) -> impl Iterator<Item = &KnownAgent> {
        self.all_active()
            .filter(|it| !self.is_draining(&it.agent.id))
    }

    fn is_active(&self, agent: &KnownAgent) -> bool {
        self.list_state == ListState::Available && agent.takes_tasks()
    }

    /// Returns whether an agent has left the list, and another one has its address.
    pub(crate) fn was_replaced(&self, former: &Agent) -> bool {
        let is_there =
            |it: &KnownAgent| (&it.agent.host, it.agent.port) == (&former.host, former.port);
        former.port.is_some()
            && !self.known.contains_key(&former.id)
            && self.all_active().any(is_there)
    }

    /// Returns whether an agent has left the list, and a listed one has the certified address in its ID. That proves
    /// the end of its tasks.
    pub(crate) fn has_successor(&self, id: &AgentId) -> bool {
        let address = address_in_id(id.as_str());
        let is_there = |it: &KnownAgent| {
            it.resources.is_some() && address_in_id(it.agent.id.as_str()) == address
        };
        address.is_some() && !self.known.contains_key(id) && self.all_active().any(is_there)
    }

    /// Returns whether the agent of a copy may still be in the cluster with it.
    pub(crate) fn may_have(&self, copy: &VolumeCopy) -> bool {
        self.list_state == ListState::Pending
            || (self.known.contains_key(&copy.agent.id) && !self.lacks(copy))
    }

    /// Returns whether the agent of a copy is known not to have it.
    pub(crate) fn lacks(&self, copy: &VolumeCopy) -> bool {
        let agent = self.active(&copy.agent.id);
        let Some(agent) = agent.filter(|it| it.resources.is_some()) else {
            return false;
        };
        self.listed > copy.since && agent.volume(&copy.id).is_none()
    }

    pub(crate) fn has_lost_folder(&self, copy: &VolumeId) -> bool {
        self.lost_folders.contains(copy)
    }

    pub(crate) fn set_lost_folders(&mut self, copies: BTreeSet<VolumeId>) {
        if mem::replace(&mut self.lost_folders, copies) != self.lost_folders {
            self.changes.insert(Changed::Agents);
        }
    }

    /// Returns whether the list says that no task uses a volume on this agent.
    pub(crate) fn shows_unused(&self, agent: &AgentId, volume: &VolumeId) -> bool {
        let resources = self.active(agent).and_then(|it| it.resources.as_ref());
        resources.is_some_and(|it| !it.used_volumes.contains(volume))
    }

    /// Returns why no task can be launched on a copy.
    pub(crate) fn volume_obstacle(&self, copy: &VolumeCopy) -> Option<Obstacle> {
        if let CopyState::Outdated(successor) = &copy.state {
            return Some(Obstacle::CopyReplaced(successor.host.clone()));
        }
        let host = copy.agent.host.clone();
        let known = self.get(&copy.agent.id);
        match self.active(&copy.agent.id) {
            None if known.is_some_and(|it| it.presence == Presence::Deactivated) => {
                Some(Obstacle::AgentDeactivated(host))
            }
            None if self.has_successor(&copy.agent.id) => Some(Obstacle::VolumeMissing(host)),
            None => {
                (self.list_state() == ListState::Available).then_some(Obstacle::AgentAway(host))
            }
            Some(_) => (self.lacks(copy) || self.has_lost_folder(&copy.id))
                .then_some(Obstacle::VolumeMissing(host)),
        }
    }

    pub(crate) fn quotas_of(&self, role: &Role) -> impl Iterator<Item = &QuotaConfig> {
        self.quotas.iter().filter(|it| limits_role(it, role))
    }

    pub(crate) fn set_quotas(&mut self, mut quotas: Vec<QuotaConfig>, roles: &BTreeSet<Role>) {
        quotas.retain(|quota| roles.iter().any(|role| limits_role(quota, role)));
        self.quotas = quotas;
        self.changes.insert(Changed::Agents);
    }

    /// Asks the master for the list as soon as the interval allows.
    pub(crate) fn request_list(&mut self, turn: &mut Turn<'_, '_>) {
        self.was_polled = true;
        self.request_survey(turn);
    }

    /// Does the same for a single look at the agents' copies.
    pub(crate) fn request_survey(&mut self, turn: &mut Turn<'_, '_>) {
        let is_required = self.requested < self.required_from && self.required_from <= turn.now;
        let is_early = turn.now < self.next_list;
        if is_early {
            turn.timers.set(Timer::ListAgents, self.next_list);
        }
        if (is_required || !is_early) && !self.is_listing {
            (self.is_listing, self.requested) = (true, turn.now);
            turn.effects.push(Effect::ListAgents);
        }
    }

    /// Sets a list aside that only a survey has asked for, since a later plan would take it for a recent one. Returns
    /// whether there was such a list.
    pub(crate) fn end_survey(&mut self, now: Timestamp) -> bool {
        let is_survey = !self.was_polled && self.list_state == ListState::Available;
        if is_survey {
            (self.list_state, self.next_list) = (ListState::Pending, now);
        }
        is_survey
    }

    /// Lets the next request go out without waiting for the interval.
    pub(crate) fn expire_list(&mut self, now: Timestamp) {
        self.next_list = now;
    }

    /// Lets the next request go out without waiting for the interval, unless one has gone out since `time`.
    pub(crate) fn require_list_from(&mut self, time: Timestamp) {
        self.required_from = self.required_from.max(time);
    }

    /// Records that a request has got no answer. That says nothing about the list, since the master may be out of reach.
    pub(crate) fn record_unanswered(&mut self, now: Timestamp) {
        self.is_listing = false;
        self.next_list = match self.list_state {
            ListState::Pending => now + FIRST_LIST_RETRY,
            ListState::Available | ListState::Refused => now + LIST_INTERVAL,
        };
    }

    /// Records the master's list, or with `None` its refusal.
    pub(crate) fn record_list(
        &mut self,
        list: Option<Vec<get_agents::Agent>>,
        roles: &BTreeSet<Role>,
        now: Timestamp,
    ) {
        let before = self.list_state;
        let size = list.as_ref().map_or(0, Vec::len);
        self.is_listing = false;
        self.next_list = now + LIST_INTERVAL + Duration::from_millis(size as u64);
        if let Some(list) = list {
            self.list_state = ListState::Available;
            self.replace_known(&list, roles);
        } else {
            self.list_state = ListState::Refused;
        }
        if self.list_state != before {
            self.changes.insert(Changed::AgentListDiffers);
        }
        self.changes.insert(Changed::Agents);
    }

    fn replace_known(&mut self, list: &[get_agents::Agent], roles: &BTreeSet<Role>) {
        let before = mem::take(&mut self.known);
        for entry in list {
            let Some(mut new) = KnownAgent::listed(entry, roles) else {
                continue;
            };
            let id = new.agent.id.clone();
            // The master has taken over, and keeps tasks away until the agent is reactivated.
            if entry.drain_info.is_some() {
                self.end_drain(&id, DrainCause::Request);
            }
            // The list does not name abilities, so those from offers are kept until the agent restarts.
            if let Some(old) = before.get(&id)
                && old.missing_abilities().is_some()
            {
                if old.registered.is_none() || old.registered == new.registered {
                    new.set_missing_abilities(old.missing_abilities());
                } else {
                    self.changes.insert(Changed::AgentRestarted);
                }
            }
            if let Some(old) = before.get(&id) {
                new.set_network_support(old.agent.network_support.clone());
            }
            self.known.insert(id, new);
        }
        self.listed = self.requested;
        if self.known != before {
            self.changes.insert(Changed::AgentListDiffers);
        }
    }

    /// Records that an agent makes offers, and which abilities it lacks.
    pub(crate) fn record_offer(&mut self, agent: &Arc<Agent>) {
        let (id, missing) = (&agent.id, agent.attributes.get(abilities::ATTRIBUTE));
        match self.known.get_mut(id).filter(|it| it.takes_tasks()) {
            Some(known) if known.missing_abilities() == missing => return,
            Some(known) => known.set_missing_abilities(missing),
            None => _ = self.known.insert(id.clone(), KnownAgent::offering(agent)),
        }
        self.changes.insert(Changed::Agents);
    }

    pub(crate) fn set_network_support(&mut self, id: &AgentId, support: NetworkSupport) {
        if self
            .known
            .get_mut(id)
            .is_some_and(|it| it.set_network_support(support))
        {
            self.changes.insert(Changed::Agents);
        }
    }

    /// Records that the master has lost an agent. Without the list, nothing else would tell.
    pub(crate) fn record_loss(&mut self, id: &AgentId) {
        if self.list_state == ListState::Refused && self.known.remove(id).is_some() {
            self.changes.insert(Changed::Agents);
        }
    }

    pub(crate) fn is_draining(&self, id: &AgentId) -> bool {
        self.drains.contains_key(id)
    }

    pub(crate) fn has_drains(&self) -> bool {
        !self.drains.is_empty()
    }

    pub(crate) fn begin_drain(&mut self, id: &AgentId, cause: DrainCause) {
        if !self.is_draining(id) {
            self.changes.insert(Changed::DrainBegan(id.clone()));
        }
        self.drains.entry(id.clone()).or_default().insert(cause);
    }

    pub(crate) fn end_drain(&mut self, id: &AgentId, cause: DrainCause) {
        let causes = self.drains.get_mut(id);
        if causes.is_some_and(|it| it.remove(&cause) && it.is_empty()) {
            self.drains.remove(id);
            self.changes.insert(Changed::DrainEnded(id.clone()));
        }
    }

    pub(crate) fn shift(&mut self, step: ClockStep) {
        for time in [
            &mut self.requested,
            &mut self.listed,
            &mut self.next_list,
            &mut self.required_from,
        ] {
            *time = step.apply(*time);
        }
    }

    pub(crate) fn take_changes(&mut self) -> BTreeSet<Changed> {
        mem::take(&mut self.changes)
    }
}

fn limits_role(quota: &QuotaConfig, role: &Role) -> bool {
    Role::parse(&quota.role).is_ok_and(|own| *role == own || role.is_within(&own))
}
