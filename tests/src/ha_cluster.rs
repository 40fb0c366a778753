//! Starts highly available clusters, with each daemon on a host of its own.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Condvar, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tempfile::TempDir;

use crate::agent::Agent;
use crate::cluster::wait_for_metric;
use crate::hosts::{Host, Network};
use crate::process::{EVENT_TIMEOUT, Process, program};
use crate::workload::{Workload, framework};
use crate::zookeeper::Ensemble;

/// Number of masters, and of ZooKeeper servers.
const MASTERS: usize = 3;
const MASTER_PORT: u16 = 5050;
const AGENT_PORT: u16 = 5051;
const AGENT_RESOURCES: &str = "cpus:8;mem:4096;disk:4096";
/// The line that a master logs when it begins to lead.
const ELECTED: &str = "elected: the registry is recovered";
/// Logged when the master's actor stops. Its ZooKeeper client may still log while the process exits.
const RESIGNED: &str = "the master can't continue";
/// Delay between looks at the daemons' output.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Three ZooKeeper servers, three masters and some agents. Dropping it kills them.
pub struct HaCluster {
    /// The ZooKeeper servers.
    pub ensemble: Ensemble,
    /// The masters.
    pub masters: Vec<Process>,
    /// The agents.
    pub agents: Vec<Agent>,
    /// Masters that have ended.
    former: Vec<Process>,
    /// The hosts of the ZooKeeper servers, the masters, the framework and the agents.
    network: Network,
    folder: TempDir,
    /// The masters' session timeout, such as `2secs`.
    session_timeout: &'static str,
    /// Whether agents and the workload have a list of masters instead of the URL of ZooKeeper.
    lists_masters: bool,
    /// Dropped last, when all processes have ended.
    _turn: Turn,
}

/// Number of clusters that run, and a signal that one has ended.
static RUNNING: (Mutex<usize>, Condvar) = (Mutex::new(0), Condvar::new());

/// The permission to run a cluster. Each needs a core, or its short sessions expire. Under `./test`, where each
/// test is a process, the group `failover` does this.
struct Turn;

impl Turn {
    fn wait() -> Self {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let (running, ended) = &RUNNING;
        let is_full = |running: &mut usize| *running >= cores;
        *ended.wait_while(running.lock().unwrap(), is_full).unwrap() += 1;
        Self
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let (running, ended) = &RUNNING;
        *running.lock().unwrap() -= 1;
        ended.notify_one();
    }
}

/// Returns the date and time of a log line such as `I1231 23:59:59.999999 1 main.rs:1] text`.
fn log_time(line: &str) -> Option<&str> {
    let is_logged = line.contains(".rs:") && line.starts_with(['I', 'W', 'E']);
    line.get(1..21).filter(|_| is_logged)
}

/// A process of the cluster, which has a host of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Member {
    /// The ZooKeeper server with this index.
    ZooKeeper(usize),
    /// The master with this index.
    Master(usize),
    /// The workload's framework.
    Framework,
    /// The agent with this index.
    Agent(usize),
}

impl Member {
    const fn index(self) -> usize {
        match self {
            Self::ZooKeeper(index) => index,
            Self::Master(index) => MASTERS + index,
            Self::Framework => 2 * MASTERS,
            Self::Agent(index) => 2 * MASTERS + 1 + index,
        }
    }
}

impl HaCluster {
    /// Starts a cluster and waits until its agents are registered.
    pub fn start(agents: usize) -> Self {
        Self::start_with(agents, "2secs")
    }

    /// Does the same as [`start`](Self::start) with another session timeout of the masters.
    pub fn start_with(agents: usize, session_timeout: &'static str) -> Self {
        Self::create(agents, session_timeout, false)
    }

    /// Does the same as [`start`](Self::start), but gives agents and the workload a list of the masters.
    pub fn start_with_list(agents: usize) -> Self {
        Self::create(agents, "2secs", true)
    }

