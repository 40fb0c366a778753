//! Requests to run a task or a task group.

use std::path::PathBuf;
use std::sync::Arc;

use messages::{internal, v1};
use model::capabilities::framework_roles;
use model::ids::{ExecutorId, FrameworkId, TaskId};
use model::resources::{Resources, format};
use runtime_core::Pid;

use crate::agent::Agent;
use crate::command_executor;
use crate::docker_executor::choose_containerizer;
use crate::gc::SandboxPath;
use crate::handle::admission::Refusal;
use crate::limits::MAX_PENDING_LAUNCHES_PER_FRAMEWORK;
use crate::state::{Framework, PendingLaunch, Phase, Work};
use crate::support::ignored_fields;
use crate::turn::Turn;

/// A request to run tasks, before any checks.
pub(crate) struct Request {
    pub(crate) framework: v1::FrameworkInfo,
    pub(crate) framework_id: FrameworkId,
    pub(crate) pid: Option<Pid>,
    pub(crate) executor: v1::ExecutorInfo,
    pub(crate) generated: bool,
    pub(crate) work: Work,
    pub(crate) launch_executor: Option<bool>,
    pub(crate) resource_versions: Vec<internal::ResourceVersionUuid>,
}

impl Agent {
    pub(crate) fn run_task(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        message: internal::RunTaskMessage,
    ) {
        let Some(framework_id) = self.may_run(from, &message.framework) else {
            return;
        };
        let mut task = message.task;
        add_allocation(&mut task.resources, &message.framework);
        choose_containerizer(&self.config, &mut task);
        let generated = task.executor.is_none();
        let mut launch_executor = message.launch_executor;
        let executor = match &mut task.executor {
            Some(executor) => {
                add_allocation(&mut executor.resources, &message.framework);
                executor.clone()
            }
            None => match self.shared_executor(turn, &framework_id, &task) {
                Some(shared) => {
                    // The master knows nothing of this executor.
                    launch_executor = None;
                    shared
                }
                None => command_executor::executor_info(&self.config, &framework_id, &task),
            },
        };
        let request = Request {
            framework_id,
            pid: message.pid.as_deref().and_then(|pid| pid.parse().ok()),
            executor,
            generated,
            work: Work::Task(Arc::new(task)),
            launch_executor,
            resource_versions: message.resource_version_uuids,
            framework: message.framework,
        };
        self.run(turn, request);
    }

    pub(crate) fn run_task_group(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        message: internal::RunTaskGroupMessage,
    ) {
        let Some(framework_id) = self.may_run(from, &message.framework) else {
            return;
        };
        let mut group = message.task_group;
        if group.tasks.is_empty() {
            tracing::error!(framework = %framework_id, "Ignoring a task group without tasks");
            return;
        }
        let mut executor = message.executor;
        add_allocation(&mut executor.resources, &message.framework);
        for task in &mut group.tasks {
            add_allocation(&mut task.resources, &message.framework);
            if let Some(executor) = &mut task.executor {
                add_allocation(&mut executor.resources, &message.framework);
            }
        }
        let request = Request {
            framework_id,
            pid: None,
            executor,
            generated: false,
            work: Work::Group(Arc::new(group)),
            launch_executor: message.launch_executor,
            resource_versions: message.resource_version_uuids,
            framework: message.framework,
        };
        self.run(turn, request);
    }

    /// Returns the framework's id. Returns `None` if the message must be ignored.
    fn may_run(&self, from: &Pid, framework: &v1::FrameworkInfo) -> Option<FrameworkId> {
        if !self.is_master(from) {
            tracing::warn!(%from, "Ignoring a run task message: not the expected master");
            return None;
        }
        if framework.id.is_none() {
            tracing::error!(%from, "Ignoring a run task message: it has no framework id");
        }
        framework.id.as_ref().map(FrameworkId::from)
    }

