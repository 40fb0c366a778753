//! Plants a bug for each rule, and checks that the rule finds it. Most of the bugs change the
//! operator's requests, so that the scheduler acts as if it had misread them.

use std::any::Any;

use messages::internal::RunTaskMessage;
use scheduler_core::records::Write;
use serde_json::{Value, json};

use super::cluster;
use super::plan::Plan;
use crate::seams::Fate::{self, Passes};
use crate::seams::{Bug, Memory, Seam, Seams};

/// Number of seeds within which each bug must be found.
const FOUND_WITHIN: u64 = 2_000;

macro_rules! planted {
    ($($name:ident at $seed:literal => $rule:literal),+ $(,)?) => {
        &[$((stringify!($name), $name, $seed, $rule)),+]
    };
}

/// Each bug with a seed that has found it, and the rule that must find it.
const BUGS: &[(&str, Bug, u64, &str)] = planted![
    ignores_min_healthy at 0 => "capacity",
    kills_after_one_failed_check at 0 => "doubt",
    destroys_what_a_group_leaves_out at 0 => "data",
    replaces_an_unreachable_singleton at 0 => "once",
    forgets_its_runs at 0 => "once",
    acts_before_storing at 0 => "once",
    gives_no_reason at 0 => "waits",
    forgets_its_instances at 0 => "doubt",
    reserves_only_the_disk at 0 => "places",
    ignores_zones at 0 => "spread",
    ignores_after at 0 => "changes",
    ignores_a_pause at 0 => "changes",
    retries_at_once at 0 => "clocks",
];

/// Sets a value in each definition that has it.
fn misread(seam: Seam<'_>, pointer: &str, value: &Value) -> Fate {
    if let Seam::Request(request) = seam {
        let definitions = request.body.as_array_mut().into_iter().flatten();
        for field in definitions.filter_map(|it| it.pointer_mut(pointer)) {
            field.clone_from(value);
        }
    }
    Passes
}

fn ignores_min_healthy(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misread(seam, "/rollout/min_healthy", &json!(0))
}

fn kills_after_one_failed_check(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misread(seam, "/healthChecks/0/maxConsecutiveFailures", &json!(1))
}

fn replaces_an_unreachable_singleton(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misread(
        seam,
        "/unreachableStrategy",
        &json!({"inactiveAfterSeconds": 0}),
    )
}

fn ignores_zones(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misread(seam, "/spread", &json!([]))
}

fn ignores_after(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misread(seam, "/after", &json!([]))
}

fn ignores_a_pause(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misread(seam, "/disabled", &json!(false))
}

fn retries_at_once(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misread(seam, "/retry_delay", &json!(0))
}

fn destroys_what_a_group_leaves_out(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Request(request) = seam
        && request.path.starts_with("/v2/groups/")
    {
        (request.method, request.body) = ("DELETE", Value::Null);
    }
    Passes
}

fn gives_no_reason(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Status(status) = seam {
        status["summary"] = json!("starting");
        status["is_troubled"] = json!(false);
    }
    Passes
}

fn reserves_only_the_disk(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(RunTaskMessage { task, .. }) = message.downcast_mut()
    {
        for resource in task.resources.iter_mut().filter(|it| it.name == "cpus") {
            (resource.role, resource.reservation) = (None, None);
            resource.reservations.clear();
        }
    }
    Passes
}

fn forgets_its_instances(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Records(writes) = seam {
        writes.retain(|it| !it.key.contains("@instance"));
    }
    Passes
}

/// Stores the record of a workload, which has a job's runs, only once.
fn forgets_its_runs(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    if let Seam::Records(writes) = seam {
        let has_runs = |it: &Write| it.key.starts_with("workload/") && !it.key.contains('@');
        writes.retain(|it| !has_runs(it) || memory.noted.insert(it.key.clone()));
    }
    Passes
}

/// Confirms a write at once, and stores it with the next one.
fn acts_before_storing(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    if let Seam::Records(writes) = seam {
        let held: Box<dyn Any + Send> = Box::new(std::mem::take(writes));
        let earlier = memory.kept.insert("writes".to_owned(), held);
        *writes = earlier
            .and_then(|it| it.downcast().ok())
            .map_or_else(Vec::new, |it| *it);
    }
    Passes
}

/// Runs seeds until the right rule finds the bug.
fn is_found(&(name, bug, known, rule): &(&str, Bug, u64, &str)) -> bool {
    let violation = |seed| {
        let outcome = cluster::run(&Plan::new(seed), Seams::with(bug, seed), false);
        let first = outcome.violations.into_iter().next()?;
        first.starts_with(rule).then_some((seed, first))
    };
    let others = (0..FOUND_WITHIN).filter(|seed| *seed != known);
    let Some((seed, first)) = [known].into_iter().chain(others).find_map(violation) else {
        return false;
    };
    println!("{name}: seed {seed}, {first:.150}");
    if seed != known {
        println!("{name}: to save this search, replace `at {known}` by `at {seed}`");
    }
    true
}

#[test]
fn planted_bugs_are_found() {
    let only = std::env::var("SIM_BUG").ok();
    let is_meant = |name| {
        only.as_ref()
            .is_none_or(|it| it.split(',').any(|it| it == name))
    };
    let bugs = Vec::from_iter(BUGS.iter().copied().filter(|it| is_meant(it.0)));
    let found = crate::in_parallel(&bugs, is_found);
    let missed = Vec::from_iter(bugs.iter().zip(found).filter(|it| !it.1).map(|it| it.0.0));
    assert!(missed.is_empty(), "not found: {missed:?}");
}
