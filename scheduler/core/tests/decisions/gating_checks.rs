//! Health checks that never kill, and services that wait only for another one's start.

use std::time::Duration;

use messages::v1::TaskState;
use messages::v1::task_status::Reason;
use scheduler_core::request::Change;
use scheduler_core::spec::{Checker, HealthCheck, Port, Probe, Spec};
use scheduler_core::state::Outcome;

use crate::cluster::{Cluster, name, put, service};
use crate::gates::{force, launches, task_of};
use crate::on_deploy::{outcome, reason};
use crate::rollouts::with_and_without_failovers;

fn gated(command: &str, count: u32) -> Spec {
    let check = HealthCheck {
        probe: Probe::Command("check".to_owned()),
        checker: Checker::Any,
        grace: Duration::ZERO,
        interval: Duration::from_secs(30),
        timeout: Duration::from_secs(5),
        delay: Duration::ZERO,
        max_failures: 0,
        unhealthy_after: Some(3),
        dials_like_proxy: false,
    };
    service(command, count, |it| it.health_checks.push(check))
}

fn worker() -> Change {
    let spec = service("worker", 1, |it| {
        it.dependencies.push(name("web"));
        it.until_started.insert(name("web"));
    });
    put("worker", spec)
}

/// Reports results of a task's check.
fn check(cluster: &mut Cluster, task: &str, passes: bool, times: u32) {
    for _ in 0..times {
        let uuid = cluster.now.0.to_be_bytes().to_vec();
        cluster.send(task, TaskState::TaskRunning, |it| {
            (it.healthy, it.uuid) = (Some(passes), Some(uuid.into()));
            it.set_reason(Reason::TaskHealthCheckStatusUpdated);
        });
        cluster.pass(1);
    }
}

#[test]
fn an_unhealthy_instance_loses_its_requests_to_others_and_keeps_running() {
    let cluster = &mut Cluster::new(2);
    let mut web = gated("web", 2);
    web.task.ports.push(Port {
        publish: Some(8080),
        ..Port::default()
    });
    cluster.start(put("web", web));
    cluster.pass(5);
    let tasks = cluster.workload("web").tasks();
    let tasks: Vec<_> = tasks.map(|it| it.task_id.to_string()).collect();
    let limits = cluster.running[&tasks[0]].health_check.clone().unwrap();
    assert_eq!(limits.consecutive_failures, Some(u32::MAX));
    assert_eq!(limits.grace_period_seconds, Some(30.0));
    tasks.iter().for_each(|it| check(cluster, it, true, 1));
    cluster.pass(60);
    let receivers = |cluster: &Cluster| cluster.routing.lists[&crate::publishing::tcp(8080)].len();

    check(cluster, &tasks[0], false, 2);
    assert_eq!(receivers(cluster), 2);
    check(cluster, &tasks[0], false, 1);
    assert_eq!(receivers(cluster), 1);
    check(cluster, &tasks[1], false, 400);
    cluster.restart_after(Duration::from_secs(5));
    cluster.pass(600);
    assert_eq!(cluster.workload("web").counts().unhealthy, 2);
    assert_eq!(receivers(cluster), 2);
    assert!(tasks.iter().all(|it| cluster.running.contains_key(it)));
    check(cluster, &tasks[1], true, 1);
    assert_eq!(receivers(cluster), 1);
}

#[test]
fn an_unhealthy_new_instance_reverts_its_rollout_at_once() {
    let cluster = &mut Cluster::new(2);
    cluster.start(put("web", gated("v1", 1)));
    cluster.pass(2);
    let old = task_of(cluster, "v1");
    check(cluster, &old, true, 1);
    let id = force(cluster, vec![put("web", gated("v2", 1)), worker()]);
    cluster.pass(2);
    let new = task_of(cluster, "v2");
    check(cluster, &new, false, 2);
    assert!(cluster.scheduler.state().deployments.contains_key(&id));
    check(cluster, &new, false, 1);
    assert!(!cluster.scheduler.state().deployments.contains_key(&id));
    let reason = reason(cluster.finish(&id, |_| {}));
    assert!(reason.contains("health check 3 times"), "{reason}");
    cluster.pass(10);
    // The worker has waited only for the start, and keeps its version.
    assert_eq!(
        ["v1", "v2", "worker"].map(|it| cluster.count(it)),
        [1, 0, 1]
    );
}

#[test]
fn deploying_an_unhealthy_first_version_again_fails_at_once() {
    let cluster = &mut Cluster::new(1);
    let first = force(cluster, vec![put("web", gated("v1", 1))]);
    cluster.pass(2);
    let task = task_of(cluster, "v1");
    check(cluster, &task, false, 3);
    reason(cluster.finish(&first, |_| {}));
    let second = force(cluster, vec![put("web", gated("v1", 1))]);
    cluster.pass(5);
    assert!(!cluster.scheduler.state().deployments.contains_key(&second));
    let reason = reason(cluster.finish(&second, |_| {}));
    assert!(reason.contains("health check 3 times"), "{reason}");
}

#[test]
fn a_service_starts_once_its_dependency_runs_healthy_or_not() {
    with_and_without_failovers(1, |cluster| {
        cluster.is_silent = true;
        let id = force(cluster, vec![put("web", gated("web", 1)), worker()]);
        cluster.pass(10);
        assert!(!launches(cluster).contains(&"worker"));
        cluster.is_silent = false;
        cluster.answer_for_all();
        cluster.pass(30);
        assert_eq!(launches(cluster), ["web", "worker"]);
        let web = task_of(cluster, "web");
        check(cluster, &web, true, 1);
        assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
    });
}

#[test]
fn a_service_does_not_start_if_its_dependency_never_does() {
    with_and_without_failovers(1, |cluster| {
        cluster.broken.insert("a0".to_owned());
        reason(outcome(
            cluster,
            vec![put("web", gated("web", 1)), worker()],
        ));
        assert!(!launches(cluster).contains(&"worker"));
    });
}

#[test]
fn a_patient_rollout_outlasts_a_database_that_initializes() {
    let cluster = &mut Cluster::new(1);
    let web = service("web", 1, |it| {
        (it.rollout.max_failures, it.backoff.max) = (Some(15), Duration::from_secs(10));
    });
    let id = cluster.start(put("web", web));
    let ready = cluster.now + Duration::from_secs(90);
    while cluster.now < ready {
        for task in cluster.tasks_on("a0") {
            cluster.end(&task, TaskState::TaskFailed);
        }
        cluster.step();
    }
    assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
}
