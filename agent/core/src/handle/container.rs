//! Container events, and their consequences for the executors and tasks inside.

use std::sync::Arc;

use extensions::ends::{Details, ExecutorFate, Limit};
use messages::v1;
use model::executor_words::EXECUTOR_TERMINATED;
use model::ids::{ContainerId, ExecutorId, FrameworkId};

use crate::agent::Agent;
use crate::effect::Effect;
use crate::handle::disk_space::is_evicted;
use crate::handle::status::NewStatus;
use crate::input::Termination;
use crate::state::{
    Executor, ExecutorConnection, ExecutorPhase, FrameworkPhase, PendingTermination, Phase,
};
use crate::support::pulls_images;
use crate::timer::Timer;
use crate::turn::Turn;

impl Agent {
    pub(crate) fn container_launched(
        &mut self,
        turn: &mut Turn<'_, '_>,
        container_id: &ContainerId,
        status: v1::ContainerStatus,
    ) {
        let Some((framework_id, executor_id)) = self.owner_of(container_id) else {
            turn.push(Effect::DestroyContainer(container_id.clone()));
            return;
        };
        let terminating = self
            .framework(&framework_id)
            .is_none_or(|framework| framework.phase == FrameworkPhase::Terminating);
        let Some(executor) = self.executor_mut(&framework_id, &executor_id) else {
            return;
        };
        executor.container_status = Some(Arc::new(status));
        if terminating || executor.phase == ExecutorPhase::Terminating {
            tracing::warn!(executor = %executor_id, "Killing an executor: it is terminating");
            turn.push(Effect::DestroyContainer(container_id.clone()));
        }
        if let Some(executor) = self.executor(&framework_id, &executor_id)
            && executor.phase == ExecutorPhase::Registering
            && pulls_images(&self.config, &executor.info)
        {
            // Its time begins now that it has its images.
            let timer = Timer::ExecutorRegistration(container_id.clone());
            turn.set_timer(timer, self.config.executor_registration_timeout);
        }
        self.take_early_updates(turn, &framework_id, &executor_id);
    }

    pub(crate) fn container_launch_failed(
        &mut self,
        turn: &mut Turn<'_, '_>,
        container_id: &ContainerId,
        message: &str,
    ) {
        self.state.counters.container_launch_errors += 1;
        let Some((framework_id, executor_id)) = self.owner_of(container_id) else {
            return;
        };
        tracing::error!(
            container = %container_id,
            executor = %executor_id,
            framework = %framework_id,
            "Container failed to start: {message}"
        );
        if let Some(executor) = self.executor_mut(&framework_id, &executor_id) {
            executor
                .pending_termination
                .get_or_insert_with(|| PendingTermination {
                    state: v1::TaskState::TaskFailed,
                    reason: v1::task_status::Reason::ContainerLaunchFailed,
                    message: format!("Failed to launch container: {message}"),
                });
        }
        self.container_exited(turn, container_id, None);
    }

    /// Records the limit that a container has reached. Failures that the executor still reports are
    /// explained by it.
    pub(crate) fn container_limited(
        &mut self,
        container_id: &ContainerId,
        mut termination: Termination,
    ) {
        let Some((framework_id, executor_id)) = self.owner_of(container_id) else {
            return;
        };
        if let Some(executor) = self.executor_mut(&framework_id, &executor_id) {
            executor.explain_by_task(&mut termination);
            executor.explain_by_quota(&mut termination);
            executor.limitation = Some(Arc::new(termination));
        }
    }

    /// Handles the end of a container, or its failed launch. The executor's tasks end with it.
    pub(crate) fn container_exited(
        &mut self,
        turn: &mut Turn<'_, '_>,
        container_id: &ContainerId,
        termination: Option<&Termination>,
    ) {
        let Some((framework_id, executor_id)) = self.owner_of(container_id) else {
            return;
        };
        self.take_early_updates(turn, &framework_id, &executor_id);
        if self.hold_exit(container_id, termination) {
            return;
        }
        self.containers.remove(container_id);
        let status = termination.and_then(|termination| termination.status);
        tracing::info!(executor = %executor_id, framework = %framework_id, ?status, "Executor ended");
        if status.is_some() {
            self.suspect_key(&framework_id, &executor_id);
        }
        self.kill_nested_in(turn, container_id);
        self.disconnect_executor(turn, &framework_id, &executor_id);
        let Some(framework) = self.framework(&framework_id) else {
            return;
        };
        let framework_ends = framework.phase == FrameworkPhase::Terminating;
        let Some(executor) = self.executor_mut(&framework_id, &executor_id) else {
            return;
        };
        executor.phase = ExecutorPhase::Terminated;
        let generated = executor.generated;
        turn.push(Effect::TouchSandboxes(vec![executor.directory.clone()]));
        self.state.counters.executors_terminated += 1;
        self.attach_volumes(turn, &framework_id, &executor_id);
        if framework_ends {
            self.end_silently(&framework_id, &executor_id);
        } else {
            self.end_tasks(turn, &framework_id, &executor_id, termination);
        }
        if !generated {
            self.send_exited_executor(turn, &framework_id, &executor_id, status);
        }
        let incomplete = self
            .executor(&framework_id, &executor_id)
            .is_some_and(Executor::has_incomplete_tasks);
        if self.state.phase == Phase::Terminating || framework_ends || !incomplete {
            self.remove_executor(turn, &framework_id, &executor_id);
        }
        self.remove_framework_if_idle(turn, &framework_id);
    }