    fn run(&mut self, turn: &mut Turn<'_, '_>, mut request: Request) {
        let framework_id = request.framework_id.clone();
        let named = &mut request.executor.framework_id;
        named.get_or_insert_with(|| framework_id.to_proto());
        let agent_id = self.agent_id();
        if let Some(task) = request
            .work
            .tasks()
            .iter()
            .find(|task| task.agent_id != agent_id)
        {
            tracing::warn!(
                task = %task.task_id.value,
                "Ignoring running a task: it was intended for old agent {}", task.agent_id.value
            );
            return;
        }
        match self.state.phase {
            Phase::Running => {}
            // No registration is on its way that lacks the task, and the next one will list it.
            Phase::Disconnected if self.is_current(&request.resource_versions) => {}
            // The request crossed with the agent's registration, which lists the agent's tasks. The
            // master will see that this one is not among them.
            Phase::Disconnected => {
                tracing::warn!("Ignoring running tasks: the agent is not registered");
                return;
            }
            Phase::Terminating => {
                tracing::warn!("Ignoring running tasks: the agent is terminating");
                return;
            }
        }
        let tasks = request.work.tasks().iter().map(|task| &task.task_id);
        let known = self.framework(&framework_id);
        let known = known.map(|it| it.known_tasks(tasks)).unwrap_or_default();
        if let Some(task) = known.first() {
            tracing::warn!(%task, "Ignoring running a task: it is here already");
            return;
        }
        if self.is_outdated(&request.resource_versions) || self.has_skipped_operation {
            // The master may have dropped the task since then, and given its resources to others.
            // If not, it asks for the task in its response to the last registration.
            tracing::warn!("Ignoring running tasks: the agent has registered again since");
            self.await_response(turn);
            return;
        }
        for task in request.work.tasks() {
            // The master only reuses the id of a task that is completed.
            self.streams
                .forget_task(&framework_id, &TaskId::from(&task.task_id));
        }
        let mut waits_for = self.unschedule_folders(&request);
        self.add_framework(&request);
        let checked = self.check(&request);
        if let Err(refusal) = checked.and_then(|()| self.check_batches(request.work.tasks())) {
            let executor = &request.executor;
            self.refuse(turn, &framework_id, executor, &request.work, refusal);
            self.launch_given_up(turn, &framework_id, executor, request.launch_executor);
            self.remove_framework_if_idle(turn, &framework_id);
            return;
        }
        let (executor, tasks) = (&request.executor, request.work.tasks());
        let ignored = ignored_fields(&self.config, executor, request.generated, tasks);
        self.warnings.log(&framework_id, ignored);
        for task in tasks {
            let (time, id, labels) = (turn.env.time, &task.task_id, task.labels.as_ref());
            self.start_marked_task(time, &framework_id, &executor.executor_id, id, labels);
            self.remember_start(&framework_id, task, time);
        }
        let resources = self.demand(&request);
        waits_for.extend(self.awaited_volumes(&resources));
        let launch = Arc::new(PendingLaunch {
            resources,
            executor_info: Arc::new(request.executor),
            generated: request.generated,
            work: request.work,
            launch_executor: request.launch_executor,
            waits_for,
        });
        let is_shutting_down = self.machine_shutdown.is_some();
        let Some(framework) = self.framework_mut(&framework_id) else {
            return;
        };
        let behind_another = framework
            .pending
            .iter()
            .any(|other| other.executor_info.executor_id == launch.executor_info.executor_id);
        if launch.waits_for.is_empty() && !behind_another && !is_shutting_down {
            self.launch(turn, &framework_id, &launch);
            self.remove_framework_if_idle(turn, &framework_id);
            return;
        }
        if framework.pending.len() < MAX_PENDING_LAUNCHES_PER_FRAMEWORK {
            framework.pending.push_back(launch);
            return;
        }
        let refusal = Refusal::dropped(
            v1::task_status::Reason::GcError,
            "Too many tasks wait for directories scheduled for gc to be removed, or for volumes",
        );
        let (executor, work) = (launch.executor_info.clone(), launch.work.clone());
        self.refuse(turn, &framework_id, &executor, &work, refusal);
        self.launch_given_up(turn, &framework_id, &executor, launch.launch_executor);
    }

