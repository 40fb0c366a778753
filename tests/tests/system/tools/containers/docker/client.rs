//! Our containers are those that Docker's client creates from the same options.

use std::fs;

use serde_json::{Value, json};
use tests::docker::DockerCluster;

use super::{NO_CLIENT, named, parameters, task, write_script};

/// Parameters that work without the client.
const COMMON: &[(&str, &str)] = &[
    ("add-host", "db:10.0.0.9"),
    ("cap-add", "CAP_NET_ADMIN"),
    ("device", "/dev/null:r"),
    ("dns", "127.0.0.1"),
    ("env", "A=b=c"),
    ("group-add", "7"),
    ("hostname", "web"),
    ("label", "tier=a b,c"),
    ("log-opt", "max-size=1m"),
    ("memory-swap", "-1"),
    ("publish", "31000:80"),
    ("read-only", "true"),
    ("shm-size", "8m"),
    ("stop-signal", "SIGQUIT"),
    ("sysctl", "net.ipv4.ip_forward=1"),
    ("tmpfs", "/run:size=1m"),
    ("ulimit", "nofile=100:200"),
    ("user", "7:7"),
    ("volume", "named:/named:ro"),
    ("workdir", "/bin"),
];

/// Parameters and forms of values that only the client knows.
const OTHERS: &[(&str, &str)] = &[
    ("cpus", "0.25"),
    ("device-cgroup-rule", "c 42:* rmw"),
    ("expose", "90-92/udp"),
    ("health-cmd", "test -e '/a b'"),
    ("health-interval", "1m30s"),
    ("memory", "0.25GB"),
    ("mount", "type=tmpfs,dst=/scratch,tmpfs-size=1m"),
    ("oom-score-adj", "0x10"),
    ("privileged", "0"),
    ("publish", "127.0.0.1:31001-31002:81-82"),
    ("publish-all", "True"),
    ("restart", "on-failure:3"),
    ("security-opt", "systempaths=unconfined"),
    ("stop-timeout", "5"),
    ("ulimit", "core=0"),
    ("volume", "/anonymous"),
];

/// Runs a task with these parameters, and compares its container with one from `docker create`.
fn compare(cluster: &DockerCluster, pairs: &[(&str, &str)]) {
    let mut docker = parameters(pairs);
    docker["network"] = json!("BRIDGE");
    cluster.run(&task("true", docker), "TASK_FINISHED");
    let engine = &cluster.engine;
    let ours = engine.inspect(&engine.container_of("task"));
    let name = ours["Name"].as_str().unwrap().trim_start_matches('/');
    let (sandbox, work_dir) = (cluster.sandbox("task"), engine.folder.path().join("agent"));
    let mut words = vec![
        "create".to_owned(),
        "--cpu-shares=512".to_owned(),
        "--memory=64m".to_owned(),
        "--env=MESOS_ALLOCATION_ROLE=*".to_owned(),
        format!("--env=MESOS_CONTAINER_NAME={name}"),
        "--env=MESOS_SANDBOX=/mnt/mesos/sandbox".to_owned(),
        format!("--volume={}:/mnt/mesos/sandbox:rw", sandbox.display()),
        "--net=bridge".to_owned(),
        "--entrypoint=/bin/sh".to_owned(),
        format!("--label=org.apache.mesos.agent={}", work_dir.display()),
        "--label=org.apache.mesos.task=task".to_owned(),
    ];
    words.extend(pairs.iter().map(|(key, value)| format!("--{key}={value}")));
    words.extend(["busybox", "-c", "true"].map(str::to_owned));
    let id = engine.docker(&words.iter().map(String::as_str).collect::<Vec<_>>());
    // The engine fills in some defaults at the start.
    engine.docker(&["start", "--attach", &id]);
    let theirs = engine.inspect(&id);
    for part in ["Config", "HostConfig"] {
        let [ours, theirs] = [&ours, &theirs].map(|it| settings(&it[part]));
        assert_eq!(ours, theirs, "{part}");
    }
}

