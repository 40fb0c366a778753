//! The settings of a service.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Checker, HealthCheck, ImageCheck, ReadinessCheck};
use crate::Name;

/// A workload whose instances are kept running. The defaults are those of the short form.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Service {
    /// The number of instances.
    pub count: Count,
    /// An instance is healthy if it passes all of these.
    pub health_checks: Vec<HealthCheck>,
    /// A new instance is ready once it has passed all of these.
    pub readiness_checks: Vec<ReadinessCheck>,
    /// The rules for replacing instances by a new version.
    pub rollout: Rollout,
    /// Delays after instances have ended.
    pub backoff: Backoff,
    /// The policy for instances on unreachable agents. `None` waits for them forever, as those with
    /// persistent volumes always do.
    pub unreachable: Option<Unreachable>,
    /// Which of equally healthy instances are stopped first.
    pub kill_order: KillOrder,
    /// Services or groups that a deployment finishes before it starts on this one.
    pub dependencies: Vec<Name>,
    /// Jobs that run once, and must succeed, before a new definition is rolled out.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub jobs: Vec<Name>,
    /// The dependencies whose new instances only have to run, and need not be available.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub until_started: BTreeSet<Name>,
    /// The ends after which an instance is replaced.
    #[serde(skip_serializing_if = "Restart::is_always")]
    pub restart: Restart,
    /// The use of its image's `HEALTHCHECK`.
    #[serde(skip_serializing_if = "ImageCheck::is_default")]
    pub image_check: ImageCheck,
    /// Whether a container's changes to its resolved image outlive its task, for the next one on that agent.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keeps_files: bool,
    /// The count to which `mesos start` returns, while the service is stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopped: Option<Count>,
}

/// The ends after which an instance is replaced.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Restart {
    /// All.
    #[default]
    Always,
    /// All but its own exit with status 0, with which it has finished.
    OnFailure,
    /// All but its own exit, with which it has finished or failed.
    Never,
}

impl Restart {
    fn is_always(&self) -> bool {
        *self == Self::Always
    }
}

/// The number of instances of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Count {
    /// This many, spread over the agents.
    Fixed(u32),
    /// One on each agent that satisfies the constraints.
    PerAgent,
}

/// The rules for replacing instances.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Rollout {
    /// Fraction of the instances that must stay available, from 0 to 1.
    pub min_healthy: f64,
    /// Fraction of additional instances that may exist, from 0 to 1.
    pub max_over: f64,
    /// Time for which an instance without checks must run to count as available.
    pub min_uptime: Duration,
    /// Time for which a replaced or surplus instance with ports is shown as being killed before it
    /// gets the signal, so that load balancers drop it first.
    pub handover: Duration,
    /// Number of failed new instances at which the deployment fails. `None` keeps trying.
    pub max_failures: Option<u32>,
    /// The number that applies instead while a service that this one waits for is starting too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub early_failures: Option<u32>,
    /// Whether an instance's successor starts beside it even on the same volumes of the group.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub starts_first: bool,
    /// Time without a newly available instance after which the deployment fails.
    pub progress_timeout: Option<Duration>,
    /// Whether a failed deployment returns to the latest version that was deployed successfully.
    pub auto_revert: bool,
    /// Whether it doesn't return once another image or command has started on a writable volume.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spares_data: bool,
    /// Number of new instances that run beside the old ones until a user promotes them.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub canary: u32,
}

/// The delay before a launch. It grows with each instance that ends unasked.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Backoff {
    /// The first delay.
    pub initial: Duration,
    /// The factor from one delay to the next, at least 1.
    pub factor: f64,
    /// The longest delay.
    pub max: Duration,
}

/// Timeouts for an instance on an unreachable agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unreachable {
    /// Time after which another instance is started.
    pub replace_after: Duration,
    /// Time after which the instance is forgotten. It is killed if it returns later.
    pub forget_after: Duration,
}

/// The order in which surplus instances are stopped.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum KillOrder {
    /// The latest launch first.
    #[default]
    YoungestFirst,
    /// The earliest launch first.
    OldestFirst,
}

fn is_zero(count: &u32) -> bool {
    *count == 0
}

impl Service {
    /// Returns whether no more tasks than its count may ever run. Marathon has no field for that, but
    /// these three settings.
    pub fn is_singleton(&self) -> bool {
        self.unreachable.is_none()
            && self.rollout.min_healthy == 0.0
            && self.rollout.max_over == 0.0
    }

    /// Returns its count, or the one that it had before it was stopped.
    pub fn count_when_started(&self) -> Count {
        self.stopped.unwrap_or(self.count)
    }

    pub(crate) fn stop(&mut self) {
        if self.count != Count::Fixed(0) {
            (self.stopped, self.count) = (Some(self.count), Count::Fixed(0));
        }
    }

    pub(crate) fn start(&mut self) {
        (self.count, self.stopped) = (self.count_when_started(), None);
    }

    /// Returns the index of the health check that the agent runs. A Mesos task has at most one, and
    /// the scheduler can't run commands.
    pub fn agent_check(&self) -> Option<usize> {
        let checks = || self.health_checks.iter();
        let command = checks().position(|it| it.probe.is_command());
        command.or_else(|| checks().position(|it| it.checker != Checker::Scheduler))
    }
}

impl Default for Service {
    fn default() -> Self {
        Self {
            count: Count::Fixed(1),
            health_checks: Vec::new(),
            readiness_checks: Vec::new(),
            rollout: Rollout::default(),
            backoff: Backoff::default(),
            unreachable: Some(Unreachable::default()),
            kill_order: KillOrder::default(),
            dependencies: Vec::new(),
            jobs: Vec::new(),
            until_started: BTreeSet::new(),
            restart: Restart::Always,
            image_check: ImageCheck::default(),
            keeps_files: false,
            stopped: None,
        }
    }
}

impl Default for Rollout {
    fn default() -> Self {
        Self {
            min_healthy: 1.0,
            max_over: 1.0,
            min_uptime: Duration::from_secs(3),
            handover: Duration::from_secs(3),
            max_failures: Some(3),
            early_failures: None,
            starts_first: false,
            progress_timeout: Some(Duration::from_secs(600)),
            auto_revert: true,
            spares_data: false,
            canary: 0,
        }
    }
}

impl Default for Backoff {
    fn default() -> Self {
        Self {
            initial: Duration::from_secs(1),
            factor: 2.0,
            max: Duration::from_secs(60),
        }
    }
}

impl Default for Unreachable {
    fn default() -> Self {
        Self {
            replace_after: Duration::ZERO,
            forget_after: Duration::from_secs(600),
        }
    }
}
