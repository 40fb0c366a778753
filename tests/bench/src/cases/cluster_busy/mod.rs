//! Measures a master while everything goes on at once, with a failover in the middle.
//!
//! At its full size, the cluster has 50,000 agents with a million tasks of 200 frameworks in 20 roles. Each agent has
//! room for more, so all of them are on offer all the time. The rates are those of a site with
//! both services and batch jobs, and shrink with `--agents`:
//!
//! | what | rate | which means |
//! | --- | --- | --- |
//! | tasks launched, and as many ended | 500/s | a task lives for half an hour |
//! | offers declined | 5,000/s | a framework holds an offer for ten seconds |
//! | agents that leave with their tasks, and new ones | 1/s | a machine stays for 14 hours |
//! | ten readers | see [`readers`] | |
//!
//! *At rest*, the same master holds the same cluster, and all that happens is a tenth of the
//! launches. A launch lasts from ACCEPT to TASK_RUNNING. After the failover, frameworks launch again
//! when all agents are back and all tasks are reconciled.
//!
//! In the end, frameworks, agents and master must have the same tasks, and all agents must be
//! connected.

mod fleet;
mod framework;
mod readers;
mod tasks;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

use tests::zookeeper::ZooKeeperServer;

use self::fleet::Fleet;
use self::framework::{Frameworks, Order, Pace, Tally};
use self::readers::Readers;
use self::tasks::FRAMEWORKS;
use crate::Result;
use crate::master::{Master, Scale, Side};
use crate::report::{Figures, median, percentile, processor_time};

/// Number of agents for which the rates are given.
const FULL_SIZE: f64 = 50_000.0;
const LAUNCHES_PER_SECOND: f64 = 500.0;
const DECLINES_PER_LAUNCH: usize = 10;
const NEW_AGENTS_PER_SECOND: f64 = 1.0;

/// Time for the master to finish the admission of the agents.
const SETTLE_TIME: Duration = Duration::from_secs(3);
const REST_TIME: Duration = Duration::from_secs(20);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
/// Number of periods for which the memory of each leader is shown.
const PERIODS: usize = 5;

/// A short history is full early, so that it doesn't look like a leak.
const FLAGS: &[&str] = &["--max_completed_tasks_per_framework=50"];

/// The address of the leading master, or `None` during the failover.
#[derive(Clone, Default)]
struct Leader(Arc<Mutex<Option<SocketAddr>>>);

impl Leader {
    fn get(&self) -> Option<SocketAddr> {
        *lock(&self.0)
    }

    fn set(&self, address: Option<SocketAddr>) {
        *lock(&self.0) = address;
    }
}

/// All clients of the master, except the readers.
struct Cluster {
    scale: Scale,
    leader: Leader,
    fleet: Arc<Fleet>,
    frameworks: Frameworks,
}

pub fn run(side: Side<'_>) -> Result<Figures> {
    let zookeeper = ZooKeeperServer::start();
    let candidate = || Master::candidate(side.folder, &zookeeper.url("/mesos"), FLAGS);
    let mut first = candidate()?;
    first.wait_until_leading()?;
    let mut second = candidate()?;
    let cluster = Cluster::new(side.scale)?;
    let mut figures = Figures::new();

    cluster.follow(&first)?;
    sleep(SETTLE_TIME);
    cluster.work(LAUNCHES_PER_SECOND / 10.0, 0)?;
    sleep(REST_TIME);
    let rest = cluster.frameworks.order(Order::Settle)?;
    figures.insert(
        "MB at rest".into(),
        first.process()?.resident_bytes()? / 1e6,
    );

    let readers = Readers::start(&cluster.leader);
    let (megabytes, first_used) = cluster.keep_busy(&first)?;
    describe_memory(&mut figures, 1, &megabytes);
    cluster.leader.set(None);
    first.kill()?;
    second.wait_until_leading()?;
    let elected = Instant::now();
    let mut busy = cluster.follow(&second)?;
    let seconds = elected.elapsed().as_secs_f64();
    figures.insert("election to all reconciled, seconds".into(), seconds);
    let (megabytes, second_used) = cluster.keep_busy(&second)?;
    describe_memory(&mut figures, 2, &megabytes);
    busy.add(cluster.frameworks.order(Order::Settle)?);
    let launches = busy.launch_millis.len();
    figures.extend([processor_time(first_used + second_used, launches, "launch")]);
    figures.insert("slowest read, seconds".into(), readers.stop()?);

    cluster.check(&second)?;
    describe_launches(&mut figures, &rest, &busy, side.scale.time);
    Ok(figures)
}

