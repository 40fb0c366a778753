//! Marathon's rules for apps.

use scheduler_core::spec::{DiskKind, Edition, HostPort, Network, Probe, Spec};
use scheduler_core::state::Workload;
use serde_json::{Value, json};

use super::{assert_contains, definitions, loaded, mistakes};
use crate::{Settings, marathon};

fn app(fields: Value) -> Value {
    marathon::write_app::extended(json!({"id": "/a", "cmd": "x"}), fields)
}

fn spec(fields: Value) -> Spec {
    loaded(&app(fields)).spec().clone()
}

fn shown(workload: &Workload) -> Value {
    marathon::app(workload, &workload.current)
}

fn rich_app() -> Value {
    let external = json!({"name": "v", "provider": "dvdi", "size": 5, "shared": true, "options": {"dvdi/driver": "d"}});
    let disk = json!({"type": "mount", "size": 10, "maxSize": 99, "constraints": [["path", "LIKE", ".*ssd.*"]]});
    app(json!({
        "executor": "//cmd", "user": "", "role": "web", "tty": false,
        "secrets": {"secret0": {"source": "/shop/token"}, "unused": {"source": "other"}},
        "env": {"A/b(": {"secret": "secret0"}},
        "constraints": [["hostname", "UNIQUE", ""], ["rack", "GROUP_BY", "3"]],
        "residency": {"taskLostBehavior": "WAIT_FOREVER", "relaunchEscalationTimeoutSeconds": 10},
        "executorResources": {"cpus": 0.2},
        "networks": [{"mode": "container", "name": "x", "labels": {"k": "v"}}, {"mode": "container", "name": "y"}],
        "container": {
            "type": "MESOS",
            "docker": {"image": "i", "privileged": true, "pullConfig": {"secret": "secret0"}},
            "portMappings": [{"containerPort": 80, "hostPort": 0, "name": "http", "networkNames": ["y"]}],
            "linuxInfo": {"seccomp": {"profileName": "p.json"}, "ipcInfo": {"mode": "PRIVATE", "shmSize": 64}},
            "volumes": [{"containerPath": "/e", "external": external}, {"containerPath": "d", "persistent": disk}],
        },
        "healthChecks": [
            {"protocol": "MESOS_HTTP", "path": "ping", "ipProtocol": "IPv4", "ignoreHttp1xx": false},
            {"protocol": "COMMAND", "command": {"value": "first"}},
            {"protocol": "TCP", "path": "/"},
            {"protocol": "COMMAND", "command": {"value": "second"}},
        ],
        "readinessChecks": [{"portName": "http", "preserveLastResponse": true}],
    }))
}

#[test]
fn an_app_reads_back_as_it_was_written() {
    let required = app(json!({"requirePorts": true, "portDefinitions": [], "tty": true}));
    for written in [rich_app(), required] {
        let stored = loaded(&written);
        assert_contains(&shown(&stored), &written);
        assert_eq!(loaded(&shown(&stored)).spec(), stored.spec());
        let scaled = marathon::read_update(&stored, &json!({"instances": 1})).unwrap();
        assert_eq!(scaled.warnings, []);
        assert_eq!(&scaled.workloads[0].spec, stored.spec());
    }
}

#[test]
fn the_agent_gets_the_first_command_check_and_a_volume_its_disk() {
    let stored = loaded(&rich_app());
    let (task, service) = (&stored.spec().task, stored.spec().service().unwrap());
    assert_eq!(service.health_checks.len(), 3);
    assert_eq!(
        service.health_checks[service.agent_check().unwrap()].probe,
        Probe::Command("first".to_owned())
    );
    assert_eq!(task.disk_of(&task.volumes[1]).kind, DiskKind::Mount);
    assert_eq!(service.unreachable, None);
}

#[test]
fn an_update_finds_secrets_by_the_keys_of_the_app() {
    let update = json!({"env": {"B": {"secret": "unused"}}});
    let new = marathon::read_update(&loaded(&rich_app()), &update).unwrap();
    let secrets = new.workloads[0].spec.task.secrets().map(|it| it.as_str());
    assert_eq!(Vec::from_iter(secrets), ["other", "shop/token"]);
}

