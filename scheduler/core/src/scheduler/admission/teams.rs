//! The check of a user's request against the limits of its teams.

use std::collections::BTreeSet;

use extensions::team_usage::Item;

use super::{Admission, Edits};
use crate::Name;
use crate::request::Refusal;
use crate::teams::{add_definitions, is_cleanup, workloads_of};

impl Admission<'_> {
    /// Refuses edits that take a team further above a limit. So a team above one can still change and shrink.
    pub(crate) fn check_teams(&self, edits: &Edits) -> Result<(), Refusal> {
        let teams: BTreeSet<_> = edits.workloads.keys().map(Name::top_group).collect();
        for team in teams {
            let Some(usage) = self.settings.team_usage(team) else {
                continue;
            };
            let present = || workloads_of(self.store, team).map(|it| (&it.name, it.spec()));
            let kept = present().filter(|(name, _)| !edits.workloads.contains_key(*name));
            let edited = (edits.workloads.iter())
                .filter(|(name, _)| name.top_group() == team)
                .filter_map(|(name, next)| Some((name, &next.as_ref()?.spec)))
                .filter(|(name, spec)| {
                    edits.workloads.len() > 1 || !is_cleanup(usage, self.store, name, spec)
                });
            let before = add_definitions(usage, self.store, present());
            let after = add_definitions(usage, self.store, kept.chain(edited));
            for item in Item::ALL {
                // Sums in another order may differ by less than the thousandths that Mesos counts.
                let more = after[item].used - before[item].used;
                if more > 0.0005 {
                    before.check(team, item, more).map_err(Refusal::Limit)?;
                }
            }
        }
        Ok(())
    }
}
