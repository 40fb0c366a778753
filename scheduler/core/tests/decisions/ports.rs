//! Service ports, and the networks that tasks get.

use std::collections::BTreeMap;

use messages::v1::linux_info;
use scheduler_core::request::Change;
use scheduler_core::spec::{
    Container, Engine, HostPort, IpcMode, Linux, NamedNetwork, Network, Port, Spec,
};

use crate::cluster::{Cluster, put, service};

fn with_ports(numbers: &[u16]) -> Spec {
    let mut spec = service("sleep", 0, |_| {});
    let port = |&service: &u16| Port {
        service,
        ..Port::default()
    };
    spec.task.ports = numbers.iter().map(port).collect();
    spec
}

/// Makes the changes, and returns the service ports of `a`.
fn ports_after(cluster: &mut Cluster, changes: Vec<Change>) -> Vec<u16> {
    cluster.change(changes).unwrap();
    cluster.pass(1);
    let ports = &cluster.workload("a").spec().task.ports;
    ports.iter().map(|it| it.service).collect()
}

#[test]
fn service_ports_avoid_those_of_the_request_and_stay_with_their_service() {
    let cluster = &mut Cluster::new(1);
    let both = vec![
        put("a", with_ports(&[0, 0])),
        put("b", with_ports(&[10_000])),
    ];
    for _ in 0..2 {
        assert_eq!(ports_after(cluster, both.clone()), [10_001, 10_002]);
    }
    for (numbers, expected) in [
        ([10_002, 0], [10_002, 10_001]),
        ([80, 0], [80, 10_002]),
        ([0, 0], [10_002, 10_003]),
    ] {
        assert_eq!(
            ports_after(cluster, vec![put("a", with_ports(&numbers))]),
            expected
        );
    }
}

#[test]
fn a_required_port_that_was_assigned_is_taken_if_it_is_offered() {
    let mut cluster = Cluster::new(1);
    let offered = model::Resources::parse("ports:[10000-10000]", &model::Role::any()).unwrap();
    *cluster.free.get_mut("a0").unwrap() += offered;
    let mut spec = service("sleep", 2, |_| {});
    spec.task.ports.push(Port {
        wants_service_port: true,
        ..Port::default()
    });
    cluster.deploy(put("a", spec.clone()));
    let tasks = cluster.workload("a").tasks();
    assert_eq!(tasks.filter(|it| it.ports == [Some(10_000)]).count(), 1);

    // A client sends it back as it has read it.
    spec.task.ports[0] = Port {
        host: HostPort::Fixed(10_000),
        service: 10_000,
        ..Port::default()
    };
    cluster.deploy(put("a", spec));
    assert_eq!(cluster.launched.len(), 2);
}

#[test]
fn a_task_gets_its_networks_terminal_and_linux_settings() {
    let (mut cluster, mut spec) = (Cluster::new(1), service("sleep", 1, |_| {}));
    let task = &mut spec.task;
    let labels = BTreeMap::from([("k".to_owned(), "v".to_owned())]);
    task.container = Some(Container {
        engine: Engine::Mesos,
        ..Container::default()
    });
    task.network = Network::Named("x".to_owned());
    task.more_networks.push(NamedNetwork {
        name: "y".to_owned(),
        labels,
    });
    task.ports.push(Port {
        container: 80,
        networks: vec!["y".to_owned()],
        ..Port::default()
    });
    task.tty = true;
    task.linux = Some(Linux {
        unconfined: true,
        ipc: Some(IpcMode::Private),
        shm_megabytes: Some(64),
        seccomp_profile: None,
    });
    cluster.deploy(put("a", spec));

    let container = cluster.launched[0].container.as_ref().unwrap();
    let networks = container.network_infos.iter();
    let networks = networks.map(|it| (it.name(), it.labels.is_some(), it.port_mappings.len()));
    assert_eq!(Vec::from_iter(networks), [("x", false, 0), ("y", true, 1)]);
    let linux = container.linux_info.as_ref().unwrap();
    assert_eq!(
        (linux.ipc_mode(), linux.shm_size),
        (linux_info::IpcMode::Private, Some(64))
    );
    assert!(container.tty_info.is_some() && linux.seccomp.as_ref().unwrap().unconfined());
}
