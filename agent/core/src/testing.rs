//! Test support: a world that passes inputs to an agent, keeps the time and collects effects.

pub(crate) mod operations;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use messages::protocol::{AgentToMaster, ExecutorToAgent, MasterToAgent};
use messages::{internal, v1};
use model::Role;
use model::ids::{AgentId, ContainerId, ExecutorId, FrameworkId, TaskId};
use model::resources::Resources;
use runtime_core::{Env, Pid};
use uuid::Uuid;
use v1::executor::{Call, Event, call};

use crate::agent::Agent;
use crate::checkpoint::Records;
use crate::config::{Config, ReconfigurationPolicy};
use crate::effect::{Answer, CallId, ContainerLaunch, Effect};
use crate::input::{Input, Master, Termination};
use crate::state::{Executor, Framework};
use crate::timer::Timer;

/// Wall-clock time at the start of each test, in seconds since the Unix epoch.
pub(crate) const WALL_SECS: u64 = 1_700_000_000;

pub(crate) struct World {
    pub(crate) agent: Agent,
    pub(crate) now: Duration,
    seed: u64,
    calls: u64,
    /// Effects since they were last taken.
    pub(crate) effects: Vec<Effect>,
    /// Records that the agent has written.
    pub(crate) records: Records,
}

pub(crate) fn config() -> Config {
    Config {
        pid: pid("slave(1)@127.0.0.1:5051"),
        hostname: "localhost".into(),
        version: "1.12.0".into(),
        work_dir: "/w".into(),
        launcher_dir: "/l".into(),
        command_executor: Ok("/l/mesos-executor".into()),
        sandbox_directory: "/mnt/mesos/sandbox".into(),
        resources: resources("cpus:4;mem:4096;disk:1000;ports:[31000-32000]"),
        oversubscription: Default::default(),
        resizes_volumes: true,
        attributes: Vec::new(),
        domain: None,
        default_container_info: None,
        executor_environment: BTreeMap::new(),
        domain_socket: None,
        executor_encryption: BTreeMap::new(),
        libprocess_ip: Some("127.0.0.1".into()),
        switch_user: true,
        framework_users: true,
        http_command_executor: false,
        cpu_limits: false,
        mem_limits: false,
        isolators: [].into(),
        registration_backoff_factor: Duration::from_secs(1),
        login_timeout: None,
        executor_registration_timeout: Duration::from_secs(60),
        executor_shutdown_grace_period: Duration::from_secs(5),
        executor_reregistration_timeout: Duration::from_secs(2),
        reconfiguration_policy: ReconfigurationPolicy::Additive,
        container_settings: Vec::new(),
        missing_abilities: Vec::new(),
        boot_id: Some("first boot".into()),
        docker: None,
        recovery_timeout: Duration::from_secs(900),
        gc_delay: Duration::from_secs(7 * 24 * 3600),
        gc_disk_headroom: 0.1,
        disk_reserve_bytes: 0,
        disk_watch_interval: Duration::from_secs(60),
        max_completed_executors_per_framework: 3,
        flags: BTreeMap::new(),
    }
}

pub(crate) fn resources(text: &str) -> Resources {
    Resources::parse(text, &Role::any()).unwrap()
}

pub(crate) fn pid(text: &str) -> Pid {
    text.parse().unwrap()
}

pub(crate) fn master() -> Master {
    Master {
        pid: pid("master@127.0.0.1:5050"),
        info: v1::MasterInfo::default(),
    }
}

/// Returns the address of the executors' drivers.
pub(crate) fn driver() -> Pid {
    pid("executor(1)@127.0.0.1:6000")
}

pub(crate) fn framework_id() -> FrameworkId {
    FrameworkId::from("m-0001")
}

pub(crate) fn framework_info() -> v1::FrameworkInfo {
    v1::FrameworkInfo {
        id: Some(framework_id().to_proto()),
        user: "nobody".into(),
        name: "test".into(),
        role: Some("web".into()),
        checkpoint: Some(true),
        ..Default::default()
    }
}

pub(crate) fn task(id: &str) -> v1::TaskInfo {
    v1::TaskInfo {
        name: format!("name-{id}"),
        task_id: TaskId::from(id).to_proto(),
        agent_id: AgentId::from("m-S0").to_proto(),
        resources: resources("cpus:1;mem:64").to_proto(),
        ..Default::default()
    }
}

