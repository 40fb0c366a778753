//! Decides whose room a claim for a fair share may collect, and whose tasks it may kill.
//!
//! Two frameworks are compared at the first level at which they differ: their teams, their people, or themselves. So
//! further frameworks get a team or a person no greater share.

use std::collections::BTreeMap;

use model::claims::{Claim, ClaimState};
use model::{FrameworkId, Quantities, Role};

use super::{Planner, Request};
use crate::allocator::Branch;
use crate::claims::room::{Room, Victim, dying};
use crate::claims::{Claimant, Purpose};
use crate::master::Master;

/// The difference up to which two shares are equal.
const ROUNDING_ERROR: f64 = 1e-9;

#[derive(Default)]
pub(super) struct Shares {
    branches: BTreeMap<Branch, Account>,
}

#[derive(Clone, Default)]
struct Account {
    /// The amounts of its tasks, without those that are being killed.
    used: Quantities,
    /// The holds of frameworks other than the claimant.
    held: Quantities,
    /// The part of those that waits for no running task.
    gained: Quantities,
    has_claims: bool,
}

impl Shares {
    fn of(master: &Master, claimant: &FrameworkId) -> Self {
        let mut shares = Self::default();
        for (id, framework) in master.frameworks.view().registered() {
            let has_claims =
                id == claimant || master.claimants.get(id).is_some_and(Claimant::wants_share);
            for role in framework.roles() {
                let used = framework
                    .used()
                    .filter(|part| part.allocation() == Some(role));
                let amounts = used.scalar_quantities();
                shares.edit(role, id, |account| {
                    account.used += &amounts;
                    account.has_claims |= has_claims;
                });
            }
        }
        for (task, role) in dying(master).filter_map(|task| Some((task, task.role()?))) {
            let amounts = task.resources().scalar_quantities();
            shares.edit(role, task.framework(), |account| account.used -= &amounts);
        }
        let holds = master.holds.iter().map(|(_, hold)| hold);
        for hold in holds.filter(|hold| hold.earmark.framework_id != *claimant) {
            let earmark = &hold.earmark;
            let waits = matches!(hold.purpose, Purpose::Claim { state, .. } if state == ClaimState::Waiting);
            shares.edit(&earmark.role, &earmark.framework_id, |account| {
                account.held += &earmark.amounts;
                if !waits {
                    account.gained += &earmark.amounts;
                }
            });
        }
        shares
    }

    fn edit(&mut self, role: &Role, framework: &FrameworkId, change: impl Fn(&mut Account)) {
        for branch in Branch::path(role, framework) {
            change(self.branches.entry(branch).or_default());
        }
    }

    fn account(&self, branch: &Branch) -> Account {
        self.branches.get(branch).cloned().unwrap_or_default()
    }
}

impl<'a> Planner<'a> {
    /// Returns the amounts of the batches' tasks in a room that a claim may wait for.
    ///
    /// The `collected` amounts still count as theirs. Otherwise a large task would lose its right halfway.
    pub(super) fn donated(
        &self,
        claim: &Claim,
        room: &Room<'a>,
        collected: &Quantities,
    ) -> Quantities {
        let batches = room.of_batches.iter();
        let donors =
            batches.filter(|(id, _)| claim.urgent || self.is_poorer(claim, id, room, collected));
        donors.fold(Quantities::new(), |sum, (_, amounts)| sum + amounts)
    }

    /// Returns whether the claimant's branch would, with a further task, have no greater share than that of another
    /// framework. For its first task, a smaller share before the task is enough.
    fn is_poorer(
        &self,
        claim: &Claim,
        other: &FrameworkId,
        room: &Room<'_>,
        collected: &Quantities,
    ) -> bool {
        let Some((own, rival)) = self.rival_branches(claim, other) else {
            return false;
        };
        // The holds so far may all come from the rival.
        let account = self.shares().account(&own);
        let held = account.held + &self.held;
        let of_rival = self.shares().account(&rival).used + collected - &held;
        let of_rival = self.share(&rival, &of_rival, room);
        let of_own = account.used + &held;
        if self.held.is_empty() && self.framework.used().is_empty() {
            of_own.is_empty() || self.share(&own, &of_own, room) < of_rival
        } else {
            self.share(&own, &(of_own + &claim.needs), room) <= of_rival
        }
    }

    /// Returns whether the claimant's team is at most one task behind each other team with a batch in a room. While it
    /// has room coming, it must stay starved, or it would give that room up.
    pub(super) fn has_its_share(&self, claim: &Claim, room: &Room<'_>) -> bool {
        let used = |team: &Branch| self.shares().account(team).used;
        let mut teams = (room.of_batches.keys()).filter_map(|id| self.rival_teams(claim, id));
        teams.all(|(own, rival)| {
            self.shares().account(&own).gained.is_empty()
                && self.share(&own, &(used(&own) + &claim.needs), room)
                    >= self.share(&rival, &used(&rival), room)
        })
    }

    /// Returns whether it is a team's turn to preempt: no poorer team has waited long enough.
    pub(super) fn is_next_to_preempt(&self, role: &Role, room: &Room<'_>) -> bool {
        let timeout = self.master.config.fair_share_timeout;
        let overdue = self.master.starvation.overdue(timeout, self.now);
        self.is_poorest(role, overdue, room)
    }

