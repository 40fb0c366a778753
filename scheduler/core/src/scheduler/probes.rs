//! The health and readiness checks that the scheduler runs itself.

use std::time::Duration;

use super::{Effect, Scheduler, Timer, Turn};
use crate::Timestamp;
use crate::event::Event;
use crate::placement::inner_port;
use crate::spec::{Checker, HealthCheck, Network, PortRef, Probe, Spec, Task};
use crate::state::{Goal, Instance, Phase};

/// Longest interval between health checks while a new instance has not passed one.
const STARTUP_INTERVAL: Duration = Duration::from_millis(500);

/// A check of a task. Each has one timer or one probe in progress, until it is no longer needed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct CheckId {
    /// The task's ID.
    pub task_id: String,
    /// The check in the task's definition.
    pub check: CheckRef,
}

/// A check in a definition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckRef {
    /// The health check with this index.
    Health(usize),
    /// The readiness check with this index.
    Readiness(usize),
}

/// A connection or request to make.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProbeRequest {
    /// A host name or an IP address.
    pub host: String,
    /// The port.
    pub port: u16,
    /// The path of a `GET` request. Without one, the connection is enough.
    pub path: Option<String>,
    /// Whether to use TLS.
    pub tls: bool,
    /// Time after which the probe has failed.
    pub timeout: Duration,
}

/// The HTTP status if there was a request, or the reason why the probe has failed.
pub type ProbeResult = Result<Option<u16>, String>;

impl Scheduler {
    pub(super) fn start_probes(&mut self, instance: &Instance, now: Timestamp) {
        let health = (0..instance.health.len()).map(CheckRef::Health);
        for check in health.chain((0..instance.ready.len()).map(CheckRef::Readiness)) {
            let task_id = instance.task_id.clone();
            self.timers
                .insert((now, Timer::Probe(CheckId { task_id, check })));
        }
    }

    pub(super) fn probe(&mut self, id: CheckId, turn: &mut Turn<'_, '_>) {
        let Some((workload, instance)) = self.find_task(&id.task_id) else {
            return;
        };
        let Some((request, interval)) =
            next_probe(workload.spec_of(&instance), &instance, id.check, turn.now)
        else {
            return;
        };
        // A scheduler that can't reach the master may not reach the tasks either.
        match instance.phase == Phase::Running && self.is_subscribed {
            true => turn.effects.push(Effect::Probe(id, request)),
            false => drop(self.timers.insert((turn.now + interval, Timer::Probe(id)))),
        }
    }

    pub(super) fn probed(&mut self, id: CheckId, result: ProbeResult, turn: &mut Turn<'_, '_>) {
        let Some((workload, instance)) = self.find_task(&id.task_id) else {
            return;
        };
        let spec = workload.spec_of(&instance);
        match id.check {
            CheckRef::Health(index) => {
                let failure = match result {
                    Ok(None | Some(200..=399)) => None,
                    Ok(Some(status)) => Some(format!("the response has the status {status}")),
                    Err(reason) => Some(reason),
                };
                self.record_health(&id.task_id, index, failure, turn);
            }
            CheckRef::Readiness(index) => {
                let check = spec.service().and_then(|it| it.readiness_checks.get(index));
                let mut ready = Instance::clone(&instance);
                if let (Some(check), Ok(Some(status)), Some(flag)) =
                    (check, result, ready.ready.get_mut(index))
                    && check.statuses.contains(&status)
                {
                    *flag = true;
                    self.put_instance(&workload.name, ready);
                }
            }
        }
        let instance = self
            .find_task(&id.task_id)
            .map_or(instance.clone(), |(_, it)| it);
        if let Some((_, interval)) = next_probe(spec, &instance, id.check, turn.now) {
            self.timers.insert((turn.now + interval, Timer::Probe(id)));
        }
    }

