//! RECONCILE: sends a framework the state of its tasks.

use std::cell::LazyCell;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use messages::v1::scheduler::call::reconcile;
use messages::v1::task_status::Reason;
use messages::v1::{TaskState, TaskStatus};
use model::batch::Progress;
use model::ids::{AgentId, FrameworkId, TaskId};
use model::task_state::TaskStateExt as _;
use runtime_core::Time;

use crate::effect::Effect;
use crate::frameworks::Framework;
use crate::input::Unanswered;
use crate::limits::MAX_RECONCILED_AT_ONCE;
use crate::master::Master;
use crate::status::{Verdict, unreachable_since};
use crate::task::Task;
use crate::turn::Turn;

impl Master {
    /// Sends the state of the given tasks, or of all known tasks if the list is empty.
    pub(crate) fn reconcile(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &FrameworkId,
        asked: Vec<reconcile::Task>,
    ) {
        self.metrics_mut().messages_reconcile_tasks += 1;
        let asked = if asked.is_empty() {
            Unanswered::AllTasks(None)
        } else {
            Unanswered::Tasks(asked.into())
        };
        self.answer_some(turn, id, asked);
    }

    /// Answers the first part of a request, unless the connection is busy. Schedules the rest as a
    /// new input, so that the updates for all tasks are never in memory together.
    pub(crate) fn answer_some(
        &self,
        turn: &mut Turn<'_, '_>,
        id: &FrameworkId,
        mut asked: Unanswered,
    ) {
        let Some(framework) = self.frameworks.get(id).filter(|it| it.is_connected()) else {
            return;
        };
        let Some(connection) = framework.connection() else {
            return;
        };
        let is_done = match &mut asked {
            _ if self.busy.contains(connection) => false,
            Unanswered::AllTasks(last) => {
                self.answer_known(turn, framework, last);
                last.is_none()
            }
            Unanswered::Tasks(tasks) => {
                let ended = LazyCell::new(|| ended_tasks(framework));
                for task in first(tasks) {
                    if let Some(status) = self.answer_for(turn, framework, &task, &ended) {
                        self.tell_status(turn, id, status);
                    }
                }
                tasks.is_empty()
            }
            Unanswered::Operations(operations) => {
                for operation in first(operations) {
                    self.answer_operation(turn, id, operation);
                }
                operations.is_empty()
            }
        };
        if !is_done {
            turn.push(Effect::Reconcile {
                framework: id.clone(),
                connection: connection.clone(),
                rest: asked,
            });
        }
    }

    /// Sends the state of the next tasks after `last`. Then sets `last` to the last task sent, or
    /// to `None` if no tasks remain.
    fn answer_known(
        &self,
        turn: &mut Turn<'_, '_>,
        framework: &Framework,
        last: &mut Option<TaskId>,
    ) {
        let after = last.take().map_or(Bound::Unbounded, Bound::Excluded);
        let mut tasks = framework.tasks().range((after, Bound::Unbounded));
        for (_, task) in tasks.by_ref().take(MAX_RECONCILED_AT_ONCE) {
            let status = self.latest_status(framework, task, turn.env.time);
            self.tell_status(turn, framework.id(), status);
            *last = Some(task.id().clone());
        }
        if tasks.next().is_none() {
            *last = None;
        }
    }