    /// Returns whether the master sent the request before it received the agent's latest
    /// registration. Old masters don't send versions, so their requests always count as current.
    pub(crate) fn is_outdated(&self, versions: &[internal::ResourceVersionUuid]) -> bool {
        let current = self.state.resource_version.as_bytes().as_slice();
        let mut own = versions
            .iter()
            .filter(|version| version.resource_provider_id.is_none());
        own.any(|version| version.uuid.value != current)
    }

    /// Returns whether the request proves that the master has the agent's latest registration, and its resources.
    fn is_current(&self, versions: &[internal::ResourceVersionUuid]) -> bool {
        let has_version = versions.iter().any(|it| it.resource_provider_id.is_none());
        has_version && !self.is_outdated(versions) && !self.has_skipped_operation
    }

    /// Keeps the folders that the launch will use. Returns the paths that must be removed first.
    fn unschedule_folders(&mut self, request: &Request) -> Vec<PathBuf> {
        let Some(agent) = self.state.id.clone() else {
            return Vec::new();
        };
        let executor_id = ExecutorId::from(&request.executor.executor_id);
        let mut folders = Vec::new();
        if self.framework(&request.framework_id).is_none() {
            folders.push(SandboxPath::Framework(request.framework_id.clone()));
        }
        if self.executor(&request.framework_id, &executor_id).is_none() {
            let framework_id = request.framework_id.clone();
            folders.push(SandboxPath::Executor(framework_id, executor_id));
        }
        folders
            .into_iter()
            .flat_map(|folder| {
                let path = folder.to_path(&self.config.work_dir, &agent);
                self.gc.unschedule(&folder, &path)
            })
            .collect()
    }

    /// Adds the framework if it is not known. If it was completed before, it keeps its history.
    fn add_framework(&mut self, request: &Request) {
        if self.framework(&request.framework_id).is_some() {
            return;
        }
        let mut framework = Framework::new(
            request.framework_id.clone(),
            Arc::new(request.framework.clone()),
            request.pid.clone(),
        );
        let completed = &mut self.state.completed_frameworks;
        if let Some(index) = completed
            .iter()
            .position(|one| one.id == request.framework_id)
        {
            framework.completed_executors = completed.remove(index).completed_executors.clone();
        }
        self.state
            .frameworks
            .insert(request.framework_id.clone(), Arc::new(framework));
    }

    /// Returns the resources of the tasks, and of the executor if it is new.
    fn demand(&self, request: &Request) -> Resources {
        let mut demand = sum(request.work.tasks());
        let executor_id = ExecutorId::from(&request.executor.executor_id);
        if self.executor(&request.framework_id, &executor_id).is_none() {
            demand += &Resources::from_proto_lossy(&request.executor.resources);
        }
        demand
    }
}

/// Returns the total resources of `tasks`.
pub(crate) fn sum(tasks: &[v1::TaskInfo]) -> Resources {
    let mut sum = Resources::default();
    for task in tasks {
        sum += &Resources::from_proto_lossy(&task.resources);
    }
    sum
}

/// Allocates resources to the framework's role, unless they are allocated. Masters before 1.2 don't
/// send the allocation, but their frameworks have only one role.
fn add_allocation(resources: &mut [v1::Resource], framework: &v1::FrameworkInfo) {
    let Ok(roles) = framework_roles(framework) else {
        return;
    };
    let (1, Some(role)) = (roles.len(), roles.first()) else {
        return;
    };
    format::allocate(resources, role);
}

#[cfg(test)]
mod tests {
    use messages::protocol::{AgentToMaster, MasterToAgent};

    use super::*;
    use crate::testing::{
        World, command_task, custom_executor, executor_task, framework_info, pid, resources, task,
    };
    use crate::timer::Timer;
    use std::time::Duration;

    fn run_message(task: v1::TaskInfo) -> internal::RunTaskMessage {
        internal::RunTaskMessage {
            framework: framework_info(),
            task,
            ..Default::default()
        }
    }

