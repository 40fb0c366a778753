//! Checks of a running task: when to look, and the meaning of the results.

use std::time::Duration;

use extensions::task::CheckAddress;
use messages::v1::network_info::Protocol;
use messages::v1::{
    CheckInfo, CheckStatusInfo, CommandInfo, HealthCheck, check_info, check_status_info,
    health_check,
};

use crate::exit::Exit;

/// Exit status that stands for a signal, as in shells: 128 and the signal's number.
const SIGNAL_STATUS: i32 = 128;
/// Default path of HTTP checks.
const ROOT: &str = "/";
/// Maximum duration of a probe without a timeout.
const NO_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// Longest time of a check. Larger numbers mean the same, and can't be added to a time.
const MAX_SECONDS: f64 = 1e9;
/// Number of consecutive failures that are all reported of a health check that never kills. Later ones are reported
/// only when their number has doubled, so that the agent's queue for the task keeps room for its recovery.
const MAX_REPORTED_FAILURES: u32 = 800;
/// Longest interval of a health check that never kills, during its grace period. Docker has the same.
const STARTUP_INTERVAL: Duration = Duration::from_secs(5);
/// Status codes that mean success.
const GOOD_STATUSES: std::ops::RangeInclusive<u16> = 200..=399;

/// The two checks that a task can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckKind {
    /// `TaskInfo.check`: its results are reported to the framework.
    Check,
    /// `TaskInfo.health_check`: too many failures kill the task.
    Health,
}

/// A single look at a task.
#[derive(Debug, Clone, PartialEq)]
pub struct Probe {
    /// The way to look.
    pub target: Target,
    /// Maximum duration.
    pub timeout: Duration,
    /// The only address at which an HTTP or TCP probe may reach the task. `None` allows all.
    pub address: Option<CheckAddress>,
}

/// The way to look at a task.
#[derive(Debug, Clone, PartialEq)]
pub enum Target {
    /// Run a command beside the task.
    Command(Box<CommandInfo>),
    /// Send a GET request to a port of the task.
    Http {
        /// Whether to use TLS. Any certificate is accepted.
        is_encrypted: bool,
        /// The port.
        port: u16,
        /// Whether to try the loopback address of IPv6 first.
        is_ipv6: bool,
        /// The path with its query.
        path: String,
    },
    /// Open a connection to a port of the task.
    Tcp {
        /// The port.
        port: u16,
        /// Whether to try the loopback address of IPv6 first.
        is_ipv6: bool,
    },
}

/// The answer of a task to a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Finding {
    /// The command has exited with this status.
    Exited(i32),
    /// The task has responded with this status code.
    Responded(u16),
    /// The task accepts connections.
    Connected,
}

impl Finding {
    /// Converts the end of a check's command.
    pub fn of_exit(exit: Exit) -> ProbeResult {
        match exit {
            Exit::Status(status) => Ok(Self::Exited(status)),
            Exit::Signal { number, .. } => Ok(Self::Exited(SIGNAL_STATUS + number)),
            Exit::OutOfMemory { .. } | Exit::OutputLost { .. } => {
                Err(format!("the command {exit}"))
            }
        }
    }
}

/// Result of a probe. The error is a message for users.
pub type ProbeResult = Result<Finding, String>;

/// A probe that is repeated.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Schedule {
    pub(crate) probe: Probe,
    /// Time from the start of the task until the first probe.
    pub(crate) delay: Duration,
    /// Time from the end of a probe until the next one.
    pub(crate) interval: Duration,
}

