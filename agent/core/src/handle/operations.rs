//! Messages about operations: the master's requests, status updates, their acknowledgement and
//! reconciliation.

use std::sync::Arc;

use messages::internal::{self, UpdateOperationStatusMessage};
use messages::protocol::AgentToMaster;
use messages::v1::{self, OperationState};
use runtime_core::Pid;
use uuid::Uuid;

use crate::agent::Agent;
use crate::limits::MAX_OPERATIONS;
use crate::operation::{self, Rejection};
use crate::state::Phase;
use crate::streams::{Taken, Update};
use crate::timer::Timer;
use crate::turn::Turn;

impl Update for UpdateOperationStatusMessage {
    type Key = Uuid;

    const RETRY_TIMER: Timer = Timer::OperationRetry;

    fn key(&self) -> Uuid {
        let uuid = self.operation_uuid.as_ref().and_then(parse_uuid);
        uuid.unwrap_or_default()
    }

    fn is_terminal(&self) -> bool {
        model::operation::is_terminal(self.status.state())
    }
}

impl Agent {
    pub(crate) fn apply_operation(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        message: internal::ApplyOperationMessage,
    ) {
        // After the next registration, the master sees that the operation is missing.
        if !self.is_master(from) || self.state.phase != Phase::Running {
            tracing::warn!(%from, "Ignoring an operation: not registered there");
            self.has_skipped_operation |= self.state.phase != Phase::Running;
            return;
        }
        let uuid = parse_uuid(&message.operation_uuid);
        let Some(uuid) = uuid.filter(|uuid| !self.state.operations.contains_key(uuid)) else {
            tracing::warn!("Ignoring an operation: its uuid is invalid, or it is here already");
            return;
        };
        let info = message.operation_info;
        let operation = v1::Operation {
            framework_id: message.framework_id,
            agent_id: Some(self.agent_id()),
            latest_status: self.status(info.id.clone(), OperationState::OperationPending),
            statuses: Vec::new(),
            uuid: message.operation_uuid,
            info,
        };
        if self.state.operations.len() >= MAX_OPERATIONS {
            return self.drop_excess_operation(turn, operation);
        }
        let total = match self.is_outdated(&[message.resource_version_uuid]) {
            true => Err(Rejection::dropped(
                "Operation assumes outdated resource state",
            )),
            false => (self.check_unused(&operation.info))
                .and_then(|()| operation::apply(&self.config, &self.state.total, &operation.info)),
        };
        match total {
            Ok(total) => {
                self.state.total = total;
                self.enqueue_operation(uuid, operation);
            }
            Err(rejection) => self.report_operation(turn, uuid, operation, Err(rejection)),
        }
    }

    /// Drops an operation without keeping it. Its status is sent only once.
    fn drop_excess_operation(&mut self, turn: &mut Turn<'_, '_>, mut operation: v1::Operation) {
        let message = format!(
            "The agent has {MAX_OPERATIONS} operations that are pending or not acknowledged, which \
             is its limit; frameworks must acknowledge the status of operations that have an ID"
        );
        tracing::warn!("Dropping an operation: {message}");
        self.state.counters.operations_failed += 1;
        let status = &mut operation.latest_status;
        status.set_state(OperationState::OperationDropped);
        status.message = Some(message);
        self.forward_operation_status(turn, update_of(&operation));
        self.correct_master(turn);
    }

    /// Gives an operation its terminal status, which is sent until it is acknowledged.
    pub(crate) fn report_operation(
        &mut self,
        turn: &mut Turn<'_, '_>,
        uuid: Uuid,
        mut operation: v1::Operation,
        result: Result<(), Rejection>,
    ) {
        let kind = operation.info.r#type().as_str_name();
        let status = &mut operation.latest_status;
        match result {
            Ok(()) => {
                tracing::info!(operation = %uuid, "Finished {kind}");
                self.state.counters.operations_finished += 1;
                status.set_state(OperationState::OperationFinished);
            }
            Err(Rejection { state, message }) => {
                tracing::warn!(operation = %uuid, "Cannot carry out {kind}: {message}");
                self.state.counters.operations_failed += 1;
                status.set_state(state);
                status.message = Some(message);
                if state == OperationState::OperationDropped {
                    // It is outdated, so the last registration undoes it.
                    self.has_skipped_operation = true;
                    self.await_response(turn);
                } else if operation.agent_id.is_some() {
                    // A master that sends whole lists of resources would only send the same list again.
                    self.correct_master(turn);
                }
            }
        }
        if self.is_own(&operation) {
            operation.latest_status.uuid = Some(uuid_message(turn.env.uuid()));
            operation.statuses.push(operation.latest_status.clone());
            self.queue.is_changed = true;
            if let Some(update) = self.keep_completed(uuid, operation, turn.env.now) {
                self.forward_operation_status(turn, update);
            }
        }
    }

    /// Keeps a completed operation until its status is acknowledged. Returns the update to send now.
    pub(crate) fn keep_completed(
        &mut self,
        uuid: Uuid,
        operation: v1::Operation,
        now: std::time::Duration,
    ) -> Option<UpdateOperationStatusMessage> {
        let status_uuid = parse_uuid(operation.latest_status.uuid.as_ref()?)?;
        let update = update_of(&operation);
        self.state.operations.insert(uuid, Arc::new(operation));
        // The stream needs no checkpoint of its own, because the operation has its only update.
        match self
            .operation_streams
            .update(status_uuid, update, false, now)
        {
            Taken::Send(update) => Some(*update),
            Taken::Queued | Taken::Duplicate | Taken::Overflow => None,
        }
    }

