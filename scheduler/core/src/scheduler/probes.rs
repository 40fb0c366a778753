//! The health and readiness checks that the scheduler runs itself, and the results of all.

use std::sync::Arc;
use std::time::Duration;

use messages::v1::TaskStatus;
use messages::v1::task_status::Reason;
use model::TaskId;

use super::updates::message_of;
use super::{Effect, Scheduler, Timer, Turn};
use crate::Timestamp;
use crate::event::Event;
use crate::placement::inner_port;
use crate::spec::{Checker, HealthCheck, Network, PortRef, Probe, Service, Spec, Task};
use crate::state::{Goal, Instance, Phase};

/// Longest interval between health checks while a new instance has not passed one.
const STARTUP_INTERVAL: Duration = Duration::from_millis(500);

/// A check of a task. Each has one timer or one probe in progress, until it is no longer needed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct CheckId {
    /// The task's ID.
    pub task_id: TaskId,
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
    /// The host and port of the task's agent. If no connection to either can be made, the fault may
    /// be the scheduler's.
    pub agent: Option<(String, u16)>,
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
                self.record_health(&id.task_id, index, failure, true, turn);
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
        self.probe_again(id, turn.now);
    }

    /// Shows users why a check has no result. The master notices an agent that is dead.
    pub(super) fn not_reached(&mut self, id: CheckId, reason: String, now: Timestamp) {
        if let (CheckRef::Health(index), Some((workload, instance))) =
            (id.check, self.find_task(&id.task_id))
            && let Some(workload) = self.edit_quietly(&workload.name)
            && let Some(instance) = workload.instances.get_mut(&instance.id)
            && let Some(health) = Arc::make_mut(instance).health.get_mut(index)
        {
            health.last_failure_cause = Some(reason);
        }
        self.probe_again(id, now);
    }

    fn probe_again(&mut self, id: CheckId, now: Timestamp) {
        if let Some((workload, instance)) = self.find_task(&id.task_id)
            && let Some((_, interval)) =
                next_probe(workload.spec_of(&instance), &instance, id.check, now)
        {
            self.timers.insert((now + interval, Timer::Probe(id)));
        }
    }

    /// Records the result of the agent's health check with this index, if an update has one.
    pub(super) fn health_reported(
        &mut self,
        check: Option<usize>,
        status: &TaskStatus,
        turn: &mut Turn<'_, '_>,
    ) {
        let task_id = &TaskId::from(&status.task_id);
        let Some(((index, is_healthy), entry)) =
            check.zip(status.healthy).zip(self.tasks.get_mut(task_id))
        else {
            return;
        };
        // Other updates only repeat the latest result.
        let is_result = status.reason() == Reason::TaskHealthCheckStatusUpdated;
        let uuid = status.uuid.as_ref().map(|uuid| uuid.to_vec());
        let is_new = is_result && std::mem::replace(&mut entry.last_result, uuid.clone()) != uuid;
        let failure = (!is_healthy).then(|| match message_of(status) {
            message if is_result && !message.is_empty() => message,
            _ => "the check on the agent has failed".to_owned(),
        });
        self.record_health(task_id, index, failure, is_new, turn);
    }

    /// Records the result of a health check. The plan decides what follows from it.
    fn record_health(
        &mut self,
        task_id: &TaskId,
        index: usize,
        failure: Option<String>,
        is_new: bool,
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
        let spec = workload.spec_of(&old);
        let check = spec.health_checks().get(index);
        let (Some(check), Some(health)) = (check, instance.health.get_mut(index)) else {
            return;
        };
        // For Marathon's checks on the agent, the executor applies the grace period and the limit.
        let is_judged_here = check.checker != Checker::Agent || !runs_on_agent(spec, index);
        let counts =
            failure.is_some() && !(is_judged_here && is_in_grace(check, &old, index, turn.now));
        // Results that have waited during an outage arrive together, and a success may be among them.
        let is_fresh = (health.last_failure)
            .is_none_or(|last| health.failures == 0 || turn.now.since(last) >= check.interval / 2);
        let was_unchecked = health.last_failure < self.clock.resumed;
        match failure {
            None => {
                health.alive = Some(true);
                health.failures = 0;
                health.first_success.get_or_insert(turn.now);
                health.last_success = Some(turn.now);
            }
            Some(cause) if is_new || health.last_failure_cause.is_none() => {
                health.last_failure = Some(turn.now);
                health.last_failure_cause = Some(cause);
            }
            Some(_) => {}
        }
        if counts {
            health.alive = Some(false);
            health.failures = health
                .failures
                .saturating_add(u32::from(is_new && is_fresh));
        }
        let is_decisive = counts && (was_unchecked || health.failures == check.max_failures);
        let was_unplanned = self.unplanned.contains(name);
        let instance = self.put_instance(name, instance);
        if counts && is_new {
            turn.publish(Event::CheckFailed(name.clone(), instance.clone(), index));
        }
        if instance.is_healthy() != old.is_healthy() {
            turn.publish(Event::HealthChanged(name.clone(), instance));
        } else if !was_unplanned && !is_decisive {
            // Most results change nothing, and a plan looks at all instances.
            self.unplanned.remove(name);
        }
    }
}

fn runs_on_agent(spec: &Spec, check: usize) -> bool {
    spec.is_pod() || spec.service().and_then(Service::agent_check) == Some(check)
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
                .filter(|_| !runs_on_agent(spec, index))?;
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
            agent: (instance.agent.port).map(|port| (instance.agent.host.clone(), port)),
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