    #[test]
    fn a_command_task_gets_an_executor_of_its_own() {
        let mut world = World::registered();
        world.run(command_task("t", "true"));
        let launches = world.launches();
        let [launch] = &launches[..] else {
            panic!("{launches:?}")
        };
        assert_eq!(launch.executor_id.as_str(), "t");
        assert_eq!(launch.user.as_deref(), Some("nobody"));
        assert_eq!(launch.command.value(), "/l/mesos-executor");
        assert_eq!(launch.environment["MESOS_EXECUTOR_ID"], "t");
        let mut wanted = resources("cpus:1.1;mem:96");
        wanted.allocate(&model::Role::parse("web").unwrap());
        assert_eq!(launch.resources, wanted);
        assert!(launch.limits.is_empty());

        let executor = world.executor("t");
        assert!(executor.generated);
        assert_eq!(launch.directory, executor.directory);
        let registration = Timer::ExecutorRegistration(executor.container_id.clone());
        assert_eq!(
            world.timer_set(&registration),
            Some(Duration::from_secs(60))
        );
    }

    #[test]
    fn a_sandbox_is_attached_under_all_its_paths_before_the_launch() {
        let mut world = World::registered();
        world.run(command_task("t", "true"));
        let directory = world.executor("t").directory.display().to_string();
        let container = world.executor("t").container_id.clone();
        let names: Vec<String> = world
            .take()
            .into_iter()
            .skip_while(|effect| matches!(effect, crate::Effect::StoreOwner { .. }))
            .map_while(|effect| match effect {
                crate::Effect::AttachFile {
                    path,
                    virtual_path,
                    user,
                    ..
                } => {
                    assert_eq!(path.display().to_string(), directory);
                    assert!(user.is_some());
                    Some(virtual_path)
                }
                _ => None,
            })
            .collect();
        assert_eq!(
            names,
            [
                "/w/slaves/m-S0/frameworks/m-0001/executors/t/runs/latest",
                "/frameworks/m-0001/executors/t/runs/latest",
                &format!("/frameworks/m-0001/executors/t/runs/{container}"),
                &directory,
            ]
        );
    }

    #[test]
    fn a_second_task_is_delivered_after_the_containers_update() {
        let mut world = World::registered();
        world.run(executor_task("t1", "e"));
        let container_id = world.launched("e");
        world.subscribe("e");
        world.take();
        world.run(executor_task("t2", "e"));
        assert!(world.launches().is_empty());
        assert!(world.events().is_empty(), "the container has not grown yet");
        let sequence = world
            .take()
            .into_iter()
            .find_map(|effect| match effect {
                crate::Effect::UpdateContainer {
                    sequence,
                    resources,
                    ..
                } => {
                    assert_eq!(resources.cpus().to_f64(), 2.5);
                    Some(sequence)
                }
                _ => None,
            })
            .unwrap();
        world.input(crate::Input::ContainerUpdated {
            container_id,
            sequence,
            result: Ok(()),
        });
        let events = world.events();
        assert_eq!(events.len(), 1);
        assert_eq!(events[0].launch.as_ref().unwrap().task.task_id.value, "t2");
    }

    #[test]
    fn a_container_whose_update_fails_is_destroyed() {
        let mut world = World::registered();
        world.run(executor_task("t1", "e"));
        let container_id = world.launched("e");
        world.subscribe("e");
        world.run(executor_task("t2", "e"));
        world.take();
        let result = Err("no room".into());
        let container = container_id.clone();
        world.input(crate::Input::ContainerUpdated {
            container_id,
            sequence: 1,
            result,
        });
        assert!(world.destroyed(&container));
        world.take();
        world.exited(container, Default::default());
        let updates = world.updates();
        assert_eq!(updates.len(), 2);
        for update in updates {
            assert_eq!(update.status.state(), v1::TaskState::TaskLost);
            assert_eq!(
                update.status.reason(),
                v1::task_status::Reason::ContainerUpdateFailed
            );
            assert_eq!(
                update.status.message(),
                "Failed to update resources for container: no room"
            );
        }
    }

