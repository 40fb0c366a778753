//! Recovery after a restart: the agent finds its containers again, and waits for their executors.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, Vector};
use messages::internal::ReconnectExecutorMessage;
use messages::protocol::AgentToExecutor;
use messages::v1;
use model::ids::{AgentId, ContainerId, ExecutorId, FrameworkId, TaskId};
use model::resources::Resources;
use model::task_state::TaskStateExt as _;
use runtime_core::Env;
use runtime_core::units::DurationText;

use crate::agent::Agent;
use crate::checkpoint::{
    AgentRecord, ExecutorRecord, FrameworkRecord, Key, Record, Records, ResourcesRecord,
    TaskRecord, Written,
};
use crate::compatibility::{self, Identity, IncompatibleError};
use crate::config::Config;
use crate::effect::Effect;
use crate::input::Termination;
use crate::nested::NestedKind;
use crate::state::{
    Drain, Driver, Executor, ExecutorConnection, ExecutorPhase, Framework, FrameworkPhase,
    PendingTermination,
};
use crate::timer::Timer;
use crate::turn::Turn;
use crate::{paths, task};

const ENDED: &str = "The executor ended while the agent was away: it was killed, or the agent did not \
                     return within --recovery_timeout";
const REBOOTED: &str = "The agent's machine was restarted";
const NEVER_STARTED: &str = "The agent was restarted before it had sent the task to its executor";

/// The progress of a restarted agent. It registers with the master when it is done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Recovery {
    /// The containerizer looks for containers.
    FindingContainers,
    /// Executors have some time to subscribe again.
    AwaitingExecutors,
    /// All executors are known again.
    Done,
}

impl Agent {
    /// Creates an agent that continues where an earlier one has stopped. Its first input must be
    /// [`Input::Start`](crate::Input::Start).
    ///
    /// # Errors
    ///
    /// Fails if the configuration has changed too much for the running tasks, or for the reservations and
    /// volumes.
    pub fn recover(
        config: Config,
        mut records: Records,
        env: &mut Env<'_>,
    ) -> Result<Self, IncompatibleError> {
        let mut agent = Self::new(config, env);
        let resources = match records.remove(&Key::Resources) {
            Some(Record::Resources(record)) => *record,
            _ => ResourcesRecord::default(),
        };
        agent.restore_launches(&mut records, env.time);
        agent.restore_all(records)?;
        agent.restore_resources(resources, env.now)?;
        Ok(agent)
    }

    /// Restores the agent's ID and its tasks, or forgets them if it must start as a new agent.
    fn restore_all(&mut self, records: Records) -> Result<(), IncompatibleError> {
        let former = match records.get(&Key::Agent) {
            Some(Record::Agent(former))
                if compatibility::check(former, &records, &self.config)? == Identity::Same =>
            {
                (**former).clone()
            }
            _ => {
                self.written.obsolete = records.into_keys().collect();
                return Ok(());
            }
        };
        self.is_rebooted = former.host.is_from_earlier_boot(&self.config);
        for (key, record) in records {
            self.restore(key, record);
        }
        self.written = Written::new(former, &self.state);
        // Frameworks whose executors have all ended are history.
        let frameworks = self.state.frameworks.clone();
        for (id, framework) in frameworks.into_iter().filter(|(_, it)| it.idle()) {
            self.state.frameworks.remove(&id);
            self.state.completed_frameworks.push_back(framework);
        }
        Ok(())
    }

    fn restore(&mut self, key: Key, record: Record) {
        match (key, record) {
            (Key::Agent, Record::Agent(record)) => self.restore_agent(*record),
            (Key::Framework(id), Record::Framework(record)) => {
                self.restore_framework(id, *record);
            }
            (Key::Executor(framework, id), Record::Executor(record)) => {
                self.restore_executor(&framework, id, *record);
            }
            (Key::Task(framework, id), Record::Task(record)) => {
                self.restore_task(&framework, id, *record);
            }
            (Key::Updates(framework, task), Record::Updates(record)) => {
                self.streams.restore(framework, task, *record);
            }
            (key, _) => tracing::error!(?key, "a record doesn't fit its key"),
        }
    }

