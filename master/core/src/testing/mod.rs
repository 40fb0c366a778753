//! A simulated environment of a master, for tests of input handlers.

mod books;
mod effects;
mod made;
mod operations;

use std::sync::Arc;
use std::time::Duration;

use messages::internal::{RegisterSlaveMessage, StatusUpdate, StatusUpdateMessage};
use messages::protocol::{AgentToMaster, MasterToAgent};
use messages::v1;
use messages::v1::scheduler::Call;
use messages::v1::scheduler::call::{Accept, Acknowledge, Subscribe, Type};
use messages::v1::{TaskState, TaskStatus};
use model::Role;
use model::ids::{AgentId, FrameworkId, TaskId};
use runtime_core::{Env, Time};

pub(crate) use self::effects::*;
pub(crate) use self::made::*;
pub(crate) use self::operations::*;
use crate::allocator::messages::{Offered, Offers};
use crate::connection::{Outcome, StreamId, Token};
use crate::effect::Effect;
use crate::input::{Input, OperatorCall, Timer};
use crate::registry::{Operation, Registry};
use crate::{Config, Master};

fn new_master(id: &str, config: Config) -> Master {
    let info = v1::MasterInfo {
        id: id.to_owned(),
        port: 5050,
        ..Default::default()
    };
    Master::new(info, config, Time::from_seconds(1000.0))
}

/// A master whose registry responds at once, and whose clocks advance only when told to.
pub(crate) struct World {
    pub(crate) master: Master,
    pub(crate) registry: Registry,
    pub(crate) now: Duration,
    /// Whether registry writes wait until [`World::write`].
    pub(crate) hold_writes: bool,
    /// The address from which inputs come.
    pub(crate) client: Option<std::net::IpAddr>,
    held: Vec<(crate::registry::Ticket, Operation)>,
    random: u64,
    token: u64,
    /// Number of masters so far.
    masters: u64,
}

/// Returns the input that the master's actor makes of an agent's message.
pub(crate) fn agent_input(from: runtime_core::Pid, message: AgentToMaster) -> Input {
    match message {
        AgentToMaster::Reregister(message) => {
            let message = Box::new(message.into());
            Input::Reregistration { from, message }
        }
        other => {
            let message = Box::new(other);
            Input::Agent { from, message }
        }
    }
}

impl World {
    /// Lets the ping timeout expire. Hosts give `answer` to the master's probes, or none.
    pub(crate) fn ping_with_hosts(&mut self, answer: Option<crate::HostAnswer>) -> Vec<Effect> {
        self.now += self.master.config.agent_ping_timeout;
        let effects = self.timer(Timer::Pings);
        for effect in &effects {
            if let (Effect::ProbeHost { agent, .. }, Some(answer)) = (effect, answer) {
                let agent = agent.clone();
                self.handle(Input::HostAnswered { agent, answer });
            }
        }
        effects
    }

    /// Creates a leading master with an empty registry.
    pub(crate) fn new() -> Self {
        Self::with(Config::default(), Registry::default())
    }

    pub(crate) fn with(config: Config, registry: Registry) -> Self {
        let mut world = Self::unrecovered(config, registry);
        let registry = world.registry.clone();
        world.handle(Input::Recovered(Box::new(registry)));
        world
    }

    /// Creates a leading master with these ACLs in JSON.
    pub(crate) fn with_acls(acls: &str) -> Self {
        let config = Config {
            acls: Arc::new(serde_json::from_str(acls).unwrap()),
            ..Config::default()
        };
        Self::with(config, Registry::default())
    }

    /// Creates a master that has not read the registry yet.
    pub(crate) fn unrecovered(config: Config, registry: Registry) -> Self {
        Self {
            master: new_master("m", config),
            registry,
            now: Duration::ZERO,
            hold_writes: false,
            client: None,
            held: Vec::new(),
            random: 0,
            token: 0,
            masters: 1,
        }
    }

    /// Makes a call as an operator without principal.
    pub(crate) fn operate(&mut self, token: u64, call: OperatorCall) -> Vec<Effect> {
        self.operate_as(None, token, call)
    }

    pub(crate) fn operate_as(
        &mut self,
        principal: Option<&str>,
        token: u64,
        call: OperatorCall,
    ) -> Vec<Effect> {
        self.handle(Input::OperatorCall {
            token: Token(token),
            principal: principal.map(str::to_owned),
            call,
        })
    }

    /// Replaces the master by a new one, which knows only the registry. Writes that are held are
    /// lost.
    pub(crate) fn fail_over(&mut self) -> Vec<Effect> {
        let id = format!("m{}", self.masters);
        self.masters += 1;
        self.master = new_master(&id, self.master.config.clone());
        self.held.clear();
        self.hold_writes = false;
        self.handle(Input::Recovered(Box::new(self.registry.clone())))
    }

