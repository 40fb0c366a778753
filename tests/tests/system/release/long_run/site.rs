//! The daemons of the long run, and their supervisor.

use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use tests::hosts::{Host, Network};
use tests::images::TestImage;
use tests::process::{Process, program};
use tests::zookeeper::Ensemble;

use super::machine::AgentHost;

pub(super) const ZOOKEEPER_SERVERS: usize = 3;
pub(super) const AGENTS: usize = 3;

/// Maximum time until the cluster has recovered from the faults of a round.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// The daemons that elect a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Master,
    Scheduler,
}

const REPLICAS: [Role; 5] = [
    Role::Master,
    Role::Master,
    Role::Master,
    Role::Scheduler,
    Role::Scheduler,
];

/// A master or a scheduler.
pub(super) struct Replica {
    pub(super) role: Role,
    pub(super) process: Process,
    pub(super) host: Host,
    pub(super) is_paused: bool,
    pub(super) is_off: bool,
    pub(super) address: SocketAddr,
    command: Command,
}

/// The cluster. Each daemon has a host of its own. Dropping it kills everything.
pub(super) struct LongRunCluster {
    pub(super) replicas: Vec<Replica>,
    pub(super) machines: Vec<AgentHost>,
    pub(super) ensemble: Ensemble,
    /// The hosts of the ZooKeeper servers, then those of the replicas and of the agents.
    network: Network,
    pub(super) folder: TempDir,
}

impl Replica {
    fn start(role: Role, host: &Host, zk: &str, folder: &Path) -> Self {
        let (name, port) = match role {
            Role::Master => ("mesos-master", 5050),
            Role::Scheduler => ("mesos-scheduler", 8080),
        };
        let mut command = host.command(program(name));
        command
            .args([
                format!("--ip={}", host.ip),
                format!("--hostname={}", host.ip),
            ])
            .args([format!("--port={port}"), format!("--zk={zk}")])
            .arg("--zk_session_timeout=6secs");
        match role {
            Role::Master => command
                .arg(format!(
                    "--work_dir={}/master-{}",
                    folder.display(),
                    host.ip
                ))
                .args(["--agent_ping_timeout=2secs", "--max_agent_ping_timeouts=10"])
                .arg("--max_completed_tasks_per_framework=20"),
            Role::Scheduler => command.arg(format!("--master={zk}")),
        };
        Self {
            role,
            process: Process::start(&mut command),
            host: host.clone(),
            is_paused: false,
            is_off: false,
            address: (host.ip, port).into(),
            command,
        }
    }

    /// Starts it again if it has ended, which it may only do if it was killed or has lost its session.
    fn supervise(&mut self) {
        if self.process.has_ended() && !self.is_off {
            let status = self.process.wait();
            let is_expected =
                status.code() == Some(1) || status.signal() == Some(Signal::KILL.as_raw());
            assert!(is_expected, "{:?} has ended with {status}", self.role);
            (self.process, self.is_paused) = (Process::start(&mut self.command), false);
        }
    }
}

impl LongRunCluster {
    pub(super) fn start() -> Self {
        let count = ZOOKEEPER_SERVERS + REPLICAS.len() + AGENTS;
        let network = Network::create(count.try_into().unwrap());
        let (servers, others) = network.hosts.split_at(ZOOKEEPER_SERVERS);
        let (replicas, agents) = others.split_at(REPLICAS.len());
        let folder = tempfile::tempdir().unwrap();
        TestImage::busybox().save(&folder.path().join("images"), "busybox");
        let servers = Vec::from_iter(servers.iter().map(|it| (it.ip.into(), it.wrapper())));
        let servers = Vec::from_iter(servers.iter().map(|(ip, wrapper)| (*ip, &wrapper[..])));
        let ensemble = Ensemble::start_on(&servers);
        let zk = ensemble.url("/mesos");
        let replicas = REPLICAS.into_iter().zip(replicas);
        let replicas = replicas.map(|(role, host)| Replica::start(role, host, &zk, folder.path()));
        let machines = agents
            .iter()
            .map(|host| AgentHost::start(host, &zk, folder.path()));
        Self {
            replicas: replicas.collect(),
            machines: machines.collect(),
            ensemble,
            network,
            folder,
        }
    }

