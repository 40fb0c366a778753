//! Follows all tasks by the messages between master and agents, whichever executor runs them.

use std::any::Any;
use std::net::SocketAddr;

use messages::internal::{RunTaskGroupMessage, RunTaskMessage, StatusUpdateMessage};
use messages::v1::{TaskInfo, TaskState, TaskStatus};
use runtime::{Mail, MessageFilter};

use crate::journal::{Journal, TaskEvent};

/// Writes launches and updates into the journal, and lets all messages pass.
#[derive(Debug)]
pub(crate) struct TaskWatch(pub(crate) Journal);

impl MessageFilter for TaskWatch {
    fn passes(&self, mail: &Mail<'_>, message: &mut dyn Any) -> bool {
        if let Some(RunTaskMessage { task, .. }) = message.downcast_ref() {
            self.launch(task, mail.to.address);
        } else if let Some(RunTaskGroupMessage { task_group, .. }) = message.downcast_ref() {
            for task in &task_group.tasks {
                self.launch(task, mail.to.address);
            }
        } else if let Some(StatusUpdateMessage { update, .. }) = message.downcast_ref() {
            self.update(&update.status, mail.from.address);
        }
        true
    }
}

impl TaskWatch {
    fn launch(&self, task: &TaskInfo, agent: SocketAddr) {
        let event = format!("is launched on {}", host(agent));
        self.0
            .note_task(&task.task_id.value, TaskEvent::Launch, event);
    }

    fn update(&self, status: &TaskStatus, agent: SocketAddr) {
        let mut event = format!("is {} on {}", status.state().as_str_name(), host(agent));
        if !status.message().is_empty() {
            event += &format!(": {}", status.message());
        }
        let kind = match status.state() {
            TaskState::TaskFinished => TaskEvent::Finished,
            _ => TaskEvent::Update,
        };
        self.0.note_task(&status.task_id.value, kind, event);
    }
}

fn host(address: SocketAddr) -> String {
    turmoil::reverse_lookup(address.ip()).unwrap_or_else(|| address.ip().to_string())
}
