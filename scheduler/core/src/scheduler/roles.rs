//! The role and the user of each workload. A top-level group can have its own, and so its own quota and files.

use std::collections::{BTreeMap, BTreeSet};

use messages::v1::Offer;
use model::Role;

use super::{Config, Scheduler};
use crate::state::{State, Workload};
use crate::{Name, Timestamp};

/// The settings of top-level groups, by the groups' names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Groups {
    /// The roles that they have instead of the scheduler's.
    pub roles: BTreeMap<String, Role>,
    /// The Unix users of their tasks.
    pub users: BTreeMap<String, String>,
}

impl Config {
    /// Returns the framework's roles. Once groups have roles, they include those of all volumes, so
    /// that a group's new role strands no data.
    pub fn roles(&self, state: &State) -> BTreeSet<Role> {
        let mut roles = BTreeSet::from([self.role.clone()]);
        if !self.groups.roles.is_empty() {
            roles.extend(self.groups.roles.values().cloned());
            roles.extend((state.workloads.values()).filter_map(|it| self.role_of_volumes(it)));
        }
        roles
    }

    fn role_of_volumes(&self, workload: &Workload) -> Option<Role> {
        let disk = workload.volume_holders().next()?.disks.values().next();
        // The releases that stored no disks had one role.
        let stored = disk.and_then(|it| Role::parse(&it.role).ok());
        Some(stored.unwrap_or_else(|| self.role.clone()))
    }
}

impl Scheduler {
    /// Returns the framework's roles.
    pub const fn roles(&self) -> &BTreeSet<Role> {
        &self.roles
    }

    /// Applies changed settings to the next launches. Running tasks stay as they are.
    pub(super) fn set_groups(&mut self, groups: Groups, now: Timestamp) {
        self.config.groups = groups;
        self.roles = self.config.roles(&self.state);
        // Volumes also stay within reach when the last group loses its role.
        let workloads = self.state.workloads.values();
        self.roles
            .extend(workloads.filter_map(|it| self.config.role_of_volumes(it)));
        // The known agents and quotas have only what concerns the former roles.
        self.agents.next_list = now;
        self.unplanned.extend(self.demands.keys().cloned());
        self.offers.revive();
    }

    /// Returns the user of a workload's group, if it has one.
    pub(crate) fn group_user(&self, name: &Name) -> Option<&str> {
        self.config
            .groups
            .users
            .get(name.top_group())
            .map(String::as_str)
    }

    /// Returns whether a team's service has volumes in another role, which keep it out of the team's quota.
    pub(crate) fn is_outside_team_role(&self, name: &Name) -> bool {
        let of_group = self.config.groups.roles.get(name.top_group());
        self.group_user(name).is_some() && of_group.is_some_and(|it| *it != self.role_of(name))
    }

    pub(crate) fn has_own_role(&self, name: &Name) -> bool {
        self.config.groups.roles.contains_key(name.top_group())
    }

    /// Returns the roles that need no offers although others do. The master would otherwise offer
    /// each agent to one idle role after the other.
    pub fn idle_roles(&self) -> BTreeSet<Role> {
        if self.roles.len() == 1 || self.needs_all_offers() {
            return BTreeSet::new();
        }
        let mut idle = self.roles.clone();
        for name in self.demands.keys() {
            idle.remove(&self.role_of(name));
        }
        idle
    }

    /// Returns the role of a workload's next tasks. A service with volumes keeps theirs.
    pub(super) fn role_of(&self, name: &Name) -> Role {
        let config = &self.config;
        let workload = self.state.workloads.get(name);
        let kept = workload.filter(|_| self.roles.len() > 1);
        let kept = kept.and_then(|it| config.role_of_volumes(it));
        let of_group = config.groups.roles.get(name.top_group());
        kept.unwrap_or_else(|| of_group.unwrap_or(&config.role).clone())
    }

    /// Returns the role to which an offer is made. Only a framework with several is told.
    pub(super) fn role_of_offer(&self, offer: &Offer) -> Role {
        let allocation = offer.allocation_info.as_ref();
        let named = allocation.and_then(|it| Role::parse(it.role()).ok());
        named.unwrap_or_else(|| self.config.role.clone())
    }
}
