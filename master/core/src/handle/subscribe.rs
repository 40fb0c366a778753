//! SUBSCRIBE: connects a new framework, a returning one, or a new scheduler that replaces another
//! one with the same framework ID.

use std::sync::Arc;

use messages::protocol::MasterToAgent;
use messages::v1;
use messages::v1::master::event as operator_event;
use messages::v1::scheduler::Call;
use messages::v1::scheduler::call::{Subscribe, Type};
use model::ids::FrameworkId;
use model::validation::framework;
use runtime_core::Pid;

use super::subscription::Subscription;
use crate::allocator::messages::{ActivateFramework, AddFramework, UpdateFramework};
use crate::connection::{Connection, Outcome, StreamId, Token};
use crate::effect::{DriverDetail, Effect};
use crate::frameworks::{Client, Framework};
use crate::input::Timer;
use crate::limits::{FIRST_CALL_TIMEOUT, HEARTBEAT_INTERVAL};
use crate::master::Master;
use crate::offers::offer_ids;
use crate::registry::Operation;
use crate::turn::Turn;
use crate::writes::Stage;
use crate::{events, operators};

/// Error message for a scheduler that was replaced by another one.
const FAILED_OVER: &str = "Framework failed over";
/// Reason to delay the subscription of a framework until the registry has stored its removal.
/// Only then it may hear that it was removed.
const LEAVING: &str = "Framework is being removed";

impl Master {
    pub(crate) fn subscribe_by_http(
        &mut self,
        turn: &mut Turn<'_, '_>,
        token: Token,
        principal: Option<String>,
        call: Call,
    ) {
        let mut subscribe = call.subscribe.unwrap_or_default();
        let id = known_id(&subscribe.framework_info);
        if id.is_some_and(|id| self.writes.is_leaving(&id)) {
            turn.answer(token, Outcome::Unavailable(LEAVING.to_owned()));
            return;
        }
        let stream = StreamId::new(turn.env.uuid());
        turn.push(Effect::OpenStream { token, stream });
        if subscribe.framework_info.principal.is_none() {
            subscribe.framework_info.principal = principal;
        }
        self.subscribe(turn, Connection::Http(stream), true, subscribe);
    }

    pub(crate) fn subscribe_by_driver(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        force: bool,
        call: Call,
    ) {
        let subscribe = call.subscribe.unwrap_or_default();
        let id = known_id(&subscribe.framework_info)
            .or_else(|| self.frameworks.by_pid(from).map(|it| it.id().clone()));
        if id.is_some_and(|id| self.writes.is_leaving(&id)) {
            // The driver will try again.
            tracing::info!(%from, "dropping SUBSCRIBE: {LEAVING}");
            return;
        }
        self.subscribe(turn, Connection::Pid(from.clone()), force, subscribe);
    }

    /// Handles a subscription. With `force`, it replaces another scheduler that is connected for
    /// the same framework.
    fn subscribe(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: Connection,
        force: bool,
        subscribe: Subscribe,
    ) {
        let id = known_id(&subscribe.framework_info);
        if id.is_some() {
            self.metrics_mut().messages_reregister_framework += 1;
        } else {
            self.metrics_mut().messages_register_framework += 1;
        }
        let subscription = match self.check_subscription(
            subscribe.framework_info,
            &subscribe.suppressed_roles,
            subscribe.offer_constraints,
        ) {
            Ok(subscription) => subscription,
            Err(error) => {
                refuse(turn, &from, &error.to_string());
                return;
            }
        };
        match id {
            None => self.subscribe_new(turn, from, subscription),
            Some(id) => self.subscribe_known(turn, from, force, &id, subscription),
        }
    }

    fn subscribe_new(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: Connection,
        subscription: Subscription,
    ) {
        match from.pid().and_then(|pid| self.frameworks.by_pid(pid)) {
            Some(framework) if framework.is_connected() => {
                // The driver repeats its request because the response was lost.
                let id = framework.id().clone();
                self.welcome_framework(turn, &id, DriverDetail::None);
            }
            Some(framework) if is_asked_for_again(framework, &subscription.info) => {
                let id = framework.id().clone();
                self.change_framework(turn, &id, subscription.of(&id));
                self.reconnect(turn, &id, from, DriverDetail::None);
            }
            _ => self.subscribe_another(turn, from, subscription),
        }
    }

    fn subscribe_another(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: Connection,
        subscription: Subscription,
    ) {
        if let Err(error) = self.check_room_for_framework(client_of(turn, &from)) {
            return refuse(turn, &from, &error.to_string());
        }
        let id = self.next_framework_id(subscription.seal.as_deref());
        let Subscription {
            info,
            suppressed,
            offer_constraints,
            facts,
            ..
        } = subscription.of(&id);
        let mut framework = Framework::new(
            id.clone(),
            Arc::new(info.clone()),
            &self.config,
            turn.env.time,
        );
        framework.update(info, suppressed, offer_constraints);
        self.frameworks.insert(framework);
        if from.pid().is_some() {
            let framework = id.clone();
            turn.set_timer(Timer::FirstCall { framework }, FIRST_CALL_TIMEOUT);
        }
        self.connect(turn, &id, from);
        turn.allocator(AddFramework {
            framework_id: id.clone(),
            facts,
            active: true,
        });
        self.welcome_framework(turn, &id, DriverDetail::None);
        self.tell_operators_added(turn, &id);
    }

