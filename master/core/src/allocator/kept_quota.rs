//! The quota that earmarks keep. Room on one agent is of no use to a claimant if another framework of its role takes
//! the rest of the role's limit on other agents.

use std::collections::BTreeMap;

use model::{FrameworkId, Quantities, Role};

use super::messages::Earmark;

/// The sums of all agents' earmarks, by role and holder.
#[derive(Debug, Clone, Default)]
pub(super) struct KeptQuota(BTreeMap<Role, BTreeMap<Holder, Quantities>>);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Holder {
    is_urgent: bool,
    framework: FrameworkId,
}

impl Holder {
    fn of(earmark: &Earmark) -> Self {
        Self {
            is_urgent: earmark.is_urgent,
            framework: earmark.framework_id.clone(),
        }
    }
}

impl KeptQuota {
    pub(super) fn add(&mut self, earmark: &Earmark) {
        let sums = self.0.entry(earmark.role.clone()).or_default();
        *sums.entry(Holder::of(earmark)).or_default() += &earmark.amounts;
    }

    pub(super) fn remove(&mut self, earmark: &Earmark) {
        let sums = self.0.entry(earmark.role.clone()).or_default();
        *sums.entry(Holder::of(earmark)).or_default() -= &earmark.amounts;
        sums.retain(|_, it| !it.is_empty());
        if sums.is_empty() {
            self.0.remove(&earmark.role);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Iterates over the roles with the sums of their earmarks.
    pub(super) fn by_role(&self) -> impl Iterator<Item = (&Role, Quantities)> {
        let all = self.0.iter();
        all.map(|(role, sums)| {
            (
                role,
                sums.values().fold(Quantities::new(), |sum, it| sum + it),
            )
        })
    }

    /// Returns what the earmarks in and below `owner` keep from a framework. Claimants of equal urgency keep nothing
    /// from each other, or each might wait for the other.
    pub(super) fn kept_from(&self, framework: &FrameworkId, owner: &str) -> Quantities {
        let within = self
            .0
            .iter()
            .filter(|(it, _)| super::quota::lineage(it).any(|it| it == owner));
        let sums = within.flat_map(|(_, sums)| sums);
        let own = sums.clone().filter(|(it, _)| it.framework == *framework);
        let own_urgency = own.map(|(it, _)| it.is_urgent).max();
        let ahead = sums.filter(|(holder, _)| Some(holder.is_urgent) > own_urgency);
        ahead.fold(Quantities::new(), |sum, (_, it)| sum + it)
    }
}
