//! Status updates that arrive before the containerizer reports the container as running. They wait
//! for that report, because they must contain the container's status.

use messages::v1;
use model::ids::{ExecutorId, FrameworkId};

use crate::agent::Agent;
use crate::limits::MAX_EARLY_UPDATES;
use crate::state::ExecutorPhase;
use crate::turn::Turn;

impl Agent {
    /// Handles a status update from an executor.
    pub(crate) fn executor_update(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
        status: v1::TaskStatus,
    ) {
        let is_early = self.executor(framework_id, executor_id).is_some_and(|it| {
            it.container_status.is_none() && it.phase != ExecutorPhase::Terminated
        });
        if is_early && let Some(executor) = self.executor_mut(framework_id, executor_id) {
            executor.early_updates.push(status);
            if executor.early_updates.len() > MAX_EARLY_UPDATES {
                self.take_early_updates(turn, framework_id, executor_id);
            }
            return;
        }
        self.take_or_hold_update(turn, framework_id, executor_id, status);
    }

    /// Handles the updates that waited for the container's status.
    pub(crate) fn take_early_updates(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
    ) {
        let executor = self.executor(framework_id, executor_id);
        if executor.is_none_or(|it| it.early_updates.is_empty()) {
            return;
        }
        let executor = self.executor_mut(framework_id, executor_id);
        let early = executor.map(|it| std::mem::take(&mut it.early_updates));
        for status in early.unwrap_or_default() {
            self.take_or_hold_update(turn, framework_id, executor_id, status);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::Input;
    use crate::testing::{World, command_task, uuid};
    use v1::TaskState;

    /// Creates a world with a subscribed executor whose container was not reported as running.
    fn world() -> World {
        let mut world = World::registered();
        world.run(command_task("t", "true"));
        world.subscribe("t");
        world.take();
        world
    }

    #[test]
    fn early_updates_wait_for_the_container_status() {
        let mut world = world();
        world.update("t", "t", TaskState::TaskRunning, uuid(1));
        assert!(world.sent().is_empty());
        world.launched("t");
        let status = world.only_update().status.container_status.unwrap();
        let container_id = &world.executor("t").container_id;
        assert_eq!(status.container_id, Some(container_id.to_proto()));
        assert_eq!(status.executor_pid, Some(42));
        assert_eq!(status.network_infos.len(), 1);
    }

    #[test]
    fn early_updates_are_sent_if_the_launch_fails() {
        let mut world = world();
        world.update("t", "t", TaskState::TaskFinished, uuid(1));
        assert!(world.sent().is_empty());
        let container_id = world.executor("t").container_id.clone();
        world.input(Input::ContainerLaunchFailed {
            container_id,
            message: "lost".to_owned(),
        });
        let status = world.only_update().status;
        assert_eq!(status.state(), TaskState::TaskFinished);
    }

    #[test]
    fn early_updates_are_bounded() {
        let mut world = world();
        for number in 0..MAX_EARLY_UPDATES {
            world.update("t", "t", TaskState::TaskRunning, uuid(number as u8));
        }
        assert!(world.sent().is_empty());
        world.update("t", "t", TaskState::TaskRunning, uuid(255));
        assert!(world.executor("t").early_updates.is_empty());
        let first = world.only_update().status.uuid;
        assert_eq!(first, Some(uuid(0).as_bytes().to_vec().into()));
    }
}