    /// Names the agent's key as the likely cause if an executor that needs it has exited before it connected.
    fn suspect_key(&mut self, framework_id: &FrameworkId, executor_id: &ExecutorId) {
        let mut settings = self.config.executor_encryption.iter();
        let key = settings.find(|(name, _)| name.ends_with("KEY_FILE"));
        let Some((_, key)) = key.filter(|_| self.config.domain_socket.is_none()) else {
            return;
        };
        let message = format!(
            "The executor exited before it connected to the agent. Its user must be able to read {key}, \
             unless the agent has --http_executor_domain_sockets"
        );
        if let Some(executor) = self.executor_mut(framework_id, executor_id)
            && executor.phase == ExecutorPhase::Registering
            && (executor.generated || executor.info.r#type() == v1::executor_info::Type::Default)
        {
            executor
                .pending_termination
                .get_or_insert(PendingTermination {
                    state: v1::TaskState::TaskFailed,
                    reason: v1::task_status::Reason::ExecutorTerminated,
                    message,
                });
        }
    }

    /// Ends the tasks of a terminating framework, for which no status updates are sent.
    fn end_silently(&mut self, framework_id: &FrameworkId, executor_id: &ExecutorId) {
        let Some(executor) = self.executor_mut(framework_id, executor_id) else {
            return;
        };
        for (task_id, task) in std::mem::take(&mut executor.launched) {
            executor.terminated.insert(task_id, task);
        }
    }

    /// Sends a terminal status update for each task that has not ended yet.
    fn end_tasks(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
        termination: Option<&Termination>,
    ) {
        let Some(executor) = self.executor(framework_id, executor_id) else {
            return;
        };
        let verdict = Verdict::new(executor, termination);
        let launched: Vec<_> = executor.launched.keys().cloned().collect();
        let queued: Vec<v1::TaskInfo> = executor.queued_tasks().cloned().collect();
        for task_id in launched {
            self.agent_update(turn, framework_id, &task_id, verdict.status(executor_id));
        }
        let status = || verdict.status(executor_id);
        self.end_queued(turn, framework_id, executor_id, &queued, status);
    }

    /// Closes the stream and cancels the timers of an executor whose container has ended.
    fn disconnect_executor(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
    ) {
        let Some(executor) = self.executor_mut(framework_id, executor_id) else {
            return;
        };
        let container_id = executor.container_id.clone();
        let connection = std::mem::replace(&mut executor.connection, ExecutorConnection::None);
        if let ExecutorConnection::Stream(stream) = connection {
            self.streams_by_call.remove(&stream);
            turn.push(Effect::CloseStream(stream));
        }
        turn.cancel_timer(Timer::ExecutorRegistration(container_id.clone()));
        turn.cancel_timer(Timer::ExecutorShutdown(container_id.clone()));
        turn.cancel_timer(Timer::TaskKill(container_id.clone()));
        turn.cancel_timer(Timer::ExecutorIdle(container_id.clone()));
        turn.cancel_timer(Timer::ExecutorHeartbeat(container_id));
    }

    pub(crate) fn executor_registration_timeout(
        &mut self,
        turn: &mut Turn<'_, '_>,
        container_id: &ContainerId,
    ) {
        let Some((framework_id, executor_id)) = self.owner_of(container_id) else {
            return;
        };
        // A pull takes as long as it makes progress.
        if let Some(executor) = self.executor(&framework_id, &executor_id)
            && executor.container_status.is_none()
            && pulls_images(&self.config, &executor.info)
        {
            return;
        }
        let limit = self.config.executor_registration_timeout;
        let terminating = self
            .framework(&framework_id)
            .is_none_or(|framework| framework.phase == FrameworkPhase::Terminating);
        let Some(executor) = self.executor_mut(&framework_id, &executor_id) else {
            return;
        };
        if terminating || executor.phase != ExecutorPhase::Registering {
            return;
        }
        let limit = runtime_core::units::DurationText(limit);
        tracing::info!(executor = %executor_id, "Terminating executor: not registered in {limit}");
        let termination = PendingTermination {
            state: v1::TaskState::TaskFailed,
            reason: v1::task_status::Reason::ExecutorRegistrationTimeout,
            message: format!("Executor did not register within {limit}"),
        };
        executor.destroy(turn, termination);
    }
}

impl Executor {
    /// Destroys the executor's container at once. Its tasks will end as `termination` says.
    pub(crate) fn destroy(&mut self, turn: &mut Turn<'_, '_>, termination: PendingTermination) {
        self.phase = ExecutorPhase::Terminating;
        self.pending_termination = Some(termination);
        turn.push(Effect::DestroyContainer(self.container_id.clone()));
    }
}

/// The status of tasks whose container has ended. The containerizer's state and reason take
/// precedence over the agent's pending termination. The message contains the texts of both.
struct Verdict {
    state: v1::TaskState,
    reason: v1::task_status::Reason,
    message: String,
    limited_resources: Vec<v1::Resource>,
    details: Details,
}

impl Verdict {
    fn new(executor: &Executor, termination: Option<&Termination>) -> Self {
        let termination = executor.limitation.as_deref().or(termination);
        let pending = executor.pending_termination.as_ref();
        let mut messages: Vec<&str> = Vec::new();
        messages.extend(pending.map(|pending| pending.message.as_str()));
        messages.extend(termination.and_then(|termination| termination.message.as_deref()));
        let limit = if is_evicted(executor) {
            Some(Limit::AgentDisk)
        } else {
            // The helpers of a launch are other programs, and report a full disk in the system's words.
            pending.and_then(|pending| Details::from_words(&pending.message).limit)
        };
        Self {
            details: Details {
                limit,
                reboot: termination.is_some_and(|termination| termination.reboot),
                ..Details::of_executor(ExecutorFate::Gone)
            },
            state: termination
                .and_then(|termination| termination.state)
                .or_else(|| pending.map(|pending| pending.state))
                .unwrap_or(v1::TaskState::TaskFailed),
            reason: termination
                .and_then(|termination| termination.reason)
                .or_else(|| pending.map(|pending| pending.reason))
                .unwrap_or(v1::task_status::Reason::ExecutorTerminated),
            message: match messages.is_empty() {
                true => EXECUTOR_TERMINATED.into(),
                false => messages.join("; "),
            },
            limited_resources: termination
                .map(|termination| termination.limited_resources.clone())
                .unwrap_or_default(),
        }
    }

