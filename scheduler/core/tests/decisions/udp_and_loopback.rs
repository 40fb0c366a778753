//! Published ports with `protocol: udp` or `loopback`.

use messages::v1::{ContainerStatus, NetworkInfo, TaskState, network_info};
use scheduler_core::Input;
use scheduler_core::proxy::PublishedPort;
use scheduler_core::request::Change;
use scheduler_core::spec::{HostPort, Spec};

use crate::cluster::{Cluster, name, put};
use crate::networks::{cluster, member};
use crate::publishing::{proxy_on, refusal, serve, server};

fn port(text: &str) -> PublishedPort {
    text.parse().unwrap()
}

fn with_protocol(command: &str, number: u16, protocol: &str) -> Spec {
    let mut spec = server(command, Some(number), &[]);
    spec.task.ports[0].protocol = protocol.to_owned();
    spec
}

/// Returns a member on the agent `a1` that publishes its port on loopback.
fn local(number: u16) -> Spec {
    let mut spec = member("db", "a1");
    (spec.task.ports[0].publish, spec.task.ports[0].loopback) = (Some(number), true);
    spec
}

/// Deploys [`local`] as `shop/db`, whose container has the address 10.231.0.7.
fn with_local(number: u16) -> Cluster {
    let mut cluster = cluster(2);
    cluster.start(put("shop/db", local(number)));
    serve(&mut cluster, 5, None);
    let task = cluster.workload("shop/db").tasks().next().unwrap().clone();
    let network = NetworkInfo {
        ip_addresses: vec![network_info::IpAddress {
            ip_address: Some("10.231.0.7".to_owned()),
            protocol: None,
        }],
        ..NetworkInfo::default()
    };
    cluster.send(task.task_id.as_str(), TaskState::TaskRunning, |it| {
        it.container_status = Some(ContainerStatus {
            network_infos: vec![network],
            ..ContainerStatus::default()
        });
    });
    serve(&mut cluster, 30, None);
    cluster
}

#[test]
fn a_number_is_taken_for_each_protocol() {
    let cluster = &mut Cluster::new(2);
    for (name, number, protocol) in [("a", 514, "tcp"), ("b", 514, "udp"), ("c", 53, "udp,tcp")] {
        cluster.start(put(name, with_protocol(name, number, protocol)));
    }
    serve(cluster, 30, None);
    let list = |text| cluster.routing.lists[&port(text)].clone();
    assert_eq!((list("514/udp").len(), list("53").len()), (2, 2));
    assert_ne!(list("514"), list("514/udp"));
    assert_eq!(list("53"), list("53/udp"));
    for (number, words) in [
        (514, "514/udp: 'b' has"),
        (61_000, "tunnels"),
        (61_999, "tunnels"),
    ] {
        let text = refusal(cluster, vec![put("d", with_protocol("d", number, "udp"))]);
        assert!(text.contains(words), "{text}");
    }
    cluster.start(put("d", with_protocol("d", 61_000, "tcp")));
}

#[test]
fn a_loopback_port_leads_to_the_container_and_has_no_other_number() {
    let cluster = &mut with_local(15_432);
    let lists: Vec<_> = cluster.routing.lists.iter().collect();
    let db = cluster.workload("shop/db");
    let instance = db.tasks().next().unwrap();
    let entry = format!("10.231.0.7:5432@{}", instance.agent.address());
    assert_eq!(lists, [(&port("127.0.0.1:15432"), &[entry].into())]);
    assert_eq!(
        (db.spec().task.ports[0].service, instance.ports[0]),
        (0, None)
    );
    assert_eq!(db.deployment, None);
    let container = cluster.running[instance.task_id.as_str()].container.clone();
    let networks = container.unwrap().network_infos;
    assert_eq!(networks[0].port_mappings, []);
    let opened: Vec<_> = extensions::networks::machine_ports(&networks[1]).collect();
    assert_eq!(opened, [("tcp", "5432")]);

    let (mut mapped, mut open) = (local(7000), local(7000));
    mapped.task.ports[0].host = HostPort::Fixed(31_000);
    open.task.private_network = None;
    for (spec, words) in [
        (server("web", Some(15_432), &[]), "'shop/db' has that port"),
        (
            server("web", None, &["shop/db"]),
            "publishes no port on all agents",
        ),
        (mapped, "remove 'host'"),
        (open, "private_network: true"),
    ] {
        let text = refusal(cluster, vec![put("blog/web", spec)]);
        assert!(text.contains(words), "{text}");
    }
}

#[test]
fn a_udp_port_never_leads_to_a_published_one() {
    let cluster = &mut Cluster::new(2);
    for (name, publish, host) in [("a", 31_005, 31_006), ("b", 31_006, 31_005)] {
        let mut spec = with_protocol(name, publish, "udp");
        spec.task.ports[0].host = HostPort::Fixed(host);
        cluster.start(put(name, spec));
        serve(cluster, 30, None);
    }
    assert_eq!(cluster.count("b"), 2);
    assert_eq!(cluster.routing.lists[&port("31006/udp")].len(), 0);
    let fault = format!("{:?}", cluster.workload("b").port_fault);
    assert!(fault.contains("31005/udp, which is published"), "{fault}");
}

#[test]
fn only_the_proxy_of_its_own_machine_holds_up_the_stop_of_a_loopback_instance() {
    for (agent, is_held) in [("a0", false), ("a1", true)] {
        let cluster = &mut with_local(15_432);
        let old = cluster.workload("shop/db").tasks().next().unwrap().clone();
        let silent = proxy_on(cluster, agent);
        cluster.feed(Input::ProxyReported(silent.clone(), None));
        cluster.start(Change::Restart(name("shop/db")));
        for _ in 0..60 {
            cluster.routing.proxies.remove(&silent);
            serve(cluster, 1, None);
        }
        let runs = cluster.running.contains_key(old.task_id.as_str());
        assert_eq!(runs, is_held, "{agent}");
    }
}