    #[test]
    fn a_group_is_launched_as_one() {
        let mut world = World::registered();
        world.run_group(custom_executor("e"), vec![task("a"), task("b")]);
        world.launched("e");
        world.subscribe("e");
        let events = world.events();
        let group = events[1].launch_group.as_ref().unwrap();
        assert_eq!(group.task_group.tasks.len(), 2);
        assert_eq!(world.executor("e").launched.len(), 2);
    }

    #[test]
    fn requests_for_other_agents_are_ignored() {
        let mut world = World::registered();
        let mut stray = command_task("t", "true");
        stray.agent_id.value = "m-S7".into();
        world.run(stray);
        let message = run_message(command_task("t", "true"));
        world.message_from(&pid("other@127.0.0.1:1"), MasterToAgent::RunTask(message));
        let mut nameless = run_message(command_task("t", "true"));
        nameless.framework.id = None;
        world.message(MasterToAgent::RunTask(nameless));
        assert!(world.take().is_empty());
        assert!(world.agent.snapshot().state.frameworks.is_empty());
    }

    #[test]
    fn a_known_task_is_not_run_twice() {
        let mut world = World::registered();
        world.run(command_task("t", "true"));
        world.take();
        world.run(command_task("t", "true"));
        assert!(world.take().is_empty());
    }

    /// Creates a launch request from a master that has received the registration `told`.
    fn run_message_after(
        told: &internal::ReregisterSlaveMessage,
        id: &str,
    ) -> internal::RunTaskMessage {
        let uuid = told.resource_version_uuid.clone().unwrap();
        internal::RunTaskMessage {
            resource_version_uuids: vec![internal::ResourceVersionUuid {
                resource_provider_id: None,
                uuid,
            }],
            ..run_message(command_task(id, "true"))
        }
    }

    /// Returns the re-registration that the agent has sent, if any.
    fn told(world: &mut World) -> Option<internal::ReregisterSlaveMessage> {
        world.sent().into_iter().find_map(|message| match message {
            AgentToMaster::Reregister(message) => Some(message),
            _ => None,
        })
    }

    fn welcome(world: &mut World) {
        world.message(MasterToAgent::Reregistered(
            internal::SlaveReregisteredMessage {
                slave_id: world.agent.agent_id(),
                ..Default::default()
            },
        ));
    }

    /// Returns an agent that has ignored an outdated launch, and the agent's last registration.
    fn with_outdated_launch() -> (World, internal::ReregisterSlaveMessage) {
        let mut world = World::registered();
        world.input(crate::Input::MasterDetected(crate::testing::master()));
        world.take();
        // The first response takes so long that the agent registers a second time. In between, the
        // master may have dropped the task.
        world.timer(Timer::Registration);
        let first = told(&mut world).unwrap();
        world.timer(Timer::Registration);
        let second = told(&mut world).unwrap();
        welcome(&mut world);
        world.take();
        world.message(MasterToAgent::RunTask(run_message_after(&first, "t1")));
        assert!(world.launches().is_empty());
        assert!(world.agent.snapshot().state.frameworks.is_empty());
        assert!(world.timer_set(&Timer::LastResponse).is_some());
        (world, second)
    }

    /// Returns the resource version with which the agent completes a reregistration of two attempts, and the second
    /// attempt. Like Apache Mesos, the master has read only the first.
    fn version_after_two_attempts(
        world: &mut World,
        between: impl FnOnce(&mut World),
    ) -> (Option<v1::Uuid>, internal::ReregisterSlaveMessage) {
        world.input(crate::Input::MasterDetected(crate::testing::master()));
        world.timer(Timer::Registration);
        between(world);
        world.take();
        world.timer(Timer::Registration);
        let last = told(world).unwrap();
        welcome(world);
        let update = world.sent().into_iter().find_map(|message| match message {
            AgentToMaster::Update(update) => Some(update),
            _ => None,
        });
        (update.unwrap().resource_version_uuid, last)
    }

    #[test]
    fn a_master_that_has_ignored_the_last_attempt_learns_its_version() {
        let mut world = World::registered();
        let (version, last) = version_after_two_attempts(&mut world, |_| {});
        assert_eq!(version, last.resource_version_uuid);
        world.message(MasterToAgent::RunTask(run_message_after(&last, "t")));
        assert_eq!(world.launches().len(), 1);
    }

