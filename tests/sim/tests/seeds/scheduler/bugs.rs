//! Plants a bug for each rule, and checks that the rule finds it. Some bugs change the operator's
//! requests, so that the scheduler acts as if it had misread them. Each rule also has one in the
//! scheduler's own store, which the next leader acts on.

use std::any::Any;

use messages::internal::RunTaskMessage;
use scheduler_core::records::Write;
use serde_json::{Value, json};

use super::cluster;
use super::plan::Plan;
use crate::seams::Fate::{self, Passes};
use crate::seams::{Bug, Memory, Seam, Seams};

/// Number of seeds within which each bug must be found.
const FOUND_WITHIN: u64 = 1000;

/// A planted bug.
struct Planted {
    name: &'static str,
    bug: Bug,
    /// A seed that has found the bug. It is tried first.
    known_seed: u64,
    /// Words in the description of each plan in which the bug can show.
    needs: &'static [&'static str],
    /// The rule that must find it.
    rule: &'static str,
}

macro_rules! planted {
    ($($name:ident at $seed:literal with $needs:tt => $rule:literal),+ $(,)?) => {
        &[$(Planted {
            name: stringify!($name),
            bug: $name,
            known_seed: $seed,
            needs: &$needs,
            rule: $rule,
        }),+]
    };
}

const BUGS: &[Planted] = planted![
    ignores_min_healthy at 4 with ["Short"] => "capacity",
    kills_after_one_failed_check at 98 with ["Scheduler", "Hiccup"] => "doubt",
    stores_its_tasks_as_given_up at 58 with ["Service", "true)"] => "doubt",
    destroys_what_a_group_leaves_out at 21 with ["Retire"] => "data",
    replaces_an_unreachable_singleton at 12 with ["App, layout: Singleton", "Masters(\"agent"] => "once",
    forgets_its_runs at 13 with ["Job"] => "once",
    acts_before_storing at 372 with ["writes [("] => "changes",
    gives_no_reason at 18 with ["FullCluster"] => "waits",
    reserves_only_the_disk at 10 with ["Volumes"] => "places",
    ignores_zones at 39 with ["Short, layout: Zones"] => "spread",
    ignores_after at 5 with ["after: Some"] => "versions",
    rolls_back_for_a_scale at 10 with ["Short", "Scale"] => "versions",
    underrates_a_large_version at 158 with ["TooLarge", "Short"] => "versions",
    ignores_a_pause at 48 with ["Periodic", "PauseJob"] => "changes",
    skips_the_job at 4 with ["after: None, job: Some"] => "gates",
    skips_the_promotion at 28 with ["canary: 1"] => "gates",
    stops_an_old_instance_for_a_canary at 112 with ["canary: 1"] => "doubt",
    retries_at_once at 8 with ["retries: 2", "Crashes"] => "clocks",
    stores_no_minimum at 137 with ["writes [(", "min_healthy: 1.0"] => "capacity",
    stores_a_stop_as_a_wipe at 57 with ["Volumes", "writes [("] => "data",
    stores_too_many_cpus at 242 with ["writes [(", "late: [Scale"] => "waits",
    stores_no_volumes at 81 with ["Volumes", "writes [("] => "places",
    stores_one_place at 534 with ["layout: Anywhere", "late: [Rollback"] => "spread",
    stores_another_count at 70 with ["writes [(", "Anywhere"] => "changes",
    stores_no_gates at 529 with ["canary: 1", "writes [("] => "gates",
    stores_no_retry_delay at 629 with ["retries: 2", "Crashes", "writes [("] => "clocks",
    stores_no_published_port at 255 with ["publish: Fixed", "writes [("] => "requests",
    stores_no_wait at 264 with ["after: Some", "writes [("] => "versions",
    stores_later_tasks_as_given_up at 21 with ["Volumes", "Export"] => "restores",
];