impl Cluster {
    fn new(scale: Scale) -> Result<Self> {
        let (leader, fleet) = (Leader::default(), Fleet::start(scale.agents)?);
        Ok(Self {
            scale,
            frameworks: Frameworks::start(scale.agents, &fleet, &leader),
            leader,
            fleet,
        })
    }

    /// Returns the time between two events, for a rate of the full size.
    fn interval(&self, per_second: f64) -> Duration {
        Duration::from_secs_f64(FULL_SIZE / self.scale.agents as f64 / per_second)
    }

    /// Moves frameworks and agents to a new leader. Returns what the frameworks did before.
    fn follow(&self, master: &Master) -> Result<Tally> {
        self.leader.set(Some(master.address));
        let before = self.frameworks.order(Order::Subscribe(master.address))?;
        self.fleet.reregister(master.address)?;
        self.frameworks.order(Order::Reconcile)?;
        Ok(before)
    }

    fn work(&self, launches_per_second: f64, declines: usize) -> Result<()> {
        let interval = self.interval(launches_per_second / FRAMEWORKS as f64);
        let pace = Pace { interval, declines };
        self.frameworks.order(Order::Work(pace)).map(drop)
    }

    /// Keeps a leader busy for half of the time. Returns samples of its memory in megabytes, and its processor time.
    fn keep_busy(&self, master: &Master) -> Result<(Vec<f64>, f64)> {
        let process = master.process()?;
        let used_before = process.seconds()?;
        self.work(LAUNCHES_PER_SECOND, DECLINES_PER_LAUNCH)?;
        let started = Instant::now();
        let end = started + self.scale.time / 2;
        let (mut next_sample, mut next_agent) = (started, started);
        let mut megabytes = Vec::new();
        while Instant::now() < end {
            if next_sample <= next_agent {
                megabytes.push(process.resident_bytes()? / 1e6);
                next_sample += SAMPLE_INTERVAL;
            } else {
                self.fleet.replace_agent()?;
                next_agent += self.interval(NEW_AGENTS_PER_SECOND);
            }
            let next = next_sample.min(next_agent).min(end);
            sleep(next.saturating_duration_since(Instant::now()));
        }
        Ok((megabytes, process.seconds()? - used_before))
    }

    /// Checks that no task is lost or doubled, and that all agents are connected.
    fn check(&self, master: &Master) -> Result<()> {
        let mut believed = self.frameworks.order(Order::Reconcile)?.tasks;
        believed.sort_unstable();
        let running = self.fleet.running_tasks()?;
        if believed != running {
            let (believed, running) = (believed.len(), running.len());
            let text = format!("frameworks have {believed} tasks, agents {running} or other ones");
            return Err(text.into());
        }
        master.wait_for("master/tasks_running", running.len())?;
        master.wait_for("master/tasks_staging", 0)?;
        master.wait_for("master/slaves_connected", self.scale.agents)?;
        master.wait_for("master/slaves_disconnected", 0)
    }
}

fn describe_memory(figures: &mut Figures, leader: usize, megabytes: &[f64]) {
    let periods = megabytes.chunks(megabytes.len().div_ceil(PERIODS).max(1));
    for (period, samples) in (1..).zip(periods) {
        let name = format!("MB of leader {leader}, period {period}");
        figures.insert(name, median(samples));
    }
    let name = format!("MB of leader {leader}, peak");
    figures.insert(name, percentile(megabytes, 100.0));
}

fn describe_launches(figures: &mut Figures, rest: &Tally, busy: &Tally, time: Duration) {
    for (name, tally) in [("at rest", rest), ("busy", busy)] {
        for (rank, percent) in [("p50", 50.0), ("p99", 99.0), ("max", 100.0)] {
            let millis = percentile(&tally.launch_millis, percent);
            figures.insert(format!("launch {name}, {rank} ms"), millis);
        }
    }
    let p99 = |tally: &Tally| percentile(&tally.launch_millis, 99.0);
    figures.insert("launch p99, busy to at rest".into(), p99(busy) / p99(rest));
    let rate = |count: usize| count as f64 / time.as_secs_f64();
    figures.insert("launches/s".into(), rate(busy.launch_millis.len()));
    figures.insert("offers declined/s".into(), rate(busy.declined));
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
