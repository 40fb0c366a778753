//! Simulates `mesos-scheduler` with real masters and agents, and an operator who uses its HTTP API.
//!
//! The [`rules`] judge from outside: by what runs on the machines, what the operator has asked for,
//! and the launches and kills that the master passes on.

mod batches;
mod bugs;
mod cluster;
mod executor;
mod facts;
mod group_volumes;
mod holdings;
mod host;
pub mod images;
mod limits;
mod moving;
mod networks;
mod operator;
mod order;
mod plan;
mod ports;
mod project;
mod proxy;
mod resuming;
mod rivals;
mod router;
mod rules;
mod shared;
mod site;
mod stops;
mod storage;
mod store;
mod teams;
mod truth;
mod workloads;

pub use self::facts::Fact;
pub use self::operator::Request;
pub use self::rules::Rules;
pub use self::site::Site;

use self::plan::Plan;
use crate::cluster::Outcome;
use crate::seams::Seams;
use crate::{REPEATED, start_logging, variable};

/// Default number of seeds, within which the rarest fault occurs.
const SEEDS: u64 = 200;
/// Faults that must occur in a full run.
const FAULTS: [&str; 25] = [
    "AgentGivenUp",
    "BrokenAgent",
    "ClockStep",
    "Container",
    "Crash of agent",
    "Crash of framework",
    "Crash of master",
    "CutFromAgents",
    "CutFromMasters",
    "CutOff",
    "Delay",
    "Expire",
    "FailedCheck",
    "FailedLaunch",
    "FailedWrite",
    "Hold",
    "Launch",
    "Lose",
    "NewId",
    "NoQuorum",
    "Pause",
    "PowerLoss of agent",
    "PowerLoss of framework",
    "Sickened",
    "Unreachable",
];
/// Requests of the operator that must succeed in a full run, and their results.
const WORK: [&str; 24] = [
    "Adopt",
    "Export",
    "PutBack",
    "Restore",
    "CREATE",
    "DESTROY",
    "DRAIN_AGENT",
    "Deploy",
    "DeployAgain",
    "DestroyLeft",
    "Fill",
    "GROW_VOLUME",
    "PauseJob",
    "Promote",
    "REACTIVATE_AGENT",
    "Remove",
    "ResumeJob",
    "Retire",
    "Rollback",
    "Scale",
    "Trigger",
    "UPDATE_MAINTENANCE_SCHEDULE",
    "UPDATE_QUOTA",
    "VolumeDeleted",
];
/// Rules that must judge a case in a full run.
const RULES: [&str; 14] = [
    "capacity", "changes", "clocks", "data", "doubt", "gates", "newest", "once", "places",
    "requests", "restores", "spread", "versions", "waits",
];

fn simulate(seed: u64) -> Outcome {
    cluster::run(&Plan::new(seed), Seams::default(), false)
}

#[test]
fn seeds() {
    crate::run(
        simulate,
        "scheduler::one",
        (SEEDS, 1),
        &[&FAULTS, &WORK],
        &RULES,
    );
}

#[test]
fn one() {
    trace(Plan::new);
}

/// Runs the seed in `SIM_SEED`, and prints all events.
fn trace(draw: fn(u64) -> Plan) {
    let Some(seed) = variable("SIM_SEED") else {
        println!("SIM_SEED says which");
        return;
    };
    start_logging();
    let plan = draw(seed);
    println!("{plan}");
    let outcome = cluster::run(&plan, Seams::default(), true);
    assert!(outcome.violations.is_empty(), "{:#?}", outcome.violations);
}

#[test]
fn simulations_are_deterministic() {
    for seed in REPEATED {
        assert_eq!(simulate(seed), simulate(seed), "seed {seed}");
    }
}