pub(crate) fn command_task(id: &str, command: &str) -> v1::TaskInfo {
    v1::TaskInfo {
        command: Some(v1::CommandInfo {
            value: Some(command.into()),
            ..Default::default()
        }),
        ..task(id)
    }
}

pub(crate) fn custom_executor(id: &str) -> v1::ExecutorInfo {
    v1::ExecutorInfo {
        executor_id: ExecutorId::from(id).to_proto(),
        command: Some(v1::CommandInfo {
            value: Some("run".into()),
            ..Default::default()
        }),
        resources: resources("cpus:0.5;mem:32").to_proto(),
        ..Default::default()
    }
}

pub(crate) fn executor_task(id: &str, executor: &str) -> v1::TaskInfo {
    v1::TaskInfo {
        executor: Some(custom_executor(executor)),
        ..task(id)
    }
}

impl World {
    /// Creates an agent that has started, but knows no master.
    pub(crate) fn new(config: Config) -> Self {
        let mut seed = 7;
        let agent = {
            let mut random = || next(&mut seed);
            let time = Duration::from_secs(WALL_SECS).into();
            let mut env = Env::new(Duration::ZERO, time, &mut random);
            Agent::new(config, &mut env)
        };
        let mut world = Self {
            agent,
            now: Duration::ZERO,
            seed,
            calls: 0,
            effects: Vec::new(),
            records: Records::new(),
        };
        world.input(Input::Start);
        world.input(Input::ContainersRecovered(BTreeMap::new()));
        world
    }

    /// Creates an agent that is registered as `m-S0`.
    pub(crate) fn registered() -> Self {
        Self::registered_with(config())
    }

    pub(crate) fn registered_with(config: Config) -> Self {
        let mut world = Self::new(config);
        world.input(Input::MasterDetected(master()));
        world.timer(Timer::Registration);
        world.message(MasterToAgent::Registered(
            internal::SlaveRegisteredMessage {
                slave_id: AgentId::from("m-S0").to_proto(),
                connection: None,
            },
        ));
        world.effects.clear();
        world
    }

    pub(crate) fn input(&mut self, input: Input) {
        let seed = &mut self.seed;
        let mut random = || next(seed);
        let time = (Duration::from_secs(WALL_SECS) + self.now).into();
        let mut env = Env::new(self.now, time, &mut random);
        self.agent.handle(input, &mut env, &mut self.effects);
    }

    /// Writes the agent's changes, and returns all records.
    pub(crate) fn checkpoint(&mut self) -> Records {
        for (key, record) in self.agent.take_changes() {
            match record {
                Some(record) => self.records.insert(key, record),
                None => self.records.remove(&key),
            };
        }
        self.records.clone()
    }

    /// Replaces the agent by the next one, which finds these containers.
    pub(crate) fn restart(&mut self, running: &BTreeSet<ContainerId>) {
        let config = (*self.agent.config).clone();
        self.restart_with(config, running).unwrap();
    }

    /// Replaces the agent by one with other settings.
    pub(crate) fn restart_with(
        &mut self,
        config: Config,
        running: &BTreeSet<ContainerId>,
    ) -> Result<(), crate::IncompatibleError> {
        let records = self.checkpoint();
        let seed = &mut self.seed;
        let mut random = || next(seed);
        let time = (Duration::from_secs(WALL_SECS) + self.now).into();
        let mut env = Env::new(self.now, time, &mut random);
        self.agent = Agent::recover(config, records, &mut env)?;
        self.input(Input::Start);
        let status = v1::ContainerStatus::default();
        let running = running.iter().map(|id| (id.clone(), status.clone()));
        self.input(Input::ContainersRecovered(running.collect()));
        Ok(())
    }

    /// Registers the agent with a new master, under its ID.
    pub(crate) fn reregister(&mut self) {
        self.input(Input::MasterDetected(master()));
        self.timer(Timer::Registration);
        self.message(MasterToAgent::Reregistered(
            internal::SlaveReregisteredMessage {
                slave_id: self.agent.agent_id(),
                ..Default::default()
            },
        ));
    }

    pub(crate) fn timer(&mut self, timer: Timer) {
        self.input(Input::Timer(timer));
    }

    /// Passes a message from the master.
    pub(crate) fn message(&mut self, message: MasterToAgent) {
        self.message_from(&master().pid, message);
    }

    pub(crate) fn message_from(&mut self, from: &Pid, message: MasterToAgent) {
        self.input(Input::Master {
            from: from.clone(),
            message: Box::new(message),
        });
    }

