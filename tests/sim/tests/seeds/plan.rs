//! Draws the setup of a simulation from its seed: the cluster, the jobs and the faults.

mod teams;

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use zookeeper::model::Settings;

pub use self::teams::Chore;
use crate::faults::{self, Fault};

/// The wait of a team before it preempts. It is short, so that preemptions happen.
pub const FAIR_SHARE_TIMEOUT: Duration = Duration::from_secs(5);

/// Duration of tasks that run until they are killed.
const FOR_EVER: Duration = Duration::from_secs(100_000);

/// Setup of a simulation.
#[derive(Debug, Clone)]
pub struct Plan {
    pub seed: u64,
    /// Number of masters.
    pub masters: usize,
    pub master: MasterPlan,
    /// The ZooKeeper ensemble. Without it, a single master stores the registry on its disk.
    pub zookeeper: Option<Settings>,
    pub agents: Vec<AgentPlan>,
    pub frameworks: Vec<FrameworkPlan>,
    /// Maximum latency of a segment without faults.
    pub latency: Duration,
    /// Time step of the simulator. Each host runs alone within a step.
    pub tick: Duration,
    /// Time when the last fault ends.
    pub quiet_from: Duration,
    pub faults: Vec<Fault>,
    /// Whether the cluster has reservations, volumes, quota and maintenance.
    pub has_teams: bool,
    /// The operator's work, with the times when it is due.
    pub chores: Vec<(Duration, Chore)>,
}

/// Numbers of the cluster's members.
#[derive(Debug, Clone, Copy)]
pub struct Members {
    pub masters: usize,
    pub agents: usize,
    pub frameworks: usize,
    pub has_zookeeper: bool,
}

/// Settings of all masters.
#[derive(Debug, Clone)]
pub struct MasterPlan {
    pub ping_timeout: Duration,
    pub ping_timeouts: u32,
    pub reregister_timeout: Duration,
    pub restart_timeout: Option<Duration>,
    pub offer_timeout: Option<Duration>,
    pub idle_offer_timeout: Option<Duration>,
    pub preemption: bool,
    pub team_shares: bool,
    pub fair_share_timeout: Duration,
    /// Weight of the role `*`, unless it has the default.
    pub weight: Option<f64>,
    pub storage: StoragePlan,
}

/// Properties of the disk with the registry.
#[derive(Debug, Clone)]
pub struct StoragePlan {
    /// Maximum duration of a write.
    pub slow: Duration,
    /// Probability that a write fails.
    pub fails: f64,
}

/// Settings of an agent.
#[derive(Debug, Clone)]
pub struct AgentPlan {
    pub cpus: u32,
    pub mem: u32,
    pub shutdown_grace: Duration,
    /// Ranges of its ports.
    pub ports: &'static str,
    /// Its attribute `zone`.
    pub zone: Option<&'static str>,
    /// Whether the machine has a boot ID, by which the agent notices a reboot.
    pub has_boot_id: bool,
}

impl AgentPlan {
    /// Returns the value of the agent's `--resources` flag.
    pub fn resources(&self) -> String {
        let (cpus, mem, ports) = (self.cpus, self.mem, self.ports);
        format!("cpus:{cpus};mem:{mem};disk:1000;ports:[{ports}]")
    }
}

/// Settings and behavior of a framework.
#[derive(Debug, Clone)]
pub struct FrameworkPlan {
    pub speech: Speech,
    pub role: String,
    pub partition_aware: bool,
    pub checkpoint: bool,
    pub failover_timeout: Duration,
    pub jobs: Vec<JobPlan>,
    /// Possible durations of filters in seconds. Each decline picks one.
    pub refuse_seconds: Vec<f64>,
    /// Probability that an offer is held for a while before it is used.
    pub hoards: f64,
    /// Probability that an acknowledgement is delayed, or only sent for the repeated update.
    pub acknowledges_late: f64,
    pub forgets_to_acknowledge: f64,
    /// Whether the framework suppresses offers while it is idle.
    pub suppresses: bool,
    /// Probability that an offer is used for another operation on reservations or volumes.
    pub operates: f64,
    /// Time when the framework tears itself down and starts again.
    pub leaves_at: Option<Duration>,
    /// Time when a second scheduler subscribes.
    pub doubles_at: Option<Duration>,
}

/// Protocol between a framework and the master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Speech {
    Protobuf,
    Json,
    Libprocess,
}