    fn restore_agent(&mut self, record: AgentRecord) {
        tracing::info!(agent = %record.id, "Recovering the agent's state");
        Arc::make_mut(&mut self.state.info).id = Some(record.id.to_proto());
        self.state.id = Some(record.id);
        let start_time = self.state.start_time;
        self.state.drain = record.drain.map(|config| Drain { config, start_time });
    }

    fn restore_framework(&mut self, id: FrameworkId, record: FrameworkRecord) {
        let pid = record.pid.and_then(|pid| pid.parse().ok());
        let mut framework = Framework::new(id.clone(), record.info, pid);
        if record.is_terminating {
            framework.phase = FrameworkPhase::Terminating;
        }
        self.state.frameworks.insert(id, Arc::new(framework));
    }

    fn restore_executor(
        &mut self,
        framework_id: &FrameworkId,
        id: ExecutorId,
        record: ExecutorRecord,
    ) {
        let agent_id = AgentId::from(&self.agent_id());
        let work_dir = self.config.work_dir.clone();
        let Some(framework) = self.framework_mut(framework_id) else {
            return;
        };
        let driver = record.driver.and_then(|pid| pid.parse().ok());
        let container_id = record.container_id.clone();
        // The work directory may have moved since the record was written.
        let directory = paths::run(&work_dir, &agent_id, framework_id, &id, &container_id);
        let executor = Executor {
            id: id.clone(),
            framework_id: framework_id.clone(),
            allocated: Resources::from_proto_lossy(&record.info.resources),
            info: record.info,
            container_id: record.container_id,
            directory,
            user: record.user,
            framework_user: record.framework_user,
            generated: record.generated,
            phase: match record.is_terminating {
                true => ExecutorPhase::Terminating,
                false => ExecutorPhase::Registering,
            },
            connection: driver.map_or(ExecutorConnection::None, |pid| {
                ExecutorConnection::Driver(Box::new(Driver { pid, agent_id }))
            }),
            ever_sent_task: record.ever_sent_task,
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
            granted: Resources::default(),
            last_update: 0,
            applied_update: 0,
        };
        framework.executors.insert(id.clone(), Arc::new(executor));
        self.containers
            .insert(container_id, (framework_id.clone(), id));
    }

    fn restore_task(&mut self, framework_id: &FrameworkId, id: TaskId, record: TaskRecord) {
        let Some(framework) = self.framework_mut(framework_id) else {
            return;
        };
        let executor = framework.executors.get_mut(&record.executor_id);
        let Some(executor) = executor.map(Arc::make_mut) else {
            return;
        };
        let task = record.task;
        if task.state().is_terminal() {
            executor.terminated.insert(id.clone(), task);
        } else {
            executor.allocated += &Resources::from_proto_lossy(&task.resources);
            executor.launched.insert(id.clone(), task);
        }
        framework.tasks.insert(id, record.executor_id);
    }

    /// Looks for the checkpointed containers. That can take seconds, in which a client that follows a log must not be told
    /// that its file is gone.
    pub(crate) fn begin_recovery(&self, turn: &mut Turn<'_, '_>) {
        for (framework_id, executor_id) in self.containers.values() {
            self.attach_sandbox(turn, framework_id, executor_id);
        }
        let containers = self.containers.keys().cloned().collect();
        turn.push(Effect::RecoverContainers(containers));
    }

    /// Continues with the containers that still run. The executors and tasks of the others have ended.
    pub(crate) fn containers_recovered(
        &mut self,
        turn: &mut Turn<'_, '_>,
        running: &BTreeMap<ContainerId, v1::ContainerStatus>,
    ) {
        self.recovery = Recovery::AwaitingExecutors;
        self.recover_marked_tasks(turn);
        if let Some(id) = &self.state.id {
            turn.push(Effect::FindSandboxes(id.clone()));
        }
        // Sessions have ended with the former agent.
        for id in running.keys().filter(|id| id.parent().is_some()) {
            self.add_nested(id.clone(), NestedKind::Detached);
        }
        for (container_id, (framework_id, executor_id)) in self.containers.clone() {
            match running.get(&container_id) {
                Some(status) => self.reconnect(turn, &framework_id, &executor_id, status),
                None => self.ended_meanwhile(turn, &container_id, &framework_id, &executor_id),
            }
        }
        let timeout = self.config.executor_reregistration_timeout;
        turn.set_timer(Timer::ExecutorReregistration, timeout);
    }

