//! Jobs that run on deployment. Most tests also run with a failover after each write.

use std::collections::BTreeMap;

use messages::v1::TaskState;
use scheduler_core::request::{Change, Request};
use scheduler_core::spec::{After, Job, Restart, Spec, Trigger};
use scheduler_core::state::{Obstacle, Outcome, Stage};

use crate::cluster::{Cluster, job, name, put, service};
use crate::gates::{force, launches, task_of};
use crate::group_volumes::with;
use crate::networks::{self, private};
use crate::rollouts::with_and_without_failovers;

pub(crate) fn on_deploy(command: &str, services: &[&str], jobs: &[&str]) -> Spec {
    let after = After {
        dependencies: services.iter().map(|it| name(it)).collect(),
        jobs: jobs.iter().map(|it| name(it)).collect(),
        ..After::default()
    };
    let settings = Job {
        trigger: Trigger::Deploy(after),
        ..Job::default()
    };
    job(command, settings)
}

fn after_seed(command: &str) -> Spec {
    service(command, 1, |it| it.jobs.push(name("seed")))
}

/// Returns the chain `db`, `migrate`, `seed`, and then `web` and `worker`.
fn chain(db: &str, migrate: &str, web: &str) -> Vec<Change> {
    vec![
        put("db", service(db, 1, |_| {})),
        put("migrate", on_deploy(migrate, &["db"], &[])),
        put("seed", on_deploy("work", &[], &["migrate"])),
        put("web", after_seed(web)),
        put("worker", after_seed("worker")),
    ]
}

pub(crate) fn outcome(cluster: &mut Cluster, changes: Vec<Change>) -> Outcome {
    let id = force(cluster, changes);
    let outcome = cluster.finish(&id, |_| {});
    cluster.pass(10);
    outcome
}

pub(crate) fn reason(outcome: Outcome) -> String {
    match outcome {
        Outcome::Failed { reason, .. } => reason,
        other => panic!("{other:?}"),
    }
}

fn runs(cluster: &Cluster) -> [u64; 2] {
    ["migrate", "seed"].map(|it| cluster.workload(it).runs.total)
}

fn end(cluster: &mut Cluster, command: &str, state: TaskState) {
    let task = task_of(cluster, command);
    cluster.end(&task, state);
}

#[test]
fn each_job_of_a_chain_runs_once_and_only_for_a_new_definition() {
    with_and_without_failovers(2, |cluster| {
        let id = force(cluster, chain("db", "slow", "v1"));
        let waits = Some(Obstacle::Dependency(name("db")));
        // A new leader has made no plan yet.
        assert!(cluster.fails_over || cluster.workload("migrate").obstacle == waits);
        cluster.pass(20);
        assert_eq!(launches(cluster), ["db", "slow"]);
        end(cluster, "slow", TaskState::TaskFinished);
        assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
        assert_eq!(launches(cluster), ["db", "slow", "work", "v1", "worker"]);

        let same = cluster.change(chain("db", "slow", "v1")).unwrap();
        assert!(same.deployment.unwrap().steps.is_empty());
        cluster.deploy(Change::Scale(name("web"), 2));
        cluster.deploy(Change::Restart(name("web")));
        cluster.deploy(put("db", service("db2", 1, |_| {})));
        assert_eq!(runs(cluster), [1, 1]);

        cluster.deploy(put("migrate", on_deploy("work", &["db"], &[])));
        assert_eq!(runs(cluster), [2, 1]);
        cluster.deploy(put("web", after_seed("v2")));
        assert_eq!(runs(cluster), [3, 2]);

        let back = ["migrate", "web"]
            .map(|it| Change::Revert(name(it), cluster.workload(it).previous_version()));
        assert_eq!(outcome(cluster, back.into()), Outcome::Succeeded);
        assert_eq!(
            outcome(cluster, chain("db2", "slow", "v1")),
            Outcome::Succeeded
        );
        assert_eq!(runs(cluster), [3, 2]);

        let all = ["db", "migrate", "seed", "web", "worker"].map(|it| Change::Remove(name(it)));
        assert_eq!(outcome(cluster, all.into()), Outcome::Succeeded);
        assert!(cluster.scheduler.state().workloads.is_empty());
    });
}

#[test]
fn a_failed_job_starts_nothing_that_waits_and_the_same_file_tries_again() {
    with_and_without_failovers(2, |cluster| {
        let id = force(cluster, chain("db", "slow", "web"));
        cluster.pass(20);
        end(cluster, "slow", TaskState::TaskFailed);
        let reason = reason(cluster.finish(&id, |_| {}));
        assert!(
            reason.starts_with("migrate: its run has failed"),
            "{reason}"
        );
        cluster.pass(60);
        assert_eq!(launches(cluster), ["db", "slow"]);
        assert_eq!(runs(cluster), [1, 0]);

        let id = force(cluster, chain("db", "slow", "web"));
        cluster.pass(5);
        end(cluster, "slow", TaskState::TaskFinished);
        assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
        assert_eq!(launches(cluster)[2..], ["slow", "work", "web", "worker"]);
    });
}

#[test]
fn a_job_does_not_run_after_a_service_that_has_failed() {
    with_and_without_failovers(2, |cluster| {
        let reason = reason(outcome(cluster, chain("crash", "work", "web")));
        assert!(reason.starts_with("db: "), "{reason}");
        cluster.deploy(put("db", service("db", 1, |_| {})));
        assert_eq!(runs(cluster), [0, 0]);
        assert_eq!(
            outcome(cluster, chain("db", "work", "web")),
            Outcome::Succeeded
        );
        assert_eq!(runs(cluster), [1, 1]);
    });
}

