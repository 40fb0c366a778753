//! Status updates, from executors or from the agent itself, on their way to the master.

use std::collections::BTreeSet;
use std::sync::Arc;

use extensions::ends::Details;
use messages::{internal, v1};
use model::ids::{ExecutorId, FrameworkId, TaskId};
use model::task_state::TaskStateExt;
use uuid::Uuid;

use crate::agent::Agent;
use crate::input::Termination;
use crate::state::{ExecutorPhase, FrameworkPhase};
use crate::turn::Turn;
use crate::{events, task};

/// A task's status that the agent itself creates.
pub(crate) struct NewStatus {
    pub(crate) state: v1::TaskState,
    pub(crate) reason: v1::task_status::Reason,
    pub(crate) message: String,
    pub(crate) executor_id: Option<ExecutorId>,
    pub(crate) limited_resources: Vec<v1::Resource>,
    pub(crate) details: Details,
}

impl NewStatus {
    /// Creates a status without exceeded limits.
    pub(crate) fn new(
        state: v1::TaskState,
        reason: v1::task_status::Reason,
        message: impl Into<String>,
        executor_id: Option<ExecutorId>,
    ) -> Self {
        Self {
            state,
            reason,
            message: message.into(),
            executor_id,
            limited_resources: Vec::new(),
            details: Details::default(),
        }
    }

    /// Adds the facts for which a status has no field.
    pub(crate) fn with(self, details: Details) -> Self {
        Self { details, ..self }
    }
}

/// The result of recording a status update.
enum Recorded {
    /// The update was recorded, and the task continues.
    Live,
    /// The update was recorded, and the task has ended.
    Ended,
    /// The task had already ended, or is unknown. The update is not sent to the master.
    Stale,
}

impl Agent {
    /// Creates a status update from the agent.
    pub(crate) fn make_update(
        &self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        task: &TaskId,
        new: NewStatus,
    ) -> internal::StatusUpdate {
        let timestamp = turn.env.time.seconds();
        let uuid = turn.env.uuid().as_bytes().to_vec();
        let limitation = (!new.limited_resources.is_empty()).then(|| v1::TaskResourceLimitation {
            resources: new.limited_resources,
        });
        let mut update = internal::StatusUpdate {
            framework_id: framework.to_proto(),
            executor_id: new.executor_id.as_ref().map(ExecutorId::to_proto),
            slave_id: Some(self.agent_id()),
            status: v1::TaskStatus {
                task_id: task.to_proto(),
                state: new.state as i32,
                message: Some(new.message),
                source: Some(v1::task_status::Source::Agent as i32),
                reason: Some(new.reason as i32),
                agent_id: Some(self.agent_id()),
                executor_id: new.executor_id.as_ref().map(ExecutorId::to_proto),
                timestamp: Some(timestamp),
                uuid: Some(uuid.clone().into()),
                limitation,
                ..v1::TaskStatus::default()
            },
            timestamp,
            uuid: Some(uuid.into()),
            latest_state: None,
        };
        new.details.add_to(&mut update.status.labels);
        self.explain_drain(framework, &mut update.status);
        self.explain_machine_shutdown(&mut update.status);
        update
    }

    /// Records and sends a status update from the agent itself.
    pub(crate) fn agent_update(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        task: &TaskId,
        new: NewStatus,
    ) {
        let update = self.make_update(turn, framework, task, new);
        let Some(found) = self.framework(framework) else {
            return;
        };
        if found.phase == FrameworkPhase::Terminating {
            self.state.counters.invalid_status_updates += 1;
            return;
        }
        self.state.counters.valid_status_updates += 1;
        self.record_and_stream(turn, update);
    }

