//! The scheduler's seeds in which the operator moves volumes to other agents. All rules apply.

use super::plan::Plan;
use super::{cluster, rules};
use crate::seams::{Fate, Memory, Seam, Seams};

const SEEDS: u64 = 50;

/// A run has one of these seeds for this many of the others.
const DIVISOR: u64 = 20;

const EXPECTED: [&str; 6] = [
    "CancelMove",
    "Crash of framework",
    "FinishMove",
    "LeaveMove",
    "PowerLoss of agent",
    "VolumeDeleted",
];

#[test]
fn seeds() {
    let simulate = |seed| cluster::run(&Plan::with_moves(seed), Seams::default(), false);
    crate::run(
        simulate,
        "scheduler::moving::one",
        (SEEDS, DIVISOR),
        &[&EXPECTED],
        &rules::CEILINGS_WITH_MOVES,
    );
}

#[test]
fn one() {
    super::trace(Plan::with_moves);
}

fn finishes_a_cancelled_move(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Request(request) = seam
        && request.method == "DELETE"
        && request.path.contains("/move?")
    {
        (request.method, request.path) = ("POST", request.path.replace("/move?", "/move/finish?"));
    }
    Fate::Passes
}

#[test]
fn planted_bugs_are_found() {
    assert!((0..SEEDS).any(|seed| {
        let seams = Seams::with(finishes_a_cancelled_move, seed);
        let outcome = cluster::run(&Plan::with_moves(seed), seams, false);
        outcome.violations.iter().any(|it| it.starts_with("moves"))
    }));
}
