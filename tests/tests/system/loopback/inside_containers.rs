//! Commands beside running tasks, and tasks that share an executor.

use std::io::Write as _;
use std::process::Command;

use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::http::post;
use tests::process::{Process, program};

/// Creates a command of `mesos` for the master at an address.
pub(crate) fn mesos(master: impl ToString, words: &[&str]) -> Command {
    let mut command = Command::new(program("mesos"));
    command
        .arg(format!("--master={}", master.to_string()))
        .args(words);
    command
}

fn resources(mem: u32) -> Value {
    json!([
        {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.2}},
        {"name": "mem", "type": "SCALAR", "scalar": {"value": mem}},
        {"name": "disk", "type": "SCALAR", "scalar": {"value": 32}},
    ])
}

pub(crate) fn task(id: &str, command: &str) -> Value {
    json!({
        "name": id,
        "task_id": {"value": id},
        "resources": resources(32),
        "command": {"value": command},
    })
}

pub(crate) fn execute(cluster: &Cluster, flag: &str, info: &Value) -> Process {
    let mut command = Command::new(program("mesos-execute"));
    command
        .arg(format!("--master={}", cluster.address))
        .arg("--checkpoint");
    Process::start(command.arg(format!("--{flag}={info}")))
}

#[test]
fn a_command_runs_beside_a_task() {
    let cluster = Cluster::start();
    // `attach` shows only the output after it has connected.
    let command = "echo started; while sleep 0.1; do test -e end && echo more; done";
    let running = execute(&cluster, "task", &task("web", command));
    running.wait_for_line("TASK_RUNNING");

    let (mut shell, mut input) =
        Process::start_with_input(&mut mesos(cluster.address, &["exec", "web"]));
    let attached = Process::start(&mut mesos(cluster.address, &["attach", "web"]));
    // It is in the task's sandbox, with the task's variables.
    writeln!(
        input,
        "cat stdout; test -n \"$MESOS_SANDBOX\" && echo to stderr >&2; touch end"
    )
    .unwrap();
    shell.wait_for_line("started");
    shell.wait_for_line("to stderr");
    attached.wait_for_line("more");
    drop(input);
    assert!(shell.wait().success());

    let mut failing = Process::start(&mut mesos(
        cluster.address,
        &["exec", "web", "sh", "-c", "exit 7"],
    ));
    assert_eq!(failing.wait().code(), Some(7));
    let mut missing = Process::start(&mut mesos(
        cluster.address,
        &["exec", "web", "no-such-program"],
    ));
    missing.wait_for_line("no-such-program");
    assert_eq!(missing.wait().code(), Some(1));
}

#[test]
fn a_command_ends_with_its_client_and_its_task() {
    let cluster = Cluster::start();
    let running = execute(&cluster, "task", &task("web", "echo $$ > pid; sleep 1000"));
    running.wait_for_line("TASK_RUNNING");
    let loops = "echo pid $$; while :; do sleep 0.1; done";
    let pid = |client: &Process| {
        let line = client.wait_for_line("pid ");
        line.strip_prefix("pid ").unwrap().parse().unwrap()
    };
    let client = Process::start(&mut mesos(
        cluster.address,
        &["exec", "web", "sh", "-c", loops],
    ));
    let first = pid(&client);
    drop(client);
    tests::process::wait_for_end(first);

    let mut client = Process::start(&mut mesos(
        cluster.address,
        &["exec", "web", "sh", "-c", loops],
    ));
    let second = pid(&client);
    let killed = mesos(cluster.address, &["kill", "web"]).status();
    assert!(killed.unwrap().success());
    tests::process::wait_for_end(second);
    client.wait();
}

/// Returns an executor for task groups.
fn group(tasks: Value) -> Value {
    json!({"tasks": tasks})
}

