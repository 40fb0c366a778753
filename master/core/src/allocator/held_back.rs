//! The mark for changed headroom.
//!
//! With quota, an event on one agent can change what a role may be offered on all others. A run
//! therefore notes where it held resources back, and from which roles. The next run considers these
//! agents again only for roles whose allowance has grown, and only until they have used it up.

use std::collections::BTreeMap;

use model::Quantities;

use super::slots::{Slot, SlotSet};

/// The agents and roles whose offers were reduced by quota.
#[derive(Debug, Clone, Default)]
pub(super) struct HeldBack {
    agents: SlotSet,
    roles: BTreeMap<Slot, Shortage>,
}

/// The resources that a role did not get because of quota.
#[derive(Debug, Clone, Default)]
struct Shortage {
    /// The largest amounts that were held back from the role on one agent.
    withheld: Quantities,
    /// The role's allowance at the end of the last run. No offer that fits into it was left to make.
    settled: Quantities,
    /// Whether the present earmarks have kept quota from one of the role's frameworks.
    is_earmarked: bool,
}

impl HeldBack {
    /// Notes that quota kept resources of an agent from a role.
    pub(super) fn insert(&mut self, agent: Slot, role: Slot, withheld: Quantities) {
        self.agents.insert(agent);
        let known = &mut self.roles.entry(role).or_default().withheld;
        *known += &(withheld - known);
    }

    /// Notes that quota which is kept for claimants has reduced an offer.
    pub(super) fn insert_earmarked(&mut self, agent: Slot, role: Slot, withheld: Quantities) {
        self.insert(agent, role, withheld);
        self.roles.entry(role).or_default().is_earmarked = true;
    }

    /// Relieves the roles in which earmarks have kept quota.
    pub(super) fn earmarks_changed(&mut self) {
        for shortage in self.roles.values_mut().filter(|it| it.is_earmarked) {
            (shortage.settled, shortage.is_earmarked) = (Quantities::new(), false);
        }
    }

    /// Forgets an agent that is removed, or about to be considered for all roles.
    pub(super) fn forget(&mut self, agent: Slot) {
        self.agents.remove(agent);
    }

    pub(super) fn contains(&self, agent: Slot) -> bool {
        self.agents.contains(agent)
    }

    pub(super) fn agents(&self) -> impl Iterator<Item = Slot> + '_ {
        self.agents.iter()
    }

    pub(super) fn roles(&self) -> impl Iterator<Item = Slot> + '_ {
        self.roles.keys().copied()
    }

    /// Returns whether a role may now have more of a resource that was held back from it.
    pub(super) fn is_relieved(&self, role: Slot, maximum: &Quantities) -> bool {
        self.roles.get(&role).is_some_and(|shortage| {
            let mut names = shortage.withheld.iter();
            names.any(|(name, _)| maximum.get(name) > shortage.settled.get(name))
        })
    }

    /// Stores the allowances at the end of a run. Forgets the roles for which `maximum` returns
    /// `None`.
    pub(super) fn settle(&mut self, maximum: impl Fn(Slot) -> Option<Quantities>) {
        if self.agents.is_empty() {
            self.roles.clear();
        }
        self.roles.retain(|&role, shortage| {
            let settled = maximum(role).map(|maximum| shortage.settled = maximum);
            settled.is_some()
        });
    }
}
