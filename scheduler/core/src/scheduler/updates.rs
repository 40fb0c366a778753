//! Status updates of tasks.

use std::time::Duration;

use messages::v1::{TaskState, TaskStatus};
use model::task_state::TaskStateExt as _;
use model::{AgentId, TaskId};

use super::ends::Ending;
use super::{Effect, Scheduler, TaskRef, Timer, Turn};
use crate::event::Event;
use crate::spec::Service;
use crate::state::{Goal, Instance, Phase, Workload};

/// Interval at which the master is asked about all tasks.
pub(super) const RECONCILE_INTERVAL: Duration = Duration::from_secs(600);

/// Maximum length of a stored message of a task, in bytes.
const MAX_MESSAGE_BYTES: usize = 1000;

impl Scheduler {
    pub(super) fn update(&mut self, mut status: Box<TaskStatus>, turn: &mut Turn<'_, '_>) {
        let task_id = TaskId::from(&status.task_id);
        let agent_id = status.agent_id.as_ref().map(AgentId::from);
        let task = self.find_task(&task_id);
        if let Some((workload, instance)) = &task {
            self.suspect_older_state(instance, &status, turn);
            // Only the master's own updates, which have no UUID, are certain to be the latest.
            if (status.uuid.is_none() || has_ended(&status)) && self.unconfirmed.remove(&task_id) {
                self.unplanned.insert(workload.name.clone());
            }
            // The master has forgotten the agent, which may still run the task.
            if status.state() == TaskState::TaskUnknown && workload.needs_proof_of_end(instance) {
                status.set_state(TaskState::TaskUnreachable);
            }
        }
        let (state, has_ended) = (status.state(), has_ended(&status));
        if task.is_none() && !has_ended {
            self.notice_older_state(&task_id, turn);
        }
        match task {
            Some((workload, instance)) if !instance.containers.is_empty() => {
                self.container_changed(&workload, &instance, &status, turn);
            }
            Some((workload, instance)) if has_ended => {
                let mut instance = Instance::clone(&instance);
                if instance.goal == Goal::Run && was_unhealthy(&status) {
                    instance.goal = Goal::Fail("the health check has failed".to_owned());
                }
                self.task_ended(&workload, &instance, Ending::of(&status), turn);
            }
            Some((workload, instance)) => {
                self.task_changed(&workload, &instance, phase_of(state), &status, turn);
                let service = workload.spec_of(&instance).service();
                self.health_reported(service.and_then(Service::agent_check), &status, turn);
            }
            None if self.note_unknown_task(&status, turn) => {}
            // It was given up while its agent was unreachable.
            None if !has_ended
                && !matches!(state, TaskState::TaskKilling | TaskState::TaskUnreachable) =>
            {
                turn.publish(Event::KilledStray(task_id.clone()));
                turn.effects.push(Effect::Kill(TaskRef {
                    task_id,
                    agent_id: agent_id.clone(),
                }));
            }
            None => {}
        }
        if let (TaskState::TaskUnreachable | TaskState::TaskGoneByOperator, Some(agent)) =
            (state, &agent_id)
        {
            self.agent_lost(agent);
        }
        if let (TaskState::TaskGoneByOperator, Some(agent)) = (state, &agent_id) {
            self.agent_gone(agent, turn.now);
        }
        if status.uuid.is_some() {
            turn.effects.push(Effect::Acknowledge(status));
        }
    }

    /// Records that an instance has reached the phase `reported`, by Mesos' account.
    pub(super) fn task_changed(
        &mut self,
        workload: &Workload,
        old: &Instance,
        reported: Phase,
        status: &TaskStatus,
        turn: &mut Turn<'_, '_>,
    ) {
        let mut instance = old.clone();
        instance.phase = match reported {
            Phase::Unreachable => reported,
            _ if old.goal != Goal::Run || old.phase == Phase::Killing => Phase::Killing,
            // Reconciliation may have told of a later state than this update.
            Phase::Staging | Phase::Starting if old.started.is_some() => Phase::Running,
            _ => reported,
        };
        let is_away = reported == Phase::Unreachable;
        instance.unreachable_since = old.unreachable_since.or(Some(turn.now)).filter(|_| is_away);
        instance.has_data |= matches!(reported, Phase::Starting | Phase::Running);
        let networks = status
            .container_status
            .iter()
            .flat_map(|it| &it.network_infos);
        let addresses = networks
            .flat_map(|it| &it.ip_addresses)
            .filter_map(|it| it.ip_address.clone());
        let addresses: Vec<_> = addresses.collect();
        if !addresses.is_empty() {
            instance.addresses = addresses;
        }
        if reported == Phase::Running && old.started.is_none() {
            instance.started = Some(turn.now);
            self.start_probes(&instance, turn.now);
            self.failures.started(&instance.agent.id);
        }
        if instance != *old {
            let instance = self.put_instance(&workload.name, instance);
            if instance.phase != old.phase {
                let (name, state) = (workload.name.clone(), instance.phase.task_state());
                let message = status.message().to_owned();
                turn.publish(Event::TaskChanged {
                    name,
                    instance,
                    state,
                    message,
                });
            }
        }
    }

    pub(super) fn reconcile_all(&mut self, turn: &mut Turn<'_, '_>) {
        self.timers
            .insert((turn.now + RECONCILE_INTERVAL, Timer::ReconcileAll));
        self.failures.expire(turn.now);
        if !self.tasks.is_empty() {
            turn.effects.push(Effect::Reconcile(self.tasks()));
        }
        turn.effects.push(Effect::Reconcile(Vec::new()));
    }
}

pub(super) fn has_ended(status: &TaskStatus) -> bool {
    status.state().is_terminal() || status.state() == TaskState::TaskUnknown
}

/// Returns whether the executor has killed a task for its health check.
pub(super) fn was_unhealthy(status: &TaskStatus) -> bool {
    status.state() == TaskState::TaskKilled && status.healthy == Some(false)
}

/// Returns the part of an update's message that is stored.
pub(super) fn message_of(status: &TaskStatus) -> String {
    let text = status.message();
    let start = text.get(..text.floor_char_boundary(MAX_MESSAGE_BYTES));
    start.unwrap_or(text).to_owned()
}

/// Returns the phase of a task that has not ended.
pub(super) fn phase_of(state: TaskState) -> Phase {
    match state {
        TaskState::TaskUnreachable => Phase::Unreachable,
        TaskState::TaskKilling => Phase::Killing,
        TaskState::TaskRunning => Phase::Running,
        TaskState::TaskStarting => Phase::Starting,
        _ => Phase::Staging,
    }
}
