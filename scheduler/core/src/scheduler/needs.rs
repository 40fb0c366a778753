//! Decides, once all plans are made, whether the scheduler needs the master's list of agents, and which roles need offers.

use std::collections::BTreeSet;

use model::Role;

use super::parts::{
    Agents, Descriptions, LaunchQueue, ListState, PlanQueue, Recovery, Settings, Store, Volumes,
};

pub(super) struct Needs<'a> {
    pub(super) store: &'a Store,
    pub(super) agents: &'a Agents,
    pub(super) volumes: &'a Volumes,
    pub(super) descriptions: &'a Descriptions,
    pub(super) recovery: &'a Recovery,
}

impl Needs<'_> {
    /// Returns whether to poll the master for its agents and quotas.
    pub(super) fn agent_list(&self, plans: &PlanQueue) -> bool {
        let is_useful = self.agents.has_drains()
            || self.agents.completes_records
            || !self.store.moving_volumes().is_empty();
        plans.watches_cluster()
            || self.store.restored.is_some()
            || self.store.awaiting_images().next().is_some()
            || self.watches_agents()
            || (is_useful && self.agents.list_state() != ListState::Refused)
    }

    /// Returns whether to ask for the agents once, to look for launches and copies that the state doesn't have.
    pub(super) fn survey(&self) -> bool {
        (self.descriptions.wants_list() || self.recovery.wants_list())
            && self.agents.list_state() != ListState::Refused
    }

    /// Returns whether offers are needed for other things than launches: for volumes, or in place of the list of agents.
    pub(super) fn all_offers(&self) -> bool {
        let lacks_list = self.agents.list_state() == ListState::Refused;
        self.volumes.need_offers()
            || self.store.awaits_destination()
            || (lacks_list && self.watches_agents())
    }

    /// Returns the roles without waiting launches, if there are several roles.
    pub(super) fn idle_roles(&self, launches: &LaunchQueue, settings: &Settings) -> BTreeSet<Role> {
        if settings.roles().len() == 1 || self.all_offers() {
            return BTreeSet::new();
        }
        let mut idle = settings.roles().clone();
        for (name, _) in launches.iter() {
            idle.remove(&settings.role_of(self.store, name));
        }
        idle
    }

    /// Returns whether something waits for agents to come or go.
    fn watches_agents(&self) -> bool {
        self.store.has_per_agent_services()
            || self.volumes.has_unreachable()
            || !self.store.discarded_volumes.is_empty()
    }
}
