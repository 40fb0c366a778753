//! ACLs and the audit log for the calls of operators.

use std::fs;

use serde_json::{Map, Value, json};
use tests::cluster::{Cluster, write_credentials};

use super::{NODE1, assert_refused, command, run};

/// Each command in an order in which all succeed, with its rules and their kind of objects.
const STEPS: &[(&str, &str, &str)] = &[
    ("roles weight db 2", "update_weights", "roles"),
    ("quota set db --limit=cpus:2", "update_quotas", "roles"),
    (
        "reservations add node1 db disk:100",
        "reserve_resources",
        "roles",
    ),
    (
        "volumes create node1 db pg --size=10MB",
        "create_volumes",
        "roles",
    ),
    ("volumes resize pg --size=20MB", "resize_volumes", "roles"),
    ("volumes resize pg --size=10MB", "resize_volumes", "roles"),
    (
        "volumes destroy pg --yes",
        "destroy_volumes",
        "creator_principals",
    ),
    (
        "reservations remove node1 db",
        "unreserve_resources",
        "reserver_principals",
    ),
    ("deactivate node1", "deactivate_agents", "agents"),
    ("drain node1", "drain_agents", "agents"),
    ("reactivate node1", "reactivate_agents", "agents"),
    (
        "maintenance schedule node1",
        "update_maintenance_schedules",
        "machines",
    ),
    (
        "maintenance cancel node1",
        "update_maintenance_schedules",
        "machines",
    ),
    (
        "maintenance schedule node1",
        "update_maintenance_schedules",
        "machines",
    ),
    ("maintenance down node1", "start_maintenances", "machines"),
    ("maintenance up node1", "stop_maintenances", "machines"),
];

#[test]
fn each_change_follows_the_acls_and_is_audited() {
    let only_ops = |&(_, action, objects): &(&str, &str, &str)| {
        let rules = json!([
            {"principals": {"values": ["ops"]}, objects: {"type": "ANY"}},
            {"principals": {"type": "NONE"}, objects: {"type": "ANY"}},
        ]);
        (action.to_owned(), rules)
    };
    let acls = Value::Object(Map::from_iter(STEPS.iter().map(only_ops)));
    let credentials = tempfile::NamedTempFile::new().unwrap();
    write_credentials(credentials.path(), "ops", "secret");
    fs::write(&credentials, "ops secret\ndev secret\n").unwrap();
    let mut cluster = Cluster::master(&[
        "--authenticate_http_readwrite",
        &format!("--credentials={}", credentials.path().display()),
        &format!("--acls={acls}"),
    ]);
    cluster.add_agent(&NODE1);
    assert_refused(&cluster, &[("drain node1", "set MESOS_PRINCIPAL")]);

    for ((line, ..), count) in STEPS.iter().zip(1..) {
        for (principal, expected) in [("dev", 1), ("ops", 0)] {
            let mut command = command(&cluster, line);
            command
                .env("MESOS_PRINCIPAL", principal)
                .env("MESOS_SECRET", "secret");
            let (code, printed) = run(&mut command);
            assert_eq!(code, Some(expected), "{principal}: mesos {line}: {printed}");
            assert_eq!(
                printed.contains("The master forbids"),
                expected == 1,
                "{printed}"
            );
            cluster.master.wait_for_lines(count, &["audit:", principal]);
        }
    }
}