    fn create(agents: usize, session_timeout: &'static str, lists_masters: bool) -> Self {
        let turn = Turn::wait();
        let count = Member::Agent(agents).index();
        let network = Network::create(count.try_into().unwrap());
        let servers: Vec<_> = network.hosts[..MASTERS]
            .iter()
            .map(|host| (host.ip.into(), host.wrapper()))
            .collect();
        let servers: Vec<_> = servers
            .iter()
            .map(|(ip, wrapper)| (*ip, &wrapper[..]))
            .collect();
        let mut cluster = Self {
            ensemble: Ensemble::start_on(&servers),
            masters: Vec::new(),
            agents: Vec::new(),
            former: Vec::new(),
            network,
            folder: tempfile::tempdir().unwrap(),
            session_timeout,
            lists_masters,
            _turn: turn,
        };
        cluster.masters = (0..MASTERS)
            .map(|index| cluster.spawn_master(index, &cluster.url()))
            .collect();
        cluster.agents = (0..agents)
            .map(|index| cluster.spawn_agent(Member::Agent(index), AGENT_PORT, AGENT_RESOURCES))
            .collect();
        cluster.wait_for_agents(cluster.leader());
        cluster
    }

    /// Returns the `zk://` URL of the cluster.
    pub fn url(&self) -> String {
        self.ensemble.url("/mesos")
    }

    /// Returns the `--master` of agents and frameworks.
    pub fn locator(&self) -> String {
        let addresses = (0..MASTERS).map(|index| self.master_address(index).to_string());
        match self.lists_masters {
            true => Vec::from_iter(addresses).join(","),
            false => self.url(),
        }
    }

    /// Returns a host of the cluster.
    pub fn host(&self, member: Member) -> &Host {
        &self.network.hosts[member.index()]
    }

    /// Returns the command that runs a daemon.
    fn command(&self, member: Member, name: &str, port: u16) -> Command {
        let host = self.host(member);
        let mut command = host.command(program(name));
        command
            .arg(format!("--ip={}", host.ip))
            .arg(format!("--port={port}"));
        command
    }

    /// Returns the folder for the files of a daemon.
    fn work_dir(&self, member: Member, port: u16) -> PathBuf {
        let name = format!("{}:{port}", self.host(member).ip);
        self.folder.path().join(name)
    }

    fn spawn_master(&self, index: usize, zk: &str) -> Process {
        let member = Member::Master(index);
        let mut command = self.command(member, "mesos-master", MASTER_PORT);
        let work_dir = self.work_dir(member, MASTER_PORT);
        command
            .arg(format!("--work_dir={}", work_dir.display()))
            .arg(format!("--zk={zk}"))
            .arg(format!("--zk_session_timeout={}", self.session_timeout))
            .args(["--quorum=2", "--agent_ping_timeout=1secs"])
            .arg("--max_agent_ping_timeouts=3");
        Process::start(&mut command)
    }

    fn spawn_agent(&self, member: Member, port: u16, resources: &str) -> Agent {
        let mut command = self.command(member, "mesos-agent", port);
        command
            .arg(format!("--master={}", self.locator()))
            .args([
                "--zk_session_timeout=2secs",
                "--registration_backoff_factor=10ms",
            ])
            .arg(format!("--resources={resources}"));
        Agent::start(&mut command, &self.work_dir(member, port))
    }

    /// Starts a new agent that is too small for any task, on the framework's host.
    pub fn add_small_agent(&mut self) {
        let port = AGENT_PORT + u16::try_from(self.agents.len()).unwrap();
        let agent = self.spawn_agent(Member::Framework, port, "cpus:0.001;mem:1;disk:1;ports:[]");
        self.agents.push(agent);
    }

    /// Starts the workload and waits until its long tasks run.
    pub fn start_workload(&self) -> Workload {
        let command = self.host(Member::Framework).command(framework());
        Workload::start(command, &self.locator())
    }

    /// Returns the address of a master.
    pub fn master_address(&self, index: usize) -> SocketAddr {
        (self.host(Member::Master(index)).ip, MASTER_PORT).into()
    }

    /// Waits until a master leads, and returns its index.
    pub fn leader(&self) -> usize {
        self.leader_besides(&[])
    }