    /// Checks, records and sends a status update from an executor.
    pub(crate) fn take_update(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
        mut status: v1::TaskStatus,
    ) {
        let Some(uuid) = uuid_of(&status) else {
            tracing::warn!(executor = %executor_id, "Ignoring a status update without valid uuid");
            self.state.counters.invalid_status_updates += 1;
            return;
        };
        let agent_id = self.agent_id();
        let named = status.agent_id.get_or_insert_with(|| agent_id.clone());
        let Some(framework) = self.framework(framework_id) else {
            return;
        };
        if *named != agent_id || framework.phase == FrameworkPhase::Terminating {
            tracing::warn!(
                framework = %framework_id,
                task = %status.task_id.value,
                "Ignoring a status update: it names another agent, or its framework is terminating"
            );
            self.state.counters.invalid_status_updates += 1;
            return;
        }
        let task_id = TaskId::from(&status.task_id);
        let executor = framework.executor_of(&task_id);
        let is_queued = executor.is_some_and(|executor| executor.task(&task_id).is_none());
        if is_queued || framework.pending_launch_of(&task_id).is_some() {
            tracing::warn!(
                executor = %executor_id,
                task = %task_id,
                "Ignoring a status update of a task that was not delivered yet"
            );
            self.state.counters.invalid_status_updates += 1;
            return;
        }
        // An executor's last updates can arrive after its end, when its tasks are already
        // completed. A running executor may report tasks that the agent does not know.
        let is_alive = framework
            .executors
            .get(executor_id)
            .is_some_and(|executor| executor.phase != ExecutorPhase::Terminated);
        if !is_alive && framework.executor_of(&task_id).is_none() {
            tracing::warn!(
                executor = %executor_id,
                task = %task_id,
                "Ignoring a status update: the executor has ended, and its task is over"
            );
            self.state.counters.invalid_status_updates += 1;
            return;
        }
        let executor = framework.executor_of(&task_id);
        if let Some(limitation) = executor.and_then(|it| it.limitation.as_ref()) {
            explain_failure(limitation, &mut status);
        }
        self.explain_drain(framework_id, &mut status);
        self.explain_machine_shutdown(&mut status);
        self.state.counters.valid_status_updates += 1;
        if self.streams.knows(framework_id, &task_id, &uuid) {
            self.acknowledge_to_executor(turn, framework_id, &task_id, uuid);
            return;
        }
        let timestamp = *status.timestamp.get_or_insert(turn.env.time.seconds());
        let update = internal::StatusUpdate {
            framework_id: framework_id.to_proto(),
            executor_id: status.executor_id.clone(),
            slave_id: Some(agent_id),
            uuid: status.uuid.clone(),
            status,
            timestamp,
            latest_state: None,
        };
        let taken = self.record_and_stream(turn, update);
        if taken {
            self.acknowledge_to_executor(turn, framework_id, &task_id, uuid);
        }
    }

    /// Acknowledges an update to the task's executor.
    fn acknowledge_to_executor(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        task_id: &TaskId,
        uuid: Uuid,
    ) {
        let Some(framework) = self.framework(framework_id) else {
            return;
        };
        match framework.executor_of(task_id) {
            Some(executor) => turn.tell(executor, events::acknowledged(task_id, uuid)),
            None => tracing::warn!(
                framework = %framework_id,
                task = %task_id,
                "Not acknowledging a status update: the task has no executor"
            ),
        }
    }

    /// Records an update in the task, if the agent has it, and adds the update to the task's
    /// stream. Returns false if the update was not accepted, and so must not be acknowledged.
    fn record_and_stream(
        &mut self,
        turn: &mut Turn<'_, '_>,
        mut update: internal::StatusUpdate,
    ) -> bool {
        let framework_id = FrameworkId::from(&update.framework_id);
        let task_id = TaskId::from(&update.status.task_id);
        let Some(framework) = self.framework(&framework_id) else {
            return false;
        };
        let Some(executor) = framework.executor_of(&task_id) else {
            return self.stream_update(turn, update);
        };
        let executor_id = executor.id.clone();
        self.add_container_status(executor, &mut update.status);
        match self.record_status(&framework_id, &executor_id, &task_id, &update.status) {
            Recorded::Stale => true,
            Recorded::Live => self.stream_update(turn, update),
            Recorded::Ended => {
                // Before the update, so that a client that hears of the end can't read the volume.
                self.attach_volumes(turn, &framework_id, &executor_id);
                self.to_grant.insert((framework_id, executor_id));
                self.stream_update(turn, update)
            }
        }
    }