    fn status(&self, executor_id: &ExecutorId) -> NewStatus {
        NewStatus {
            state: self.state,
            reason: self.reason,
            message: self.message.clone(),
            executor_id: Some(executor_id.clone()),
            limited_resources: self.limited_resources.clone(),
            details: self.details,
        }
    }
}

impl Agent {
    /// Handles the end of an executor's event stream. The executor may subscribe again.
    pub(crate) fn stream_closed(&mut self, turn: &mut Turn<'_, '_>, stream: crate::effect::CallId) {
        let Some(container_id) = self.streams_by_call.remove(&stream) else {
            return;
        };
        turn.cancel_timer(Timer::ExecutorHeartbeat(container_id.clone()));
        let Some((framework_id, executor_id)) = self.owner_of(&container_id) else {
            return;
        };
        let Some(executor) = self.executor_mut(&framework_id, &executor_id) else {
            return;
        };
        if executor.connection == ExecutorConnection::Stream(stream) {
            tracing::info!(executor = %executor_id, "The executor closed its stream");
            executor.connection = ExecutorConnection::None;
        }
    }
}

#[cfg(test)]
mod tests {
    use messages::protocol::AgentToMaster;
    use std::time::Duration;

    use super::*;
    use crate::input::Input;
    use crate::testing::{World, command_task, executor_task, uuid};

    #[test]
    fn a_failed_launch_fails_its_task() {
        let mut world = World::registered();
        world.run(command_task("t", "true"));
        let container_id = world.executor("t").container_id.clone();
        world.take();
        let message = "Failed to fetch all URIs".into();
        world.input(Input::ContainerLaunchFailed {
            container_id,
            message,
        });
        let update = world.only_update();
        assert_eq!(update.status.state(), v1::TaskState::TaskFailed);
        assert_eq!(
            update.status.reason(),
            v1::task_status::Reason::ContainerLaunchFailed
        );
        assert_eq!(
            update.status.message(),
            "Failed to launch container: Failed to fetch all URIs"
        );
        assert!(update.status.container_status.is_none());
        assert_eq!(
            world
                .agent
                .snapshot()
                .state
                .counters
                .container_launch_errors,
            1
        );
        world.acknowledge_sent(&update);
        assert!(world.agent.snapshot().state.frameworks.is_empty());
    }