    pub(super) fn zookeeper_hosts(&self) -> Vec<&Host> {
        self.network.hosts.iter().take(ZOOKEEPER_SERVERS).collect()
    }

    pub(super) fn hosts_of(&self, role: Role) -> Vec<&Host> {
        let replicas = self.replicas.iter().filter(|it| it.role == role);
        replicas.map(|it| &it.host).collect()
    }

    pub(super) fn agent_hosts(&self) -> Vec<&Host> {
        self.machines.iter().map(|it| &it.host).collect()
    }

    /// Starts the command `mesos`.
    pub(super) fn mesos(&self, arguments: &[&str]) -> Process {
        let mut command = Command::new(program("mesos"));
        command.env("MESOS_MASTER", self.ensemble.url("/mesos"));
        Process::start(command.args(arguments))
    }

    /// Repeats an attempt until it succeeds, and starts masters and schedulers again that end meanwhile.
    #[track_caller]
    pub(super) fn until<T>(&mut self, mut attempt: impl FnMut(&Self) -> Result<T, String>) -> T {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        loop {
            self.replicas.iter_mut().for_each(Replica::supervise);
            match attempt(self) {
                Ok(result) => return result,
                Err(reason) => assert!(Instant::now() < deadline, "the cluster is stuck: {reason}"),
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Sends a request to the leader, through the first replica that answers.
    pub(super) fn call(
        &self,
        role: Role,
        method: &str,
        path: &str,
        body: &str,
    ) -> Result<Value, String> {
        let mut error = String::new();
        for replica in self
            .replicas
            .iter()
            .filter(|it| it.role == role && !it.is_paused && !it.is_off)
        {
            let mut curl = Command::new("curl");
            curl.args([
                "-sSL",
                "--fail-with-body",
                "--noproxy",
                "*",
                "-m",
                "5",
                "-X",
                method,
            ]);
            if !body.is_empty() {
                curl.args(["-H", "Content-Type: application/json", "--data-raw", body]);
            }
            let output = curl
                .arg(format!("http://{}{path}", replica.address))
                .output()
                .unwrap();
            if output.status.success() {
                return Ok(serde_json::from_slice(&output.stdout).unwrap_or_default());
            }
            error = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
        }
        Err(format!("{method} {path}: {error}"))
    }

    pub(super) fn get(&self, role: Role, path: &str) -> Result<Value, String> {
        self.call(role, "GET", path, "")
    }

    /// Returns the index of the replica that leads.
    pub(super) fn leader(&self, role: Role) -> Result<usize, String> {
        let answer = match role {
            Role::Master => self.get(role, "/state")?,
            Role::Scheduler => self.get(role, "/v2/leader")?,
        };
        let leader = answer["leader"].as_str().unwrap_or_default();
        let leads = |it: &Replica| leader.ends_with(&it.address.to_string());
        let found = self.replicas.iter().position(leads);
        found.ok_or_else(|| format!("no {role:?} leads"))
    }

    /// Returns the master's description of an agent, or null if it is not registered.
    pub(super) fn agent(&self, index: usize) -> Result<Value, String> {
        let (state, name) = (
            self.get(Role::Master, "/slaves")?,
            self.machines[index].host.ip.to_string(),
        );
        let found = items(&state["slaves"]).find(|it| it["hostname"] == name);
        Ok(found.cloned().unwrap_or_default())
    }
}

/// Returns the items of a JSON list. Anything else has none.
pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns a JSON text. Anything else is empty.
pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Returns an error with this reason unless the condition holds.
pub(super) fn require(holds: bool, reason: impl FnOnce() -> String) -> Result<(), String> {
    holds.then_some(()).ok_or_else(reason)
}
