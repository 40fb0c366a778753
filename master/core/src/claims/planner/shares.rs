//! Decides whose room a claim for a fair share may collect.
//!
//! Two frameworks are compared at the first level at which they differ: their teams, their people, or themselves. So
//! further frameworks get a team or a person no greater share.

use std::collections::BTreeMap;

use model::claims::Claim;
use model::{FrameworkId, Quantities};

use super::Planner;
use crate::allocator::Branch;
use crate::claims::room::Room;
use crate::frameworks::Framework;
use crate::master::Master;

/// The amounts of all branches.
#[derive(Default)]
pub(super) struct Shares {
    used: BTreeMap<Branch, Quantities>,
    /// The holds that collect room from outside of each branch, without the claimant's.
    held: BTreeMap<Branch, Quantities>,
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
        let earmarks = master.holds.iter().map(|(_, it)| &it.earmark);
        for earmark in earmarks.filter(|it| it.framework_id != *claimant) {
            let path = Branch::path(&earmark.role, &earmark.framework_id).into_iter();
            for branch in path
                .rev()
                .take_while(|it| Some(it) != earmark.scope.as_ref())
            {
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
        collected: &'b Quantities,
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

    /// Returns whether the claimant's branch would, with a further task, have no greater share than that of another
    /// framework. For its first task, a smaller share before the task is enough.
    fn is_poorer(
        &self,
        claim: &Claim,
        other: &Framework,
        room: &Room<'_>,
        collected: &Quantities,
    ) -> bool {
        let own_path = Branch::path(&claim.role, self.framework.id());
        let paths = other.roles().first().map(|it| Branch::path(it, other.id()));
        let mut levels = own_path.into_iter().zip(paths.into_iter().flatten());
        let Some((own, rival)) = levels.find(|(own, rival)| own != rival) else {
            return false;
        };
        // The holds so far may all come from the rival.
        let held = self.held_by_peers(&own) + &self.held;
        let of_rival = self.used_by(&rival) + collected - &held;
        let of_own = self.used_by(&own) + &held;
        let share = |branch: &Branch, amounts: Quantities| {
            let weight = match branch {
                Branch::Role(role) => self.master.weights.get(role),
                _ => None,
            };
            amounts.largest_fraction_of(&room.total) / weight.unwrap_or(&1.0)
        };
        if self.held.is_empty() && self.framework.used().is_empty() {
            of_own.is_empty() || share(&own, of_own) < share(&rival, of_rival)
        } else {
            share(&own, of_own + &claim.needs) <= share(&rival, of_rival)
        }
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
