use docker::settings::{DefaultDns, Dns};
use messages::json::from_value;
use model::Role;
use model::resources::Resources;
use serde_json::{Value, json};

use super::*;

fn setting() -> Setting {
    Setting {
        sandbox: "/work/box".to_owned(),
        mapped_sandbox: "/sandbox".to_owned(),
        name: "mesos-c".to_owned(),
        work_dir: "/work".to_owned(),
        limits_cpus: false,
    }
}

/// Returns a task with these fields in its `docker` and its `container`.
fn task(mut docker: Value, mut container: Value) -> TaskInfo {
    docker["image"] = json!("busybox");
    container["type"] = json!("DOCKER");
    container["docker"] = docker;
    let resources = Resources::parse("cpus:0.5;mem:64;ports:[31000-31001]", &Role::any());
    TaskInfo {
        command: Some(from_value(&json!({"value": "echo hi"})).unwrap()),
        container: Some(from_value(&container).unwrap()),
        resources: resources.unwrap().to_proto(),
        ..TaskInfo::default()
    }
}

fn with_parameters(pairs: &[(&str, &str)]) -> Value {
    let pairs = pairs
        .iter()
        .map(|(key, it)| json!({"key": key, "value": it}));
    json!({"parameters": pairs.collect::<Vec<_>>()})
}

fn describe_for(task: &TaskInfo, agent: &ExecutorSettings) -> Description {
    Description::new(task, &setting(), agent, &Variables::new()).unwrap()
}

fn describe(task: &TaskInfo) -> Description {
    describe_for(task, &ExecutorSettings::default())
}

fn refusal(task: &TaskInfo) -> String {
    let described = Description::new(task, &setting(), &Default::default(), &Variables::new());
    described.err().unwrap().to_string()
}

fn all<'a>(described: &'a Description, name: &str) -> Vec<&'a str> {
    let options = described.options.iter().filter(|(known, _)| known == name);
    options.map(|(_, value)| value.as_str()).collect()
}

#[test]
fn a_task_has_its_command_limits_and_sandbox() {
    let described = describe(&task(json!({}), json!({})));
    assert_eq!(described.arguments, ["-c", "echo hi"]);
    let options = described.options.iter();
    let options: Vec<_> = options.map(|(name, it)| format!("{name}={it}")).collect();
    let expected = [
        "entrypoint=/bin/sh",
        "cpu-shares=512",
        "memory=67108864",
        "volume=/work/box:/sandbox:rw",
        "network=host",
        "label=org.apache.mesos.agent=/work",
        "label=org.apache.mesos.task=",
    ];
    assert_eq!(options, expected);
}

#[test]
fn arguments_without_a_shell_go_to_the_images_entry_point() {
    let mut task = task(json!({}), json!({}));
    task.command = Some(from_value(&json!({"shell": false, "arguments": ["-v"]})).unwrap());
    let described = describe(&task);
    assert_eq!(described.get("entrypoint"), None);
    assert_eq!(described.arguments, ["-v"]);
}

#[test]
fn small_requests_get_the_minimums_and_limits_are_separate() {
    let mut task = task(json!({}), json!({}));
    let resources = Resources::parse("cpus:0.001;mem:8", &Role::any());
    task.resources = resources.unwrap().to_proto();
    assert_eq!(describe(&task).get("memory"), Some("33554432"));
    for (name, value) in [("cpus", 0.002), ("mem", 100.0)] {
        let limit = from_value(&json!({"value": value})).unwrap();
        task.limits.insert(name.to_owned(), limit);
    }
    let described = describe(&task);
    let found = ["cpu-shares", "cpu-quota", "memory", "memory-reservation"];
    let found = found.map(|name| described.get(name).unwrap());
    assert_eq!(found, ["2", "1000", "104857600", "33554432"]);
    let score: u32 = described.get("oom-score-adj").unwrap().parse().unwrap();
    assert!((950..=1000).contains(&score));
}

