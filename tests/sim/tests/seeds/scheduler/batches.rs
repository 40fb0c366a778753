//! The scheduler's seeds with detached batches. All rules apply.

use extensions::results::Found;
use scheduler_core::records::Write;

use super::cluster;
use super::plan::Plan;
use crate::seams::{Bug, Fate, Memory, Seam, Seams};

const SEEDS: u64 = 50;

/// A run has one of these seeds for this many of the others.
const DIVISOR: u64 = 10;

const EXPECTED: [&str; 10] = [
    "CancelBatch",
    "Crash of framework",
    "Crash of master",
    "DRAIN_AGENT",
    "Firewall",
    "PowerLoss of agent",
    "PutBack",
    "Restore",
    "RetryLost",
    "Unreachable",
];

#[test]
fn seeds() {
    let simulate = |seed| cluster::run(&Plan::with_batches(seed), Seams::default(), false);
    crate::run(
        simulate,
        "scheduler::batches::one",
        (SEEDS, DIVISOR),
        &[&EXPECTED],
        &["batches"],
    );
}

#[test]
fn one() {
    super::trace(Plan::with_batches);
}

fn agents_tell_nothing(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(Found { tasks }) = message.downcast_mut()
    {
        tasks.clear();
    }
    Fate::Passes
}

fn stores_no_progress(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    if let Seam::Records(writes) = seam {
        writes.retain(|Write { key, .. }| !key.contains("/range/"));
        return Fate::Passes;
    }
    agents_tell_nothing(seam, memory)
}

fn agents_never_sync(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if matches!(seam, Seam::Sync) {
        Fate::Vanishes
    } else {
        Fate::Passes
    }
}

#[test]
fn planted_bugs_are_found() {
    let bugs: [(Bug, bool); 3] = [
        (agents_tell_nothing, true),
        (stores_no_progress, false),
        (agents_never_sync, false),
    ];
    let found = crate::in_parallel(&bugs, |(bug, has_restore)| {
        let mut suitable =
            (0..SEEDS).filter(|seed| Plan::with_batches(*seed).has_restore() == *has_restore);
        suitable.find(|seed| {
            let outcome = cluster::run(&Plan::with_batches(*seed), Seams::with(*bug, *seed), false);
            outcome
                .violations
                .iter()
                .any(|it| it.starts_with("batches"))
        })
    });
    assert!(!found.contains(&None), "{found:?}");
}