    #[test]
    fn tasks_end_with_their_executor() {
        let mut world = World::registered();
        world.run(executor_task("t1", "e"));
        let container_id = world.launched("e");
        world.subscribe("e");
        world.run(executor_task("t2", "e"));
        world.take();
        world.exited(
            container_id,
            Termination {
                status: Some(256),
                ..Default::default()
            },
        );
        let sent = world.sent();
        let [
            AgentToMaster::StatusUpdate(first),
            AgentToMaster::StatusUpdate(second),
            AgentToMaster::ExitedExecutor(exited),
        ] = &sent[..]
        else {
            panic!("{sent:?}")
        };
        assert_eq!(first.update.status.task_id.value, "t1");
        assert_eq!(second.update.status.task_id.value, "t2");
        assert_eq!(first.update.status.message(), "Executor terminated");
        assert_eq!(
            first.update.status.reason(),
            v1::task_status::Reason::ExecutorTerminated
        );
        assert_eq!(exited.status, 256);
        assert_eq!(exited.executor_id.value, "e");
    }

    #[test]
    fn an_exceeded_limit_is_reported() {
        let mut world = World::registered();
        let container_id = world.running_command_task("t");
        world.take();
        world.exited(
            container_id,
            Termination {
                status: Some(9),
                reason: Some(v1::task_status::Reason::ContainerLimitationMemory),
                message: Some("Memory limit exceeded".into()),
                limited_resources: crate::testing::resources("mem:64").to_proto(),
                ..Default::default()
            },
        );
        let status = world.only_update().status;
        assert_eq!(status.message(), "Memory limit exceeded");
        assert_eq!(
            status.reason(),
            v1::task_status::Reason::ContainerLimitationMemory
        );
        assert_eq!(status.limitation.unwrap().resources.len(), 1);
    }

    #[test]
    fn a_finished_task_is_not_failed_by_its_executors_end() {
        let mut world = World::registered();
        let container_id = world.running_command_task("t");
        world.update("t", "t", v1::TaskState::TaskFinished, uuid(1));
        world.take();
        world.exited(
            container_id,
            Termination {
                status: Some(0),
                ..Default::default()
            },
        );
        assert!(world.updates().is_empty());
        world.acknowledge("t", uuid(1));
        let state = world.agent.snapshot().state;
        assert!(state.frameworks.is_empty());
        assert_eq!(state.counters.tasks_finished, 1);
        assert_eq!(state.counters.executors_terminated, 1);
    }

    #[test]
    fn an_executor_that_never_subscribes_is_killed() {
        let mut world = World::registered();
        world.run(command_task("t", "true"));
        let container_id = world.launched("t");
        world.take();
        world.now += Duration::from_secs(60);
        world.timer(Timer::ExecutorRegistration(container_id.clone()));
        assert!(world.destroyed(&container_id));
        world.take();
        world.exited(
            container_id,
            Termination {
                status: Some(9),
                ..Default::default()
            },
        );
        let status = world.only_update().status;
        assert_eq!(status.state(), v1::TaskState::TaskFailed);
        assert_eq!(
            status.reason(),
            v1::task_status::Reason::ExecutorRegistrationTimeout
        );
        assert_eq!(status.message(), "Executor did not register within 1mins");
    }

    #[test]
    fn the_time_to_subscribe_begins_when_the_image_is_pulled() {
        let mut world = World::registered();
        let image = serde_json::json!({"type": "DOCKER", "docker": {"name": "large"}});
        let container = serde_json::json!({"type": "MESOS", "mesos": {"image": image}});
        world.run(v1::TaskInfo {
            container: Some(messages::json::from_value(&container).unwrap()),
            ..command_task("t", "true")
        });
        let container_id = world.launches()[0].container_id.clone();
        let timer = Timer::ExecutorRegistration(container_id.clone());
        world.timer(timer.clone());
        assert!(!world.destroyed(&container_id));
        world.take();
        world.launched("t");
        assert_eq!(world.timer_set(&timer), Some(Duration::from_secs(60)));
        world.timer(timer);
        assert!(world.destroyed(&container_id));
    }

    #[test]
    fn an_unknown_container_is_destroyed() {
        let mut world = World::registered();
        let stray = ContainerId::from("stray");
        let status = Box::default();
        world.input(Input::ContainerLaunched {
            container_id: stray.clone(),
            status,
        });
        assert!(world.destroyed(&stray));
    }

    #[test]
    fn a_failed_launch_keeps_the_reason_of_a_pending_termination() {
        let mut world = World::registered();
        world.run(command_task("t", "true"));
        let container_id = world.executor("t").container_id.clone();
        world.timer(Timer::ExecutorRegistration(container_id.clone()));
        world.take();
        let message = "Container was destroyed while launching".into();
        world.input(Input::ContainerLaunchFailed {
            container_id,
            message,
        });
        let status = world.only_update().status;
        assert_eq!(
            status.reason(),
            v1::task_status::Reason::ExecutorRegistrationTimeout
        );
    }
}
