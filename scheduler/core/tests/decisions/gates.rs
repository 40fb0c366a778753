//! Jobs before a rollout, and canaries. All tests also run with a failover after each write.

use std::collections::BTreeMap;

use messages::v1::TaskState;
use scheduler_core::join_arguments;
use scheduler_core::request::{Change, Expect, Refusal, Request};
use scheduler_core::spec::{Command, Job, Spec};
use scheduler_core::state::{DeploymentId, Obstacle, Outcome};

use crate::cluster::{Cluster, command, job, name, put, service};
use crate::rollouts::with_and_without_failovers;

fn after_migration(command: &str) -> Spec {
    service(command, 2, |it| it.jobs.push(name("migrate")))
}

fn migration(command: &str) -> Change {
    put("migrate", job(command, Job::default()))
}

pub(crate) fn with_canary(command: &str) -> Spec {
    service(command, 3, |it| it.rollout.canary = 1)
}

pub(crate) fn force(cluster: &mut Cluster, changes: Vec<Change>) -> DeploymentId {
    let request = Request::Deploy {
        changes,
        force: true,
        dry_run: false,
    };
    let accepted = cluster.request(request).unwrap();
    accepted.deployment.unwrap().id.clone()
}

pub(crate) fn task_of(cluster: &Cluster, wanted: &str) -> String {
    let mut tasks = cluster.running.iter();
    let (id, _) = tasks.find(|(_, it)| command(it) == wanted).unwrap();
    id.clone()
}

pub(crate) fn launches(cluster: &Cluster) -> Vec<&str> {
    cluster.launched.iter().map(command).collect()
}

#[test]
fn a_job_runs_once_between_the_dependencies_and_the_services_that_name_it() {
    with_and_without_failovers(2, |cluster| {
        let web = |command| {
            service(command, 1, |it| {
                it.jobs.push(name("migrate"));
                it.dependencies.push(name("db"));
            })
        };
        let db = put("db", service("db", 1, |_| {}));
        let changes = vec![
            db,
            migration("work"),
            put("a", web("a")),
            put("b", web("b")),
        ];
        let id = force(cluster, changes);
        assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
        assert_eq!(launches(cluster), ["db", "work", "a", "b"]);

        cluster.deploy(Change::Scale(name("a"), 2));
        cluster.deploy(Change::Restart(name("a")));
        assert_eq!(cluster.workload("migrate").runs.total, 1);
        cluster.deploy(put("a", web("a2")));
        cluster.deploy(Change::Revert(name("a"), None));
        assert_eq!(cluster.workload("migrate").runs.total, 2);
    });
}

#[test]
fn the_old_version_stays_if_its_job_fails_or_is_removed() {
    for (change, reason) in [
        (migration("crash"), "web: the job migrate has failed"),
        (Change::Remove(name("migrate")), "migrate does not exist"),
    ] {
        with_and_without_failovers(2, |cluster| {
            let first = vec![migration("work"), put("web", after_migration("v1"))];
            let id = force(cluster, first);
            cluster.finish(&id, |_| {});
            let before = cluster.running.clone();

            let id = force(
                cluster,
                vec![change.clone(), put("web", after_migration("v2"))],
            );
            let outcome = cluster.finish(&id, |_| {});
            assert!(
                matches!(&outcome, Outcome::Failed { reason: it, .. } if it.contains(reason)),
                "{outcome:?}"
            );
            cluster.pass(30);
            assert_eq!(cluster.running, before);
            assert!(!launches(cluster).contains(&"v2"));
            assert_eq!(*cluster.workload("web").spec(), after_migration("v1"));
        });
    }
}

