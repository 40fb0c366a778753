//! Roles, quota, reservations and maintenance, as an operator uses them: through `mesos`.

mod access;
mod drain;
mod frameworks;
mod maintenance;
mod quota;
mod reservations;

use std::process::Command;

use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::http::{self, Answer};
use tests::process::{Process, program};
use tests::scheduler::{Scheduler, framework_info};

/// Flags of the agent in [`start`].
const NODE1: [&str; 2] = ["--hostname=node1", "--resources=cpus:4;mem:4096;disk:4096"];

/// Starts a master with the agent `node1`.
fn start() -> Cluster {
    let mut cluster = Cluster::master(&[]);
    cluster.add_agent(&NODE1);
    cluster
}

/// Returns the command `mesos` with the words of `line` as its arguments.
fn command(cluster: &Cluster, line: &str) -> Command {
    let mut command = Command::new(program("mesos"));
    command.args(line.split(' '));
    command.env("MESOS_MASTER", cluster.address.to_string());
    command
}

/// Runs a command, and returns its exit status and its output with single spaces.
fn run(command: &mut Command) -> (Option<i32>, String) {
    let mut process = Process::start(command);
    let code = process.wait().code();
    let words = |line: &str| Vec::from_iter(line.split_whitespace()).join(" ");
    (
        code,
        Vec::from_iter(process.printed().lines().map(words)).join("\n"),
    )
}

/// Runs `mesos`, which must succeed, and returns its output.
#[track_caller]
fn mesos(cluster: &Cluster, line: &str) -> String {
    let (code, printed) = run(&mut command(cluster, line));
    assert_eq!(code, Some(0), "mesos {line}: {printed}");
    printed
}

/// Asserts that `mesos` succeeds and prints these words.
#[track_caller]
fn assert_prints(cluster: &Cluster, line: &str, words: &str) {
    let printed = mesos(cluster, line);
    assert!(printed.contains(words), "mesos {line}: {printed}");
}

/// Asserts that each command line fails with a message that has these words.
#[track_caller]
fn assert_refused(cluster: &Cluster, cases: &[(&str, &str)]) {
    for (line, words) in cases {
        let (code, printed) = run(&mut command(cluster, line));
        let is_refused = matches!(code, Some(1 | 2)) && printed.contains(words);
        assert!(is_refused, "mesos {line}: {code:?}, {printed}");
    }
}

/// Makes a call of the operator API.
fn call(cluster: &Cluster, kind: &str, arguments: Value) -> Answer {
    let call = json!({"type": kind, kind.to_lowercase(): arguments});
    http::post(cluster.address, "/api/v1", &call)
}

/// Subscribes a framework that has the name of its role.
fn subscribe(cluster: &Cluster, role: &str) -> Scheduler {
    let mut info = framework_info(role);
    info["role"] = role.into();
    Scheduler::subscribe(cluster.address, &info)
}

/// Returns the number of CPUs in an offer.
fn cpus(offer: &Value) -> f64 {
    let resources = offer["resources"].as_array().unwrap().iter();
    let cpus = resources.filter(|it| it["name"] == "cpus");
    cpus.map(|it| it["scalar"]["value"].as_f64().unwrap()).sum()
}

/// Starts `mesos execute` for a task that keeps running.
fn execute(cluster: &Cluster, flags: &str) -> Process {
    let mut command = command(cluster, &format!("execute --checkpoint {flags}"));
    Process::start(command.arg("--command=exec sleep 600"))
}

/// Restarts the master, and waits until the only agent has returned.
fn restart_master(cluster: &mut Cluster) {
    cluster.restart_master();
    cluster.wait_for_metric("master/slaves_connected", |count| count == 1.0);
}