    /// Waits until a master other than `former` leads, and returns its index.
    pub fn leader_besides(&self, former: &[usize]) -> usize {
        let deadline = Instant::now() + EVENT_TIMEOUT;
        let leads = |master: &Process| !master.has_ended() && master.printed().contains(ELECTED);
        loop {
            let mut masters = self.masters.iter().enumerate();
            let leader = masters.find(|(index, master)| !former.contains(index) && leads(master));
            if let Some((index, _)) = leader {
                return index;
            }
            assert!(Instant::now() < deadline, "no master leads");
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Waits until all agents are registered with the leading master.
    pub fn wait_for_agents(&self, leader: usize) {
        let count = self.agents.len() as f64;
        let address = self.master_address(leader);
        wait_for_metric(address, "master/slaves_connected", |value| value == count);
    }

    /// Starts a master in place of one that has ended or is ending.
    pub fn restart_master(&mut self, index: usize) {
        self.restart_master_with(index, &self.url());
    }

    /// Does the same as [`restart_master`](Self::restart_master) with another ZooKeeper URL.
    pub fn restart_master_with(&mut self, index: usize, zk: &str) {
        self.masters[index].wait();
        let next = self.spawn_master(index, zk);
        self.former
            .push(std::mem::replace(&mut self.masters[index], next));
    }

    /// Starts the masters again that have ended.
    pub fn restart_ended_masters(&mut self) {
        for index in 0..MASTERS {
            if self.masters[index].has_ended() {
                self.restart_master(index);
            }
        }
    }

    /// Waits until new tasks have finished. Starts masters again that end meanwhile, as their
    /// supervisor does, since the first leader after a failure of ZooKeeper may lose its session.
    pub fn wait_for_progress(&mut self, workload: &Workload) {
        let deadline = Instant::now() + EVENT_TIMEOUT;
        let wanted = workload.launched().len() + 3;
        while workload.finished() < wanted {
            assert!(Instant::now() < deadline, "no new task has finished");
            self.restart_ended_masters();
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Kills a master.
    pub fn kill_master(&mut self, index: usize) {
        self.masters[index].signal(Signal::KILL);
        self.masters[index].wait();
    }

    /// Cuts every connection between the hosts of `group` and all others.
    pub fn isolate(&self, group: &[Member]) {
        let group: Vec<_> = group.iter().map(|member| member.index()).collect();
        self.network.isolate(&group);
    }

    /// Drops everything that the hosts `from` send to `to`, but not the other way.
    pub fn cut_one_way(&self, from: &[Member], to: Member) {
        let from: Vec<_> = from.iter().map(|member| self.host(*member)).collect();
        self.host(to).ignore(&from);
    }

    /// Cuts all connections of a host with the ZooKeeper servers.
    pub fn cut_from_zookeeper(&self, member: Member) {
        self.cut_one_way(&[0, 1, 2].map(Member::ZooKeeper), member);
    }

    /// Removes all cuts.
    pub fn heal(&self) {
        self.network.heal();
    }

    /// Kills an agent and starts another one without its files at the same address.
    pub fn replace_agent(&mut self, index: usize) {
        self.agents[index].kill();
        let work_dir = self.work_dir(Member::Agent(index), AGENT_PORT);
        std::fs::remove_dir_all(work_dir).unwrap();
        self.agents[index] = self.spawn_agent(Member::Agent(index), AGENT_PORT, AGENT_RESOURCES);
    }

    /// Checks by their logs that each master began to lead after the previous leader had ended.
    /// Doesn't hold for masters that were paused.
    pub fn assert_one_led_at_a_time(&self) {
        let logs = self
            .former
            .iter()
            .chain(&self.masters)
            .map(Process::printed);
        let mut terms: Vec<_> = logs
            .filter_map(|log| {
                let elected = log.lines().find(|line| line.contains(ELECTED))?;
                let last = match log.lines().find(|line| line.contains(RESIGNED)) {
                    Some(line) => log_time(line)?,
                    None => log.lines().filter_map(log_time).next_back()?,
                };
                Some((log_time(elected)?.to_owned(), last.to_owned()))
            })
            .collect();
        terms.sort();
        for terms in terms.windows(2) {
            assert!(terms[0].1 < terms[1].0, "two masters led: {terms:?}");
        }
    }
}