    fn record_status(
        &mut self,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
        task_id: &TaskId,
        status: &v1::TaskStatus,
    ) -> Recorded {
        let state = status.state();
        let Some(executor) = self.executor_mut(framework_id, executor_id) else {
            return Recorded::Stale;
        };
        let Some(task) = executor.launched.get_mut(task_id) else {
            tracing::warn!(task = %task_id, ?state, "Ignoring a status update: the task is over");
            return Recorded::Stale;
        };
        task::record(Arc::make_mut(task), status.clone());
        if !state.is_terminal() {
            return Recorded::Live;
        }
        if let Some(task) = executor.launched.remove(task_id) {
            executor.release(&task.resources);
            executor.terminated.insert(task_id.clone(), task);
        }
        self.state.counters.count_terminal(state);
        Recorded::Ended
    }

    /// Ends tasks that were never delivered, and removes them from the queue.
    pub(crate) fn end_queued(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
        tasks: &[v1::TaskInfo],
        mut status: impl FnMut() -> NewStatus,
    ) {
        let ids: BTreeSet<&str> = tasks.iter().map(|it| it.task_id.value.as_str()).collect();
        if let Some(executor) = self.executor_mut(framework_id, executor_id) {
            let stays = |task: &v1::TaskInfo| !ids.contains(task.task_id.value.as_str());
            let queued = &mut executor.queued;
            queued.retain(|queued| queued.work.tasks().iter().all(stays));
        }
        for info in tasks {
            let task_id = TaskId::from(&info.task_id);
            let update = self.make_update(turn, framework_id, &task_id, status());
            let state = update.status.state();
            let mut record = task::from_info(info, state, framework_id);
            task::record(&mut record, update.status.clone());
            let Some(executor) = self.executor_mut(framework_id, executor_id) else {
                return;
            };
            executor.release(&info.resources);
            executor.terminated.insert(task_id, Arc::new(record));
            self.state.counters.valid_status_updates += 1;
            self.state.counters.count_terminal(state);
            self.stream_update(turn, update);
        }
        self.grant(turn, framework_id, executor_id);
    }
}

/// Adds the limit that the container has exceeded to the status of a failed task. Its executor only knows
/// the exit status.
///
/// A task also fails if it finishes after the kernel has killed one of its processes for lack of memory: a shell
/// exits with 0 when the start of its pipeline is killed.
fn explain_failure(limitation: &Termination, status: &mut v1::TaskStatus) {
    let is_out_of_memory =
        limitation.reason == Some(v1::task_status::Reason::ContainerLimitationMemory);
    if is_out_of_memory && status.state() == v1::TaskState::TaskFinished {
        status.set_state(v1::TaskState::TaskFailed);
    }
    if status.state() == v1::TaskState::TaskFailed {
        status.reason = limitation
            .reason
            .map(|reason| reason as i32)
            .or(status.reason);
        let messages = [limitation.message.as_deref(), status.message.as_deref()];
        status.message = Some(Vec::from_iter(messages.into_iter().flatten()).join("; "));
        let resources = limitation.limited_resources.clone();
        status.limitation =
            (!resources.is_empty()).then_some(v1::TaskResourceLimitation { resources });
    }
}

/// Returns the uuid of an update, if it is valid (RFC 4122).
fn uuid_of(status: &v1::TaskStatus) -> Option<Uuid> {
    let bytes = status.uuid.as_deref()?;
    model::uuid::parse(bytes).ok().map(Uuid::from_bytes)
}