    /// Returns the status of one task. Returns `None` while an agent that may run the task has not
    /// reregistered after a master failover.
    fn answer_for<'a>(
        &self,
        turn: &Turn<'_, '_>,
        framework: &Framework,
        asked: &reconcile::Task,
        ended: &LazyCell<Ended<'a>, impl FnOnce() -> Ended<'a>>,
    ) -> Option<TaskStatus> {
        let now = turn.env.time;
        let task_id = TaskId::from(&asked.task_id);
        if let Some(task) = framework.task(&task_id) {
            return Some(self.latest_status(framework, task, now));
        }
        if let Some(task) = ended.get(&task_id) {
            return Some(self.latest_status(framework, task, now));
        }
        let agents = self.agents.view();
        let Some(agent) = asked.agent_id.as_ref().map(AgentId::from) else {
            let unknown = self.unknown(framework, TaskState::TaskUnknown);
            return agents
                .recovered()
                .is_empty()
                .then(|| unknown.of(&task_id, None, now));
        };
        if agents.recovered().contains_key(&agent) {
            return None;
        }
        let since = agents.unreachable().get(&agent);
        let is_known = agents.may_return(&agent) || agents.gone().contains_key(&agent);
        if !is_known && self.has_successor(&agent) {
            let verdict = Verdict {
                message: "Reconciliation: a new agent registered at the same address",
                ..self.unknown(framework, TaskState::TaskGone)
            };
            return Some(verdict.of(&task_id, Some(&agent), now));
        }
        let state = if agents.get(&agent).is_some() {
            // The request may have crossed with the last update.
            (framework.unlisted_end(&task_id)).unwrap_or(TaskState::TaskGone)
        } else if since.is_some() {
            TaskState::TaskUnreachable
        } else if agents.gone().contains_key(&agent) {
            TaskState::TaskGoneByOperator
        } else {
            TaskState::TaskUnknown
        };
        let status = self
            .unknown(framework, state)
            .of(&task_id, Some(&agent), now);
        Some(match since {
            Some(since) => unreachable_since(status, *since),
            None => status,
        })
    }

    /// Returns the status of a known task. A drain doesn't wait for a batch, and the agent may be switched off since. So
    /// a batch gets the agent's own report of an end, with the exit status and the sandbox.
    fn latest_status(&self, framework: &Framework, task: &Task, now: Time) -> TaskStatus {
        if task.has_reported_end()
            && !self
                .agents
                .get(task.agent())
                .is_some_and(|it| it.is_active())
            && Progress::of(framework.info()).is_some()
            && let Some(last) = task
                .last_status()
                .filter(|it| it.state() == task.reported_state())
        {
            return TaskStatus { uuid: None, ..last };
        }
        Verdict::latest(task).of_running(task, now)
    }

    /// Returns the verdict on a task without a record, in a state that the framework's capabilities
    /// allow.
    fn unknown(&self, framework: &Framework, state: TaskState) -> Verdict<'static> {
        let message = match state {
            TaskState::TaskGone | TaskState::TaskDropped => {
                "Reconciliation: Task is unknown to the agent"
            }
            TaskState::TaskError => "Reconciliation: Task was invalid",
            TaskState::TaskFinished | TaskState::TaskKilled | TaskState::TaskFailed => {
                "Reconciliation: Latest task state"
            }
            TaskState::TaskUnreachable => "Reconciliation: Task is unreachable",
            TaskState::TaskGoneByOperator => "Reconciliation: Task is gone",
            _ => "Reconciliation: Task is unknown",
        };
        let aware = framework.capabilities().partition_aware();
        let state = if aware { state } else { state.for_unaware() };
        Verdict {
            state,
            reason: Reason::Reconciliation,
            message,
        }
    }
}

/// Removes and returns the requests that are answered at once.
fn first<T>(asked: &mut VecDeque<T>) -> impl Iterator<Item = T> {
    asked.drain(..asked.len().min(MAX_RECONCILED_AT_ONCE))
}

/// Tasks that have ended, by ID.
type Ended<'a> = BTreeMap<&'a TaskId, &'a Task>;

/// Returns the tasks in the framework's histories whose terminal state was sent to the framework.
/// The request may have crossed with that update. Tasks that were reported as lost are not
/// included.
fn ended_tasks(framework: &Framework) -> Ended<'_> {
    let histories = framework
        .completed_tasks()
        .iter()
        .chain(framework.unreachable_tasks().values());
    histories
        .filter(|task| task.has_reported_end())
        .map(|task| (task.id(), &**task))
        .collect()
}

#[cfg(test)]
mod tests;
