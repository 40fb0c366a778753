//! Command executors that run many tasks of a framework, one after another.
//!
//! A container and an executor cost several times as much as a short command. So a task can ask by a label to take
//! over those of a task that has ended. The agent alone decides that: for the master it is a command task like any
//! other, and an agent that can't or won't share gives it an executor of its own.
//!
//! While a task runs, it has the container to itself. So its cgroups, limits and figures of use are those of any
//! container, and no task can harm another through their executor. Only tasks of one framework, with the same role,
//! user, uploads and detached batch, use the same namespaces.

use std::collections::BTreeSet;
use std::time::Duration;

use messages::v1;
use model::ids::{ContainerId, ExecutorId, FrameworkId, TaskId};
use model::sandbox::SHARE_EXECUTOR_LABEL;
use model::uploads::is_upload;

use crate::agent::Agent;
use crate::command_executor::{self, SHARED_FLAG};
use crate::limits::{MAX_TASKS_PER_SHARED_EXECUTOR, SHARED_EXECUTOR_IDLE_TIME};
use crate::state::{Executor, ExecutorConnection, ExecutorPhase};
use crate::timer::Timer;
use crate::turn::Turn;

/// The part of the agent's state that is about shared executors.
#[derive(Debug, Default)]
pub(crate) struct Sharing {
    is_forbidden: bool,
    /// The tasks whose [`Timer::SharedTaskKill`] is set.
    kills: BTreeSet<(ContainerId, TaskId)>,
}

impl Agent {
    /// Gives each further command task a new container, for an operator whose settings need that.
    pub const fn forbid_shared_executors(&mut self) {
        self.sharing.is_forbidden = true;
    }

    /// Returns whether a container is that of a shared executor.
    pub fn is_shared(&self, container_id: &ContainerId) -> bool {
        let owner = self.containers.get(container_id);
        let executor = owner.and_then(|(framework, executor)| self.executor(framework, executor));
        executor.is_some_and(Executor::is_shared)
    }

    /// Lets a shared executor take another task, once the last one has ended.
    pub(crate) fn container_vacated(&mut self, container_id: &ContainerId) {
        if let Some((framework_id, executor_id)) = self.owner_of(container_id)
            && let Some(executor) = self.executor_mut(&framework_id, &executor_id)
        {
            executor.is_vacant = true;
        }
    }

    /// Returns the executor that a command task shares with others: a vacant one, or else a new one. Returns
    /// `None` if the task needs its own.
    pub(crate) fn shared_executor(
        &self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        task: &v1::TaskInfo,
    ) -> Option<v1::ExecutorInfo> {
        let may_share = !self.sharing.is_forbidden
            && self.config.default_container_info.is_none()
            && self.config.command_executor.is_ok();
        if !may_share || !asks_to_share(task) || !is_plain(task) {
            return None;
        }
        let mut new = command_executor::shared(&self.config, task);
        let fits = |it: &v1::ExecutorInfo| {
            it.resources == new.resources && it.command == new.command && it.labels == new.labels
        };
        let framework = self.framework(framework_id);
        let mut executors = framework.iter().flat_map(|it| it.executors.values());
        if let Some(executor) = executors.find(|it| it.has_room_for(task) && fits(&it.info)) {
            return Some((*executor.info).clone());
        }
        new.executor_id.value = format!("shared-{}", turn.env.uuid());
        Some(new)
    }

    /// Limits the time for which a shared executor may try to kill a task. A repeated kill doesn't move the deadline.
    pub(crate) fn set_shared_kill_deadline(
        &mut self,
        turn: &mut Turn<'_, '_>,
        container_id: ContainerId,
        task_id: TaskId,
        after: Duration,
    ) {
        let kill = (container_id.clone(), task_id.clone());
        if self.sharing.kills.insert(kill) {
            turn.set_timer(Timer::SharedTaskKill(container_id, task_id), after);
        }
    }

