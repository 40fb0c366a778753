//! The bounds that quota sets to the claims of one message. The allocator enforces quota in any case. These bounds
//! prevent holds and kills for room that it would not offer.

use std::collections::BTreeMap;

use model::claims::{Claim, ClaimState, ClaimStatus};
use model::{Quantities, Resources, Role};
use runtime_core::Time;

use super::room::dying;
use crate::allocator::Limits;
use crate::master::Master;
use crate::quotas::Quotas;
use crate::task::Task;

#[derive(Clone)]
pub(super) struct Budget<'a> {
    quotas: &'a Quotas,
    /// The consumption of each role that has a quota, with the holds so far.
    consumed: BTreeMap<Role, Quantities>,
    /// The part of that which belongs to tasks that are being killed.
    ending: BTreeMap<Role, Quantities>,
    /// The part that belongs to holds which wait for running tasks. Each role with any hold has an entry.
    awaited: BTreeMap<Role, Quantities>,
    /// The unreserved resources of the cluster that no task uses. Only known if there are guarantees.
    unused: Quantities,
    /// All unreserved resources, under the same condition.
    total: Quantities,
    is_paused: bool,
}

impl<'a> Budget<'a> {
    pub(super) fn new(master: &'a Master, now: Time) -> Self {
        let (quotas, mut consumed) = (&master.quotas, BTreeMap::new());
        if !quotas.is_empty() {
            consumed = master.snapshot().consumed_scalars();
            consumed.retain(|role, _| quotas.contains_key(role));
        }
        let mut budget = Self {
            quotas,
            consumed,
            ending: BTreeMap::new(),
            awaited: BTreeMap::new(),
            unused: Quantities::new(),
            total: Quantities::new(),
            is_paused: !quotas.is_empty() && awaits_agents(master, now),
        };
        if quotas.values().any(|it| !it.guarantees.is_empty()) {
            let agents = master.agents.view().registered().values();
            let plain = |all: &Resources| all.unreserved().non_revocable().scalar_quantities();
            for agent in agents.filter(|agent| agent.is_active()) {
                budget.unused += &plain(&(agent.total() - &agent.total_used().unallocated()));
                budget.total += &plain(agent.total());
            }
            dying(master).for_each(|task| budget.count_as_ending(task));
        }
        budget
    }

    /// Checks that guarantees allow a further task of a claim. Returns how much of the task's needs may come from
    /// unused resources. The rest must come from tasks that end, since guarantees keep some resources unused.
    pub(super) fn admit(&self, claim: &Claim) -> Result<Quantities, ClaimStatus> {
        let refuse = |message| Err(ClaimStatus::new(ClaimState::OverQuota, message));
        if self.is_paused {
            return refuse(
                "to enforce quota, the new master waits for more agents to return".to_owned(),
            );
        }
        let (unmet, mut allowed) = (self.unmet_beside(&claim.role), claim.needs.clone());
        for (name, amount) in claim.needs.iter() {
            let guarantee = self
                .quotas
                .get(&claim.role)
                .map(|it| it.guarantees.get(name));
            if Some(self.consumed(&claim.role).get(name) + amount) <= guarantee {
                continue;
            }
            let (unmet, unused) = (unmet.get(name), self.unused.get(name));
            if !unmet.is_zero() && unmet + amount > self.total.get(name) {
                let rest = self.total.get(name).saturating_sub(unmet);
                return refuse(format!(
                    "the guarantees of other roles leave at most {name}:{rest}"
                ));
            } else if unmet > unused {
                return refuse(format!("the guarantees of other roles get the next {name}"));
            } else if !unmet.is_zero() {
                allowed.sub_amount(name, amount.saturating_sub(unused.saturating_sub(unmet)));
            }
        }
        Ok(allowed)
    }

    /// Counts a task of a claim, of which the amounts in `unused` may come from unused resources.
    pub(super) fn charge(&mut self, claim: &Claim, unused: &Quantities, is_waiting: bool) {
        self.unused -= unused;
        for role in lineage(&claim.role).filter(|it| self.quotas.contains_key(it)) {
            let awaited = self.awaited.entry(role.clone()).or_default();
            if is_waiting {
                *awaited += &claim.needs;
            }
            *self.consumed.entry(role).or_default() += &claim.needs;
        }
    }