    /// Passes a message from an executor's driver.
    pub(crate) fn driver_says(&mut self, message: ExecutorToAgent) {
        self.input(Input::Driver {
            from: driver(),
            message: Box::new(message),
        });
    }

    pub(crate) fn run(&mut self, task: v1::TaskInfo) {
        self.message(MasterToAgent::RunTask(internal::RunTaskMessage {
            framework: framework_info(),
            task,
            ..Default::default()
        }));
    }

    pub(crate) fn run_group(&mut self, executor: v1::ExecutorInfo, tasks: Vec<v1::TaskInfo>) {
        self.message(MasterToAgent::RunTaskGroup(internal::RunTaskGroupMessage {
            framework: framework_info(),
            executor,
            task_group: v1::TaskGroupInfo { tasks },
            ..Default::default()
        }));
    }

    pub(crate) fn kill(&mut self, task: &str) {
        self.message(MasterToAgent::KillTask(internal::KillTaskMessage {
            framework_id: framework_id().to_proto(),
            task_id: TaskId::from(task).to_proto(),
            kill_policy: None,
        }));
    }

    /// Reports an executor's container as running.
    pub(crate) fn launched(&mut self, executor: &str) -> ContainerId {
        let container_id = self.executor(executor).container_id.clone();
        let status = v1::ContainerStatus {
            container_id: Some(container_id.to_proto()),
            executor_pid: Some(42),
            ..Default::default()
        };
        let status = Box::new(status);
        self.input(Input::ContainerLaunched {
            container_id: container_id.clone(),
            status,
        });
        container_id
    }

    pub(crate) fn exited(&mut self, container_id: ContainerId, termination: Termination) {
        let termination = Box::new(termination);
        self.input(Input::ContainerExited {
            container_id,
            termination,
        });
    }

    /// Makes a call as an executor. Returns the call's id.
    pub(crate) fn call(&mut self, executor: &str, call: Call) -> CallId {
        self.calls += 1;
        let call_id = CallId(self.calls);
        let call = Call {
            executor_id: ExecutorId::from(executor).to_proto(),
            framework_id: framework_id().to_proto(),
            ..call
        };
        self.input(Input::ExecutorCall {
            call_id,
            call: Box::new(call),
        });
        call_id
    }

    pub(crate) fn subscribe(&mut self, executor: &str) -> CallId {
        self.call(
            executor,
            Call {
                r#type: Some(call::Type::Subscribe as i32),
                subscribe: Some(call::Subscribe::default()),
                ..Default::default()
            },
        )
    }

    /// Registers an executor's driver.
    pub(crate) fn register_driver(&mut self, executor: &str) {
        let message = ExecutorToAgent::Register(internal::RegisterExecutorMessage {
            framework_id: framework_id().to_proto(),
            executor_id: ExecutorId::from(executor).to_proto(),
        });
        self.driver_says(message);
    }

    /// Passes a status update from an executor's driver.
    pub(crate) fn driver_update(&mut self, executor: &str, status: v1::TaskStatus) {
        let update = internal::StatusUpdate {
            framework_id: framework_id().to_proto(),
            executor_id: Some(ExecutorId::from(executor).to_proto()),
            slave_id: Some(AgentId::from("m-S0").to_proto()),
            timestamp: WALL_SECS as f64,
            uuid: status.uuid.clone(),
            latest_state: None,
            status,
        };
        let pid = Some(driver().to_string());
        let message = ExecutorToAgent::StatusUpdate(internal::StatusUpdateMessage { update, pid });
        self.driver_says(message);
    }

    /// Launches a command task and subscribes its executor.
    pub(crate) fn running_command_task(&mut self, id: &str) -> ContainerId {
        self.run(command_task(id, "true"));
        let container_id = self.launched(id);
        self.subscribe(id);
        container_id
    }

    pub(crate) fn status(&self, task: &str, state: v1::TaskState, uuid: Uuid) -> v1::TaskStatus {
        v1::TaskStatus {
            task_id: TaskId::from(task).to_proto(),
            state: state as i32,
            source: Some(v1::task_status::Source::Executor as i32),
            uuid: Some(uuid.as_bytes().to_vec().into()),
            ..Default::default()
        }
    }

    /// Sends an executor's status update. Returns the call's id.
    pub(crate) fn update(
        &mut self,
        executor: &str,
        task: &str,
        state: v1::TaskState,
        uuid: Uuid,
    ) -> CallId {
        let status = self.status(task, state, uuid);
        self.call(executor, update_call(status))
    }

