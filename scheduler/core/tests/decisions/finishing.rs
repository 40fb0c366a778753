//! Services with `restart: on-failure`.

use std::time::Duration;

use messages::v1::TaskState;
use messages::v1::task_status::Reason;
use scheduler_core::request::{AfterKill, Change, Request};
use scheduler_core::spec::{Restart, Spec, Volume, VolumeSource};
use scheduler_core::state::{Availability, Outcome};

use crate::cluster::{Cluster, name, put, service};
use crate::gates::{launches, task_of};
use crate::on_deploy::{outcome, reason};
use crate::restored::restore_records;
use crate::rollouts::with_and_without_failovers;

fn on_failure(command: &str, count: u32, has_volume: bool) -> Spec {
    let mut spec = service(command, count, |it| it.restart = Restart::OnFailure);
    spec.task.volumes.extend(has_volume.then(|| Volume {
        path: "data".to_owned(),
        source: VolumeSource::Persistent { megabytes: 10 },
        read_only: false,
    }));
    spec
}

fn runs(cluster: &Cluster) -> usize {
    launches(cluster).iter().filter(|it| **it == "work").count()
}

#[test]
fn a_finished_instance_runs_again_only_for_a_new_version() {
    for has_volume in [false, true] {
        with_and_without_failovers(2, |cluster| {
            let init = |command| put("init", on_failure(command, 2, has_volume));
            let web = put(
                "web",
                service("web", 1, |it| it.dependencies.push(name("init"))),
            );
            assert_eq!(
                outcome(cluster, vec![init("work"), web]),
                Outcome::Succeeded
            );
            cluster.restart_after(Duration::from_secs(100));
            cluster.pass(100);
            cluster.deploy(init("work"));
            assert_eq!(launches(cluster), ["work", "work", "web"]);
            let finished = cluster.workload("init");
            assert_eq!((finished.restarts, &finished.last_failure), (0, &None));
            assert_eq!(Availability::of(finished, cluster.now).unwrap().wanted, 0);

            reason(outcome(cluster, vec![init("crash")]));
            assert_eq!((runs(cluster), cluster.count("crash")), (2, 0));
            cluster.deploy(Change::Scale(name("init"), 3));
            assert_eq!(runs(cluster), 3);
            cluster.deploy(Change::Restart(name("init")));
            assert_eq!(runs(cluster), 6);
            cluster.deploy(Change::Scale(name("init"), 0));
            cluster.deploy(Change::Scale(name("init"), 1));
            assert_eq!(runs(cluster), 7);
            cluster.deploy(Change::Remove(name("init")));
            cluster.pass(10);
            assert!(cluster.records.keys().all(|it| !it.contains("@finished")));
        });
    }
}

#[test]
fn an_end_from_outside_is_never_a_finish() {
    for has_volume in [false, true] {
        let cluster = &mut Cluster::new(1);
        cluster.deploy(put("db", on_failure("db", 1, has_volume)));
        for state in [
            TaskState::TaskFinished,
            TaskState::TaskKilled,
            TaskState::TaskFailed,
            TaskState::TaskGone,
        ] {
            let task = task_of(cluster, "db");
            cluster.end(&task, state);
            cluster.pass(70);
            assert_eq!(cluster.count("db"), 1, "{state:?}");
        }
        // The exit crosses the kill.
        let task = task_of(cluster, "db");
        let kill = Request::Kill {
            ids: vec![task.clone()],
            then: AfterKill::Replace,
            force: false,
        };
        cluster.feed(scheduler_core::Input::Request(0, kill));
        finish(cluster, &task);
        cluster.pass(10);
        assert_eq!(cluster.count("db"), 1);
        assert!(cluster.workload("db").finished.is_empty());
    }
}

/// Lets a task exit by itself.
fn finish(cluster: &mut Cluster, task: &str) {
    let mark = |it: &mut messages::v1::TaskStatus| model::own_exit::mark(&mut it.labels);
    cluster.send(task, TaskState::TaskFinished, mark);
    cluster.end(task, TaskState::TaskFinished);
}

#[test]
fn a_new_leader_waits_for_the_agents_word_on_an_exit() {
    let cluster = &mut Cluster::new(1);
    cluster.deploy(put("init", on_failure("slow", 1, false)));
    let task = task_of(cluster, "slow");
    cluster.is_silent = true;
    cluster.restart_after(Duration::from_secs(10));
    cluster.send(&task, TaskState::TaskFinished, |it| {
        it.set_reason(Reason::Reconciliation)
    });
    cluster.pass(5);
    finish(cluster, &task);
    cluster.is_silent = false;
    cluster.pass(100);
    assert_eq!(launches(cluster), ["slow"]);

    cluster.deploy(put("init", service("slow", 1, |_| {})));
    assert_eq!(cluster.count("slow"), 1);
}

// Seed 30000080 of `order`.
#[test]
fn a_restore_forgets_no_finished_instance_for_one_that_it_has_replaced() {
    let cluster = &mut Cluster::new(2);
    cluster.deploy(put("init", on_failure("slow", 1, false)));
    let agent = cluster.agents()[0].to_owned();
    cluster.cut_off(&agent);
    cluster.pass(400);
    let replacement = cluster.launched[1].task_id.value.clone();
    finish(cluster, &replacement);
    cluster.pass(10);
    let export = cluster.records.clone();
    restore_records(cluster, export);
    cluster.restart_after(Duration::from_secs(1));
    cluster.pass(400);
    assert_eq!(cluster.launched.len(), 2);
}

// Seed 60000804 of `order`.
#[test]
fn a_finished_instance_stays_so_when_the_one_that_it_has_replaced_returns_and_is_gone() {
    let cluster = &mut Cluster::new(2);
    cluster.deploy(put("init", on_failure("slow", 1, false)));
    let first = task_of(cluster, "slow");
    let agent = cluster.agents()[0].to_owned();
    cluster.cut_off(&agent);
    cluster.pass(400);
    let replacement = cluster.launched[1].task_id.value.clone();
    finish(cluster, &replacement);
    cluster.pass(10);

    // The master repeats the update that was unacknowledged at the power cut.
    cluster.heal();
    cluster.pass(1);
    cluster.end(&first, TaskState::TaskGone);
    cluster.pass(400);
    let launches = cluster.launched.len();
    assert_eq!(launches, 2, "the finished instance has run again");
}

#[test]
fn scaling_down_beside_a_finished_instance_neither_kills_nor_repeats_work() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("init", on_failure("slow", 2, false)));
        let tasks = [0, 1].map(|index| cluster.launched[index].task_id.value.clone());
        finish(cluster, &tasks[0]);
        cluster.deploy(Change::Scale(name("init"), 1));
        assert_eq!(cluster.count("slow"), 1);
        finish(cluster, &tasks[1]);
        cluster.pass(100);
        assert_eq!(cluster.launched.len(), 2);
        assert_eq!(cluster.workload("init").finished_count(), 1);
    });
}
