//! Carries out the core's effects, and calls the actor for the master's events.

use std::time::Duration;

use client::http_client::{Answer, SessionEnd, SessionEvent};
use daemon::cram_md5::ClientLogin;
use messages::v1::scheduler::{Call, Event, event};
use messages::v1::{Filters, OperationStatus};
use runtime::{Context, Handle, Node, Placement};
use runtime_core::libprocess::Peer;
use tracing::{debug, info, warn};

use super::actor::SchedulerActor;
use super::call_result::{CallError, CallId, Caller};
use super::calls::{acknowledgement, operation_acknowledgement};
use super::config::{Acknowledgements, Transport};
use super::core::{Attempt, Core, Effect, Input, Notification, Timer};
use super::driver::SchedulerDriver;
use super::libprocess::{Client, Report};
use super::reconciler::Request;
use super::refusal::Refusal;
use super::transport::MasterSession;

/// Maximum time to wait for the last responses when leaving a master.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

impl SchedulerDriver {
    /// Looks for the leader and subscribes. Call it once, in the actor's `initialize`.
    pub fn start<A: SchedulerActor>(&mut self, context: &mut Context<'_, A>) {
        if let Transport::Libprocess { login } = &self.transport {
            match spawn_client(login.clone(), context) {
                Ok(client) => self.client = Some(client),
                Err(refusal) => {
                    // Notify the actor later, not within its `initialize`.
                    context.after(Duration::ZERO, move |actor: &mut A, context| {
                        actor.driver().core.stop();
                        actor.refused(&refusal, context);
                    });
                    return;
                }
            }
        }
        self.handle(Input::Start, context);
    }

    /// Subscribes as a new framework, without an id. For a framework that was
    /// [removed](Refusal::is_removed).
    pub fn start_anew<A: SchedulerActor>(&mut self, context: &mut Context<'_, A>) {
        self.launched.clear();
        self.refusal.send_replace(None);
        self.handle(Input::StartAnew, context);
    }

    /// Leaves the master: waits briefly for outstanding responses, so that the last
    /// acknowledgements or a TEARDOWN are not lost, then [stops](Self::stop) and calls
    /// [`SchedulerActor::left`]. No more offers arrive.
    pub fn leave<A: SchedulerActor>(&mut self, context: &mut Context<'_, A>) {
        self.is_leaving = true;
        let most = match self.is_idle() {
            true => Duration::ZERO,
            false => LEAVE_TIMEOUT,
        };
        context.after(most, finish_leaving);
    }

    /// Passes an input to the core and carries out the effects. Returns the notifications for the
    /// actor.
    fn handle<A: SchedulerActor>(
        &mut self,
        input: Input,
        context: &mut Context<'_, A>,
    ) -> Vec<Notification> {
        let mut effects = Vec::new();
        context.with_env(|env| self.core.handle(input, env, &mut effects));
        let mut notifications = Vec::new();
        for effect in effects {
            match effect {
                Effect::DetectLeader { previous } => {
                    let detection = self.detector.detect(&self.node(context), previous.as_ref());
                    context.run(detection, detect_leader);
                }
                Effect::Subscribe(attempt) => {
                    notifications.extend(self.subscribe(*attempt, context));
                }
                Effect::Disconnect => self.disconnect(),
                Effect::SetTimer { timer, after } => {
                    let name = match timer {
                        Timer::Retry(_) => "next subscription",
                        Timer::Heartbeat(_) => "heartbeat timeout",
                    };
                    context.after_as(name, after, move |actor: &mut A, context| {
                        handle(actor, Input::Timer(timer), context);
                    });
                }
                Effect::Notify(notification) => notifications.push(notification),
            }
        }
        notifications
    }

    /// Returns the node from which the driver connects to masters.
    fn node<A: SchedulerActor>(&self, context: &Context<'_, A>) -> Node {
        self.own_node.as_ref().unwrap_or(context.node()).clone()
    }

    fn subscribe<A: SchedulerActor>(
        &mut self,
        attempt: Attempt,
        context: &mut Context<'_, A>,
    ) -> Option<Notification> {
        let (transport, client) = (&self.transport, self.client.as_ref());
        match MasterSession::open(
            attempt,
            transport,
            client,
            self.node(context),
            context,
            session_event,
            session_ended,
        ) {
            Ok(session) => {
                self.session = Some(session);
                None
            }
            Err(error) => {
                self.core.stop();
                Some(Notification::Refused(Refusal::Unwritable(
                    error.to_string(),
                )))
            }
        }
    }

