//! The health and readiness checks that the scheduler runs itself.

use std::sync::Arc;
use std::time::Duration;

use model::TaskId;

use super::health;
use super::health::CheckResult;
use crate::Timestamp;
use crate::placement::inner_port;
use crate::scheduler::parts::{Session, Store};
use crate::scheduler::{Effect, Timer, Timers, Turn};
use crate::spec::{Network, PortRef, Probe, Task};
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

/// Sets a timer for each check of an instance that has begun to run.
pub(crate) fn start(timers: &mut Timers, instance: &Instance, now: Timestamp) {
    let health = (0..instance.health.len()).map(CheckRef::Health);
    for check in health.chain((0..instance.ready.len()).map(CheckRef::Readiness)) {
        let task_id = instance.task_id.clone();
        timers.set(Timer::Probe(CheckId { task_id, check }), now);
    }
}

/// Sends the probe whose timer has fired.
pub(crate) fn send(store: &Store, session: &Session, id: CheckId, turn: &mut Turn<'_, '_>) {
    let task = store.find_task(&id.task_id);
    // A scheduler that can't reach the master may not reach the tasks either.
    if !session.is_subscribed() || task.is_none_or(|(_, it)| it.phase != Phase::Running) {
        schedule_next(store, id, turn);
    } else if let Some((request, _)) = next_probe(store, &id, turn.now) {
        turn.effects.push(Effect::Probe(id, request));
    }
}

/// Records the result of a probe.
pub(crate) fn answered(
    store: &mut Store,
    session: &Session,
    id: CheckId,
    result: ProbeResult,
    turn: &mut Turn<'_, '_>,
) {
    match id.check {
        CheckRef::Health(index) => {
            let failure = match result {
                Ok(None | Some(200..=399)) => None,
                Ok(Some(status)) => Some(format!("the response has the status {status}")),
                Err(reason) => Some(reason),
            };
            let result = CheckResult {
                index,
                failure,
                is_new: true,
            };
            health::record(store, session, &id.task_id, result, turn);
        }
        CheckRef::Readiness(index) => _ = record_readiness(store, &id.task_id, index, result),
    }
    schedule_next(store, id, turn);
}

fn record_readiness(
    store: &mut Store,
    task: &TaskId,
    index: usize,
    result: ProbeResult,
) -> Option<()> {
    let (workload, instance) = store.find_task(task)?;
    let checks = &workload.spec_of(&instance).service()?.readiness_checks;
    if checks.get(index)?.statuses.contains(&result.ok()??) {
        let mut ready = Arc::unwrap_or_clone(instance);
        *ready.ready.get_mut(index)? = true;
        store.put_instance(&workload.name, ready);
    }
    Some(())
}

/// Shows users why a check has no result. That is no failure: the master notices an agent that is dead.
pub(crate) fn not_reached(
    store: &mut Store,
    session: &Session,
    id: CheckId,
    reason: String,
    turn: &mut Turn<'_, '_>,
) {
    if let CheckRef::Health(index) = id.check
        && let Some((workload, mut instance)) = store.find_task(&id.task_id)
        && let Some(health) = Arc::make_mut(&mut instance).health.get_mut(index)
    {
        health.last_failure_cause = Some(reason);
        store.put_health(&workload, instance, session.resumed());
    }
    schedule_next(store, id, turn);
}

fn schedule_next(store: &Store, id: CheckId, turn: &mut Turn<'_, '_>) {
    if let Some((_, interval)) = next_probe(store, &id, turn.now) {
        turn.timers.set(Timer::Probe(id), turn.now + interval);
    }
}

/// Returns the request of a check and its interval, or `None` if the scheduler has no more to check.
fn next_probe(store: &Store, id: &CheckId, now: Timestamp) -> Option<(ProbeRequest, Duration)> {
    let (workload, instance) = store.find_task(&id.task_id)?;
    let spec = workload.spec_of(&instance);
    let service = spec.service().filter(|_| instance.goal == Goal::Run)?;
    let request = |port, path: Option<&String>, tls, timeout| {
        let (host, port) = address(&spec.task, &instance, port)?;
        Some(ProbeRequest {
            host,
            port,
            path: path.map(|path| format!("/{}", path.trim_start_matches('/'))),
            tls,
            timeout,
            agent: (instance.agent.port).map(|port| (instance.agent.host.clone(), port)),
        })
    };
    match id.check {
        CheckRef::Health(index) if !health::runs_on_agent(spec, index) => {
            let check = service.health_checks.get(index)?;
            let request = match &check.probe {
                Probe::Http { port, path, tls } => request(*port, Some(path), *tls, check.timeout),
                Probe::Tcp(port) => request(*port, None, false, check.timeout),
                Probe::Command(_) | Probe::Program(_) => None,
            };
            if health::is_in_grace(check, &instance, index, now) {
                return Some((request?, check.interval.min(STARTUP_INTERVAL)));
            }
            Some((request?, check.interval))
        }
        CheckRef::Readiness(index) if instance.ready.get(index) == Some(&false) => {
            let check = service.readiness_checks.get(index)?;
            let request = request(check.port, Some(&check.path), check.tls, check.timeout)?;
            Some((request, check.interval))
        }
        _ => None,
    }
}

/// Returns the address of a port from outside: on the agent if it is mapped, else in the container.
fn address(task: &Task, instance: &Instance, port: PortRef) -> Option<(String, u16)> {
    let host = &instance.agent.host;
    let has_own_address = matches!(task.network, Network::Named(_));
    let own = instance.addresses.first().filter(|_| has_own_address);
    let own = own.unwrap_or(host).clone();
    match port {
        PortRef::Number(number) => Some((own, number)),
        PortRef::Index(index) => match *instance.ports.get(index)? {
            Some(number) => Some((host.clone(), number)),
            None => Some((own, inner_port(task, task.ports.get(index)?, None)?)),
        },
    }
}