/// Sets a value in each definition that has it.
pub(super) fn misread(seam: Seam<'_>, pointer: &str, value: &Value) -> Fate {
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

fn rolls_back_for_a_scale(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Request(request) = seam
        && let Some((path, _)) = request.path.split_once("&instances=")
    {
        request.path = path.replace("/scale/", "/rollback/");
    }
    Passes
}

/// Makes a version fit that exceeds its quota, so that instances stop for it.
fn underrates_a_large_version(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Request(request) = seam {
        for definition in request.body.as_array_mut().into_iter().flatten() {
            if definition["command"].to_string().contains("TooLarge") {
                definition["cpus"] = json!(0.05);
            }
        }
    }
    Passes
}

fn skips_the_job(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    ignores_after(seam, memory)
}

fn skips_the_promotion(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misread(seam, "/rollout/canary", &json!(0))
}

fn stops_an_old_instance_for_a_canary(seam: Seam<'_>, memory: &mut Memory) -> Fate {
    if let Seam::Request(request) = seam {
        for definition in request.body.as_array_mut().into_iter().flatten() {
            if !definition["rollout"]["canary"].is_null()
                && !memory.noted.insert(definition["service"].to_string())
                && let Some(count @ 2..) = definition["instances"].as_u64()
            {
                definition["instances"] = json!(count - 1);
            }
        }
    }
    Passes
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

/// Returns a record that gives up the task of an instance's record, or a later one.
fn given_up(write: &Write, later: u64) -> Option<Write> {
    let record: Value = serde_json::from_slice(write.value.as_deref()?).ok()?;
    let (instance, _) = record["task_id"].as_str()?.rsplit_once('.')?;
    Some(Write {
        key: format!(
            "given-up/{instance}.{}",
            record["launches"].as_u64()? + later
        ),
        value: Some(record["staged"].to_string().into_bytes()),
    })
}

fn stores_its_tasks_as_given_up(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Records(writes) = seam {
        for write in writes.iter_mut() {
            *write = given_up(write, 0).unwrap_or_else(|| write.clone());
        }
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

/// Changes a value in each record that has it.
pub(super) fn misstore(seam: Seam<'_>, pointer: &str, change: impl Fn(&mut Value)) -> Fate {
    if let Seam::Records(writes) = seam {
        for bytes in writes.iter_mut().filter_map(|it| it.value.as_mut()) {
            let mut record: Value = serde_json::from_slice(bytes).unwrap_or_default();
            if let Some(field) = record.pointer_mut(pointer) {
                change(field);
                *bytes = record.to_string().into_bytes();
            }
        }
    }
    Passes
}

fn stores_no_minimum(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misstore(seam, "/spec/kind/Service/rollout/min_healthy", |it| {
        *it = json!(0)
    })
}

fn stores_a_stop_as_a_wipe(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misstore(seam, "/goal", |it| {
        if it == "Stop" {
            *it = json!("Wipe");
        }
    })
}

fn stores_too_many_cpus(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misstore(seam, "/spec/task/resources/cpus", |it| *it = json!(100))
}

fn stores_no_volumes(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misstore(seam, "/volumes", |it| *it = json!({}))
}

fn stores_one_place(seam: Seam<'_>, _: &mut Memory) -> Fate {
    let together = json!([{"field": "hostname", "operator": {"Is": "agent-0"}}]);
    misstore(seam, "/spec/task/constraints", |it| {
        it.clone_from(&together)
    })
}

fn stores_another_count(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misstore(seam, "/spec/kind/Service/count/Fixed", |it| {
        *it = json!(it.as_u64().map(|it| it + 1))
    })
}

fn stores_no_gates(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misstore(seam, "/stage", |it| {
        if let Some(since) = it.pointer("/Canary/since") {
            *it = json!({"Started": since});
        }
    })
}

fn stores_no_retry_delay(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misstore(seam, "/spec/kind/Job/retry_delay", |it| {
        *it = json!({"secs": 0, "nanos": 0})
    })
}

fn stores_no_published_port(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misstore(seam, "/spec/task/ports/0/publish", |it| *it = Value::Null)
}

fn stores_no_wait(seam: Seam<'_>, _: &mut Memory) -> Fate {
    misstore(seam, "/stage", |it| {
        if let Some(since) = it.pointer("/Waiting/since") {
            *it = json!({"Started": since});
        }
    })
}

/// Makes each state look newer than all tasks.
fn stores_later_tasks_as_given_up(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Records(writes) = seam {
        let later: Vec<_> = writes.iter().filter_map(|it| given_up(it, 1)).collect();
        writes.extend(later);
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
fn is_found(planted: &&Planted) -> bool {
    let (name, known, rule) = (planted.name, planted.known_seed, planted.rule);
    let violation = |seed| {
        let plan = Plan::new(seed);
        let description = plan.to_string();
        planted
            .needs
            .iter()
            .all(|it| description.contains(it))
            .then_some(())?;
        let outcome = cluster::run(&plan, Seams::with(planted.bug, seed), false);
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
    let bugs = Vec::from_iter(BUGS.iter().filter(|it| is_meant(it.name)));
    let found = crate::in_parallel(&bugs, is_found);
    let missed = Vec::from_iter(
        bugs.iter()
            .zip(found)
            .filter(|it| !it.1)
            .map(|it| it.0.name),
    );
    assert!(missed.is_empty(), "not found: {missed:?}");
}
