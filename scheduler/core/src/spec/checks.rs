//! Health and readiness checks.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Port, Task};

/// A check that runs as long as an instance does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthCheck {
    /// The request or command that checks.
    pub probe: Probe,
    /// The daemon that checks. The agent runs [one check](super::Service::agent_check), and the
    /// scheduler the others.
    pub checker: Checker,
    /// Time after the start in which failures don't count, until the first success.
    pub grace: Duration,
    /// Time between checks.
    pub interval: Duration,
    /// Time after which a check has failed.
    pub timeout: Duration,
    /// Time before the agent's first check. The scheduler's checks begin at once.
    pub delay: Duration,
    /// Number of consecutive failures at which the instance is killed. 0 never kills it.
    pub max_failures: u32,
    /// For a check that never kills, the number of consecutive failures at which the instance is unhealthy, and its
    /// rollout fails. `None` makes it unhealthy at the first, and leaves the rollout to its timeout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unhealthy_after: Option<u32>,
    /// Whether the agent's check of a published port goes to the address that the proxy dials. Otherwise any address of
    /// the task passes, as for Marathon's checks and for versions up to release 1.14.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dials_like_proxy: bool,
}

/// The test of a health check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Probe {
    /// A `GET` request, which passes with a status from 200 to 399.
    Http {
        /// The port to ask.
        port: PortRef,
        /// The path, with a query if needed.
        path: String,
        /// Whether to use TLS. The certificate is not verified.
        tls: bool,
    },
    /// A TCP connection.
    Tcp(PortRef),
    /// A shell command in the container, which passes with status 0.
    Command(String),
    /// The same without a shell: a program with its arguments.
    Program(Vec<String>),
}

impl Probe {
    /// Returns whether it runs a command in the container, which only the agent can do.
    pub const fn is_command(&self) -> bool {
        matches!(self, Self::Command(_) | Self::Program(_))
    }
}

impl Task {
    /// Returns the port that a probe asks, if the proxy publishes it.
    pub fn proxied_port(&self, probe: &Probe) -> Option<&Port> {
        let (Probe::Http { port, .. } | Probe::Tcp(port)) = probe else {
            return None;
        };
        let port = match *port {
            PortRef::Index(index) => self.ports.get(index),
            PortRef::Number(number) => self.ports.iter().find(|port| port.container == number),
        };
        port.filter(|port| port.publish.is_some() && !port.is_direct)
    }
}

/// The place where a health check runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Checker {
    /// The scheduler, over the network: Marathon's `HTTP`, `HTTPS` and `TCP`.
    Scheduler,
    /// The task's executor: Marathon's `COMMAND` and `MESOS_…`.
    Agent,
    /// The task's executor if it can, as in the short form. The scheduler judges the results.
    Any,
}

/// Number of failures beyond a check's limit at which the executor kills a task that the scheduler
/// has spared. Each failure is a status update, and those wait on the agent while no scheduler leads.
const EXECUTOR_MARGIN: u32 = 300;

impl HealthCheck {
    /// Returns the grace period and the limit of failures that the executor applies.
    pub(crate) fn executor_limits(&self) -> (Duration, u32) {
        // Mesos would kill at the first failure for 0.
        let limit = match self.max_failures {
            0 => u32::MAX,
            limit => limit,
        };
        if self.unhealthy_after.is_some() {
            // Docker makes its first check only after an interval.
            return (self.grace.max(self.interval), limit);
        }
        if self.checker != Checker::Any {
            return (self.grace, limit);
        }
        let in_grace = self.grace.div_duration_f64(self.interval) as u32;
        let margin = EXECUTOR_MARGIN.saturating_add(in_grace);
        (Duration::ZERO, limit.saturating_add(margin))
    }

    /// Returns whether the executor, if it runs this check, reports no failures within the grace period.
    pub(crate) fn has_grace_on_agent(&self) -> bool {
        self.checker == Checker::Agent || self.unhealthy_after.is_some()
    }

    /// Returns whether an instance that was launched with `other` can stay under this check.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        let mut other = other.clone();
        if [self.checker, other.checker].contains(&Checker::Any) {
            other.checker = self.checker;
        }
        other.dials_like_proxy = self.dials_like_proxy;
        *self == other
    }
}

/// The port of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PortRef {
    /// An index into the task's ports.
    Index(usize),
    /// A port number.
    Number(u16),
}

/// A `GET` request that a new instance must pass once before a deployment goes on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadinessCheck {
    /// Its name, for display.
    pub name: String,
    /// The port to ask.
    pub port: PortRef,
    /// The path, with a query if needed.
    pub path: String,
    /// Whether to use TLS. The certificate is not verified.
    pub tls: bool,
    /// Time between checks.
    pub interval: Duration,
    /// Time after which a check has failed.
    pub timeout: Duration,
    /// The HTTP statuses that pass.
    pub statuses: Vec<u16>,
}
