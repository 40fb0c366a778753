//! Faults, by choice or at random. They begin and end between the steps of a simulation.

use std::collections::BTreeMap;
use std::ops::Range;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::cluster::Cluster;
use crate::daemons::{AgentMachine, MASTER_HOST};
use crate::framework::{FRAMEWORK_HOST, FrameworkKind};

/// Time before each random fault, in milliseconds.
const PAUSE_MILLIS: Range<u64> = 0..10_000;
/// Duration of most random faults, in milliseconds.
const SHORT_MILLIS: Range<u64> = 0..10_000;
/// Duration of the others. After 75 seconds of silence, masters give up agents and frameworks give up masters.
const LONG_MILLIS: Range<u64> = 70_000..120_000;
/// Probability that a random fault is long.
const LONG_SHARE: f64 = 0.2;
const SIGKILL: i32 = 9;

/// A fault that lasts for a while. Numbers are those of agents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Fault {
    /// The master is killed, and starts again with its registry.
    RestartMaster,
    /// The framework's process is killed, and starts again. Not for a `Scheduler`, which has no stored state.
    RestartFramework,
    /// The agent's process is killed, and starts again. Tasks survive if the framework sets `checkpoint`.
    RestartAgent(usize),
    /// The agent's machine stops with all its tasks, and boots again. The agent reports them as failed.
    RebootAgent(usize),
    /// The agent's machine stops with all its tasks, and a new agent takes its address. Never chosen at random.
    ReplaceAgent(usize),
    /// All data between the framework and the master is held up.
    DisconnectFramework,
    /// All data between the agent and the master is held up. Its tasks go on.
    DisconnectAgent(usize),
    /// One container of the agent is killed, if it has any. This takes no time.
    KillContainer(usize),
    /// All data between the agent's machine and the framework is held up. Chosen at random only for a framework with
    /// workers.
    DisconnectWorkers(usize),
}

/// The faults of a cluster.
pub(crate) struct Faults {
    rng: StdRng,
    /// The present faults, with the times of their ends.
    active: BTreeMap<Fault, Duration>,
    /// The times at which random faults begin, latest first.
    planned: Vec<Duration>,
}

impl Faults {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            rng: StdRng::seed_from_u64(seed),
            active: BTreeMap::new(),
            planned: Vec::new(),
        }
    }

    fn millis(&mut self, range: Range<u64>) -> Duration {
        Duration::from_millis(self.rng.random_range(range))
    }
}

impl Cluster {
    /// Lets random faults begin during the coming `time`, one every five seconds on average. Most last for
    /// seconds, and some for two minutes. Returns at once.
    pub fn inject_faults(&mut self, time: Duration) {
        let (now, faults) = (self.now(), &mut self.faults);
        let mut delay = faults.millis(PAUSE_MILLIS);
        while delay < time {
            faults.planned.push(now + delay);
            delay += faults.millis(PAUSE_MILLIS);
        }
        faults.planned.sort_by(|a, b| b.cmp(a));
    }

    /// Begins a fault that ends after `time`, and returns at once. Has no effect on a host that is down.
    pub fn inject(&mut self, fault: Fault, time: Duration) {
        let end = self.now().saturating_add(time);
        if let Some(known) = self.faults.active.get_mut(&fault) {
            *known = end.max(*known);
            return;
        }
        let host = self.host_of(fault);
        if !self.sim.is_host_running(host.as_str()) {
            return;
        }
        self.journal.note(format_args!("{fault:?} begins"));
        match fault {
            Fault::RestartMaster | Fault::RestartFramework | Fault::RebootAgent(_) => {
                self.sim.crash(host);
            }
            Fault::ReplaceAgent(agent) => {
                self.sim.crash(host);
                self.agent(agent).checkpoints.take();
            }
            Fault::RestartAgent(_) => {
                self.processes.set_running(&host, false);
            }
            Fault::DisconnectFramework | Fault::DisconnectAgent(_) => {
                self.sim.hold(MASTER_HOST, host);
            }
            Fault::DisconnectWorkers(_) => self.sim.hold(FRAMEWORK_HOST, host),
            Fault::KillContainer(agent) => return self.kill_container(agent),
        }
        self.faults.active.insert(fault, end);
    }

