//! Operations that reserve resources or change volumes, from frameworks and from operators.
//!
//! The master changes the agent's total at once, so that a task in the same ACCEPT can use the
//! result. The agent's status follows: see `operation_status`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use messages::internal::{ApplyOperationMessage, CheckpointResourcesMessage, ResourceVersionUuid};
use messages::protocol::MasterToAgent;
use messages::v1::agent_info::capability::Type as Capability;
use messages::v1::offer::{Operation, operation::Type};
use messages::v1::{OperationState, OperationStatus};
use model::acls::Unauthorized;
use model::ids::{AgentId, FrameworkId};
use model::operation::{Conversion, resources_mut};
use model::resources::format::{MAX_PARTS, allocate};
use model::validation::resources::unique_persistence_ids;
use model::{Resources, ids};
use thiserror::Error;
use tracing::{info, warn};

use super::accept::Acceptance;
use super::launch::resources_to_old_form;
use crate::agents::Agent;
use crate::allocator::messages::UpdateAgent;
use crate::confinement::acting_principal;
use crate::connection::{Connection, Outcome};
use crate::effect::DriverDetail;
use crate::events;
use crate::frameworks::Framework;
use crate::limits::{MAX_CHECKPOINTED_RESOURCES, MAX_OPERATIONS_PER_AGENT};
use crate::master::Master;
use crate::offers::offer_ids;
use crate::operation_checks::{self, Request};
use crate::operations::{self, Accounting, uuid_proto};
use crate::status::explanation;
use crate::turn::Turn;

/// The reason for refusing an operation.
#[derive(Debug, Error)]
enum Refusal {
    #[error("{0}")]
    Invalid(String),
    #[error(transparent)]
    Unauthorized(#[from] Unauthorized),
    /// The resources are missing or in use.
    #[error("{0}")]
    Conflict(String),
    /// The operation would exceed a limit of the master.
    #[error("{0}")]
    Limit(String),
}

/// An operation that has passed all checks.
struct Checked {
    conversion: Conversion,
    /// The agent's total resources afterwards.
    total: Resources,
}

impl Master {
    /// Applies an operation of an ACCEPT to the offered resources.
    pub(crate) fn convert_offered(
        &mut self,
        turn: &mut Turn<'_, '_>,
        acceptance: &mut Acceptance,
        mut operation: Operation,
    ) {
        let (id, agent_id) = (acceptance.framework.clone(), acceptance.agent.clone());
        let (Some(framework), Some(agent)) = (self.frameworks.get(&id), self.agents.get(&agent_id))
        else {
            return;
        };
        if operation.id.is_some() && framework.connection().and_then(Connection::pid).is_some() {
            let why = "The 'id' field was set in an offer operation, but operation feedback is not \
                       supported for the SchedulerDriver API; please use the HTTP scheduler API for \
                       this feature";
            self.tell(turn, &id, events::error(why), DriverDetail::None);
            return;
        }
        match self.check_offered(framework, agent, acceptance, &mut operation) {
            Ok(Checked { conversion, total }) => {
                let kind = operation.r#type();
                self.agents.set_total(&agent_id, Arc::new(total));
                // Other offers may hold copies of a shared volume.
                if conversion.consumed.iter().any(|it| it.is_shared()) {
                    self.rescind_unfit_offers(turn, &agent_id);
                }
                acceptance.pool.convert(kind, conversion);
                if let Some(framework) = self.frameworks.get_mut(&id) {
                    framework.metrics_mut().operated(kind);
                }
                self.send_operation(turn, &agent_id, Some(id), operation);
            }
            Err(refusal) => {
                self.note_refusal(&refusal);
                if let Refusal::Unauthorized(error) = &refusal {
                    let kind = operation.r#type().as_str_name();
                    (acceptance.forbidden)
                        .get_or_insert_with(|| format!("{kind} was refused: {error:#}"));
                }
                self.drop_operation(turn, &id, &operation, &refusal.to_string());
            }
        }
    }

    fn check_offered(
        &self,
        framework: &Framework,
        agent: &Agent,
        acceptance: &Acceptance,
        operation: &mut Operation,
    ) -> Result<Checked, Refusal> {
        for resource in resources_mut(operation) {
            allocate(std::slice::from_mut(resource), &acceptance.role);
        }
        let mut normalized = operation_checks::normalize(operation, agent);
        if operation
            .reserve
            .as_ref()
            .is_some_and(|it| !it.source.is_empty())
        {
            let why = "Reservation updates are not yet implemented for the scheduler API.";
            normalized = normalized.and(Err(why.to_owned()));
        }
        normalized.map_err(|why| {
            Refusal::Invalid(format!("Operation attempted with invalid resources: {why}"))
        })?;
        self.check_feedback(framework.id(), agent, operation)
            .map_err(Refusal::Invalid)?;
        let request = Request {
            agent,
            framework: Some(framework),
            principal: framework.info().principal.as_deref(),
        };
        request
            .validate(operation)
            .map_err(|why| Refusal::Invalid(format!("{why}; on agent {}", describe(agent))))?;
        self.check_conversion(request, operation, acceptance.pool.remaining())
    }

