//! Execution of the core's effects.

use std::sync::Arc;

use daemon::v1_api::SharedEvent;
use master_core::{Connection, Effect, Input, Snapshot, StreamId, ToFramework, Token};
use messages::v1;
use messages::v1::task_status::Reason;
use runtime::Context;
use runtime::http::StreamHead;

use crate::actor::Master;
use crate::allocator;
use crate::calls::Audience;
use crate::launch_trace;
use crate::logins::check_secret;
use crate::registrar::messages::Apply;

impl Master {
    pub(crate) fn carry_out(
        &mut self,
        effect: Effect,
        snapshot: &Arc<Snapshot>,
        context: &mut Context<'_, Self>,
    ) {
        match effect {
            Effect::Answer { token, outcome } => self.calls.answer(token, &outcome),
            Effect::OpenStream { token, stream } => self.open_stream(token, stream, context),
            Effect::CloseStream(stream) => self.streams.close(stream),
            Effect::Framework(event) => self.tell_framework(event, context),
            Effect::Agent { to, message } => context.send_any(&to, *message),
            Effect::Login { to, message } => context.send_any(&to, message),
            Effect::CheckSecret {
                login,
                peer,
                response,
            } => {
                let principal =
                    check_secret(self.credentials.as_ref(), &login.challenge, &response);
                self.input(
                    Input::SecretChecked {
                        login,
                        peer,
                        principal,
                    },
                    context,
                );
            }
            Effect::Link {
                to,
                reconnect: false,
            } => context.link_node(&to),
            Effect::Link {
                to,
                reconnect: true,
            } => context.relink_node(&to),
            Effect::ProbeDriver(driver) => crate::driver::probe(&driver, context),
            Effect::ProbeHost {
                agent,
                host,
                port,
                limit,
            } => self.probe_host(agent, (host, port), limit, context),
            Effect::Allocator(input) => allocator::send(input, &self.allocator, context),
            Effect::Write { ticket, operation } => {
                context.send_local(&self.registrar, Apply { ticket, operation });
            }
            Effect::SetTimer { timer, after } => {
                context.after_as(timer.name(), after, move |master, context| {
                    master.input(Input::Timer(timer), context);
                });
            }
            Effect::Reconcile {
                framework,
                connection,
                rest,
            } => {
                self.continue_reconciliation(framework, connection, rest, context);
            }
            Effect::Operator { to, event } => self.tell_operator(to, event, context),
            Effect::OperatorSubscribed { to, principal } => {
                let snapshot = snapshot.visible_to(principal.as_deref());
                self.begin_operator(to, snapshot, context);
            }
            Effect::Exit(reason) => self.exit(reason, context),
        }
    }

    fn open_stream(&mut self, token: Token, stream: StreamId, context: &mut Context<'_, Self>) {
        let Some(call) = self.calls.take(token) else {
            return;
        };
        let mut headers = vec![("Content-Type", call.media.name().to_owned())];
        headers.push(match call.audience {
            Audience::Scheduler => ("Mesos-Stream-Id", stream.to_string()),
            // A stream that ends for the limit must free its connection, too.
            Audience::Operator => ("Connection", "close".to_owned()),
        });
        let audience = call.audience;
        let head = StreamHead {
            status: 200,
            headers,
        };
        let writer = context.stream(call.responder, head, move |master, context| {
            master.streams.close(stream);
            master.input(closed(audience, stream), context);
        });
        self.streams.open(stream, writer, call.media);
    }

    fn tell_framework(&mut self, event: Box<ToFramework>, context: &mut Context<'_, Self>) {
        launch_trace::event(&event.event, &context.trace());
        match &event.to {
            Connection::Http(stream) => {
                context.count_sent(launch_trace::SCHEDULERS);
                match self.streams.send(*stream, &event.event) {
                    true => self.pause_if_busy(Connection::Http(*stream), context),
                    false => self.input(Input::StreamClosed(*stream), context),
                }
            }
            Connection::Pid(pid) => {
                let pid = pid.clone();
                let update = event.event.update.as_ref();
                let is_answer =
                    update.is_some_and(|it| it.status.reason() == Reason::Reconciliation);
                if let Some(message) = crate::driver::message_of(*event) {
                    context.send_any(&pid, message);
                }
                // Other events are not worth a look at the peer's queue.
                if is_answer {
                    self.pause_if_busy(Connection::Pid(pid), context);
                }
            }
        }
    }

    /// Starts an operator's stream with the whole state. Encodes it on another thread, since that
    /// may take long.
    fn begin_operator(
        &mut self,
        to: StreamId,
        snapshot: Arc<Snapshot>,
        context: &Context<'_, Self>,
    ) {
        let Some(media) = self.streams.hold(to) else {
            return;
        };
        let master = context.handle();
        context.node().run_blocking(move || {
            let first = crate::api::subscribed(&snapshot, media);
            master.call(move |master, context| {
                if !master.streams.begin(to, &first) {
                    master.input(Input::OperatorClosed(to), context);
                }
            });
        });
    }

    /// Sends an event to an operator. It is encoded only once, since the same event goes to all
    /// operators in turn.
    fn tell_operator(
        &mut self,
        to: StreamId,
        event: Arc<v1::master::Event>,
        context: &mut Context<'_, Self>,
    ) {
        let operator_event = match &mut self.operator_event {
            Some(operator_event) if operator_event.is(&event) => operator_event,
            operator_event => operator_event.insert(SharedEvent::new(event)),
        };
        context.count_sent("operators");
        if !self.streams.send_shared(to, operator_event) {
            self.input(Input::OperatorClosed(to), context);
        }
    }
}

fn closed(audience: Audience, stream: StreamId) -> Input {
    match audience {
        Audience::Scheduler => Input::StreamClosed(stream),
        Audience::Operator => Input::OperatorClosed(stream),
    }
}
