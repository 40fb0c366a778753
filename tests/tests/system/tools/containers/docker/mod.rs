//! Tasks in Docker, with a real engine.

mod client;
mod registries;
mod settings;
mod volumes;

use std::fs::{self, Permissions};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use serde_json::{Value, json};
use tests::docker::DockerCluster;
use tests::http::get;
use tests::process::{Process, program};

/// Returns a task that runs a shell command in a container.
fn task(command: &str, docker: Value) -> Value {
    let mut container = json!({"type": "DOCKER", "docker": {"image": "busybox"}});
    let settings = container["docker"].as_object_mut().unwrap();
    settings.extend(docker.as_object().unwrap().clone());
    json!({
        "name": "task",
        "task_id": {"value": "task"},
        "resources": [
            {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.5}},
            {"name": "mem", "type": "SCALAR", "scalar": {"value": 64}},
            {"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": 31000, "end": 31000}]}},
        ],
        "command": {"value": command},
        "container": container,
    })
}

/// Flag of an agent that lacks Docker's client.
const NO_CLIENT: &str = "--docker=/nonexistent/docker";

/// Returns the field `parameters` for a task's `docker`.
fn parameters(pairs: &[(&str, &str)]) -> Value {
    let pairs = pairs
        .iter()
        .map(|(key, value)| json!({"key": key, "value": value}));
    json!({"parameters": pairs.collect::<Vec<_>>()})
}

/// Gives a task another ID.
fn named(id: &str, mut task: Value) -> Value {
    task["task_id"]["value"] = json!(id);
    task
}

/// Writes a shell script.
fn write_script(path: &Path, commands: &str) {
    fs::write(path, format!("#!/bin/sh\n{commands}\n")).unwrap();
    fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
}

#[test]
fn a_task_runs_in_a_container_and_is_removed() {
    let cluster = DockerCluster::start(&["--docker_remove_delay=0secs"]);
    let volume = cluster.engine.folder.path().join("volume");
    fs::create_dir(&volume).unwrap();
    fs::write(volume.join("in"), "from a volume").unwrap();
    let command =
        "cat /data/in; echo $A; echo to stderr >&2; echo written > $MESOS_SANDBOX/out; exit 3";
    let mut info = task(
        command,
        json!({"parameters": [{"key": "env", "value": "A=parameter"}]}),
    );
    info["container"]["volumes"] =
        json!([{"host_path": volume, "container_path": "/data", "mode": "RO"}]);
    info["task_id"]["value"] = json!("colon:");
    let mut running = cluster.execute("task", &info);
    running.wait_for_line("Container exited with status 3");
    assert_eq!(running.wait().code(), Some(2));
    cluster.engine.wait_for_containers(0, &["--all"]);

    assert_eq!(cluster.read("colon:", "stdout"), "from a volumeparameter\n");
    assert_eq!(cluster.read("colon:", "out"), "written\n");
    assert!(cluster.read("colon:", "stderr").contains("to stderr"));
}