    /// Handles one input and returns its effects. Executes registry writes at once, and includes
    /// their effects, unless `hold_writes` is set.
    pub(crate) fn handle(&mut self, input: Input) -> Vec<Effect> {
        let mut effects = self.feed(input);
        if !self.hold_writes {
            while let Some(index) = effects
                .iter()
                .position(|it| matches!(it, Effect::Write { .. }))
            {
                let Effect::Write { ticket, operation } = effects.remove(index) else {
                    unreachable!()
                };
                let result = Ok(self.registry.apply(&operation).is_ok());
                effects.extend(self.feed(Input::Written { ticket, result }));
            }
        }
        effects
    }

    fn feed(&mut self, input: Input) -> Vec<Effect> {
        let mut effects = Vec::new();
        let time = Time::from_seconds(2000.0 + self.now.as_secs_f64());
        let mut random = || {
            self.random += 1;
            self.random
        };
        let mut env = Env::new(self.now, time, &mut random);
        self.master
            .handle_from(self.client, input, &mut env, &mut effects);
        for effect in &effects {
            if let Effect::Write { ticket, operation } = effect
                && self.hold_writes
            {
                self.held.push((*ticket, operation.clone()));
            }
        }
        effects
    }

    /// Executes the held registry writes.
    pub(crate) fn write(&mut self) -> Vec<Effect> {
        let held = std::mem::take(&mut self.held);
        let mut effects = Vec::new();
        for (ticket, operation) in held {
            let result = Ok(self.registry.apply(&operation).is_ok());
            effects.extend(self.feed(Input::Written { ticket, result }));
        }
        effects
    }

    pub(crate) fn timer(&mut self, timer: Timer) -> Vec<Effect> {
        self.handle(Input::Timer(timer))
    }

    /// Disconnects an agent, and lets it miss the time to return.
    pub(crate) fn lose(&mut self, number: u16, agent: &AgentId) -> Vec<Effect> {
        let effects = self.handle(Input::Exited(agent_pid(number)));
        let return_timer = timers(&effects)
            .into_iter()
            .map(|(_, timer)| timer)
            .find(|timer| matches!(timer, Timer::AgentReturn { agent: own, .. } if own == agent));
        self.timer(return_timer.expect("the agent was connected"))
    }

    fn token(&mut self) -> Token {
        self.token += 1;
        Token(self.token)
    }

    /// Registers a new agent with these resources and the host name `host{number}`.
    pub(crate) fn agent(&mut self, number: u16, resources: &str) -> AgentId {
        self.register(number, resources).0
    }

    pub(crate) fn register(&mut self, number: u16, resources: &str) -> (AgentId, Vec<Effect>) {
        let message = RegisterSlaveMessage {
            slave: agent_info(number, resources),
            version: Some("1.11.0".to_owned()),
            agent_capabilities: agent_capabilities(),
            ..Default::default()
        };
        let message = AgentToMaster::Register(message);
        let effects = self.agent_says(number, message);
        let id = to_agents(&effects)
            .into_iter()
            .find_map(|message| match message {
                MasterToAgent::Registered(message) => Some(AgentId::from(&message.slave_id)),
                _ => None,
            });
        (id.expect("the agent is welcome"), effects)
    }

    pub(crate) fn agent_says(&mut self, number: u16, message: AgentToMaster) -> Vec<Effect> {
        self.handle(agent_input(agent_pid(number), message))
    }

    /// Subscribes by HTTP. Returns the opened stream and the effects.
    pub(crate) fn subscribe_with(&mut self, info: v1::FrameworkInfo) -> (StreamId, Vec<Effect>) {
        let token = self.token();
        let call = Call {
            framework_id: info.id.clone(),
            r#type: Some(Type::Subscribe.into()),
            subscribe: Some(Subscribe {
                framework_info: info,
                ..Default::default()
            }),
            ..Default::default()
        };
        let effects = self.handle(Input::SchedulerCall {
            token,
            stream: None,
            principal: None,
            call: Box::new(call),
        });
        let stream = effects
            .iter()
            .find_map(|effect| match effect {
                Effect::OpenStream {
                    token: answered,
                    stream,
                } if *answered == token => Some(*stream),
                _ => None,
            })
            .expect("a stream is opened");
        (stream, effects)
    }

    /// Subscribes a new framework with role `*` and no failover timeout.
    pub(crate) fn framework(&mut self) -> (FrameworkId, StreamId) {
        self.framework_with(framework_info())
    }

    pub(crate) fn framework_with(&mut self, info: v1::FrameworkInfo) -> (FrameworkId, StreamId) {
        let (stream, effects) = self.subscribe_with(info);
        let id = events(&effects)
            .find_map(|event| event.subscribed.as_ref())
            .map(|subscribed| FrameworkId::from(&subscribed.framework_id))
            .expect("the framework is subscribed");
        (id, stream)
    }

    /// Makes a call on the framework's stream. Panics if the call fails.
    pub(crate) fn call(&mut self, framework: &FrameworkId, call: Call) -> Vec<Effect> {
        let (outcome, effects) = self.try_call(framework, call);
        assert_eq!(outcome.status() / 100, 2, "{outcome:?}");
        effects
    }