/// Returns the fields that are set, with their lists sorted.
fn settings(part: &Value) -> Vec<(String, Value)> {
    let unset = [json!(null), json!([]), json!({}), json!(""), json!(false)];
    let no_restart = json!({"Name": "no", "MaximumRetryCount": 0});
    let unnamed = json!({"Name": "", "MaximumRetryCount": 0});
    let mut fields = part.as_object().unwrap().clone();
    fields.retain(|_, it| !unset.contains(it) && *it != no_restart && *it != unnamed);
    for list in ["Binds", "Env", "Ulimits"] {
        if let Some(Value::Array(items)) = fields.get_mut(list) {
            items.sort_by_key(Value::to_string);
        }
    }
    fields.into_iter().collect()
}

#[test]
fn with_the_client_every_parameter_works() {
    let cluster = DockerCluster::start(&[]);
    let file = cluster.engine.folder.path().join("settings");
    fs::write(&file, "# Settings\nGREETING=hello\n").unwrap();
    let file = file.to_str().unwrap();
    let files = [("env-file", file), ("label-file", file)];
    compare(&cluster, &[COMMON, OTHERS, &files].concat());
}

#[test]
fn without_the_client_the_common_parameters_work() {
    let cluster = DockerCluster::start(&[NO_CLIENT]);
    cluster
        .agent
        .wait_for_line("Docker's client '/nonexistent/docker' is missing");
    compare(&cluster, COMMON);
    let info = task("true", parameters(&[("expose", "80")]));
    cluster.run(&info, "'expose' with the value '80' needs Docker's client");
}

#[test]
fn options_that_change_a_containers_life_keep_its_output_and_status() {
    let cluster = DockerCluster::start(&[]);
    for (key, value) in [
        ("rm", ""),
        ("restart", "always"),
        ("interactive", "true"),
        ("detach", "true"),
        ("pull", "never"),
    ] {
        let info = task("cat; echo out; exit 3", parameters(&[(key, value)]));
        cluster.run(&named(key, info), "Container exited with status 3");
        assert_eq!(cluster.read(key, "stdout"), "out\n", "{key}");
    }
    cluster.engine.wait_for_containers(0, &[]);
    assert_eq!(cluster.engine.container_of("rm"), "");
}

#[test]
fn variables_arrive_whole_and_are_not_arguments_of_the_client() {
    let folder = tempfile::tempdir().unwrap();
    let (client, log) = (folder.path().join("client"), folder.path().join("log"));
    let commands = format!("echo \"$@\" >> {}; exec docker \"$@\"", log.display());
    write_script(&client, &commands);
    let cluster = DockerCluster::start(&[&format!("--docker={}", client.display())]);
    let secret = |data| json!({"type": "VALUE", "value": {"data": data}});
    let long = "hidden".repeat(12_000);
    let command = r#"echo "$LINE|$LINES|$DOCKER_HOST|${#LONG}|$PARAMETER""#;
    let mut info = task(command, parameters(&[("env", "PARAMETER=hidden")]));
    info["command"]["environment"]["variables"] = json!([
        {"name": "LINE", "type": "SECRET", "secret": secret("aGlkZGVu")},
        {"name": "LINES", "type": "SECRET", "secret": secret("aGlkZGVuCmtleQ==")},
        {"name": "DOCKER_HOST", "value": " 'hidden' # "},
        {"name": "LONG", "value": long},
    ]);
    cluster.run(&info, "TASK_FINISHED");
    let expected = "hidden|hidden\nkey| 'hidden' # |72000|hidden\n";
    assert_eq!(cluster.read("task", "stdout"), expected);
    let arguments = fs::read_to_string(log).unwrap();
    assert!(
        arguments.contains(" create ") && !arguments.contains("hidden"),
        "{arguments}"
    );
}
