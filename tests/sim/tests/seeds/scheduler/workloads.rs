//! The services and jobs of a simulation, and their definitions.

use std::fmt;
use std::time::Duration;

use scheduler_core::proxy::{Protocol, PublishedPort};
use serde_json::{Value, json};

/// Time between two checks.
pub const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Number of consecutive failed checks at which an instance may be replaced.
pub const CHECK_FAILURES: u32 = 3;
/// Time in which a new instance may fail its checks.
const CHECK_GRACE_SECONDS: u64 = 10;
/// Time between two attempts of a run.
pub const RETRY_DELAY: Duration = Duration::from_secs(5);
/// Time between two runs of a periodic job.
pub const PERIOD: Duration = Duration::from_secs(10);
/// The command of a pod's second container.
pub const SIDECAR: &str = "sidecar";

/// A service or job. Each has a group of its own, unless it shares volumes.
#[derive(Debug, Clone)]
pub enum Workload {
    Service(Service),
    Job(Job),
}

#[derive(Debug, Clone)]
pub struct Service {
    pub form: Form,
    pub layout: Layout,
    pub checks: Checks,
    pub min_healthy: f64,
    pub max_over: f64,
    /// The number of a service that a deployment finishes first.
    pub after: Option<usize>,
    /// The number of a job that must succeed before each new version.
    pub job: Option<usize>,
    /// Number of instances that a new version has until its promotion. 0 if it needs none.
    pub canary: usize,
    pub publish: Publish,
    /// The protocol of the requests to its published port.
    pub protocol: Protocol,
    /// Whether it names the service in `after` by `uses`, and so needs its port.
    pub uses: bool,
    /// Whether it is in its group's private network.
    /// It then publishes only on loopback.
    pub is_private: bool,
    /// The number of a service whose network it joins as a guest.
    pub front: Option<usize>,
}

/// The number on which a service publishes its port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Publish {
    None,
    Fixed,
    /// One of two numbers, by its version.
    Changing,
}

/// The form of a definition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    Short,
    App,
    Pod,
}

/// The number of a service's instances, and their placement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    Anywhere,
    /// Spread over the zones.
    Zones,
    /// At most one instance of a version on each agent.
    Unique,
    PerAgent,
    /// One instance, which must never run twice.
    Singleton,
    /// Each instance has a persistent volume, or uses those of its group.
    Volumes,
    /// More instances than the cluster has room for.
    Filler,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checks {
    None,
    Agent,
    /// A health check by the agent, and a readiness check by the scheduler.
    AgentAndReadiness,
    Scheduler,
}

#[derive(Debug, Clone, Copy)]
pub struct Job {
    pub trigger: Trigger,
    pub retries: u32,
    /// Whether it has `resume` and a volume, as a detached batch does.
    pub resumes: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trigger {
    Manual,
    Periodic,
    /// At a time of the day that no simulation reaches, unless a clock steps.
    Daily,
    /// By deployments.
    Deploy,
}

/// The behavior of a task. It is the task's command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Program {
    pub workload: usize,
    /// Each change of the command has a greater one.
    pub generation: u32,
    pub flaw: Flaw,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Flaw {
    None,
    /// The task fails soon after its start.
    Crashes,
    /// The task runs, and fails all checks.
    Hangs,
    /// The task needs more than its team's quota. Without one, it crashes.
    TooLarge,
}

/// The parts of a definition that the operator changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    pub program: Program,
    pub count: u32,
    pub volume_megabytes: u32,
    pub is_paused: bool,
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (workload, generation, flaw) = (self.workload, self.generation, self.flaw);
        write!(f, "run {workload} {generation} {flaw:?}")
    }
}

impl Program {
    /// Finds a program in a command, or in the list of a pod's commands.
    pub fn find(text: &str) -> Option<Self> {
        let mut words = text.split_once("run ")?.1.split([' ', ')']);
        Some(Self {
            workload: words.next()?.parse().ok()?,
            generation: words.next()?.parse().ok()?,
            flaw: match words.next()? {
                "Crashes" => Flaw::Crashes,
                "Hangs" => Flaw::Hangs,
                "TooLarge" => Flaw::TooLarge,
                _ => Flaw::None,
            },
        })
    }
}

