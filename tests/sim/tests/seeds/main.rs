//! Simulates whole clusters with random seeds. See the documentation of the crate for usage.

mod auditor;
mod bugs;
mod cases;
mod checkpoints;
mod cluster;
mod events;
mod executor;
mod faults;
mod framework;
mod hosts;
mod kit;
mod known_failures;
mod ledger;
mod networks_of_agent;
mod observer;
mod operations;
mod operator;
mod plan;
mod roster;
mod scenarios;
mod scheduler;
mod seams;
mod storage;
mod timing;
mod upload_store;
mod visible;
mod volumes;
mod zookeeper;

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use cluster::Outcome;
use observer::Hardships;
use plan::Plan;
use seams::Seams;
use simulator::parts::start_logging;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Default number of seeds. `SIM_SEEDS` overrides it.
const SEEDS: u64 = 100;
/// Seeds to repeat, to check that simulations are deterministic.
const REPEATED: std::ops::Range<u64> = 0..10;
/// Faults and disruptions that must occur in a full run.
const HARDSHIPS: [&str; 25] = [
    "AgentGivenUp",
    "CallRefused",
    "ClockStep",
    "Container",
    "Crash of agent",
    "Crash of framework",
    "Crash of master",
    "CutOff",
    "DaemonEnds",
    "Delay",
    "Expire",
    "FrameworkRefused",
    "Hold",
    "HoldOneWay",
    "Launch",
    "Lose",
    "LoseOneWay",
    "NoQuorum",
    "OfferRescinded",
    "Pause",
    "PowerLoss of agent",
    "PowerLoss of framework",
    "PowerLoss of master",
    "SecondScheduler",
    "Teardown",
];
/// Calls, operations and their results that must occur in a full run.
const TEAMWORK: [&str; 21] = [
    "CREATE",
    "CREATE_VOLUMES",
    "DEACTIVATE_AGENT",
    "DESTROY",
    "DRAIN_AGENT",
    "GROW_VOLUME",
    "InverseOffer",
    "OPERATION_ERROR",
    "OPERATION_FINISHED",
    "OPERATION_UNKNOWN",
    "REACTIVATE_AGENT",
    "RESERVE",
    "RESERVE_RESOURCES",
    "SHRINK_VOLUME",
    "START_MAINTENANCE",
    "STOP_MAINTENANCE",
    "UNRESERVE",
    "UPDATE_MAINTENANCE_SCHEDULE",
    "UPDATE_QUOTA",
    "UPDATE_WEIGHTS",
    "VolumeDeleted",
];
/// Default number of failures at which a run stops. `SIM_MAX_FAILURES` overrides it.
const MAX_FAILURES: u64 = 10;

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// Calls `work` for each item, using all processors. Returns the results in order.
fn in_parallel<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let done = Mutex::new(Vec::new());
    let threads = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some((number, item)) = {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    items.get(number).map(|item| (number, item))
                } {
                    let result = work(item);
                    done.lock().unwrap().push((number, result));
                }
            });
        }
    });
    let mut done = done.into_inner().unwrap();
    done.sort_by_key(|(number, _)| *number);
    done.into_iter().map(|(_, result)| result).collect()
}

