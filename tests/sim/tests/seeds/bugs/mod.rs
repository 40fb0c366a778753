//! Plants bugs in the simulated cluster and checks that the auditor finds them. A bug that no seed
//! finds indicates a missing check or a missing kind of fault.

mod agent;
mod allocator;
mod master;
mod teams;
mod zookeeper;

use crate::cluster;
use crate::plan::Plan;
use crate::seams::{Bug, Seams};

/// Number of seeds within which each bug must be found.
const FOUND_WITHIN: u64 = 1_000;

/// A planted bug and the invariants that may detect it.
struct Planted {
    name: &'static str,
    bug: Bug,
    /// A seed that has found the bug. It is tried first, which saves the search while it works.
    known_seed: u64,
    found_by: &'static [&'static str],
}

macro_rules! planted {
    ($($room:ident::$name:ident at $seed:literal => $($found_by:literal)|+),+ $(,)?) => {
        &[$(Planted {
            name: stringify!($name),
            bug: $room::$name,
            known_seed: $seed,
            found_by: &[$($found_by),+],
        }),+]
    };
}

const BUGS: &[Planted] = planted![
    master::forgets_the_version at 397 => "machines" | "tasks",
    master::forgets_who_was_removed at 295 => "removed",
    zookeeper::skips_the_version_check at 40 => "epochs" | "registry",
    master::drops_an_acknowledgement at 0 => "settled",
    master::acknowledges_by_itself at 0 => "acknowledgements" | "updates",
    master::forgets_a_kill at 16 => "settled",
    master::forgets_a_launch at 3 => "settled",
    master::overtakes_a_launch at 0 => "settled",
    master::takes_the_dead_for_alive at 53 => "unreachable",
    master::forgets_to_mark_unreachable at 0 => "unreachable" | "settled",
    master::lets_a_dead_frameworks_tasks_run at 40 => "settled" | "machines",
    master::skips_a_rescind at 30 => "offers" | "filters",
    master::offers_twice at 0 => "offers",
    master::offers_to_two at 0 => "offers",
    master::repeats_what_was_before_the_end at 0 => "tasks" | "updates",
    master::lets_the_gone_stay at 9 => "settled",
    master::forgets_who_is_gone at 42 => "gone",
    master::offers_after_its_end at 2 => "masters",
    master::panics at 0 => "panics",
    master::floods_its_agents at 0 => "peers",
    allocator::leaks_an_allocation at 0 => "settled" | "filters",
    allocator::forgets_a_filter at 0 => "filters",
    allocator::recovers_twice at 0 => "resources",
    allocator::loses_offers at 0 => "settled",
    allocator::offers_twice at 0 => "resources",
    allocator::forgets_what_a_returning_agent_runs at 11 => "resources",
    allocator::forgets_a_revival at 8 => "settled",
    allocator::forgets_to_activate_a_framework at 11 => "settled",
    allocator::forgets_to_activate_an_agent at 12 => "settled",
    allocator::is_flooded at 0 => "mailboxes",
    agent::reorders_updates at 0 => "updates",
    agent::loses_an_update at 1 => "updates" | "settled",
    agent::misnames_an_update at 0 => "settled",
    agent::tells_another_state at 0 => "updates",
    agent::repeats_an_acknowledged_update at 0 => "updates",
    agent::launches_twice at 0 => "tasks",
    agent::forgets_to_take at 3 => "settled",
    agent::ignores_a_kill at 29 => "settled",
    agent::misses_an_exit at 3 => "settled",
    agent::forgets_to_tell_of_an_exit at 3 => "settled",
    agent::returns_without_tasks at 22 => "tasks" | "machines" | "settled" | "resources",
    agent::returns_as_it_was at 2 => "tasks" | "machines" | "settled" | "resources" | "updates" | "registrations",
    agent::returns_with_the_ended at 22 => "tasks" | "machines" | "settled" | "resources" | "updates",
    agent::forgets_to_write at 45 => "tasks" | "updates" | "settled" | "machines" | "resources",
    agent::forgets_to_write_updates at 45 => "updates" | "settled",
    agent::boasts at 2 => "machines" | "resources",
    zookeeper::forgets_a_watch at 10 => "leader",
    zookeeper::trusts_a_lost_answer at 40 => "registry" | "leader",
    zookeeper::leads_before_reading at 2 => "registry",
];

/// Bugs that need a cluster with teams.
const TEAM_BUGS: &[Planted] = planted![
    teams::ignores_quota at 7 => "quota",
    teams::ignores_guarantees at 3 => "guarantees",
    teams::doubts_every_operation at 0 => "registrations",
    teams::keeps_the_old_total at 0 => "settled",
    teams::forgets_a_drain at 14 => "drains",
    teams::forgets_an_operation at 1 => "operations" | "drains",
    teams::changes_its_mind at 6 => "operations",
    teams::swallows_feedback at 1 => "operations" | "drains",
    teams::forgets_reservations at 0 => "agreement",
    teams::keeps_destroyed_data at 0 => "volumes",
    teams::erases_too_much at 0 => "volumes",
    teams::creates_again at 0 => "volumes",
];

/// Runs seeds until the right invariant is the first to find the bug. Returns whether that happens.
fn is_found(planted: &Planted, has_teams: bool) -> bool {
    let violation = |seed| {
        let plan = Plan::basic(seed);
        let plan = if has_teams { plan.with_teams() } else { plan };
        let outcome = cluster::run(&plan, Seams::with(planted.bug, seed), false);
        let first = outcome.violations.into_iter().next()?;
        let rule = first.split(' ').next()?;
        planted.found_by.contains(&rule).then_some((seed, first))
    };
    let (name, known) = (planted.name, planted.known_seed);
    let others = (0..FOUND_WITHIN).filter(|seed| *seed != known);
    let Some((seed, first)) = [known].into_iter().chain(others).find_map(violation) else {
        println!("{name}: not found");
        return false;
    };
    let short: String = first.chars().take(150).collect();
    println!("{name}: seed {seed}, {short}");
    if seed != known {
        println!("{name}: to save this search, replace `at {known}` by `at {seed}`");
    }
    true
}

#[test]
fn planted_bugs_are_found() {
    let only = std::env::var("SIM_BUG").ok();
    let all = BUGS.iter().map(|it| (it, false));
    let all = all.chain(TEAM_BUGS.iter().map(|it| (it, true)));
    let is_meant = |name| {
        only.as_ref()
            .is_none_or(|only| only.split(',').any(|it| it == name))
    };
    let bugs: Vec<_> = all.filter(|(it, _)| is_meant(it.name)).collect();
    let found = crate::in_parallel(&bugs, |(planted, has_teams)| is_found(planted, *has_teams));
    let missed = bugs.iter().zip(found).filter(|(_, is_found)| !is_found);
    let missed: Vec<_> = missed.map(|((planted, _), _)| planted.name).collect();
    assert!(missed.is_empty(), "not found as they should be: {missed:?}");
}
