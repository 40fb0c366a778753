//! Launching of tasks in a running executor or in a new one.

use std::path::PathBuf;
use std::sync::Arc;

use extensions::ends::{Details, ExecutorFate};
use extensions::hosted;
use imbl::{OrdMap, Vector};
use messages::protocol::AgentToMaster;
use messages::{internal, v1};
use model::executor_words::{EXECUTOR_TERMINATED, NO_EXECUTOR};
use model::ids::{ContainerId, ExecutorId, FrameworkId, TaskId};
use model::resources::Resources;
use model::teams;

use crate::agent::Agent;
use crate::command_executor::{add_secrets, default_executor};
use crate::docker_executor;
use crate::effect::{ContainerLaunch, Effect};
use crate::environment::executor_environment;
use crate::handle::admission::Refusal;
use crate::handle::run_task::sum;
use crate::limits::MAX_EXITED_EXECUTORS;
use crate::paths;
use crate::state::{
    Executor, ExecutorConnection, ExecutorPhase, FrameworkPhase, PendingLaunch, Phase, Queued,
    Work, container_limits,
};
use crate::support;
use crate::timer::Timer;
use crate::turn::Turn;

/// The decision about work for an executor.
enum Plan {
    /// Launch an executor for the work.
    Launch,
    /// Queue the work for the existing executor.
    Enqueue,
    /// Refuse the work.
    Refuse(Refusal),
    /// Refuse the work, and shut down the existing executor, because the master expects none.
    Replace(Refusal),
}

impl Agent {
    /// Launches work whose folders are ready. The caller removes the framework if it is idle after its last launch.
    pub(crate) fn launch(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        launch: &PendingLaunch,
    ) {
        let executor_id = ExecutorId::from(&launch.executor_info.executor_id);
        let Some(framework) = self.framework(framework_id) else {
            return;
        };
        if framework.phase == FrameworkPhase::Terminating {
            tracing::warn!(framework = %framework_id, "Not launching tasks: their framework is shutting down");
            let executor = &launch.executor_info;
            self.launch_given_up(turn, framework_id, executor, launch.launch_executor);
            return;
        }
        let executor = framework.executors.get(&executor_id);
        match plan(executor.map(|it| &**it), launch, &framework.info.user) {
            Plan::Refuse(refusal) => {
                let (executor, work) = (&launch.executor_info, &launch.work);
                self.refuse(turn, framework_id, executor, work, refusal);
            }
            Plan::Replace(refusal) => {
                let (executor, work) = (&launch.executor_info, &launch.work);
                self.refuse(turn, framework_id, executor, work, refusal);
                self.end_unexpected_executor(turn, framework_id, &executor_id);
            }
            Plan::Enqueue => self.enqueue(turn, framework_id, &executor_id, launch.work.clone()),
            Plan::Launch => {
                self.launch_executor(turn, framework_id, &executor_id, launch);
                self.enqueue(turn, framework_id, &executor_id, launch.work.clone());
            }
        }
    }

    /// Tells the master that an executor was not launched, if the master expects it.
    pub(crate) fn launch_given_up(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor: &v1::ExecutorInfo,
        launch_executor: Option<bool>,
    ) {
        if launch_executor == Some(true) {
            let executor_id = ExecutorId::from(&executor.executor_id);
            self.send_exited_executor(turn, framework_id, &executor_id, None);
        }
    }

    /// Tells the master that an executor has ended. If the agent is disconnected, it does so after
    /// it has registered again.
    pub(crate) fn send_exited_executor(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
        status: Option<i32>,
    ) {
        let message = internal::ExitedExecutorMessage {
            slave_id: self.agent_id(),
            framework_id: framework_id.to_proto(),
            executor_id: executor_id.to_proto(),
            status: status.unwrap_or(-1),
        };
        match (&self.state.master, self.state.phase) {
            // The last registration message may list the executor as running.
            (_, Phase::Disconnected) => {
                if self.exited_executors.len() >= MAX_EXITED_EXECUTORS {
                    self.exited_executors.pop_front();
                }
                self.exited_executors.push_back(message);
            }
            (Some(master), _) => {
                turn.tell_master(&master.pid, AgentToMaster::ExitedExecutor(message))
            }
            (None, _) => {}
        }
    }

    /// Tells the master about the executors that ended while the agent was disconnected.
    pub(crate) fn send_exited_executors(&mut self, turn: &mut Turn<'_, '_>) {
        let Some(master) = &self.state.master else {
            return;
        };
        for message in self.exited_executors.drain(..) {
            turn.tell_master(&master.pid, AgentToMaster::ExitedExecutor(message));
        }
    }