#[test]
fn neither_scaling_nor_cancelling_skips_a_job() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("web", service("v1", 2, |_| {})));
        force(
            cluster,
            vec![migration("slow"), put("web", after_migration("v2"))],
        );
        cluster.pass(5);
        let id = force(cluster, vec![Change::Scale(name("web"), 3)]);
        cluster.pass(30);
        let waits = Some(Obstacle::Dependency(name("migrate")));
        assert_eq!(cluster.workload("web").obstacle, waits);
        assert_eq!((cluster.count("slow"), cluster.count("v2")), (1, 0));
        assert_eq!(cluster.count("v1"), 3);
        cluster.end(&task_of(cluster, "slow"), TaskState::TaskFinished);
        assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
        assert_eq!((cluster.count("v1"), cluster.count("v2")), (0, 3));

        let id = force(cluster, vec![put("web", after_migration("v3"))]);
        let cancel = Request::CancelDeployment { id, revert: false };
        cluster.request(cancel).unwrap();
        cluster.pass(30);
        assert_eq!((cluster.count("v2"), cluster.count("v3")), (3, 0));
    });
}

#[test]
fn a_canary_runs_beside_the_old_version_until_it_is_promoted() {
    with_and_without_failovers(2, |cluster| {
        let counts = |it: &Cluster| (it.count("v1"), it.count("v2"));
        cluster.deploy(put("web", with_canary("v1")));
        let refusal = cluster.request(Request::Promote(name("web")));
        assert!(matches!(refusal, Err(Refusal::Conflict(_))));
        cluster.start(put("web", with_canary("v2")));
        cluster.pass(700);
        assert_eq!(counts(cluster), (3, 1));
        assert_eq!(cluster.workload("web").obstacle, Some(Obstacle::Promotion));

        // Each instance is replaced by its own version, also after the rollout's time limit.
        for version in ["v1", "v2"] {
            cluster.end(&task_of(cluster, version), TaskState::TaskFailed);
            cluster.pass(30);
            assert_eq!(counts(cluster), (3, 1));
        }
        let id = force(cluster, vec![Change::Scale(name("web"), 4)]);
        cluster.pass(30);
        assert_eq!(counts(cluster), (4, 1));

        let canary = task_of(cluster, "v2");
        cluster.request(Request::Promote(name("web"))).unwrap();
        let outcome = cluster.finish(&id, |it| assert!(it.running.len() >= 4));
        assert_eq!((outcome, counts(cluster)), (Outcome::Succeeded, (0, 4)));
        assert!(cluster.running.contains_key(&canary));
    });
}

#[test]
fn a_canary_that_fails_or_is_rolled_back_leaves_the_old_instances() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("web", with_canary("v1")));
        let before = cluster.running.clone();
        let id = cluster.start(put("web", with_canary("crash")));
        assert!(matches!(
            cluster.finish(&id, |_| {}),
            Outcome::Failed { .. }
        ));
        cluster.pass(30);
        assert_eq!(cluster.running, before);

        let stable = cluster.workload("web").stable;
        for version in ["v2", "v3"] {
            force(cluster, vec![put("web", with_canary(version))]);
            cluster.pass(30);
            assert_eq!((cluster.count(version), cluster.running.len()), (1, 4));
        }
        let id = force(cluster, vec![Change::Revert(name("web"), stable)]);
        assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
        assert_eq!(cluster.running, before);
    });
}

#[test]
fn cancelling_a_wait_does_not_skip_the_promotion() {
    with_and_without_failovers(2, |cluster| {
        let web = |command| {
            service(command, 3, |it| {
                it.rollout.canary = 1;
                it.dependencies.push(name("db"));
            })
        };
        cluster.deploy(put("web", web("v1")));
        let db = put("db", service("crash", 1, |_| {}));
        let id = force(cluster, vec![db, put("web", web("v2"))]);
        let cancel = Request::CancelDeployment { id, revert: false };
        cluster.request(cancel).unwrap();
        cluster.pass(60);
        assert_eq!((cluster.count("v1"), cluster.count("v2")), (3, 1));
    });
}