    /// Asks an executor to subscribe again. Those that use HTTP do it on their own.
    fn reconnect(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
        status: &v1::ContainerStatus,
    ) {
        let slave_id = self.agent_id();
        let Some(executor) = self.executor_mut(framework_id, executor_id) else {
            return;
        };
        executor.container_status = Some(Arc::new(status.clone()));
        if let ExecutorConnection::Driver(driver) = &executor.connection {
            let message = ReconnectExecutorMessage { slave_id };
            turn.tell_driver(&driver.pid, AgentToExecutor::Reconnect(message));
        }
        if executor.phase == ExecutorPhase::Terminating {
            turn.push(Effect::DestroyContainer(executor.container_id.clone()));
        }
        self.attach_volumes(turn, framework_id, executor_id);
    }

    fn ended_meanwhile(
        &mut self,
        turn: &mut Turn<'_, '_>,
        container_id: &ContainerId,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
    ) {
        let Some(framework) = self.framework(framework_id) else {
            return;
        };
        let dropped = task::dropped_state(&framework.info);
        let reboot = self.is_rebooted;
        let Some(executor) = self.executor_mut(framework_id, executor_id) else {
            return;
        };
        let mut termination = Termination::default();
        if let Some(limitation) = &executor.limitation
            && limitation.state.is_some()
        {
            termination.clone_from(limitation);
        } else if executor.ever_sent_task {
            termination.message = Some(if reboot { REBOOTED } else { ENDED }.to_owned());
            termination.reboot = reboot;
        } else {
            executor.pending_termination = Some(PendingTermination {
                state: dropped,
                reason: v1::task_status::Reason::AgentRestarted,
                message: NEVER_STARTED.to_owned(),
            });
        }
        self.container_exited(turn, container_id, Some(&termination));
    }

    /// Kills the executors that have not subscribed again in time.
    pub(crate) fn executor_reregistration_timeout(&mut self, turn: &mut Turn<'_, '_>) {
        let timeout = DurationText(self.config.executor_reregistration_timeout);
        for (framework_id, executor_id) in self.containers.clone().into_values() {
            let executor = self.executor_mut(&framework_id, &executor_id);
            let Some(executor) = executor.filter(|it| it.phase == ExecutorPhase::Registering)
            else {
                continue;
            };
            tracing::warn!(executor = %executor_id, "Killing executor: it did not subscribe again");
            let termination = PendingTermination {
                state: v1::TaskState::TaskFailed,
                reason: v1::task_status::Reason::ExecutorReregistrationTimeout,
                message: format!("Executor did not reregister within {timeout}"),
            };
            executor.destroy(turn, termination);
        }
    }

    /// Completes the recovery when all executors have subscribed again or are ending.
    pub(crate) fn complete_recovery(&mut self, turn: &mut Turn<'_, '_>) {
        let is_awaited = |executor: &Executor| executor.phase == ExecutorPhase::Registering;
        if self.recovery != Recovery::AwaitingExecutors || self.state.executors().any(is_awaited) {
            return;
        }
        self.recovery = Recovery::Done;
        self.state.recovery_time = Some(turn.env.time.since(self.state.start_time));
        turn.cancel_timer(Timer::ExecutorReregistration);
        if self.state.id.is_some() {
            let executors = self.state.executors().count();
            tracing::info!(executors, "Recovered");
        }
        if self.state.master.is_some() {
            self.schedule_registration(turn);
        }
    }