    /// Ends an executor that exists although the master asked for a new one.
    fn end_unexpected_executor(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
    ) {
        match self
            .executor(framework_id, executor_id)
            .map(|executor| executor.phase)
        {
            Some(ExecutorPhase::Terminated) => {
                self.send_exited_executor(turn, framework_id, executor_id, None);
            }
            Some(ExecutorPhase::Registering | ExecutorPhase::Running) => {
                self.begin_shutdown(turn, framework_id, executor_id);
            }
            Some(ExecutorPhase::Terminating) | None => {}
        }
    }

    fn launch_executor(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
        launch: &PendingLaunch,
    ) {
        let Some(agent_id) = self.state.id.clone() else {
            return;
        };
        let container_id = ContainerId::from(turn.env.uuid().to_string());
        let work_dir = &self.config.work_dir;
        let directory = paths::run(
            work_dir,
            &agent_id,
            framework_id,
            executor_id,
            &container_id,
        );
        let latest_link = paths::latest_run(work_dir, &agent_id, framework_id, executor_id);
        let Some(framework) = self.framework(framework_id) else {
            return;
        };
        let user = self.config.switch_user;
        let user = user.then(|| executor_user(launch, &framework.info.user).to_owned());
        let checkpoint = framework.info.checkpoint();
        let mut environment = executor_environment(
            &self.config,
            &agent_id,
            framework_id,
            &launch.executor_info,
            &directory,
            checkpoint,
        );
        let is_built_in =
            launch.generated || launch.executor_info.r#type() == v1::executor_info::Type::Default;
        // Frameworks choose the settings of their executors, as with Apache Mesos.
        if is_built_in {
            environment.extend(self.config.executor_encryption.clone());
        }
        let own = Resources::from_proto_lossy(&launch.executor_info.resources);
        let granted = own.clone() + &sum(launch.work.tasks());
        let mut executor_info = (*launch.executor_info).clone();
        executor_info.resources = granted.to_proto();
        if executor_info.container.is_none() {
            executor_info.container = self.config.default_container_info.clone();
        }
        let is_generated = launch.generated;
        let in_docker = docker_executor::command(
            &self.config,
            &container_id,
            &executor_info,
            is_generated,
            &mut environment,
        );
        // A framework's executor in Docker doesn't see the files of this machine.
        if let Some(socket) = &self.config.domain_socket
            && (is_built_in || (socket.is_for_all_executors && in_docker.is_none()))
        {
            let path = socket.path.display().to_string();
            environment.insert("MESOS_DOMAIN_SOCKET".to_owned(), path);
        }
        let mut own_command = match executor_info.r#type() {
            v1::executor_info::Type::Default => Some(default_executor(&self.config)),
            _ => executor_info.command.clone(),
        };
        let mut container_info = executor_info.container.clone();
        if let Some(info) = &mut container_info {
            let nesting = support::Nesting::outermost(&executor_info);
            support::remove_ignored(&self.config, info, nesting);
        }
        let task = launch.work.tasks().first().filter(|_| is_generated);
        // A shared executor has another ID than its tasks, and none of their variables.
        let only_task = task.filter(|it| it.task_id.value == executor_id.as_str());
        if let (Some(command), Some(task)) = (&mut own_command, only_task) {
            add_secrets(command, task);
        }
        // Docker keeps its containers apart by itself.
        let has_own_users = self.config.framework_users && in_docker.is_none();
        let framework_user =
            teams::framework_user(framework.info.principal()).filter(|_| has_own_users);
        let own_user =
            (framework_user.clone()).filter(|_| user.as_deref() == Some(teams::DEFAULT_USER));
        let container = ContainerLaunch {
            container_id: container_id.clone(),
            framework_id: framework_id.clone(),
            executor_id: executor_id.clone(),
            command: in_docker.or(own_command).unwrap_or_default(),
            container_info,
            executor_info,
            resources: granted.clone(),
            limits: container_limits(
                &launch.executor_info.resources,
                launch.work.tasks().iter().map(Into::into),
            ),
            has_framework_user: own_user.is_some(),
            user: own_user.or_else(|| user.clone()),
            needs_personal_user: needs_personal_user(
                framework_id,
                &framework.info.user,
                launch.work.tasks(),
            ),
            directory: directory.clone(),
            latest_link: latest_link.clone(),
            environment,
            task_data: task.map(|it| it.data().to_vec()).unwrap_or_default(),
        };
        let executor = Executor {
            id: executor_id.clone(),
            framework_id: framework_id.clone(),
            info: Arc::clone(&launch.executor_info),
            container_id: container_id.clone(),
            directory: directory.clone(),
            user,
            framework_user,
            generated: launch.generated,
            phase: ExecutorPhase::Registering,
            connection: ExecutorConnection::None,
            ever_sent_task: false,
            is_vacant: false,
            kill_deadline: None,
            queued: Vector::new(),
            launched: OrdMap::new(),
            terminated: OrdMap::new(),
            completed: Vector::new(),
            pending_termination: None,
            limitation: None,
            container_status: None,
            early_updates: Vec::new(),
            allocated: own,
            granted,
            last_update: 0,
            applied_update: 0,
        };
        if let Some(framework) = self.framework_mut(framework_id) {
            let owner = executor.owner(&framework.info.user);
            turn.push(Effect::StoreOwner {
                sandbox: directory,
                user: owner.user.to_owned(),
                role: owner.role.map(str::to_owned),
            });
            framework
                .executors
                .insert(executor_id.clone(), Arc::new(executor));
        }
        self.containers.insert(
            container_id.clone(),
            (framework_id.clone(), executor_id.clone()),
        );
        tracing::info!(
            executor = %executor_id,
            framework = %framework_id,
            container = %container_id,
            "Launching executor"
        );
        self.attach_sandbox(turn, framework_id, executor_id);
        turn.push(Effect::LaunchContainer(Box::new(container)));
        turn.set_timer(
            Timer::ExecutorRegistration(container_id),
            self.config.executor_registration_timeout,
        );
    }

    /// Queues work for an executor, and delivers it if the executor is ready.
    fn enqueue(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
        work: Work,
    ) {
        for task in work.tasks() {
            let task = TaskId::from(&task.task_id);
            self.keep_sandbox(turn.env.now, framework_id, executor_id, &task);
        }
        let Some(framework) = self.framework_mut(framework_id) else {
            return;
        };
        for task in work.tasks() {
            framework
                .tasks
                .insert(TaskId::from(&task.task_id), executor_id.clone());
        }
        let Some(executor) = self.executor_mut(framework_id, executor_id) else {
            return;
        };
        executor.allocated += &sum(work.tasks());
        executor.queued.push_back(Queued {
            work,
            after_update: 0,
        });
        if executor.phase == ExecutorPhase::Running {
            self.grant(turn, framework_id, executor_id);
            self.deliver(turn, framework_id, executor_id);
        }
        self.attach_volumes(turn, framework_id, executor_id);
    }

    /// Launches the work that waited for the folder at `path` to be removed or created.
    pub(crate) fn launch_pending(&mut self, turn: &mut Turn<'_, '_>, path: &PathBuf) {
        let waiting: Vec<FrameworkId> = self
            .state
            .frameworks
            .values()
            .filter(|framework| {
                framework
                    .pending
                    .iter()
                    .any(|launch| launch.waits_for.contains(path))
            })
            .map(|framework| framework.id.clone())
            .collect();
        for framework_id in waiting {
            self.launch_ready(turn, &framework_id, Some(path));
        }
    }

    /// Launches a framework's pending work that no longer waits. `path` is a folder that is no longer awaited.
    pub(crate) fn launch_ready(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        path: Option<&PathBuf>,
    ) {
        // During a shutdown, they stay until they are refused.
        let ready = if self.machine_shutdown.is_some() {
            Vec::new()
        } else {
            self.take_ready(framework_id, path)
        };
        for launch in ready {
            let (executor, work) = (&launch.executor_info, &launch.work);
            // The creation of a volume may have failed meanwhile.
            match self.check_reservations(work.tasks(), executor) {
                Ok(()) => self.launch(turn, framework_id, &launch),
                Err(refusal) => {
                    self.refuse(turn, framework_id, executor, work, refusal);
                    self.launch_given_up(turn, framework_id, executor, launch.launch_executor);
                }
            }
        }
        self.remove_framework_if_idle(turn, framework_id);
    }

    /// Removes and returns the pending launches that have nothing more to wait for, or whose volume at
    /// `path` could not be created. Launches for the same executor keep their order.
    fn take_ready(&mut self, id: &FrameworkId, path: Option<&PathBuf>) -> Vec<Arc<PendingLaunch>> {
        let pending = self
            .framework_mut(id)
            .map(|it| std::mem::take(&mut it.pending));
        let mut ready = Vec::new();
        let mut waiting: Vector<Arc<PendingLaunch>> = Vector::new();
        for mut launch in pending.unwrap_or_default() {
            let is_impossible = path.is_some_and(|it| launch.waits_for.contains(it))
                && (self.check_reservations(launch.work.tasks(), &launch.executor_info)).is_err();
            Arc::make_mut(&mut launch)
                .waits_for
                .retain(|awaited| Some(awaited) != path);
            let executor = &launch.executor_info.executor_id;
            let is_earlier = |one: &Arc<PendingLaunch>| one.executor_info.executor_id == *executor;
            if is_impossible || (launch.waits_for.is_empty() && !waiting.iter().any(is_earlier)) {
                ready.push(launch);
            } else {
                waiting.push_back(launch);
            }
        }
        if let Some(framework) = self.framework_mut(id) {
            framework.pending = waiting;
        }
        ready
    }
}

