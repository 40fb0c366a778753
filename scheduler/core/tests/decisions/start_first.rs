//! Services whose new instances start beside the old ones, on the same volumes.

use scheduler_core::request::Change;
use scheduler_core::spec::{Constraint, HostPort, Operator, Restart, Service, Spec};
use scheduler_core::state::Outcome;

use crate::cluster::{Cluster, name, put, service};
use crate::gates::{force, launches};
use crate::group_volumes::{mounted, with};
use crate::on_deploy::{outcome, reason};
use crate::publishing::refusal;
use crate::resolved_images::{self, registry, with_image};
use crate::rollouts::{checked, with_and_without_failovers};
use crate::volumes::database;

pub(crate) fn start_first(service: &mut Service) {
    service.rollout.starts_first = true;
}

fn web(command: &str, count: u32) -> Spec {
    with(service(command, count, start_first), &["media"])
}

fn with_order(mut spec: Spec) -> Spec {
    if let scheduler_core::spec::Kind::Service(service) = &mut spec.kind {
        start_first(service);
    }
    spec
}

#[test]
fn the_old_instances_serve_until_the_new_ones_are_available() {
    for count in [1, 2] {
        with_and_without_failovers(2, |cluster| {
            cluster.deploy(put("shop/web", web("v1", count)));
            let (volumes, media) = (cluster.volumes().len(), mounted(cluster));
            let mut next = web("v2", count);
            if count == 1 {
                let (field, operator) = ("hostname".to_owned(), Operator::Unique);
                next.task.constraints.push(Constraint { field, operator });
            }
            let id = cluster.start(put("shop/web", next));
            let all = count as usize;
            let outcome = cluster.finish(&id, |cluster| {
                assert!((all..=2 * all).contains(&(cluster.count("v1") + cluster.count("v2"))));
            });
            assert_eq!(outcome, Outcome::Succeeded);
            cluster.pass(60);
            assert_eq!([cluster.count("v1"), cluster.count("v2")], [0, all]);
            assert_eq!(
                (cluster.volumes().len(), mounted(cluster)),
                (volumes, media)
            );
        });
    }
}

#[test]
fn a_failed_version_is_reverted_and_the_old_instance_never_stops() {
    let never = |service: &mut Service| {
        start_first(service);
        service.restart = Restart::Never;
    };
    for bad in [
        web("crash", 1),
        with(service("crash", 1, never), &["media"]),
        with(with_order(checked("sick", 1)), &["media"]),
    ] {
        with_and_without_failovers(2, |cluster| {
            cluster.deploy(put("shop/web", web("v1", 1)));
            let (tasks, volumes) = (cluster.running.clone(), cluster.volumes());
            let failed = outcome(cluster, vec![put("shop/web", bad.clone())]);
            assert!(
                matches!(
                    failed,
                    Outcome::Failed {
                        reverted_by: Some(_),
                        ..
                    }
                ),
                "{failed:?}"
            );
            cluster.pass(60);
            assert_eq!((&cluster.running, cluster.volumes()), (&tasks, volumes));
        });
    }
}

#[test]
fn the_old_instance_stays_while_its_agent_has_no_room_for_another() {
    let cluster = &mut Cluster::new(2);
    let large = |command| {
        let mut spec = web(command, 1);
        spec.task.resources.cpus = 1.5;
        put("shop/web", spec)
    };
    cluster.deploy(large("v1"));
    cluster.start(large("v2"));
    cluster.pass(700);
    assert_eq!(launches(cluster), ["v1"]);
    assert_eq!(cluster.count("v1"), 1);
    assert!(cluster.scheduler.state().deployments.is_empty());
}

#[test]
fn it_is_refused_where_two_instances_cannot_share() {
    let cluster = &mut resolved_images::cluster(1);
    let mut fixed = with_order(checked("web", 1));
    fixed.task.ports[0].host = HostPort::Fixed(31000);
    assert!(refusal(cluster, vec![put("web", fixed)]).contains("same port"));
    let own = with_order(database("db", 1));
    assert!(refusal(cluster, vec![put("db", own)]).contains("a volume of its own"));

    registry(cluster)
        .push("app:2", "b")
        .volumes
        .extend(["/data".to_owned()]);
    let declared = put("shop/app", with_image("app:2", "app", 1, start_first));
    assert!(reason(outcome(cluster, vec![declared])).contains("VOLUME /data"));
    assert!(cluster.launched.is_empty());
}

#[test]
fn more_failures_are_allowed_only_while_an_awaited_service_starts_too() {
    let failures = |names_db: bool, changes_db: bool| {
        let cluster = &mut resolved_images::cluster(2);
        registry(cluster).push("db:1", "a");
        let db = |command| put("shop/db", with_image("db:1", command, 1, |_| {}));
        let app = |own: &str, command| {
            let spec = with_image("app:1", command, 1, |service| {
                service.rollout.early_failures = Some(6);
                if names_db {
                    service.dependencies.push(name("shop/db"));
                    service.until_started.insert(name("shop/db"));
                }
            });
            put(own, spec)
        };
        outcome(
            cluster,
            vec![db("db"), app("shop/web", "v1"), app("shop/worker", "v1")],
        );
        let mut changes: Vec<Change> = vec![app("shop/web", "crash"), app("shop/worker", "v2")];
        changes.extend(changes_db.then(|| db("db2")));
        let id = force(cluster, changes);
        reason(cluster.finish(&id, |_| {}))
    };
    for names_db in [false, true] {
        assert!(failures(names_db, false).contains("3 new instances"));
        assert!(failures(names_db, true).contains("6 new instances"));
    }
}
