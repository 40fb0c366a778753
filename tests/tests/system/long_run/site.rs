//! The daemons of the long run, and their supervisor.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use tests::agent::Agent;
use tests::cni::Networks;
use tests::hosts::{Host, Network};
use tests::images::TestImage;
use tests::leftovers;
use tests::process::{Process, program};
use tests::zookeeper::Ensemble;

pub(super) const ZOOKEEPER_SERVERS: usize = 3;
pub(super) const AGENTS: usize = 3;
const AGENT_PORT: u16 = 5051;

/// Maximum time until the cluster has recovered from the faults of a round.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The daemons that elect a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Master,
    Scheduler,
}

const REPLICAS: [(Role, u16); 5] = [
    (Role::Master, 5050),
    (Role::Master, 5060),
    (Role::Master, 5070),
    (Role::Scheduler, 8080),
    (Role::Scheduler, 8090),
];

/// A master or a scheduler.
pub(super) struct Replica {
    pub(super) role: Role,
    pub(super) process: Process,
    pub(super) is_paused: bool,
    address: SocketAddr,
    command: Command,
}

/// An agent on a host of its own.
pub(super) struct Machine {
    pub(super) agent: Agent,
    pub(super) host: Host,
    work_dir: PathBuf,
    networks: Networks,
    cgroups: CgroupRoot,
}

/// The name of an agent's `--cgroups_root`. Dropping it removes those cgroups.
struct CgroupRoot(String);

impl CgroupRoot {
    /// Returns the cgroups of the containers, then those that contain them, in either version of cgroups.
    fn folders(&self) -> (Vec<String>, Vec<PathBuf>) {
        let mut hierarchies = leftovers::entries(Path::new("/sys/fs/cgroup"));
        hierarchies.push("/sys/fs/cgroup".to_owned());
        let roots = Vec::from_iter(hierarchies.iter().map(|it| Path::new(it).join(&self.0)));
        let entries = roots.iter().flat_map(|root| leftovers::entries(root));
        (entries.filter(|it| Path::new(it).is_dir()).collect(), roots)
    }
}

impl Drop for CgroupRoot {
    fn drop(&mut self) {
        let (containers, roots) = self.folders();
        for folder in containers.into_iter().map(PathBuf::from).chain(roots) {
            let _ = fs::remove_dir(folder);
        }
    }
}

/// The cluster. All but the agents share the first host. Dropping it kills everything.
pub(super) struct Site {
    pub(super) replicas: Vec<Replica>,
    pub(super) machines: Vec<Machine>,
    pub(super) ensemble: Ensemble,
    _network: Network,
    pub(super) folder: TempDir,
}

impl Replica {
    fn start(role: Role, port: u16, host: &Host, zk: &str, folder: &Path) -> Self {
        let mut command = host.command(program(match role {
            Role::Master => "mesos-master",
            Role::Scheduler => "mesos-scheduler",
        }));
        command
            .args([
                format!("--ip={}", host.ip),
                format!("--hostname={}", host.ip),
            ])
            .args([format!("--port={port}"), format!("--zk={zk}")])
            .arg("--zk_session_timeout=6secs");
        match role {
            Role::Master => command
                .arg(format!("--work_dir={}/master-{port}", folder.display()))
                .args(["--agent_ping_timeout=2secs", "--max_agent_ping_timeouts=10"])
                .arg("--max_completed_tasks_per_framework=20"),
            Role::Scheduler => command.arg(format!("--master={zk}")),
        };
        Self {
            role,
            process: Process::start(&mut command),
            is_paused: false,
            address: (host.ip, port).into(),
            command,
        }
    }

    /// Starts it again if it has ended, which it may only do if it was killed or has lost its session.
    fn supervise(&mut self) {
        if self.process.has_ended() {
            let status = self.process.wait();
            let is_expected =
                status.code() == Some(1) || status.signal() == Some(Signal::KILL.as_raw());
            assert!(is_expected, "{:?} has ended with {status}", self.role);
            (self.process, self.is_paused) = (Process::start(&mut self.command), false);
        }
    }
}

impl Machine {
    fn start(host: &Host, zk: &str, folder: &Path) -> Option<Self> {
        let (networks, ip) = (Networks::create()?, host.ip);
        networks.add_bridge("apps", 1);
        let cgroups = CgroupRoot(format!("long-run-{ip}"));
        let mut command = host.command_with_cgroups(program("mesos-agent"));
        command
            .args([format!("--ip={ip}"), format!("--hostname={ip}"), format!("--port={AGENT_PORT}")])
            .args([format!("--master={zk}"), format!("--cgroups_root={}", cgroups.0)])
            .arg("--resources=cpus:8;mem:4096;disk:4096;ports:[31000-31999]")
            .arg("--isolation=cgroups/cpu,cgroups/mem,filesystem/linux,docker/runtime,namespaces/pid")
            .arg("--image_providers=docker")
            .arg(format!("--docker_registry={}/images", folder.display()))
            .args(["--zk_session_timeout=6secs", "--registration_backoff_factor=100ms"])
            .arg("--executor_reregistration_timeout=15secs")
            // The histories are full early, so that they don't look like leaks.
            .args(["--gc_delay=1mins", "--max_completed_executors_per_framework=10"])
            .args(networks.flags());
        let work_dir = folder.join(format!("agent-{ip}"));
        Some(Self {
            agent: Agent::start(&mut command, &work_dir),
            host: host.clone(),
            work_dir,
            networks,
            cgroups,
        })
    }

    pub(super) fn restart_agent(&mut self) {
        self.agent.restart(AGENT_PORT);
    }

    /// Returns all that containers and volumes have left.
    pub(super) fn leftovers(&self) -> Vec<String> {
        let roles = leftovers::entries(&self.work_dir.join("volumes/roles"));
        let volumes = roles
            .iter()
            .flat_map(|it| leftovers::entries(Path::new(it)));
        let mut left = leftovers::of_agent(&self.work_dir);
        left.extend(volumes.chain(self.cgroups.folders().0));
        left.extend(self.networks.leftovers(&self.host));
        left
    }
}

impl Site {
    /// Returns `None` and reports the test as skipped if a program or a right is missing.
    pub(super) fn start() -> Option<Self> {
        let network = Network::create(1 + u8::try_from(AGENTS).unwrap())?;
        let (folder, (first, others)) =
            (tempfile::tempdir().unwrap(), network.hosts.split_first()?);
        TestImage::busybox().save(&folder.path().join("images"), "busybox");
        let ensemble =
            Ensemble::start_on(&[(first.ip.into(), &first.wrapper()[..]); ZOOKEEPER_SERVERS])?;
        let zk = ensemble.url("/mesos");
        let replicas =
            REPLICAS.map(|(role, port)| Replica::start(role, port, first, &zk, folder.path()));
        let machines = others
            .iter()
            .map(|host| Machine::start(host, &zk, folder.path()));
        Some(Self {
            replicas: replicas.into(),
            machines: machines.collect::<Option<_>>()?,
            ensemble,
            _network: network,
            folder,
        })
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
            .filter(|it| it.role == role && !it.is_paused)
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

/// Returns an error with this reason unless the condition holds.
pub(super) fn require(holds: bool, reason: impl FnOnce() -> String) -> Result<(), String> {
    holds.then_some(()).ok_or_else(reason)
}