/// A job that a framework must complete once.
#[derive(Debug, Clone)]
pub struct JobPlan {
    pub millicpus: u32,
    pub mem: u32,
    /// Time from which the job can be launched.
    pub from: Duration,
    /// Number of the custom executor, or `None` for the command executor.
    pub executor: Option<u8>,
    pub task: TaskPlan,
    /// Time after which the framework kills the task.
    pub killed_after: Option<Duration>,
    /// Whether the framework doesn't kill the task before all drains have ended.
    pub is_service: bool,
}

/// Size of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Size {
    /// The most common size, because most bugs need only a few participants.
    Small,
    Middle,
    /// 20 agents, 5 frameworks and hundreds of tasks.
    Large,
}

impl Size {
    fn draw(rng: &mut StdRng) -> Self {
        match rng.random_range(0..100) {
            0..90 => Self::Small,
            90..98 => Self::Middle,
            _ => Self::Large,
        }
    }

    fn agents(self, rng: &mut StdRng) -> usize {
        match self {
            Self::Small => rng.random_range(1..=4),
            Self::Middle => rng.random_range(5..=10),
            Self::Large => 20,
        }
    }

    fn frameworks(self, rng: &mut StdRng) -> usize {
        match self {
            Self::Small => rng.random_range(1..=3),
            Self::Middle => rng.random_range(2..=5),
            Self::Large => 5,
        }
    }

    fn jobs(self, rng: &mut StdRng) -> usize {
        match self {
            Self::Small => rng.random_range(3..=15),
            Self::Middle => rng.random_range(10..=30),
            Self::Large => rng.random_range(40..=120),
        }
    }
}

/// Behavior of a task. It is passed to the executor in the task's data.
#[derive(Debug, Clone, PartialEq)]
pub struct TaskPlan {
    /// Time from the launch to TASK_RUNNING.
    pub starts: Duration,
    /// Number of additional updates while it runs.
    pub updates: u32,
    /// Time from TASK_RUNNING to the end.
    pub runs: Duration,
    pub end: TaskEnd,
}

/// Outcome of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TaskEnd {
    Finished,
    Failed,
    /// The executor dies without an update.
    Crash,
}

impl TaskPlan {
    /// Encodes the behavior for the task's data.
    pub fn encode(&self) -> String {
        let end = match self.end {
            TaskEnd::Finished => "finished",
            TaskEnd::Failed => "failed",
            TaskEnd::Crash => "crash",
        };
        let (starts, runs) = (self.starts.as_millis(), self.runs.as_millis());
        format!("{starts} {} {runs} {end}", self.updates)
    }

    /// Decodes a task's data.
    pub fn decode(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        let mut number = || words.next()?.parse::<u64>().ok();
        let starts = Duration::from_millis(number()?);
        let updates = u32::try_from(number()?).ok()?;
        let runs = Duration::from_millis(number()?);
        let end = match words.next()? {
            "finished" => TaskEnd::Finished,
            "failed" => TaskEnd::Failed,
            "crash" => TaskEnd::Crash,
            _ => return None,
        };
        Some(Self {
            starts,
            updates,
            runs,
            end,
        })
    }
}

/// Returns a random duration in milliseconds.
pub fn millis(rng: &mut StdRng, from: u64, to: u64) -> Duration {
    Duration::from_millis(rng.random_range(from..=to))
}

pub fn choose<T: Clone>(rng: &mut StdRng, of: &[T]) -> T {
    of[rng.random_range(0..of.len())].clone()
}

impl Plan {
    /// Draws the setup for a seed. Odd seeds have teams.
    pub fn new(seed: u64) -> Self {
        match seed % 2 {
            0 => Self::basic(seed),
            _ => Self::basic(seed).with_teams(),
        }
    }

    /// Draws a setup in which frameworks only run tasks.
    pub fn basic(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed);
        let size = Size::draw(rng);
        let agents: Vec<_> = (0..size.agents(rng)).map(|_| agent(rng)).collect();
        let quiet_from = millis(rng, 10_000, 60_000);
        let frameworks: Vec<_> = (0..size.frameworks(rng))
            .map(|_| framework(rng, size, quiet_from))
            .collect();
        let master = MasterPlan {
            ping_timeout: choose(rng, &[1, 2, 5].map(Duration::from_secs)),
            ping_timeouts: rng.random_range(2..=5),
            reregister_timeout: millis(rng, 10_000, 60_000),
            restart_timeout: (seed % 5 == 4).then_some(Duration::from_secs(8)),
            offer_timeout: rng.random_bool(0.3).then(|| millis(rng, 2_000, 10_000)),
            idle_offer_timeout: None,
            preemption: false,
            team_shares: false,
            fair_share_timeout: FAIR_SHARE_TIMEOUT,
            weight: None,
            storage: StoragePlan {
                slow: choose(rng, &[0, 0, 100, 1_500]).pipe(Duration::from_millis),
                fails: choose(rng, &[0.0, 0.0, 0.0, 0.05]),
            },
        };
        let latency = choose(rng, &[5, 50, 200, 500].map(Duration::from_millis));
        let (masters, zookeeper) = election(seed);
        let members = Members {
            masters,
            agents: agents.len(),
            frameworks: frameworks.len(),
            has_zookeeper: zookeeper.is_some(),
        };
        let faults = faults::draw(rng, &members, quiet_from);
        Self {
            seed,
            masters,
            master,
            zookeeper,
            agents,
            frameworks,
            latency,
            tick: Duration::from_millis(20),
            quiet_from,
            faults,
            has_teams: false,
            chores: Vec::new(),
        }
    }
}

