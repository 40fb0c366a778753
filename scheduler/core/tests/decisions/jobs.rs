//! Schedules, parents and retries.

use std::time::Duration;

use messages::v1::TaskState;
use messages::v1::task_status::Reason;
use scheduler_core::request::{Change, Refusal, Request};
use scheduler_core::spec::{Cron, Job, Repeat, Schedule, Trigger};
use scheduler_core::state::RunResult;

use crate::cluster::{Cluster, START, command, job, name, put};
use crate::rollouts::with_and_without_failovers;

pub(crate) fn each_minute() -> Job {
    let cron = Cron {
        expression: "* * * * *".to_owned(),
        zone: None,
    };
    Job {
        trigger: Trigger::Schedule(Schedule::Cron(cron)),
        ..Job::default()
    }
}

fn after(parents: &[&str]) -> Job {
    Job {
        trigger: Trigger::Parents(parents.iter().map(|it| name(it)).collect()),
        ..Job::default()
    }
}

pub(crate) fn results(cluster: &Cluster, job: &str) -> Vec<RunResult> {
    let history = &cluster.workload(job).runs.history;
    history.iter().map(|run| run.result.clone()).collect()
}

#[test]
fn each_due_run_starts_once_and_then_its_children() {
    with_and_without_failovers(1, |cluster| {
        let jobs = [
            ("a", each_minute()),
            ("b", after(&["a"])),
            ("c", after(&["a", "b"])),
        ];
        let changes = jobs.map(|(name, settings)| put(name, job("work", settings)));
        assert_eq!(cluster.change(changes.to_vec()).unwrap().deployment, None);
        cluster.pass(150);
        let names: Vec<_> = cluster.launched.iter().map(|it| it.name.as_str()).collect();
        assert_eq!(names, ["a", "b", "c", "a", "b", "c"]);
        assert_eq!(
            cluster.workload("a").runs.next,
            Some(START + Duration::from_secs(180))
        );

        let circle = cluster.change(vec![put("a", job("work", after(&["c"])))]);
        assert!(matches!(circle, Err(Refusal::Invalid { .. })));
        assert!(format!("{circle:?}").contains("through 'c', 'a' would wait"));
        cluster.change(vec![Change::Remove(name("a"))]).unwrap();
        assert_eq!(cluster.workload("b").spec().job(), Some(&each_minute()));
        assert_eq!(cluster.workload("c").spec().job(), Some(&after(&["b"])));
    });
}

#[test]
fn a_repeat_ends_after_its_count_and_a_failed_run_is_retried() {
    with_and_without_failovers(1, |cluster| {
        let repeat = Repeat {
            expression: "R2//PT30S".to_owned(),
            zone: None,
        };
        let settings = Job {
            trigger: Trigger::Schedule(Schedule::Repeat(repeat)),
            retries: 2,
            ..Job::default()
        };
        cluster
            .change(vec![
                put("a", job("crash", settings)),
                put("b", job("work", after(&["a"]))),
            ])
            .unwrap();
        cluster.pass(120);
        let runs = &cluster.workload("a").runs;
        assert_eq!(
            (cluster.launched.len(), runs.errors, runs.next),
            (6, 2, None)
        );
        assert_eq!(runs.history[0].attempts, 3);
    });
}

#[test]
fn missed_times_cause_one_run_unless_it_is_too_late() {
    let mut cluster = Cluster::new(1);
    let punctual = Job {
        max_lateness: Some(Duration::from_secs(10)),
        ..each_minute()
    };
    cluster
        .change(vec![
            put("a", job("work", each_minute())),
            put("b", job("work", punctual)),
        ])
        .unwrap();
    cluster.now = START + Duration::from_secs(630);
    cluster.pass(5);
    assert_eq!(results(&cluster, "a"), [RunResult::Succeeded]);
    assert_eq!(results(&cluster, "b"), [RunResult::Skipped]);
}

#[test]
fn triggered_runs_wait_for_each_other_and_can_be_killed() {
    with_and_without_failovers(1, |cluster| {
        cluster
            .change(vec![put(
                "a",
                job(
                    "sleep",
                    Job {
                        retries: 5,
                        ..Job::default()
                    },
                ),
            )])
            .unwrap();
        for arguments in ["1", "2"] {
            cluster
                .request(Request::Trigger {
                    name: name("a"),
                    arguments: Some(arguments.to_owned()),
                    env: Default::default(),
                })
                .unwrap();
        }
        cluster.pass(5);
        cluster.request(Request::KillRuns(name("a"))).unwrap();
        cluster.pass(30);
        assert_eq!(
            cluster.launched.iter().map(command).collect::<Vec<_>>(),
            ["sleep 1"]
        );
        assert_eq!(
            results(cluster, "a"),
            [RunResult::Killed, RunResult::Killed]
        );
    });
}

#[test]
fn jobs_with_similar_names_have_distinct_task_ids() {
    let mut cluster = Cluster::new(1);
    let changes = ["a/b", "a_b"].map(|it| put(it, job("work", each_minute())));
    cluster.change(changes.to_vec()).unwrap();
    cluster.pass(70);
    for it in ["a/b", "a_b"] {
        assert_eq!(results(&cluster, it), [RunResult::Succeeded]);
    }
}

#[test]
fn a_launch_that_fails_on_a_full_disk_is_no_attempt() {
    let cluster = &mut Cluster::new(1);
    let once = Job {
        retries: 0,
        ..Job::default()
    };
    cluster.change(vec![put("job", job("slow", once))]).unwrap();
    cluster.is_silent = true;
    let (job, env) = (name("job"), [].into());
    let trigger = Request::Trigger {
        name: job,
        arguments: None,
        env,
    };
    cluster.request(trigger).unwrap();
    for (cause, launches) in [
        ("No space left on device (os error 28)", 2),
        ("no image", 2),
    ] {
        cluster.pass(1);
        let task = cluster.launched.last().unwrap().task_id.value.clone();
        cluster.send(&task, TaskState::TaskFailed, |it| {
            it.set_reason(Reason::ContainerLaunchFailed);
            it.message = Some(format!("Failed to launch container: {cause}"));
        });
        cluster.pass(7);
        assert_eq!(cluster.launched.len(), launches);
    }
    let history = &cluster.workload("job").runs.history;
    assert_eq!((history.len(), history[0].attempts), (1, 1));
}

#[test]
fn a_job_that_is_defined_again_after_a_step_of_the_clock_repeats_no_task_id() {
    let mut cluster = Cluster::new(1);
    let define = || vec![put("a", job("work", each_minute()))];
    cluster.change(define()).unwrap();
    cluster.pass(90);
    cluster.change(vec![Change::Remove(name("a"))]).unwrap();
    cluster.pass(5);
    cluster.now = START;
    cluster.change(define()).unwrap();
    cluster.pass(90);
    let ids = Vec::from_iter(cluster.launched.iter().map(|it| &it.task_id.value));
    assert_eq!(ids.len(), 2);
    assert_ne!(ids[0], ids[1]);
}