    pub(crate) fn acknowledge(&mut self, task: &str, uuid: Uuid) {
        self.message(MasterToAgent::Acknowledge(
            internal::StatusUpdateAcknowledgementMessage {
                slave_id: AgentId::from("m-S0").to_proto(),
                framework_id: framework_id().to_proto(),
                task_id: TaskId::from(task).to_proto(),
                uuid: uuid.as_bytes().to_vec().into(),
            },
        ));
    }

    /// Acknowledges `update`, which must be outstanding.
    pub(crate) fn acknowledge_sent(&mut self, update: &internal::StatusUpdate) {
        let uuid = Uuid::from_slice(update.uuid.as_ref().unwrap()).unwrap();
        self.acknowledge(&update.status.task_id.value.clone(), uuid);
    }

    pub(crate) fn framework(&self) -> &Framework {
        self.agent.framework(&framework_id()).unwrap()
    }

    pub(crate) fn executor(&self, id: &str) -> &Executor {
        self.agent
            .executor(&framework_id(), &ExecutorId::from(id))
            .unwrap()
    }

    pub(crate) fn take(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.effects)
    }

    /// Returns the messages that were sent to the master, and clears all effects.
    pub(crate) fn sent(&mut self) -> Vec<AgentToMaster> {
        let sent = |effect| match effect {
            Effect::Master { message, .. } => Some(*message),
            _ => None,
        };
        self.take().into_iter().filter_map(sent).collect()
    }

    /// Returns the status updates that were sent, and clears all effects.
    pub(crate) fn updates(&mut self) -> Vec<internal::StatusUpdate> {
        let update = |message| match message {
            AgentToMaster::StatusUpdate(message) => Some(message.update),
            _ => None,
        };
        self.sent().into_iter().filter_map(update).collect()
    }

    /// Returns the only status update that was sent, and clears all effects.
    pub(crate) fn only_update(&mut self) -> internal::StatusUpdate {
        let mut updates = self.updates();
        assert_eq!(updates.len(), 1, "{updates:?}");
        updates.remove(0)
    }

    /// Returns the events that were sent to executors.
    pub(crate) fn events(&self) -> Vec<Event> {
        let event = |effect: &Effect| match effect {
            Effect::SendEvent { event, .. } => Some((**event).clone()),
            _ => None,
        };
        self.effects.iter().filter_map(event).collect()
    }

    pub(crate) fn event_types(&self) -> Vec<v1::executor::event::Type> {
        self.events().iter().map(Event::r#type).collect()
    }

    pub(crate) fn launches(&self) -> Vec<&ContainerLaunch> {
        self.effects
            .iter()
            .filter_map(|effect| match effect {
                Effect::LaunchContainer(launch) => Some(&**launch),
                _ => None,
            })
            .collect()
    }

    pub(crate) fn answers(&self) -> Vec<Answer> {
        let answer = |effect: &Effect| match effect {
            Effect::Answer { answer, .. } => Some(answer.clone()),
            _ => None,
        };
        self.effects.iter().filter_map(answer).collect()
    }

    /// Returns the delay that a timer was last set to, if it was set.
    pub(crate) fn timer_set(&self, wanted: &Timer) -> Option<Duration> {
        self.effects.iter().rev().find_map(|effect| match effect {
            Effect::SetTimer { timer, after } if timer == wanted => Some(*after),
            _ => None,
        })
    }

    pub(crate) fn destroyed(&self, container_id: &ContainerId) -> bool {
        self.effects.iter().any(|effect| {
            matches!(effect, Effect::DestroyContainer(destroyed) if destroyed == container_id)
        })
    }

    pub(crate) fn stopped(&self) -> Option<i32> {
        self.effects.iter().find_map(|effect| match effect {
            Effect::Stop { exit_code, .. } => Some(*exit_code),
            _ => None,
        })
    }
}

pub(crate) fn update_call(status: v1::TaskStatus) -> Call {
    Call {
        r#type: Some(call::Type::Update as i32),
        update: Some(call::Update { status }),
        ..Default::default()
    }
}

/// Returns a version 4 uuid that is made from `number`.
pub(crate) fn uuid(number: u8) -> Uuid {
    uuid::Builder::from_random_bytes([number; 16]).into_uuid()
}

/// Returns the next random number (splitmix64).
fn next(seed: &mut u64) -> u64 {
    *seed = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mut z = *seed;
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}