/// Draws the number of masters and their ensemble. Half of the clusters have only one master, and no
/// ensemble.
fn election(seed: u64) -> (usize, Option<Settings>) {
    // Its own generator keeps the rest of the plan independent of the masters.
    let rng = &mut StdRng::seed_from_u64(!seed);
    if rng.random_bool(0.5) {
        return (1, None);
    }
    let settings = Settings {
        session_timeout: choose(rng, &[2, 5, 10]).pipe(Duration::from_secs),
        latency: choose(rng, &[1, 20, 200]).pipe(Duration::from_millis),
        lag: choose(rng, &[0, 200, 2_000]).pipe(Duration::from_millis),
        loss: choose(rng, &[0.0, 0.0, 0.01, 0.05]),
    };
    (choose(rng, &[1, 3, 3, 5]), Some(settings))
}

fn agent(rng: &mut StdRng) -> AgentPlan {
    AgentPlan {
        cpus: rng.random_range(1..=8),
        mem: rng.random_range(2..=16) * 128,
        shutdown_grace: millis(rng, 500, 5_000),
        ports: "",
        zone: None,
        has_boot_id: false,
    }
}

fn framework(rng: &mut StdRng, size: Size, quiet_from: Duration) -> FrameworkPlan {
    let end = u64::try_from(quiet_from.as_millis()).unwrap_or(u64::MAX);
    FrameworkPlan {
        speech: choose(rng, &[Speech::Protobuf, Speech::Json, Speech::Libprocess]),
        role: choose(rng, &["*", "a", "b", "a/c"]).to_owned(),
        partition_aware: rng.random_bool(0.5),
        checkpoint: rng.random_bool(0.3),
        failover_timeout: choose(rng, &[5, 3600, 3600]).pipe(Duration::from_secs),
        jobs: (0..size.jobs(rng)).map(|_| job(rng)).collect(),
        refuse_seconds: choose(
            rng,
            &[
                vec![0.0],
                vec![5.0],
                vec![0.0, 1.0, 5.0, 30.0],
                vec![5.0, 3600.0],
            ],
        ),
        hoards: choose(rng, &[0.0, 0.0, 0.2, 0.8]),
        acknowledges_late: choose(rng, &[0.0, 0.3]),
        forgets_to_acknowledge: choose(rng, &[0.0, 0.0, 0.2]),
        suppresses: rng.random_bool(0.3),
        operates: 0.0,
        leaves_at: rng.random_bool(0.1).then(|| millis(rng, 0, end)),
        doubles_at: rng.random_bool(0.1).then(|| millis(rng, 0, end)),
    }
}

fn job(rng: &mut StdRng) -> JobPlan {
    let killed_after = rng.random_bool(0.1).then(|| millis(rng, 0, 10_000));
    let runs = match killed_after {
        Some(_) if rng.random_bool(0.3) => FOR_EVER,
        _ => choose(rng, &[100, 1_000, 10_000]).pipe(|most| millis(rng, 0, most)),
    };
    JobPlan {
        millicpus: rng.random_range(1..=8) * 100,
        mem: rng.random_range(1..=4) * 32,
        from: millis(rng, 0, 20_000),
        executor: rng.random_bool(0.3).then(|| rng.random_range(0..2)),
        task: TaskPlan {
            starts: millis(rng, 0, 500),
            updates: choose(rng, &[0, 0, 1, 3]),
            runs,
            end: choose(
                rng,
                &[
                    TaskEnd::Finished,
                    TaskEnd::Finished,
                    TaskEnd::Finished,
                    TaskEnd::Finished,
                    TaskEnd::Failed,
                    TaskEnd::Crash,
                ],
            ),
        },
        killed_after,
        is_service: false,
    }
}

/// Calls a function in method syntax.
trait Pipe: Sized {
    fn pipe<T>(self, next: impl FnOnce(Self) -> T) -> T {
        next(self)
    }
}

impl Pipe for u64 {}
