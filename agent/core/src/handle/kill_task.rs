//! Killing of tasks, whether they run, are queued, or wait for their launch.

use std::time::Duration;

use extensions::ends::{Details, ExecutorFate};
use messages::{internal, v1};
use model::ids::{ContainerId, ExecutorId, FrameworkId, TaskId};
use runtime_core::Pid;

use crate::agent::Agent;
use crate::docker_executor::is_docker;
use crate::environment::shutdown_grace_period;
use crate::handle::status::NewStatus;
use crate::limits::TASK_KILL_MARGIN;
use crate::state::{ExecutorPhase, FrameworkPhase, PendingTermination, Phase, Work};
use crate::support::pulls_images;
use crate::timer::Timer;
use crate::turn::Turn;
use crate::{events, task};

const KILLED_ALONE: &str = "Killed before delivery to the executor";
const KILLED_IN_GROUP: &str =
    "A task within the task group was killed before delivery to the executor";

impl Agent {
    pub(crate) fn kill_task(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        message: &internal::KillTaskMessage,
    ) {
        let framework_id = FrameworkId::from(&message.framework_id);
        let task_id = TaskId::from(&message.task_id);
        if !self.is_master(from) || self.state.phase == Phase::Terminating {
            tracing::warn!(%from, task = %task_id, "Ignoring a kill: not the expected master");
            return;
        }
        self.kill(turn, &framework_id, &task_id, message.kill_policy);
    }

    /// Kills a task. `policy` replaces the task's own.
    pub(crate) fn kill(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        task_id: &TaskId,
        policy: Option<v1::KillPolicy>,
    ) {
        let Some(framework) = self.framework(framework_id) else {
            tracing::warn!(task = %task_id, "Ignoring a kill: no such framework is running");
            return;
        };
        if framework.phase == FrameworkPhase::Terminating {
            return;
        }
        if framework.pending_launch_of(task_id).is_some() {
            self.kill_pending(turn, framework_id, task_id);
            return;
        }
        let Some(executor) = framework.executor_of(task_id) else {
            let state = task::dropped_state(&framework.info);
            let reason = v1::task_status::Reason::ExecutorTerminated;
            let new = NewStatus::new(state, reason, "Cannot find executor", None)
                .with(Details::of_executor(ExecutorFate::MissedTask));
            self.agent_update(turn, framework_id, task_id, new);
            return;
        };
        let queued = executor.queued_work_of(task_id).cloned();
        let executor_id = executor.id.clone();
        match (executor.phase, queued) {
            (ExecutorPhase::Terminating | ExecutorPhase::Terminated, _) => {
                tracing::warn!(task = %task_id, "Ignoring a kill: the executor is ending");
            }
            (ExecutorPhase::Registering | ExecutorPhase::Running, Some(work)) => {
                self.kill_queued(turn, framework_id, &executor_id, &work);
            }
            (ExecutorPhase::Registering | ExecutorPhase::Running, None) => {
                turn.tell(executor, events::kill(task_id, policy));
                self.set_kill_deadline(turn, framework_id, &executor_id, task_id, policy);
            }
        }
    }

    /// Limits the time for which a command executor may try to kill its task. The agent enforces it,
    /// since a task can send SIGSTOP to its executor.
    fn set_kill_deadline(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
        task_id: &TaskId,
        policy: Option<v1::KillPolicy>,
    ) {
        let config = self.config.clone();
        let Some(executor) = self.executor_mut(framework_id, executor_id) else {
            return;
        };
        let runs_command = executor.generated && !is_docker(executor.info.container.as_ref());
        if !runs_command {
            return;
        }
        let grace = match policy.and_then(|policy| policy.grace_period) {
            Some(grace) => Duration::from_nanos(u64::try_from(grace.nanoseconds).unwrap_or(0)),
            None => shutdown_grace_period(&config, &executor.info),
        };
        let after = grace + TASK_KILL_MARGIN;
        if executor.is_shared() {
            let container_id = executor.container_id.clone();
            return self.set_shared_kill_deadline(turn, container_id, task_id.clone(), after);
        }
        let deadline = turn.env.now + after;
        // Schedulers may repeat a kill, so it can only bring the deadline forward.
        if executor
            .kill_deadline
            .is_none_or(|former| deadline < former)
        {
            executor.kill_deadline = Some(deadline);
            turn.set_timer(Timer::TaskKill(executor.container_id.clone()), after);
        }
    }

    /// Destroys the container of a command executor that has not killed its task.
    pub(crate) fn task_kill_timeout(
        &mut self,
        turn: &mut Turn<'_, '_>,
        container_id: &ContainerId,
    ) {
        let Some((framework_id, executor_id)) = self.owner_of(container_id) else {
            return;
        };
        let Some(executor) = self.executor_mut(&framework_id, &executor_id) else {
            return;
        };
        tracing::warn!(executor = %executor_id, "Killing executor: it did not kill its task");
        let termination = PendingTermination {
            state: v1::TaskState::TaskKilled,
            reason: v1::task_status::Reason::ExecutorTerminated,
            message: "Container destroyed: its executor did not kill the task in time".to_owned(),
        };
        executor.destroy(turn, termination);
    }

    /// Cancels a launch that has not begun.
    fn kill_pending(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        task_id: &TaskId,
    ) {
        let Some(framework) = self.framework_mut(framework_id) else {
            return;
        };
        let index = framework
            .pending
            .iter()
            .position(|launch| launch.work.contains(task_id));
        let Some(launch) = index.map(|index| framework.pending.remove(index)) else {
            return;
        };
        let executor_id = ExecutorId::from(&launch.executor_info.executor_id);
        for task in launch.work.tasks() {
            let new = killed(&launch.work, &executor_id);
            self.agent_update(turn, framework_id, &TaskId::from(&task.task_id), new);
        }
        let executor = &launch.executor_info;
        self.launch_given_up(turn, framework_id, executor, launch.launch_executor);
        // Others may have waited only for their turn behind it.
        self.launch_ready(turn, framework_id, None);
    }

