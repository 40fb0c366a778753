//! Records the results of health checks, from the scheduler's probes and from agents. Plans decide what follows.

use std::mem;
use std::sync::Arc;

use messages::v1::task_status::Reason;
use model::TaskId;

use crate::Timestamp;
use crate::event::Event;
use crate::scheduler::Turn;
use crate::scheduler::parts::{Session, Store};
use crate::scheduler::update::Update;
use crate::spec::{HealthCheck, Service, Spec};
use crate::state::{Instance, Phase};

pub(crate) struct CheckResult {
    /// The check's index in the definition.
    pub(super) index: usize,
    /// The cause if the check has failed.
    pub(super) failure: Option<String>,
    /// Whether this is a further result, and no repetition of the latest one.
    pub(super) is_new: bool,
}

/// Returns the result of the agent's health check with this index, if an update has one.
pub(super) fn read_update(store: &mut Store, index: usize, update: &Update) -> Option<CheckResult> {
    let (is_healthy, entry) = (update.healthy?, store.task_mut(&update.task_id)?);
    // Other updates only repeat the latest result.
    let is_result = update.reason == Some(Reason::TaskHealthCheckStatusUpdated);
    let uuid = &update.uuid;
    Some(CheckResult {
        index,
        failure: (!is_healthy).then(|| match update.short_message() {
            message if is_result && !message.is_empty() => message,
            _ => "the check on the agent has failed".to_owned(),
        }),
        is_new: is_result && mem::replace(&mut entry.last_result, uuid.clone()) != *uuid,
    })
}

/// Records a result, and tells listeners. Returns `None` if the task does not run, or has no such check.
pub(super) fn record(
    store: &mut Store,
    session: &Session,
    task: &TaskId,
    result: CheckResult,
    turn: &mut Turn<'_, '_>,
) -> Option<()> {
    let (workload, old) = store.find_task(task)?;
    // A pod's container may be checked while others start, and is not reported again.
    let is_starting_pod = old.is_starting() && !old.containers.is_empty();
    if old.phase != Phase::Running && !is_starting_pod {
        return None;
    }
    let (spec, index, now) = (workload.spec_of(&old), result.index, turn.now);
    let (check, mut new) = (spec.health_checks().get(index)?, Arc::clone(&old));
    let health = Arc::make_mut(&mut new).health.get_mut(index)?;
    let is_judged_here = !check.has_grace_on_agent() || !runs_on_agent(spec, index);
    let is_excused = is_judged_here && is_in_grace(check, &old, index, now);
    let counts_as_failure = result.failure.is_some() && !is_excused;
    if counts_as_failure {
        // Results that have waited during an outage arrive together, and a success may be among them. So a burst of
        // failures counts as one toward a kill.
        let is_recent = |last| now.since(last) < check.interval / 2;
        let is_catching_up =
            runs_on_agent(spec, index) && session.first_reports_due().is_none_or(|it| now < it);
        let is_burst = check.unhealthy_after.is_none()
            && health.failures > 0
            && (is_catching_up || health.last_failure.is_some_and(is_recent));
        health.failures = (health.failures).saturating_add(u32::from(result.is_new && !is_burst));
        if health.failures >= check.unhealthy_after.unwrap_or(0) {
            health.alive = Some(false);
        }
    }
    if result.failure.is_none() {
        (health.alive, health.failures, health.last_success) = (Some(true), 0, Some(now));
        health.first_success.get_or_insert(now);
    } else if result.is_new || health.last_failure_cause.is_none() {
        (health.last_failure, health.last_failure_cause) = (Some(now), result.failure);
    }
    let name = &workload.name;
    if counts_as_failure && result.is_new {
        turn.publish(Event::CheckFailed(name.clone(), Arc::clone(&new), index));
    }
    if new.is_healthy() != old.is_healthy() {
        turn.publish(Event::HealthChanged(name.clone(), Arc::clone(&new)));
    }
    store.put_health(&workload, new, session.resumed());
    Some(())
}

pub(crate) fn runs_on_agent(spec: &Spec, check: usize) -> bool {
    spec.is_pod() || spec.service().and_then(Service::agent_check) == Some(check)
}

/// Returns whether a check is within its grace period, which also ends with its first success.
pub(super) fn is_in_grace(
    check: &HealthCheck,
    instance: &Instance,
    index: usize,
    now: Timestamp,
) -> bool {
    let first_success = instance.health.get(index).and_then(|it| it.first_success);
    first_success.is_none() && instance.started.is_some_and(|it| now < it + check.grace)
}
