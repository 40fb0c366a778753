//! Helpers for tests of reservations, volumes and operators' changes.

use messages::internal::{
    ApplyOperationMessage, RegisterSlaveMessage, ReregisterSlaveMessage,
    UpdateOperationStatusMessage, UpdateSlaveMessage, update_slave_message,
};
use messages::protocol::{AgentToMaster, MasterToAgent};
use messages::table::Described;
use messages::v1::framework_info::capability::Type as Capability;
use messages::v1::offer::Operation;
use messages::v1::{self, OperationState, OperationStatus};
use model::ids::{AgentId, FrameworkId};
use model::{Resources, Role};
use serde_json::{Value, json};

use super::*;
use crate::input::Change;

/// The resources of [`World::current_agent`].
pub(crate) const AGENT_RESOURCES: &str = "cpus:4;mem:1024;disk:100";

/// Converts JSON to a message.
pub(crate) fn proto<T: Described>(value: Value) -> T {
    messages::json::from_value(&value).unwrap()
}

/// Builds a resource that is dynamically reserved for the role `db`.
pub(crate) fn reserved(name: &str, amount: u32) -> Value {
    json!({
        "name": name, "type": "SCALAR", "scalar": {"value": amount},
        "reservations": [{"type": "DYNAMIC", "role": "db"}],
    })
}

/// Builds a volume on a disk of [`reserved`].
pub(crate) fn volume(id: &str, megabytes: u32) -> Value {
    let mut volume = reserved("disk", megabytes);
    let mount = json!({"container_path": "data", "mode": "RW"});
    volume["disk"] = json!({"persistence": {"id": id}, "volume": mount});
    volume
}

pub(crate) fn shared(mut volume: Value) -> Value {
    volume["shared"] = json!({});
    volume
}

pub(crate) fn reserve(resource: Value) -> Operation {
    proto(json!({"type": "RESERVE", "reserve": {"resources": [resource]}}))
}

pub(crate) fn unreserve(resource: Value) -> Operation {
    proto(json!({"type": "UNRESERVE", "unreserve": {"resources": [resource]}}))
}

pub(crate) fn create(volume: Value) -> Operation {
    proto(json!({"type": "CREATE", "create": {"volumes": [volume]}}))
}

pub(crate) fn destroy(volume: Value) -> Operation {
    proto(json!({"type": "DESTROY", "destroy": {"volumes": [volume]}}))
}

pub(crate) fn grow(volume: Value, megabytes: u32) -> Operation {
    let grow = json!({"volume": volume, "addition": reserved("disk", megabytes)});
    proto(json!({"type": "GROW_VOLUME", "grow_volume": grow}))
}

pub(crate) fn shrink(volume: Value, megabytes: u32) -> Operation {
    let shrink = json!({"volume": volume, "subtract": {"value": megabytes}});
    proto(json!({"type": "SHRINK_VOLUME", "shrink_volume": shrink}))
}

/// Gives an operation an ID, so that its framework gets status updates.
pub(crate) fn with_feedback(id: &str, operation: Operation) -> Operation {
    let id = Some(model::OperationId::from(id).to_proto());
    Operation { id, ..operation }
}

/// Builds a task with `cpus:1;mem:32` and a volume.
pub(crate) fn task_with(id: &str, agent: &AgentId, volume: Value) -> v1::TaskInfo {
    let mut task = task_info(id, agent);
    task.resources.push(proto(volume));
    task
}

/// Builds the description of a framework in the role `db`.
pub(crate) fn database_info() -> v1::FrameworkInfo {
    let info = v1::FrameworkInfo {
        roles: vec!["db".to_owned()],
        failover_timeout: Some(3600.0),
        ..framework_info()
    };
    let capabilities = [
        Capability::MultiRole,
        Capability::ReservationRefinement,
        Capability::SharedResources,
    ];
    capabilities.into_iter().fold(info, with_capability)
}

/// Returns all capabilities of an agent of Apache Mesos 1.11.
fn all_capabilities() -> Vec<v1::agent_info::Capability> {
    let capability = |number| v1::agent_info::Capability {
        r#type: Some(number),
    };
    (1..=8)
        .chain([model::batch::DRAIN_CAPABILITY])
        .map(capability)
        .collect()
}

