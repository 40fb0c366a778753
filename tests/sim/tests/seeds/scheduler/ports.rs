//! The scheduler's seeds in which services publish UDP and loopback ports. All rules apply.

use serde_json::json;

use super::bugs::misread;
use super::cluster;
use super::plan::Plan;
use crate::seams::{Bug, Fate, Memory, Seam, Seams};

const SEEDS: u64 = 40;

/// A run has one of these seeds for this many of the others.
const DIVISOR: u64 = 10;

const EXPECTED: [&str; 3] = ["Crash of framework", "PowerLoss of agent", "Restore"];

#[test]
fn seeds() {
    let simulate = |seed| cluster::run(&Plan::with_ports(seed), Seams::default(), false);
    crate::run(
        simulate,
        "scheduler::ports::one",
        (SEEDS, DIVISOR),
        &[&EXPECTED],
        &["requests", "loopback"],
    );
}

#[test]
fn one() {
    super::trace(Plan::with_ports);
}

fn ignores_udp(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misread(seam, "/ports/0/protocol", &json!("tcp"))
}

fn ignores_loopback(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misread(seam, "/ports/0/loopback", &json!(false))
}

#[test]
fn planted_bugs_are_found() {
    let bugs: [(&str, Bug, bool); 2] = [
        ("ignores_udp", ignores_udp, false),
        ("ignores_loopback", ignores_loopback, true),
    ];
    for (name, bug, has_networks) in bugs {
        let plans = (0..SEEDS).map(Plan::with_ports);
        let mut plans = plans.filter(|it| it.has_networks() == has_networks);
        let is_found = plans.any(|plan| {
            let outcome = cluster::run(&plan, Seams::with(bug, plan.cluster.seed), false);
            outcome
                .violations
                .iter()
                .any(|it| it.starts_with("requests"))
        });
        assert!(is_found, "{name} was not found");
    }
}
