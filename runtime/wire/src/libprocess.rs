//! The libprocess wire form: a message is an HTTP request `POST /<actor>/<name>` with a
//! header that names its sender. The receiver answers 202, unless both have agreed on a [`Handshake`].

mod encode;
mod envelope;
mod handshake;
mod peer;
mod reader;
mod response;
mod sender;

pub use encode::{encode, encode_short, encode_traced};
pub use envelope::{CALLER, Correlation, Envelope, RequestNumber};
pub use handshake::{FirstResponse, Handshake, Proof, SWITCHED};
pub use peer::{ParsePeerError, Peer};
pub use reader::{
    Incoming, MessageReader, Received, Refusal, TLS_HANDSHAKE, is_message, peek_receiver,
};
pub use response::{ACCEPTED, write_response};
pub use sender::parse_sender;

/// Returns the value of a header that few messages have, and that [`Head`](crate::http::Head) therefore leaves out.
fn find_header<'h>(head: &'h [u8], wanted: &str) -> Option<&'h str> {
    head.split(|byte| *byte == b'\n').find_map(|line| {
        let (name, value) = std::str::from_utf8(line).ok()?.split_once(':')?;
        name.eq_ignore_ascii_case(wanted).then_some(value)
    })
}