#[cfg(test)]
mod tests {
    use messages::protocol::{AgentToMaster, MasterToAgent};

    use super::*;
    use crate::effect::{Answer, Effect};
    use crate::input::Input;
    use crate::testing::{WALL_SECS, World, executor_task, framework_id, update_call, uuid};
    use v1::executor::event::Type as EventType;

    #[test]
    fn only_a_kill_for_memory_fails_a_task_that_finishes() {
        let memory = Some(v1::task_status::Reason::ContainerLimitationMemory);
        for (reason, expected) in [
            (memory, v1::TaskState::TaskFailed),
            (None, v1::TaskState::TaskFinished),
        ] {
            let mut world = World::registered();
            let container_id = world.running_command_task("t");
            let termination = Box::new(Termination {
                reason,
                ..Termination::default()
            });
            world.input(Input::ContainerLimited {
                container_id,
                termination,
            });
            world.take();
            world.update("t", "t", v1::TaskState::TaskFinished, uuid(1));
            let status = world.only_update().status;
            assert_eq!(status.state(), expected);
            assert_eq!(status.reason, reason.map(i32::from));
        }
    }

    #[test]
    fn an_update_is_acknowledged_and_forwarded_with_the_container_status() {
        let mut world = World::registered();
        let container = world.running_command_task("t");
        world.take();
        world.update("t", "t", v1::TaskState::TaskRunning, uuid(1));
        assert_eq!(world.answers(), [Answer::Accepted]);
        assert_eq!(world.event_types(), [EventType::Acknowledged]);
        let sent = world.sent();
        let [AgentToMaster::StatusUpdate(message)] = &sent[..] else {
            panic!("{sent:?}")
        };
        assert_eq!(message.pid(), "slave(1)@127.0.0.1:5051");
        let update = &message.update;
        assert_eq!(update.latest_state, Some(v1::TaskState::TaskRunning as i32));
        assert_eq!(update.timestamp, WALL_SECS as f64);
        assert_eq!(update.status.timestamp, Some(update.timestamp));
        assert_eq!(update.slave_id, update.status.agent_id);
        assert_eq!(update.status.source(), v1::task_status::Source::Executor);
        let status = update.status.container_status.as_ref().unwrap();
        assert_eq!(status.container_id, Some(container.to_proto()));
        assert_eq!(status.executor_pid, Some(42));
        let address = &status.network_infos[0].ip_addresses[0];
        assert_eq!(address.ip_address(), "127.0.0.1");
    }

    #[test]
    fn late_updates_of_an_ended_executor_are_ignored() {
        let mut world = World::registered();
        world.run(executor_task("t1", "e"));
        let container = world.launched("e");
        world.subscribe("e");
        world.run(executor_task("t2", "e"));
        world.take();
        world.exited(container, Default::default());
        let ends = world.updates();
        world.acknowledge_sent(&ends[0]);
        world.take();
        let ended = ends[0].status.task_id.value.as_str();
        world.update("e", ended, v1::TaskState::TaskStarting, uuid(9));
        assert!(world.sent().is_empty());
    }

    #[test]
    fn updates_contain_the_tasks_latest_state() {
        let mut world = World::registered();
        world.running_command_task("t");
        world.update("t", "t", v1::TaskState::TaskRunning, uuid(1));
        world.take();
        world.update("t", "t", v1::TaskState::TaskFinished, uuid(2));
        assert!(world.updates().is_empty(), "the first is not acknowledged");
        world.timer(crate::Timer::StatusRetry);
        world.now += std::time::Duration::from_secs(10);
        world.timer(crate::Timer::StatusRetry);
        let again = world.only_update();
        assert_eq!(again.status.state(), v1::TaskState::TaskRunning);
        assert_eq!(again.latest_state, Some(v1::TaskState::TaskFinished as i32));
        world.acknowledge("t", uuid(1));
        assert_eq!(
            world.only_update().status.state(),
            v1::TaskState::TaskFinished
        );
    }