    /// Checks that a framework can get the status updates that it asks for with an operation's ID.
    fn check_feedback(
        &self,
        framework: &FrameworkId,
        agent: &Agent,
        operation: &Operation,
    ) -> Result<(), String> {
        let Some(id) = &operation.id else {
            return Ok(());
        };
        if !agent.applies_operations() {
            Err(format!(
                "Operation requested feedback, but agent {} does not have the required \
                 RESOURCE_PROVIDER capability",
                agent.id()
            ))
        } else if !agent.capabilities().has(Capability::AgentOperationFeedback) {
            Err(format!(
                "Operation on agent default resources requested feedback, but agent {} does not have \
                 the required AGENT_OPERATION_FEEDBACK and RESOURCE_PROVIDER capabilities",
                agent.id()
            ))
        } else if id.value.len() > ids::MAX_ID_LENGTH {
            let limit = ids::MAX_ID_LENGTH;
            Err(format!("The operation's ID is longer than {limit} bytes"))
        } else if self.operations.by_id(framework, id).is_some() {
            Err("Another operation with this ID is not acknowledged yet".to_owned())
        } else {
            Ok(())
        }
    }

    /// Applies an operator's operation to the resources that no task uses, and rescinds the offers
    /// that are in its way.
    pub(crate) fn convert_unused(
        &mut self,
        turn: &mut Turn<'_, '_>,
        principal: Option<&str>,
        id: &AgentId,
        mut operation: Operation,
    ) -> Outcome {
        let Some(agent) = self.agents.get(id) else {
            return Outcome::BadRequest("No agent found with specified ID".to_owned());
        };
        let total = match self.check_unused(principal, agent, &mut operation) {
            Ok(checked) => Arc::new(checked.total),
            Err(refusal) => {
                self.note_refusal(&refusal);
                return match refusal {
                    Refusal::Invalid(why) => Outcome::BadRequest(why),
                    Refusal::Unauthorized(error) => Outcome::Forbidden(format!("{error:#}")),
                    Refusal::Conflict(why) | Refusal::Limit(why) => Outcome::Conflict(why),
                };
            }
        };
        self.agents.set_total(id, Arc::clone(&total));
        turn.allocator(UpdateAgent {
            agent_id: id.clone(),
            facts: None,
            total: Some(total),
        });
        self.rescind_unfit_offers(turn, id);
        self.send_operation(turn, id, None, operation);
        Outcome::Accepted
    }

    fn check_unused(
        &self,
        principal: Option<&str>,
        agent: &Agent,
        operation: &mut Operation,
    ) -> Result<Checked, Refusal> {
        operation_checks::normalize(operation, agent).map_err(Refusal::Invalid)?;
        let request = Request {
            agent,
            framework: None,
            principal,
        };
        request.validate(operation).map_err(|why| {
            let place = match operation.r#type() {
                Type::Unreserve | Type::Destroy => String::new(),
                _ => format!(" on agent {}", describe(agent)),
            };
            let kind = operation.r#type().as_str_name();
            Refusal::Invalid(format!("Invalid {kind} operation{place}: {why}"))
        })?;
        self.check_conversion(request, operation, &agent.unused())
    }

    /// Checks a valid operation against the ACLs, the `available` resources and the limits, and
    /// writes it to the audit log if it passes.
    fn check_conversion(
        &self,
        request: Request<'_>,
        operation: &Operation,
        available: &Resources,
    ) -> Result<Checked, Refusal> {
        let (agent, principal) = (request.agent, request.principal);
        let framework = request.framework.map(Framework::id);
        let conversion = Conversion::of(operation);
        let conversion = conversion.map_err(|error| Refusal::Invalid(error.to_string()))?;
        let acting = request.framework.and_then(|it| acting_principal(it.info()));
        let judged = acting.as_deref().or(principal);
        operation_checks::authorize(&self.config.acls, judged, operation, &conversion)?;
        // The operation would be lost, and undone when the agent returns.
        if !agent.is_connected() {
            let why = format!("Agent {} is disconnected", describe(agent));
            return Err(Refusal::Conflict(why));
        }
        let of_agent = conversion.unallocated();
        let total = conversion
            .apply(available)
            .and(of_agent.apply(agent.total()));
        let total = total.map_err(|error| Refusal::Conflict(error.to_string()))?;
        if agent.uses_any(&of_agent.consumed.shared()) {
            return Err(Refusal::Conflict("Persistent volumes in use".to_owned()));
        }
        // An agent would create the new folder empty, and delete the old one.
        if operation.r#type() == Type::Reserve
            && folders(&of_agent.consumed) != folders(&of_agent.converted)
        {
            let why =
                "The role of a persistent volume cannot change, because its data would be lost";
            return Err(Refusal::Conflict(why.to_owned()));
        }
        unique_persistence_ids(&total).map_err(|error| Refusal::Conflict(error.to_string()))?;
        self.check_limits(agent, framework, &total)?;
        info!(
            principal,
            framework = framework.map(FrameworkId::as_str),
            agent = %agent.id(),
            kind = operation.r#type().as_str_name(),
            from = explanation(&of_agent.consumed.to_string()),
            to = explanation(&of_agent.converted.to_string()),
            "audit: an operation changes the resources of an agent"
        );
        Ok(Checked { conversion, total })
    }

