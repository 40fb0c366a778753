//! Deployments of services. Most tests also run with a failover after each write.

use std::time::Duration;

use scheduler_core::request::{AfterKill, Change, Refusal, Request};
use scheduler_core::spec::{Checker, HealthCheck, Port, PortRef, Probe, Spec};
use scheduler_core::state::{Obstacle, Outcome, Phase};

use crate::cluster::{Cluster, command, name, put, service};

pub(crate) fn with_and_without_failovers(agents: usize, test: impl Fn(&mut Cluster)) {
    for fails_over in [false, true] {
        let mut cluster = Cluster::new(agents);
        cluster.fails_over = fails_over;
        test(&mut cluster);
    }
}

pub(crate) fn checked(command: &str, count: u32) -> Spec {
    let check = HealthCheck {
        probe: Probe::Http {
            port: PortRef::Index(0),
            path: "/".to_owned(),
            tls: false,
        },
        checker: Checker::Scheduler,
        grace: Duration::from_secs(2),
        interval: Duration::from_secs(1),
        timeout: Duration::from_secs(1),
        delay: Duration::ZERO,
        max_failures: 2,
        unhealthy_after: None,
        dials_like_proxy: false,
    };
    let mut spec = service(command, count, |it| it.health_checks.push(check));
    spec.task.ports.push(Port::default());
    spec
}

#[test]
fn a_rollout_stays_within_its_capacity() {
    for (min_healthy, max_over, least, most) in [
        (1.0, 1.0, 4, 8),
        (1.0, 0.0, 4, 5),
        (0.5, 0.0, 2, 4),
        (0.0, 0.25, 0, 5),
    ] {
        with_and_without_failovers(2, |cluster| {
            let version = |command| {
                service(command, 4, |it| {
                    (it.rollout.min_healthy, it.rollout.max_over) = (min_healthy, max_over)
                })
            };
            cluster.deploy(put("web", version("one")));
            let id = cluster.start(put("web", version("two")));
            let outcome = cluster.finish(&id, |it| {
                assert!((least..=most).contains(&it.running.len()))
            });
            assert_eq!(outcome, Outcome::Succeeded);
            assert_eq!(
                (
                    cluster.count("two"),
                    cluster.running.len(),
                    cluster.launched.len()
                ),
                (4, 4, 8)
            );
            cluster.pass(1);
            assert!(!cluster.wants_offers);
        });
    }
}

#[test]
fn a_bad_version_is_reverted_and_the_old_instances_never_stop() {
    for (good, bad) in [
        (service("one", 3, |_| {}), service("crash", 3, |_| {})),
        (checked("one", 3), checked("sick", 3)),
    ] {
        with_and_without_failovers(2, |cluster| {
            cluster.deploy(put("web", good.clone()));
            let before = cluster.running.clone();
            let id = cluster.start(put("web", bad.clone()));
            let is_serving =
                |it: &Cluster| assert!(before.keys().all(|id| it.running.contains_key(id)));
            let Outcome::Failed {
                reason,
                reverted_by,
            } = cluster.finish(&id, is_serving)
            else {
                panic!("it has not failed");
            };
            assert!(
                reason.starts_with("web: 3 new instances have failed"),
                "{reason}"
            );
            assert_eq!(
                cluster.finish(&reverted_by.unwrap(), is_serving),
                Outcome::Succeeded
            );
            assert_eq!(cluster.running, before);
        });
    }
}

#[test]
fn a_replaced_instance_is_shown_as_killing_before_it_is_killed() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("web", checked("one", 1)));
    let id = cluster.start(put("web", checked("two", 1)));
    let mut steps = 0;
    cluster.finish(&id, |it| {
        let is_killing = it
            .workload("web")
            .tasks()
            .any(|task| task.phase == Phase::Killing);
        steps += usize::from(is_killing && it.count("one") == 1);
    });
    assert_eq!(steps, 12, "three seconds");
}

#[test]
fn a_deployment_locks_its_service_until_it_is_forced_or_cancelled() {
    let mut cluster = Cluster::new(1);
    let patient = |command| service(command, 1, |it| it.rollout.max_failures = None);
    cluster.deploy(put("web", patient("one")));
    let first = cluster.start(put("web", patient("crash")));
    cluster.pass(20);
    assert_eq!(cluster.launched.len(), 1 + 5, "after 1, 2, 4 and 8 seconds");
    let changes = vec![Change::Scale(name("web"), 2)];
    assert_eq!(
        cluster.change(changes.clone()),
        Err(Refusal::Locked(vec![first.clone()]))
    );

    let cancel = Request::CancelDeployment {
        id: first.clone(),
        revert: true,
    };
    let revert = cluster.request(cancel).unwrap().deployment.unwrap();
    assert_eq!(cluster.finish(&first, |_| {}), Outcome::Cancelled);
    assert_eq!(cluster.finish(&revert.id, |_| {}), Outcome::Succeeded);
    assert_eq!(
        cluster.running.values().collect::<Vec<_>>(),
        [&cluster.launched[0]]
    );

    let second = cluster.start(put("web", patient("crash")));
    cluster
        .request(Request::Deploy {
            changes,
            force: true,
            dry_run: false,
        })
        .unwrap();
    assert_eq!(cluster.finish(&second, |_| {}), Outcome::Cancelled);
}

