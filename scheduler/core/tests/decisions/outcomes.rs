//! Each version has its own outcome. Most tests also run with a failover after each write.

use std::time::Duration;

use messages::v1::TaskState;
use scheduler_core::request::{Change, Request};
use scheduler_core::spec::{Job, Spec};
use scheduler_core::state::Outcome;
use scheduler_core::{MAX_PAST_DEPLOYMENTS, Version};

use crate::cluster::{Cluster, job, name, put, service};
use crate::gates::{force, launches, task_of, with_canary};
use crate::rollouts::with_and_without_failovers;

fn plain(command: &str) -> Spec {
    service(command, 1, |_| {})
}

fn after(command: &str, other: &str) -> Spec {
    service(command, 1, |it| it.dependencies.push(name(other)))
}

fn deploy_all(cluster: &mut Cluster, changes: Vec<Change>) {
    force(cluster, changes);
    cluster.pass(60);
}

fn outcome<'a>(cluster: &'a Cluster, service: &str) -> Option<&'a Outcome> {
    let workload = cluster.workload(service);
    workload.outcomes.get(&workload.current.version)
}

#[test]
fn a_neighbours_failure_costs_a_service_neither_its_rollout_nor_its_revert() {
    with_and_without_failovers(2, |cluster| {
        let slow = |command| {
            service(command, 1, |it| {
                it.rollout.min_uptime = Duration::from_secs(20)
            })
        };
        let file = vec![
            put("broken", plain("crash")),
            put("good", slow("g1")),
            put("next", after("n1", "good")),
        ];
        deploy_all(cluster, file);
        assert_eq!((cluster.count("g1"), cluster.count("n1")), (1, 1));
        assert_eq!(outcome(cluster, "good"), Some(&Outcome::Succeeded));
        assert!(matches!(
            outcome(cluster, "broken"),
            Some(Outcome::Failed { .. })
        ));

        deploy_all(
            cluster,
            vec![put("good", slow("crash")), put("next", plain("crash"))],
        );
        assert_eq!(*cluster.workload("good").spec(), slow("g1"));
        assert_eq!(*cluster.workload("next").spec(), after("n1", "good"));
        assert!(cluster.scheduler.state().deployments.is_empty());
    });
}

#[test]
fn a_canary_that_fails_days_later_reverts_only_its_own_service() {
    with_and_without_failovers(2, |cluster| {
        let file = |db, web| vec![put("db", plain(db)), put("web", with_canary(web))];
        deploy_all(cluster, file("db1", "web1"));
        deploy_all(cluster, file("db2", "web2"));
        for _ in 0..3 {
            cluster.end(&task_of(cluster, "web2"), TaskState::TaskFailed);
            cluster.pass(20);
        }
        assert_eq!(*cluster.workload("web").spec(), with_canary("web1"));
        assert_eq!(*cluster.workload("db").spec(), plain("db2"));
    });
}

#[test]
fn nothing_starts_that_waited_for_a_version_which_was_taken_back() {
    let ways: [fn(Version) -> Change; 3] = [
        |stable| Change::Revert(name("api"), Some(stable)),
        |_| put("api", with_canary("api1")),
        |_| Change::Remove(name("api")),
    ];
    for take_back in ways {
        with_and_without_failovers(2, |cluster| {
            let file = |api, front, edge| {
                let front = service(front, 1, |it| {
                    it.dependencies.push(name("api"));
                    it.jobs.push(name("migrate"));
                });
                vec![
                    put("api", with_canary(api)),
                    put("migrate", job("work", Job::default())),
                    put("web/front", front),
                    put("edge", after(edge, "web")),
                ]
            };
            deploy_all(cluster, file("api1", "front1", "edge1"));
            deploy_all(cluster, file("api2", "front2", "edge2"));
            let (before, stable) = (launches(cluster).len(), cluster.workload("api").stable);
            deploy_all(cluster, vec![take_back(stable.unwrap())]);
            assert_eq!(launches(cluster)[before..], [""; 0]);
            assert_eq!((cluster.count("front1"), cluster.count("edge1")), (1, 1));
            assert!(cluster.scheduler.state().deployments.is_empty());
        });
    }
}

#[test]
fn cancelling_a_deployment_undoes_its_finished_services_and_what_waits_for_the_others() {
    with_and_without_failovers(2, |cluster| {
        let file = |db, api| vec![put("db", plain(db)), put("api", with_canary(api))];
        deploy_all(cluster, file("db1", "api1"));
        let mut next = file("db2", "api2");
        next.push(put("front", after("front", "api")));
        deploy_all(cluster, next);
        deploy_all(cluster, vec![Change::Scale(name("front"), 2)]);
        let id = cluster.workload("api").deployment.clone().unwrap();
        cluster
            .request(Request::CancelDeployment { id, revert: true })
            .unwrap();
        cluster.pass(60);
        assert_eq!((cluster.count("db1"), cluster.running.len()), (1, 4));
        assert!(!launches(cluster).contains(&"front"));
    });
}