    /// Iterates over those of a role and its ancestors that have limits, the nearest first.
    pub(super) fn limits(
        &self,
        role: &Role,
    ) -> impl Iterator<Item = (&'a Role, &'a Limits)> + use<'a> {
        let (quotas, roles) = (self.quotas, lineage(role).collect::<Vec<_>>());
        let found = roles
            .into_iter()
            .filter_map(move |it| quotas.get_key_value(&it));
        found
            .map(|(role, quota)| (role, &quota.limits))
            .filter(|it| !it.1.is_empty())
    }

    /// Returns the amounts by which a further task of a claim, together with `more`, would exceed a role's limits.
    pub(super) fn excess(&self, role: &Role, claim: &Claim, more: &Quantities) -> Quantities {
        let total = self.consumed(role) + more + &claim.needs;
        let excess = claim.needs.iter().filter_map(|(name, _)| {
            let limit = self.quotas.get(role)?.limits.get(name)?;
            Some((name, total.get(name).saturating_sub(*limit)))
        });
        excess.collect()
    }

    /// Iterates over the roles that have holds, with the part of their limits that neither tasks nor holds take.
    pub(super) fn spare_beside_holds(&self) -> impl Iterator<Item = (&Role, Limits)> {
        self.awaited.keys().filter_map(|role| {
            let (limits, consumed) = (self.quotas.get(role)?.limits.iter(), self.consumed(role));
            let spare =
                limits.map(|(name, it)| (name.clone(), it.saturating_sub(consumed.get(name))));
            Some((role, spare.collect()))
        })
    }

    pub(super) fn awaited(&self, role: &Role) -> Quantities {
        self.awaited.get(role).cloned().unwrap_or_default()
    }

    /// Returns whether a task's role and its ancestors keep their guarantees without the task. The roles that also
    /// contain `claimant` lose nothing.
    pub(super) fn can_spare(&self, task: &Task, claimant: &Role) -> bool {
        let amounts = task.resources().scalar_quantities();
        let roles = task.role().into_iter().flat_map(lineage);
        roles.filter(|it| !claimant.is_within(it)).all(|role| {
            let rest = self.consumed(&role)
                - &amounts
                - &self.ending.get(&role).cloned().unwrap_or_default();
            let mut guarantees = self
                .quotas
                .get(&role)
                .into_iter()
                .flat_map(|it| it.guarantees.iter());
            guarantees.all(|(name, least)| amounts.get(name).is_zero() || rest.get(name) >= least)
        })
    }

    pub(super) fn count_as_ending(&mut self, task: &Task) {
        for role in task
            .role()
            .into_iter()
            .flat_map(lineage)
            .filter(|it| self.quotas.contains_key(it))
        {
            *self.ending.entry(role).or_default() += &task.resources().scalar_quantities();
        }
    }

    fn consumed(&self, role: &Role) -> Quantities {
        self.consumed.get(role).cloned().unwrap_or_default()
    }

    /// Returns what the guarantees of other roles lack. A role's guarantee includes those below it.
    fn unmet_beside(&self, own: &Role) -> Quantities {
        let counts = |role: &Role| {
            !own.is_within(role)
                && self
                    .quotas
                    .get(role)
                    .is_some_and(|it| !it.guarantees.is_empty())
        };
        let highest = self
            .quotas
            .iter()
            .filter(|(role, _)| counts(role) && !role.ancestors().any(|it| counts(&it)));
        let unmet = highest.map(|(role, quota)| quota.guarantees.clone() - &self.consumed(role));
        unmet.fold(Quantities::new(), |sum, it| sum + &it)
    }
}

fn lineage(role: &Role) -> impl Iterator<Item = Role> {
    [role.clone()].into_iter().chain(role.ancestors())
}

/// Returns whether too few agents have returned since the election for the allocator to enforce quota.
fn awaits_agents(master: &Master, now: Time) -> bool {
    let (agents, config) = (master.agents.view(), &master.config);
    let needed = (master.recovered_agents as f64 * config.agent_recovery_factor) as usize;
    !agents.recovered().is_empty()
        && agents.registered().len() < needed
        && master
            .elected
            .is_some_and(|it| now.since(it) < config.allocator_recovery_timeout)
}