    /// Lists the tasks of a sandbox that an earlier process of this agent has left.
    pub(crate) fn recall_tasks(
        &mut self,
        framework_id: &FrameworkId,
        container_id: &ContainerId,
        tasks: Vec<v1::Task>,
    ) {
        let completed = self.state.completed_frameworks.iter();
        let frameworks = self.state.frameworks.values().chain(completed);
        let mut executors = frameworks
            .filter(|framework| framework.id == *framework_id)
            .flat_map(|framework| {
                let current = framework.executors.values();
                current.chain(&framework.completed_executors)
            });
        if !tasks.is_empty() && !executors.any(|known| known.container_id == *container_id) {
            self.state
                .earlier_tasks
                .extend(tasks.into_iter().map(Arc::new));
        }
    }

    /// Makes a sandbox readable for clients.
    pub(crate) fn attach_sandbox(
        &self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor_id: &ExecutorId,
    ) {
        let framework = self.framework(framework_id);
        let Some((executor, framework)) = self.executor(framework_id, executor_id).zip(framework)
        else {
            return;
        };
        let owner = executor.owner(&framework.info.user);
        for virtual_path in self.sandbox_names(executor) {
            turn.push(Effect::AttachFile {
                path: executor.directory.clone(),
                virtual_path,
                user: Some(owner.user.to_owned()),
                role: owner.role.map(str::to_owned),
            });
        }
    }

