//! Sending of status updates to the master. Only one update of each task is sent at a time, and
//! repeated until it is acknowledged.

use std::sync::Arc;

use messages::protocol::AgentToMaster;
use messages::{internal, v1};
use model::ids::{FrameworkId, TaskId};
use uuid::Uuid;

use crate::agent::Agent;
use crate::state::Phase;
use crate::streams::Taken;
use crate::turn::Turn;

impl Agent {
    /// Adds an update to its task's stream, and sends it if it is the first there. Returns false if
    /// the update was not accepted.
    pub(crate) fn stream_update(
        &mut self,
        turn: &mut Turn<'_, '_>,
        update: internal::StatusUpdate,
    ) -> bool {
        let uuid = update
            .uuid
            .as_ref()
            .and_then(|bytes| Uuid::from_slice(bytes).ok());
        let Some(uuid) = uuid else { return false };
        self.end_marked_task(&update);
        self.remember_end(&update);
        let framework = self.framework(&FrameworkId::from(&update.framework_id));
        let is_checkpointed = framework.is_some_and(|framework| framework.info.checkpoint());
        match self
            .streams
            .update(uuid, update, is_checkpointed, turn.env.now)
        {
            Taken::Send(update) => self.forward(turn, *update),
            Taken::Queued | Taken::Duplicate => {}
            Taken::Overflow => {
                tracing::warn!("Rejecting a status update: too many are unacknowledged");
                return false;
            }
        }
        true
    }

    /// Sends an update to the master, together with the task's latest state.
    pub(crate) fn forward(&mut self, turn: &mut Turn<'_, '_>, mut update: internal::StatusUpdate) {
        let Some(master) = self.state.master.clone() else {
            return;
        };
        if self.state.phase != Phase::Running {
            return;
        }
        let framework_id = FrameworkId::from(&update.framework_id);
        let task_id = TaskId::from(&update.status.task_id);
        if let Some(task) = self.task_mut(&framework_id, &task_id) {
            task.status_update_state = Some(update.status.state);
            task.status_update_uuid = update.uuid.clone();
            update.latest_state = Some(task.state);
        }
        let pid = Some(self.config.pid.to_string());
        let message = internal::StatusUpdateMessage { update, pid };
        turn.tell_master(&master.pid, AgentToMaster::StatusUpdate(message));
    }

    /// Returns the record of a task that was delivered and is not completed.
    fn task_mut(&mut self, framework: &FrameworkId, task: &TaskId) -> Option<&mut v1::Task> {
        let framework = self.framework_mut(framework)?;
        let executor = framework.tasks.get(task)?.clone();
        let executor = Arc::make_mut(framework.executors.get_mut(&executor)?);
        let found = match executor.launched.contains_key(task) {
            true => executor.launched.get_mut(task),
            false => executor.terminated.get_mut(task),
        };
        found.map(Arc::make_mut)
    }

    pub(crate) fn resume_status_updates(&mut self, turn: &mut Turn<'_, '_>) {
        for update in self.streams.resume(turn.env.now) {
            self.forward(turn, update);
        }
    }

    /// Sends the unacknowledged updates of one framework's tasks again.
    pub(crate) fn resend_status_updates(&mut self, turn: &mut Turn<'_, '_>, id: &FrameworkId) {
        let keys = self.streams.keys_of(id);
        for update in self.streams.resend(keys, turn.env.now) {
            self.forward(turn, update);
        }
    }

    pub(crate) fn retry_status_updates(&mut self, turn: &mut Turn<'_, '_>) {
        for update in self.streams.retry(turn.env.now) {
            tracing::warn!(task = %update.status.task_id.value, "Resending a task status update");
            self.forward(turn, update);
        }
    }
}