impl Schedule {
    /// Returns `None` if the check is of an unknown type.
    pub(crate) fn of_check(check: &CheckInfo) -> Option<Self> {
        use check_info::Type;
        let is = |kind| check.r#type() == kind;
        let command = check.command.as_ref().filter(|_| is(Type::Command));
        let http = check.http.as_ref().filter(|_| is(Type::Http));
        let tcp = check.tcp.as_ref().filter(|_| is(Type::Tcp));
        let target = command
            .map(|it| command_target(&it.command))
            .or_else(|| {
                http.map(|it| http_target(None, Protocol::IPv4, it.port, it.path.as_deref()))
            })
            .or_else(|| tcp.map(|it| tcp_target(Protocol::IPv4, it.port)));
        let (delay, interval) = (check.delay_seconds(), check.interval_seconds());
        Some(Self::new(target?, delay, interval, check.timeout_seconds()))
    }

    fn of_health_check(check: &HealthCheck) -> Option<Self> {
        use health_check::Type;
        // Frameworks from before Mesos 1.0 don't set the type.
        let is = |kind| check.r#type() == kind || check.r#type() == Type::Unknown;
        let command = check.command.as_ref().filter(|_| is(Type::Command));
        let http = check.http.as_ref().filter(|_| is(Type::Http));
        let tcp = check.tcp.as_ref().filter(|_| is(Type::Tcp));
        let target = command
            .map(command_target)
            .or_else(|| {
                http.map(|it| {
                    http_target(
                        it.scheme.as_deref(),
                        it.protocol(),
                        it.port,
                        it.path.as_deref(),
                    )
                })
            })
            .or_else(|| tcp.map(|it| tcp_target(it.protocol(), it.port)));
        let (delay, interval) = (check.delay_seconds(), check.interval_seconds());
        Some(Self::new(target?, delay, interval, check.timeout_seconds()))
    }

    fn new(target: Target, delay: f64, interval: f64, timeout: f64) -> Self {
        let timeout = match seconds(timeout) {
            Duration::ZERO => NO_TIMEOUT,
            timeout => timeout,
        };
        Self {
            probe: Probe {
                target,
                timeout,
                address: None,
            },
            delay: seconds(delay),
            interval: seconds(interval),
        }
    }
}

/// As in Apache Mesos, a variable with a reference to a secret is empty. The agent warns of it.
fn command_target(command: &CommandInfo) -> Target {
    let mut command = command.clone();
    let variables = command
        .environment
        .iter_mut()
        .flat_map(|it| &mut it.variables);
    for variable in variables.filter(|it| model::secrets::value_of(it).is_err()) {
        (variable.r#type, variable.secret) = (None, None);
        variable.value = Some(String::new());
    }
    Target::Command(Box::new(command))
}

fn http_target(
    scheme: Option<&str>,
    protocol: Protocol,
    number: u32,
    path: Option<&str>,
) -> Target {
    Target::Http {
        is_encrypted: scheme == Some("https"),
        port: port(number),
        is_ipv6: protocol == Protocol::IPv6,
        path: path
            .filter(|path| !path.is_empty())
            .unwrap_or(ROOT)
            .to_owned(),
    }
}

fn tcp_target(protocol: Protocol, number: u32) -> Target {
    Target::Tcp {
        port: port(number),
        is_ipv6: protocol == Protocol::IPv6,
    }
}

/// The master has checked that the port is valid. No task listens on port 0.
fn port(number: u32) -> u16 {
    u16::try_from(number).unwrap_or(0)
}

fn seconds(number: f64) -> Duration {
    Duration::try_from_secs_f64(number.min(MAX_SECONDS)).unwrap_or_default()
}

/// Returns the status of a check after its latest probe. Frameworks expect the field for the check's type to
/// be set, even without a result.
pub(crate) fn check_status(check: &CheckInfo, result: Option<&ProbeResult>) -> CheckStatusInfo {
    use check_info::Type;
    let mut status = CheckStatusInfo {
        r#type: check.r#type,
        ..CheckStatusInfo::default()
    };
    let found = result.and_then(|result| result.as_ref().ok());
    match check.r#type() {
        Type::Command => {
            status.command = Some(check_status_info::Command {
                exit_code: match found {
                    Some(Finding::Exited(code)) => Some(*code),
                    _ => None,
                },
            });
        }
        Type::Http => {
            status.http = Some(check_status_info::Http {
                status_code: match found {
                    Some(Finding::Responded(code)) => Some((*code).into()),
                    _ => None,
                },
            });
        }
        Type::Tcp => {
            status.tcp = Some(check_status_info::Tcp {
                succeeded: result.map(Result::is_ok),
            });
        }
        Type::Unknown => {}
    }
    status
}