/// Returns the name of a workload's group.
pub fn group(workload: usize) -> String {
    format!("w{workload}")
}

pub fn name(workload: usize) -> String {
    format!("w{workload}/main")
}

impl Workload {
    pub const fn service(&self) -> Option<&Service> {
        match self {
            Self::Service(service) => Some(service),
            Self::Job(_) => None,
        }
    }

    pub const fn job(&self) -> Option<Job> {
        match self {
            Self::Service(_) => None,
            Self::Job(job) => Some(*job),
        }
    }

    pub fn resumes(&self) -> bool {
        self.job().is_some_and(|it| it.resumes)
    }

    pub fn layout(&self) -> Option<Layout> {
        self.service().map(|it| it.layout)
    }

    pub fn checks(&self) -> Checks {
        self.service().map_or(Checks::None, |it| it.checks)
    }

    /// Returns a definition for `POST /v1/workloads`.
    pub fn definition(&self, settings: &Settings) -> Value {
        match self {
            Self::Job(job) => job.definition(settings),
            Self::Service(service) => match service.form {
                Form::Short => service.short_form(settings),
                Form::App => service.app(settings),
                Form::Pod => service.pod(settings),
            },
        }
    }
}

impl Service {
    /// Returns whether an instance can be replaced by one that starts beside it, on another agent.
    pub const fn can_move(&self) -> bool {
        matches!(
            self.layout,
            Layout::Anywhere | Layout::Zones | Layout::Unique
        )
    }

    /// Returns the port that a version publishes.
    pub fn published(&self, program: Program) -> Option<PublishedPort> {
        let first = 8000 + 2 * u16::try_from(program.workload).ok()?;
        let number = match self.publish {
            Publish::None => return None,
            Publish::Fixed => first,
            Publish::Changing => first + u16::from(program.generation.is_multiple_of(2)),
        };
        Some(PublishedPort {
            number,
            protocol: self.protocol,
            is_loopback: self.is_private,
            is_direct: false,
        })
    }

    fn cpus(&self, settings: &Settings) -> f64 {
        match self.layout {
            _ if settings.program.flaw == Flaw::TooLarge => 3.0,
            Layout::Volumes | Layout::Filler => 0.5,
            _ => 0.05,
        }
    }

    fn short_form(&self, settings: &Settings) -> Value {
        let mut it = json!({
            "service": name(settings.program.workload),
            "command": settings.program.to_string(),
            "instances": settings.count,
            "cpus": self.cpus(settings),
            "rollout": {
                "min_healthy": self.min_healthy, "max_over": self.max_over,
                "min_uptime": 2, "handover": 1, "timeout": 40,
            },
            "backoff": {"max": 5},
        });
        let interval = CHECK_INTERVAL.as_secs();
        if self.checks != Checks::None {
            it["health"] = json!({
                "path": "/", "interval": interval, "timeout": 2,
                "grace": CHECK_GRACE_SECONDS, "failures": CHECK_FAILURES,
            });
        }
        if self.checks == Checks::AgentAndReadiness {
            it["ready"] = json!({"path": "/", "interval": interval, "timeout": 2});
        }
        if self.is_private {
            it["private_network"] = json!(true);
            it["ports"] = json!([{"container": 80}]);
        }
        if let Some(front) = self.front {
            it["networks"] = json!([group(front)]);
        }
        if let Some(port) = self.published(settings.program) {
            let mut entry = json!({"publish": port.number});
            if port.protocol == Protocol::Udp {
                // Checks and `uses` need TCP.
                entry["protocol"] = json!("udp,tcp");
            }
            if port.is_loopback {
                (entry["container"], entry["loopback"]) = (json!(80), json!(true));
            }
            it["ports"] = json!([entry]);
        }
        if let Some(used) = self.after.filter(|_| self.uses) {
            it["uses"] = json!([name(used)]);
        }
        match (self.after.filter(|_| !self.uses), self.job) {
            (Some(other), Some(job)) => it["after"] = json!([name(other), name(job)]),
            (Some(other), None) | (None, Some(other)) => it["after"] = json!(name(other)),
            (None, None) => {}
        }
        if self.canary > 0 {
            it["rollout"]["canary"] = json!(self.canary);
        }
        match self.layout {
            Layout::Anywhere => {}
            Layout::Zones => it["spread"] = json!("zone"),
            Layout::Unique => it["constraints"] = json!(["hostname UNIQUE"]),
            Layout::PerAgent => it["instances"] = json!("per-agent"),
            Layout::Singleton => {
                it["singleton"] = json!(true);
                it["rollout"] = json!({"min_uptime": 2, "handover": 1, "timeout": 40});
            }
            Layout::Volumes => {
                it["volumes"] = json!([{"path": "data", "size": settings.volume_megabytes}]);
            }
            Layout::Filler => it["rollout"] = json!({"max_failures": 1000, "timeout": 3600}),
        }
        it
    }

