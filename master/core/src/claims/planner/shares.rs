//! Decides whose room a claim for a fair share may collect.
//!
//! Two frameworks are compared at the first level at which they differ: their teams, their people, or themselves. So
//! further frameworks get a team or a person no greater share.

use std::collections::BTreeMap;

use model::claims::Claim;
use model::{FrameworkId, Quantities};

use super::Planner;
use crate::allocator::Branch;
use crate::claims::Purpose;
use crate::claims::room::{Room, Victim};
use crate::frameworks::Framework;
use crate::master::Master;

/// The amounts of all branches.
#[derive(Default)]
pub(super) struct Shares {
    used: BTreeMap<Branch, Quantities>,
    /// The holds that collect room from outside of each branch, without the claimant's.
    held: BTreeMap<Branch, Quantities>,
    /// The part of those that doesn't belong to younger claims for a fair share.
    held_earlier: BTreeMap<Branch, Quantities>,
}

/// The part of a task's needs that its hold on an agent has collected.
#[derive(Default)]
pub(super) struct Collected {
    pub(super) amounts: Quantities,
    /// The scope of that hold. Nothing was collected from the frameworks outside of it.
    pub(super) scope: Option<Branch>,
}

impl Collected {
    fn taken_from(&self, framework: &Framework) -> Quantities {
        match &self.scope {
            Some(scope) if !is_in(scope, framework) => Quantities::new(),
            _ => self.amounts.clone(),
        }
    }
}

impl Shares {
    fn of(master: &Master, claimant: &FrameworkId) -> Self {
        let mut shares = Self::default();
        for (id, framework) in master.frameworks.view().registered() {
            for role in framework.roles() {
                let used = framework.used().filter(|it| it.allocation() == Some(role));
                let amounts = used.scalar_quantities();
                for branch in Branch::path(role, id) {
                    *shares.used.entry(branch).or_default() += &amounts;
                }
            }
        }
        let histories = master
            .claimants
            .get(claimant)
            .map(|it| it.histories.values());
        let since = histories.and_then(|all| all.map(|it| it.since).min());
        let holds = master.holds.iter().map(|(_, it)| it);
        for hold in holds.filter(|it| it.earmark.framework_id != *claimant) {
            let earmark = &hold.earmark;
            let is_younger = !earmark.is_urgent
                && matches!(hold.purpose, Purpose::Claim { .. })
                && since.is_some_and(|own| (own, claimant) < (hold.since, &earmark.framework_id));
            let path = Branch::path(&earmark.role, &earmark.framework_id).into_iter();
            for branch in path
                .rev()
                .take_while(|it| Some(it) != earmark.scope.as_ref())
            {
                if !is_younger {
                    *shares.held_earlier.entry(branch.clone()).or_default() += &earmark.amounts;
                }
                *shares.held.entry(branch).or_default() += &earmark.amounts;
            }
        }
        shares
    }
}

