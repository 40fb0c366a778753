//! The scheduler's seeds with teams that compete by batches. All rules apply.

use std::time::Duration;

use master_core::allocator::messages::UpdateWeights;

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
        &["shares", "turns", "victims"],
    );
}

#[test]
fn one() {
    super::trace(Plan::with_teams);
}

/// Lets the allocator treat all teams alike.
fn ignores_weights(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(UpdateWeights { weights }) = message.downcast_mut()
    {
        weights.clear();
    }
    Fate::Passes
}

/// Returns whether a rule finds a bug in one of the first plans with few faults.
fn finds(rule: &str, plant: impl Fn(&mut Plan, u64) -> Option<Seams>) -> bool {
    (0..400).any(|seed| {
        let mut plan = Plan::with_teams(seed);
        let seams = plant(&mut plan, seed).filter(|_| plan.cluster.faults.len() < 2);
        seams.is_some_and(|seams| {
            let outcome = cluster::run(&plan, seams, false);
            (outcome.violations.iter()).any(|violation| violation.starts_with(rule))
        })
    })
}

#[test]
fn an_allocator_that_ignores_weights_is_found() {
    assert!(finds("turns", |plan, seed| {
        let is_weighted = plan.weights.len() == 2 && plan.weights[0] != plan.weights[1];
        (is_weighted && !plan.cluster.master.team_shares)
            .then(|| Seams::with(ignores_weights, seed))
    }));
}

#[test]
fn a_master_that_never_preempts_for_a_share_is_found() {
    assert!(finds("shares", |plan, _| {
        plan.cluster.master.fair_share_timeout = Duration::from_secs(3600);
        plan.cluster.master.team_shares.then(Seams::default)
    }));
}

#[test]
fn a_master_that_kills_early_or_too_much_is_found() {
    let bugs: [fn(&mut Plan); 2] = [
        |plan| plan.cluster.master.fair_share_timeout = Duration::ZERO,
        // The master doesn't learn of this weight.
        |plan| plan.weights[0] *= 9.0,
    ];
    for bug in bugs {
        assert!(finds("victims", |plan, _| {
            bug(plan);
            plan.cluster.master.team_shares.then(Seams::default)
        }));
    }
}