    /// Cancels work that was not delivered to its executor. If the executor has never received any
    /// work, it is shut down, because nothing else would end it. If it has not subscribed yet, that
    /// happens when it does.
    fn kill_queued(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
        work: &Work,
    ) {
        let status = || killed(work, executor_id);
        self.end_queued(turn, framework_id, executor_id, work.tasks(), status);
        let Some(executor) = self.executor(framework_id, executor_id) else {
            return;
        };
        if executor.phase == ExecutorPhase::Running && executor.never_had_work() {
            self.begin_shutdown(turn, framework_id, executor_id);
        } else if executor.phase == ExecutorPhase::Registering
            && executor.never_had_work()
            && pulls_images(&self.config, &executor.info)
            && let Some(executor) = self.executor_mut(framework_id, executor_id)
        {
            // It would hold its resources until the pull ends, which has no deadline.
            let termination = PendingTermination {
                state: v1::TaskState::TaskKilled,
                reason: v1::task_status::Reason::TaskKilledDuringLaunch,
                message: "Killed while its image was pulled".to_owned(),
            };
            executor.destroy(turn, termination);
        }
    }
}

fn killed(work: &Work, executor_id: &ExecutorId) -> NewStatus {
    let message = match work {
        Work::Task(_) => KILLED_ALONE,
        Work::Group(_) => KILLED_IN_GROUP,
    };
    NewStatus::new(
        v1::TaskState::TaskKilled,
        v1::task_status::Reason::TaskKilledDuringLaunch,
        message,
        Some(executor_id.clone()),
    )
}

#[cfg(test)]
mod tests {
    use messages::protocol::MasterToAgent;
    use v1::executor::event::Type as EventType;

    use super::*;
    use crate::testing::{World, command_task, custom_executor, executor_task, task};

    #[test]
    fn a_task_that_runs_is_killed_by_its_executor() {
        let mut world = World::registered();
        world.running_command_task("t");
        world.take();
        world.kill("t");
        assert_eq!(world.event_types(), [EventType::Kill]);
        assert!(world.updates().is_empty());
    }

    #[test]
    fn a_task_that_was_not_delivered_is_killed_at_once() {
        let mut world = World::registered();
        world.run(command_task("t", "true"));
        world.take();
        world.kill("t");
        let update = world.only_update();
        assert_eq!(update.status.state(), v1::TaskState::TaskKilled);
        assert_eq!(
            update.status.reason(),
            v1::task_status::Reason::TaskKilledDuringLaunch
        );
        assert_eq!(update.status.message(), KILLED_ALONE);
        assert_eq!(update.latest_state, Some(v1::TaskState::TaskKilled as i32));

        world.launched("t");
        world.subscribe("t");
        assert_eq!(world.event_types(), [EventType::Shutdown]);
        assert_eq!(world.executor("t").phase, ExecutorPhase::Terminating);
    }

    #[test]
    fn one_kill_ends_the_whole_undelivered_group() {
        let mut world = World::registered();
        world.run_group(custom_executor("e"), vec![task("a"), task("b")]);
        world.take();
        world.kill("b");
        let updates = world.updates();
        let killed: Vec<_> = updates
            .iter()
            .map(|one| &*one.status.task_id.value)
            .collect();
        assert_eq!(killed, ["a", "b"]);
        assert_eq!(updates[0].status.message(), KILLED_IN_GROUP);
        assert!(world.executor("e").queued.is_empty());
    }

    #[test]
    fn an_executor_with_other_tasks_keeps_running() {
        let mut world = World::registered();
        world.run(executor_task("t1", "e"));
        world.run(executor_task("t2", "e"));
        world.launched("e");
        world.kill("t1");
        world.take();
        world.subscribe("e");
        assert_eq!(world.executor("e").phase, ExecutorPhase::Running);
    }

    #[test]
    fn a_killed_task_that_is_unknown_is_lost() {
        let mut world = World::registered();
        world.kill("nobody");
        assert!(world.take().is_empty(), "its framework is not here");
        world.run(command_task("t", "true"));
        world.take();
        world.kill("nobody");
        let status = world.only_update().status;
        assert_eq!(status.state(), v1::TaskState::TaskLost);
        assert_eq!(status.message(), "Cannot find executor");
    }

    #[test]
    fn kills_for_terminating_executors_are_ignored() {
        let mut world = World::registered();
        world.running_command_task("t");
        let framework = crate::testing::framework_id();
        world.message(MasterToAgent::ShutdownExecutor(
            internal::ShutdownExecutorMessage {
                framework_id: Some(framework.to_proto()),
                executor_id: Some(ExecutorId::from("t").to_proto()),
            },
        ));
        world.take();
        world.kill("t");
        assert!(world.take().is_empty());
    }

    #[test]
    fn a_task_whose_executor_hangs_is_killed_by_the_agent() {
        let mut world = World::registered();
        let container = world.running_command_task("t");
        let timer = Timer::TaskKill(container.clone());
        world.kill("t");
        assert!(world.timer_set(&timer) > Some(TASK_KILL_MARGIN));
        world.take();
        world.kill("t");
        assert_eq!(world.timer_set(&timer), None, "the deadline stays");
        world.timer(timer);
        assert!(world.destroyed(&container));
        world.exited(container, crate::Termination::default());
        assert_eq!(
            world.only_update().status.state(),
            v1::TaskState::TaskKilled
        );
    }
}