    /// Destroys the container of a shared executor if a task has outlived its kill.
    pub(crate) fn shared_kill_timeout(
        &mut self,
        turn: &mut Turn<'_, '_>,
        container_id: ContainerId,
        task_id: TaskId,
    ) {
        let owner = self.owner_of(&container_id);
        let executor = owner.and_then(|(framework, executor)| self.executor(&framework, &executor));
        if executor.is_some_and(|it| it.launched.contains_key(&task_id)) {
            self.task_kill_timeout(turn, &container_id);
        }
        self.sharing.kills.remove(&(container_id, task_id));
    }

    /// Gives a shared executor without tasks some time to get further ones.
    pub(crate) fn await_tasks(
        &self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
    ) {
        let executor = self.executor(framework_id, executor_id);
        if let Some(executor) = executor.filter(|it| it.is_idle()) {
            let timer = Timer::ExecutorIdle(executor.container_id.clone());
            turn.set_timer(timer, SHARED_EXECUTOR_IDLE_TIME);
        }
    }

    /// Shuts a shared executor down if it still has no tasks. It never exits by itself, since that could cross with
    /// a launch.
    pub(crate) fn executor_idle_timeout(
        &mut self,
        turn: &mut Turn<'_, '_>,
        container_id: &ContainerId,
    ) {
        let Some((framework_id, executor_id)) = self.owner_of(container_id) else {
            return;
        };
        let executor = self.executor(&framework_id, &executor_id);
        if executor.is_some_and(Executor::is_idle) {
            self.begin_shutdown(turn, &framework_id, &executor_id);
        }
    }
}

impl Executor {
    /// Returns whether this is a command executor for many tasks.
    pub fn is_shared(&self) -> bool {
        let mut arguments = self.info.command.iter().flat_map(|it| &it.arguments);
        self.generated && arguments.any(|it| it == SHARED_FLAG)
    }

    fn has_room_for(&self, task: &v1::TaskInfo) -> bool {
        let tasks = self.terminated.len() + self.completed.len();
        // A task that reuses an ID must not find the folder of its predecessor.
        let is_new = || self.completed.iter().all(|it| it.task_id != task.task_id);
        self.is_vacant
            && self.is_between_tasks()
            && self.phase == ExecutorPhase::Running
            && self.connection != ExecutorConnection::None
            && self.limitation.is_none()
            && tasks < MAX_TASKS_PER_SHARED_EXECUTOR
            && is_new()
    }

    /// Returns whether this is a shared executor whose tasks have all ended.
    pub(crate) fn is_between_tasks(&self) -> bool {
        self.launched.is_empty() && self.queued.is_empty() && self.is_shared()
    }

    fn is_idle(&self) -> bool {
        self.is_shared() && self.phase.is_live() && !self.has_incomplete_tasks()
    }
}

fn asks_to_share(task: &v1::TaskInfo) -> bool {
    let mut labels = task.labels.iter().flat_map(|it| &it.labels);
    labels.any(|it| it.key == SHARE_EXECUTOR_LABEL && it.value() == "true")
}

/// Returns whether a task has nothing that only a container of its own can honour.
fn is_plain(task: &v1::TaskInfo) -> bool {
    let is_plain_command =
        |it: &v1::CommandInfo| it.uris.iter().all(is_upload) && !it.value().is_empty();
    let is_plain_resource =
        |it: &v1::Resource| matches!(&*it.name, "cpus" | "mem") && it.revocable.is_none();
    task.command.as_ref().is_some_and(is_plain_command)
        && task.resources.iter().all(is_plain_resource)
        && task.container.is_none()
        && task.kill_policy.is_none()
        && task.limits.is_empty()
}

#[cfg(test)]
mod tests {
    use extensions::results::{BatchId, Mark};
    use messages::protocol::AgentToMaster;
    use model::uploads::{ArchiveId, Upload};
    use v1::TaskState::{TaskFinished, TaskKilled};
    use v1::executor::event::Type;

    use super::*;
    use crate::effect::Effect;
    use crate::input::Input;
    use crate::testing::{World, command_task, resources, uuid};

    fn sharing(id: &str) -> v1::TaskInfo {
        let labels = vec![v1::Label {
            key: SHARE_EXECUTOR_LABEL.to_owned(),
            value: Some("true".to_owned()),
        }];
        v1::TaskInfo {
            labels: Some(v1::Labels { labels }),
            ..command_task(id, "true")
        }
    }

