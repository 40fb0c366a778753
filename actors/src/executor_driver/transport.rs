//! The connection to the agent, by HTTP or libprocess.
//!
//! A session is closed when it is dropped.

use messages::v1::executor::Call;
use runtime::{Context, EncodeError, Handle};
use thiserror::Error;

use super::actor::ExecutorActor;
use super::callbacks::Callbacks;
use super::environment::ExecutorEnvironment;
use super::events::{AGENT, Inbox};
use super::libprocess::{self, Client};
use super::notes::Note;
use client::http_client::{
    Answer, ContentType, Session, SessionConfig, SessionEvent, TooManyCalls,
};

/// The protocol between agent and executor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    /// The v1 executor API, with this content type. Works from a node without a port.
    Http(ContentType),
    /// libprocess messages, as Apache Mesos' native driver uses them. The agent connects back, so
    /// the node must have a port that the agent can reach. Task groups are not supported.
    Libprocess,
}

impl From<ContentType> for Transport {
    fn from(content_type: ContentType) -> Self {
        Self::Http(content_type)
    }
}

/// The reason why a call was not sent.
#[derive(Debug, Error)]
pub(super) enum NotSent {
    #[error(transparent)]
    Unwritable(#[from] EncodeError),
    #[error(transparent)]
    TooMany(#[from] TooManyCalls),
    #[error("libprocess needs a node with a port: start it with Node::start")]
    NoPort,
}

/// A session with the agent.
#[derive(Debug)]
pub(super) enum AgentSession {
    Http(Session, ContentType),
    Libprocess(libprocess::Session),
}

impl AgentSession {
    /// Subscribes. Spawns the libprocess actor into `client` when it is first needed.
    pub(super) fn open<A: ExecutorActor>(
        id: u64,
        mut call: Call,
        transport: Transport,
        environment: &ExecutorEnvironment,
        client: &mut Option<Handle<Client>>,
        context: &mut Context<'_, A>,
        callbacks: Callbacks<A>,
    ) -> Result<Self, NotSent> {
        match transport {
            Transport::Http(content_type) => {
                let config = SessionConfig {
                    endpoint: environment.endpoint.clone(),
                    content_type,
                    authorization: environment.authorization.clone(),
                    // The agent is on the same machine: if it responds slowly, it is busy, not
                    // disconnected.
                    response_timeout: None,
                    // The agent may have been restarted with encryption.
                    encrypts_on_request: true,
                };
                Note::Hello.add_to_call(&mut call);
                let body = content_type.encode(&call)?;
                let Callbacks { on_event, on_end } = callbacks;
                let inbox = Inbox::of(context);
                let tell = move |report| match report {
                    SessionEvent::Opened | SessionEvent::Answered(Answer { status: 202, .. }) => {}
                    SessionEvent::Events(events) => {
                        events.into_iter().for_each(|event| inbox.post(id, event));
                    }
                    refusal @ SessionEvent::Answered(_) => {
                        inbox
                            .handle
                            .call_from(AGENT, "refusal", move |actor, context| {
                                on_event(actor, id, refusal, context);
                            });
                    }
                };
                let session = Session::subscribe(
                    context.node().clone(),
                    id,
                    config,
                    body,
                    context,
                    tell,
                    on_end,
                );
                Ok(Self::Http(session, content_type))
            }
            Transport::Libprocess => {
                let client = match client {
                    Some(client) => client,
                    none => none.insert(
                        libprocess::spawn(environment, context, callbacks)
                            .ok_or(NotSent::NoPort)?,
                    ),
                };
                let session = libprocess::Session::open(id, client.clone(), call);
                Ok(Self::Libprocess(session))
            }
        }
    }

    /// Sends a call. Its response, if there is one, carries the same `tag`.
    pub(super) fn call(&self, tag: u64, call: Call) -> Result<(), NotSent> {
        match self {
            Self::Http(session, content_type) => {
                Ok(session.call(tag, content_type.encode(&call)?)?)
            }
            Self::Libprocess(session) => {
                session.call(call);
                Ok(())
            }
        }
    }
}