    /// Ends and begins the faults that are due.
    pub(crate) fn update_faults(&mut self) {
        let now = self.now();
        let over = self.faults.active.extract_if(.., |_, end| *end <= now);
        for (fault, _) in Vec::from_iter(over) {
            self.end(fault);
        }
        while self.faults.planned.pop_if(|time| *time <= now).is_some() {
            self.inject_random();
        }
    }

    fn end(&mut self, fault: Fault) {
        let host = self.host_of(fault);
        self.journal.note(format_args!("{fault:?} ends"));
        match fault {
            Fault::RestartMaster
            | Fault::RestartFramework
            | Fault::RebootAgent(_)
            | Fault::ReplaceAgent(_) => self.sim.bounce(host),
            Fault::RestartAgent(_) => {
                self.processes.set_running(&host, true);
            }
            Fault::DisconnectFramework | Fault::DisconnectAgent(_) => {
                self.sim.release(MASTER_HOST, host);
            }
            Fault::DisconnectWorkers(_) => self.sim.release(FRAMEWORK_HOST, host),
            Fault::KillContainer(_) => {}
        }
    }

    fn inject_random(&mut self) {
        let mut possible = vec![Fault::RestartMaster];
        if self.framework.is_some() {
            possible.push(Fault::DisconnectFramework);
        }
        if self.framework == Some(FrameworkKind::Restarts) {
            possible.push(Fault::RestartFramework);
        }
        let faults = &mut self.faults;
        if !self.agents.is_empty() {
            let agent = faults.rng.random_range(0..self.agents.len());
            possible.extend([
                Fault::RestartAgent(agent),
                Fault::RebootAgent(agent),
                Fault::DisconnectAgent(agent),
                Fault::KillContainer(agent),
            ]);
            if self.framework == Some(FrameworkKind::HasWorkers) {
                possible.push(Fault::DisconnectWorkers(agent));
            }
        }
        let time = match faults.rng.random_bool(LONG_SHARE) {
            true => faults.millis(LONG_MILLIS),
            false => faults.millis(SHORT_MILLIS),
        };
        if let Some(fault) = possible.choose(&mut faults.rng) {
            self.inject(*fault, time);
        }
    }

    fn kill_container(&mut self, agent: usize) {
        let containers = self.agent(agent).containers.borrow().clone();
        if let Some(chosen) = containers.running().choose(&mut self.faults.rng) {
            containers.exit(&chosen.container_id, ExitStatus::from_raw(SIGKILL));
        }
    }

    /// Returns the host that a fault affects. Panics if the cluster can't have this fault.
    fn host_of(&self, fault: Fault) -> String {
        match (fault, self.framework) {
            (Fault::RestartMaster, _) => MASTER_HOST.to_owned(),
            (
                Fault::RestartFramework | Fault::DisconnectFramework | Fault::DisconnectWorkers(_),
                None,
            ) => {
                panic!("start the framework before {fault:?}")
            }
            (Fault::RestartFramework, Some(FrameworkKind::RunsOnce)) => {
                panic!("a Scheduler can't be restarted: use Cluster::serve")
            }
            (Fault::RestartFramework, Some(FrameworkKind::HasWorkers)) => {
                panic!("a framework with workers can't be restarted")
            }
            (Fault::RestartFramework | Fault::DisconnectFramework, _) => FRAMEWORK_HOST.to_owned(),
            (
                Fault::RestartAgent(agent)
                | Fault::RebootAgent(agent)
                | Fault::ReplaceAgent(agent)
                | Fault::DisconnectAgent(agent)
                | Fault::DisconnectWorkers(agent)
                | Fault::KillContainer(agent),
                _,
            ) => self.agent(agent).host.clone(),
        }
    }

    fn agent(&self, number: usize) -> &AgentMachine {
        let count = self.agents.len();
        let agent = self.agents.get(number);
        agent.unwrap_or_else(|| {
            panic!("there is no agent {number}: the {count} agents are numbered from 0")
        })
    }
}