/// Runs `usual` seeds, or the number in the environment over `divisor`. Prints how to repeat a seed that fails with the
/// test `one`.
///
/// A run of at least the usual seeds also checks that the `expected` hardships occur, that each of `rules` judges a case,
/// and that the known failures still fail. A search, which sets `SIM_FIRST`, doesn't.
fn run(
    simulate: fn(u64) -> Outcome,
    one: &str,
    (usual, divisor): (u64, u64),
    expected: &[&[&str]],
    rules: &[&'static str],
) {
    start_logging();
    let began = Instant::now();
    let first = variable("SIM_FIRST");
    let count = variable("SIM_SEEDS").map_or(usual, |it| it.div_ceil(divisor));
    let is_full = first.is_none() && count >= usual;
    let mut seeds: Vec<_> = (first.unwrap_or(0)..).take(count as usize).collect();
    let known = known_failures::seeds_of(one);
    if is_full {
        let listed = known.iter().map(|seed| seed.number);
        seeds.extend(listed.filter(|number| *number >= count));
    }
    let max_failures = variable("SIM_MAX_FAILURES").unwrap_or(MAX_FAILURES);
    let failures = Mutex::new(Vec::new());
    let hardships = Mutex::new(Hardships::new());
    let cases = Mutex::new(Vec::new());
    let times = in_parallel(&seeds, |seed| {
        if failures.lock().unwrap().len() as u64 >= max_failures {
            return Duration::ZERO;
        }
        let outcome = simulate(*seed);
        let violation = outcome.violations.first();
        if let Some(first) = violation
            && !known.iter().any(|known| known.explains(*seed, first))
        {
            let text = format!(
                "seed {seed}: {first}\n    SIM_SEED={seed} cargo sim -- --exact {one} --nocapture"
            );
            println!("{text}");
            failures.lock().unwrap().push(text);
        }
        if let Some(known) = known.iter().find(|known| is_full && known.number == *seed) {
            failures.lock().unwrap().extend(known.confirm(violation));
        }
        for (kind, count) in outcome.hardships {
            *hardships.lock().unwrap().entry(kind).or_default() += count;
        }
        cases.lock().unwrap().push(outcome.cases);
        outcome.elapsed
    });
    let hardships = hardships.into_inner().unwrap();
    let failures = failures.into_inner().unwrap();
    let took = began.elapsed().as_secs_f64();
    let done = times.iter().filter(|time| !time.is_zero()).count();
    let simulated: Duration = times.iter().sum();
    println!(
        "{done} seeds in {took:.1} s, {:.0} a minute; {:.1} hours simulated",
        done as f64 / took * 60.0,
        simulated.as_secs_f64() / 3600.0
    );
    println!("{hardships:?}");
    let cases = cases.into_inner().unwrap();
    let mut idle = rules.to_vec();
    idle.retain(|rule| !cases::review(rule, &cases));
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    if is_full {
        let mut missing = expected.concat();
        missing.retain(|kind| !hardships.contains_key(*kind));
        assert!(missing.is_empty(), "these never occurred: {missing:?}");
        assert!(idle.is_empty(), "these have judged no case: {idle:?}");
    }
}

#[test]
fn seeds() {
    let simulate = |seed| cluster::run(&Plan::new(seed), Seams::default(), false);
    run(simulate, "one", (SEEDS, 1), &[&HARDSHIPS, &TEAMWORK], &[]);
}

#[test]
fn one() {
    let Some(seed) = variable("SIM_SEED") else {
        println!("SIM_SEED says which");
        return;
    };
    start_logging();
    let mut plan = Plan::new(seed);
    if std::env::var_os("SIM_CALM").is_some() {
        plan.faults.clear();
    }
    println!("{plan:#?}");
    let outcome = cluster::run(&plan, Seams::default(), true);
    println!("{outcome:#?}");
    assert!(outcome.violations.is_empty(), "{:#?}", outcome.violations);
}

#[test]
fn simulations_are_deterministic() {
    start_logging();
    for seed in variable("SIM_SEED").map_or(REPEATED, |seed| {
        seed..seed + variable("SIM_SEEDS").unwrap_or(1)
    }) {
        let plan = Plan::new(seed);
        let tells = std::env::var_os("SIM_LOG").is_some();
        let first = cluster::run(&plan, Seams::default(), tells);
        println!("=====");
        let second = cluster::run(&plan, Seams::default(), tells);
        assert_eq!(first, second, "seed {seed}");
    }
}

/// Prints the hashes of some simulations, so that another process can compare them.
#[test]
fn traces() {
    if std::env::var_os("SIM_TRACES").is_none() {
        println!("SIM_TRACES asks for them");
        return;
    }
    for seed in REPEATED {
        let outcome = cluster::run(&Plan::new(seed), Seams::default(), false);
        println!("trace {seed}: {:016x} of {}", outcome.hash, outcome.lines);
    }
}

#[test]
fn simulations_are_deterministic_across_processes() {
    let traces = || {
        let output = std::process::Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "traces", "--nocapture"])
            .env("SIM_TRACES", "1")
            .stdout(std::process::Stdio::piped())
            .spawn()
            .unwrap();
        let output = output.wait_with_output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let lines = text.lines().filter(|line| line.contains("trace "));
        lines.map(str::to_owned).collect::<Vec<_>>()
    };
    let first = in_parallel(&[(), ()], |()| traces());
    assert_eq!(first[0].len(), REPEATED.count(), "{first:?}");
    assert_eq!(first[0], first[1]);
}