#[test]
fn a_new_definition_waits_until_a_user_kills_the_hung_run_of_the_former_one() {
    with_and_without_failovers(2, |cluster| {
        force(cluster, chain("db", "hang", "web"));
        cluster.pass(20);
        let id = force(
            cluster,
            vec![put("migrate", on_deploy("work", &["db"], &[]))],
        );
        cluster.pass(60);
        assert_eq!(launches(cluster), ["db", "hang"]);
        end(cluster, "hang", TaskState::TaskKilled);
        assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
        cluster.pass(10);
        assert_eq!(
            launches(cluster),
            ["db", "hang", "work", "work", "web", "worker"]
        );
    });
}

#[test]
fn taking_a_job_back_leaves_its_run_and_ends_the_versions_that_wait_for_it() {
    for cancels in [false, true] {
        with_and_without_failovers(2, |cluster| {
            outcome(cluster, chain("db", "work", "v1"));
            let id = force(cluster, chain("db", "hang", "v2"));
            cluster.pass(5);
            if cancels {
                let revert = false;
                cluster
                    .request(Request::CancelDeployment { id, revert })
                    .unwrap();
            } else {
                let version = cluster.workload("migrate").previous_version();
                force(cluster, vec![Change::Revert(name("migrate"), version)]);
            }
            cluster.pass(30);
            assert_eq!(["hang", "v1", "v2"].map(|it| cluster.count(it)), [1, 1, 0]);
            assert_eq!(runs(cluster), [2, 1]);
            assert!(cluster.scheduler.state().deployments.is_empty());
        });
    }
}

#[test]
fn the_last_run_decides_whether_the_same_definition_runs_again() {
    with_and_without_failovers(1, |cluster| {
        let define = || put("setup", on_deploy("slow", &[], &[]));
        let trigger = |cluster: &mut Cluster, state| {
            let request = Request::Trigger {
                name: name("setup"),
                arguments: None,
                env: BTreeMap::new(),
            };
            cluster.request(request).unwrap();
            cluster.pass(5);
            end(cluster, "slow", state);
            cluster.pass(5);
        };
        let id = cluster.start(define());
        cluster.pass(5);
        end(cluster, "slow", TaskState::TaskFailed);
        reason(cluster.finish(&id, |_| {}));
        trigger(cluster, TaskState::TaskFinished);
        assert_eq!(cluster.workload("setup").stage, Stage::Done);
        cluster.deploy(define());
        assert_eq!(cluster.workload("setup").runs.total, 2);

        trigger(cluster, TaskState::TaskFailed);
        cluster.start(define());
        assert_eq!(cluster.workload("setup").runs.total, 4);
    });
}

#[test]
fn circles_and_changes_of_the_kind_are_refused() {
    let cluster = &mut Cluster::new(2);
    outcome(cluster, chain("db", "work", "web"));
    let mut paused = on_deploy("work", &[], &[]);
    if let scheduler_core::spec::Kind::Job(job) = &mut paused.kind {
        job.disabled = true;
    }
    for (change, expected) in [
        (put("migrate", on_deploy("work", &["web"], &[])), "circle"),
        (put("migrate", on_deploy("work", &[], &["seed"])), "circle"),
        (
            put("migrate", on_deploy("work", &[], &["migrate"])),
            "itself",
        ),
        (put("db", after_seed("db2")), "circle"),
        (
            put("web", on_deploy("work", &[], &[])),
            "`mesos remove web`",
        ),
        (put("seed", service("x", 1, |_| {})), "`mesos remove seed`"),
        (put("seed", paused), "no schedule to pause"),
    ] {
        let refusal = cluster.change(vec![change]).unwrap_err().to_string();
        assert!(refusal.contains(expected), "{refusal}");
    }
    cluster.deploy(Change::Remove(name("seed")));
    cluster.deploy(put("seed", service("x", 1, |_| {})));
}

#[test]
fn a_service_can_wait_for_the_start_of_a_job() {
    with_and_without_failovers(1, |cluster| {
        let web = service("web", 1, |it| {
            it.dependencies.push(name("setup"));
            it.until_started.insert(name("setup"));
        });
        let setup = put("setup", on_deploy("slow", &[], &[]));
        let id = force(cluster, vec![setup, put("web", web)]);
        cluster.pass(10);
        assert_eq!(launches(cluster), ["slow", "web"]);
        end(cluster, "slow", TaskState::TaskFinished);
        assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
    });
}

#[test]
fn a_chain_shares_a_volume_and_a_private_network() {
    let cluster = &mut networks::cluster(3);
    let file = |web| {
        let init = service("work", 1, |it| {
            it.restart = Restart::OnFailure;
            it.jobs.push(name("shop/migrate"));
        });
        let parts = [
            ("shop/db", service("db", 1, |_| {})),
            ("shop/migrate", on_deploy("work", &["shop/db"], &[])),
            ("shop/init", init),
            (
                "shop/web",
                service(web, 1, |it| it.dependencies.push(name("shop/init"))),
            ),
        ];
        parts
            .map(|(name, spec)| put(name, with(private(spec), &["data"])))
            .into()
    };
    assert_eq!(outcome(cluster, file("v1")), Outcome::Succeeded);
    cluster.restart_after(std::time::Duration::from_secs(60));
    assert_eq!(outcome(cluster, file("v2")), Outcome::Succeeded);
    assert_eq!(launches(cluster), ["db", "work", "work", "v1", "v2"]);
    let agent = &cluster.launched[0].agent_id;
    assert!(cluster.launched.iter().all(|it| it.agent_id == *agent));
}
