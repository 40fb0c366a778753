//! Status updates of tasks.

use std::time::Duration;

use extensions::ends::LaunchStage;
use messages::v1::TaskState;
use model::TaskId;

use super::ends::TaskEnd;
use super::{health, images, pods, probes, restore, runs, volume_mounts};
use crate::Timestamp;
use crate::event::Event;
use crate::scheduler::parts::{Agents, Failures, Session, Store};
use crate::scheduler::update::Update;
use crate::scheduler::{Effect, TaskRef, Turn};
use crate::spec::{Restart, Service};
use crate::state::{Acknowledgement, Goal, Instance, Phase};

/// Time after an outage in which an agent repeats the updates that were not acknowledged.
const RESEND_TIME: Duration = Duration::from_secs(60);

/// Applies an update to its instance. A task that no instance has is killed if it was given up, and otherwise listed.
pub(crate) fn received(
    store: &mut Store,
    session: &mut Session,
    failures: &mut Failures,
    update: &mut Update,
    turn: &mut Turn<'_, '_>,
) {
    let Some((workload, old)) = store.find_task(&update.task_id) else {
        if store.counts_as_ended(&update.task_id) {
            kill_stray(store, update, turn);
        } else {
            restore::note_unknown_task(store, session, update, turn);
        }
        return;
    };
    if restore::suggests_lost_state(store, &old, update) {
        session.reconcile_all_once(turn);
    }
    // Only the agent's own update tells whether a run resumes. Without that update it does, which loses no work.
    let may_be_resent = store.is_unconfirmed(&update.task_id)
        && session
            .resumed()
            .is_some_and(|it| turn.now < it + RESEND_TIME);
    if workload.spec().resumes() && update.hides_cause() && may_be_resent {
        return;
    }
    // Wait for the executor's own update: only that one says whether the instance has finished by itself.
    let may_finish =
        (workload.spec_of(&old).service()).is_some_and(|it| it.restart != Restart::Always);
    if may_finish && update.hides_own_exit() && may_be_resent {
        return;
    }
    // A launch that got lost around an outage may never have left the scheduler. It says nothing about its agent.
    let may_be_unsent =
        update.stage() == LaunchStage::NotDelivered && store.is_unconfirmed(&update.task_id);
    // An agent's update may have waited through the outage. Only the master's own are certain to be the latest.
    if update.uuid.is_none() || update.has_ended() {
        store.set_unconfirmed(&update.task_id, false);
    }
    // The master has forgotten the agent, which may still run the task.
    if update.state == TaskState::TaskUnknown && workload.needs_proof_of_end(&old) {
        update.state = TaskState::TaskUnreachable;
        update.end = None;
    }

    if let TaskState::TaskStarting | TaskState::TaskRunning | TaskState::TaskFinished = update.state
    {
        volume_mounts::task_started(store, &old);
        images::task_started(store, &workload, &old.task_id);
    }
    if update.state == TaskState::TaskRunning {
        store.record_seen(&old);
        runs::confirm(store, &workload, &old);
    }

    let (spec, mut new) = (workload.spec_of(&old), Instance::clone(&old));
    let (phase, check) = if old.containers.is_empty() {
        if new.goal == Goal::Run && update.was_killed_unhealthy() {
            new.goal = Goal::Fail("the health check has failed".to_owned());
        }
        (
            update.phase(),
            spec.service().and_then(Service::agent_check),
        )
    } else if let Some(index) = pods::update_container(&mut new, update, turn.now) {
        let container = spec.task.containers().get(index);
        (pods::phase(&new), container.and_then(|it| it.health_check))
    } else {
        return;
    };
    if phase == Phase::Idle {
        let terminal = pods::explain_end(&mut new, update.terminal());
        let mut end = TaskEnd::new(&workload, &new, terminal);
        if !may_be_unsent {
            end.judge_agent(failures, turn.now);
        }
        return end.record(store, turn);
    }

    set_phase(&mut new, phase, update, turn.now);
    if new.started != old.started {
        probes::start(&mut turn.timers, &new, turn.now);
        failures.started(&new.agent.id);
        let has_checks = !new.health.is_empty() || !new.ready.is_empty();
        let min_uptime = spec.service().map(|service| service.rollout.min_uptime);
        if update.state == TaskState::TaskRunning
            && update.uuid.is_some()
            && !has_checks
            && min_uptime > Some(Duration::ZERO)
        {
            new.acknowledgement = Acknowledgement::Pending(update.task_id.clone());
        }
    }
    if new != *old {
        let new = store.put_instance(&workload.name, new);
        if new.phase != old.phase {
            let state = new.phase.task_state();
            turn.publish_task(&workload.name, new, state, update.message.clone());
        }
    }
    if let Some(result) = check.and_then(|index| health::read_update(store, index, update)) {
        health::record(store, session, &update.task_id, result, turn);
    }
}

/// Starts an instance's `min_uptime`, now that nothing holds back the news of its crash.
pub(crate) fn acknowledged(store: &mut Store, task: TaskId, now: Timestamp) {
    if let Some((workload, instance)) = store.find_task(&task)
        && instance.acknowledgement == Acknowledgement::Pending(task)
    {
        store.edit_instance(&workload.name, &instance.id, |instance| {
            instance.acknowledgement = Acknowledgement::Delivered(now);
        });
    }
}

/// Records that a task which has not ended is in the phase `reported`, by Mesos' account.
fn set_phase(instance: &mut Instance, reported: Phase, update: &Update, now: Timestamp) {
    instance.phase = match reported {
        Phase::Unreachable => reported,
        _ if instance.goal != Goal::Run || instance.phase == Phase::Killing => Phase::Killing,
        // Reconciliation may have told of a later state than this update.
        Phase::Staging | Phase::Starting if instance.started.is_some() => Phase::Running,
        _ => reported,
    };
    let since = instance.unreachable_since.unwrap_or(now);
    instance.unreachable_since = (reported == Phase::Unreachable).then_some(since);
    if let Phase::Starting | Phase::Running = reported {
        instance.mark_started();
    }
    if !update.addresses.is_empty() {
        instance.addresses.clone_from(&update.addresses);
    }
    if update.image.is_some() {
        instance.image.clone_from(&update.image);
    }
    if reported == Phase::Running {
        instance.started.get_or_insert(now);
    }
}

/// Kills a task that was given up while its agent was unreachable.
fn kill_stray(store: &mut Store, update: &Update, turn: &mut Turn<'_, '_>) {
    if update.has_ended() && update.uuid.is_some() {
        store.record_confirmed_end(&update.task_id);
    }
    if let Phase::Staging | Phase::Starting | Phase::Running = update.phase() {
        let (task_id, agent_id) = (update.task_id.clone(), update.agent_id.clone());
        turn.publish(Event::KilledStray(task_id.clone()));
        turn.effects
            .push(Effect::Kill(TaskRef { task_id, agent_id }));
    }
}

/// Records what an update says about the task's agent.
pub(crate) fn note_lost_agent(agents: &mut Agents, update: &Update) {
    if let TaskState::TaskGoneByOperator | TaskState::TaskUnreachable = update.state
        && let Some(agent) = &update.agent_id
    {
        agents.record_loss(agent);
    }
}