    /// Checks that a driver exists if it has never used its ID. Its process may have restarted at the same port
    /// before the master connected. The link then stands, and nobody would answer the framework's offers.
    pub(crate) fn first_call_due(&self, turn: &mut Turn<'_, '_>, id: &FrameworkId) {
        if let Some(framework) = self.frameworks.get(id)
            && !framework.has_said_id()
            && let Some(driver) = framework.connection().and_then(Connection::pid)
        {
            turn.push(Effect::ProbeDriver(driver.clone()));
        }
    }

    fn subscribe_known(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: Connection,
        force: bool,
        id: &FrameworkId,
        mut subscription: Subscription,
    ) {
        if let Some(pid) = from.pid()
            && self
                .frameworks
                .by_pid(pid)
                .is_some_and(|other| other.id() != id && other.is_connected())
        {
            tracing::warn!(%id, %pid, "dropping SUBSCRIBE: another framework is connected there");
            return;
        }
        if self.frameworks.get(id).is_none() {
            if let Err(error) = self.check_room_for_framework(client_of(turn, &from)) {
                return refuse(turn, &from, &error.to_string());
            }
            self.recover_framework(turn, id, &subscription.info);
        }
        let Some(known) = self.frameworks.get(id) else {
            return;
        };
        // As in Apache Mesos, a new user or checkpoint flag is ignored rather than refused.
        for field in framework::preserve_immutable(known.info(), &mut subscription.info) {
            tracing::warn!(
                framework = %id,
                "ignoring the framework's changed '{field}': only a framework with a new ID can change it"
            );
        }
        let update = framework::validate_update(known.info(), &subscription.info);
        if let Err(error) = update {
            refuse(turn, &from, &error.to_string());
            return;
        }
        let was_recovered = known.is_recovered();
        let same_driver =
            from.pid().is_some() && known.connection().and_then(Connection::pid) == from.pid();
        if !was_recovered && !same_driver && !force {
            refuse(turn, &from, FAILED_OVER);
            return;
        }
        self.change_framework(turn, id, subscription);
        let detail = if same_driver && !force && !was_recovered {
            self.take_offers_back(turn, id, true);
            DriverDetail::Reregistered
        } else {
            self.take_offers_back(turn, id, false);
            DriverDetail::None
        };
        if !was_recovered && !same_driver {
            self.tell(turn, id, events::error(FAILED_OVER), DriverDetail::None);
        }
        self.reconnect(turn, id, from, detail);
        self.frameworks.hear_id(id);
    }

    /// Connects a known framework, and informs the agents that run its tasks.
    fn reconnect(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &FrameworkId,
        to: Connection,
        detail: DriverDetail,
    ) {
        let was_active = self.frameworks.get(id).is_some_and(|it| it.is_active());
        self.connect(turn, id, to);
        if !was_active {
            turn.allocator(ActivateFramework {
                framework_id: id.clone(),
            });
        }
        self.welcome_framework(turn, id, detail);
        self.publish_framework(turn, id);
        self.revive_inverse_offers(turn, id);
        if self.frameworks.clear_disconnected(id) {
            let framework = id.clone();
            let operation = Operation::ReconnectFramework { framework };
            self.writes.start(turn, operation, Stage::Background);
        }
    }

    /// Sets a framework's connection, and closes its previous event stream.
    fn connect(&mut self, turn: &mut Turn<'_, '_>, id: &FrameworkId, to: Connection) {
        if let Connection::Pid(pid) = &to {
            turn.push(Effect::Link {
                to: pid.clone(),
                reconnect: false,
            });
        }
        let client = client_of(turn, &to);
        let old = self.frameworks.connect(id, to, client, turn.env.time);
        if let Some(framework) = self.frameworks.get_mut(id) {
            framework.metrics_mut().called(Type::Subscribe);
        }
        if let Some(stream) = old.as_ref().and_then(Connection::stream) {
            turn.push(Effect::CloseStream(stream));
        }
    }

    /// Sends SUBSCRIBED, followed by a HEARTBEAT if the framework uses HTTP.
    fn welcome_framework(&self, turn: &mut Turn<'_, '_>, id: &FrameworkId, detail: DriverDetail) {
        let event = events::subscribed(id, &self.info);
        self.tell(turn, id, event, detail);
        let connection = self.frameworks.get(id).and_then(|it| it.connection());
        if let Some(stream) = connection.and_then(Connection::stream) {
            self.heartbeat(turn, id, stream);
        }
    }

