//! The scheduler's seeds in which services and a job share the volumes of their group. All rules apply.

use super::cluster;
use super::plan::Plan;
use crate::seams::{Fate, Memory, Seam, Seams};

const SEEDS: u64 = 50;

/// A run has one of these seeds for this many of the others.
const DIVISOR: u64 = 10;

const EXPECTED: [&str; 7] = [
    "Crash of framework",
    "FinishMove",
    "PowerLoss of agent",
    "Remove",
    "RemoveGroup",
    "Trigger",
    "VolumeDeleted",
];

#[test]
fn seeds() {
    let simulate = |seed| cluster::run(&Plan::with_group_volumes(seed), Seams::default(), false);
    crate::run(
        simulate,
        "scheduler::group_volumes::one",
        (SEEDS, DIVISOR),
        &[&EXPECTED],
        &["data", "moves", "newest", "once", "places"],
    );
}

#[test]
fn one() {
    super::trace(Plan::with_group_volumes);
}

fn removes_the_group_with_a_consumer(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Request(request) = seam
        && request.method == "DELETE"
        && request.path.starts_with("/v1/workloads/w0/")
    {
        "/v1/groups/w0?force=true&destroy_volumes=true".clone_into(&mut request.path);
    }
    Fate::Passes
}

#[test]
fn planted_bugs_are_found() {
    assert!((0..SEEDS).any(|seed| {
        let seams = Seams::with(removes_the_group_with_a_consumer, seed);
        let outcome = cluster::run(&Plan::with_group_volumes(seed), seams, false);
        outcome.violations.iter().any(|it| it.starts_with("data"))
    }));
}
