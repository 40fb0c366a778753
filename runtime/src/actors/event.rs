//! The events that wait in a mailbox, and the signals that wake an actor's host.

use std::any::Any;
use std::borrow::Cow;

use bytes::Bytes;
use runtime_core::libprocess::{Envelope, RequestNumber};
use runtime_core::{Codec, Message, Pid};

use crate::actors::links::ExitReason;
use crate::actors::records::{Kind, Reason};
use crate::actors::request::AskError;
use crate::remote::Origin;

/// An event for an actor.
pub(crate) enum Event {
    /// A message from another actor.
    Message(Letter),
    /// The end of the request that the actor awaits under this key.
    Answer(u64, Answer),
    /// An HTTP request, as a boxed [`Call`](crate::actors::context::Call) of its endpoint.
    Request(Box<dyn Any + Send>),
    /// The end of a link.
    Exited(Pid, ExitReason),
    /// A timer is due.
    Timer(u64),
    /// A call that the actor has made has ended: a boxed [`Call`](crate::actors::context::Call) of the actor's type.
    Result(Box<dyn Any + Send>),
    /// A call through a handle, boxed in the same way. `party` is the caller, if it is outside of this process.
    Call {
        call: Box<dyn Any + Send>,
        party: Option<&'static str>,
    },
    /// A declared local message from a party outside of this process.
    FromParty {
        name: &'static str,
        message: Box<dyn Any + Send>,
        party: &'static str,
    },
    /// Shows that the actor is terminated. It is never handled.
    Terminate,
}

impl Event {
    /// Returns whether the event is addressed to the actor's name, and not to one of its starts.
    pub(super) fn outlives_restart(&self) -> bool {
        matches!(self, Self::Message(_) | Self::Request(_))
    }

    /// Returns whether an actor that holds its mailbox still handles the event. Timers before `first_timer` wait.
    pub(super) fn passes_hold(&self, first_timer: u64) -> bool {
        match self {
            Self::Timer(key) => *key >= first_timer,
            other => matches!(other, Self::Answer(..) | Self::Result(_)),
        }
    }

    /// Returns its number, if it is another actor's request.
    pub(super) fn request(&self) -> Option<RequestNumber> {
        match self {
            Self::Message(letter) => letter.envelope.request(),
            _ => None,
        }
    }

    /// Returns the event's kind, the actor that has caused it, and the size of its encoded body.
    pub(super) fn describe(&self) -> (Kind, Option<Pid>, usize) {
        match self {
            Self::Message(letter) | Self::Answer(_, Ok((_, letter))) => {
                let bytes = match &letter.body {
                    Body::Local(_) => 0,
                    Body::Encoded { bytes, .. } => bytes.len(),
                };
                (Kind::Message, Some(letter.envelope.from.clone()), bytes)
            }
            Self::Request(_) => (Kind::Http, None, 0),
            Self::Exited(peer, _) => (Kind::Exited, Some(peer.clone()), 0),
            Self::Timer(_) => (Kind::Timer, None, 0),
            Self::Result(_) | Self::Answer(_, Err(_)) => (Kind::Result, None, 0),
            Self::Call { .. } | Self::FromParty { .. } => (Kind::Call, None, 0),
            Self::Terminate => (Kind::Terminate, None, 0),
        }
    }

    /// Returns the sender, if it is no actor.
    pub(super) fn party(&self) -> Option<&'static str> {
        match self {
            Self::Request(_) => Some("HTTP clients"),
            Self::Call { party, .. } => *party,
            Self::FromParty { party, .. } => Some(party),
            _ => None,
        }
    }
}

/// A message that has reached its receiver's node.
pub(crate) struct Letter {
    pub(crate) envelope: Envelope,
    pub(crate) body: Body,
    /// The connection by which it came, if it crossed one.
    pub(crate) origin: Option<Origin>,
}

/// A response with the name of its message, or the reason why there is none.
pub(crate) type Answer = Result<(Cow<'static, str>, Letter), AskError>;

/// The content of a message.
pub(crate) enum Body {
    /// A value from an actor of the same node.
    Local(Box<dyn Any + Send>),
    /// An encoded message from another node.
    Encoded { codec: Codec, bytes: Bytes },
}

impl Body {
    /// Returns the value of a message that came by `origin`.
    pub(super) fn open<M: Message>(self, origin: Option<&Origin>) -> Result<M, Reason> {
        match self {
            Self::Local(value) => {
                let message = value.downcast().map_err(|_| Reason::NobodyTakesIt)?;
                Ok(*message)
            }
            Self::Encoded { codec, bytes } => {
                let decoded = match origin.and_then(|origin| origin.alias.as_ref()) {
                    Some(alias) => alias.apply(|| M::decode(codec, &bytes)),
                    None => M::decode(codec, &bytes),
                };
                decoded.map_err(|error| Reason::Undecodable(error.to_string()))
            }
        }
    }
}

/// The only message of actix that a host takes.
pub(crate) enum Signal {
    /// Events wait.
    Wake,
    /// A supervisor's decision after a panic: the means to build the new actor, or the reason to give up.
    Restart(Result<Build, ExitReason>),
}

impl actix::Message for Signal {
    type Result = ();
}

/// Builds an actor on its own thread. Returns `None` after a panic, of which it has told the supervisor.
pub(crate) type Build = Box<dyn FnOnce() -> Option<Box<dyn Any + Send>> + Send>;