/// The health of a running task.
#[derive(Debug)]
pub(crate) struct Health {
    pub(crate) schedule: Schedule,
    max_failures: u32,
    /// Time until which failures don't count, unless the task has been healthy before.
    grace_end: Duration,
    has_been_healthy: bool,
    /// Failures since the last success.
    failures: u32,
}

/// A change of a task's health that the framework must hear.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum HealthChange {
    Healthy,
    Unhealthy {
        reason: String,
        /// Whether the task has failed too often and must be killed.
        is_final: bool,
    },
}

impl Health {
    /// Starts to watch a task that runs since `now`. Returns `None` if the check is of an unknown type.
    pub(crate) fn new(check: &HealthCheck, now: Duration) -> Option<Self> {
        Some(Self {
            schedule: Schedule::of_health_check(check)?,
            max_failures: check.consecutive_failures(),
            grace_end: now.saturating_add(seconds(check.grace_period_seconds())),
            has_been_healthy: false,
            failures: 0,
        })
    }

    /// Returns the time until the next probe, after the latest was judged.
    pub(crate) fn interval(&self, now: Duration) -> Duration {
        if self.never_kills() && self.is_in_grace(now) {
            self.schedule.interval.min(STARTUP_INTERVAL)
        } else {
            self.schedule.interval
        }
    }

    /// Returns whether the check has the highest limit, which is the protocol's only way to say so.
    const fn never_kills(&self) -> bool {
        self.max_failures == u32::MAX
    }

    fn is_in_grace(&self, now: Duration) -> bool {
        !self.has_been_healthy && now <= self.grace_end
    }