    /// Returns whether it is a team's turn for free room, which the allocator would give it.
    pub(super) fn is_next(&self, role: &Role, room: &Room<'_>) -> bool {
        let claimants = self.master.claimants.iter();
        let waiting = claimants.filter(|(_, claimant)| claimant.wants_share());
        let roles = waiting.filter_map(|(id, _)| self.master.frameworks.get(id)?.roles().first());
        self.is_poorest(role, roles, room)
    }

    fn is_poorest<'b>(
        &self,
        role: &Role,
        mut others: impl Iterator<Item = &'b Role>,
        room: &Room<'_>,
    ) -> bool {
        let share = |role: &Role, planned: &Quantities| {
            let team = Branch::Role(role.clone());
            let Account { used, gained, .. } = self.shares().account(&team);
            self.share(&team, &(used + &gained + planned), room)
        };
        let own = share(role, &self.held);
        others.all(|other| other == role || share(other, &Quantities::new()) >= own)
    }

    /// Chooses tasks of other teams to kill for a fair share. Those that soon reach their time limits are left alone.
    pub(super) fn victims_for_share(
        &self,
        request: &Request<'_>,
        room: &Room<'a>,
        missing: &Quantities,
    ) -> Option<Vec<Victim<'a>>> {
        let patience = request.patience.filter(|_| !missing.is_empty())?;
        let patience = patience + self.master.config.fair_share_timeout;
        let can_lose = |victim: &Victim<'_>, lost: &Quantities| {
            let end = victim.task.deadline(self.survey.now);
            end.is_none_or(|end| end.since(self.survey.now) > patience)
                && self.can_lose(request.claim, victim, lost, room)
        };
        let roles = (&request.claim.role, None);
        let victims = room.victims(missing, roles, &self.budget, |victim| {
            can_lose(victim, &victim.amounts)
        })?;
        let lost = (victims.iter()).fold(Quantities::new(), |sum, victim| sum + &victim.amounts);
        (victims.iter().all(|victim| can_lose(victim, &lost))).then_some(victims)
    }

    /// Returns whether a victim's team keeps its own share without the `lost` amounts. It must also stay
    /// richer than the claimant's team is now, so that the allocator would have given that team the room as well.
    fn can_lose(
        &self,
        claim: &Claim,
        victim: &Victim<'_>,
        lost: &Quantities,
        room: &Room<'_>,
    ) -> bool {
        let Some((own, rival)) = self.rival_teams(claim, victim.task.framework()) else {
            return false;
        };
        let Account { used, gained, .. } = self.shares().account(&own);
        let gained = gained + &self.held;
        let gain = gained.clone() + &claim.needs;
        // A team at most doubles at a time, since its tasks may turn out to be short.
        let is_modest =
            gained.is_empty() || self.share(&own, &gain, room) <= self.share(&own, &used, room);
        let kept = self.shares().account(&rival).used - &gained - lost;
        let kept = self.share(&rival, &kept, room);
        is_modest
            && kept > self.share(&own, &(used + &gained), room)
            && kept + ROUNDING_ERROR >= self.even_share(&rival, room)
    }

    /// Returns the share that a team and its siblings would have if they divided their room evenly.
    fn even_share(&self, team: &Branch, room: &Room<'_>) -> f64 {
        let mut all = self.held.clone();
        let mut weights = 0.0;
        for (branch, account) in &self.shares().branches {
            if branch.is_sibling_role_of(team) && (account.has_claims || !account.used.is_empty()) {
                all = all + &account.used + &account.gained;
                weights += self.weight(branch);
            }
        }
        all.largest_fraction_of(&room.total) / weights
    }

    /// Returns the first roles in which the claimant and another framework differ, unless they are in the same one.
    fn rival_teams(&self, claim: &Claim, other: &FrameworkId) -> Option<(Branch, Branch)> {
        let branches = self.rival_branches(claim, other);
        branches.filter(|pair| matches!(pair, (Branch::Role(_), Branch::Role(_))))
    }

    /// Returns the first branches in which the claimant and another framework differ.
    fn rival_branches(&self, claim: &Claim, other: &FrameworkId) -> Option<(Branch, Branch)> {
        let own = Branch::path(&claim.role, self.framework.id());
        let rival = Branch::path(self.master.frameworks.get(other)?.roles().first()?, other);
        own.into_iter().zip(rival).find(|(own, rival)| own != rival)
    }

    fn share(&self, branch: &Branch, amounts: &Quantities, room: &Room<'_>) -> f64 {
        amounts.largest_fraction_of(&room.total) / self.weight(branch)
    }

    fn weight(&self, branch: &Branch) -> f64 {
        match branch {
            Branch::Role(role) => self.master.weights.get(role).copied().unwrap_or(1.0),
            _ => 1.0,
        }
    }

    /// Sums up the branches at the first use, which most plans never reach.
    fn shares(&self) -> &Shares {
        (self.shares).get_or_init(|| Shares::of(self.master, self.framework.id()))
    }
}