    fn check_limits(
        &self,
        agent: &Agent,
        framework: Option<&FrameworkId>,
        total: &Resources,
    ) -> Result<(), Refusal> {
        let operations = self.operations.on(agent.id());
        let own = operations.filter(|it| it.framework.as_ref() == framework);
        if own.count() >= MAX_OPERATIONS_PER_AGENT {
            return Err(Refusal::Limit(format!(
                "{MAX_OPERATIONS_PER_AGENT} earlier operations on this agent are not finished or not \
                 acknowledged yet"
            )));
        }
        let checkpointed = total.iter().filter(|it| it.needs_checkpoint()).count();
        let is_too_many = checkpointed > MAX_CHECKPOINTED_RESOURCES || total.parts() > MAX_PARTS;
        if is_too_many && total.parts() > agent.total().parts() {
            return Err(Refusal::Limit(format!(
                "An agent can have at most {MAX_CHECKPOINTED_RESOURCES} reserved resources and \
                 volumes, and {MAX_PARTS} amounts, ranges and set items"
            )));
        }
        Ok(())
    }

    fn note_refusal(&mut self, refusal: &Refusal) {
        match refusal {
            Refusal::Unauthorized(error) => warn!("audit: {error}"),
            Refusal::Limit(_) => self.metrics_mut().calls_over_limit += 1,
            Refusal::Invalid(_) | Refusal::Conflict(_) => {}
        }
    }

    /// Sends an operation whose result is already in the agent's total.
    fn send_operation(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &AgentId,
        framework: Option<FrameworkId>,
        operation: Operation,
    ) {
        let Some(agent) = self.agents.get(id) else {
            return;
        };
        if !agent.applies_operations() {
            return send_checkpointed(turn, agent);
        }
        let uuid = turn.env.uuid();
        let message = ApplyOperationMessage {
            framework_id: framework.as_ref().map(FrameworkId::to_proto),
            operation_info: operation.clone(),
            operation_uuid: uuid_proto(uuid),
            resource_version_uuid: ResourceVersionUuid {
                resource_provider_id: None,
                uuid: uuid_proto(agent.resource_version().unwrap_or_default()),
            },
        };
        turn.tell_agent(agent.pid(), MasterToAgent::ApplyOperation(message));
        self.add_operation(operations::Operation {
            uuid,
            agent: id.clone(),
            framework,
            latest: OperationStatus {
                operation_id: operation.id.clone(),
                state: OperationState::OperationPending.into(),
                agent_id: Some(id.to_proto()),
                ..OperationStatus::default()
            },
            info: Arc::new(operation),
            statuses: Vec::new(),
            accounting: Accounting::Assumed,
        });
    }

    /// Refuses a framework's operation. Only operations with an ID get a status.
    pub(crate) fn drop_operation(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        operation: &Operation,
        why: &str,
    ) {
        let (kind, state) = (operation.r#type(), OperationState::OperationError);
        let why = explanation(why);
        warn!(%framework, kind = kind.as_str_name(), why, "dropping an operation");
        self.metrics_mut().count_operation(kind, state, 1);
        if operation.id.is_some() {
            let status = OperationStatus {
                operation_id: operation.id.clone(),
                state: state.into(),
                message: Some(why),
                ..OperationStatus::default()
            };
            self.tell_operation_status(turn, framework, status);
        }
    }

    /// Rescinds the offers of an agent that no longer fit into its total.
    pub(crate) fn rescind_unfit_offers(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId) {
        let offers = offer_ids(self.offers.on_agent(id));
        let Some(agent) = self.agents.get(id).filter(|_| !offers.is_empty()) else {
            return;
        };
        let mut free = agent.unused();
        for id in offers {
            let offer = self.offers.get(id.as_str());
            let offered = offer
                .map(|it| it.resources().unallocated())
                .unwrap_or_default();
            if free.contains(&offered) {
                free -= offered.non_shared();
            } else {
                self.rescind(turn, &id);
            }
        }
    }
}

/// Sends all its reservations and volumes to an agent that does not apply operations.
pub(super) fn send_checkpointed(turn: &mut Turn<'_, '_>, agent: &Agent) {
    let mut resources = agent.total().needing_checkpoint().to_proto();
    if !agent.reads_reservations() {
        resources_to_old_form(&mut resources);
    }
    let message = CheckpointResourcesMessage { resources };
    turn.tell_agent(agent.pid(), MasterToAgent::CheckpointResources(message));
}

/// Returns the folders of the volumes among `resources`.
fn folders(resources: &Resources) -> BTreeSet<PathBuf> {
    let folders = resources
        .iter()
        .filter_map(|it| it.volume_path(Path::new("/")));
    folders.collect()
}

/// Names an agent as the error messages of Apache Mesos do.
fn describe(agent: &Agent) -> String {
    format!("{} at {} ({})", agent.id(), agent.pid(), agent.hostname())
}

#[cfg(test)]
mod tests;
