//! The scheduler's seeds with a job that has `resume` and a volume. All rules apply.

use super::cluster;
use super::plan::Plan;
use crate::seams::{Fate, Memory, Seam, Seams};

const SEEDS: u64 = 50;

/// A run has one of these seeds for this many of the others.
const DIVISOR: u64 = 20;

const EXPECTED: [&str; 6] = [
    "Crash of framework",
    "Crash of master",
    "DRAIN_AGENT",
    "NewId",
    "PowerLoss of agent",
    "VolumeDeleted",
];

#[test]
fn seeds() {
    let simulate = |seed| cluster::run(&Plan::with_resuming_job(seed), Seams::default(), false);
    crate::run(
        simulate,
        "scheduler::resuming::one",
        (SEEDS, DIVISOR),
        &[&EXPECTED],
        &["resume"],
    );
}

#[test]
fn one() {
    super::trace(Plan::with_resuming_job);
}

fn ignores_resume(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Request(request) = seam
        && let Some(resume) = request.body.pointer_mut("/0/resume")
    {
        *resume = false.into();
    }
    Fate::Passes
}

#[test]
fn planted_bugs_are_found() {
    assert!((0..SEEDS).any(|seed| {
        let outcome = cluster::run(
            &Plan::with_resuming_job(seed),
            Seams::with(ignores_resume, seed),
            false,
        );
        outcome.violations.iter().any(|it| it.starts_with("resume"))
    }));
}
