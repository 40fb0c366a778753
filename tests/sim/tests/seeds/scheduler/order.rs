//! The scheduler's seeds with an application whose parts start in order. All rules apply.

use serde_json::{Value, json};

use super::cluster;
use super::plan::Plan;
use crate::seams::{Bug, Fate, Memory, Seam, Seams};

const SEEDS: u64 = 50;

/// A run has one of these seeds for this many of the others.
const DIVISOR: u64 = 10;

const EXPECTED: [&str; 6] = [
    "Crash of framework",
    "Crash of master",
    "DeployAgain",
    "PowerLoss of agent",
    "PutBack",
    "Rollback",
];

#[test]
fn seeds() {
    let simulate = |seed| cluster::run(&Plan::with_order(seed), Seams::default(), false);
    crate::run(
        simulate,
        "scheduler::order::one",
        (SEEDS, DIVISOR),
        &[&EXPECTED],
        &["order"],
    );
}

#[test]
fn one() {
    super::trace(Plan::with_order);
}

/// Removes a key from the definitions of a request that have the key `marker`.
fn without(seam: Seam<'_>, marker: &str, key: &str) -> Fate {
    if let Seam::Request(request) = seam
        && let Value::Array(definitions) = &mut request.body
    {
        for definition in definitions.iter_mut().filter(|it| it.get(marker).is_some()) {
            definition[key] = json!(null);
        }
    }
    Fate::Passes
}

fn jobs_wait_for_nothing(seam: Seam<'_>, _: &mut Memory) -> Fate {
    without(seam, "on_deploy", "after")
}

fn always_restarts(seam: Seam<'_>, _: &mut Memory) -> Fate {
    without(seam, "restart", "restart")
}

#[test]
fn planted_bugs_are_found() {
    let bugs: [(&str, Bug); 2] = [
        ("jobs_wait_for_nothing", jobs_wait_for_nothing),
        ("always_restarts", always_restarts),
    ];
    for (name, bug) in bugs {
        let is_found = (0..SEEDS).any(|seed| {
            let outcome = cluster::run(&Plan::with_order(seed), Seams::with(bug, seed), false);
            outcome.violations.iter().any(|it| it.starts_with("order"))
        });
        assert!(is_found, "{name} was not found");
    }
}
