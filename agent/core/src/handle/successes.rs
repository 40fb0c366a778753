//! The success of a batch's command is reported only when its result is on the disk.
//!
//! The update waits here, before the agent records it, so that no checkpoint or report can tell of it earlier. One sync runs
//! at a time, and covers all commands that have ended before its start. The end of a container waits for its successes.
//!
//! A failed sync doesn't tell whose files are lost. So it fails all commands that were running, whenever they end.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::Path;

use extensions::ends::{Details, Limit};
use extensions::results::has_result;
use messages::v1::task_status::Reason;
use messages::v1::{TaskState, TaskStatus};
use model::ids::{ContainerId, ExecutorId, FrameworkId, TaskId};

use crate::agent::Agent;
use crate::effect::Effect;
use crate::handle::disk_space::is_evicted;
use crate::handle::status::NewStatus;
use crate::input::Termination;
use crate::state::Executor;
use crate::turn::Turn;

/// The successes that wait for the disk. Each running task has at most one.
#[derive(Debug, Default)]
pub(crate) struct Successes {
    /// Those that the sync in progress covers.
    syncing: Vec<Success>,
    /// Those for the next sync.
    waiting: Vec<Success>,
    /// The containers that have ended while one of their successes waits.
    exits: Vec<(ContainerId, Option<Termination>)>,
    /// The commands that were running when the latest sync failed, with its error.
    spoiled: BTreeMap<(FrameworkId, TaskId), String>,
}

#[derive(Debug)]
struct Success {
    framework_id: FrameworkId,
    executor_id: ExecutorId,
    status: TaskStatus,
}

impl Successes {
    fn of<'a>(&'a self, executor: &'a Executor) -> impl Iterator<Item = &'a Success> {
        let all = self.syncing.iter().chain(&self.waiting);
        all.filter(|held| {
            held.executor_id == executor.id && held.framework_id == executor.framework_id
        })
    }
}

impl Agent {
    /// Takes an executor's update, or lets it wait for the disk if it is the success of a batch's command.
    pub(crate) fn take_or_hold_update(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
        status: TaskStatus,
    ) {
        let is_success = |executor: &&Executor| {
            status.state() == TaskState::TaskFinished
                && runs_command(executor, &status.task_id.value)
        };
        let Some(executor) = self.executor(framework_id, executor_id).filter(is_success) else {
            return self.take_update(turn, framework_id, executor_id, status);
        };
        // An executor repeats its update when it subscribes again.
        if !self
            .successes
            .of(executor)
            .any(|held| held.status.task_id == status.task_id)
        {
            self.successes.waiting.push(Success {
                framework_id: framework_id.clone(),
                executor_id: executor_id.clone(),
                status,
            });
        }
    }

    /// Returns the sandbox of an ended container, if its executor may have noted a success there without reporting it.
    /// An eviction discards the results.
    pub fn sandbox_with_successes(&self, container_id: &ContainerId) -> Option<&Path> {
        let (framework_id, executor_id) = self.containers.get(container_id)?;
        let executor = self.executor(framework_id, executor_id)?;
        let mut tasks = executor.launched.values();
        let is_open = tasks.any(|task| has_result(task.labels.as_ref())) && !is_evicted(executor);
        is_open.then_some(&executor.directory)
    }

    /// Reports the successes that an executor has noted in this boot, but has not reported itself.
    pub(crate) fn successes_noted(
        &mut self,
        turn: &mut Turn<'_, '_>,
        container_id: &ContainerId,
        notes: &str,
    ) {
        let Some((framework_id, executor_id)) = self.owner_of(container_id) else {
            return;
        };
        for (boot_id, task_id) in notes.lines().filter_map(|line| line.split_once(' ')) {
            let executor = self.executor(&framework_id, &executor_id);
            if self.config.boot_id.as_deref() == Some(boot_id)
                && executor.is_some_and(|executor| runs_command(executor, task_id))
            {
                let message = "Command exited with status 0";
                let owner = Some(executor_id.clone());
                let new = NewStatus::new(
                    TaskState::TaskFinished,
                    Reason::ExecutorTerminated,
                    message,
                    owner,
                );
                let update = self.make_update(turn, &framework_id, &TaskId::from(task_id), new);
                self.take_or_hold_update(turn, &framework_id, &executor_id, update.status);
            }
        }
    }

    /// Lets the end of a container wait if one of its successes does. Returns whether it does.
    pub(crate) fn hold_exit(
        &mut self,
        container_id: &ContainerId,
        termination: Option<&Termination>,
    ) -> bool {
        let owner = self.containers.get(container_id);
        let executor = owner.and_then(|(framework, executor)| self.executor(framework, executor));
        let is_held = executor.is_some_and(|executor| self.successes.of(executor).next().is_some());
        if is_held {
            self.successes
                .exits
                .push((container_id.clone(), termination.cloned()));
        }
        is_held
    }

    /// Starts a sync for the successes that wait, unless one is in progress.
    pub(crate) fn begin_sync(&mut self, turn: &mut Turn<'_, '_>) {
        let Successes {
            syncing, waiting, ..
        } = &mut self.successes;
        if syncing.is_empty() && !waiting.is_empty() {
            std::mem::swap(syncing, waiting);
            turn.push(Effect::SyncResults);
        }
    }

    /// Reports the successes that a sync has covered. They become failures if the disk has refused a write since their start.
    pub(crate) fn results_synced(&mut self, turn: &mut Turn<'_, '_>, result: &Result<(), String>) {
        if let Err(error) = result {
            let commands = self.state.executors().flat_map(|executor| {
                let tasks = executor.launched.keys();
                let commands = tasks.filter(|task| runs_command(executor, task.as_str()));
                commands.map(|task| ((executor.framework_id.clone(), task.clone()), error.clone()))
            });
            self.successes.spoiled = commands.collect();
        }
        for mut held in std::mem::take(&mut self.successes.syncing) {
            let command = (held.framework_id.clone(), (&held.status.task_id).into());
            if let Some(error) = self.successes.spoiled.remove(&command) {
                Details::of_limit(Limit::AgentDisk).add_to(&mut held.status.labels);
                held.status.set_state(TaskState::TaskFailed);
                held.status.set_reason(Reason::ContainerLimitationDisk);
                held.status.message = Some(format!(
                    "The agent could not write the result to its disk: {error}"
                ));
            }
            self.take_update(turn, &held.framework_id, &held.executor_id, held.status);
        }
        for (container_id, termination) in std::mem::take(&mut self.successes.exits) {
            self.container_exited(turn, &container_id, termination.as_ref());
        }
    }
}

/// Returns whether a task is the command of a batch, and has not ended.
fn runs_command(executor: &Executor, task_id: &str) -> bool {
    let task = executor.launched.get(task_id);
    task.is_some_and(|task| has_result(task.labels.as_ref()))
}
