//! The ways in which the commands of tasks are started and ended.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};

use super::framework::{Framework, health_check};

fn write_script(framework: &Framework, name: &str, mode: u32, text: &str) -> String {
    let path = framework.path(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, text).unwrap();
    fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
    path.display().to_string()
}

#[test]
fn programs_are_found_and_run_as_by_execvp() {
    let mut framework = Framework::start();
    let script = write_script(&framework, "bin/tool", 0o755, "echo \"$2\" > \"$1\"\n");
    write_script(&framework, "closed/tool", 0o644, "exit 1\n");
    write_script(&framework, "closed/other", 0o644, "exit 1\n");
    fs::create_dir_all(framework.path("folders/tool")).unwrap();
    let folders = ["missing", "folders", "closed", "bin/tool", "bin"];
    let path = folders
        .map(|it| framework.path(it).display().to_string())
        .join(":");
    // The program writes `a b` to a file with the name of its case.
    let command = |program: &str, case: &str| {
        json!({
            "shell": false, "value": program, "arguments": ["name", framework.path(case), "a b"],
            "environment": {"variables": [{"name": "PATH", "value": path}]},
        })
    };
    let task = |program: &str, id: &str| {
        let mut task = framework.task(id, "");
        task["command"] = command(program, id);
        task
    };
    let mut checked = framework.task("checked", "sleep 1000");
    checked["health_check"] = health_check(command("tool", "check"));
    let mut custom = task("tool", "custom");
    custom["executor"] = framework.executor("e");
    custom["executor"]["command"] = custom["command"].take();
    let mut fetched = task("tool", "fetched");
    fetched["command"]["environment"] = Value::Null;
    fetched["command"]["uris"] = json!([{"value": script, "executable": true}]);
    let mut bare = framework.task("bare", "");
    bare["command"] = json!({"shell": false, "value": "true"});
    let single = [
        task(&script, "path"),
        task("tool", "name"),
        task("other", "denied"),
        checked,
        custom,
        bare,
    ];
    framework.launch(&single, &[&[task(&script, "member"), fetched]]);
    for id in ["path", "name", "bare", "member", "fetched"] {
        framework.end(id, "TASK_FINISHED");
    }
    framework.assert_healthy("checked");
    for case in ["path", "name", "check", "custom", "member", "fetched"] {
        assert_eq!(framework.wait_for_file(case), "a b\n");
    }
    let message = framework.end("denied", "TASK_FAILED");
    assert!(message.contains("'other': Permission denied"), "{message}");
}

#[test]
fn all_processes_of_a_task_have_its_grace_period() {
    let mut framework = Framework::start();
    // It saves its work only when the shell that has started it is gone.
    let text = "trap 'while kill -0 $2; do sleep 0.05; done; sleep 0.2; echo saved > $1.saved; exit' TERM\n\
                echo ready > $1.ready; while :; do sleep 0.05; done\n";
    let server = write_script(&framework, "server", 0o755, text);
    let task = |id: &str, wrapper: &str, seconds: f64| {
        let command = format!(
            "{wrapper} sh {server} {} $$; echo ended",
            framework.path(id).display()
        );
        let mut task = framework.task(id, &command);
        task["kill_policy"] = json!({"grace_period": {"nanoseconds": (seconds * 1e9) as i64}});
        task
    };
    let deaf = |id: &str| {
        let mut task = task(id, "", 0.1);
        let ready = framework.path(&format!("{id}.ready")).display().to_string();
        task["command"]["value"] = json!(format!(
            "sh -c \"trap '' TERM; echo > {ready}; sleep 1000\"; echo ended"
        ));
        task
    };
    let hidden = "setsid --wait env -u MESOS_CONTAINER_ID";
    let single = [task("single", "", 1000.0), deaf("deaf")];
    let group = [
        task("first", "", 1000.0),
        task("hidden", hidden, 1000.0),
        deaf("deaf-member"),
    ];
    framework.launch(&single, &[&group]);
    for id in ["single", "deaf", "first", "hidden", "deaf-member"] {
        framework.wait_for_file(&format!("{id}.ready"));
    }
    for id in ["single", "deaf", "first"] {
        framework.kill(id);
    }
    for id in ["single", "first", "hidden"] {
        framework.end(id, "TASK_KILLED");
        assert!(framework.path(&format!("{id}.saved")).exists(), "{id}");
    }
    framework.end("deaf", "TASK_KILLED");
    framework.end("deaf-member", "TASK_KILLED");
}

#[test]
fn a_task_that_needs_a_missing_feature_fails_with_its_field() {
    let mut framework = Framework::start();
    let container = |field: &str, value: Value| json!({"type": "MESOS", field: value});
    let task = |field: &str, value: Value| {
        let mut task = framework.task(field, "true");
        task["container"] = container(field, value);
        task
    };
    let tasks = [task("network_infos", json!([{"name": "overlay"}]))];
    let volumes = json!([{"container_path": "/mnt", "host_path": "/tmp", "mode": "RW"}]);
    framework.launch(&tasks, &[&[task("volumes", volumes)]]);
    for (id, field) in [
        ("network_infos", "--network_cni_config_dir"),
        ("volumes", "volume/host_path"),
    ] {
        let message = framework.end(id, "TASK_FAILED");
        assert!(message.contains(field), "{message}");
    }
}

#[test]
fn tasks_with_fields_that_apache_mesos_ignores_run_with_one_warning_for_each() {
    let mut framework = Framework::start();
    let mappings = json!([{"host_port": 31000, "container_port": 8888}]);
    let container = json!({
        "type": "MESOS",
        "hostname": "web",
        "tty_info": {},
        "docker": {"image": "busybox"},
        "network_infos": [{"port_mappings": mappings}],
        "linux_info": {"ipc_mode": "PRIVATE", "shm_size": 8},
    });
    let task = |id: &str, command: &str| {
        let mut task = framework.task(id, command);
        task["container"] = container.clone();
        task
    };
    let mut with_volume = task("volume", "true");
    with_volume["container"]["volumes"] =
        json!([{"container_path": "/tmp", "host_path": "tmp", "mode": "RW"}]);
    let mut member = task("member", "true");
    member["container"]["network_infos"] = json!([{"name": "overlay"}]);
    let tasks = [with_volume, task("parent", "sleep 1000")];
    framework.launch(&tasks, &[&[member]]);
    // Unlike in Apache Mesos, no task runs without its volume.
    let refused = framework.end("volume", "TASK_FAILED");
    assert!(refused.contains("volume/sandbox_path"), "{refused}");
    framework.end("member", "TASK_FINISHED");
    let running = framework.status("parent", |it| it["state"] == "TASK_RUNNING");
    let (agent, address) = &framework.cluster.agents[0];
    agent.wait_for_line("Ignoring 'container.network_infos.name'");
    for field in ["hostname", "tty_info", "docker", "linux_info.ipc_mode"] {
        let warning = format!("Ignoring 'container.{field}'");
        assert_eq!(agent.printed().matches(&warning).count(), 1, "{field}");
    }
    let nested = json!({
        "container_id": {"value": "inner", "parent": running["container_status"]["container_id"]},
        "command": {"value": "true"},
        "container": container,
    });
    let call = json!({"type": "LAUNCH_CONTAINER", "launch_container": nested});
    assert_eq!(tests::http::post(*address, "/api/v1", &call).status, 200);
}