    /// Makes a call on the framework's stream. Returns its outcome and the other effects.
    pub(crate) fn try_call(
        &mut self,
        framework: &FrameworkId,
        mut call: Call,
    ) -> (Outcome, Vec<Effect>) {
        call.framework_id = Some(framework.to_proto());
        let stream = self
            .master
            .snapshot()
            .frameworks
            .get(framework)
            .and_then(|it| it.connection()?.stream())
            .map(|stream| stream.to_string());
        self.raw_call(stream, call)
    }

    pub(crate) fn raw_call(
        &mut self,
        stream: Option<String>,
        call: Call,
    ) -> (Outcome, Vec<Effect>) {
        let token = self.token();
        let input = Input::SchedulerCall {
            token,
            stream,
            principal: None,
            call: Box::new(call),
        };
        let mut effects = self.handle(input);
        let answer = effects
            .iter()
            .position(|it| matches!(it, Effect::Answer { token: own, .. } if *own == token))
            .expect("the call is answered");
        match effects.remove(answer) {
            Effect::Answer { outcome, .. } => (outcome, effects),
            _ => unreachable!(),
        }
    }

    /// Offers an agent's resources to a framework. Returns the offer that the framework gets.
    pub(crate) fn offer(
        &mut self,
        framework: &FrameworkId,
        agent: &AgentId,
        resources: &str,
    ) -> v1::Offer {
        self.offer_in(Role::any(), framework, agent, resources)
    }

    /// The same for another role than `*`.
    pub(crate) fn offer_in(
        &mut self,
        role: Role,
        framework: &FrameworkId,
        agent: &AgentId,
        resources: &str,
    ) -> v1::Offer {
        let resources = resources_of(resources).allocated(&role);
        let offered = Offered {
            framework_id: framework.clone(),
            role,
            agent_id: agent.clone(),
            resources,
        };
        let effects = self.handle(Input::Offers(Offers {
            offers: vec![offered],
        }));
        events(&effects)
            .find_map(|event| event.offers.clone())
            .expect("an offer arrives")
            .offers
            .remove(0)
    }

    pub(crate) fn accept(
        &mut self,
        framework: &FrameworkId,
        offers: &[&v1::Offer],
        operations: Vec<v1::offer::Operation>,
    ) -> Vec<Effect> {
        let accept = Accept {
            offer_ids: offers.iter().map(|offer| offer.id.clone()).collect(),
            operations,
            filters: None,
        };
        self.call(
            framework,
            Call {
                accept: Some(accept),
                ..call(Type::Accept)
            },
        )
    }

    /// Offers `cpus:1;mem:32` and launches a command task with them.
    pub(crate) fn task(&mut self, framework: &FrameworkId, agent: &AgentId, id: &str) -> TaskId {
        let offer = self.offer(framework, agent, "cpus:1;mem:32");
        let effects = self.accept(
            framework,
            &[&offer],
            vec![launch(vec![task_info(id, agent)])],
        );
        assert!(
            to_agents(&effects)
                .iter()
                .any(|message| matches!(message, MasterToAgent::RunTask(_))),
            "{effects:?}"
        );
        TaskId::from(id)
    }

    /// Sends a status update from the task's agent. The UUID is made from the byte `uuid`.
    pub(crate) fn update(
        &mut self,
        number: u16,
        agent: &AgentId,
        framework: &FrameworkId,
        task: &TaskId,
        state: TaskState,
        uuid: u8,
    ) -> Vec<Effect> {
        let update = StatusUpdate {
            framework_id: framework.to_proto(),
            executor_id: None,
            slave_id: Some(agent.to_proto()),
            status: TaskStatus {
                task_id: task.to_proto(),
                state: state.into(),
                uuid: Some(uuid_bytes(uuid)),
                ..Default::default()
            },
            timestamp: 3000.0,
            uuid: Some(uuid_bytes(uuid)),
            latest_state: Some(state.into()),
        };
        let pid = Some(agent_pid(number).to_string());
        let message = StatusUpdateMessage { update, pid };
        self.agent_says(number, AgentToMaster::StatusUpdate(message))
    }

    pub(crate) fn acknowledge(
        &mut self,
        framework: &FrameworkId,
        agent: &AgentId,
        task: &TaskId,
        uuid: u8,
    ) -> Vec<Effect> {
        let acknowledge = Acknowledge {
            agent_id: agent.to_proto(),
            task_id: task.to_proto(),
            uuid: uuid_bytes(uuid),
        };
        let call = Call {
            acknowledge: Some(acknowledge),
            ..call(Type::Acknowledge)
        };
        self.call(framework, call)
    }

    /// Returns the state of a task that the framework has.
    pub(crate) fn state_of(&self, framework: &FrameworkId, task: &TaskId) -> Option<TaskState> {
        let snapshot = self.master.snapshot();
        Some(snapshot.frameworks.get(framework)?.task(task)?.state())
    }
}
