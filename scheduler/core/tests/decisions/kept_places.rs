//! The room of an ended instance goes to its replacement, and not to another service that waits.

use messages::v1::TaskState;
use scheduler_core::request::Change;
use scheduler_core::spec::Spec;

use crate::cluster::{Cluster, name, put, service};
use crate::group_volumes::on;

/// Defines a service that needs a whole agent, and stops before its next version starts.
fn large(command: &str) -> Spec {
    let mut spec = service(command, 1, |service| {
        (service.rollout.min_healthy, service.rollout.max_over) = (0.0, 0.0);
    });
    spec.task.resources.cpus = 2.0;
    spec
}

/// Returns a cluster whose only agent runs `web`, while `other` waits for it.
fn full() -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("web", large("web")));
    cluster.start(put("other", large("other")));
    cluster.pass(2);
    cluster
}

fn crash(cluster: &mut Cluster) {
    for task in cluster.tasks_on("a0") {
        cluster.end(&task, TaskState::TaskFailed);
    }
}

#[test]
fn a_crashed_instance_keeps_its_place_with_and_without_a_backoff() {
    for uptime in [0, 60] {
        let mut cluster = full();
        cluster.pass(uptime);
        crash(&mut cluster);
        cluster.pass(10);
        assert_eq!((cluster.count("web"), cluster.count("other")), (1, 0));
    }
}

#[test]
fn an_instance_that_stops_before_its_next_version_keeps_its_place() {
    let mut cluster = full();
    cluster.start(put("web", large("next")));
    cluster.pass(15);
    assert_eq!((cluster.count("next"), cluster.count("other")), (1, 0));
}

#[test]
fn a_place_is_given_up_if_its_service_is_removed_or_cannot_use_it() {
    let elsewhere = on("a1", put("web", large("next")));
    for change in [Change::Remove(name("web")), elsewhere] {
        let mut cluster = full();
        crash(&mut cluster);
        cluster.start(change);
        cluster.pass(10);
        assert_eq!(cluster.count("other"), 1);
    }
}