#[test]
fn a_forced_change_leaves_the_other_services_their_revert() {
    with_and_without_failovers(2, |cluster| {
        let both = |a, b| {
            vec![
                put("a", service(a, 1, |_| {})),
                put("b", service(b, 1, |_| {})),
            ]
        };
        cluster.change(both("a1", "b1")).unwrap();
        cluster.pass(10);
        cluster.change(both("a2", "crash")).unwrap();
        let forced = Request::Deploy {
            changes: vec![put("a", service("a3", 1, |_| {}))],
            force: true,
            dry_run: false,
        };
        cluster.request(forced).unwrap();
        cluster.pass(30);
        assert!(cluster.scheduler.state().deployments.is_empty());
        assert_eq!(*cluster.workload("b").spec(), service("b1", 1, |_| {}));
        let counts = (cluster.count("a3"), cluster.count("b1"));
        assert_eq!((counts, cluster.running.len()), ((1, 1), 2));
    });
}

#[test]
fn removing_a_group_removes_those_below_it_and_no_neighbour() {
    let mut cluster = Cluster::new(0);
    let groups = ["a", "a-b", "a/b", "a/b/c", "ab", "b"];
    let groups = groups.map(|it| Change::PutGroup(name(it), Vec::new()));
    cluster.change(groups.to_vec()).unwrap();
    cluster.deploy(Change::RemoveGroup(name("a")));
    let left = cluster
        .scheduler
        .state()
        .groups
        .keys()
        .map(|it| it.as_str());
    assert_eq!(Vec::from_iter(left), ["a-b", "ab", "b"]);
}

#[test]
fn scaling_and_equal_definitions_keep_instances_but_a_restart_does_not() {
    with_and_without_failovers(1, |cluster| {
        cluster.deploy(put("web", checked("one", 2)));
        cluster.deploy(put("web", checked("one", 2)));
        cluster.deploy(Change::Scale(name("web"), 3));
        assert_eq!(
            (
                cluster.launched.len(),
                cluster.workload("web").revisions.len()
            ),
            (3, 2)
        );
        assert_eq!(cluster.workload("web").spec().task.ports[0].service, 10_000);

        let ids = vec![cluster.launched[0].task_id.value.clone()];
        cluster
            .request(Request::Kill {
                ids,
                then: AfterKill::Scale,
                force: false,
            })
            .unwrap();
        cluster.pass(5);
        assert_eq!((cluster.launched.len(), cluster.running.len()), (3, 2));

        cluster.deploy(Change::Restart(name("web")));
        assert_eq!((cluster.launched.len(), cluster.running.len()), (5, 2));
        cluster.deploy(put("web", checked("two", 2)));
        cluster.deploy(Change::Rollback(name("web"), None));
        assert_eq!(cluster.count("one"), 2);

        cluster.deploy(Change::Remove(name("web")));
        assert!(cluster.is_pristine());
        assert!(
            cluster
                .records
                .keys()
                .all(|key| !key.starts_with("workload/"))
        );
    });
}

#[test]
fn dependencies_order_a_deployment() {
    with_and_without_failovers(1, |cluster| {
        let after = |command, other| service(command, 1, |it| it.dependencies.push(name(other)));
        let circle = cluster.change(vec![put("a", after("a", "b")), put("b", after("b", "a"))]);
        assert!(matches!(circle, Err(Refusal::Invalid { .. })));
        assert!(format!("{circle:?}").contains("circle, a -> b -> a:"));
        assert!(cluster.scheduler.state().workloads.is_empty());

        let changes = vec![
            put("app", after("app", "data")),
            put("data/db", service("db", 1, |_| {})),
        ];
        let deployment = cluster.change(changes).unwrap().deployment.unwrap();
        cluster.pass(2);
        assert_eq!(
            cluster.launched.iter().map(command).collect::<Vec<_>>(),
            ["db"]
        );
        assert_eq!(cluster.finish(&deployment.id, |_| {}), Outcome::Succeeded);
        assert_eq!(cluster.count("app"), 1);
    });
}

