//! The runs that a new or changed definition of a job makes due.

use std::time::Duration;

use scheduler_core::request::Change;
use scheduler_core::spec::{Job, Repeat, Schedule, Trigger};

use crate::cluster::{Cluster, START, job, name, put};
use crate::rollouts::with_and_without_failovers;

const HOUR: Duration = Duration::from_secs(3600);

fn repeat(expression: &str) -> Job {
    let (expression, zone) = (expression.to_owned(), None);
    Job {
        trigger: Trigger::Schedule(Schedule::Repeat(Repeat { expression, zone })),
        ..Job::default()
    }
}

fn paused(job: Job) -> Job {
    Job {
        disabled: true,
        ..job
    }
}

fn child() -> Job {
    let trigger = Trigger::Parents(vec![name("a")]);
    Job {
        trigger,
        ..Job::default()
    }
}

/// Deploys a job, and returns the number of tasks that all jobs have had a little later.
fn deploy(cluster: &mut Cluster, name: &str, settings: Job) -> usize {
    cluster
        .change(vec![put(name, job("work", settings))])
        .unwrap();
    cluster.pass(10);
    cluster.launched.len()
}

#[test]
fn pausing_resuming_and_changing_start_no_run() {
    with_and_without_failovers(1, |cluster| {
        let daily = repeat("R5/2025-12-01T03:00:00Z/P1D");
        for settings in [daily.clone(), paused(daily.clone()), daily] {
            assert_eq!(deploy(cluster, "a", settings), 1);
        }
        let runs = &cluster.workload("a").runs;
        assert_eq!(
            (runs.next, runs.remaining),
            (Some(START + 3 * HOUR), Some(4))
        );
        for expression in ["R//PT1H", "R/2025-12-01T05:00:00Z/P1D"] {
            assert_eq!(deploy(cluster, "a", repeat(expression)), 1);
        }
        assert_eq!(cluster.workload("a").runs.next, Some(START + 5 * HOUR));
    });
}

#[test]
fn only_a_new_one_off_runs() {
    let (mut cluster, once) = (Cluster::new(1), repeat("R1//PT0S"));
    assert_eq!(deploy(&mut cluster, "a", paused(once.clone())), 0);
    for settings in [once.clone(), paused(once.clone()), once] {
        assert_eq!(deploy(&mut cluster, "a", settings), 1);
    }
    let (served, new) = ("R1/2025-12-01T03:00:00Z/P1D", "R1/2026-01-01T00:00:35Z/P1D");
    assert_eq!(deploy(&mut cluster, "a", repeat(served)), 1);
    assert_eq!(deploy(&mut cluster, "a", repeat(new)), 2);
}

#[test]
fn a_child_starts_no_run_when_it_is_resumed_or_inherits_a_schedule() {
    let mut cluster = Cluster::new(1);
    let jobs = [("a", repeat("R1//PT1H")), ("b", paused(child()))];
    let changes = jobs.map(|(name, settings)| put(name, job("work", settings)));
    cluster.change(changes.to_vec()).unwrap();
    cluster.pass(10);
    assert_eq!(deploy(&mut cluster, "b", child()), 1);
    cluster.change(vec![Change::Remove(name("a"))]).unwrap();
    cluster.pass(10);
    assert_eq!(
        (cluster.launched.len(), cluster.workload("b").runs.next),
        (1, None)
    );
}

#[test]
fn a_past_start_runs_only_if_its_latest_time_is_recent_enough() {
    for (expression, launches, remaining, next) in [
        (
            "R/2025-12-01T18:00:00Z/P1D",
            0,
            None,
            Some(START + 18 * HOUR),
        ),
        (
            "R/2025-12-01T23:30:00Z/PT2H",
            1,
            None,
            Some(START + 3 * HOUR / 2),
        ),
        (
            "R5/2025-12-30T18:00:00Z/P1D",
            0,
            Some(3),
            Some(START + 18 * HOUR),
        ),
        ("R5/2025-12-01T23:30:00Z/PT2H", 0, Some(0), None),
    ] {
        let (mut cluster, max_lateness) = (Cluster::new(1), Some(HOUR));
        let settings = Job {
            max_lateness,
            ..repeat(expression)
        };
        let launched = deploy(&mut cluster, "a", settings);
        let runs = &cluster.workload("a").runs;
        assert_eq!(
            (launched, runs.remaining, runs.next),
            (launches, remaining, next),
            "{expression}"
        );
    }
}
