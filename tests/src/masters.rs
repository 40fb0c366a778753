//! Starts several masters that elect a leader through ZooKeeper.

use std::path::Path;
use std::process::Command;

use rustix::process::Signal;
use tempfile::TempDir;

use crate::agent::Agent;
use crate::cluster::address;
use crate::process::{Process, program};

/// Starts an agent for the leader at `url` and waits for its registration.
pub fn start_agent(url: &str, work_dir: &Path) -> Agent {
    let mut command = Command::new(program("mesos-agent"));
    command
        .args(["--ip=127.0.0.1", "--port=0"])
        .arg("--registration_backoff_factor=10ms")
        .arg("--resources=cpus:8;mem:4096;disk:4096;ports:[31000-32000]")
        .arg(format!("--master={url}"));
    let agent = Agent::start(&mut command, work_dir);
    agent.wait_for_line("Registered with master");
    agent
}

/// Masters on 127.0.0.1, with their files in a temporary folder. Dropping it kills them.
pub struct Masters {
    /// The processes, the first of which leads unless a test has changed that.
    pub processes: Vec<Process>,
    /// More flags for masters that start from now on.
    pub flags: Vec<String>,
    folder: TempDir,
    url: String,
    started: usize,
}

impl Masters {
    /// Creates a cluster without masters. `url` is the value of `--zk`.
    pub fn new(url: &str) -> Self {
        Self {
            processes: Vec::new(),
            flags: Vec::new(),
            folder: tempfile::tempdir().unwrap(),
            url: url.to_owned(),
            started: 0,
        }
    }

    /// Returns the folder for the files of the cluster.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Starts a master, which may not stand for election yet.
    pub fn spawn(&mut self) -> &Process {
        self.started += 1;
        let work_dir = self.folder.path().join(format!("master-{}", self.started));
        let mut command = Command::new(program("mesos-master"));
        command
            .args(["--ip=127.0.0.1", "--port=0", "--zk_session_timeout=6secs"])
            .args(&self.flags)
            .arg(format!("--zk={}", self.url))
            .arg(format!("--work_dir={}", work_dir.display()));
        self.processes.push(Process::start(&mut command));
        &self.processes[self.processes.len() - 1]
    }

    /// Starts masters and waits until each stands for election, so that they lead in this order.
    pub fn start(&mut self, count: usize) {
        for _ in 0..count {
            self.spawn().wait_for_line("standing for election");
        }
    }

    /// Returns the addresses of the masters, as a value of `--master`.
    pub fn list(&self) -> String {
        let addresses = self.processes.iter().map(|it| address(it).to_string());
        Vec::from_iter(addresses).join(",")
    }

    /// Starts an agent and waits for its registration.
    pub fn add_agent(&self) -> Agent {
        start_agent(&self.url, &self.folder.path().join("agent"))
    }

    /// Kills the first master and waits until the next one leads.
    pub fn replace_leader(&mut self) {
        self.kill_first();
        self.processes[0].wait_for_line("elected: the registry is recovered");
    }

    /// Kills the first master.
    pub fn kill_first(&mut self) {
        let mut leader = self.processes.remove(0);
        leader.signal(Signal::KILL);
        leader.wait();
    }
}
