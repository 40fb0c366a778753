//! Acknowledgements of status updates. Each makes the agent send the task's next update, or
//! completes the task.

use std::sync::Arc;

use messages::internal;
use model::ids::{FrameworkId, TaskId};
use runtime_core::Pid;
use uuid::Uuid;

use crate::agent::Agent;
use crate::limits::MAX_COMPLETED_TASKS_PER_EXECUTOR;
use crate::state::{Executor, ExecutorPhase, Phase};
use crate::turn::Turn;

impl Agent {
    pub(crate) fn acknowledgement(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        message: &internal::StatusUpdateAcknowledgementMessage,
    ) {
        let from_a_master = from.id.as_str().starts_with("master");
        if from_a_master && (self.state.phase != Phase::Running || !self.is_master(from)) {
            tracing::warn!(%from, "Ignoring a status update acknowledgement: not registered there");
            return;
        }
        let framework_id = FrameworkId::from(&message.framework_id);
        let task_id = TaskId::from(&message.task_id);
        let Ok(uuid) = Uuid::from_slice(&message.uuid) else {
            tracing::warn!(task = %task_id, "Ignoring an acknowledgement: its uuid is not valid");
            return;
        };
        let key = (framework_id.clone(), task_id.clone());
        let acknowledged = match self.streams.acknowledge(&key, uuid, turn.env.now) {
            Ok(acknowledged) => acknowledged,
            Err(error) => {
                tracing::warn!(framework = %framework_id, task = %task_id, %error, "Ignoring a status update acknowledgement");
                return;
            }
        };
        if let Some(next) = acknowledged.next {
            self.forward(turn, *next);
        }
        if acknowledged.terminal {
            self.task_done(turn, &framework_id, &task_id);
        }
    }

    /// Completes a task whose last update was acknowledged. Removes its executor and framework if
    /// nothing is left of them.
    fn task_done(&mut self, turn: &mut Turn<'_, '_>, framework_id: &FrameworkId, task_id: &TaskId) {
        let Some(framework) = self.framework_mut(framework_id) else {
            return;
        };
        if let Some(executor_id) = framework.tasks.get(task_id).cloned() {
            let executor = framework.executors.get_mut(&executor_id).map(Arc::make_mut);
            let Some(executor) = executor else { return };
            if !executor.complete(task_id) {
                return;
            }
            let over = executor.phase == ExecutorPhase::Terminated;
            let incomplete = executor.has_incomplete_tasks();
            framework.tasks.remove(task_id);
            if over && !incomplete {
                self.remove_executor(turn, framework_id, &executor_id);
            }
            self.await_tasks(turn, framework_id, &executor_id);
        }
        self.remove_framework_if_idle(turn, framework_id);
    }
}

impl Executor {
    /// Moves a terminated task to the completed ones. Returns false if there is no such task.
    pub(crate) fn complete(&mut self, task_id: &TaskId) -> bool {
        let Some(task) = self.terminated.remove(task_id) else {
            return false;
        };
        if self.completed.len() >= MAX_COMPLETED_TASKS_PER_EXECUTOR {
            self.completed.pop_front();
        }
        self.completed.push_back(task);
        true
    }
}

#[cfg(test)]
mod tests {
    use messages::protocol::MasterToAgent;
    use messages::v1;

    use super::*;
    use crate::testing::{World, executor_task, framework_id, pid, uuid};

    #[test]
    fn an_acknowledged_terminal_update_completes_the_task() {
        let mut world = World::registered();
        world.run(executor_task("t", "e"));
        world.launched("e");
        world.subscribe("e");
        world.update("e", "t", v1::TaskState::TaskFinished, uuid(1));
        assert_eq!(world.executor("e").terminated.len(), 1);
        world.acknowledge("t", uuid(2));
        assert_eq!(
            world.executor("e").terminated.len(),
            1,
            "not the uuid it waits for"
        );
        world.acknowledge("t", uuid(1));
        let executor = world.executor("e");
        assert!(executor.terminated.is_empty());
        assert_eq!(executor.completed.len(), 1);
        assert!(!world.framework().tasks.contains_key("t"));
    }

    #[test]
    fn acknowledgements_from_other_masters_are_ignored() {
        let mut world = World::registered();
        world.run(executor_task("t", "e"));
        world.launched("e");
        world.subscribe("e");
        world.update("e", "t", v1::TaskState::TaskFinished, uuid(1));
        let message = |uuid: Vec<u8>| {
            MasterToAgent::Acknowledge(internal::StatusUpdateAcknowledgementMessage {
                framework_id: framework_id().to_proto(),
                task_id: TaskId::from("t").to_proto(),
                uuid: uuid.into(),
                ..Default::default()
            })
        };
        let good = uuid(1).as_bytes().to_vec();
        world.message_from(&pid("master@127.0.0.9:5050"), message(good));
        world.message(message(vec![1, 2, 3]));
        assert_eq!(world.executor("e").terminated.len(), 1);
    }

    #[test]
    fn completed_tasks_are_bounded() {
        let mut world = World::registered();
        world.run(executor_task("first", "e"));
        world.launched("e");
        world.subscribe("e");
        for number in 0..MAX_COMPLETED_TASKS_PER_EXECUTOR + 5 {
            let id = format!("t{number}");
            world.run(executor_task(&id, "e"));
            let container_id = world.executor("e").container_id.clone();
            let sequence = world.executor("e").last_update;
            let result = Ok(());
            world.input(crate::Input::ContainerUpdated {
                container_id,
                sequence,
                result,
            });
            world.update("e", &id, v1::TaskState::TaskFinished, uuid(1));
            world.acknowledge(&id, uuid(1));
        }
        let executor = world.executor("e");
        assert_eq!(executor.completed.len(), MAX_COMPLETED_TASKS_PER_EXECUTOR);
        assert_eq!(executor.launched.len(), 1);
    }
}
