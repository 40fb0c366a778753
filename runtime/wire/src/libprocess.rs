//! The libprocess wire form: a message is an HTTP request `POST /<actor>/<name>` with a
//! header that names its sender. The receiver answers 202, unless both have agreed on a [`Handshake`].

mod encode;
mod handshake;
mod peer;
mod reader;
mod response;
mod sender;

pub use encode::{encode, encode_short, encode_traced};
pub use handshake::{FirstResponse, Handshake, Proof, SWITCHED};
pub use peer::{ParsePeerError, Peer};
pub use reader::{
    Incoming, MessageReader, Received, Refusal, TLS_HANDSHAKE, is_message, peek_receiver,
};
pub use response::{ACCEPTED, write_response};
pub use sender::parse_sender;
