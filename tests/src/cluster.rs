//! Starts clusters of real daemons.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use serde_json::Value;
use tempfile::TempDir;

use crate::agent::Agent;
use crate::http;
use crate::process::{EVENT_TIMEOUT, Process, may_retry, program};

/// A master and its agents, with their files in a temporary folder. Dropping it kills them.
pub struct Cluster {
    /// The process of the master.
    pub master: Process,
    /// Address on which the master listens.
    pub address: SocketAddr,
    /// Agents with the addresses on which they listen.
    pub agents: Vec<(Agent, SocketAddr)>,
    /// Folder with the files of all daemons.
    pub folder: TempDir,
    flags: Vec<String>,
}

/// Returns the address that a daemon logs when it starts to listen.
pub fn address(process: &Process) -> SocketAddr {
    let line = process.wait_for_line("listening at http");
    let text = line.split("://").nth(1).unwrap();
    text.trim_end_matches('/').parse().unwrap()
}

/// Starts a master. If `wrapper` is not empty, it is a command that runs the master.
fn start_master(
    wrapper: &[&str],
    folder: &TempDir,
    port: u16,
    flags: &[String],
) -> (Process, SocketAddr) {
    let mut command = match wrapper {
        [] => Command::new(program("mesos-master")),
        [wrapper, arguments @ ..] => {
            let mut command = Command::new(wrapper);
            command.args(arguments).arg(program("mesos-master"));
            command
        }
    };
    command
        .arg("--ip=127.0.0.1")
        .arg(format!("--port={port}"))
        .arg(format!(
            "--work_dir={}",
            folder.path().join("master").display()
        ))
        .args(flags);
    let master = Process::start(&mut command);
    let at = address(&master);
    master.wait_for_line("elected: the registry is recovered");
    (master, at)
}

/// Writes a file with the credentials of a principal.
pub fn write_credentials(path: &Path, principal: &str, secret: &str) {
    fs::write(path, format!("{principal} {secret}\n")).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}

/// Starts an agent for the master at `master`, which may not run yet. Port 0 is any free port.
pub fn spawn_agent(master: SocketAddr, port: u16, work_dir: &Path, flags: &[&str]) -> Agent {
    let mut command = Command::new(program("mesos-agent"));
    command
        .arg("--ip=127.0.0.1")
        .arg(format!("--port={port}"))
        .arg(format!("--master={master}"))
        .arg("--registration_backoff_factor=10ms")
        .args(flags);
    Agent::start(&mut command, work_dir)
}

/// Starts an agent for the master at `master` and waits for its registration. Returns the address
/// on which it listens.
pub fn start_agent(master: SocketAddr, work_dir: &Path, flags: &[&str]) -> (Agent, SocketAddr) {
    let agent = spawn_agent(master, 0, work_dir, flags);
    let at = address(&agent);
    agent.wait_for_line("Registered with master");
    (agent, at)
}

/// Returns the paths of all endpoints of a daemon.
pub fn endpoints(daemon: SocketAddr, headers: &[(&str, &str)]) -> Vec<String> {
    let help = http::call(daemon, "GET", "/help?format=json", headers, b"").json();
    let processes = help["processes"].as_array().unwrap().iter();
    let endpoints = processes.flat_map(|process| {
        let id = process["id"].as_str().unwrap();
        let endpoints = process["endpoints"].as_array().unwrap().iter();
        endpoints.map(move |endpoint| format!("/{id}{}", endpoint["name"].as_str().unwrap()))
    });
    endpoints
        .map(|path| path.trim_end_matches('/').to_owned())
        .collect()
}

/// Returns the value of a metric of a daemon.
pub fn metric(daemon: SocketAddr, name: &str) -> f64 {
    let metrics = http::get(daemon, "/metrics/snapshot").json();
    metrics[name]
        .as_f64()
        .unwrap_or_else(|| panic!("no metric {name}"))
}

/// Waits until a metric of a daemon has a wanted value.
pub fn wait_for_metric(daemon: SocketAddr, name: &str, wanted: impl Fn(f64) -> bool) {
    let deadline = Instant::now() + EVENT_TIMEOUT;
    loop {
        let value = metric(daemon, name);
        if wanted(value) {
            return;
        }
        assert!(may_retry(deadline), "{name} stays at {value}");
    }
}

impl Cluster {
    /// Starts a master without agents. `flags` are added to those that all tests need.
    pub fn master(flags: &[&str]) -> Self {
        Self::wrapped_master(&[], flags)
    }

    /// Starts a master through another command, such as a shell that sets limits.
    pub fn wrapped_master(wrapper: &[&str], flags: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let flags: Vec<_> = flags.iter().map(|&flag| flag.to_owned()).collect();
        let (master, address) = start_master(wrapper, &folder, 0, &flags);
        Self {
            master,
            address,
            agents: Vec::new(),
            folder,
            flags,
        }
    }

    /// Starts a master and one agent with plenty of resources.
    pub fn start() -> Self {
        let mut cluster = Self::master(&[]);
        cluster.add_agent(&["--resources=cpus:8;mem:4096;disk:4096;ports:[31000-32000]"]);
        cluster
    }

    /// Starts another agent and waits for its registration.
    pub fn add_agent(&mut self, flags: &[&str]) -> SocketAddr {
        let number = self.agents.len() + 1;
        let work_dir = self.folder.path().join(format!("agent-{number}"));
        let (agent, at) = start_agent(self.address, &work_dir, flags);
        self.agents.push((agent, at));
        at
    }

    /// Kills the master and starts another with the same address and registry.
    pub fn restart_master(&mut self) {
        self.kill_master();
        self.start_master();
    }

    /// Kills the master.
    pub fn kill_master(&mut self) {
        self.master.signal(rustix::process::Signal::KILL);
        self.master.wait();
    }

    /// Starts another master after [`kill_master`](Self::kill_master).
    pub fn start_master(&mut self) {
        let (master, address) = start_master(&[], &self.folder, self.address.port(), &self.flags);
        assert_eq!(address, self.address);
        self.master = master;
    }

    /// Gets JSON from the master.
    pub fn get(&self, path: &str) -> Value {
        http::get(self.address, path).json()
    }

    /// Returns the value of a metric of the master.
    pub fn metric(&self, name: &str) -> f64 {
        metric(self.address, name)
    }

    /// Waits until a metric of the master has a wanted value.
    pub fn wait_for_metric(&self, name: &str, wanted: impl Fn(f64) -> bool) {
        wait_for_metric(self.address, name, wanted);
    }
}