    /// Sends an acknowledgement, if the update needs one. If that fails, the agent repeats the update.
    fn send_acknowledgement(&mut self, acknowledgement: Result<Call, CallError>) {
        if let Ok(call) = acknowledgement
            && let Err(error) = self.send_call(Caller::Driver, call)
        {
            debug!(%error, "an update is not acknowledged yet");
        }
    }

    /// Requests the status of tasks. Returns the number and delay of the next request.
    fn reconcile_tasks(&mut self, request: Request) -> Option<(u64, Duration)> {
        let Request { tasks, again } = request;
        debug!(tasks = tasks.len(), "requesting the status of tasks");
        if let Err(error) = self.reconcile_by(Caller::Driver, tasks) {
            debug!(%error, "can't request the status of tasks");
        }
        again
    }
}

/// Spawns the actor that speaks libprocess for this one.
fn spawn_client<A: SchedulerActor>(
    login: Option<ClientLogin>,
    context: &mut Context<'_, A>,
) -> Result<Handle<Client>, Refusal> {
    if context.node().address().port() == 0 {
        return Err(Refusal::NoPort);
    }
    let handle = context.handle();
    let report = move |session, report| {
        handle.call(move |actor: &mut A, context| match report {
            Report::Event(event) => session_event(actor, session, event, context),
            Report::Ended(reason) => session_ended(actor, session, reason, context),
        });
    };
    let client = Client::new(context.me().clone(), login, Box::new(report));
    // Apache Mesos' drivers use the same name. A random UUID is never in use.
    let name = format!("scheduler-{}", context.uuid());
    context
        .spawn(name.as_str(), client, Placement::Here)
        .map_err(|error| Refusal::Unwritable(error.to_string()))
}

/// Stops the driver after [`SchedulerDriver::leave`], unless it has stopped already.
fn finish_leaving<A: SchedulerActor>(actor: &mut A, context: &mut Context<'_, A>) {
    let driver = actor.driver();
    if std::mem::take(&mut driver.is_leaving) {
        driver.forget_teardown();
        driver.stop();
        actor.left(context);
    }
}

/// Handles the result of a detection. Introspection names the call after this function.
fn detect_leader<A: SchedulerActor>(
    actor: &mut A,
    leader: Option<Peer>,
    context: &mut Context<'_, A>,
) {
    handle(actor, Input::LeaderDetected(leader), context);
}

fn session_ended<A: SchedulerActor>(
    actor: &mut A,
    session: u64,
    reason: SessionEnd,
    context: &mut Context<'_, A>,
) {
    handle(actor, Input::SessionEnded { session, reason }, context);
}

fn session_event<A: SchedulerActor>(
    actor: &mut A,
    session: u64,
    event: SessionEvent<Event>,
    context: &mut Context<'_, A>,
) {
    match event {
        SessionEvent::Opened => {}
        SessionEvent::Events(events) => {
            for event in events {
                let event = Box::new(event);
                handle(actor, Input::Event { session, event }, context);
            }
        }
        SessionEvent::Answered(answer) => answered(actor, session, &answer, context),
    }
}

fn answered<A: SchedulerActor>(
    actor: &mut A,
    session: u64,
    answer: &Answer,
    context: &mut Context<'_, A>,
) {
    let Answer { tag, status, text } = answer;
    let (call, caller) = CallId::from_tag(*tag);
    let driver = actor.driver();
    // Responses of a previous session don't count for the current one.
    if driver.core.is_current(session) {
        driver.unanswered = driver.unanswered.saturating_sub(1);
    }
    let session_end = Core::session_end_of(*status, text);
    if session_end.is_none() && driver.is_teardown(call) {
        driver.forget_teardown();
    }
    match caller {
        Caller::Framework => actor.answered(call, *status, text, context),
        Caller::Driver if *status != 202 => {
            warn!(status, text, "the master refuses a call");
            driver.claimer.record_refusal(call);
        }
        Caller::Driver => {}
    }
    if let Some(reason) = session_end {
        session_ended(actor, session, SessionEnd::Broken(reason), context);
    }
    let driver = actor.driver();
    if driver.is_leaving && driver.is_idle() {
        finish_leaving(actor, context);
    }
}

