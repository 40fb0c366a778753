//! The connection to the master, by HTTP or libprocess.
//!
//! A session is closed when it is dropped.

use std::time::Duration;

use messages::v1::scheduler::call::Type;
use messages::v1::scheduler::{Call, Event};
use runtime::{Actor, Context, Handle, Node};
use runtime_core::libprocess::Peer;
use runtime_core::percent;

use super::call_result::CallError;
use super::config::Transport;
use super::core::{Attempt, Target};
use super::libprocess::{self, Client};
use client::http_client::{
    ContentType, Endpoint, Session, SessionConfig, SessionEnd, SessionEvent,
};

/// Maximum time for the response to a call. A master responds as soon as it has read the call.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// A session with a master.
#[derive(Debug)]
pub(super) enum MasterSession {
    Http(Session, ContentType),
    Libprocess(libprocess::Session),
}

impl MasterSession {
    /// Subscribes. `client` is the libprocess actor, if that transport is used. HTTP sessions connect from
    /// `node`, and report to `on_event` and `on_end`.
    ///
    /// # Errors
    ///
    /// If the subscription can't be encoded.
    pub(super) fn open<A: Actor>(
        attempt: Attempt,
        transport: &Transport,
        client: Option<&Handle<Client>>,
        node: Node,
        context: &mut Context<'_, A>,
        on_event: fn(&mut A, u64, SessionEvent<Event>, &mut Context<'_, A>),
        on_end: fn(&mut A, u64, SessionEnd, &mut Context<'_, A>),
    ) -> Result<Self, CallError> {
        let Attempt {
            session,
            target,
            call,
            force,
        } = attempt;
        match (transport, client, target) {
            (Transport::Libprocess { .. }, Some(client), Target::Leader(master)) => {
                Ok(Self::Libprocess(libprocess::Session::open(
                    session,
                    client.clone(),
                    master,
                    call,
                    force,
                )))
            }
            (
                Transport::Http {
                    content_type,
                    authorization,
                },
                _,
                target,
            ) => {
                let config = SessionConfig {
                    endpoint: match target {
                        Target::Leader(master) => endpoint(&master),
                        Target::Redirect(endpoint) => endpoint,
                    },
                    content_type: *content_type,
                    authorization: authorization.clone(),
                    response_timeout: Some(RESPONSE_TIMEOUT),
                    encrypts_on_request: false,
                };
                let body = content_type.encode(&call)?;
                let handle = context.handle();
                let tell = move |report| {
                    handle.call_from("subscription", name_of(&report), move |actor, context| {
                        on_event(actor, session, report, context);
                    });
                };
                let session =
                    Session::subscribe(node, session, config, body, context, tell, on_end);
                Ok(Self::Http(session, *content_type))
            }
            // Can't happen: only HTTP redirects, and the libprocess transport always has its actor.
            (Transport::Libprocess { .. }, ..) => Err(CallError::NotSubscribed),
        }
    }

    /// Sends a call. Its response carries the same `tag`.
    pub(super) fn call(&self, tag: u64, call: Call) -> Result<(), CallError> {
        match self {
            Self::Http(session, content_type) => {
                let body = content_type.encode(&call)?;
                Ok(session.call_in_series(tag, body, series(&call))?)
            }
            Self::Libprocess(session) => {
                session.call(tag, call);
                Ok(())
            }
        }
    }
}

/// Returns the series of a call whose order among its like doesn't matter.
fn series(call: &Call) -> Option<&'static str> {
    match call.r#type() {
        Type::Accept | Type::Decline => Some("offers"),
        Type::Acknowledge => Some("acknowledgements"),
        Type::Kill => Some("kills"),
        _ => None,
    }
}

/// Returns the address of a master's v1 scheduler API.
pub fn endpoint(master: &Peer) -> Endpoint {
    let path = format!(
        "/{}/api/v1/scheduler",
        percent::encode(master.id().as_str())
    );
    match master {
        Peer::Resolved(pid) => {
            Endpoint::new(pid.address.ip().to_string(), pid.address.port(), path)
        }
        Peer::Named { host, port, .. } => Endpoint::new(&**host, *port, path),
    }
}

/// Returns the name by which introspection shows a report: the type of its events, unless they have several.
fn name_of(report: &SessionEvent<Event>) -> &'static str {
    match report {
        SessionEvent::Opened => "subscribed",
        SessionEvent::Answered(_) => "response",
        SessionEvent::Events(events) => match events.split_first() {
            Some((first, others)) if others.iter().all(|other| other.r#type == first.r#type) => {
                first.r#type().as_str_name()
            }
            _ => "mixed events",
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_contains_the_masters_name() {
        for (text, expected) in [
            (
                "127.0.0.1:5050",
                "http://127.0.0.1:5050/master/api/v1/scheduler",
            ),
            (
                "m.example:80",
                "http://m.example:80/master/api/v1/scheduler",
            ),
        ] {
            let master = Peer::at("master", text).unwrap();
            assert_eq!(endpoint(&master).to_string(), expected);
        }
    }
}