impl<'a> Planner<'a> {
    /// Iterates over the batches in a room whose tasks a claim may wait for, with the amounts of those tasks.
    ///
    /// The `collected` amounts still count as theirs. Otherwise a large task would lose its right halfway.
    pub(super) fn donors<'b>(
        &'b self,
        claim: &'b Claim,
        room: &'b Room<'a>,
        collected: &'b Collected,
    ) -> impl Iterator<Item = (&'a Framework, &'b Quantities)> {
        let frameworks = &self.master.frameworks;
        let batches = room.of_batches.iter();
        batches
            .filter_map(move |(id, amounts)| Some((frameworks.get(id)?.as_ref(), amounts)))
            .filter(move |(it, _)| claim.urgent || self.is_poorer(claim, it, room, collected))
    }

    /// Returns the scope for a hold that collects from these donors: the narrowest branch that has them and the
    /// claimant. It has none if no batch outside of that branch waits, since it then takes from nobody.
    pub(super) fn scope_among(
        &self,
        claim: &Claim,
        donors: impl Iterator<Item = &'a Framework>,
    ) -> Option<Branch> {
        let mut path = Branch::path(&claim.role, self.framework.id());
        path.pop();
        for donor in donors {
            path.retain(|it| is_in(it, donor));
        }
        let claimants = self.master.claimants.iter();
        let mut waiting = claimants
            .filter(|(_, it)| !it.is_urgent && !it.histories.is_empty())
            .filter_map(|(id, _)| self.master.frameworks.get(id));
        path.pop()
            .filter(|scope| waiting.any(|it| !is_in(scope, it)))
    }

    /// Returns whether the claimant's team has so little that it may preempt a batch in one of the examined rooms.
    ///
    /// It ignores holds. They move between a team's batches, which would keep resetting the time of starvation.
    pub(super) fn is_entitled(&self, claim: &Claim) -> bool {
        let config = &self.master.config;
        if claim.urgent || !config.team_shares || !config.preemption {
            return false;
        }
        let rooms = self
            .agents
            .values()
            .filter_map(|it| it.rooms.get(&claim.role));
        let batches = rooms.flat_map(|room| room.of_batches.keys().map(move |id| (*id, room)));
        let mut distinct = batches.collect::<BTreeMap<_, _>>().into_iter();
        distinct.any(|(id, room)| {
            self.rival_teams(claim, id)
                .is_some_and(|teams| self.stays_poorer(&teams, &claim.needs, &claim.needs, room))
        })
    }

    /// Chooses tasks of other teams, each of which then still has as great a share as the claimant's. So no team can
    /// preempt in return.
    pub(super) fn victims_for_share(
        &self,
        claim: &Claim,
        room: &Room<'a>,
        missing: &Quantities,
    ) -> Option<Vec<Victim<'a>>> {
        let can_lose = |victim: &Victim<'_>, lost: &Quantities| {
            let teams = self.rival_teams(claim, victim.task.framework());
            teams.is_some_and(|teams| {
                // The holds so far may all come from the victim's team. If the younger ones counted too, the batches of
                // one team would keep each other from preempting.
                let of_peers = self.shares().held_earlier.get(&teams.0).cloned();
                let held = of_peers.unwrap_or_default() + &self.held;
                self.stays_poorer(&teams, &(held.clone() + &claim.needs), &(held + lost), room)
            })
        };
        let roles = (&claim.role, None);
        let victims = room.victims(missing, roles, &self.budget, |it| can_lose(it, &it.amounts))?;
        let lost = (victims.iter()).fold(Quantities::new(), |sum, it| sum + &it.amounts);
        (victims.iter().all(|it| can_lose(it, &lost))).then_some(victims)
    }

    /// Returns the first roles in which the claimant and another framework differ, unless they are in the same one.
    fn rival_teams(&self, claim: &Claim, other: &FrameworkId) -> Option<(Branch, Branch)> {
        let branches = self.rival_branches(claim, self.master.frameworks.get(other)?);
        branches.filter(|it| matches!(it, (Branch::Role(_), Branch::Role(_))))
    }

    /// Returns whether the claimant's team would have no greater share after a gain than its rival after a loss.
    fn stays_poorer(
        &self,
        (own, rival): &(Branch, Branch),
        gain: &Quantities,
        loss: &Quantities,
        room: &Room<'_>,
    ) -> bool {
        let (of_own, of_rival) = (self.used_by(own) + gain, self.used_by(rival) - loss);
        self.share(own, &of_own, room) <= self.share(rival, &of_rival, room)
    }

    /// Returns whether the claimant's branch would, with a further task, have no greater share than that of another
    /// framework. For its first task, a smaller share before the task is enough.
    fn is_poorer(
        &self,
        claim: &Claim,
        other: &Framework,
        room: &Room<'_>,
        collected: &Collected,
    ) -> bool {
        let Some((own, rival)) = self.rival_branches(claim, other) else {
            return false;
        };
        // The holds so far may all come from the rival.
        let held = self.held_by_peers(&own) + &self.held;
        let of_rival = self.used_by(&rival) + &collected.taken_from(other) - &held;
        let of_own = self.used_by(&own) + &held;
        let share = |branch: &Branch, amounts: Quantities| self.share(branch, &amounts, room);
        if self.held.is_empty() && self.framework.used().is_empty() {
            of_own.is_empty() || share(&own, of_own) < share(&rival, of_rival)
        } else {
            share(&own, of_own + &claim.needs) <= share(&rival, of_rival)
        }
    }

    /// Returns the first branches in which the claimant and another framework differ.
    fn rival_branches(&self, claim: &Claim, other: &Framework) -> Option<(Branch, Branch)> {
        let own = Branch::path(&claim.role, self.framework.id());
        let rival = Branch::path(other.roles().first()?, other.id());
        own.into_iter().zip(rival).find(|(own, rival)| own != rival)
    }

    fn share(&self, branch: &Branch, amounts: &Quantities, room: &Room<'_>) -> f64 {
        let weight = match branch {
            Branch::Role(role) => self.master.weights.get(role),
            _ => None,
        };
        amounts.largest_fraction_of(&room.total) / weight.unwrap_or(&1.0)
    }

    fn used_by(&self, branch: &Branch) -> Quantities {
        let used = match branch {
            Branch::Framework(id) => {
                let framework = self.master.frameworks.get(id);
                framework.map(|it| it.used().scalar_quantities())
            }
            _ => self.shares().used.get(branch).cloned(),
        };
        used.unwrap_or_default()
    }

    fn held_by_peers(&self, branch: &Branch) -> Quantities {
        match branch {
            Branch::Framework(_) => Quantities::new(),
            _ => self.shares().held.get(branch).cloned().unwrap_or_default(),
        }
    }

    /// Sums up the branches at the first use, which most plans never reach.
    fn shares(&self) -> &Shares {
        self.shares
            .get_or_init(|| Shares::of(self.master, self.framework.id()))
    }
}

fn is_in(branch: &Branch, framework: &Framework) -> bool {
    let mut roles = framework.roles().iter();
    roles.any(|role| branch.contains(role, framework.id()))
}