#[test]
fn a_frameworks_own_executor_runs_in_a_container() {
    let cluster = DockerCluster::start(&[r#"--executor_environment_variables={"SITE":"a"}"#]);
    let executor = program("mesos-executor");
    let mut info = task("", json!({}));
    let container = info.as_object_mut().unwrap().remove("container");
    info.as_object_mut().unwrap().remove("command");
    let resources = info["resources"].clone();
    info["executor"] = json!({
        "executor_id": {"value": "own"},
        "command": {"value": executor},
        "container": container,
    });
    // The image lacks the libraries of this machine.
    let folders = [
        "/lib",
        "/lib64",
        "/usr",
        executor.parent().unwrap().to_str().unwrap(),
    ];
    let volumes =
        folders.map(|path| json!({"host_path": path, "container_path": path, "mode": "RO"}));
    info["executor"]["container"]["volumes"] = json!(volumes);
    info["executor"]["resources"] = json!([resources[1]]);
    let mut running = cluster.execute("task", &info);
    // Such an executor expects more, and says so.
    running.wait_for_line("The task has no command");
    assert_eq!(running.wait().code(), Some(2));
    let found = cluster.engine.inspect(&cluster.engine.container_of("own"));
    let variables = found["Config"]["Env"].to_string();
    assert!(
        variables.contains("SITE=a") && !variables.contains("MESOS_DOCKER"),
        "{variables}"
    );
}

#[test]
fn mistakes_are_explained() {
    let cluster = DockerCluster::start(&[]);
    let user = json!({"network": "USER"});
    let mapping = json!([{"host_port": 80, "container_port": 80}]);
    for (docker, words) in [
        (
            json!({"image": "localhost:1/missing"}),
            "cannot pull the image 'localhost:1/missing'",
        ),
        (json!({"image": "Not A Name"}), "invalid reference format"),
        (user, "needs a name in 'network_infos'"),
        (
            json!({"network": "BRIDGE", "port_mappings": mapping}),
            "host port 80",
        ),
        (
            json!({"parameters": [{"key": "colour", "value": "red"}]}),
            "unknown flag: --colour",
        ),
        (
            json!({"parameters": [{"key": "network", "value": "nowhere"}]}),
            "network nowhere not found",
        ),
    ] {
        let mut running = cluster.execute("task", &task("true", docker));
        running.wait_for_line(words);
        running.wait_for_line("TASK_FAILED");
        assert_eq!(running.wait().code(), Some(2));
    }
    let mut greedy = task("tail /dev/zero", json!({}));
    greedy["resources"][1]["scalar"]["value"] = json!(16);
    let running = cluster.execute("task", &greedy);
    running.wait_for_line("Container exceeded its memory limit of 32 MB");
}

#[test]
fn a_container_that_outlives_a_lack_of_memory_keeps_its_status() {
    let cluster = DockerCluster::start(&[]);
    for (status, words) in [(0, "TASK_FINISHED"), (3, "exited with status 3")] {
        let command = format!("tail /dev/zero; echo child=$?; exit {status}");
        cluster.run(&task(&command, json!({})), words);
        assert_eq!(cluster.read("task", "stdout"), "child=137\n");
    }
}

#[test]
fn a_check_gets_all_its_arguments_and_variables() {
    let cluster = DockerCluster::start(&[]);
    let secret = json!({"type": "VALUE", "value": {"data": "aGlkZGVu"}});
    let variables = json!([{"name": "KEY", "type": "SECRET", "secret": secret}]);
    let script = "test $KEY-$MESOS_SANDBOX = hidden-/mnt/mesos/sandbox";
    for (program, arguments, words) in [
        ("test", ["-e", "/missing"], "healthy?: false"),
        ("sh", ["-c", script], "healthy?: true"),
    ] {
        let mut info = task("sleep 1000", json!({}));
        info["health_check"] = json!({
            "type": "COMMAND", "delay_seconds": 0, "grace_period_seconds": 0,
            "command": {
                "shell": false, "value": program, "arguments": arguments,
                "environment": {"variables": variables},
            },
        });
        let mut running = cluster.execute("task", &info);
        running.wait_for_line(words);
        let container = cluster.engine.container_of("task");
        cluster.engine.docker(&["kill", &container]);
        running.wait();
    }
}

#[test]
fn a_task_with_its_own_network_is_checked_until_it_fails() {
    let cluster = DockerCluster::start(&[]);
    let serve = "mkdir /www; echo fine > /www/health; httpd -p 80 -h /www; \
                 while test -e /www/health; do sleep 0.1; done; sleep 1000";
    let mapping = json!([{"host_port": 31000, "container_port": 80}]);
    let mut info = task(
        serve,
        json!({"network": "BRIDGE", "port_mappings": mapping}),
    );
    info["health_check"] = json!({
        "type": "HTTP",
        "http": {"port": 80, "path": "/health"},
        "delay_seconds": 0, "interval_seconds": 0.1, "consecutive_failures": 2,
    });
    info["check"] = json!({
        "type": "COMMAND",
        "command": {"command": {"value": "exit 7"}},
        "delay_seconds": 0, "interval_seconds": 0.1,
    });
    let mut running = cluster.execute("task", &info);
    running.wait_for_line("healthy?: true");
    let page = get((cluster.ip(), 31000).into(), "/health").text();
    assert_eq!(page, "fine\n");
    let container = cluster.engine.docker(&["ps", "--quiet"]);
    cluster.engine.docker(&[
        "exec",
        &container,
        "sh",
        "-c",
        "echo > /www/x; busybox rm /www/health",
    ]);
    running.wait_for_line("TASK_KILLED");
    running.wait();
}

#[test]
fn a_single_command_in_docker_gets_its_input() {
    let cluster = DockerCluster::start(&[]);
    let script = "read word; echo got-$word; exit 3";
    let mut mesos = cluster.mesos();
    let (mut run, mut input) =
        Process::start_with_input(mesos.args(["run", "--image=busybox", script]));
    input.write_all(b"input\n").unwrap();
    assert_eq!(run.wait().code(), Some(3), "{}", run.printed());
    run.wait_for_line("got-input");
    assert_ne!(cluster.engine.container_of("command-1.1"), "");
}

#[test]
fn a_task_outlives_its_agent_and_dies_with_its_executor() {
    let mut cluster = DockerCluster::start(&[]);
    let command = "until test -e $MESOS_SANDBOX/end; do sleep 0.1; done; echo done";
    let mut running = cluster.execute("task", &task(command, json!({})));
    running.wait_for_line("TASK_RUNNING");
    let container = cluster.engine.docker(&["ps", "--quiet"]);
    cluster.agent.kill();
    cluster.restart_agent();
    assert_eq!(cluster.engine.docker(&["ps", "--quiet"]), container);
    cluster
        .engine
        .docker(&["exec", &container, "touch", "/mnt/mesos/sandbox/end"]);
    running.wait_for_line("TASK_FINISHED");
    running.wait();

    // Nobody watches over the container while both are away.
    let orphan = cluster.execute("task", &task("sleep 1000", json!({})));
    orphan.wait_for_line("TASK_RUNNING");
    cluster.agent.kill();
    let state = format!(
        "--work_dir={}",
        cluster.engine.folder.path().join("agent").display()
    );
    let killed = std::process::Command::new("pkill")
        .args(["-9", "-f", "--", &state])
        .status();
    assert!(killed.unwrap().success());
    cluster.restart_agent();
    cluster.engine.wait_for_containers(0, &[]);
}

#[test]
fn an_engine_that_hangs_holds_nobody_up() {
    let cluster = DockerCluster::start(&[]);
    cluster.engine.pause();
    let waiting = cluster.execute("task", &task("true", json!({})));
    waiting.wait_for_line("TASK_STARTING");
    let plain = json!({
        "name": "plain",
        "task_id": {"value": "plain"},
        "resources": [
            {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.5}},
            {"name": "mem", "type": "SCALAR", "scalar": {"value": 64}},
        ],
        "command": {"value": "true"},
    });
    let mut running = cluster.execute("task", &plain);
    running.wait_for_line("TASK_FINISHED");
    assert!(running.wait().success());
    cluster.engine.resume();
    waiting.wait_for_line("TASK_FINISHED");
}