    #[test]
    fn a_repeated_update_is_acknowledged_and_changes_nothing() {
        let mut world = World::registered();
        world.running_command_task("t");
        world.update("t", "t", v1::TaskState::TaskStarting, uuid(1));
        world.update("t", "t", v1::TaskState::TaskRunning, uuid(2));
        world.take();
        world.update("t", "t", v1::TaskState::TaskStarting, uuid(1));
        assert_eq!(world.event_types(), [EventType::Acknowledged]);
        assert!(world.updates().is_empty());
        let task = world.executor("t").launched.values().next().unwrap();
        assert_eq!(task.state(), v1::TaskState::TaskRunning);
    }

    #[test]
    fn an_update_after_the_end_is_acknowledged_and_dropped() {
        let mut world = World::registered();
        world.running_command_task("t");
        world.update("t", "t", v1::TaskState::TaskFinished, uuid(1));
        world.take();
        world.update("t", "t", v1::TaskState::TaskRunning, uuid(2));
        assert_eq!(world.event_types(), [EventType::Acknowledged]);
        assert!(world.updates().is_empty());
        world.acknowledge("t", uuid(1));
        assert!(world.updates().is_empty());
    }

    #[test]
    fn the_resources_of_an_ended_task_are_released() {
        let mut world = World::registered();
        world.run(executor_task("t", "e"));
        world.launched("e");
        world.subscribe("e");
        world.take();
        world.update("e", "t", v1::TaskState::TaskFinished, uuid(1));
        let shrunk = world.effects.iter().find_map(|effect| match effect {
            Effect::UpdateContainer { resources, .. } => Some(resources.clone()),
            _ => None,
        });
        assert_eq!(shrunk.unwrap().cpus().to_f64(), 0.5);
        assert_eq!(world.agent.snapshot().state.used().cpus().to_f64(), 0.5);
    }

    #[test]
    fn without_a_master_updates_wait() {
        let mut world = World::registered();
        world.running_command_task("t");
        world.input(Input::MasterLost);
        world.take();
        world.update("t", "t", v1::TaskState::TaskRunning, uuid(1));
        assert_eq!(
            world.event_types(),
            [EventType::Acknowledged],
            "the agent has it"
        );
        assert!(world.updates().is_empty());
        world.input(Input::MasterDetected(crate::testing::master()));
        world.message(MasterToAgent::Reregistered(
            internal::SlaveReregisteredMessage {
                slave_id: v1::AgentId {
                    value: "m-S0".into(),
                },
                ..Default::default()
            },
        ));
        assert_eq!(
            world.only_update().status.state(),
            v1::TaskState::TaskRunning
        );
    }

    #[test]
    fn updates_for_other_agents_or_undelivered_tasks_are_ignored() {
        let mut world = World::registered();
        world.running_command_task("t");
        world.take();
        let mut status = world.status("t", v1::TaskState::TaskRunning, uuid(1));
        status.agent_id = Some(v1::AgentId {
            value: "m-S8".into(),
        });
        world.call("t", update_call(status));
        assert!(world.events().is_empty() && world.updates().is_empty());

        world.run(executor_task("queued", "e"));
        world.take();
        world.update("t", "queued", v1::TaskState::TaskRunning, uuid(2));
        assert!(world.events().is_empty() && world.updates().is_empty());
        assert_eq!(
            world.agent.snapshot().state.counters.invalid_status_updates,
            2
        );
    }

    #[test]
    fn updates_of_unknown_tasks_are_forwarded() {
        let mut world = World::registered();
        world.running_command_task("t");
        world.take();
        world.update("t", "stranger", v1::TaskState::TaskRunning, uuid(1));
        let update = world.only_update();
        assert_eq!(update.status.task_id.value, "stranger");
        assert_eq!(update.framework_id, framework_id().to_proto());
        assert_eq!(update.latest_state, None);
    }
}