    fn executor_of(world: &World, task: &str) -> String {
        world.framework().tasks[task].to_string()
    }

    /// Returns an agent on which the task `a` runs, with the task's executor and container.
    fn running() -> (World, String, ContainerId) {
        let mut world = World::registered();
        world.run(sharing("a"));
        let executor = executor_of(&world, "a");
        let container = world.launched(&executor);
        world.subscribe(&executor);
        world.take();
        (world, executor, container)
    }

    /// Ends a task that leaves nothing behind.
    fn finish(world: &mut World, task: &str) {
        let executor = executor_of(world, task);
        let container = world.executor(&executor).container_id.clone();
        world.input(Input::ContainerVacated(container));
        world.update(&executor, task, TaskFinished, uuid(1));
        world.input(Input::ResultsSynced(Ok(())));
        world.acknowledge(task, uuid(1));
    }

    fn updates_container(world: &World) -> bool {
        let mut effects = world.effects.iter();
        effects.any(|it| matches!(it, Effect::UpdateContainer { .. }))
    }

    #[test]
    fn the_next_task_goes_straight_to_a_vacant_executor() {
        let (mut world, executor, _) = running();
        finish(&mut world, "a");
        assert!(!updates_container(&world));
        world.take();
        world.run(sharing("b"));
        assert_eq!(executor_of(&world, "b"), executor);
        assert!(world.launches().is_empty() && !updates_container(&world));
        assert_eq!(world.event_types(), [Type::Launch]);
    }

    #[test]
    fn a_task_with_other_resources_waits_for_its_limits() {
        let (mut world, executor, container_id) = running();
        finish(&mut world, "a");
        world.take();
        world.run(v1::TaskInfo {
            resources: resources("cpus:1;mem:200").to_proto(),
            ..sharing("b")
        });
        assert!(updates_container(&world) && world.event_types().is_empty());
        assert_eq!(world.executor(&executor).granted.mem().to_f64(), 232.0);
        world.input(Input::ContainerUpdated {
            container_id,
            sequence: 1,
            result: Ok(()),
        });
        assert_eq!(world.event_types(), [Type::Launch]);
    }

    #[test]
    fn no_task_joins_a_running_one_or_its_remains() {
        let (mut world, executor, container) = running();
        world.run(sharing("beside"));
        finish(&mut world, "a");
        world.run(sharing("untidy"));
        world.update(&executor, "untidy", TaskFinished, uuid(1));
        world.run(sharing("after"));
        world.input(Input::ContainerVacated(container.clone()));
        world.input(Input::ContainerLimited {
            container_id: container,
            termination: Box::default(),
        });
        world.run(sharing("limited"));
        for task in ["beside", "after", "limited"] {
            assert_ne!(executor_of(&world, task), executor, "{task}");
        }
    }

    #[test]
    fn only_tasks_with_the_same_uploads_and_user_share_an_executor() {
        let task = |id, hash, user: &str| {
            let upload = Upload::new(None, ArchiveId::new(&[hash; 32], 1)).unwrap();
            let mut task = sharing(id);
            let command = task.command.as_mut().unwrap();
            (command.uris, command.user) = (vec![upload.uri()], Some(user.to_owned()));
            task
        };
        let mut world = World::registered();
        world.run(task("a", 1, "ann"));
        let command = world.launches()[0].command.clone();
        assert_eq!(
            (command.uris[0].output_file(), command.user()),
            (".uploads", "ann")
        );
        let executor = executor_of(&world, "a");
        world.launched(&executor);
        world.subscribe(&executor);
        finish(&mut world, "a");
        for next in [
            sharing("plain"),
            task("files", 2, "ann"),
            task("user", 1, "bob"),
            task("same", 1, "ann"),
        ] {
            let id = next.task_id.value.clone();
            world.run(next);
            assert_eq!(executor_of(&world, &id) == executor, id == "same", "{id}");
        }
    }

