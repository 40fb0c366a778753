//! The quota that the claims of one message may use, by the allocator's [`Accounts`]. The allocator enforces quota in any
//! case. This prevents holds and kills for room that it would not offer.

use std::collections::BTreeMap;

use model::claims::{Claim, ClaimState, ClaimStatus};
use model::{Quantities, Resources, Role};
use runtime_core::Time;

use super::room::dying;
use crate::allocator::{Accounts, Limits, smaller};
use crate::master::Master;
use crate::quotas::Quotas;
use crate::task::Task;

#[derive(Clone)]
pub(super) struct Budget<'a> {
    quotas: &'a Quotas,
    /// The consumption of the tasks, and of the holds so far.
    accounts: Accounts,
    /// The same without the tasks that are being killed.
    after_kills: Accounts,
    /// The holds which wait for running tasks. Each role with a quota and any hold has an entry.
    awaited: BTreeMap<Role, Quantities>,
    /// The unreserved resources of the cluster that no task uses. Only known if there are guarantees.
    unused: Quantities,
    /// All unreserved resources, under the same condition.
    total: Quantities,
    is_paused: bool,
}

impl<'a> Budget<'a> {
    pub(super) fn new(master: &'a Master, now: Time) -> Self {
        let quotas = &master.quotas;
        let consumed = (!quotas.is_empty()).then(|| master.snapshot().consumed_scalars());
        let accounts = Accounts::of(quotas, &consumed.unwrap_or_default());
        let mut budget = Self {
            quotas,
            after_kills: accounts.clone(),
            accounts,
            awaited: BTreeMap::new(),
            unused: Quantities::new(),
            total: Quantities::new(),
            is_paused: !quotas.is_empty() && awaits_agents(master, now),
        };
        if quotas.values().any(|quota| !quota.guarantees.is_empty()) {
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
        let guaranteed = self.accounts.guaranteed(&claim.role);
        let of_others = self.accounts.unmet().clone() - &guaranteed;
        let mut allowed = claim.needs.clone();
        let free = self.accounts.beside_headroom(&self.unused, &guaranteed);
        let free = smaller(free, &self.unused);
        let beyond_guarantee = claim.needs.clone() - &guaranteed;
        for (name, unmet) in of_others.iter() {
            let amount = claim.needs.get(name);
            let most = self.total.get(name).saturating_sub(unmet);
            if beyond_guarantee.get(name).is_zero() {
                continue;
            } else if amount > most {
                return refuse(format!(
                    "the guarantees of other roles leave at most {name}:{most}"
                ));
            } else if unmet > self.unused.get(name) {
                return refuse(format!("the guarantees of other roles get the next {name}"));
            }
            allowed.sub_amount(name, amount.saturating_sub(free.get(name)));
        }
        Ok(allowed)
    }

    /// Counts a task of a claim, of which the amounts in `unused` may come from unused resources.
    pub(super) fn charge(&mut self, claim: &Claim, unused: &Quantities, is_waiting: bool) {
        self.unused -= unused;
        self.accounts.charge_amounts(&claim.role, &claim.needs);
        self.after_kills.charge_amounts(&claim.role, &claim.needs);
        for (role, _) in self.limits(&claim.role) {
            let awaited = self.awaited.entry(role.clone()).or_default();
            if is_waiting {
                *awaited += &claim.needs;
            }
        }
    }

    /// Iterates over those of a role and its ancestors that have limits, the nearest first.
    pub(super) fn limits(
        &self,
        role: &Role,
    ) -> impl Iterator<Item = (&'a Role, &'a Limits)> + use<'a> {
        let lineage = [role.clone()].into_iter().chain(role.ancestors());
        let quotas = lineage.filter_map(|role| self.quotas.get_key_value(&role));
        let limits = quotas.map(|(role, quota)| (role, &quota.limits));
        let set: Vec<_> = limits.filter(|(_, limits)| !limits.is_empty()).collect();
        set.into_iter()
    }

    /// Returns the amounts by which a further task of a claim, together with `more`, would exceed a role's limits.
    pub(super) fn excess(&self, role: &Role, claim: &Claim, more: &Quantities) -> Quantities {
        let total = self.accounts.consumed(role.as_str()) + more + &claim.needs;
        let excess = claim.needs.iter().filter_map(|(name, _)| {
            let limit = self.quotas.get(role)?.limits.get(name)?;
            Some((name, total.get(name).saturating_sub(*limit)))
        });
        excess.collect()
    }

    /// Iterates over the roles that have holds, with the part of their limits that neither tasks nor holds take.
    pub(super) fn spare_beside_holds(&self) -> impl Iterator<Item = (&Role, Limits)> {
        self.awaited.keys().filter_map(|role| {
            let consumed = self.accounts.consumed(role.as_str());
            let limits = self.quotas.get(role)?.limits.iter();
            let spare = limits
                .map(|(name, limit)| (name.clone(), limit.saturating_sub(consumed.get(name))));
            Some((role, spare.collect()))
        })
    }

    pub(super) fn awaited(&self, role: &Role) -> Quantities {
        self.awaited.get(role).cloned().unwrap_or_default()
    }

    /// Returns whether a task's role and its ancestors keep their guarantees if its room goes to `claimant`.
    pub(super) fn can_spare(&self, task: &Task, claimant: &Role) -> bool {
        let amounts = task.resources().scalar_quantities();
        (task.role()).is_none_or(|role| self.after_kills.can_spare(role, &amounts, claimant))
    }

    pub(super) fn count_as_ending(&mut self, task: &Task) {
        if let Some(role) = task.role() {
            (self.after_kills).refund_amounts(role, &task.resources().scalar_quantities());
        }
    }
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
