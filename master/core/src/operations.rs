//! Operations that were sent to agents, until their last status is acknowledged.

use std::sync::Arc;

use imbl::OrdMap;
use messages::v1::{self, OperationState, OperationStatus};
use model::ids::{AgentId, FrameworkId, OperationId};
use model::operation::is_terminal;
use uuid::Uuid;

use crate::bounded::Bounded;
use crate::limits::{MAX_ACKNOWLEDGED_OPERATIONS, MAX_STATUSES_PER_OPERATION};

/// An operation on an agent's resources.
#[derive(Debug, Clone)]
pub struct Operation {
    pub(crate) uuid: Uuid,
    pub(crate) agent: AgentId,
    /// `None` for an operator's call.
    pub(crate) framework: Option<FrameworkId>,
    pub(crate) info: Arc<v1::offer::Operation>,
    pub(crate) latest: OperationStatus,
    /// The updates that the agent has sent, oldest first.
    pub(crate) statuses: Vec<OperationStatus>,
    pub(crate) accounting: Accounting,
}

/// The way in which an operation enters the master's total of its agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Accounting {
    /// The master has applied it, and assumes that it succeeds.
    Assumed,
    /// The agent's last reregistration includes it, or else the agent will not apply it. If it fails
    /// later, the agent reregisters by itself.
    Reported,
    /// The agent may apply it although its last reregistration lacks it.
    Unknown,
}

impl Accounting {
    /// Returns whether the master's total may be wrong if the operation ends in this state.
    pub(crate) fn is_contradicted_by(self, end: OperationState) -> bool {
        let has_finished = end == OperationState::OperationFinished;
        match self {
            Self::Assumed => !has_finished,
            Self::Reported => false,
            Self::Unknown => has_finished,
        }
    }
}

impl Operation {
    /// Reads an operation that an agent reports. Returns `None` if its UUID is invalid.
    pub(crate) fn reported(agent: &AgentId, proto: v1::Operation) -> Option<Self> {
        let mut operation = Self {
            uuid: Uuid::from_slice(&proto.uuid.value).ok()?,
            agent: agent.clone(),
            framework: proto.framework_id.map(FrameworkId::from),
            info: Arc::new(proto.info),
            latest: proto.latest_status,
            statuses: Vec::new(),
            accounting: Accounting::Reported,
        };
        for status in proto.statuses {
            operation.push_status(status);
        }
        Some(operation)
    }

    /// Returns the latest known state.
    pub fn state(&self) -> OperationState {
        self.latest.state()
    }

    /// Returns the operation as in GET_OPERATIONS.
    pub fn to_proto(&self) -> v1::Operation {
        v1::Operation {
            framework_id: self.framework.as_ref().map(FrameworkId::to_proto),
            agent_id: Some(self.agent.to_proto()),
            info: (*self.info).clone(),
            latest_status: self.latest.clone(),
            statuses: self.statuses.clone(),
            uuid: uuid_proto(self.uuid),
        }
    }

    pub(crate) fn has_ended(&self) -> bool {
        is_terminal(self.state())
    }

    /// Returns the framework that wants status updates, and its ID for the operation.
    pub(crate) fn feedback(&self) -> Option<(FrameworkId, OperationId)> {
        let id = OperationId::from(self.info.id.as_ref()?);
        Some((self.framework.clone()?, id))
    }

    /// Records an update, unless it repeats the last one.
    pub(crate) fn push_status(&mut self, status: OperationStatus) {
        if self.statuses.last() != Some(&status) {
            if self.statuses.len() >= MAX_STATUSES_PER_OPERATION {
                self.statuses.remove(0);
            }
            self.statuses.push(status);
        }
    }
}

/// Converts a UUID for messages.
pub(crate) fn uuid_proto(uuid: Uuid) -> v1::Uuid {
    v1::Uuid {
        value: uuid.as_bytes().to_vec().into(),
    }
}

/// All operations of registered agents. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Operations {
    by_agent: OrdMap<AgentId, OrdMap<Uuid, Arc<Operation>>>,
    by_feedback: OrdMap<(FrameworkId, OperationId), (AgentId, Uuid)>,
    /// Operations whose end was acknowledged. An agent mentions one until the acknowledgement arrives.
    acknowledged: Bounded<Uuid, ()>,
}

impl Default for Operations {
    fn default() -> Self {
        Self {
            by_agent: OrdMap::new(),
            by_feedback: OrdMap::new(),
            acknowledged: Bounded::new(MAX_ACKNOWLEDGED_OPERATIONS),
        }
    }
}

impl Operations {
    /// Returns all operations.
    pub fn all(&self) -> impl Iterator<Item = &Arc<Operation>> {
        self.by_agent.values().flat_map(OrdMap::values)
    }

    /// Returns the operations on one agent.
    pub fn on(&self, agent: &AgentId) -> impl Iterator<Item = &Arc<Operation>> + use<'_> {
        let operations = self.by_agent.get(agent);
        operations.into_iter().flat_map(OrdMap::values)
    }

    /// Returns the operations for which a framework wants status updates.
    pub(crate) fn of<'a>(
        &'a self,
        framework: &'a FrameworkId,
    ) -> impl Iterator<Item = &'a Arc<Operation>> {
        self.by_feedback
            .range((framework.clone(), OperationId::from(""))..)
            .take_while(move |((owner, _), _)| owner == framework)
            .filter_map(|(_, (agent, uuid))| self.get(agent, *uuid))
    }

    pub(crate) fn get(&self, agent: &AgentId, uuid: Uuid) -> Option<&Arc<Operation>> {
        self.by_agent.get(agent)?.get(&uuid)
    }

    pub(crate) fn get_mut(&mut self, agent: &AgentId, uuid: Uuid) -> Option<&mut Operation> {
        let operation = self.by_agent.get_mut(agent)?.get_mut(&uuid)?;
        Some(Arc::make_mut(operation))
    }

    /// Returns an operation by the ID that its framework gave it.
    pub(crate) fn by_id(
        &self,
        framework: &FrameworkId,
        id: &v1::OperationId,
    ) -> Option<&Arc<Operation>> {
        let (agent, uuid) = self.by_feedback.get(&(framework.clone(), id.into()))?;
        self.get(agent, *uuid)
    }

    pub(crate) fn insert(&mut self, operation: Operation) {
        let (agent, uuid) = (operation.agent.clone(), operation.uuid);
        if let Some(key) = operation.feedback() {
            self.by_feedback.insert(key, (agent.clone(), uuid));
        }
        let operations = self.by_agent.entry(agent).or_default();
        operations.insert(uuid, Arc::new(operation));
    }

    pub(crate) fn remove(&mut self, agent: &AgentId, uuid: Uuid) -> Option<Arc<Operation>> {
        let operations = self.by_agent.get_mut(agent)?;
        let operation = operations.remove(&uuid)?;
        if operations.is_empty() {
            self.by_agent.remove(agent);
        }
        // Agents that were away may report two operations with one ID.
        if let Some(key) = operation.feedback()
            && self.by_feedback.get(&key).is_some_and(|it| it.1 == uuid)
        {
            self.by_feedback.remove(&key);
        }
        Some(operation)
    }

    pub(crate) fn set_acknowledged(&mut self, uuid: Uuid) {
        self.acknowledged.insert(uuid, ());
    }

    pub(crate) fn was_acknowledged(&self, uuid: Uuid) -> bool {
        self.acknowledged.contains(&uuid)
    }
}
