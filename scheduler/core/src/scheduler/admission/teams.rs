//! The check of a user's request against the limits of its teams.

use std::collections::BTreeSet;

use extensions::team_usage::{Item, TeamUsage};

use super::{Admission, Edits};
use crate::Name;
use crate::request::Refusal;
use crate::teams::{Holdings, add_definitions, is_cleanup, workloads_of};

/// More agents than a cluster has.
const MANY_AGENTS: usize = 100_000;

impl Admission<'_> {
    /// Refuses edits that take a team further above a limit. So a team above one can still change and shrink.
    pub(crate) fn check_teams(&self, edits: &Edits) -> Result<(), Refusal> {
        let teams: BTreeSet<_> = edits.workloads.keys().map(Name::top_group).collect();
        for team in teams {
            match self.settings.team_usage(team) {
                // Tasks that are about to end must not make room for a definition that lasts.
                Ok(Some(usage)) => [Holdings::All, Holdings::Reservations]
                    .into_iter()
                    .try_for_each(|it| self.check_team(team, usage, it, edits))?,
                Ok(None) => {}
                Err(unknown) => {
                    // Only the table has the number of agents, by which a per-agent service counts.
                    let mut usage = TeamUsage::default();
                    for agents in [0, MANY_AGENTS] {
                        usage.agents = agents;
                        let (before, after) =
                            self.totals(team, &usage, Holdings::Reservations, edits);
                        if increases(&before, &after).next().is_some() {
                            return Err(unknown);
                        }
                    }
                }
            }
        }
        Ok(())
    }

    fn check_team(
        &self,
        team: &str,
        usage: &TeamUsage,
        holdings: Holdings,
        edits: &Edits,
    ) -> Result<(), Refusal> {
        let (before, after) = self.totals(team, usage, holdings, edits);
        increases(&before, &after)
            .try_for_each(|(item, more)| before.check(team, item, more))
            .map_err(Refusal::Limit)
    }

    /// Returns a team's use before and after the edits.
    fn totals(
        &self,
        team: &str,
        usage: &TeamUsage,
        holdings: Holdings,
        edits: &Edits,
    ) -> (TeamUsage, TeamUsage) {
        let present = || workloads_of(self.store, team).map(|it| (&it.name, it.spec()));
        let kept = present().filter(|(name, _)| !edits.workloads.contains_key(*name));
        let edited = (edits.workloads.iter())
            .filter(|(name, _)| name.top_group() == team)
            .filter_map(|(name, next)| Some((name, &next.as_ref()?.spec)))
            .filter(|(name, spec)| {
                edits.workloads.len() > 1 || !is_cleanup(usage, self.store, name, spec)
            });
        (
            add_definitions(usage, self.store, holdings, present()),
            add_definitions(usage, self.store, holdings, kept.chain(edited)),
        )
    }
}

/// Iterates over the items whose use grows, each with the difference.
fn increases(before: &TeamUsage, after: &TeamUsage) -> impl Iterator<Item = (Item, f64)> {
    let differences = Item::ALL.map(|item| (item, after[item].used - before[item].used));
    // Sums in another order may differ by less than the thousandths that Mesos counts.
    differences.into_iter().filter(|(_, more)| *more > 0.0005)
}