    fn app(&self, settings: &Settings) -> Value {
        let mut it = json!({
            "id": format!("/{}", name(settings.program.workload)),
            "cmd": settings.program.to_string(),
            "instances": settings.count,
            "cpus": self.cpus(settings), "mem": 32,
            "portDefinitions": [{"port": 0}],
            "upgradeStrategy": self.upgrade_strategy(),
            "maxLaunchDelaySeconds": 5,
        });
        if self.checks != Checks::None {
            let mut check = marathon_check();
            check["path"] = json!("/");
            check["protocol"] = json!(match self.checks {
                Checks::Scheduler => "HTTP",
                _ => "MESOS_HTTP",
            });
            it["healthChecks"] = json!([check]);
        }
        match self.layout {
            Layout::Zones => it["constraints"] = json!([["zone", "GROUP_BY"]]),
            Layout::Unique => it["constraints"] = json!([["hostname", "UNIQUE"]]),
            Layout::Singleton => it["unreachableStrategy"] = json!("disabled"),
            _ => {}
        }
        it
    }

    fn pod(&self, settings: &Settings) -> Value {
        let resources = json!({"cpus": 0.02, "mem": 32});
        let container = |name: &str, command: &str| json!({"name": name, "resources": resources, "exec": {"command": {"shell": command}}});
        let mut main = container("main", &settings.program.to_string());
        if self.checks != Checks::None {
            main["healthCheck"] = marathon_check();
            main["healthCheck"]["exec"] = json!({"command": {"shell": "true"}});
        }
        json!({
            "id": format!("/{}", name(settings.program.workload)),
            "containers": [main, container("side", SIDECAR)],
            "executorResources": resources,
            "scaling": {"kind": "fixed", "instances": settings.count},
            "scheduling": {"upgrade": self.upgrade_strategy(), "backoff": {"maxLaunchDelay": 5}},
        })
    }

    fn upgrade_strategy(&self) -> Value {
        json!({"minimumHealthCapacity": self.min_healthy, "maximumOverCapacity": self.max_over})
    }
}

fn marathon_check() -> Value {
    json!({
        "intervalSeconds": CHECK_INTERVAL.as_secs(), "timeoutSeconds": 1, "delaySeconds": 0,
        "gracePeriodSeconds": CHECK_GRACE_SECONDS, "maxConsecutiveFailures": CHECK_FAILURES,
    })
}

impl Job {
    fn definition(self, settings: &Settings) -> Value {
        let mut it = json!({
            "job": name(settings.program.workload),
            "command": settings.program.to_string(),
            "cpus": 0.05,
            "retries": self.retries,
            "retry_delay": RETRY_DELAY.as_secs(),
            "disabled": settings.is_paused,
        });
        if self.resumes {
            it["resume"] = json!(true);
            it["volumes"] = json!([{"path": "state", "size": settings.volume_megabytes}]);
        }
        let repeat = |interval: &str| json!(format!("R/2026-01-01T03:00:00Z/{interval}"));
        match self.trigger {
            Trigger::Manual => {}
            Trigger::Deploy => it["on_deploy"] = json!(true),
            Trigger::Periodic => it["schedule"] = repeat(&format!("PT{}S", PERIOD.as_secs())),
            Trigger::Daily => it["schedule"] = repeat("P1D"),
        }
        it
    }
}
