//! The scheduler's seeds in which a team's project has everything at once. All rules apply.

use super::cluster;
use super::plan::{Lasting, Plan, Remedy};
use crate::seams::{Fate, Memory, Seam, Seams};

const SEEDS: u64 = 50;

/// A run has one of these seeds for this many of the others.
const DIVISOR: u64 = 20;

const EXPECTED: [&str; 8] = [
    "Abandon",
    "Crash of framework",
    "FinishMove",
    "Firewall",
    "Import",
    "PowerLoss of agent",
    "PutBack",
    "Restore",
];

#[test]
fn seeds() {
    let simulate = |seed| cluster::run(&Plan::with_project(seed), Seams::default(), false);
    crate::run(
        simulate,
        "scheduler::project::one",
        (SEEDS, DIVISOR),
        &[&EXPECTED],
        &["data", "moves", "newest", "once", "places"],
    );
}

#[test]
fn one() {
    super::trace(Plan::with_project);
}

fn abandons_without_asking(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Request(request) = seam {
        request.path = request.path.replace("/preview-abandon/", "/abandon/");
    }
    Fate::Passes
}

#[test]
fn planted_bugs_are_found() {
    let plans = (0..SEEDS * DIVISOR).map(|seed| (seed, Plan::with_project(seed)));
    let mut plans = plans.filter(|(_, it)| {
        it.lasting == Some(Lasting::DeadZone) && matches!(it.remedy, Some(Remedy::Abandon))
    });
    assert!(plans.any(|(seed, plan)| {
        let outcome = cluster::run(&plan, Seams::with(abandons_without_asking, seed), false);
        outcome.violations.iter().any(|it| it.starts_with("newest"))
    }));
}