    /// Returns the virtual paths of an executor's sandbox.
    pub(crate) fn sandbox_names(&self, executor: &Executor) -> [String; 4] {
        let (agent_id, framework_id) = (AgentId::from(&self.agent_id()), &executor.framework_id);
        let latest =
            paths::latest_run(&self.config.work_dir, &agent_id, framework_id, &executor.id);
        [
            latest.display().to_string(),
            paths::virtual_latest_run(framework_id, &executor.id),
            paths::virtual_run(framework_id, &executor.id, &executor.container_id),
            executor.directory.display().to_string(),
        ]
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use messages::protocol::{AgentToMaster, MasterToAgent};
    use v1::TaskState;

    use super::*;
    use crate::effect::Answer;
    use crate::testing::{
        World, command_task, config, executor_task, framework_id, master, resources, uuid,
    };

    fn all(containers: &[ContainerId]) -> BTreeSet<ContainerId> {
        containers.iter().cloned().collect()
    }

    /// Registers the restarted agent, and returns its message.
    fn reregister(world: &mut World) -> messages::internal::ReregisterSlaveMessage {
        world.take();
        world.input(crate::Input::MasterDetected(master()));
        world.timer(Timer::Registration);
        let sent = world.sent();
        let [AgentToMaster::Reregister(message)] = &sent[..] else {
            panic!("{sent:?}")
        };
        let reregistered = messages::internal::SlaveReregisteredMessage {
            slave_id: AgentId::from("m-S0").to_proto(),
            ..Default::default()
        };
        world.message(MasterToAgent::Reregistered(reregistered));
        message.clone()
    }

    #[test]
    fn a_task_goes_on_and_its_updates_are_sent_until_acknowledged() {
        let mut world = World::registered();
        let container = world.running_command_task("t");
        world.update("t", "t", TaskState::TaskStarting, uuid(1));
        world.update("t", "t", TaskState::TaskRunning, uuid(2));
        world.take();

        world.restart(&all(&[container]));
        world.input(crate::Input::MasterDetected(master()));
        assert_eq!(
            world.timer_set(&Timer::Registration),
            None,
            "it awaits the executor"
        );
        world.subscribe("t");
        assert!(world.timer_set(&Timer::Registration).is_some());
        let message = reregister(&mut world);
        assert_eq!(message.tasks[0].state(), TaskState::TaskRunning);

        let update = world.only_update();
        assert_eq!(update.status.state(), TaskState::TaskStarting);
        world.acknowledge_sent(&update);
        assert_eq!(world.only_update().status.state(), TaskState::TaskRunning);
        // The executor repeats an update that it has sent before.
        world.update("t", "t", TaskState::TaskStarting, uuid(1));
        assert!(world.updates().is_empty());
    }

    #[test]
    fn tasks_without_a_container_end() {
        let mut world = World::registered();
        world.running_command_task("sent");
        world.run(command_task("waiting", "true"));
        world.restart(&BTreeSet::new());
        reregister(&mut world);
        let updates = world.updates();
        let ends: Vec<_> = updates
            .iter()
            .map(|update| {
                let status = &update.status;
                (
                    status.task_id.value.as_str(),
                    status.state(),
                    status.message(),
                )
            })
            .collect();
        assert_eq!(
            ends,
            [
                ("sent", TaskState::TaskFailed, ENDED),
                ("waiting", TaskState::TaskLost, NEVER_STARTED)
            ]
        );
    }

    #[test]
    fn an_executor_that_does_not_return_is_killed() {
        let mut world = World::registered();
        let container = world.running_command_task("t");
        world.restart(&all(std::slice::from_ref(&container)));
        world.timer(Timer::ExecutorReregistration);
        assert!(world.destroyed(&container));
        world.exited(container, Termination::default());
        reregister(&mut world);
        let update = world.only_update();
        assert_eq!(
            update.status.reason(),
            v1::task_status::Reason::ExecutorReregistrationTimeout
        );
    }

    #[test]
    fn a_driver_is_asked_to_register_again() {
        let mut world = World::registered();
        world.run(executor_task("t", "e"));
        let container = world.launched("e");
        world.register_driver("e");
        world.take();
        world.restart(&all(&[container]));
        let asked = world.effects.iter().any(|effect| {
            matches!(effect, Effect::Driver { to, message }
                if *to == crate::testing::driver() && matches!(**message, AgentToExecutor::Reconnect(_)))
        });
        assert!(asked);
    }

    #[test]
    fn executors_wait_while_containers_are_looked_for() {
        let mut world = World::registered();
        world.running_command_task("t");
        let records = world.checkpoint();
        let mut random = || 7;
        let mut env = Env::new(world.now, std::time::Duration::ZERO.into(), &mut random);
        world.agent = Agent::recover(config(), records, &mut env).unwrap();
        world.take();
        world.subscribe("t");
        assert!(matches!(&world.answers()[..], [Answer::Unavailable(_)]));
    }

    #[test]
    fn sandboxes_are_readable_while_containers_are_looked_for() {
        let mut world = World::registered();
        world.running_command_task("t");
        let mut random = || 7;
        let mut env = Env::new(world.now, std::time::Duration::ZERO.into(), &mut random);
        let mut agent = Agent::recover(config(), world.checkpoint(), &mut env).unwrap();
        let mut effects = Vec::new();
        agent.handle(crate::Input::Start, &mut env, &mut effects);
        let is_attachment = |effect: &Effect| matches!(effect, Effect::AttachFile { .. });
        assert!(effects.iter().any(is_attachment));
    }

    #[test]
    fn an_agent_with_tasks_cannot_shrink_and_one_without_starts_anew() {
        let mut world = World::registered();
        let mut smaller = config();
        smaller.resources = resources("cpus:1;mem:64");
        let mut random = || 7;
        let mut env = Env::new(world.now, std::time::Duration::ZERO.into(), &mut random);
        let agent = Agent::recover(smaller.clone(), world.checkpoint(), &mut env).unwrap();
        assert_eq!(agent.state.id, None);
        world.running_command_task("t");
        let error = Agent::recover(smaller, world.checkpoint(), &mut env).unwrap_err();
        assert!(
            error.to_string().contains("resources: cpus:4; mem:4096"),
            "{error}"
        );
    }

    #[test]
    fn an_agent_that_has_grown_cannot_shrink_back() {
        let mut world = World::registered();
        world.running_command_task("t");
        let mut larger = config();
        larger.reconfiguration_policy = crate::ReconfigurationPolicy::Additive;
        larger.resources += &resources("cpus:4");
        let mut random = || 7;
        let mut env = Env::new(world.now, std::time::Duration::ZERO.into(), &mut random);
        world.agent = Agent::recover(larger, world.checkpoint(), &mut env).unwrap();
        let error = Agent::recover(config(), world.checkpoint(), &mut env).unwrap_err();
        assert!(error.to_string().contains("cpus:8"), "{error}");
    }

    /// Recovers an agent with a running task. Its flag `--place` was `here`, and `change` changes its
    /// configuration.
    fn recover_changed(change: impl Fn(&mut Config)) -> Result<Agent, IncompatibleError> {
        let mut world = World::registered();
        world.running_command_task("t");
        let mut config = config();
        config.container_settings = vec![crate::ContainerSetting {
            name: "place",
            value: "here".into(),
            is_fixed: true,
            consequence: "tasks would be lost",
        }];
        let mut random = || 7;
        let mut env = Env::new(world.now, std::time::Duration::ZERO.into(), &mut random);
        // The first checkpoint has no such flag, like that of an older version.
        world.agent = Agent::recover(config.clone(), world.checkpoint(), &mut env).unwrap();
        change(&mut config);
        Agent::recover(config, world.checkpoint(), &mut env)
    }

    #[test]
    fn a_flag_on_which_containers_depend_is_fixed_until_a_reboot() {
        let moved = |config: &mut Config| config.container_settings[0].value = "there".into();
        assert_eq!(
            recover_changed(moved).unwrap_err().conflicts,
            ["--place: here -> there (tasks would be lost)"]
        );
        let rebooted = recover_changed(|config| {
            moved(config);
            config.boot_id = Some("second boot".into());
        });
        assert!(rebooted.unwrap().state.id.is_some());
        let harmless = recover_changed(|config| {
            moved(config);
            config.container_settings[0].is_fixed = false;
        });
        assert_eq!(harmless.unwrap().containers.len(), 1);
    }

    #[test]
    fn a_machine_that_is_smaller_after_a_reboot_gets_a_new_agent() {
        let agent = recover_changed(|config| {
            config.resources = resources("cpus:1;mem:64");
            config.boot_id = Some("second boot".into());
        });
        assert_eq!(agent.unwrap().state.id, None);
    }

    #[test]
    fn nothing_is_left_of_a_completed_task() {
        let mut world = World::registered();
        let before = world.checkpoint();
        let container = world.running_command_task("t");
        world.update("t", "t", TaskState::TaskFinished, uuid(1));
        assert!(world.checkpoint().len() > before.len());
        let update = world.only_update();
        world.acknowledge_sent(&update);
        world.exited(container, Termination::default());
        assert!(world.agent.framework(&framework_id()).is_none());
        assert_eq!(world.checkpoint(), before);
    }

    #[test]
    fn a_command_executor_that_missed_its_task_is_shut_down() {
        let mut world = World::registered();
        let container = world.running_command_task("t");
        world.restart(&all(&[container]));
        world.take();
        world.subscribe("t");
        assert_eq!(world.event_types(), [v1::executor::event::Type::Shutdown]);
    }

    #[test]
    fn a_restarted_agent_lists_the_tasks_of_its_sandboxes_once() {
        let mut world = World::registered();
        let container = world.running_command_task("t");
        world.update("t", "t", TaskState::TaskFinished, uuid(1));
        let update = world.only_update();
        world.acknowledge_sent(&update);
        world.exited(container.clone(), Termination::default());
        let stored = world.take().into_iter().find_map(|effect| match effect {
            Effect::StoreEndedTasks { tasks, .. } => Some(tasks),
            _ => None,
        });
        let stored = stored.unwrap();
        assert_eq!(stored[0].state(), TaskState::TaskFinished);
        let found = crate::input::FoundSandbox {
            framework_id: framework_id(),
            executor_id: "t".into(),
            container_id: container,
            age: std::time::Duration::ZERO,
            ended_tasks: stored.clone(),
        };
        world.input(crate::Input::Sandboxes(vec![found.clone()]));
        assert!(world.agent.state.earlier_tasks.is_empty());
        world.restart(&all(&[]));
        world.input(crate::Input::Sandboxes(vec![found]));
        let listed = world.agent.state.earlier_tasks.iter();
        assert!(listed.map(Arc::as_ref).eq(&stored));
    }
}