/// Builds the reregistration of [`World::current_agent`] with these total resources.
pub(crate) fn current_report(id: &AgentId, total: &Resources) -> ReregisterSlaveMessage {
    ReregisterSlaveMessage {
        agent_capabilities: all_capabilities(),
        checkpointed_resources: total.needing_checkpoint().to_proto(),
        ..report(1, id, AGENT_RESOURCES)
    }
}

/// Builds the message in which an agent lists its operations.
pub(crate) fn listing(id: &AgentId, operations: Vec<v1::Operation>) -> AgentToMaster {
    AgentToMaster::Update(UpdateSlaveMessage {
        slave_id: id.to_proto(),
        operations: Some(update_slave_message::Operations { operations }),
        ..Default::default()
    })
}

/// Builds an agent's record of an operation that has ended. Its status has the operation's UUID.
pub(crate) fn ended(message: &ApplyOperationMessage, state: OperationState) -> v1::Operation {
    let status = OperationStatus {
        operation_id: message.operation_info.id.clone(),
        state: state.into(),
        uuid: Some(message.operation_uuid.clone()),
        ..Default::default()
    };
    v1::Operation {
        framework_id: message.framework_id.clone(),
        agent_id: None,
        info: message.operation_info.clone(),
        latest_status: status.clone(),
        statuses: vec![status],
        uuid: message.operation_uuid.clone(),
    }
}

/// Builds an agent's update with an operation's latest status.
pub(crate) fn status_of(agent: &AgentId, operation: &v1::Operation) -> AgentToMaster {
    AgentToMaster::OperationStatus(UpdateOperationStatusMessage {
        framework_id: operation.framework_id.clone(),
        slave_id: Some(agent.to_proto()),
        status: operation.latest_status.clone(),
        latest_status: None,
        operation_uuid: Some(operation.uuid.clone()),
    })
}

/// Builds a framework's acknowledgement of an operation's status.
pub(crate) fn acknowledgement(status: &OperationStatus) -> Call {
    let acknowledgement = v1::scheduler::call::AcknowledgeOperationStatus {
        agent_id: status.agent_id.clone(),
        resource_provider_id: None,
        uuid: status.uuid.clone().unwrap().value,
        operation_id: status.operation_id.clone().unwrap(),
    };
    Call {
        acknowledge_operation_status: Some(acknowledgement),
        ..call(Type::AcknowledgeOperationStatus)
    }
}

/// Returns the operations that are sent to agents.
pub(crate) fn applied(effects: &[Effect]) -> Vec<&ApplyOperationMessage> {
    let messages = to_agents(effects).into_iter();
    let operations = messages.filter_map(|message| match message {
        MasterToAgent::ApplyOperation(message) => Some(message),
        _ => None,
    });
    operations.collect()
}

/// Returns the statuses of operations that are sent to frameworks.
pub(crate) fn operation_statuses(effects: &[Effect]) -> Vec<&OperationStatus> {
    let updates = events(effects).filter_map(|it| it.update_operation_status.as_ref());
    updates.map(|it| &it.status).collect()
}

/// Returns the number of offers that are rescinded.
pub(crate) fn rescinded(effects: &[Effect]) -> usize {
    events(effects).filter(|it| it.rescind.is_some()).count()
}

/// Returns the responses to requests.
pub(crate) fn outcomes(effects: &[Effect]) -> Vec<&Outcome> {
    let outcomes = effects.iter().filter_map(|effect| match effect {
        Effect::Answer { outcome, .. } => Some(outcome),
        _ => None,
    });
    outcomes.collect()
}