#[test]
fn an_unreachable_instance_is_replaced_and_one_is_stopped_when_it_returns() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("web", service("one", 1, |_| {})));
        let first = cluster.launched[0].task_id.value.clone();
        cluster.cut_off("a0");
        cluster.pass(5);
        assert_eq!(cluster.running.len(), 2);
        cluster.heal();
        cluster.pass(2);
        assert_eq!(cluster.running.keys().collect::<Vec<_>>(), [&first]);
    });
}

#[test]
fn a_drained_agents_instances_are_replaced_before_they_are_stopped() {
    let mut cluster = Cluster::new(2);
    cluster.deploy(put(
        "web",
        service("one", 4, |it| it.rollout.min_healthy = 0.0),
    ));
    cluster.request(Request::Evacuate("a0".into())).unwrap();
    for _ in 0..40 {
        cluster.step();
        assert!(cluster.running.len() >= 4);
    }
    assert_eq!(cluster.agents(), ["a1"; 4]);
}

#[test]
fn a_revert_keeps_the_number_of_instances() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("web", service("one", 2, |_| {})));
        cluster.deploy(put("web", service("two", 2, |_| {})));
        cluster.deploy(Change::Scale(name("web"), 8));
        cluster.deploy(Change::Revert(name("web"), None));
        assert_eq!((cluster.count("one"), cluster.running.len()), (8, 8));
    });
}

#[test]
fn a_service_waits_only_for_its_own_dependencies() {
    with_and_without_failovers(1, |cluster| {
        let mut huge = service("huge", 1, |_| {});
        huge.task.resources.cpus = 64.0;
        let second = service("second", 1, |it| it.dependencies.push(name("first")));
        let first = service("first", 1, |_| {});
        let changes = vec![
            put("first", first),
            put("huge", huge),
            put("second", second),
        ];
        cluster.change(changes).unwrap();
        let obstacle = Obstacle::Dependency(name("first"));
        cluster.pass(2);
        assert_eq!(cluster.workload("second").obstacle, Some(obstacle));
        cluster.pass(10);
        assert_eq!(cluster.count("second"), 1);
    });
}

#[test]
fn nothing_starts_that_waited_for_a_failed_or_replaced_change() {
    with_and_without_failovers(1, |cluster| {
        let app = service("app", 1, |it| it.dependencies.push(name("db")));
        let file = |db| vec![put("db", service(db, 1, |_| {})), put("app", app.clone())];
        for _ in 0..2 {
            let id = cluster
                .change(file("crash"))
                .unwrap()
                .deployment
                .unwrap()
                .id
                .clone();
            assert!(matches!(
                cluster.finish(&id, |_| {}),
                Outcome::Failed { .. }
            ));
            cluster.pass(10);
        }
        cluster.change(file("crash")).unwrap();
        let forced = |db| Request::Deploy {
            changes: vec![put("db", service(db, 1, |_| {}))],
            force: true,
            dry_run: false,
        };
        let restart = Request::Deploy {
            changes: vec![Change::Restart(name("db"))],
            force: true,
            dry_run: false,
        };
        cluster.request(restart).unwrap();
        cluster.pass(30);
        assert!(cluster.launched.iter().all(|it| command(it) != "app"));
        cluster.request(forced("db")).unwrap();
        cluster.pass(10);
        assert_eq!(cluster.count("app"), 0);
        cluster.change(file("db")).unwrap();
        cluster.pass(10);
        assert_eq!(cluster.count("app"), 1);
    });
}

#[test]
fn the_end_of_an_evacuation_frees_the_agent_at_once() {
    let mut cluster = Cluster::new(2);
    cluster.deploy(put("web", service("one", 2, |_| {})));
    cluster.request(Request::Evacuate("a0".into())).unwrap();
    cluster.pass(5);
    cluster
        .request(Request::EndEvacuation("a0".into()))
        .unwrap();
    cluster.deploy(Change::Scale(name("web"), 3));
    assert_eq!(cluster.agents(), ["a0", "a1", "a1"]);
}

#[test]
fn a_task_that_has_not_started_yet_is_killed_at_once() {
    let mut cluster = Cluster::new(1);
    cluster.is_silent = true;
    cluster.start(put("web", service("one", 1, |_| {})));
    cluster.pass(1);
    assert_eq!(cluster.count("one"), 1);
    let request = Request::Deploy {
        changes: vec![Change::Scale(name("web"), 0)],
        force: true,
        dry_run: false,
    };
    cluster.request(request).unwrap();
    assert_eq!(cluster.count("one"), 0);
}