#[test]
fn the_agents_limits_on_swap_and_processes_hold() {
    let agent = ExecutorSettings {
        limits_swap: true,
        pids_limit: Some(100),
        ..ExecutorSettings::default()
    };
    let described = describe_for(&task(json!({}), json!({})), &agent);
    assert_eq!(described.get("memory-swap"), Some("67108864"));
    assert_eq!(described.get("pids-limit"), Some("100"));
    let larger = task(with_parameters(&[("m", "1g")]), json!({}));
    assert_eq!(describe_for(&larger, &agent).get("memory-swap"), Some("1g"));
}

#[test]
fn only_offered_ports_can_be_mapped_and_not_on_the_hosts_network() {
    let mapping = |network, port| {
        let mapping = json!({"host_port": port, "container_port": 80, "protocol": "UDP"});
        let docker = json!({"network": network, "port_mappings": [mapping]});
        task(docker, json!({}))
    };
    let described = describe(&mapping("BRIDGE", 31000));
    assert_eq!(described.get("publish"), Some("31000:80/udp"));
    assert!(refusal(&mapping("BRIDGE", 8080)).contains("host port 8080"));
    assert!(refusal(&mapping("HOST", 31000)).contains("BRIDGE or USER"));
}

#[test]
fn a_user_network_is_named_and_a_parameter_replaces_any_network() {
    let user = || json!({"network": "USER"});
    assert!(refusal(&task(user(), json!({}))).contains("needs a name"));
    let addresses = json!([{}, {"ip_address": "10.0.0.9"}, {"ip_address": "fd00::9"}]);
    let infos = json!({"network_infos": [{"name": "mine", "ip_addresses": addresses}]});
    let described = describe(&task(user(), infos));
    let found = ["network", "ip", "ip6"].map(|name| described.get(name).unwrap());
    assert_eq!(found, ["mine", "10.0.0.9", "fd00::9"]);
    let described = describe(&task(with_parameters(&[("network", "b")]), json!({})));
    assert_eq!(all(&described, "network"), ["b"]);
}

#[test]
fn the_agents_dns_is_for_containers_with_a_network_and_without_their_own() {
    let dns = |server: &str| Dns {
        nameservers: vec![server.to_owned()],
        ..Dns::default()
    };
    let agent = ExecutorSettings {
        dns: DefaultDns {
            bridge: Some(dns("bridge")),
            named: [("a".to_owned(), dns("named"))].into(),
            user: Some(dns("user")),
        },
        ..ExecutorSettings::default()
    };
    for (network, name, parameter, expected) in [
        ("HOST", "a", "init", None),
        ("BRIDGE", "a", "init", Some("bridge")),
        ("BRIDGE", "a", "dns-search", None),
        ("USER", "a", "init", Some("named")),
        ("USER", "b", "init", Some("user")),
    ] {
        let mut docker = with_parameters(&[(parameter, "")]);
        docker["network"] = json!(network);
        let task = task(docker, json!({"network_infos": [{"name": name}]}));
        assert_eq!(describe_for(&task, &agent).get("dns"), expected);
    }
}

fn with_volume(docker: Value, mut volume: Value) -> TaskInfo {
    volume["mode"] = json!("RO");
    volume["container_path"] = json!("data");
    task(docker, json!({"volumes": [volume]}))
}

#[test]
fn each_source_of_a_volume_is_mounted() {
    let shared = json!({"path": "/srv", "mount_propagation": {"mode": "BIDIRECTIONAL"}});
    let source =
        |kind: &str, source| json!({"source": {"type": kind, kind.to_lowercase(): source}});
    let none = || json!({});
    for (docker, volume, expected, driver) in [
        (
            none(),
            json!({"host_path": "in"}),
            "/work/box/in:/sandbox/data:ro",
            None,
        ),
        (
            json!({"volume_driver": "d"}),
            json!({"host_path": "in"}),
            "in:/sandbox/data:ro",
            Some("d"),
        ),
        (
            none(),
            source("DOCKER_VOLUME", json!({"name": "in", "driver": "d"})),
            "in:/sandbox/data:ro",
            Some("d"),
        ),
        (
            none(),
            source("HOST_PATH", shared),
            "/srv:/sandbox/data:ro,rshared",
            None,
        ),
        (
            none(),
            source("SANDBOX_PATH", json!({"type": "SELF", "path": "in"})),
            "/work/box/in:/sandbox/data:ro",
            None,
        ),
    ] {
        let described = describe(&with_volume(docker, volume));
        assert_eq!(all(&described, "volume")[0], expected);
        assert_eq!(described.get("volume-driver"), driver);
    }
}

