//! Calls of schedulers, by HTTP or from drivers. Checks the caller and dispatches the call to its
//! handler.

use messages::v1::allocator::inverse_offer_status::Status;
use messages::v1::scheduler::Call;
use messages::v1::scheduler::call::Type;
use model::ids::FrameworkId;
use runtime_core::Pid;

use crate::connection::{Connection, Outcome, Token};
use crate::effect::DriverDetail;
use crate::events;
use crate::master::Master;
use crate::turn::Turn;

impl Master {
    /// Handles a call by HTTP.
    pub(crate) fn scheduler_call(
        &mut self,
        turn: &mut Turn<'_, '_>,
        token: Token,
        stream: Option<String>,
        principal: Option<String>,
        call: Box<Call>,
    ) {
        if call.r#type() == Type::Subscribe {
            if stream.is_some() {
                let why = "Subscribe calls should not include the 'Mesos-Stream-Id' header";
                turn.answer(token, Outcome::BadRequest(why.to_owned()));
            } else {
                self.subscribe_by_http(turn, token, principal, *call);
            }
            return;
        }
        let frameworks = self.frameworks.view();
        match frameworks.caller(stream.as_deref(), principal.as_deref(), &call) {
            Err(outcome) => turn.answer(token, outcome),
            Ok(framework) => {
                if let Some(outcome) = self.call(turn, Some(token), &framework, call) {
                    turn.answer(token, outcome);
                }
            }
        }
    }

    /// Handles a call from a driver, which gets no response. If the master considers the driver
    /// disconnected, it sends an error, which makes the driver abort.
    pub(crate) fn driver_call(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        force: bool,
        call: Box<Call>,
    ) {
        if call.r#type() == Type::Subscribe {
            self.subscribe_by_driver(turn, from, force, *call);
            return;
        }
        let id = call.framework_id.as_ref().map(FrameworkId::from);
        let framework = id.and_then(|id| self.frameworks.get(&id));
        let Some(framework) = framework else {
            tracing::warn!(%from, "dropping a call: Framework cannot be found");
            return;
        };
        if framework.connection().and_then(Connection::pid) != Some(from) {
            tracing::warn!(%from, "dropping a call: it is not from the registered framework");
            return;
        }
        let (id, is_connected) = (framework.id().clone(), framework.is_connected());
        self.frameworks.hear_id(&id);
        if !is_connected {
            let event = events::error("Framework disconnected");
            let to = Connection::Pid(from.clone());
            turn.event(Some(&id), &to, event, DriverDetail::None);
            return;
        }
        if matches!(
            call.r#type(),
            Type::AcknowledgeOperationStatus | Type::ReconcileOperations
        ) {
            tracing::warn!(%from, "dropping a call that drivers cannot make");
            return;
        }
        let outcome = self.call(turn, None, &id, call);
        if let Some(Outcome::BadRequest(why)) = outcome {
            let (event, to) = (events::error(why), Connection::Pid(from.clone()));
            turn.event(Some(&id), &to, event, DriverDetail::None);
        }
    }

    /// Dispatches a call of a connected framework to its handler. Returns `None` if the response to
    /// `token` follows later.
    fn call(
        &mut self,
        turn: &mut Turn<'_, '_>,
        token: Option<Token>,
        id: &FrameworkId,
        call: Box<Call>,
    ) -> Option<Outcome> {
        if let Some(framework) = self.frameworks.get_mut(id) {
            framework.metrics_mut().called(call.r#type());
        }
        match call.r#type() {
            Type::Teardown => {
                self.teardown(turn, token, id);
                return None;
            }
            Type::Accept => self.accept(turn, id, call.accept.unwrap_or_default()),
            Type::Decline => self.decline(turn, id, &call.decline.unwrap_or_default()),
            Type::Revive => self.revive(turn, id, &call.revive.unwrap_or_default().roles),
            Type::Suppress => {
                self.suppress(turn, id, &call.suppress.unwrap_or_default().roles);
            }
            Type::Kill => self.kill(turn, id, call.kill.unwrap_or_default()),
            Type::Shutdown => {
                self.shutdown_executor(turn, id, &call.shutdown.unwrap_or_default());
            }
            Type::Acknowledge => {
                self.acknowledge(turn, id, call.acknowledge.unwrap_or_default());
            }
            Type::Reconcile => {
                self.reconcile(turn, id, call.reconcile.unwrap_or_default().tasks);
            }
            Type::Message => {
                self.framework_message(turn, id, call.message.unwrap_or_default());
            }
            Type::AcknowledgeOperationStatus => {
                let call = call.acknowledge_operation_status.unwrap_or_default();
                self.acknowledge_operation(turn, id, &call);
            }
            Type::ReconcileOperations => {
                let call = call.reconcile_operations.unwrap_or_default();
                self.reconcile_operations(turn, id, call);
            }
            Type::UpdateFramework => {
                let call = call.update_framework.unwrap_or_default();
                return Some(self.update_framework(turn, id, call));
            }
            // Requests are ignored, as Apache Mesos does.
            Type::Request => self.metrics_mut().messages_resource_request += 1,
            Type::AcceptInverseOffers => {
                let call = call.accept_inverse_offers.unwrap_or_default();
                let answered = (&*call.inverse_offer_ids, call.filters.as_ref());
                self.answer_inverse_offers(turn, id, answered, Status::Accept);
            }
            Type::DeclineInverseOffers => {
                let call = call.decline_inverse_offers.unwrap_or_default();
                let answered = (&*call.inverse_offer_ids, call.filters.as_ref());
                self.answer_inverse_offers(turn, id, answered, Status::Decline);
            }
            Type::Subscribe | Type::Unknown => {
                return Some(Outcome::NotImplemented("Unknown call".to_owned()));
            }
        }
        Some(Outcome::Accepted)
    }
}

#[cfg(test)]
mod tests;