#[test]
fn a_service_whose_change_was_undone_no_longer_waits() {
    with_and_without_failovers(1, |cluster| {
        let db = |command| service(command, 1, |it| it.rollout.auto_revert = false);
        let web = |command| service(command, 1, |it| it.dependencies.push(name("db")));
        let file = |one, other| vec![put("db", db(one)), put("web", web(other))];
        for (one, other) in [("db", "one"), ("crash", "two")] {
            cluster.change(file(one, other)).unwrap();
            cluster.pass(30);
        }
        cluster.deploy(Change::Scale(name("web"), 2));
        assert_eq!((cluster.count("one"), cluster.count("two")), (2, 0));
    });
}

#[test]
fn instances_that_fail_while_their_service_waits_are_delayed_and_fail_no_deployment() {
    let mut cluster = Cluster::new(1);
    let web = |count| service("web", count, |it| it.dependencies.push(name("db")));
    cluster.deploy(put("web", web(3)));
    let db = service("db", 1, |it| {
        it.rollout.min_uptime = Duration::from_secs(20)
    });
    let changes = vec![put("db", db), put("web", web(4))];
    let id = cluster
        .change(changes)
        .unwrap()
        .deployment
        .unwrap()
        .id
        .clone();
    for task in cluster.launched.clone().iter().take(3) {
        cluster.end(&task.task_id.value, messages::v1::TaskState::TaskFailed);
    }
    cluster.step();
    assert!(cluster.workload("web").delay.is_some());
    assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
}

#[test]
fn a_count_that_was_set_during_a_wait_outlasts_the_failure() {
    with_and_without_failovers(1, |cluster| {
        let web = |command| service(command, 1, |it| it.dependencies.push(name("db")));
        cluster.deploy(put("web", web("one")));
        let broken = service("crash", 1, |_| {});
        cluster
            .change(vec![put("db", broken), put("web", web("two"))])
            .unwrap();
        let scale = Request::Deploy {
            changes: vec![Change::Scale(name("web"), 3)],
            force: true,
            dry_run: false,
        };
        cluster.request(scale).unwrap();
        cluster.pass(30);
        assert_eq!((cluster.count("one"), cluster.count("two")), (3, 0));
    });
}

#[test]
fn only_unasked_ends_count_as_restarts() {
    with_and_without_failovers(1, |cluster| {
        cluster.deploy(put("web", service("v1", 2, |_| {})));
        cluster.deploy(put("web", service("v2", 2, |_| {})));
        let task = cluster.tasks_on("a0").remove(0);
        cluster.end(&task, messages::v1::TaskState::TaskFailed);
        cluster.pass(10);
        assert_eq!(cluster.workload("web").restarts, 1);
    });
}

#[test]
fn the_steps_of_a_chain_share_their_actions_and_rewrite_no_deployment() {
    let mut cluster = Cluster::new(1);
    let link = |number: u32| {
        let after = name(&format!("s{}", number + 1));
        let count = u32::from(number.is_multiple_of(1000));
        put(
            &format!("s{number}"),
            service("link", count, |it| it.dependencies.push(after)),
        )
    };
    let accepted = cluster.change((0..3000).map(link).collect()).unwrap();
    let first = accepted.deployment.unwrap();
    let key = format!("deployment/{}", first.id);
    let stored = cluster.records[&key].clone();
    let outcome = cluster.finish(&first.id, |it| {
        if let Some(now) = it.scheduler.state().deployments.get(&first.id) {
            assert!(std::sync::Arc::ptr_eq(&now.steps, &first.steps));
            assert!(it.records[&key] == stored);
        }
    });
    assert_eq!((outcome, first.steps.len()), (Outcome::Succeeded, 3000));
}

#[test]
fn a_version_beyond_its_quota_stops_nothing_until_the_quota_is_raised() {
    use messages::v1::{quota::QuotaConfig, value::Scalar};
    let quota = |value| {
        scheduler_core::Input::Quotas(vec![QuotaConfig {
            role: "apps".to_owned(),
            limits: [("mem".to_owned(), Scalar { value })].into(),
            ..QuotaConfig::default()
        }])
    };
    let eager = service("db", 1, |it| {
        (it.rollout.min_healthy, it.rollout.max_over) = (0.0, 0.0)
    });
    let database = |count| crate::volumes::database("db", count);
    for (mut spec, limit) in [(eager, 256.0), (database(1), 256.0), (database(3), 1024.0)] {
        let mut cluster = Cluster::new(3);
        cluster.deploy(put("db", spec.clone()));
        let before = cluster.running.clone();
        cluster.feed(quota(limit));
        spec.task.resources.mem = 512.0;
        let id = cluster.start(put("db", spec));
        cluster.pass(60);
        assert_eq!(cluster.running, before);
        let reason = cluster.workload("db").waiting.clone().unwrap().never_fits;
        assert!(
            reason
                .unwrap()
                .contains(&format!("quota of role 'apps' limits mem to {limit}"))
        );
        cluster.feed(quota(2.0 * limit));
        assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
    }
}