/// Returns the user of a new executor. The executor for groups runs as that of its tasks if they all have the same,
/// so that they own the sandbox and the volumes that they share.
fn executor_user<'a>(launch: &'a PendingLaunch, framework_user: &'a str) -> &'a str {
    let user = |command: &'a Option<v1::CommandInfo>| {
        let own = command.as_ref().and_then(|it| it.user.as_deref());
        own.unwrap_or(framework_user)
    };
    if launch.executor_info.r#type() != v1::executor_info::Type::Default {
        return user(&launch.executor_info.command);
    }
    let mut users = launch.work.tasks().iter().map(|task| user(&task.command));
    let first = users.next().unwrap_or(framework_user);
    match users.all(|other| other == first) {
        true => first,
        false => framework_user,
    }
}

/// Returns whether a task of a confined framework names another user than the framework's. The master has checked
/// only that name.
fn needs_personal_user(id: &FrameworkId, framework_user: &str, tasks: &[v1::TaskInfo]) -> bool {
    let mut users = tasks
        .iter()
        .filter_map(|it| it.command.as_ref()?.user.as_deref());
    hosted::is_confined(id.as_str()) && users.any(|it| it != framework_user)
}

fn plan(executor: Option<&Executor>, launch: &PendingLaunch, framework_user: &str) -> Plan {
    use v1::task_status::Reason;
    let gone = |message| {
        Refusal::dropped(Reason::ExecutorTerminated, message)
            .with(Details::of_executor(ExecutorFate::Gone))
    };
    let Some(executor) = executor else {
        if launch.launch_executor == Some(false) && !launch.generated {
            return Plan::Refuse(gone(NO_EXECUTOR));
        }
        return Plan::Launch;
    };
    if launch.launch_executor.is_some() && launch.generated {
        return Plan::Refuse(Refusal::dropped(
            Reason::TaskInvalid,
            "Cannot reuse an already existing executor for a command task",
        ));
    }
    if launch.launch_executor == Some(true) {
        return Plan::Replace(gone(
            "Master wants to launch executor, but one already exists",
        ));
    }
    match executor.phase {
        ExecutorPhase::Registering | ExecutorPhase::Running => {
            let tasks = launch.work.tasks();
            match support::check_further_tasks(executor, tasks, framework_user) {
                Ok(()) => Plan::Enqueue,
                Err(unsupported) => Plan::Refuse(unsupported.into()),
            }
        }
        ExecutorPhase::Terminating => Plan::Refuse(Refusal::dropped(
            Reason::ExecutorTerminated,
            "Executor terminating",
        )),
        ExecutorPhase::Terminated => Plan::Refuse(gone(EXECUTOR_TERMINATED)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::command_task;

    #[test]
    fn only_another_user_of_a_confined_framework_must_be_personal() {
        let confined = "m-t0123456789abcdef-0001";
        for (id, user, expected) in [
            (confined, Some("ann"), true),
            (confined, Some("team-shop"), false),
            (confined, None, false),
            ("m-0001", Some("root"), false),
        ] {
            let mut task = command_task("t", "true");
            task.command.as_mut().unwrap().user = user.map(str::to_owned);
            let needs = needs_personal_user(&FrameworkId::from(id), "team-shop", &[task]);
            assert_eq!(needs, expected, "{id} {user:?}");
        }
    }

    #[test]
    fn a_frameworks_login_has_its_own_user_in_place_of_nobody() {
        let launch = |principal: &str, user: Option<&str>| {
            let mut world = crate::testing::World::registered();
            let mut framework = crate::testing::framework_info();
            framework.principal = Some(principal.to_owned());
            let mut task = command_task("t", "true");
            task.command.as_mut().unwrap().user = user.map(str::to_owned);
            let message = messages::internal::RunTaskMessage {
                framework,
                task,
                ..Default::default()
            };
            world.message(messages::protocol::MasterToAgent::RunTask(message));
            let launch = world.launches()[0];
            (launch.user.clone().unwrap(), launch.has_framework_user)
        };
        let own = ("framework-spark".to_owned(), true);
        assert_eq!(launch("frameworks/spark", None), own);
        assert_eq!(launch("frameworks/spark", Some("nobody")), own);
        assert_eq!(launch("frameworks/spark", Some("db")), ("db".into(), false));
        assert_eq!(launch("scheduler", None), ("nobody".into(), false));
    }
}
