//! The requests of a team to a new leader that has no table of limits yet.

use scheduler_core::request::{Change, Import, ImportTarget, Refusal, Request};
use scheduler_core::spec::Count;
use scheduler_core::{Input, Scheduler};

use crate::cluster::{Cluster, config, name, put, service};
use crate::group_volumes::consumer;

/// Lets a scheduler take over for which `shop` is a team.
fn fail_over(cluster: &mut Cluster) {
    let mut config = config();
    config.groups.roles = [("shop".to_owned(), "teams/shop".parse().unwrap())].into();
    cluster.scheduler = Scheduler::new(config, cluster.scheduler.state().clone(), cluster.now);
}

#[test]
fn a_per_agent_service_can_stop_but_not_grow() {
    let per_agent = |service_name, cpus| {
        let mut spec = service("logs", 0, |service| service.count = Count::PerAgent);
        spec.task.resources.cpus = cpus;
        put(service_name, spec)
    };
    let mut cluster = Cluster::new(2);
    cluster.deploy(per_agent("shop/logs", 0.1));
    cluster.deploy(put("shop/web", service("web", 1, |_| {})));
    fail_over(&mut cluster);
    for change in [
        per_agent("shop/new", 0.1),
        per_agent("shop/logs", 0.2),
        per_agent("shop/web", 0.1),
        put("shop/logs", service("logs", 3, |_| {})),
    ] {
        let answer = cluster.change(vec![change]);
        assert!(matches!(answer, Err(Refusal::Unavailable(_))), "{answer:?}");
    }
    cluster.start(Change::Stop(name("shop/logs")));
}

#[test]
fn a_lost_volume_can_be_imported_but_no_new_one() {
    let import = |volume: &str| {
        Request::Import(Import {
            target: ImportTarget::Group {
                group: name("shop"),
                name: volume.to_owned(),
            },
            to: None,
            megabytes: None,
        })
    };
    let mut cluster = Cluster::new(2);
    cluster.deploy(consumer("db", 1, &["data"]));
    let host = cluster.agents()[0].to_owned();
    cluster.cut_off(&host);
    cluster.pass(5);
    fail_over(&mut cluster);
    cluster.feed(Input::Subscribed("F".into()));
    cluster.pass(2);
    let refusal = cluster.request(import("new")).unwrap_err().to_string();
    assert!(refusal.contains("has not read the limits"), "{refusal}");
    cluster.request(import("data")).unwrap();
}