    #[test]
    fn only_tasks_of_one_batch_share_an_executor() {
        let task = |id, batch, launch| {
            let mut task = sharing(id);
            let mark = Mark {
                scheduler: "main".to_owned(),
                batch: BatchId(batch),
                launch,
            };
            mark.add_to(&mut task.labels);
            task
        };
        let mut world = World::registered();
        world.run(task("a", 1, 0));
        let executor = executor_of(&world, "a");
        world.launched(&executor);
        world.subscribe(&executor);
        finish(&mut world, "a");
        for next in [sharing("plain"), task("other", 2, 0), task("same", 1, 1)] {
            let id = next.task_id.value.clone();
            world.run(next);
            assert_eq!(executor_of(&world, &id) == executor, id == "same", "{id}");
        }
    }

    #[test]
    fn a_full_executor_is_followed_by_another() {
        let (mut world, executor, _) = running();
        finish(&mut world, "a");
        for number in 1..MAX_TASKS_PER_SHARED_EXECUTOR {
            world.run(sharing(&number.to_string()));
            finish(&mut world, &number.to_string());
        }
        assert_eq!(world.framework().executors.len(), 1);
        world.run(sharing("b"));
        assert_ne!(executor_of(&world, "b"), executor);
    }

    #[test]
    fn a_task_has_its_own_executor_if_it_or_the_operator_needs_that() {
        let mut world = World::registered();
        world.run(command_task("unasked", "true"));
        let mut fetching = sharing("fetching");
        fetching.command.as_mut().unwrap().uris = vec![v1::command_info::Uri::default()];
        world.run(fetching);
        for task in ["unasked", "fetching"] {
            assert_eq!(executor_of(&world, task), task);
        }
        world.agent.forbid_shared_executors();
        world.run(sharing("limited"));
        assert_eq!(executor_of(&world, "limited"), "limited");
    }

    #[test]
    fn the_executor_is_shut_down_after_some_time_without_tasks() {
        let (mut world, executor, container) = running();
        let timer = Timer::ExecutorIdle(container);
        finish(&mut world, "a");
        assert!(world.timer_set(&timer).is_some());
        world.run(sharing("b"));
        world.timer(timer.clone());
        assert_eq!(world.executor(&executor).phase, ExecutorPhase::Running);
        finish(&mut world, "b");
        world.take();
        world.timer(timer.clone());
        assert_eq!(world.event_types(), [Type::Shutdown]);
        world.run(sharing("c"));
        assert_ne!(executor_of(&world, "c"), executor);
    }

    #[test]
    fn the_container_is_destroyed_only_if_a_task_outlives_its_kill() {
        for outlives in [false, true] {
            let (mut world, executor, container) = running();
            let deadline = Timer::SharedTaskKill(container.clone(), "a".into());
            world.kill("a");
            assert!(world.timer_set(&deadline).is_some());
            if !outlives {
                world.update(&executor, "a", TaskKilled, uuid(1));
            }
            world.timer(deadline);
            assert_eq!(world.destroyed(&container), outlives);
        }
    }

    #[test]
    fn a_reused_task_id_gets_another_executor() {
        let (mut world, executor, _) = running();
        finish(&mut world, "a");
        world.run(sharing("a"));
        assert_ne!(executor_of(&world, "a"), executor);
    }

    #[test]
    fn the_history_is_limited_by_the_number_of_tasks() {
        let mut world = World::registered_with(crate::Config {
            max_completed_executors_per_framework: 3,
            ..crate::testing::config()
        });
        world.running_command_task("keeps the framework");
        for [first, second] in [["a", "b"], ["c", "d"], ["e", "f"]] {
            world.run(sharing(first));
            let executor = executor_of(&world, first);
            let container = world.launched(&executor);
            world.subscribe(&executor);
            finish(&mut world, first);
            world.run(sharing(second));
            finish(&mut world, second);
            world.exited(container, Default::default());
        }
        assert_eq!(world.framework().completed_executors.len(), 2);
    }

    #[test]
    fn the_master_hears_of_command_tasks_and_of_no_executor() {
        let (mut world, _, _) = running();
        world.reregister();
        let sent = world.sent();
        let message = sent.iter().find_map(|message| match message {
            AgentToMaster::Reregister(message) => Some(message),
            _ => None,
        });
        let message = message.unwrap();
        assert_eq!(message.tasks[0].executor_id, None);
        assert_eq!(message.executor_infos, []);
    }
}