    #[test]
    fn a_master_that_may_have_missed_an_executors_end_keeps_its_version() {
        let mut world = World::registered();
        world.run(executor_task("t", "e"));
        let container = world.launched("e");
        world.subscribe("e");
        let end = |world: &mut World| world.exited(container, Default::default());
        assert_eq!(version_after_two_attempts(&mut world, end).0, None);
    }

    #[test]
    fn a_launch_runs_while_the_agent_waits_to_register_again() {
        let mut world = World::registered();
        let (_, last) = version_after_two_attempts(&mut world, |_| {});
        world.input(crate::Input::MasterDetected(crate::testing::master()));
        world.message(MasterToAgent::RunTask(run_message_after(&last, "early")));
        assert_eq!(world.launches().len(), 1);
        world.timer(Timer::Registration);
        assert_eq!(told(&mut world).unwrap().tasks[0].task_id.value, "early");

        // This one has crossed with a registration, which the master may take for the whole truth.
        world.message(MasterToAgent::RunTask(run_message_after(&last, "late")));
        assert!(world.launches().is_empty());
    }

    #[test]
    fn no_launch_runs_behind_an_ignored_operation() {
        let mut world = World::registered();
        let (_, last) = version_after_two_attempts(&mut world, |_| {});
        world.input(crate::Input::MasterDetected(crate::testing::master()));
        world.message(MasterToAgent::ApplyOperation(Default::default()));
        world.message(MasterToAgent::RunTask(run_message_after(&last, "t")));
        assert!(world.launches().is_empty());
    }

    #[test]
    fn no_launch_runs_behind_a_dropped_operation_until_the_master_responds() {
        let mut world = World::registered();
        let outdated = world.request(1, Default::default());
        let (_, last) = version_after_two_attempts(&mut world, |_| {});
        world.message(MasterToAgent::ApplyOperation(outdated));
        world.message(MasterToAgent::RunTask(run_message_after(&last, "t1")));
        assert!(world.launches().is_empty());
        welcome(&mut world);
        world.message(MasterToAgent::RunTask(run_message_after(&last, "t2")));
        assert_eq!(world.launches().len(), 1);
    }

    #[test]
    fn a_slow_master_causes_no_further_registration() {
        let (mut world, last) = with_outdated_launch();
        welcome(&mut world);
        world.timer(Timer::LastResponse);
        world.message(MasterToAgent::RunTask(run_message_after(&last, "t2")));
        assert_eq!(world.launches().len(), 1);
    }

    #[test]
    fn the_agent_registers_again_if_its_last_attempt_was_lost() {
        let (mut world, _) = with_outdated_launch();
        world.timer(Timer::LastResponse);
        assert_eq!(world.agent.snapshot().state.phase, Phase::Disconnected);
        world.input(crate::Input::MasterDetected(crate::testing::master()));
        world.timer(Timer::Registration);
        let again = told(&mut world).unwrap();
        welcome(&mut world);
        world.message(MasterToAgent::RunTask(run_message_after(&again, "t2")));
        assert_eq!(world.launches().len(), 1);
    }

    #[test]
    fn the_master_and_the_agent_must_agree_about_executors() {
        let mut world = World::registered();
        let mut message = run_message(executor_task("t1", "e"));
        message.launch_executor = Some(false);
        world.message(MasterToAgent::RunTask(message));
        let status = world.only_update().status;
        assert_eq!(
            status.message(),
            "No executor is expected to launch and there is none running"
        );

        world.run(executor_task("t2", "e"));
        world.take();
        let mut message = run_message(executor_task("t3", "e"));
        message.launch_executor = Some(true);
        world.message(MasterToAgent::RunTask(message));
        let status = world.only_update().status;
        assert_eq!(
            status.message(),
            "Master wants to launch executor, but one already exists"
        );
        assert_eq!(
            world.executor("e").phase,
            crate::state::ExecutorPhase::Terminating
        );

        world.run(executor_task("t4", "e"));
        assert_eq!(world.only_update().status.message(), "Executor terminating");
    }
}