/// Asserts that the only response has this status, and a text that contains `text`.
#[track_caller]
pub(crate) fn assert_answer(effects: &[Effect], status: u16, text: &str) {
    let [outcome] = outcomes(effects)[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(outcome.status(), status, "{outcome:?}");
    assert!(outcome.text().contains(text), "{outcome:?}");
}

/// Builds UPDATE_QUOTA for a role's CPUs.
pub(crate) fn cpu_quota(role: &str, guarantee: Option<u32>, limit: Option<u32>) -> Change {
    let amounts = |cpus: Option<u32>| cpus.map_or(json!({}), |it| json!({"cpus": {"value": it}}));
    let config = json!({"role": role, "guarantees": amounts(guarantee), "limits": amounts(limit)});
    Change::UpdateQuota(proto(json!({"quota_configs": [config]})))
}

/// Builds the ID of the machine of the agent with this number.
pub(crate) fn machine(number: u16) -> v1::MachineId {
    v1::MachineId {
        hostname: Some(format!("Host{number}")),
        ip: Some(format!("10.0.0.{number}")),
    }
}

/// Builds UPDATE_MAINTENANCE_SCHEDULE with one window for each of these machines.
pub(crate) fn schedule(numbers: &[u16], start: i64) -> Change {
    let window = |number: &u16| {
        let unavailability = json!({"start": {"nanoseconds": start}});
        json!({"machine_ids": [machine(*number)], "unavailability": unavailability})
    };
    let windows: Vec<_> = numbers.iter().map(window).collect();
    Change::UpdateSchedule(proto(json!({"windows": windows})))
}

/// Builds DRAIN_AGENT.
pub(crate) fn drain(agent: &AgentId, mark_gone: bool) -> Change {
    let call = json!({"agent_id": agent.to_proto(), "mark_gone": mark_gone});
    Change::DrainAgent(proto(call))
}

impl World {
    /// Registers agent number 1 with all capabilities.
    pub(crate) fn current_agent(&mut self) -> AgentId {
        self.register_current(AGENT_RESOURCES).0
    }

    pub(crate) fn register_current(&mut self, resources: &str) -> (AgentId, Vec<Effect>) {
        let message = RegisterSlaveMessage {
            slave: agent_info(1, resources),
            version: Some("1.11.0".to_owned()),
            agent_capabilities: all_capabilities(),
            ..Default::default()
        };
        let mut effects = self.agent_says(1, AgentToMaster::Register(message));
        let id = self
            .master
            .agents
            .by_pid(&agent_pid(1))
            .unwrap()
            .id()
            .clone();
        effects.extend(self.agent_says(1, listing(&id, Vec::new())));
        (id, effects)
    }

    /// Subscribes a framework in the role `db`.
    pub(crate) fn database(&mut self) -> FrameworkId {
        self.framework_with(database_info()).0
    }

    /// Offers resources to the role `db`. Returns the offer, unless the master refuses to make it.
    pub(crate) fn offer_to_database(
        &mut self,
        framework: &FrameworkId,
        agent: &AgentId,
        resources: &Resources,
    ) -> Option<v1::Offer> {
        let role = Role::parse("db").unwrap();
        let offers = vec![Offered {
            framework_id: framework.clone(),
            resources: resources.allocated(&role),
            role,
            agent_id: agent.clone(),
        }];
        let effects = self.handle(Input::Offers(Offers { offers }));
        events(&effects).find_map(|event| event.offers.clone()?.offers.pop())
    }

    /// Offers an agent's unused resources to the role `db`, and accepts them with these operations.
    pub(crate) fn accept_all(
        &mut self,
        framework: &FrameworkId,
        agent: &AgentId,
        operations: Vec<Operation>,
    ) -> Vec<Effect> {
        let unused = self.master.agents.get(agent).unwrap().unused();
        let offer = self.offer_to_database(framework, agent, &unused).unwrap();
        let effects = self.accept(framework, &[&offer], operations);
        self.check_books();
        effects
    }

    /// Makes an operation as an operator without principal.
    pub(crate) fn convert(&mut self, agent: &AgentId, operation: Operation) -> Vec<Effect> {
        let (agent, operation) = (agent.clone(), Box::new(operation));
        self.operate(0, OperatorCall::Operate { agent, operation })
    }

    /// Makes a change as an operator without principal.
    pub(crate) fn change(&mut self, change: Change) -> Vec<Effect> {
        self.operate(0, OperatorCall::Configure(change))
    }

    pub(crate) fn total(&self, agent: &AgentId) -> Resources {
        self.master.agents.get(agent).unwrap().total().clone()
    }

    /// Returns a metric of the master.
    pub(crate) fn metric(&self, key: &str) -> f64 {
        let mut metrics = self
            .master
            .snapshot()
            .metrics(Time::from_seconds(0.0))
            .into_iter();
        metrics.find(|(name, _)| name == key).unwrap().1
    }

    /// Replaces the master by one that has read the registry's stored form.
    pub(crate) fn fail_over_from_storage(&mut self) -> Vec<Effect> {
        let stored = Registry::from_proto(self.registry.to_proto());
        assert_eq!(stored, self.registry);
        self.fail_over()
    }
}
