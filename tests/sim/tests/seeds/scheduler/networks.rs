//! The scheduler's seeds in which services have private networks. All rules apply.

use extensions::networks::Report;
use serde_json::json;

use super::bugs::misstore;
use super::cluster;
use super::plan::Plan;
use crate::seams::{Bug, Fate, Memory, Seam, Seams};

const SEEDS: u64 = 50;

/// A run has one of these seeds for this many of the others.
const DIVISOR: u64 = 10;

const EXPECTED: [&str; 6] = [
    "Adopt",
    "Crash of framework",
    "Lose",
    "PowerLoss of agent",
    "PutBack",
    "Restore",
];

#[test]
fn seeds() {
    let simulate = |seed| cluster::run(&Plan::with_networks(seed), Seams::default(), false);
    crate::run(
        simulate,
        "scheduler::networks::one",
        (SEEDS, DIVISOR),
        &[&EXPECTED],
        &["names"],
    );
}

#[test]
fn one() {
    super::trace(Plan::with_networks);
}

/// Makes a new leader overwrite what a lost state has put into the lists.
fn reads_no_lists(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(Report { groups, .. }) = message.downcast_mut()
    {
        groups.values_mut().for_each(|it| it.list = None);
    }
    Fate::Passes
}

fn stores_another_address(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misstore(seam, "/list/services/main/address", |it| {
        *it = json!("10.232.0.2")
    })
}

#[test]
fn planted_bugs_are_found() {
    let bugs: [(&str, Bug); 2] = [
        ("reads_no_lists", reads_no_lists),
        ("stores_another_address", stores_another_address),
    ];
    for (name, bug) in bugs {
        // Both bugs show only with a new leader, and a restore always has one.
        let plans = (0..SEEDS).map(Plan::with_networks);
        let mut plans = plans.filter(|it| it.has_networks() && it.has_restore());
        let is_found = plans.any(|plan| {
            let outcome = cluster::run(&plan, Seams::with(bug, plan.cluster.seed), false);
            outcome.violations.iter().any(|it| it.starts_with("names"))
        });
        assert!(is_found, "{name} was not found");
    }
}