#[test]
fn a_service_has_a_canary_although_its_first_deployment_has_not_ended() {
    with_and_without_failovers(2, |cluster| {
        let other = put("other", after_migration("other"));
        let first = vec![migration("slow"), other, put("web", with_canary("v1"))];
        force(cluster, first);
        cluster.pass(30);
        assert!(cluster.workload("web").deployment.is_some());
        force(cluster, vec![put("web", with_canary("v2"))]);
        cluster.pass(30);
        assert_eq!((cluster.count("v1"), cluster.count("v2")), (3, 1));

        let id = force(cluster, vec![put("web", with_canary("crash"))]);
        cluster.finish(&id, |it| assert_eq!(it.count("v1"), 3));
        assert_eq!(*cluster.workload("web").spec(), with_canary("v1"));
    });
}

#[test]
fn deploying_a_version_that_still_serves_stops_none_of_its_instances() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("web", with_canary("v1")));
        let before = cluster.running.clone();
        cluster.start(put("web", with_canary("crash")));
        cluster.request(Request::Promote(name("web"))).unwrap();
        let id = force(cluster, vec![put("web", with_canary("v1"))]);
        assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
        assert_eq!(cluster.running, before);
    });
}

#[test]
fn the_count_that_was_set_during_a_canary_outlasts_a_job_and_its_failure() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("web", with_canary("v1")));
        cluster.start(put("web", with_canary("v2")));
        force(cluster, vec![Change::Scale(name("web"), 5)]);
        cluster.pass(30);
        let next = service("v3", 5, |it| it.jobs.push(name("migrate")));
        force(cluster, vec![migration("slow"), put("web", next)]);
        cluster.pass(30);
        assert_eq!((cluster.count("v1"), cluster.count("v2")), (5, 0));
        cluster.request(Request::KillRuns(name("migrate"))).unwrap();
        cluster.pass(30);
        assert_eq!((cluster.count("v1"), cluster.running.len()), (5, 5));
    });
}

#[test]
fn a_canary_that_has_lost_its_room_does_not_hold_up_the_old_version() {
    with_and_without_failovers(1, |cluster| {
        let web = |command, cpus| {
            let mut spec = service(command, 1, |it| it.rollout.canary = 1);
            spec.task.resources.cpus = cpus;
            spec
        };
        cluster.deploy(put("web", web("v1", 0.5)));
        cluster.start(put("web", web("v2", 1.5)));
        cluster.pass(30);
        let mut other = service("other", 1, |_| {});
        other.task.resources.cpus = 1.0;
        cluster.start(put("other", other));
        for version in ["v2", "v1"] {
            cluster.end(&task_of(cluster, version), TaskState::TaskFailed);
            cluster.pass(30);
        }
        assert_eq!((cluster.count("v1"), cluster.count("v2")), (1, 0));
    });
}

#[test]
fn a_definition_that_keeps_a_count_does_not_undo_a_later_one() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("web", service("v1", 3, |_| {})));
    let late = Change::Put {
        name: name("web"),
        spec: Box::new(service("v2", 2, |_| {})),
        expect: Expect::Count(2),
    };
    assert_eq!(cluster.change(vec![late]), Err(Refusal::Stale(name("web"))));
}

#[test]
fn the_arguments_and_variables_of_a_run_stay_text() {
    with_and_without_failovers(1, |cluster| {
        let mut spec = job("", Job::default());
        spec.task.command = Command::Arguments(vec!["tool".to_owned()]);
        cluster.change(vec![put("tool", spec)]).unwrap();
        let words = ["", "a b", "it's", r#"\"$(id)"\"#, "\n"].map(str::to_owned);
        let trigger = |key: &str| Request::Trigger {
            name: name("tool"),
            arguments: Some(join_arguments(&words)),
            env: BTreeMap::from([(key.to_owned(), "$HOME".to_owned())]),
        };
        assert!(cluster.request(trigger("A=B")).is_err());
        cluster.request(trigger("DAY")).unwrap();
        cluster.pass(5);
        let command = cluster.launched[0].command.clone().unwrap();
        assert_eq!(command.arguments[1..], words);
        let variables = command.environment.unwrap().variables;
        assert!(
            variables
                .iter()
                .any(|it| it.name == "DAY" && it.value() == "$HOME")
        );
    });
}
