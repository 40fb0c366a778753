//! The lookup of an image without the master's list of agents, and in a rollback with `force_pull`.

use scheduler_core::Input;
use scheduler_core::request::{Change, Request};
use scheduler_core::spec::{Container, Engine, ImageRules};

use crate::cluster::{Cluster, name, put, service};
use crate::registry::Registry;
use crate::routers::address;

fn cluster() -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.descriptions = Some(Default::default());
    cluster.registry = Some(Registry::default());
    registry(&mut cluster).push("app:1", "a");
    cluster
}

fn registry(cluster: &mut Cluster) -> &mut Registry {
    cluster.registry.as_mut().unwrap()
}

/// Defines the service `app` with `force_pull`.
fn pulling(tag: &str, command: &str) -> Change {
    let mut spec = service(command, 1, |_| {});
    spec.task.container = Some(Container {
        engine: Engine::Mesos,
        image: Some(tag.to_owned()),
        rules: ImageRules::Docker,
        force_pull: true,
        ..Container::default()
    });
    put("app", spec)
}

/// Returns the image of the latest launch.
fn last_image(cluster: &Cluster) -> &str {
    let container = cluster.launched.last().unwrap().container.as_ref().unwrap();
    let image = container.mesos.as_ref().unwrap().image.as_ref().unwrap();
    &image.docker.as_ref().unwrap().name
}

#[test]
fn a_master_that_is_out_of_reach_unnoticed_costs_no_digest() {
    let cluster = &mut cluster();
    for _ in 0..5 {
        cluster.feed(Input::Agents(None));
    }
    cluster.deploy(pulling("app:1", "one"));
    assert_eq!(last_image(cluster), "app:1@a");
}

#[test]
fn a_master_that_refuses_its_list_holds_up_no_deployment() {
    let cluster = &mut cluster();
    cluster.feed(Input::AgentsRefused);
    cluster.deploy(pulling("app:1", "one"));
    assert_eq!(last_image(cluster), "app:1");
    let reason = cluster.workload("app").current.unresolved.as_deref();
    assert_eq!(reason, Some("the master doesn't list its agents"));
}

#[test]
fn a_rollback_keeps_the_image_of_its_version_in_spite_of_force_pull() {
    let cluster = &mut cluster();
    cluster.deploy(pulling("app:1", "one"));
    registry(cluster).push("app:1", "b");
    cluster.deploy(pulling("app:1", "two"));
    assert_eq!(last_image(cluster), "app:1@b");
    cluster.deploy(Change::Rollback(name("app"), None));
    assert_eq!(last_image(cluster), "app:1@a");
}

#[test]
fn force_pull_applies_to_a_rollback_to_a_version_without_an_image() {
    let cluster = &mut cluster();
    registry(cluster).push("app:2", "c");
    registry(cluster).silent.insert(address("a0"));
    cluster.start(pulling("app:1", "one"));
    cluster.pass(2);
    let first = cluster.workload("app").current.version;
    let superseding = Request::Deploy {
        changes: vec![pulling("app:2", "two")],
        force: true,
        dry_run: false,
    };
    cluster.request(superseding).unwrap();
    // The silent agent has stored the former image.
    registry(cluster).push("app:1", "b");
    registry(cluster).silent.clear();
    cluster.pass(30);
    cluster.deploy(Change::Rollback(name("app"), Some(first)));
    assert_eq!(last_image(cluster), "app:1@b");
}
