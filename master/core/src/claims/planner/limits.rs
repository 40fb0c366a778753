//! Gets a claim the quota that batches use below the limits of its role. Their tasks and offers may be on any agent.

use model::claims::{Claim, ClaimState, ClaimStatus};
use model::{Quantities, Role};

use super::search::Prospect;
use super::{ANSWER_TIME, Planner, Request};
use crate::allocator::{Limits, consumption};
use crate::claims::room::{Room, Victim, quota_of};

/// The terms on which quota allows a further task of a claim.
pub(super) struct Admission<'a> {
    /// The part of the task's needs that may come from unused resources.
    pub(super) unused: Quantities,
    /// The limit that takes longest to make way, if any is reached.
    pub(super) shortage: Option<Shortage<'a>>,
}

/// A limit that has room for a task only when other tasks have ended.
pub(super) struct Shortage<'a> {
    pub(super) role: &'a Role,
    pub(super) prospect: Prospect,
    /// The amounts that the tasks which are being killed don't give back.
    missing: Quantities,
}

impl Admission<'_> {
    pub(super) fn prospect(&self) -> Prospect {
        self.shortage
            .as_ref()
            .map_or(Prospect::Ready, |it| it.prospect)
    }
}

impl Shortage<'_> {
    pub(super) fn is_ended_by(&self, victims: &[Victim<'_>]) -> bool {
        let freed = victims.iter().map(|it| quota_of(it.task, self.role));
        freed
            .fold(self.missing.clone(), |rest, it| rest - &it)
            .is_empty()
    }
}

impl<'a> Planner<'a> {
    /// Checks that quota allows a further task of a claim, at once or after tasks of batches.
    pub(super) fn admit(&mut self, request: &Request<'a>) -> Result<Admission<'a>, ClaimStatus> {
        let (unused, mut shortages) = (self.budget.admit(request.claim)?, Vec::new());
        for (role, limits) in self.budget.limits(&request.claim.role) {
            shortages.extend(self.shortage(request, role, limits)?);
        }
        let shortage = shortages.into_iter().max_by_key(|it| it.prospect);
        Ok(Admission { unused, shortage })
    }

    fn shortage(
        &mut self,
        request: &Request<'a>,
        role: &'a Role,
        limits: &Limits,
    ) -> Result<Option<Shortage<'a>>, ClaimStatus> {
        let claim = request.claim;
        let mut excess = self
            .budget
            .excess(role, claim, &self.quota_held_for_others(claim, role));
        if excess.is_empty() {
            return Ok(None);
        }
        let survey = || Room::below_limits(&self.survey, role, limits);
        self.quotas.entry(role).or_insert_with(survey);
        let Some(room) = self.quotas.get(role) else {
            return Ok(None);
        };
        let rest = excess.clone() - &room.ending - &self.donated(claim, room, &Quantities::new());
        if let Some((name, limit)) = limits.iter().find(|(name, _)| !rest.get(name).is_zero()) {
            let message = format!("the quota of role '{role}' limits {name} to {limit}");
            return Err(ClaimStatus::new(ClaimState::OverQuota, message));
        }
        if claim.urgent {
            // Nothing is killed for the earlier holds that have to wait anyway.
            excess -= &self.budget.awaited(role);
        }
        let missing = excess.clone() - &room.ending;
        let victims = || room.victims(&missing, (&claim.role, None), &self.budget, |_| true);
        let prospect = if claim.urgent && missing.is_empty() {
            Prospect::Ending
        } else if request.may_preempt() && victims().is_some() {
            Prospect::Preempting
        } else {
            Prospect::AfterBatches
        };
        Ok((!excess.is_empty()).then_some(Shortage {
            role,
            prospect,
            missing,
        }))
    }

    /// Returns the part of a role's quota that a claim must leave to the holds of other frameworks.
    fn quota_held_for_others(&self, claim: &Claim, role: &Role) -> Quantities {
        if claim.urgent {
            return Quantities::new();
        }
        let all = self.master.holds.iter().map(|(_, it)| &it.earmark);
        let own = self.framework.id();
        let others = all.filter(|held| held.framework_id != *own && held.role.is_within(role));
        others.fold(Quantities::new(), |sum, it| sum + &it.amounts)
    }

    /// Preempts for the quota that a further task lacks after the preemptions for its room.
    pub(super) fn preempt_for_quota(&mut self, request: &Request<'a>) {
        let own = &request.claim.role;
        for (role, limits) in self.budget.limits(own) {
            if let Ok(Some(shortage)) = self.shortage(request, role, limits)
                && let Some(room) = self.quotas.get(role)
                && let Some(victims) =
                    room.victims(&shortage.missing, (own, None), &self.budget, |_| true)
            {
                self.preempt(request, &victims);
            }
        }
    }

    /// Rescinds the idle offers that have quota which the holds need.
    pub(super) fn rescind_for_quota(&mut self) {
        for (role, mut spare) in self.budget.spare_beside_holds() {
            let rivals = self.survey.rivals_within(role);
            let offers = rivals.flat_map(|it| self.master.offers.to_framework(it.id()));
            for offer in
                offers.filter(|it| it.role().is_within(role) && it.made + ANSWER_TIME <= self.now)
            {
                let amounts = consumption(offer.resources());
                if spare.iter().any(|(name, it)| amounts.get(name) > *it) {
                    self.decisions.rescinded.insert(offer.id().clone());
                } else {
                    spare
                        .iter_mut()
                        .for_each(|(name, it)| *it -= amounts.get(name));
                }
            }
        }
    }
}