#[test]
fn the_tasks_of_a_group_live_and_die_together() {
    let cluster = Cluster::start();
    let write =
        "echo shared > all/new; mv all/new all/text; until test -e all/end; do sleep 0.1; done";
    let read = "until test -e all/text; do sleep 0.1; done; cat all/text; touch all/end";
    let mut tasks = [task("a", write), task("b", read)];
    for task in &mut tasks {
        let source =
            json!({"type": "SANDBOX_PATH", "sandbox_path": {"type": "PARENT", "path": "all"}});
        let volumes = json!([{"container_path": "all", "mode": "RW", "source": source}]);
        task["container"] = json!({"type": "MESOS", "volumes": volumes});
    }
    let tasks = group(json!(tasks));
    let mut running = execute(&cluster, "task_group", &tasks);
    running.wait_for_lines(2, &["TASK_FINISHED"]);
    assert!(running.wait().success());
    let logs = mesos(cluster.address, &["logs", "b"]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&logs.stdout), "shared\n");

    let tasks = group(json!([task("c", "sleep 1000"), task("d", "exit 1")]));
    let mut running = execute(&cluster, "task_group", &tasks);
    running.wait_for_line("TASK_KILLED for task 'c'");
    running.wait_for_line("TASK_FAILED for task 'd'");
    assert!(!running.wait().success());
}

#[test]
fn containers_nest_in_that_of_a_task() {
    let cluster = Cluster::start();
    let running = execute(&cluster, "task", &task("web", "echo hi; sleep 1000"));
    running.wait_for_line("TASK_RUNNING");
    let agent = cluster.agents[0].1;
    let containers = tests::http::get(agent, "/containers").json();
    let parent = containers[0]["container_id"].as_str().unwrap().to_owned();
    let id = json!({"value": "inner", "parent": {"value": parent}});
    let call = |kind: &str, fields: Value| {
        let mut call = json!({"type": kind.to_uppercase(), kind: {"container_id": id}});
        call[kind]
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        post(agent, "/api/v1", &call)
    };
    let launch = json!({"command": {"value": "echo inner; exit 3"}});
    assert_eq!(call("launch_container", launch.clone()).status, 200);
    let ended = call("wait_container", json!({})).json();
    assert_eq!(ended["wait_container"]["exit_status"], 3 << 8);
    assert_eq!(call("launch_container", launch).status, 202);
    assert_eq!(call("remove_container", json!({})).status, 200);
    let task = json!({"value": parent});
    let log =
        json!({"type": "READ_LOG", "read_log": {"source": "CONTAINER", "container_id": task}});
    let log = post(agent, "/api/v1", &log).json();
    assert_eq!(log["read_log"]["stdout"]["data"], "aGkK");
    let limit = |megabytes| {
        let call = json!({"container_id": task, "memory_limit": {"value": megabytes}});
        let call =
            json!({"type": "UPDATE_CONTAINER_MEMORY_LIMIT", "update_container_memory_limit": call});
        post(agent, "/api/v1", &call).status
    };
    // This agent enforces no limits.
    assert_eq!((limit(100), limit(0)), (409, 400));
    let stranger = json!({"type": "WAIT_CONTAINER", "wait_container": {
        "container_id": {"value": "other", "parent": {"value": "nobody"}},
    }});
    assert_eq!(post(agent, "/api/v1", &stranger).status, 404);
}

#[test]
fn a_task_of_a_group_is_found_in_its_folder() {
    let cluster = Cluster::start();
    let mut task = task(
        "a",
        "touch healthy; while true; do echo tick; sleep 0.1; done",
    );
    task["command"]["environment"] = json!({"variables": [{"name": "WORD", "value": "own"}]});
    task["health_check"] = json!({
        "type": "COMMAND",
        "command": {"value": "test -e healthy"},
        "delay_seconds": 0, "interval_seconds": 0.1, "grace_period_seconds": 0,
    });
    let mut running = execute(&cluster, "task_group", &group(json!([task])));
    running.wait_for_line("healthy?: true");
    let mut attached = Process::start(&mut mesos(cluster.address, &["attach", "a"]));
    attached.wait_for_line("tick");
    let words = ["exec", "a", "sh", "-c", "echo $WORD; ls; rm healthy"];
    let shown = mesos(cluster.address, &words).output().unwrap();
    let shown = String::from_utf8_lossy(&shown.stdout).into_owned();
    assert_eq!(shown, "own\nhealthy\nstderr\nstdout\n");
    running.wait_for_line("because it was unhealthy: the command exited with status 1");
    running.wait();
    attached.wait();
}
