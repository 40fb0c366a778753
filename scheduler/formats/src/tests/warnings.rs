//! The status of services that lose data, leave out ports of their images, or don't answer.

use scheduler_core::proxy::ConnectFailure;
use scheduler_core::state::{
    Agent, ExposedPort, Health, ImageDeclarations, Instance, Phase, PortFault, State,
};

use super::*;
use crate::status::Status;

/// Returns a workload with a healthy instance at `node:31000`, whose image has `VOLUME /var/db` and `EXPOSE 80`.
fn running(text: &str) -> Workload {
    let mut workload = workload(text);
    let number = |host| match host {
        HostPort::Fixed(number) => Some(number),
        _ => Some(31000),
    };
    let image = ImageDeclarations {
        volumes: ["/var/db".to_owned()].into(),
        ports: [ExposedPort {
            is_udp: false,
            number: 80,
        }]
        .into(),
    };
    let instance = Instance {
        version: workload.current.version,
        config: workload.current.config,
        agent: Arc::new(Agent {
            host: "node".to_owned(),
            ..Agent::default()
        }),
        ports: workload
            .spec()
            .task
            .ports
            .iter()
            .map(|it| number(it.host))
            .collect(),
        image: Some(Arc::new(image)),
        phase: Phase::Running,
        started: Some(Timestamp(1)),
        health: vec![Health {
            alive: Some(true),
            first_success: Some(Timestamp(1)),
            ..Health::default()
        }],
        ..Instance::default()
    };
    workload
        .instances
        .insert(instance.id.clone(), Arc::new(instance));
    workload
}

#[test]
fn unused_declarations_of_an_image_are_named_with_their_remedy() {
    const KEPT: &str = "volumes: [{path: /var/db/, size: 10}]";
    const ABOVE: &str = "volumes: [{path: /var, size: 10}]";
    const MAPPED: &str = "ports: [{container: 80}]";
    for (volumes, ports, expected) in [
        (KEPT, MAPPED, None),
        ("tmpfs: [/var/db]", MAPPED, None),
        ("", MAPPED, Some("`{path: /var/db, size: 1GB}`")),
        (ABOVE, MAPPED, Some("out of the volume at /var.")),
        (ABOVE, "ports: []\ncontainerizer: mesos", None),
        (KEPT, "", Some("`ports: [{container: 80}]`")),
        (
            KEPT,
            "ports: [{container: 8080}]",
            Some("`{container: 80}`"),
        ),
        (
            KEPT,
            "ports: [{container: 80, protocol: udp}]",
            Some("`{container: 80}`"),
        ),
        (KEPT, "ports: [{host: 81}]", Some("`{host: 80}`")),
        (KEPT, "ports: [{host: 80}]", None),
        (KEPT, "command: [--port, '${PORT0}']", None),
        (KEPT, "network: overlay", None),
    ] {
        let text = format!("service: web\nimage: a\n{volumes}\n{ports}");
        let found = Status::brief(&running(&text), &State::default(), Timestamp(2)).image_warnings;
        assert_eq!(found.len(), expected.iter().len(), "{text}: {found:?}");
        assert!(
            found.concat().contains(expected.unwrap_or_default()),
            "{text}: {found:?}"
        );
    }
    let private = running(&format!(
        "service: shop/db\nimage: a\n{KEPT}\nprivate_network: true\nports: [{{container: 81}}]"
    ));
    assert!(
        Status::brief(&private, &State::default(), Timestamp(2))
            .image_warnings
            .is_empty()
    );
    let job = Status::brief(
        &running("job: migrate\nimage: a"),
        &State::default(),
        Timestamp(2),
    );
    assert!(job.image_warnings.is_empty());
}

#[test]
fn a_relative_host_needs_something_that_provides_it() {
    let advice = "`{path: /data, size: 1GB}`";
    let service = |host: &str, rest: &str| {
        format!("service: web\nimage: a\nvolumes: [{{path: /data, host: {host}}}{rest}")
    };
    let warnings = |found: Definitions| {
        Status::brief(&first_workload(found), &State::default(), Timestamp(2)).volume_warnings
    };
    let others = "]\nfiles: {path: database, text: a}\nfetch: http://a/b";
    for text in [service("./data", "]"), service("data", others)] {
        assert!(mistakes(&text).contains(advice), "{text}");
    }
    let with_file = service("./data", "]\nfiles: {path: data/a, text: a}");
    for text in [
        &service("/srv/data", "]"),
        &service("./data", ", {path: data, size: 10}]"),
        &with_file,
        &service("data", "]\nfetch: http://a/b.tgz"),
        &service("data", "]\nfetch: http://a/data"),
    ] {
        let found = definitions(text);
        assert_eq!(found.warnings, [], "{text}");
        assert!(warnings(found).is_empty(), "{text}");
    }
    // Earlier releases have stored such definitions.
    let mut stored = definitions(&with_file);
    stored.workloads[0].spec.task.files.clear();
    assert!(warnings(stored)[0].contains(advice));
}

#[test]
fn a_port_that_does_not_answer_is_not_healthy() {
    let mut web =
        running("service: web\ncommand: a\nhealth: {command: 'true'}\nports: [{publish: 8000}]");
    let status = |web: &Workload, seconds: u64| {
        Status::full(web, &State::default(), Timestamp(seconds * 1000))
    };
    assert_eq!(status(&web, 30).summary, "1/1, healthy");
    web.port_fault = Some(PortFault::Unanswered {
        port: scheduler_core::proxy::PublishedPort::tcp(8000),
        host: "other".to_owned(),
        addresses: ["node:31000".to_owned()].into(),
        failure: ConnectFailure::Refused,
    });
    let (early, late) = (status(&web, 30), status(&web, 90));
    assert_eq!(
        early.summary,
        "1/1, running, node:31000 refuses connections behind port 8000 of other"
    );
    assert_eq!(early.instances[0].state.word(), "running");
    assert!(!early.is_troubled && late.is_troubled);
}