#[test]
fn ports_outside_the_hosts_network_have_marathons_defaults() {
    let bridge = json!([{"mode": "container/bridge"}]);
    let discovery = json!({"ports": [{"number": 80, "name": "http", "protocol": "tcp"}]});
    for (fields, expected) in [
        (json!({"networks": bridge}), json!([["default", 0, "Any"]])),
        (
            json!({"networks": bridge, "container": {"portMappings": []}}),
            json!([]),
        ),
        (
            json!({"networks": bridge, "ports": [0, 0]}),
            json!([["default", 0, "Any"], [null, 0, "Any"]]),
        ),
        (
            json!({"networks": [{"name": "n"}]}),
            json!([["default", 0, "None"]]),
        ),
        (
            json!({"ipAddress": {"networkName": "n", "discovery": discovery}}),
            json!([["http", 80, "None"]]),
        ),
    ] {
        let ports = spec(fields.clone()).task.ports.into_iter();
        let ports = ports.map(|it| json!([it.name, it.container, it.host]));
        assert_eq!(Value::from_iter(ports), expected, "{fields}");
    }
}

#[test]
fn a_network_without_a_name_is_the_default_one() {
    let read = |name: &str, fields: &Value| {
        let default_network = Some(name.to_owned());
        let found = Settings {
            default_network,
            ..Settings::default()
        }
        .read_app(&app(fields.clone()));
        found.map(|it| it.workloads[0].spec.task.network.clone())
    };
    let (listed, address) = (
        json!({"networks": [{"mode": "container"}]}),
        json!({"ipAddress": {}}),
    );
    let docker = json!({"container": {"docker": {"image": "i", "network": "USER"}}});
    for fields in [&listed, &address, &docker] {
        assert_eq!(read("n", fields), Ok(Network::Named("n".to_owned())));
    }
    assert_eq!(read("", &address), Ok(Network::Host));
    for (fields, path) in [(listed, "/networks"), (docker, "/container/docker/network")] {
        let mistake = read("", &fields).unwrap_err().remove(0);
        assert_eq!(mistake.path, path);
        assert!(mistake.message.contains("--default_network_name"));
    }
}

#[test]
fn instances_stay_if_only_a_newer_reader_finds_more_in_their_file() {
    let bridge = json!({"mode": "container/bridge", "labels": {"k": "v"}});
    let new = spec(json!({"tty": true, "networks": [bridge], "ports": [0, 0]}));
    let mut old = spec(
        json!({"networks": [{"mode": "container/bridge"}], "container": {"portMappings": []}}),
    );
    assert!(!new.has_same_instances(&old));
    let mut record = json!(old);
    record["task"].as_object_mut().unwrap().remove("edition");
    old = serde_json::from_value(record).unwrap();
    assert!(matches!(old.task.edition, Edition::First));
    assert!(new.has_same_instances(&old));

    let mut mapped = new;
    mapped.task.ports[0].host = HostPort::Fixed(80);
    assert!(!mapped.has_same_instances(&old));
}

#[test]
fn mistakes_in_networks_and_disks_have_their_path() {
    let two = json!([{"name": "x"}, {"name": "y"}]);
    let disk =
        |it: Value| json!({"container": {"volumes": [{"containerPath": "d", "persistent": it}]}});
    for (fields, expected) in [
        (
            json!({"networks": [{"mode": "host"}, {"name": "y"}]}),
            "/networks(0) must be the only",
        ),
        (
            json!({"networks": two, "container": {"docker": {"image": "i"}}}),
            "/networks can be several only",
        ),
        (
            json!({"networks": two, "container": {"portMappings": [{"hostPort": 0}]}}),
            "/container/portMappings(0) networks must name",
        ),
        (
            disk(json!({"size": 9, "maxSize": 10})),
            "/container/volumes(0) disk a maximum size needs",
        ),
        (
            disk(json!({"size": 9, "type": "path", "constraints": [["path", "UNIQUE"]]})),
            "must be 'path LIKE'",
        ),
        (
            json!({"container": {"linuxInfo": {"ipcInfo": {"shmSize": 1}}}}),
            "/container/linuxInfo a size of",
        ),
        (json!({"id": "a b"}), "/id must have no space"),
    ] {
        let found = mistakes(&app(fields).to_string());
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
fn an_unknown_dependency_of_a_group_is_reported() {
    let found = definitions(r#"{"groups": [{"id": "a", "dependencies": ["b"]}, {"id": "b"}]}"#);
    let warning = found.unknown_dependencies(&Default::default()).remove(0);
    assert_eq!(warning.path, "/groups(0)/dependencies");
    assert!(warning.message.starts_with("names 'a/b'"));
}
