//! The scheduler's seeds with teams that compete by batches. All rules apply.

use master_core::allocator::messages::UpdateEarmarks;

use super::cluster;
use super::plan::Plan;
use crate::seams::{Fate, Memory, Seam, Seams};

const SEEDS: u64 = 20;

/// A run has one of these seeds for this many of the others.
const DIVISOR: u64 = 50;

#[test]
fn seeds() {
    let simulate = |seed| cluster::run(&Plan::with_teams(seed), Seams::default(), false);
    crate::run(
        simulate,
        "scheduler::teams::one",
        (SEEDS, DIVISOR),
        &[&["BatchEnded", "RivalKilled"]],
        &["shares"],
    );
}

#[test]
fn one() {
    super::trace(Plan::with_teams);
}

/// Lets each batch that has nothing go before the other teams, as if shares were those of frameworks.
fn knows_no_teams(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(UpdateEarmarks { earmarks, .. }) = message.downcast_mut()
    {
        earmarks.retain_mut(|it| it.is_urgent || it.scope.take().is_some());
    }
    Fate::Passes
}

#[test]
fn planted_bugs_are_found() {
    let mut small = (0..200).filter(|seed| {
        let cluster = Plan::with_teams(*seed).cluster;
        cluster.agents.len() == 2 && cluster.faults.len() < 2
    });
    let found = small.find(|seed| {
        let seams = Seams::with(knows_no_teams, *seed);
        let outcome = cluster::run(&Plan::with_teams(*seed), seams, false);
        outcome.violations.iter().any(|it| it.starts_with("shares"))
    });
    println!("found by the seed {found:?}");
    assert!(found.is_some());
}
