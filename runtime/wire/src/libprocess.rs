//! The libprocess wire form: a message is an HTTP request `POST /<actor>/<name>` with a
//! header that names its sender. The receiver answers 202.

mod encode;
mod peer;
mod reader;
mod response;

pub use encode::{encode, encode_traced};
pub use peer::{ParsePeerError, Peer};
pub use reader::{
    Incoming, MessageReader, Received, Refusal, TLS_HANDSHAKE, is_message, peek_receiver,
};
pub use response::{ACCEPTED, write_response};
