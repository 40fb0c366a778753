//! The simulated cluster: its agents and its time.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::{Duration, SystemTime};

use master::registrar::MemoryLog;
use turmoil::Sim;

use crate::commands::Commands;
use crate::daemons::{AgentMachine, MASTER_HOST, run_master};
use crate::executors::Executors;
use crate::faults::Faults;
use crate::framework::FrameworkKind;
use crate::journal::Journal;
use crate::parts::{EPOCH, Lives, Processes, panics};
use crate::user::User;

/// The time by which one step advances all hosts. A message takes at least one step.
const STEP: Duration = Duration::from_millis(50);
/// Maximum time for a message between hosts that have no fault.
const MAX_LATENCY: Duration = Duration::from_millis(200);
/// Default limit for each wait. A restarted master takes ten minutes to give up an agent.
const TIME_LIMIT: Duration = Duration::from_secs(30 * 60);

/// A simulated master with its agents and one framework. Time passes only in the methods that wait.
///
/// Methods panic, and so fail the test, if an actor has panicked or a wait reaches its limit.
pub struct Cluster {
    pub(crate) sim: Sim<'static>,
    pub(crate) journal: Journal,
    pub(crate) lives: Lives,
    pub(crate) processes: Processes,
    pub(crate) agents: Vec<AgentMachine>,
    pub(crate) executors: Executors,
    pub(crate) framework: Option<FrameworkKind>,
    pub(crate) faults: Faults,
    /// The host that sends HTTP requests, from the first one on.
    pub(crate) user: Option<User>,
    seed: u64,
    time_limit: Duration,
}

impl Cluster {
    pub(crate) fn new(seed: u64) -> Self {
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .epoch(SystemTime::UNIX_EPOCH + EPOCH)
            .tick_duration(STEP)
            .simulation_duration(Duration::MAX)
            .max_message_latency(MAX_LATENCY)
            .tcp_capacity(1 << 12)
            .enable_random_order()
            .build();
        let (journal, lives) = (Journal::default(), Lives::new(seed));
        let (registry, masters, events) = (MemoryLog::default(), lives.clone(), journal.clone());
        sim.host(MASTER_HOST, move || {
            run_master(registry.clone(), masters.clone(), events.clone())
        });
        Self {
            sim,
            executors: Executors::new(Commands::new(journal.clone()), journal.clone()),
            journal,
            lives,
            processes: Processes::default(),
            agents: Vec::new(),
            framework: None,
            faults: Faults::new(seed),
            user: None,
            seed,
            time_limit: TIME_LIMIT,
        }
    }

    /// Returns the seed, from which a test can derive choices of its own.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Adds agents that each have these resources, such as `cpus:2;mem:1024`, and by default the ports 31000
    /// to 32000.
    pub fn add_agents(&mut self, count: usize, resources: &str) {
        for _ in 0..count {
            self.add_agent(&[&format!("--resources={resources}")]);
        }
    }

    /// Adds an agent with flags of `mesos-agent`, such as `--resources` and `--attributes`. Agents are numbered
    /// from 0, and their hosts are `agent-0` and so on.
    pub fn add_agent(&mut self, flags: &[&str]) {
        let machine = AgentMachine::new(self.agents.len(), flags);
        self.agents.push(machine.clone());
        let (lives, executors) = (self.lives.clone(), self.executors.clone());
        let processes = self.processes.clone();
        self.sim.host(machine.host.clone(), move || {
            let is_running = processes.watch(&machine.host);
            machine
                .clone()
                .run(is_running, lives.clone(), executors.clone())
        });
    }

    /// Returns the simulated time since the start.
    pub fn now(&self) -> Duration {
        self.sim.elapsed()
    }

    /// Lets time pass.
    pub fn advance(&mut self, time: Duration) {
        let until = self.now() + time;
        while self.now() < until {
            self.step();
        }
    }

    /// Lets time pass until `condition` holds. `description` completes "waiting for", for the message if the
    /// time limit is reached.
    pub fn wait_until(&mut self, description: &str, mut condition: impl FnMut(&mut Self) -> bool) {
        self.wait_for(description, |cluster| condition(cluster).then_some(()));
    }

    /// Sets the limit for each wait. The default is 30 simulated minutes.
    pub fn set_time_limit(&mut self, limit: Duration) {
        self.time_limit = limit;
    }

    /// Lets time pass until `poll` returns a value.
    pub(crate) fn wait_for<T>(
        &mut self,
        description: &str,
        mut poll: impl FnMut(&mut Self) -> Option<T>,
    ) -> T {
        let (began, limit) = (self.now(), self.time_limit);
        loop {
            if let Some(value) = poll(self) {
                return value;
            }
            assert!(
                self.now() - began < limit,
                "still waiting for {description} after {limit:?}"
            );
            self.step();
        }
    }

    fn step(&mut self) {
        // Panics that the test itself has caught don't count.
        panics::take();
        self.update_faults();
        // A runner passes its actor's panic on, which would hide where that began.
        let result = catch_unwind(AssertUnwindSafe(|| self.sim.step()));
        self.journal.set_now(self.now());
        if let Some(panic) = panics::take().first() {
            panic!("an actor {panic}");
        }
        if let Err(error) = result.unwrap_or_else(|panic| resume_unwind(panic)) {
            panic!("{error}");
        }
    }
}
