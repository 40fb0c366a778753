//! Roles for views.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use model::ids::FrameworkId;
use model::{Quantities, Resources, Role};

use crate::agents::Agent;
use crate::amounts::amounts;
use crate::snapshot::Snapshot;

/// The state of one role.
#[derive(Debug, Clone, PartialEq)]
pub struct RoleView {
    /// The role's weight. The default is 1.
    pub weight: f64,
    /// Frameworks that are subscribed to the role or hold resources for it.
    pub frameworks: BTreeSet<FrameworkId>,
    /// Scalar resources that tasks and executors use, allocated to the role.
    pub allocated: Resources,
    /// Scalar resources in offers, allocated to the role.
    pub offered: Resources,
    /// Scalar resources that agents reserve for the role.
    pub reserved: Resources,
}

impl Default for RoleView {
    fn default() -> Self {
        Self {
            weight: 1.0,
            frameworks: BTreeSet::new(),
            allocated: Resources::default(),
            offered: Resources::default(),
            reserved: Resources::default(),
        }
    }
}

impl Snapshot {
    /// Returns all roles that have frameworks, a weight, a quota or reservations, and their ancestors. With
    /// `--roles`, returns all allowed roles and their ancestors instead. Iterates over all
    /// frameworks and agents.
    pub fn roles(&self) -> BTreeMap<Role, RoleView> {
        let mut roles: BTreeMap<Role, RoleView> = BTreeMap::new();
        for (id, framework) in self.frameworks.registered() {
            for role in framework.roles() {
                roles
                    .entry(role.clone())
                    .or_default()
                    .frameworks
                    .insert(id.clone());
            }
            for (role, used) in framework.used().allocations() {
                let entry = roles.entry(role).or_default();
                entry.frameworks.insert(id.clone());
                entry.allocated += &used;
            }
            for (role, offered) in framework.offered().allocations() {
                roles.entry(role).or_default().offered += &offered;
            }
        }
        for agent in self.agents.registered().values() {
            for (role, reserved) in agent.total().reserved() {
                roles.entry(role).or_default().reserved += amounts(&reserved);
            }
        }
        for (role, weight) in &self.weights {
            roles.entry(role.clone()).or_default().weight = *weight;
        }
        for role in self.quotas.keys() {
            roles.entry(role.clone()).or_default();
        }
        if let Some(allowed) = &self.allowed_roles {
            roles.retain(|role, _| allowed.contains(role));
            for role in allowed.iter() {
                roles.entry(role.clone()).or_default();
            }
        }
        let ancestors: BTreeSet<Role> = roles.keys().flat_map(|role| role.ancestors()).collect();
        for ancestor in ancestors {
            roles.entry(ancestor).or_default();
        }
        roles.retain(|role, _| !self.hidden_roles.contains(role));
        roles
    }
}

/// The amounts that a role and the roles below it hold.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RoleUsage {
    /// Used by tasks and executors.
    pub allocated: Quantities,
    /// In outstanding offers.
    pub offered: Quantities,
    /// Reserved, whether in use or not.
    pub reserved: Quantities,
    /// The part of `allocated` that is revocable, or also in `reserved`.
    uncharged: Quantities,
}

impl RoleUsage {
    /// Returns what counts against the role's quota: its reservations, and whatever else it uses
    /// except revocable resources.
    pub fn consumed(&self) -> Quantities {
        self.allocated.clone() - &self.uncharged + &self.reserved
    }

    /// Returns the allocated and offered amounts.
    pub fn held(&self) -> Quantities {
        self.allocated.clone() + &self.offered
    }
}

impl Snapshot {
    /// Returns the usage of all roles that hold anything. Iterates over all offers and agents.
    pub fn usage(&self) -> BTreeMap<Role, RoleUsage> {
        let mut tally = Tally::default();
        for offer in self.offers.all().values() {
            tally.add(offer.resources().allocations(), |it| &mut it.offered);
        }
        // A framework has the sum of what it uses, but without ranges, and with hidden roles.
        let mut summed = HashSet::new();
        for (id, framework) in self.frameworks.registered() {
            if framework.uses_amounts_only() && self.hidden_roles.is_empty() {
                tally.add_used(framework.used());
                summed.insert(id);
            }
        }
        for agent in self.agents.registered().values() {
            tally.add_reservations(agent);
            let others = agent.used().iter().filter(|(id, _)| !summed.contains(id));
            others.for_each(|(_, used)| tally.add_used(used));
        }
        tally.0
    }

    /// Returns what each role consumes, without the ports and other ranges that its tasks use. Cheaper
    /// than [`Self::usage`], because it visits neither offers nor the frameworks of each agent.
    pub fn consumed_scalars(&self) -> BTreeMap<Role, Quantities> {
        let mut tally = Tally::default();
        for agent in self.agents.registered().values() {
            tally.add_reservations(agent);
        }
        for framework in self.frameworks.registered().values() {
            tally.add_used(framework.used());
        }
        let usage = tally.0.into_iter();
        usage.map(|(role, it)| (role, it.consumed())).collect()
    }
}

/// The usage of roles while it is added up.
#[derive(Default)]
struct Tally(BTreeMap<Role, RoleUsage>);

impl Tally {
    fn add_used(&mut self, used: &Resources) {
        self.add(used.allocations(), |it| &mut it.allocated);
        self.add(used.revocable().allocations(), |it| &mut it.uncharged);
    }

    fn add_reservations(&mut self, agent: &Agent) {
        let reserved = agent.total().reserved();
        if !reserved.is_empty() {
            self.add(reserved, |it| &mut it.reserved);
            for used in agent.used().values() {
                self.add(used.non_revocable().reserved(), |it| &mut it.uncharged);
            }
        }
    }

    /// Adds amounts to their roles and to all roles above those.
    fn add(
        &mut self,
        by_role: BTreeMap<Role, Resources>,
        part: fn(&mut RoleUsage) -> &mut Quantities,
    ) {
        for (role, resources) in by_role {
            let quantities = resources.quantities();
            for role in role.ancestors().chain([role.clone()]) {
                *part(self.0.entry(role).or_default()) += &quantities;
            }
        }
    }
}