#[test]
fn fields_that_docker_lacks_are_named() {
    let secret = json!({"source": {"type": "SECRET", "secret": {}}});
    assert!(refusal(&with_volume(json!({}), secret)).contains("'source.secret'"));
    let image = json!({"image": {"type": "DOCKER"}});
    assert!(refusal(&with_volume(json!({}), image)).contains("'image'"));
}

#[test]
fn linux_settings_take_nothing_away_and_fail_no_task() {
    let linux = json!({
        "effective_capabilities": {"capabilities": ["NET_ADMIN"]},
        "bounding_capabilities": {"capabilities": ["NET_ADMIN", "SYS_ADMIN"]},
        "seccomp": {"profile_name": "strict"},
    });
    let rlimits = json!([
        {"type": "RLMT_AS"},
        {"type": "RLMT_NOFILE"},
        {"type": "RLMT_CPU", "soft": 1},
        {"type": "RLMT_STACK", "soft": 2, "hard": 1},
        {"type": "RLMT_CORE"},
    ]);
    let fields = json!({"linux_info": linux, "rlimit_info": {"rlimits": rlimits}});
    let described = describe(&task(json!({}), fields));
    assert_eq!(all(&described, "cap-add"), ["NET_ADMIN"]);
    assert_eq!(all(&described, "ulimit"), ["core=-1:-1"]);
    assert_eq!(described.get("cap-drop"), None);
    assert_eq!(described.get("security-opt"), None);
}

#[test]
fn secrets_that_docker_cannot_take_are_empty() {
    let value = |data| json!({"type": "VALUE", "value": {"data": data}});
    let reference = json!({"type": "REFERENCE", "reference": {"name": "n"}});
    for secret in [reference, value("/w=="), value("YQBi")] {
        let variables = json!({"variables": [{"name": "A", "type": "SECRET", "secret": secret}]});
        let mut task = task(json!({}), json!({}));
        task.command.as_mut().unwrap().environment = Some(from_value(&variables).unwrap());
        assert_eq!(describe(&task).variables.values["A"].as_deref(), Some(""));
    }
}

#[test]
fn the_agents_settings_stay_out_of_containers() {
    let settings = json!({"executor_variables": {"SITE": "a", "PATH": "/host", "HOME": "/host"}});
    let own = [
        ("MESOS_DOCKER_SETTINGS", settings.to_string()),
        ("MESOS_SLAVE_ID", "s".to_owned()),
        ("SITE", "a".to_owned()),
    ];
    let own: Variables = own.map(|(name, it)| (name.into(), it.into())).into();
    let agent = read_settings(&own).unwrap();
    let asked = with_parameters(&[("e", "MESOS_DOCKER_SETTINGS"), ("e", "MESOS_SLAVE_ID")]);
    let described = Description::new(&task(asked, json!({})), &setting(), &agent, &own);
    let variables = described.unwrap().variables;
    let found = [
        "MESOS_DOCKER_SETTINGS",
        "MESOS_SLAVE_ID",
        "SITE",
        "PATH",
        "HOME",
    ];
    let found = found.map(|name| variables.values.get(name).and_then(Option::as_deref));
    assert_eq!(found, [None, Some("s"), None, None, None]);

    let command = custom_executor_task(&ExecutorInfo::default(), &own).command;
    let variables = command.unwrap().environment.unwrap().variables;
    let names: Vec<_> = variables.iter().map(|it| &it.name).collect();
    assert_eq!(names, ["MESOS_SLAVE_ID", "SITE"]);
}
