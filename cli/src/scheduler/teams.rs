//! The usage of the teams, as far as the user may see them.

use extensions::team_usage::{Item, UsageTable};

use super::{Scheduler, SchedulerError};
use crate::output::note;
use crate::table::table;

/// Returns the table.
pub(crate) async fn read(scheduler: &Scheduler<'_>) -> Result<UsageTable, SchedulerError> {
    scheduler.get("teams").await
}

/// Returns the warnings about the teams that have nearly used up their disk space.
pub(crate) fn warnings(teams: &UsageTable) -> impl Iterator<Item = String> {
    teams.iter().filter_map(|(team, it)| it.warning(team))
}

/// Prints those warnings, for the team with this name or for all.
pub(crate) async fn warn(scheduler: &Scheduler<'_>, team: Option<&str>) {
    // The command's own request reports a scheduler that fails.
    let mut teams = read(scheduler).await.unwrap_or_default();
    teams.retain(|name, _| team.is_none_or(|it| it == name));
    warnings(&teams).for_each(|it| note(&it));
}

/// Formats the table, with a row for each team.
pub(crate) fn format(teams: &UsageTable) -> String {
    let rows = teams.iter().map(|(team, usage)| {
        let [cpus, mem, fixed_cpus, fixed_mem, disk, networks, ports] =
            Item::ALL.map(|it| usage.format(it));
        let unpreemptible = format!("{fixed_cpus} CPUs, {fixed_mem}");
        [
            team.clone(),
            cpus,
            mem,
            unpreemptible,
            disk,
            networks,
            ports,
        ]
    });
    table(
        [
            "TEAM",
            "CPUS",
            "MEMORY",
            "UNPREEMPTIBLE",
            "DISK",
            "NETWORKS",
            "PORTS",
        ],
        &rows.collect::<Vec<_>>(),
    )
}