    /// Judges the result of a probe.
    pub(crate) fn judge(&mut self, result: ProbeResult, now: Duration) -> Option<HealthChange> {
        let failure = match result {
            Ok(Finding::Connected | Finding::Exited(0)) => None,
            Ok(Finding::Exited(code)) => Some(format!("the command exited with status {code}")),
            Ok(Finding::Responded(code)) if GOOD_STATUSES.contains(&code) => None,
            Ok(Finding::Responded(code)) => Some(format!("the task responded with status {code}")),
            Err(reason) => Some(reason),
        };
        let Some(reason) = failure else {
            let is_news = !self.has_been_healthy || self.failures > 0;
            (self.has_been_healthy, self.failures) = (true, 0);
            return is_news.then_some(HealthChange::Healthy);
        };
        if self.is_in_grace(now) {
            return None;
        }
        self.failures += 1;
        let is_repetition =
            self.failures > MAX_REPORTED_FAILURES && !self.failures.is_power_of_two();
        if self.never_kills() && is_repetition {
            return None;
        }
        let is_final = self.failures >= self.max_failures;
        Some(HealthChange::Unhealthy { reason, is_final })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(100);

    fn health(grace_period: f64) -> Health {
        let check = HealthCheck {
            tcp: Some(health_check::TcpCheckInfo {
                port: 80,
                ..Default::default()
            }),
            consecutive_failures: Some(2),
            grace_period_seconds: Some(grace_period),
            ..HealthCheck::default()
        };
        Health::new(&check, NOW).unwrap()
    }

    fn unhealthy(is_final: bool) -> Option<HealthChange> {
        let reason = "refused".to_owned();
        Some(HealthChange::Unhealthy { reason, is_final })
    }

    #[test]
    fn a_task_is_killed_after_consecutive_failures() {
        let mut health = health(0.0);
        let now = NOW + Duration::from_secs(1);
        let refused = || Err("refused".to_owned());
        assert_eq!(health.judge(refused(), now), unhealthy(false));
        assert_eq!(
            health.judge(Ok(Finding::Connected), now),
            Some(HealthChange::Healthy)
        );
        assert_eq!(health.judge(Ok(Finding::Connected), now), None);
        assert_eq!(health.judge(refused(), now), unhealthy(false));
        assert_eq!(health.judge(refused(), now), unhealthy(true));
    }

    #[test]
    fn failures_count_after_the_grace_period_or_the_first_success() {
        let refused = || Err("refused".to_owned());
        let (soon, late) = (NOW + Duration::from_secs(5), NOW + Duration::from_secs(11));
        let mut slow = health(10.0);
        assert_eq!(slow.judge(refused(), soon), None);
        assert_eq!(slow.judge(refused(), late), unhealthy(false));
        let mut quick = health(10.0);
        quick.judge(Ok(Finding::Connected), soon);
        assert_eq!(quick.judge(refused(), soon), unhealthy(false));
    }

    #[test]
    fn a_check_that_never_kills_starts_quickly_and_reports_few_repetitions() {
        let mut health = health(60.0);
        (health.max_failures, health.schedule.interval) = (u32::MAX, Duration::from_secs(300));
        assert_eq!(health.interval(NOW), STARTUP_INTERVAL);
        let late = NOW + Duration::from_secs(61);
        assert_eq!(health.interval(late), Duration::from_secs(300));
        let results = (0..1_000_000).filter_map(|_| health.judge(Err("refused".to_owned()), late));
        assert_eq!(results.count(), 810);
        assert_eq!(
            health.judge(Ok(Finding::Connected), late),
            Some(HealthChange::Healthy)
        );
        assert_eq!(
            health.judge(Err("refused".to_owned()), late),
            unhealthy(false)
        );
    }

    #[test]
    fn endless_times_are_shortened() {
        let check = CheckInfo {
            r#type: Some(check_info::Type::Tcp.into()),
            tcp: Some(check_info::Tcp { port: 80 }),
            delay_seconds: Some(1.8e19),
            interval_seconds: Some(f64::INFINITY),
            timeout_seconds: Some(f64::NAN),
            ..CheckInfo::default()
        };
        let schedule = Schedule::of_check(&check).unwrap();
        assert_eq!(schedule.delay, Duration::from_secs(1_000_000_000));
        assert_eq!(schedule.interval, schedule.delay);
    }

    #[test]
    fn redirects_are_healthy_and_errors_are_not() {
        for (code, is_healthy) in [
            (200, true),
            (399, true),
            (199, false),
            (400, false),
            (503, false),
        ] {
            let change = health(0.0).judge(Ok(Finding::Responded(code)), NOW * 2);
            assert_eq!(change == Some(HealthChange::Healthy), is_healthy, "{code}");
        }
    }

    #[test]
    fn a_check_reports_its_result_in_the_field_of_its_type() {
        let check = |kind: check_info::Type| CheckInfo {
            r#type: Some(kind.into()),
            ..CheckInfo::default()
        };
        let status = |kind, result: &ProbeResult| check_status(&check(kind), Some(result));
        let exited = status(check_info::Type::Command, &Ok(Finding::Exited(3)));
        assert_eq!(exited.command.unwrap().exit_code, Some(3));
        let responded = status(check_info::Type::Http, &Ok(Finding::Responded(404)));
        assert_eq!(responded.http.unwrap().status_code, Some(404));
        let refused = status(check_info::Type::Tcp, &Err("refused".to_owned()));
        assert_eq!(refused.tcp.unwrap().succeeded, Some(false));
        let waiting = check_status(&check(check_info::Type::Tcp), None);
        assert_eq!(waiting.tcp.unwrap().succeeded, None);
    }
}
