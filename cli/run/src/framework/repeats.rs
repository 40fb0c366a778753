//! The further runs of a single command. Its user is told of each, and some must not happen.

use messages::v1::{FrameworkId, Task, TaskState, TaskStatus};
use runtime::Context;
use tokio::sync::watch;
use tracing::warn;

use super::Framework;
use crate::journal::State;

/// The runs of a batch's only command.
pub(super) struct Runs {
    /// The task that has started last.
    running: watch::Sender<Option<Task>>,
    /// Whether the latest launch may have run, in this process or in an earlier one.
    may_have_run: bool,
    /// The message with which the latest task has ended.
    end_message: Option<String>,
    /// The ID of the task that must be the last.
    final_task: Option<String>,
}

impl Framework {
    /// Returns a receiver of the task that has started last, if the batch has only one command.
    pub(crate) fn watch_running(&self) -> watch::Receiver<Option<Task>> {
        self.runs.running.subscribe()
    }

    /// Makes this task the last one. The framework fails if the command would have to start again.
    pub(crate) fn forbid_repeats(&mut self, task: String, context: &mut Context<'_, Self>) {
        self.runs.final_task.get_or_insert(task);
        self.refuse_repeat(context);
    }

    /// Follows the task of a single command.
    pub(super) fn note_run(&mut self, status: &TaskStatus) {
        if !self.state.is_single() {
            return;
        }
        self.runs.end_message.clone_from(&status.message);
        if status.state() == TaskState::TaskRunning {
            self.runs.may_have_run = true;
            self.runs.running.send_replace(Some(Task {
                task_id: status.task_id.clone(),
                framework_id: FrameworkId {
                    value: self.state.id.clone().unwrap_or_default(),
                },
                agent_id: status.agent_id.clone().unwrap_or_default(),
                statuses: vec![status.clone()],
                ..Task::default()
            }));
        }
    }

    /// Tells the user if a launch repeats a single command.
    pub(super) fn announce_repeat(&mut self) {
        if self.state.is_single() && std::mem::take(&mut self.runs.may_have_run) {
            warn!("the command starts again{}", self.runs.reason());
        }
    }

    /// Ends the framework if its final task is gone, and the command has no result. Returns whether it has ended.
    pub(super) fn refuse_repeat(&mut self, context: &mut Context<'_, Self>) -> bool {
        let tasks = &self.state.tasks;
        let is_gone = (self.runs.final_task.as_ref()).is_some_and(|id| tasks.get(id).is_none());
        if !is_gone || self.state.plan.is_over(tasks) {
            return false;
        }
        if self.outcome.is_err() {
            return true;
        }
        self.outcome = Err(format!(
            "The command was cut off{}. It doesn't start again, since it has already used its input or output",
            self.runs.reason()
        ));
        self.store_ends(context);
        self.tear_down(context);
        true
    }
}

impl Runs {
    pub(super) fn new(state: &State) -> Self {
        Self {
            running: watch::Sender::new(None),
            may_have_run: state.tasks.launched() > 0,
            end_message: None,
            final_task: None,
        }
    }

    fn reason(&self) -> String {
        let message = self.end_message.as_ref().filter(|text| !text.is_empty());
        message.map_or_else(String::new, |text| format!(" ({text})"))
    }
}