    /// Returns whether the master has sent an operation to this agent under its present ID. Others
    /// are completed, but not reported.
    pub(crate) fn is_own(&self, operation: &v1::Operation) -> bool {
        operation.agent_id.is_some() && operation.agent_id == self.state.info.id
    }

    /// Registers again, because the master has assumed that an operation succeeds. Only a
    /// registration makes it adopt the agent's reservations and volumes.
    fn correct_master(&mut self, turn: &mut Turn<'_, '_>) {
        self.has_skipped_operation = true;
        if self.state.phase == Phase::Running {
            self.detect_again(turn);
        }
    }

    pub(crate) fn acknowledge_operation(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        message: &internal::AcknowledgeOperationStatusMessage,
    ) {
        let uuids = parse_uuid(&message.operation_uuid).zip(parse_uuid(&message.status_uuid));
        let Some((uuid, status)) = uuids.filter(|_| self.is_master(from)) else {
            tracing::warn!(%from, "Ignoring an operation's acknowledgement: invalid, or not from the master");
            return;
        };
        match self
            .operation_streams
            .acknowledge(&uuid, status, turn.env.now)
        {
            Ok(_) => {
                self.state.operations.remove(&uuid);
                self.queue.is_changed = true;
            }
            Err(error) => tracing::warn!(operation = %uuid, %error, "Ignoring an acknowledgement"),
        }
    }

    /// Reports the state of operations. These updates are sent only once, and have no uuid.
    pub(crate) fn reconcile_operations(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        message: internal::ReconcileOperationsMessage,
    ) {
        if !self.is_master(from) {
            tracing::warn!(%from, "Ignoring a reconciliation: not the expected master");
            return;
        }
        let framework_id = message.framework_id;
        let all = self.state.operations.values();
        let by_id: std::collections::BTreeMap<_, _> = all
            .filter(|it| it.framework_id == framework_id)
            .filter_map(|it| Some((&it.info.id.as_ref()?.value, it)))
            .collect();
        for wanted in message.operations {
            let known = match &wanted.operation_uuid {
                Some(uuid) => parse_uuid(uuid).and_then(|it| self.state.operations.get(&it)),
                None => (wanted.operation_id.as_ref()).and_then(|id| by_id.get(&id.value).copied()),
            };
            let (operation_uuid, mut status) = match (known, &framework_id) {
                // The master only asks for operations that it has missed in the agent's last list.
                (Some(_), None) => continue,
                (None, None) => {
                    let status = self.status(None, OperationState::OperationDropped);
                    (wanted.operation_uuid, status)
                }
                (Some(known), Some(_)) => (Some(known.uuid.clone()), known.latest_status.clone()),
                (None, Some(_)) => {
                    let status = self.status(wanted.operation_id, OperationState::OperationUnknown);
                    (wanted.operation_uuid, status)
                }
            };
            status.uuid = None;
            status.resource_provider_id = wanted.resource_provider_id;
            let update = UpdateOperationStatusMessage {
                framework_id: framework_id.clone(),
                slave_id: Some(self.agent_id()),
                status,
                latest_status: None,
                operation_uuid,
            };
            self.forward_operation_status(turn, update);
        }
    }

    fn status(&self, id: Option<v1::OperationId>, state: OperationState) -> v1::OperationStatus {
        v1::OperationStatus {
            operation_id: id,
            state: state as i32,
            agent_id: Some(self.agent_id()),
            ..Default::default()
        }
    }

    pub(crate) fn resume_operation_updates(&mut self, turn: &mut Turn<'_, '_>) {
        for update in self.operation_streams.resume(turn.env.now) {
            self.forward_operation_status(turn, update);
        }
    }

    /// Sends the unacknowledged updates of one framework's operations again.
    pub(crate) fn resend_operation_updates(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework: &v1::FrameworkId,
    ) {
        let operations = self.state.operations.iter();
        let own = operations.filter(|(_, it)| it.framework_id.as_ref() == Some(framework));
        let uuids = own.map(|(uuid, _)| *uuid).collect();
        for update in self.operation_streams.resend(uuids, turn.env.now) {
            self.forward_operation_status(turn, update);
        }
    }

    pub(crate) fn retry_operation_updates(&mut self, turn: &mut Turn<'_, '_>) {
        for update in self.operation_streams.retry(turn.env.now) {
            tracing::warn!(operation = %update.key(), "Resending an operation status update");
            self.forward_operation_status(turn, update);
        }
    }

    fn forward_operation_status(
        &self,
        turn: &mut Turn<'_, '_>,
        update: UpdateOperationStatusMessage,
    ) {
        if let (Some(master), Phase::Running) = (&self.state.master, self.state.phase) {
            turn.tell_master(&master.pid, AgentToMaster::OperationStatus(update));
        }
    }
}

fn update_of(operation: &v1::Operation) -> UpdateOperationStatusMessage {
    UpdateOperationStatusMessage {
        framework_id: operation.framework_id.clone(),
        slave_id: operation.agent_id.clone(),
        status: operation.latest_status.clone(),
        latest_status: Some(operation.latest_status.clone()),
        operation_uuid: Some(operation.uuid.clone()),
    }
}

pub(crate) fn parse_uuid(uuid: &v1::Uuid) -> Option<Uuid> {
    Uuid::from_slice(&uuid.value).ok()
}

pub(crate) fn uuid_message(uuid: Uuid) -> v1::Uuid {
    v1::Uuid {
        value: uuid.as_bytes().to_vec().into(),
    }
}

#[cfg(test)]
mod tests;