#[test]
fn a_rollback_skips_a_version_that_failed_before_all_remembered_deployments() {
    let mut cluster = Cluster::new(1);
    deploy_all(&mut cluster, vec![put("web", plain("v1"))]);
    deploy_all(&mut cluster, vec![put("web", plain("v2"))]);
    let good = cluster.workload("web").previous_version();
    // The first of its two versions is only cancelled.
    force(&mut cluster, vec![put("web", plain("crash"))]);
    deploy_all(&mut cluster, vec![Change::Scale(name("web"), 2)]);
    for _ in 0..MAX_PAST_DEPLOYMENTS {
        cluster.change(Vec::new()).unwrap();
    }
    cluster.restart_after(Duration::ZERO);
    let web = cluster.workload("web");
    assert_eq!(web.revisions[&good.unwrap()].spec, plain("v1"));
    assert_eq!((web.previous_version(), cluster.count("v2")), (good, 2));
}

/// Deploys a good version of `web`, and then one that fails and stays. Returns the good one.
fn fail_without_revert(cluster: &mut Cluster) -> Option<Version> {
    deploy_all(cluster, vec![put("web", plain("v1"))]);
    let good = cluster.workload("web").stable;
    let broken = service("crash", 1, |it| it.rollout.auto_revert = false);
    deploy_all(cluster, vec![put("web", broken)]);
    assert!(matches!(
        outcome(cluster, "web"),
        Some(Outcome::Failed { .. })
    ));
    good
}

#[test]
fn stopping_a_failed_version_does_not_make_it_a_good_one() {
    with_and_without_failovers(1, |cluster| {
        let good = fail_without_revert(cluster);
        deploy_all(cluster, vec![Change::Scale(name("web"), 0)]);
        assert_eq!(cluster.workload("web").stable, good);
        deploy_all(cluster, vec![put("web", plain("v3"))]);
        assert_eq!(cluster.workload("web").previous_version(), good);
    });
}

#[test]
fn the_rollback_of_a_canary_skips_a_failed_version_before_it() {
    with_and_without_failovers(1, |cluster| {
        let good = fail_without_revert(cluster);
        deploy_all(cluster, vec![put("web", with_canary("v3"))]);
        assert!(cluster.workload("web").canary().is_some());
        assert_eq!(cluster.workload("web").previous_version(), good);
    });
}

#[test]
fn a_restart_replaces_the_instances_that_serve_and_the_canary_goes_on_waiting() {
    let cluster = &mut Cluster::new(2);
    deploy_all(cluster, vec![put("shop/web", with_canary("v1"))]);
    deploy_all(cluster, vec![put("shop/web", with_canary("v2"))]);
    let before = cluster.running.clone();
    deploy_all(cluster, vec![Change::Restart(name("shop/web"))]);
    assert_eq!((cluster.count("v1"), cluster.count("v2")), (3, 1));
    assert!(before.keys().all(|it| !cluster.running.contains_key(it)));
    let restarted = cluster.running.clone();
    let serving = cluster.workload("shop/web").previous_version();
    deploy_all(cluster, vec![Change::Revert(name("shop/web"), serving)]);
    assert_eq!((cluster.count("v1"), cluster.running.len()), (3, 3));
    assert!(cluster.running.keys().all(|it| restarted.contains_key(it)));

    deploy_all(cluster, vec![put("shop/web", with_canary("v3"))]);
    cluster.request(Request::Promote(name("shop"))).unwrap();
    cluster.pass(60);
    assert_eq!((cluster.count("v3"), cluster.running.len()), (3, 3));
}

#[test]
fn the_last_change_is_no_restart_and_can_not_be_undone_to_a_rejected_version() {
    let cluster = &mut Cluster::new(2);
    deploy_all(cluster, vec![put("web", with_canary("v1"))]);
    let (first, _) = cluster.workload("web").last_change();
    deploy_all(cluster, vec![Change::Restart(name("web"))]);
    assert_eq!(cluster.workload("web").last_change(), (first, None));
    deploy_all(cluster, vec![put("web", with_canary("v2"))]);
    let (second, _) = cluster.workload("web").last_change();
    deploy_all(cluster, vec![Change::Restart(name("web"))]);
    assert_eq!(cluster.workload("web").last_change().0, second);
    assert!(cluster.workload("web").can_undo_last_change());
    let serving = cluster.workload("web").previous_version();
    deploy_all(cluster, vec![Change::Revert(name("web"), serving)]);
    assert!(!cluster.workload("web").can_undo_last_change());
}
