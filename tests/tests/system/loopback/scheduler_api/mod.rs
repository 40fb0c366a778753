//! `mesos-scheduler` as users meet it: commands, routes and pages, and published clients.

pub(crate) mod backup;
mod batches;
mod commands;
pub(crate) mod compose_files;
pub(crate) mod docker_rules;
pub(crate) mod drains;
mod files;
mod forwarded_master;
mod group_volumes;
mod groups;
mod guesses;
mod imports;
mod leaks;
mod mistakes;
mod names;
mod old_output;
mod order;
mod ordered_output;
pub(crate) mod pages;
mod pods;
mod routes;
mod sharing;
mod teams;
mod uploads;
mod verbs;
mod volume_moves;
pub(crate) mod volumes;

use std::io::Write as _;
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::time::Instant;

use serde_json::Value;
use tests::cluster::Cluster;
use tests::http::{self, Answer};
use tests::process::{EVENT_TIMEOUT, Process, may_retry, program};

/// Settings that make rollouts quick.
pub(crate) const QUICK: &str =
    "rollout: {min_uptime: 300ms, handover: 0}\nbackoff: {initial: 50ms}";

/// A cluster with one agent and a scheduler.
pub(crate) struct ServiceCluster {
    pub(crate) scheduler: Process,
    pub(crate) address: SocketAddr,
    pub(crate) cluster: Cluster,
}

/// Asks until `condition` holds.
pub(crate) fn eventually(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + EVENT_TIMEOUT;
    while !condition() {
        assert!(may_retry(deadline), "timed out: {what}");
    }
}

/// Waits until a scheduler has subscribed, and returns its address.
pub(crate) fn subscribed(scheduler: &Process) -> SocketAddr {
    let address = tests::cluster::address(scheduler);
    eventually("the scheduler subscribes", || {
        let answer = http::get(address, "/v2/info");
        answer.status == 200 && answer.json()["frameworkId"].is_string()
    });
    address
}

/// Starts a scheduler that keeps its state in the cluster's folder `name`.
pub(crate) fn start_scheduler(cluster: &Cluster, name: &str, flags: &[&str]) -> Process {
    let work_dir = cluster.folder.path().join(name);
    Process::start(
        Command::new(program("mesos-scheduler"))
            .args(["--ip=127.0.0.1", "--hostname=127.0.0.1", "--port=0"])
            .arg(format!("--master={}", cluster.address))
            .arg(format!("--work_dir={}", work_dir.display()))
            .args(flags),
    )
}

/// Returns the command `mesos` for the cluster of this master.
pub(crate) fn mesos_at(master: SocketAddr) -> Command {
    let mut command = Command::new(program("mesos"));
    command.env("MESOS_MASTER", master.to_string());
    command
}

/// Runs a `mesos` command, checks its exit status, and returns its output and errors.
pub(crate) fn run(mesos: &mut Command, status: i32, arguments: &str, input: &str) -> String {
    let mut child = mesos
        .args(arguments.split(' '))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    child
        .stdin
        .take()
        .unwrap()
        .write_all(input.as_bytes())
        .unwrap();
    let output = child.wait_with_output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(
        output.status.code(),
        Some(status),
        "mesos {arguments}:\n{text}"
    );
    text
}

impl ServiceCluster {
    /// Starts a site whose tasks get the hundred ports from `first_port`. Tests run at the same time,
    /// so each has its own.
    pub(crate) fn start(first_port: u16) -> Self {
        Self::with_agent_flags(first_port, &[])
    }

    pub(crate) fn with_agent_flags(first_port: u16, flags: &[&str]) -> Self {
        let mut cluster = Cluster::master(&["--allocation_interval=50ms"]);
        let ports = format!("ports:[{first_port}-{}]", first_port + 99);
        let resources = format!("--resources=cpus:8;mem:4096;disk:1000;{ports}");
        cluster.add_agent(&[&[&resources, "--hostname=127.0.0.1"], flags].concat());
        let scheduler = start_scheduler(&cluster, "scheduler", &[]);
        let address = subscribed(&scheduler);
        Self {
            scheduler,
            address,
            cluster,
        }
    }

    pub(crate) fn call(&self, method: &str, path: &str, body: &Value) -> Answer {
        let headers = [("Content-Type", "application/json")];
        http::call(
            self.address,
            method,
            path,
            &headers,
            body.to_string().as_bytes(),
        )
    }

    pub(crate) fn get(&self, path: &str) -> Value {
        let answer = http::get(self.address, path);
        assert_eq!(answer.status, 200, "{path}: {}", answer.text());
        answer.json()
    }

    pub(crate) fn wait_for_deployments(&self) {
        eventually("all deployments end", || {
            self.get("/v2/deployments")[0].is_null()
        });
    }

    /// Runs `mesos`, checks its exit status, and returns its output and errors.
    pub(crate) fn mesos(&self, status: i32, arguments: &str, input: &str) -> String {
        run(
            &mut mesos_at(self.cluster.address),
            status,
            arguments,
            input,
        )
    }

    pub(crate) fn deploy(&self, status: i32, definition: &str) -> String {
        self.mesos(status, "deploy --timeout=60 -", definition)
    }
}

#[track_caller]
pub(crate) fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "'{part}' is not in:\n{text}");
}
