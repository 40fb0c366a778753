//! Status updates of operations, and their acknowledgement.
//!
//! An agent repeats an update until it is acknowledged: by the framework if the operation has an ID,
//! and otherwise by the master.

use std::sync::Arc;

use messages::internal::{
    AcknowledgeOperationStatusMessage, PingSlaveMessage, UpdateOperationStatusMessage,
};
use messages::protocol::MasterToAgent;
use messages::v1::scheduler::call::AcknowledgeOperationStatus;
use messages::v1::{OperationState, OperationStatus};
use model::ids::{AgentId, FrameworkId};
use model::operation::is_terminal;
use uuid::Uuid;

use super::removal::Loss;
use crate::connection::Connection;
use crate::effect::DriverDetail;
use crate::events;
use crate::master::Master;
use crate::operations::{Operation, uuid_proto};
use crate::turn::Turn;

impl Master {
    /// Handles an agent's update.
    pub(crate) fn operation_status(
        &mut self,
        turn: &mut Turn<'_, '_>,
        update: UpdateOperationStatusMessage,
    ) {
        self.metrics_mut().messages_operation_status_update += 1;
        let agent = update.slave_id.as_ref().map(AgentId::from);
        let uuid = update.operation_uuid.as_ref();
        let uuid = uuid.and_then(|it| Uuid::from_slice(&it.value).ok());
        let Some((agent, uuid)) = agent.filter(|id| self.agents.get(id).is_some()).zip(uuid) else {
            self.metrics_mut().invalid_operation_status_updates += 1;
            return;
        };
        let mut status = update.status;
        status.agent_id = Some(agent.to_proto());
        let Some(operation) = self.operations.get(&agent, uuid).cloned() else {
            self.metrics_mut().invalid_operation_status_updates += 1;
            // An unknown operation with an ID waits until the agent has listed its operations.
            if status.operation_id.is_none() || self.operations.was_acknowledged(uuid) {
                self.acknowledge_to_agent(turn, &agent, uuid, &status);
            }
            return;
        };
        self.metrics_mut().valid_operation_status_updates += 1;
        // An agent that never received the operation doesn't know its ID.
        status.operation_id.clone_from(&operation.info.id);
        let latest = update.latest_status.unwrap_or_else(|| status.clone());
        let kept = self.fit_operation_status(&agent, status.clone());
        let latest = self.fit_operation_status(&agent, latest);
        self.record_status(turn, &operation, &kept, latest);
        match self.acknowledger(turn, &operation) {
            Some(framework) => {
                // An update without a UUID is not repeated.
                let is_over = status.uuid.is_none() && is_terminal(status.state());
                self.tell_operation_status(turn, &framework, status);
                if is_over {
                    self.remove_operation(turn, &agent, uuid);
                }
            }
            None => self.acknowledge_to_agent(turn, &agent, uuid, &status),
        }
    }

