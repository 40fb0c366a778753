//! Status updates from agents: updates the task and informs its framework.

use std::time::Duration;

use messages::internal::StatusUpdateMessage;
use messages::v1::TaskState;
use model::ids::{AgentId, FrameworkId, TaskId};
use model::task_state::TaskStateExt as _;
use runtime_core::Pid;
use tracing::debug;
use uuid::Uuid;

use crate::effect::DriverDetail;
use crate::events;
use crate::master::Master;
use crate::turn::Turn;

/// Time after an agent's return in which its former connection may still bring old updates. Later, an earlier
/// timestamp only means that its clock was set back, and the agent's next attempt gets through.
const OVERTAKING_TIME: Duration = Duration::from_secs(5);

impl Master {
    pub(crate) fn status_update(&mut self, turn: &mut Turn<'_, '_>, message: StatusUpdateMessage) {
        self.metrics_mut().messages_status_update += 1;
        let valid = self.take_status_update(turn, message);
        let count = self.metrics_mut();
        if valid {
            count.valid_status_updates += 1;
        } else {
            count.invalid_status_updates += 1;
        }
    }

    fn take_status_update(
        &mut self,
        turn: &mut Turn<'_, '_>,
        message: StatusUpdateMessage,
    ) -> bool {
        let acknowledgee = message
            .pid
            .as_deref()
            .and_then(|pid| pid.parse::<Pid>().ok());
        let update = message.update;
        let uuid = update
            .uuid
            .as_deref()
            .and_then(|it| Uuid::from_slice(it).ok());
        let agent_id = update.slave_id.as_ref().map(AgentId::from);
        let agent = agent_id.as_ref().and_then(|id| self.agents.get(id));
        let (Some(agent_id), Some(agent), Some(uuid)) = (&agent_id, agent, uuid) else {
            return false;
        };
        let acknowledgee = acknowledgee.unwrap_or_else(|| agent.pid().clone());
        let mut status = update.status;
        status.agent_id = Some(agent_id.to_proto());
        status.timestamp = Some(update.timestamp);
        status.uuid = update.uuid;
        if update.executor_id.is_some() {
            status.executor_id = update.executor_id;
        }
        let Ok(told) = TaskState::try_from(status.state) else {
            return false;
        };
        let latest = update
            .latest_state
            .and_then(|state| TaskState::try_from(state).ok());
        let framework_id = FrameworkId::from(&update.framework_id);
        let task_id = TaskId::from(&status.task_id);
        let is_awaited = agent.awaited_by(&framework_id, &task_id).is_some();
        let was_killed = agent.was_killed(&framework_id, &task_id);
        // The master's clock may have been set back, too.
        let now = turn.env.time;
        let has_just_returned = (agent.reregistered())
            .is_some_and(|time| time <= now && now.since(time) < OVERTAKING_TIME);
        let task = self
            .frameworks
            .get_mut(&framework_id)
            .and_then(|framework| framework.task_mut(&task_id))
            .filter(|task| task.agent() == agent_id);
        let is_known = task.is_some();
        if let Some(task) = task {
            if has_just_returned && task.has_passed_on_later(update.timestamp) {
                debug!(task = %task_id, "ignoring an update that a later one has overtaken");
                return false;
            }
            if task.is_preemption(&status, was_killed) {
                task.explain_preemption(&mut status);
            }
            // Needed even if the framework is disconnected: when it returns, the agent continues
            // with this update.
            task.set_unacknowledged(told, uuid, update.timestamp);
            let growth = task.growth(&status);
            let has_room = growth == 0 || self.admit_bytes(agent_id, growth);
            self.record_task_status(turn, (&framework_id, &task_id), &status, latest, has_room);
        }
        if !is_known
            && let TaskState::TaskFinished
            | TaskState::TaskKilled
            | TaskState::TaskFailed
            | TaskState::TaskError
            | TaskState::TaskDropped = told
            && let Some(framework) = self.frameworks.get_mut(&framework_id)
            && framework.task(&task_id).is_none()
        {
            // An agent's report leaves out a task that has ended before it reached its executor. An update can also
            // arrive after the master has called its task lost.
            framework.add_unlisted_end(task_id.clone(), told);
        }
        if is_awaited {
            self.update_executor_from_status(turn, agent_id, (&framework_id, &task_id), &status);
        }
        let detail = DriverDetail::Update(Some(acknowledgee));
        let told_framework = self.tell(turn, &framework_id, events::update(status), detail);
        if is_known && told.is_terminal() {
            self.check_drain(turn, agent_id);
        }
        is_known && told_framework
    }
}

#[cfg(test)]
mod tests;
