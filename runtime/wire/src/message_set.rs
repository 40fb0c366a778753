//! Sets of messages: enums with a variant for each message that one kind of process sends another.

use std::sync::Arc;

use crate::message::{Codec, DecodeError, EncodeError, Message};

/// An enum of messages, made by [`message_set!`](crate::message_set!). Sender and receiver share
/// it, so a message is declared once, and the compiler finds receivers that don't handle it.
pub trait MessageSet: Send + Sized + 'static {
    /// Passes each type of the set to `visitor`.
    fn visit(visitor: &mut impl MessageVisitor<Self>);

    /// Passes the message to `sender` as its own type.
    fn send(self, sender: impl MessageSender);
}

/// Gets the types of a [`MessageSet`].
pub trait MessageVisitor<S> {
    /// Called for each type, with its description and the variant that wraps it.
    fn visit<M: Message>(&mut self, help: &'static str, variant: fn(M) -> S);
}

/// Gets a message of a [`MessageSet`].
pub trait MessageSender {
    /// Called once with the message.
    fn send<M: Message>(self, message: M);
}

/// Defines a [`MessageSet`]. The first line of each variant's documentation is shown by `/help`.
///
/// ```
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # pub struct Ping(u64);
/// # runtime_wire::message!(Ping = "example.Ping");
/// runtime_wire::message_set! {
///     /// Messages from the clock to its readers.
///     pub enum FromClock {
///         /// A sign of life.
///         Ping(Ping),
///     }
/// }
/// ```
#[macro_export]
macro_rules! message_set {
    (
        $(#[$attribute:meta])*
        $visibility:vis enum $set:ident {
            $(#[doc = $help:literal] $(#[doc = $more:literal])* $variant:ident($message:ty),)+
        }
    ) => {
        $(#[$attribute])*
        $visibility enum $set {
            $(#[doc = $help] $(#[doc = $more])* $variant($message),)+
        }

        impl $crate::MessageSet for $set {
            fn visit(visitor: &mut impl $crate::MessageVisitor<Self>) {
                $(visitor.visit::<$message>($help.trim_start(), Self::$variant);)+
            }

            // Otherwise each message is copied with the size of the largest.
            #[inline(always)]
            fn send(self, sender: impl $crate::MessageSender) {
                match self {
                    $(Self::$variant(message) => sender.send(message),)+
                }
            }
        }
    };
}

/// A message that is sent to many receivers.
impl<M: Message + Sync> Message for Arc<M> {
    const NAME: &'static str = M::NAME;
    const CODEC: Codec = M::CODEC;

    fn encode(&self, codec: Codec, out: &mut Vec<u8>) -> Result<(), EncodeError> {
        M::encode(self, codec, out)
    }

    fn decode(codec: Codec, body: &[u8]) -> Result<Self, DecodeError> {
        M::decode(codec, body).map(Self::new)
    }
}
