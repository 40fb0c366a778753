//! A front's network that other groups join, and its ports with `mode: host`.

use std::collections::BTreeMap;

use scheduler_core::request::Change;
use scheduler_core::spec::Spec;

use crate::cluster::{Cluster, command, name, put};
use crate::networks::{cluster, member};
use crate::publishing::{refusal, server};
use crate::routers::address;

fn guest(command: &str, agent: &str) -> Spec {
    let mut spec = member(command, agent);
    spec.task.private_network.as_mut().unwrap().further = vec![name("team/proxy")];
    spec
}

fn with_front() -> Cluster {
    let mut cluster = cluster(2);
    cluster.deploy(put("team/proxy/caddy", member("caddy", "a0")));
    cluster
}

/// Returns the names in the front's network on an agent, each with the commands of the tasks that it leads to.
fn names(cluster: &Cluster, agent: &str) -> BTreeMap<String, String> {
    let list = &cluster.routers[&address(agent)].lists[&"team/proxy".parse().unwrap()];
    let services = list.services.iter().map(|(name, service)| {
        let is_reached = |id: &str| {
            list.address_of(&id.into())
                .is_some_and(|it| service.instances.contains(&it))
        };
        let tasks = cluster.running.iter().filter(|it| is_reached(it.0));
        (name.to_string(), tasks.map(|it| command(it.1)).collect())
    });
    services.collect()
}

#[test]
fn a_guest_takes_no_name_from_a_service_that_is_there_and_brings_no_neighbour() {
    let mut cluster = with_front();
    cluster.deploy(put("team/shop/db", member("db", "a1")));
    cluster.deploy(put("team/shop/web", guest("shop", "a1")));
    cluster.deploy(put("team/blog/web", guest("blog", "a1")));
    cluster.deploy(put("other/blog/caddy", guest("other", "a1")));
    assert_eq!(
        Vec::from_iter(
            names(&cluster, "a0")
                .iter()
                .map(|it| format!("{} {}", it.0, it.1))
        ),
        [
            "blog-web blog",
            "caddy caddy",
            "other-blog-caddy other",
            "shop-web shop",
            "web shop"
        ]
    );
    cluster.deploy(Change::Remove(name("team/shop/web")));
    assert_eq!(names(&cluster, "a0")["web"], "");
    let mut back = guest("shop", "a1");
    back.task.private_network.as_mut().unwrap().aliases = vec!["example.com".parse().unwrap()];
    cluster.deploy(put("team/shop/web", back));
    assert_eq!(names(&cluster, "a0")["web"], "shop");
    assert!(!names(&cluster, "a0").contains_key("example.com"));
    let taken = refusal(
        &mut cluster,
        vec![put("team/proxy/blog-web", member("new", "a0"))],
    );
    assert!(taken.contains("'team/blog/web' has"), "{taken}");
}

#[test]
fn a_rollout_of_a_guest_waits_for_the_agent_of_the_front() {
    let mut cluster = with_front();
    cluster.deploy(put("team/blog/web", guest("old", "a1")));
    cluster.routers.get_mut(&address("a0")).unwrap().is_silent = true;
    cluster.start(put("team/blog/web", guest("new", "a1")));
    cluster.pass(30);
    assert_eq!((cluster.count("old"), cluster.count("new")), (1, 1));
    cluster.routers.get_mut(&address("a0")).unwrap().is_silent = false;
    cluster.pass(30);
    assert_eq!(
        (cluster.count("old"), &*names(&cluster, "a0")["web"]),
        (0, "new")
    );
}

#[test]
fn a_network_must_exist_and_stays_while_it_has_guests() {
    let missing = refusal(
        &mut cluster(1),
        vec![put("team/blog/web", guest("blog", "a0"))],
    );
    assert!(
        missing.contains("'team/proxy', which does not exist"),
        "{missing}"
    );

    let mut cluster = with_front();
    cluster.deploy(put("team/blog/web", guest("blog", "a1")));
    cluster.deploy(Change::Remove(name("team/proxy/caddy")));
    cluster.deploy(put("team/proxy/nginx", member("nginx", "a0")));
    assert_eq!(
        (&*names(&cluster, "a0")["web"], cluster.launched.len()),
        ("blog", 3)
    );
    cluster.deploy(Change::Remove(name("team/proxy/nginx")));
    cluster.deploy(put("team/blog/web", member("alone", "a1")));
    cluster.pass(5);
    assert_eq!(cluster.scheduler.state().networks.len(), 1);
}

#[test]
fn a_port_with_mode_host_is_mapped_without_a_proxy_and_keeps_its_number() {
    let front = |number| {
        let mut spec = member("caddy", "a0");
        (spec.task.ports[0].publish, spec.task.ports[0].is_direct) = (Some(number), true);
        put("team/proxy/caddy", spec)
    };
    let mut cluster = cluster(1);
    assert!(refusal(&mut cluster, vec![front(31_000)]).contains("below 1024"));
    cluster.deploy(front(443));
    let mapping = &cluster.launched[0]
        .container
        .as_ref()
        .unwrap()
        .network_infos[0]
        .port_mappings[0];
    assert_eq!((mapping.host_port, mapping.container_port), (443, 5432));
    assert_eq!(cluster.running.len(), 1);
    let second = refusal(
        &mut cluster,
        vec![put("web", server("web", Some(443), &[]))],
    );
    assert!(
        second.contains("'team/proxy/caddy' has that port"),
        "{second}"
    );
}