    /// Records an update. If the operation has ended and the master's total of the agent may now be
    /// wrong, makes the agent reregister, which brings its reservations and volumes.
    fn record_status(
        &mut self,
        turn: &mut Turn<'_, '_>,
        before: &Operation,
        status: &OperationStatus,
        latest: OperationStatus,
    ) {
        let Some(operation) = self.operations.get_mut(&before.agent, before.uuid) else {
            return;
        };
        operation.push_status(status.clone());
        if before.has_ended() {
            return;
        }
        let (kind, state) = (before.info.r#type(), latest.state());
        operation.latest = latest;
        self.metrics_mut().count_operation(kind, before.state(), -1);
        self.metrics_mut().count_operation(kind, state, 1);
        if is_terminal(state)
            && before.accounting.is_contradicted_by(state)
            && let Some(agent) = self.agents.get(&before.agent)
        {
            tracing::warn!(
                agent = %agent.id(),
                kind = kind.as_str_name(),
                state = state.as_str_name(),
                message = status.message(),
                "an operation ended unexpectedly: asking the agent to report its resources"
            );
            let ping = PingSlaveMessage { connected: false };
            turn.tell_agent(agent.pid(), MasterToAgent::Ping(ping));
        }
    }

    /// Returns the framework that acknowledges an operation's updates, or `None` if the master does.
    ///
    /// After a failover, a framework without tasks is unknown until it subscribes. It gets as much
    /// time for that as an agent.
    fn acknowledger(&self, turn: &Turn<'_, '_>, operation: &Operation) -> Option<FrameworkId> {
        let (framework, _) = operation.feedback()?;
        let may_return = || {
            let waited = self.elected.map(|elected| turn.env.time.since(elected));
            !self.frameworks.is_removed(&framework)
                && waited < Some(self.config.agent_reregister_timeout)
        };
        (self.frameworks.get(&framework).is_some() || may_return()).then_some(framework)
    }

    /// Handles ACKNOWLEDGE_OPERATION_STATUS.
    pub(crate) fn acknowledge_operation(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        call: &AcknowledgeOperationStatus,
    ) {
        self.metrics_mut()
            .messages_operation_status_update_acknowledgement += 1;
        let agent = call.agent_id.as_ref().map(AgentId::from);
        let agent = agent.filter(|id| self.agents.get(id).is_some_and(|it| it.is_connected()));
        let found = agent.and_then(|agent| {
            let operations = self.operations.on(&agent);
            let mut own = operations.filter(|it| {
                it.framework.as_ref() == Some(framework)
                    && it.info.id.as_ref() == Some(&call.operation_id)
            });
            own.find_map(|operation| {
                let mut statuses = operation.statuses.iter();
                let status =
                    statuses.find(|it| it.uuid.as_ref().is_some_and(|it| it.value == call.uuid))?;
                Some((agent.clone(), operation.uuid, status.clone()))
            })
        });
        match found {
            Some((agent, uuid, status)) => {
                self.metrics_mut()
                    .valid_operation_status_update_acknowledgements += 1;
                self.acknowledge_to_agent(turn, &agent, uuid, &status);
            }
            None => {
                self.metrics_mut()
                    .invalid_operation_status_update_acknowledgements += 1
            }
        }
    }

    /// Acknowledges an update. Removes the operation if the update is its last.
    fn acknowledge_to_agent(
        &mut self,
        turn: &mut Turn<'_, '_>,
        agent: &AgentId,
        uuid: Uuid,
        status: &OperationStatus,
    ) {
        if let Some((to, status_uuid)) = self.agents.get(agent).zip(status.uuid.clone()) {
            let message = AcknowledgeOperationStatusMessage {
                status_uuid,
                operation_uuid: uuid_proto(uuid),
                resource_provider_id: status.resource_provider_id.clone(),
            };
            turn.tell_agent(to.pid(), MasterToAgent::AcknowledgeOperation(message));
        }
        if is_terminal(status.state()) {
            self.operations.set_acknowledged(uuid);
            self.remove_operation(turn, agent, uuid);
        }
    }

    /// Acknowledges the end of an operation now, unless its framework will.
    pub(crate) fn settle_operation(&mut self, turn: &mut Turn<'_, '_>, operation: &Operation) {
        let is_awaited = self.acknowledger(turn, operation).is_some()
            && !self.operations.was_acknowledged(operation.uuid);
        if operation.has_ended() && !is_awaited {
            let last = operation.statuses.last().unwrap_or(&operation.latest);
            self.acknowledge_to_agent(turn, &operation.agent, operation.uuid, last);
        }
    }

    /// Acknowledges the ended operations of a framework that was removed.
    pub(crate) fn settle_operations_of(&mut self, turn: &mut Turn<'_, '_>, id: &FrameworkId) {
        let operations: Vec<_> = self.operations.of(id).cloned().collect();
        for operation in operations {
            self.settle_operation(turn, &operation);
        }
    }

    /// Removes the operations of an agent that was lost, and informs their frameworks.
    pub(crate) fn lose_operations(&mut self, turn: &mut Turn<'_, '_>, agent: &AgentId, loss: Loss) {
        let verdict = match loss {
            Loss::Unreachable(_) => Some((
                OperationState::OperationUnreachable,
                "Agent was marked unreachable",
            )),
            Loss::Gone => Some((
                OperationState::OperationGoneByOperator,
                "Agent has been marked gone",
            )),
            Loss::Removed => None,
        };
        let operations: Vec<Arc<Operation>> = self.operations.on(agent).cloned().collect();
        for operation in operations {
            self.remove_operation(turn, agent, operation.uuid);
            let Some((state, message)) = verdict else {
                continue;
            };
            if !operation.has_ended() {
                self.metrics_mut()
                    .count_operation(operation.info.r#type(), state, 1);
            }
            if let Some((framework, id)) = operation.feedback() {
                let status = OperationStatus {
                    operation_id: Some(id.to_proto()),
                    state: state.into(),
                    message: Some(message.to_owned()),
                    agent_id: Some(agent.to_proto()),
                    ..OperationStatus::default()
                };
                self.tell_operation_status(turn, &framework, status);
            }
        }
    }

    pub(crate) fn add_operation(&mut self, operation: Operation) {
        let (kind, state) = (operation.info.r#type(), operation.state());
        self.metrics_mut().count_operation(kind, state, 1);
        self.operations.insert(operation);
    }

    pub(crate) fn remove_operation(
        &mut self,
        turn: &mut Turn<'_, '_>,
        agent: &AgentId,
        uuid: Uuid,
    ) {
        let Some(operation) = self.operations.remove(agent, uuid) else {
            return;
        };
        if !operation.has_ended() {
            let (kind, state) = (operation.info.r#type(), operation.state());
            self.metrics_mut().count_operation(kind, state, -1);
        }
        self.check_drain(turn, agent);
    }

    /// Sends an operation's status to a framework, unless it uses a driver, which has no such event.
    pub(crate) fn tell_operation_status(
        &self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        status: OperationStatus,
    ) {
        let connection = self
            .frameworks
            .get(framework)
            .and_then(|it| it.connection());
        if connection.and_then(Connection::stream).is_some() {
            let event = events::operation_status(status);
            self.tell(turn, framework, event, DriverDetail::None);
        }
    }
}

#[cfg(test)]
mod tests;
