//! Delivery of queued tasks to executors whose containers have the resources for them.

use std::sync::Arc;

use messages::v1;
use model::ids::{ContainerId, ExecutorId, FrameworkId, TaskId};
use model::resources::Resources;

use crate::agent::Agent;
use crate::effect::Effect;
use crate::handle::executor_messages;
use crate::handle::status::NewStatus;
use crate::state::{
    Executor, ExecutorConnection, ExecutorPhase, FrameworkPhase, PendingTermination, Queued,
    TaskDemand, Work, container_limits,
};
use crate::turn::Turn;
use crate::{events, task};

impl Agent {
    /// Sends the resources and limits of an executor and its tasks to the containerizer if they
    /// have changed. Work that is queued now is delivered after the containerizer has applied them.
    pub(crate) fn grant(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
    ) {
        self.attach_volumes(turn, framework_id, executor_id);
        let Some(executor) = self.executor_mut(framework_id, executor_id) else {
            return;
        };
        if executor.phase != ExecutorPhase::Running {
            return;
        }
        // A shared executor keeps the limits of its last task, since the next one mostly needs the same.
        if !executor.is_between_tasks() && executor.allocated != executor.granted {
            executor.last_update += 1;
            executor.granted = executor.allocated.clone();
            turn.push(Effect::UpdateContainer {
                container_id: executor.container_id.clone(),
                sequence: executor.last_update,
                resources: executor.granted.clone(),
                limits: executor.limits(),
            });
        }
        let latest = executor.last_update;
        for queued in executor
            .queued
            .iter_mut()
            .filter(|queued| queued.after_update == 0)
        {
            queued.after_update = latest;
        }
    }

    /// Sends an executor the queued work that its container has the resources for.
    pub(crate) fn deliver(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
    ) {
        let Some(framework) = self.framework(framework_id) else {
            return;
        };
        if framework.phase == FrameworkPhase::Terminating {
            return;
        }
        let Some(executor) = self.executor_mut(framework_id, executor_id) else {
            return;
        };
        if executor.phase != ExecutorPhase::Running {
            return;
        }
        if matches!(executor.connection, ExecutorConnection::Driver(_)) {
            self.refuse_groups(turn, framework_id, executor_id);
        }
        let Some(executor) = self.executor_mut(framework_id, executor_id) else {
            return;
        };
        let mut ready = Vec::new();
        while let Some(queued) = executor.queued.pop_front() {
            if queued.after_update > executor.applied_update {
                executor.queued.push_front(queued);
                break;
            }
            executor.mark_launched(&queued);
            ready.push(queued.work);
        }
        if executor.is_bounded() {
            self.watch_team_memory(turn);
        }
        let Some(framework) = self.framework(framework_id) else {
            return;
        };
        let Some(executor) = framework.executors.get(executor_id) else {
            return;
        };
        for work in ready {
            match (&executor.connection, work) {
                (ExecutorConnection::Driver(driver), Work::Task(task)) => {
                    let message =
                        executor_messages::run_task(framework, Arc::unwrap_or_clone(task));
                    turn.tell_driver(&driver.pid, message);
                }
                (_, Work::Task(task)) => {
                    turn.tell(executor, events::launch(Arc::unwrap_or_clone(task)));
                }
                (_, Work::Group(group)) => {
                    turn.tell(executor, events::launch_group(Arc::unwrap_or_clone(group)));
                }
            }
        }
    }

    /// Refuses queued task groups, because libprocess drivers have no message for them.
    fn refuse_groups(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
    ) {
        let Some(executor) = self.executor(framework_id, executor_id) else {
            return;
        };
        let group = |queued: &Queued| match &queued.work {
            Work::Group(group) => Some(Arc::clone(group)),
            Work::Task(_) => None,
        };
        let groups: Vec<_> = executor.queued.iter().filter_map(group).collect();
        for group in groups {
            let status = || {
                NewStatus::new(
                    v1::TaskState::TaskError,
                    v1::task_status::Reason::TaskGroupInvalid,
                    "The executor's driver speaks libprocess, which has no task groups",
                    Some(executor_id.clone()),
                )
            };
            self.end_queued(turn, framework_id, executor_id, &group.tasks, status);
        }
    }

    pub(crate) fn container_updated(
        &mut self,
        turn: &mut Turn<'_, '_>,
        container_id: &ContainerId,
        sequence: u64,
        result: Result<(), String>,
    ) {
        let Some((framework_id, executor_id)) = self.owner_of(container_id) else {
            return;
        };
        match result {
            Ok(()) => {
                if let Some(executor) = self.executor_mut(&framework_id, &executor_id) {
                    executor.applied_update = executor.applied_update.max(sequence);
                }
                self.deliver(turn, &framework_id, &executor_id);
            }
            Err(error) => self.update_failed(turn, &framework_id, &executor_id, &error),
        }
    }

    /// Destroys a container whose resources could not be updated.
    fn update_failed(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
        error: &str,
    ) {
        let Some(framework) = self.framework(framework_id) else {
            return;
        };
        let state = task::gone_state(&framework.info);
        let Some(executor) = self.executor_mut(framework_id, executor_id) else {
            return;
        };
        tracing::error!(container = %executor.container_id, "Failed to update resources: {error}");
        executor.pending_termination = Some(PendingTermination {
            state,
            reason: v1::task_status::Reason::ContainerUpdateFailed,
            message: format!("Failed to update resources for container: {error}"),
        });
        turn.push(Effect::DestroyContainer(executor.container_id.clone()));
    }
}

impl Executor {
    /// Releases the resources of a task.
    pub(crate) fn release(&mut self, resources: &[v1::Resource]) {
        self.allocated -= &Resources::from_proto_lossy(resources);
    }

    /// Adds work to the launched tasks. It must have been taken off the queue before.
    fn mark_launched(&mut self, queued: &Queued) {
        self.ever_sent_task = true;
        self.is_vacant = false;
        for info in queued.work.tasks() {
            let task = task::from_info(info, v1::TaskState::TaskStaging, &self.framework_id);
            self.launched
                .insert(TaskId::from(&info.task_id), Arc::new(task));
        }
    }

    /// Returns the container's limits.
    fn limits(&self) -> std::collections::BTreeMap<String, f64> {
        let queued = self.queued_tasks().map(TaskDemand::from);
        let launched = self.launched.values().map(|task| TaskDemand::from(&**task));
        container_limits(&self.info.resources, queued.chain(launched))
    }
}
