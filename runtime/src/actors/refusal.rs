//! Refusals, which tell a sender that its message was not taken.

use std::fmt;
use std::sync::Arc;

use runtime_core::Message as _;
use runtime_core::libprocess::{Correlation, Envelope, Incoming};
use serde::{Deserialize, Serialize};

use crate::actors::mailbox::Mailbox;
use crate::actors::node::Node;
use crate::actors::records::{Reason, clip};
use crate::actors::request::AskError;
use crate::remote::Origin;

/// Reports a rejected message to senders that declare it. It comes from the receiver's pid.
///
/// ```
/// use runtime::{Actor, Declaration, ExitReason, Node, Placement, Refusal, Refused, World};
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Hello;
/// runtime::message!(Hello = "example.Hello");
///
/// struct Greeter;
///
/// impl Actor for Greeter {
///     const KIND: &'static str = "greeter";
///
///     fn declare(declaration: &mut Declaration<Self>) {
///         declaration.on("Gives up.", |_, _receiver, refused: Refused, context| {
///             assert_eq!(refused.reason, Refusal::UnknownMessage);
///             context.stop();
///         });
///     }
/// }
///
/// runtime::run(async {
///     let node = Node::offline(World::Real);
///     let greeter = node.spawn("greeter", Greeter, Placement::Here).unwrap();
///     greeter.call(|_, context| context.send(context.me(), Hello));
///     assert_eq!(greeter.ended().await, ExitReason::Stopped);
/// });
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Refused {
    /// The name of the message.
    pub name: String,
    /// The reason why it was not taken.
    pub reason: Refusal,
}

runtime_core::message!(Refused = "runtime.Refused");

/// The reason why a message was not taken.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Refusal {
    /// The receiver's node has no actor of that name.
    NoSuchActor,
    /// The receiver declares no message of that name.
    UnknownMessage,
    /// The receiver can't decode the message, as the text explains.
    Unreadable(String),
}

/// Writes the rest of a sentence that begins with the receiver.
impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSuchActor => f.write_str("does not exist"),
            Self::UnknownMessage => f.write_str("does not know this message"),
            Self::Unreadable(why) => write!(f, "can't read this message: {why}"),
        }
    }
}

impl Node {
    /// Tells the sender of a message that its receiver on this node has not taken it. `origin` is `None` if the sender
    /// is on this node, too.
    pub(crate) fn refuse(
        &self,
        origin: Option<&Origin>,
        envelope: &Envelope,
        name: &str,
        reason: &Reason,
    ) {
        let reason = match reason {
            _ if name == Refused::NAME => return,
            // A request's link tells why there is no such actor.
            Reason::NoSuchActor if envelope.correlation != Correlation::None => return,
            Reason::NoSuchActor => Refusal::NoSuchActor,
            Reason::Undecodable(why) => Refusal::Unreadable(clip(why).to_owned()),
            _ => Refusal::UnknownMessage,
        };
        let name = clip(name).to_owned();
        let refused = Refused { name, reason };
        match origin {
            Some(origin) => (self.peers()).send_refusal(origin, &envelope.reply(), &refused),
            None if envelope.from.address == self.address() => self.tell(envelope.reply(), refused),
            None => {}
        }
    }

    /// Lists a message that another node has refused, and tells its sender. `envelope` is that of the refusal.
    pub(crate) fn take_refusal(&self, envelope: Envelope, refused: Refused) {
        let reason = match &refused.reason {
            Refusal::NoSuchActor => Reason::NoSuchActor,
            Refusal::UnknownMessage => Reason::NobodyTakesIt,
            Refusal::Unreadable(why) => Reason::Undecodable(why.clone()),
        };
        self.dropped(
            &envelope.from.to_string(),
            clip(&refused.name),
            &envelope.to,
            reason,
        );
        self.tell(envelope, refused);
    }

    /// Returns the mailbox that a message may have filled, if it is a refusal. Its connection must wait for room there.
    pub(crate) fn mailbox_of_refusal(&self, message: &Incoming) -> Option<Arc<Mailbox>> {
        let is_refusal = message.name == Refused::NAME;
        self.find(message.to.as_str()).filter(|_| is_refusal)
    }

    /// Ends a refused request, or gives the refusal to an actor of this node that declares it.
    fn tell(&self, envelope: Envelope, refused: Refused) {
        if let Some(number) = envelope.response() {
            if let Some(tell) = self.inner.requests.end(number) {
                tell(Err(AskError::Refused(envelope.from, refused.reason)));
            }
        } else if let Some(mailbox) = self.find(envelope.to.id.as_str())
            && (mailbox.declared.messages.iter()).any(|(name, _)| *name == Refused::NAME)
        {
            self.send_unfiltered(&envelope.from, &mailbox.pid, refused);
        }
    }
}