    /// Sends a HEARTBEAT and schedules the next one, unless the framework no longer uses the
    /// stream.
    pub(crate) fn heartbeat(&self, turn: &mut Turn<'_, '_>, id: &FrameworkId, stream: StreamId) {
        let current = Connection::Http(stream);
        let Some(framework) = self.frameworks.get(id) else {
            return;
        };
        if framework.connection() == Some(&current) {
            turn.event(Some(id), &current, events::heartbeat(), DriverDetail::None);
            let timer = Timer::Heartbeat {
                framework: id.clone(),
                stream,
            };
            turn.set_timer(timer, HEARTBEAT_INTERVAL);
        }
    }

    /// Updates a framework's description. Rescinds offers for roles that the framework no longer
    /// has.
    pub(crate) fn change_framework(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &FrameworkId,
        subscription: Subscription,
    ) {
        let Subscription {
            info,
            suppressed,
            offer_constraints,
            facts,
            ..
        } = subscription;
        turn.allocator(UpdateFramework {
            framework_id: id.clone(),
            facts: facts.clone(),
        });
        let offers = self.offers.to_framework(id);
        let left = offer_ids(offers.filter(|offer| !facts.roles.contains(offer.role())));
        for offer in &left {
            self.rescind(turn, offer);
        }
        if let Some(framework) = self.frameworks.get_mut(id) {
            framework.update(info, suppressed, offer_constraints);
        }
        self.frameworks.recount(id);
    }

    /// Sends a framework's updated description to operators.
    pub(crate) fn show_framework_to_operators(&self, turn: &mut Turn<'_, '_>, id: &FrameworkId) {
        let Some(framework) = self.frameworks.get(id) else {
            return;
        };
        let may_see =
            |principal: Option<&str>| self.viewer(principal).sees_framework(framework.info());
        self.operators
            .tell_those(turn, may_see, || v1::master::Event {
                framework_updated: Some(operator_event::FrameworkUpdated {
                    framework: framework.to_proto(),
                }),
                ..operators::event(operator_event::Type::FrameworkUpdated)
            });
    }

    /// Sends a framework's updated description to operators and to the agents that run its tasks or
    /// executors.
    pub(crate) fn publish_framework(&self, turn: &mut Turn<'_, '_>, id: &FrameworkId) {
        self.show_framework_to_operators(turn, id);
        let Some(framework) = self.frameworks.get(id) else {
            return;
        };
        let message = framework.update_message();
        for agent in framework
            .presence()
            .keys()
            .filter_map(|id| self.agents.get(id))
        {
            turn.tell_agent(
                agent.pid(),
                MasterToAgent::UpdateFramework(Arc::clone(&message)),
            );
        }
    }

    /// Removes all offers of a framework and frees their resources.
    pub(crate) fn take_offers_back(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &FrameworkId,
        rescind: bool,
    ) {
        let offers = offer_ids(self.offers.to_framework(id));
        for offer in &offers {
            if rescind {
                self.rescind(turn, offer);
            } else {
                self.discard_offer(turn, offer);
            }
        }
        self.take_inverse_offers_back(turn, id, rescind);
    }

    pub(crate) fn tell_operators_added(&self, turn: &mut Turn<'_, '_>, id: &FrameworkId) {
        if let Some(framework) = self.frameworks.get(id) {
            let info = framework.info();
            let may_see = |principal: Option<&str>| self.viewer(principal).sees_framework(info);
            self.operators
                .tell_those(turn, may_see, || v1::master::Event {
                    framework_added: Some(operator_event::FrameworkAdded {
                        framework: framework.to_proto(),
                    }),
                    ..operators::event(operator_event::Type::FrameworkAdded)
                });
        }
    }
}

/// Returns the client that subscribes. Only the pid tells it if a rate limit has delayed a driver's message.
fn client_of(turn: &Turn<'_, '_>, from: &Connection) -> Client {
    turn.client.or_else(|| Some(from.pid()?.address.ip()))
}

/// Returns the ID in a framework's description. New frameworks have none, or an empty one.
fn known_id(info: &v1::FrameworkInfo) -> Option<FrameworkId> {
    let id = info.id.as_ref().filter(|id| !id.value.is_empty());
    id.map(FrameworkId::from)
}

/// Returns whether this is the framework of a driver that subscribes without an ID. This happens if
/// the connection broke before the driver received the ID. A scheduler that has used its ID would
/// send it, so a new scheduler at the same address must not take over the tasks of an earlier one.
fn is_asked_for_again(framework: &Framework, info: &v1::FrameworkInfo) -> bool {
    let known = v1::FrameworkInfo {
        id: info.id.clone(),
        ..framework.info().clone()
    };
    !framework.has_said_id() && known == *info
}

/// Refuses a subscription: sends an ERROR event and closes the stream.
fn refuse(turn: &mut Turn<'_, '_>, from: &Connection, why: &str) {
    tracing::warn!(%from, why, "rejecting a subscription");
    turn.event(None, from, events::error(why), DriverDetail::None);
    if let Connection::Http(stream) = from {
        turn.push(Effect::CloseStream(*stream));
    }
}

#[cfg(test)]
mod tests;
