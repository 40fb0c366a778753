//! Health checks of tasks.

use std::time::Duration;

use messages::v1::health_check::{HttpCheckInfo, TcpCheckInfo, Type};
use messages::v1::{CommandInfo, HealthCheck};

/// A health check for a [`TaskSpec`](super::TaskSpec). Its results arrive in `TaskStatus::healthy`. After three
/// failures in a row, the task is killed.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct Check {
    probe: Probe,
    interval: Duration,
    timeout: Duration,
    grace: Duration,
    max_failures: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Probe {
    Http { port: String, path: String },
    Tcp { port: String },
    Command(String),
}

impl Check {
    /// Creates a check that sends a GET request to the port with this name. It passes on a status from 200 to 399.
    pub fn http(port: &str, path: &str) -> Self {
        Self::of(Probe::Http {
            port: port.to_owned(),
            path: format!("/{}", path.trim_start_matches('/')),
        })
    }

    /// Creates a check that connects to the port with this name.
    pub fn tcp(port: &str) -> Self {
        let port = port.to_owned();
        Self::of(Probe::Tcp { port })
    }

    /// Creates a check that runs a shell command in the task's container. It passes on exit status 0.
    pub fn command(command: &str) -> Self {
        Self::of(Probe::Command(command.to_owned()))
    }

    fn of(probe: Probe) -> Self {
        Self {
            probe,
            interval: Duration::from_secs(5),
            timeout: Duration::from_secs(20),
            grace: Duration::from_secs(60),
            max_failures: 3,
        }
    }

    /// Sets the time between checks. The default is 5 seconds.
    pub fn interval(self, interval: Duration) -> Self {
        Self { interval, ..self }
    }

    /// Sets the time after which a check has failed. The default is 20 seconds.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sets the time after the start in which failures don't count, until a check has passed. The default is a
    /// minute.
    pub fn grace(self, grace: Duration) -> Self {
        Self { grace, ..self }
    }

    /// Sets the number of failures in a row after which the task is killed. The default is 3.
    pub fn max_failures(self, max_failures: u32) -> Self {
        Self {
            max_failures,
            ..self
        }
    }

    /// Returns the name of the port that is checked.
    pub(super) fn port(&self) -> Option<&str> {
        match &self.probe {
            Probe::Http { port, .. } | Probe::Tcp { port } => Some(port),
            Probe::Command(_) => None,
        }
    }

    /// Converts the check. `number` returns the number of a port, if the task has it.
    pub(super) fn to_proto(&self, number: impl Fn(&str) -> Option<u16>) -> Option<HealthCheck> {
        let mut check = HealthCheck {
            delay_seconds: Some(0.0),
            interval_seconds: Some(self.interval.as_secs_f64()),
            timeout_seconds: Some(self.timeout.as_secs_f64()),
            grace_period_seconds: Some(self.grace.as_secs_f64()),
            consecutive_failures: Some(self.max_failures),
            ..HealthCheck::default()
        };
        match &self.probe {
            Probe::Http { port, path } => {
                check.set_type(Type::Http);
                check.http = Some(HttpCheckInfo {
                    port: number(port)?.into(),
                    path: Some(path.clone()),
                    ..HttpCheckInfo::default()
                });
            }
            Probe::Tcp { port } => {
                check.set_type(Type::Tcp);
                check.tcp = Some(TcpCheckInfo {
                    port: number(port)?.into(),
                    protocol: None,
                });
            }
            Probe::Command(command) => {
                check.set_type(Type::Command);
                check.command = Some(CommandInfo {
                    value: Some(command.clone()),
                    ..CommandInfo::default()
                });
            }
        }
        Some(check)
    }
}
