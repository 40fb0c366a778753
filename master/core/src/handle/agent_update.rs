//! Agents' reports of their resources and operations, mostly in `UpdateSlaveMessage`.

use std::collections::BTreeSet;
use std::sync::Arc;

use messages::internal::{
    ReconcileOperationsMessage, UpdateSlaveMessage, reconcile_operations_message,
};
use messages::protocol::MasterToAgent;
use messages::v1;
use messages::v1::agent_info::capability::Type as Capability;
use model::Resources;
use model::ids::AgentId;
use uuid::Uuid;

use super::report_room::operation_bytes;
use crate::agents::{Arrival, Held};
use crate::allocator::messages::UpdateAgent;
use crate::master::Master;
use crate::offers::offer_ids;
use crate::operations::{Accounting, Operation, uuid_proto};
use crate::report::resource_bytes;
use crate::turn::Turn;

impl Master {
    pub(crate) fn update_agent(&mut self, turn: &mut Turn<'_, '_>, message: UpdateSlaveMessage) {
        self.metrics_mut().messages_update_slave += 1;
        let id = AgentId::from(&message.slave_id);
        let Some(agent) = self.agents.get_mut(&id) else {
            return;
        };
        if let Some(version) = &message.resource_version_uuid {
            agent.set_resource_version(Uuid::from_slice(&version.value).ok());
        }
        let is_shutting_down = message.shutting_down();
        if std::mem::replace(&mut agent.is_shutting_down, is_shutting_down) != is_shutting_down {
            self.tell_allocator_of_maintenance(turn, &id);
            if is_shutting_down {
                tracing::info!(agent = %id, "an agent's machine shuts down");
                self.rescind_all_offers(turn, &id);
            }
        }
        if message
            .resource_providers
            .is_some_and(|it| !it.providers.is_empty())
        {
            tracing::warn!(
                agent = %id,
                "the resources of this agent's resource providers are not offered"
            );
        }
        let revocable_bytes = resource_bytes(&message.oversubscribed_resources);
        if message.update_oversubscribed_resources.unwrap_or(true)
            && self.try_hold(&id, Held::Revocable, revocable_bytes)
        {
            match Resources::from_proto(&message.oversubscribed_resources) {
                Ok(resources) => self.set_revocable(turn, &id, resources.revocable()),
                Err(error) => tracing::warn!(agent = %id, %error, "ignoring revocable resources"),
            }
        }
        let operations = message.operations.unwrap_or_default().operations;
        let is_new = |it: &&v1::Operation| {
            Uuid::from_slice(&it.uuid.value)
                .is_ok_and(|uuid| self.operations.get(&id, uuid).is_none())
        };
        let added = operations.iter().filter(is_new).map(operation_bytes).sum();
        if !self.admit_operations(&id, added) && added > 0 {
            return;
        }
        self.compare_operations(turn, &id, operations);
        if let Some(agent) = self.agents.get_mut(&id) {
            agent.has_listed_operations = true;
        }
        self.check_drain(turn, &id);
    }

    /// Replaces the agent's revocable resources. Rescinds offers with revocable resources, because
    /// these may no longer exist.
    fn set_revocable(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId, revocable: Resources) {
        let Some(agent) = self.agents.get(id) else {
            return;
        };
        if revocable == agent.total().revocable() {
            return;
        }
        let total = Arc::new(agent.total().non_revocable() + revocable);
        let offers = self.offers.on_agent(id);
        let stale = offer_ids(offers.filter(|it| !it.resources().revocable().is_empty()));
        self.agents.set_total(id, Arc::clone(&total));
        // The allocator must know the new total before resources are freed.
        turn.allocator(UpdateAgent {
            agent_id: id.clone(),
            facts: None,
            total: Some(total),
        });
        for offer in &stale {
            self.rescind(turn, offer);
        }
    }

    /// Decides which reservations and volumes count when a registered agent reregisters. Returns
    /// whether the agent must be sent the master's.
    ///
    /// An agent that applies operations knows best, and tells which of them were lost. An older one
    /// may have missed the master's last list without anybody noticing, so that list counts.
    pub(crate) fn compare_checkpointed(&mut self, id: &AgentId, arrival: &mut Arrival) -> bool {
        let agent = self.agents.get(id).filter(|it| !it.applies_operations());
        let Some(agent) = agent.filter(|_| !arrival.capabilities.has(Capability::ResourceProvider))
        else {
            return false;
        };
        match arrival
            .own
            .apply_checkpointed(&agent.total().needing_checkpoint())
        {
            Ok(total) if total != *arrival.total => {
                arrival.total = Arc::new(total);
                true
            }
            _ => false,
        }
    }

    /// Records what the reregistration of a registered agent says about its operations. Returns whether
    /// it undoes a part of the master's total for good.
    ///
    /// With a new resource version, the agent refuses all requests that are still on their way. An agent of
    /// Apache Mesos keeps its version, so its report may cross with an operation that it then applies.
    pub(crate) fn account_for_operations(&mut self, id: &AgentId, arrival: &Arrival) -> bool {
        let Some(agent) = self.agents.get(id) else {
            return false;
        };
        let is_final = agent.resource_version() != arrival.resource_version;
        let differs = agent.total().non_revocable() != arrival.total.non_revocable();
        let accounting = match (is_final, differs) {
            (true, _) => Accounting::Reported,
            (false, true) => Accounting::Unknown,
            (false, false) => return false,
        };
        let operations: Vec<_> = self.operations.on(id).map(|it| it.uuid).collect();
        for uuid in operations {
            if let Some(operation) = self.operations.get_mut(id, uuid) {
                operation.accounting = accounting;
            }
        }
        is_final && differs
    }

    /// Adds the operations that only the agent knows, as after a failover. Asks the agent about those
    /// that it does not list: they were lost, or have crossed with its message.
    fn compare_operations(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &AgentId,
        listed: Vec<v1::Operation>,
    ) {
        let mut known = BTreeSet::new();
        for operation in listed
            .into_iter()
            .filter_map(|it| Operation::reported(id, it))
        {
            known.insert(operation.uuid);
            if self.operations.get(id, operation.uuid).is_none() {
                if !self.operations.was_acknowledged(operation.uuid) {
                    self.add_operation(operation.clone());
                }
                self.settle_operation(turn, &operation);
            }
        }
        let missing = self
            .operations
            .on(id)
            .filter(|it| !known.contains(&it.uuid));
        let (ended, pending): (Vec<_>, Vec<_>) = missing.cloned().partition(|it| it.has_ended());
        // An earlier master has acknowledged these.
        for operation in ended {
            self.remove_operation(turn, id, operation.uuid);
        }
        if let Some(agent) = self.agents.get(id).filter(|_| !pending.is_empty()) {
            let ask = |operation: &Arc<Operation>| reconcile_operations_message::Operation {
                operation_uuid: Some(uuid_proto(operation.uuid)),
                ..Default::default()
            };
            let message = ReconcileOperationsMessage {
                operations: pending.iter().map(ask).collect(),
                framework_id: None,
            };
            turn.tell_agent(agent.pid(), MasterToAgent::ReconcileOperations(message));
        }
    }
}

#[cfg(test)]
mod tests;
