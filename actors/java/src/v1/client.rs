//! The actor behind a `Mesos` object. The framework subscribes and sends its calls itself.

use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use actors::scheduler_driver::endpoint;
use bytes::Bytes;
use client::http_client::{
    Answer, Authorization, ContentType, Endpoint, Session, SessionConfig, SessionEnd, SessionEvent,
};
use messages::v1::scheduler::{Event, call, event};
use runtime::{Actor, Context, Declaration};
use runtime_core::libprocess::Peer;
use tracing::{info, warn};
use zookeeper::detector::Detector;

use super::{Mesos, methods};
use crate::callbacks::Callbacks;
use crate::convert::Argument;

/// Maximum delay before the framework is told to subscribe again.
const MAX_RECONNECTION_DELAY: Duration = Duration::from_secs(2);

/// Maximum time for the response to a call.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// The connection with the leading master.
#[derive(Debug)]
pub(super) struct Client {
    mesos: Arc<Mesos>,
    detector: Arc<dyn Detector>,
    authorization: Option<Authorization>,
    callbacks: Callbacks,
    leader: Option<Peer>,
    /// Whether the framework was told that it can subscribe.
    is_connected: bool,
    session: Option<Session>,
    /// Number of the latest session or reconnection. Reports of earlier ones are ignored.
    number: u64,
    subscribe: Bytes,
    calls: u64,
    /// Senders of calls that wait for the response.
    waiting: BTreeMap<u64, mpsc::Sender<()>>,
}

impl Client {
    pub(super) fn new(
        mesos: Arc<Mesos>,
        detector: Arc<dyn Detector>,
        authorization: Option<Authorization>,
        callbacks: Callbacks,
    ) -> Self {
        Self {
            mesos,
            detector,
            authorization,
            callbacks,
            leader: None,
            is_connected: false,
            session: None,
            number: 0,
            subscribe: Bytes::new(),
            calls: 0,
            waiting: BTreeMap::new(),
        }
    }

    fn detect(&self, context: &mut Context<'_, Self>) {
        let detection = self.detector.detect(context.node(), self.leader.as_ref());
        context.run(detection, |client: &mut Self, leader, context| {
            client.leader = leader;
            client.detect(context);
            client.disconnect("another master leads");
            client.connect();
        });
    }

    /// Tells the framework that it can subscribe.
    fn connect(&mut self) {
        if self.leader.is_some() && !self.is_connected {
            self.is_connected = true;
            self.callbacks.call(methods::CONNECTED, Vec::new());
        }
    }

    fn disconnect(&mut self, reason: &str) {
        self.number += 1;
        self.session = None;
        self.waiting.clear();
        if std::mem::take(&mut self.is_connected) {
            info!(reason, "disconnected from the master");
            self.callbacks.call(methods::DISCONNECTED, Vec::new());
        }
    }

    /// Disconnects, and connects again after a short time.
    pub(super) fn reconnect(&mut self, reason: &str, context: &mut Context<'_, Self>) {
        self.disconnect(reason);
        let number = self.number;
        let delay = context.with_env(|env| env.up_to(MAX_RECONNECTION_DELAY));
        context.after(delay, move |client: &mut Self, _| {
            if client.number == number {
                client.connect();
            }
        });
    }

    /// Ends the connection for good, and tells the framework by an event.
    pub(super) fn fail(&mut self, reason: &str, context: &mut Context<'_, Self>) {
        let event = Event {
            r#type: Some(event::Type::Error.into()),
            error: Some(event::Error {
                message: reason.to_owned(),
            }),
            ..Event::default()
        };
        self.callbacks.fail(methods::RECEIVED, argument(&event));
        context.stop();
    }

    /// Sends an encoded call. Drops `answered` when the master has responded.
    pub(super) fn send(
        &mut self,
        kind: call::Type,
        encoded: Bytes,
        answered: mpsc::Sender<()>,
        context: &mut Context<'_, Self>,
    ) {
        if kind == call::Type::Subscribe {
            // Frameworks repeat it until the master answers.
            if self.session.is_some() {
                return info!("dropped a SUBSCRIBE call: the previous one is still valid");
            }
            self.subscribe = encoded;
            if let Some(leader) = self.leader.as_ref().filter(|_| self.is_connected) {
                self.open(endpoint(leader), context);
            }
            return;
        }
        let Some(session) = &self.session else {
            warn!(call = kind.as_str_name(), "dropped a call: not subscribed");
            return;
        };
        self.calls += 1;
        if let Err(error) = session.call(self.calls, encoded) {
            warn!(call = kind.as_str_name(), %error, "dropped a call");
            return;
        }
        if kind == call::Type::Teardown {
            self.waiting.insert(self.calls, answered);
        }
    }

    fn open(&mut self, endpoint: Endpoint, context: &mut Context<'_, Self>) {
        self.number += 1;
        let config = SessionConfig {
            endpoint,
            content_type: ContentType::Protobuf,
            authorization: self.authorization.clone(),
            response_timeout: Some(RESPONSE_TIMEOUT),
            encrypts_on_request: false,
        };
        let subscribe = self.subscribe.clone();
        let (event, end) = (Self::session_event, Self::session_ended);
        self.session = Some(Session::open(
            self.number,
            config,
            subscribe,
            context,
            event,
            end,
        ));
    }

    fn session_event(
        &mut self,
        number: u64,
        event: SessionEvent<Event>,
        _: &mut Context<'_, Self>,
    ) {
        if number != self.number {
            return;
        }
        match event {
            SessionEvent::Opened => {}
            SessionEvent::Events(events) => {
                for event in events {
                    self.callbacks
                        .call(methods::RECEIVED, vec![argument(&event)]);
                }
            }
            SessionEvent::Answered(Answer { tag, status, text }) => {
                if status != 202 {
                    warn!(status, text, "the master refuses a call");
                }
                self.waiting.remove(&tag);
            }
        }
    }

    fn session_ended(&mut self, number: u64, end: SessionEnd, context: &mut Context<'_, Self>) {
        match end {
            _ if number != self.number => {}
            SessionEnd::Redirected(endpoint) => self.open(endpoint, context),
            SessionEnd::Refused {
                status: 400 | 401 | 403,
                text,
            } => self.fail(
                &format!("the master refuses the subscription: {text}"),
                context,
            ),
            end => self.reconnect(&end.to_string(), context),
        }
    }
}

fn argument(event: &Event) -> Argument {
    Argument::message("org.apache.mesos.v1.scheduler.Protos$Event", event)
}

impl Actor for Client {
    const KIND: &'static str = "mesos-client";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        let _ = self.mesos.client.set(context.handle());
        self.detect(context);
    }
}
