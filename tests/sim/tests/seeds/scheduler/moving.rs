//! The scheduler's seeds in which the operator moves volumes to other agents. All rules apply.

use super::cluster;
use super::plan::Plan;
use crate::seams::{Bug, Fate, Memory, Seam, Seams};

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
        &["moves"],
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

/// Hides each move's progress, so that the operator cancels before it has asked for the stop.
fn stops_for_a_cancelled_move(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Request(request) = seam {
        if request.method == "GET" && request.path.ends_with("/move") {
            request.path.push_str("-progress");
        } else if request.method == "DELETE" && request.path.contains("/move?") {
            request.method = "POST";
            request.path = request.path.replace("/move?", "/move/stop?");
        }
    }
    Fate::Passes
}

#[test]
fn planted_bugs_are_found() {
    let bugs: [(Bug, &str); 2] = [
        (finishes_a_cancelled_move, "moves"),
        (stops_for_a_cancelled_move, "doubt"),
    ];
    for (bug, rule) in bugs {
        let is_found = (0..SEEDS).any(|seed| {
            let outcome = cluster::run(&Plan::with_moves(seed), Seams::with(bug, seed), false);
            outcome.violations.iter().any(|text| text.starts_with(rule))
        });
        assert!(is_found, "{rule} has found nothing");
    }
}
