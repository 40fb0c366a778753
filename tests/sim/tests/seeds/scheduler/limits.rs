//! The scheduler's seeds in which teams reach their limits. All rules apply.

use extensions::team_usage::Measured;

use super::cluster;
use super::plan::Plan;
use crate::seams::{Fate, Memory, Seam, Seams};

const SEEDS: u64 = 20;

/// A run has one of these seeds for this many of the others.
const DIVISOR: u64 = 50;

#[test]
fn seeds() {
    let simulate = |seed| cluster::run(&Plan::with_limits(seed), Seams::default(), false);
    crate::run(
        simulate,
        "scheduler::limits::one",
        (SEEDS, DIVISOR),
        &[&["Overfill", "Crash of framework"]],
        &["limits"],
    );
}

#[test]
fn one() {
    super::trace(Plan::with_limits);
}

fn measures_nothing(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(Measured { volumes, .. }) = message.downcast_mut()
    {
        volumes.clear();
    }
    Fate::Passes
}

#[test]
fn planted_bugs_are_found() {
    let seams = Seams::with(measures_nothing, 0);
    let outcome = cluster::run(&Plan::with_limits(0), seams, false);
    assert!(outcome.violations.iter().any(|it| it.starts_with("waits")));
}