/// Passes an input to the driver, and notifies the actor.
fn handle<A: SchedulerActor>(actor: &mut A, input: Input, context: &mut Context<'_, A>) {
    for notification in actor.driver().handle(input, context) {
        // After a TEARDOWN the master ends the stream or sends an error.
        if actor.driver().is_leaving
            && matches!(
                notification,
                Notification::Disconnected(_)
                    | Notification::SubscriptionFailed(_)
                    | Notification::Refused(_)
            )
        {
            finish_leaving(actor, context);
            continue;
        }
        match notification {
            Notification::Subscribed { id, again } => {
                info!(id = id.value, again, "subscribed");
                // Offers are only left if the master has answered one subscription twice. It doesn't rescind them.
                let _ = actor.driver().decline_held(Some(Filters {
                    refuse_seconds: Some(0.0),
                }));
                actor.driver().held.clear();
                actor.driver().claimer.begin_session();
                actor.subscribed(&id, context);
                if again && actor.driver().reconcile {
                    let mut tasks = actor.tasks();
                    let driver = actor.driver();
                    tasks.extend(driver.launched.tasks());
                    let request = driver.reconciler.begin(tasks);
                    reconcile(actor, request, context);
                }
            }
            Notification::Event(event) => handle_event(actor, *event, context),
            Notification::Disconnected(reason) => actor.disconnected(&reason, context),
            Notification::SubscriptionFailed(reason) => {
                actor.subscription_failed(&reason, context);
            }
            Notification::Refused(refusal) => {
                actor.driver().forget_teardown();
                actor.driver().refusal.send_replace(Some(refusal.clone()));
                actor.refused(&refusal, context);
            }
        }
    }
    actor.driver().send_claims();
}

fn reconcile<A: SchedulerActor>(
    actor: &mut A,
    request: Option<Request>,
    context: &mut Context<'_, A>,
) {
    let again = request.and_then(|request| actor.driver().reconcile_tasks(request));
    if let Some((round, delay)) = again {
        context.after(delay, move |actor: &mut A, context| {
            let request = actor.driver().reconciler.due(round);
            reconcile(actor, request, context);
        });
    }
}

/// Calls the actor's method for an event. Drops an event that lacks the part its type requires.
fn handle_event<A: SchedulerActor>(actor: &mut A, event: Event, context: &mut Context<'_, A>) {
    if let Some(event::Offers { offers }) = event.offers {
        let driver = actor.driver();
        if !driver.is_leaving {
            driver.held.add(&offers);
            actor.offers(offers, context);
        }
    } else if let Some(event) = event.inverse_offers {
        actor.inverse_offers(event.inverse_offers, context);
    } else if let Some(event) = event.rescind {
        actor.driver().held.remove(&event.offer_id);
        actor.rescinded(event.offer_id, context);
    } else if let Some(event) = event.rescind_inverse_offer {
        actor.inverse_rescinded(event.inverse_offer_id, context);
    } else if let Some(event) = event.update {
        update(actor, event, context);
    } else if let Some(event) = event.update_operation_status {
        operation_update(actor, event.status, context);
    } else if let Some(event) = event.message {
        if event.agent_id.value != model::claims::ADDRESS {
            actor.message(event.agent_id, event.executor_id, event.data, context);
        } else if let Some(report) = actor.driver().claimer.record_report(&event.data) {
            actor.claims_reported(report, context);
        }
    } else if let Some(event) = event.failure {
        actor.failure(event, context);
    } else {
        debug!("ignored an event of an unknown kind");
    }
}

fn update<A: SchedulerActor>(actor: &mut A, event: event::Update, context: &mut Context<'_, A>) {
    let status = event.status;
    let driver = actor.driver();
    let request = driver.reconciler.answered(&status.task_id);
    if driver.acknowledgements == Acknowledgements::Explicit {
        driver.launched.updated(&status);
        actor.update(status, context);
    } else {
        let acknowledgement = acknowledgement(&status);
        let is_new = match &status.uuid {
            Some(uuid) => driver.recent_updates.add(uuid),
            None => true,
        };
        if is_new {
            driver.launched.updated(&status);
            actor.update(status, context);
        }
        actor.driver().send_acknowledgement(acknowledgement);
    }
    reconcile(actor, request, context);
}

fn operation_update<A: SchedulerActor>(
    actor: &mut A,
    status: OperationStatus,
    context: &mut Context<'_, A>,
) {
    let driver = actor.driver();
    if driver.acknowledgements == Acknowledgements::Explicit {
        return actor.operation_update(status, context);
    }
    let acknowledgement = operation_acknowledgement(&status);
    let uuid = status.uuid.as_ref();
    if uuid.is_none_or(|uuid| driver.recent_updates.add(&uuid.value)) {
        actor.operation_update(status, context);
    }
    actor.driver().send_acknowledgement(acknowledgement);
}