    /// Records the result of a health check, and kills an instance that has failed too many.
    pub(super) fn record_health(
        &mut self,
        task_id: &str,
        index: usize,
        failure: Option<String>,
        turn: &mut Turn<'_, '_>,
    ) {
        let Some((workload, old)) = self.find_task(task_id).filter(|(_, it)| match it.phase {
            // A pod's container may be checked while others start, and is not reported again.
            Phase::Staging | Phase::Starting => !it.containers.is_empty(),
            phase => phase == Phase::Running,
        }) else {
            return;
        };
        let (name, mut instance) = (&workload.name, Instance::clone(&old));
        let check = workload
            .spec_of(&old)
            .service()
            .and_then(|it| it.health_checks.get(index));
        let (Some(check), Some(health)) = (check, instance.health.get_mut(index)) else {
            return;
        };
        // The executor applies the grace period and the limit to its own check.
        let is_own = check.checker == Checker::Scheduler;
        let counts = failure.is_some() && !(is_own && is_in_grace(check, &old, index, turn.now));
        match &failure {
            None => {
                health.alive = Some(true);
                health.failures = 0;
                health.first_success.get_or_insert(turn.now);
                health.last_success = Some(turn.now);
            }
            Some(cause) => {
                health.last_failure = Some(turn.now);
                health.last_failure_cause = Some(cause.clone());
            }
        }
        if counts {
            health.alive = Some(false);
            health.failures = health.failures.saturating_add(1);
        }
        let is_fatal = is_own && (1..=health.failures).contains(&check.max_failures);
        let was_unplanned = self.unplanned.contains(name);
        let instance = self.put_instance(name, instance);
        if counts {
            turn.publish(Event::CheckFailed(name.clone(), instance.clone(), index));
        }
        if instance.is_healthy() != old.is_healthy() {
            turn.publish(Event::HealthChanged(name.clone(), instance.clone()));
        } else if !was_unplanned {
            // Most results change nothing, and a plan looks at all instances.
            self.unplanned.remove(name);
        }
        if let Some(cause) = failure.filter(|_| is_fatal) {
            let goal = Goal::Fail(format!("the health check has failed: {cause}"));
            self.stop(&workload, &instance, goal, Duration::ZERO, turn);
            turn.publish(Event::KilledUnhealthy(name.clone(), instance));
        }
    }
}

fn is_in_grace(check: &HealthCheck, instance: &Instance, index: usize, now: Timestamp) -> bool {
    let has_passed = instance
        .health
        .get(index)
        .is_some_and(|it| it.first_success.is_some());
    !has_passed
        && instance
            .started
            .is_some_and(|started| now < started + check.grace)
}

/// Returns the request of a check and its interval, or `None` if the scheduler has no more to check.
fn next_probe(
    spec: &Spec,
    instance: &Instance,
    check: CheckRef,
    now: Timestamp,
) -> Option<(ProbeRequest, Duration)> {
    let service = spec.service().filter(|_| instance.goal == Goal::Run)?;
    let (port, path, tls, timeout, interval) = match check {
        CheckRef::Health(index) => {
            let check = service
                .health_checks
                .get(index)
                .filter(|it| it.checker == Checker::Scheduler)?;
            let interval = match is_in_grace(check, instance, index, now) {
                true => check.interval.min(STARTUP_INTERVAL),
                false => check.interval,
            };
            match &check.probe {
                Probe::Http { port, path, tls } => {
                    (*port, Some(path), *tls, check.timeout, interval)
                }
                Probe::Tcp(port) => (*port, None, false, check.timeout, interval),
                Probe::Command(_) => return None,
            }
        }
        CheckRef::Readiness(index) => {
            let is_open = instance.ready.get(index) == Some(&false);
            let check = service.readiness_checks.get(index).filter(|_| is_open)?;
            (
                check.port,
                Some(&check.path),
                check.tls,
                check.timeout,
                check.interval,
            )
        }
    };
    let (host, port) = address(&spec.task, instance, port)?;
    let path = path.map(|path| format!("/{}", path.trim_start_matches('/')));
    Some((
        ProbeRequest {
            host,
            port,
            path,
            tls,
            timeout,
        },
        interval,
    ))
}

/// Returns the address of a port from outside: on the agent if it is mapped, else in the container.
fn address(task: &Task, instance: &Instance, port: PortRef) -> Option<(String, u16)> {
    let host = &instance.agent.host;
    let own = instance
        .addresses
        .first()
        .filter(|_| matches!(task.network, Network::Named(_)));
    let own = own.unwrap_or(host).clone();
    match port {
        PortRef::Number(number) => Some((own, number)),
        PortRef::Index(index) => match *instance.ports.get(index)? {
            Some(number) => Some((host.clone(), number)),
            None => Some((own, inner_port(task, task.ports.get(index)?, None)?)),
        },
    }
}
