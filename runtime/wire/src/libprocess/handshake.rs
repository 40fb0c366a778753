//! The agreement that a connection serves both ways.
//!
//! The node that has connected adds a [`Handshake`] to its first message. A node that knows this header responds with
//! [`SWITCHED`]. From then on both write messages, and neither responds to them. Any other node ignores the header.

use std::net::SocketAddr;

use bytes::{Buf as _, BytesMut};
use memchr::memmem;

/// The name of the header.
const HEADER: &str = "Libprocess-Two-Way";

/// The response that accepts a [`Handshake`].
pub const SWITCHED: &[u8] =
    b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: libprocess-two-way\r\n\r\n";

/// The proposal that a connection serves both ways.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Handshake {
    /// A secret that is the same in all connections from one node to one address, until that node restarts.
    pub token: u128,
    /// Grows with each of these connections. A later one supersedes the earlier ones.
    pub serial: u64,
    /// The number from which the address of a node without a port is derived. Up to release 1.13, it is a secret.
    pub key: Option<u128>,
    /// The proof that the key is the sender's own.
    pub proof: Option<Proof>,
}

/// The Ed25519 signature of a node without a port, which is valid only at the address that the node has dialled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Proof {
    /// That address.
    pub dialled: SocketAddr,
    /// The public key, from which [`Handshake::key`] is derived.
    pub public_key: [u8; 32],
    /// The signature of the address.
    pub signature: [u8; 64],
}

impl Handshake {
    /// Creates a handshake.
    pub fn new(token: u128, serial: u64, key: Option<u128>) -> Self {
        Self {
            token,
            serial,
            key,
            proof: None,
        }
    }

    /// Adds the header to the first of some encoded messages.
    pub fn add_to(&self, messages: &mut Vec<u8>) {
        let Self { token, serial, .. } = self;
        let mut line = format!("\r\n{HEADER}: token={token:x}, serial={serial:x}");
        if let Some(key) = self.key {
            line += &format!(", key={key:x}");
        }
        if let Some(proof) = &self.proof {
            let public = hex::encode(proof.public_key);
            let signature = hex::encode(proof.signature);
            let dialled = proof.dialled;
            line += &format!(", dialled={dialled}, public={public}, signature={signature}");
        }
        if let Some(end) = memmem::find(messages, b"\r\n\r\n") {
            messages.splice(end..end, line.bytes());
        }
    }

    /// Reads the header from a request's head. Ignores unknown parameters, which a later release may add.
    pub(super) fn find(head: &[u8]) -> Option<Self> {
        let value = super::find_header(head, HEADER)?;
        let text = |name: &str| {
            let mut parameters = value.split(',').filter_map(|it| it.trim().split_once('='));
            parameters.find(|it| it.0 == name).map(|it| it.1)
        };
        let number = |name: &str| u128::from_str_radix(text(name)?, 16).ok();
        let proof = || {
            Some(Proof {
                dialled: text("dialled")?.parse().ok()?,
                public_key: hex::FromHex::from_hex(text("public")?).ok()?,
                signature: hex::FromHex::from_hex(text("signature")?).ok()?,
            })
        };
        Some(Self {
            token: number("token")?,
            serial: number("serial")?.try_into().ok()?,
            key: number("key"),
            proof: proof(),
        })
    }
}

/// The response to the first message of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FirstResponse {
    /// The [`Handshake`] is accepted. Messages follow.
    Switched,
    /// Any other response, with its status code if it has one.
    Other(Option<u16>),
}

impl FirstResponse {
    /// Reads the beginning of a connection's input, and removes it if it is [`SWITCHED`]. Returns `None` until enough
    /// has arrived.
    pub fn take(buffer: &mut BytesMut) -> Option<Self> {
        if buffer.starts_with(SWITCHED) {
            buffer.advance(SWITCHED.len());
            return Some(Self::Switched);
        }
        if SWITCHED.starts_with(buffer) {
            return None;
        }
        let status = buffer.get("HTTP/1.1 ".len().."HTTP/1.1 202".len())?;
        let status = std::str::from_utf8(status).ok();
        Some(Self::Other(status.and_then(|it| it.parse().ok())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::Limits;
    use crate::libprocess::{ACCEPTED, MessageReader, Received, encode};
    use crate::{Codec, Pid};

    #[test]
    fn only_the_first_message_of_a_connection_can_have_a_handshake() {
        let pid: Pid = "a@10.0.0.1:1".parse().unwrap();
        let mut handshake = Handshake::new(u128::MAX, 7, Some(1));
        handshake.proof = Some(Proof {
            dialled: "[::1]:7".parse().unwrap(),
            public_key: [1; 32],
            signature: [0xfe; 64],
        });
        let mut message = Vec::new();
        encode(&pid, &pid, "M", Codec::Json, b"1\r\n\r\n", &mut message);
        handshake.add_to(&mut message);
        let mut buffer = BytesMut::from(&message.repeat(2)[..]);
        let mut reader = MessageReader::new(Limits::default());
        for expected in [Some(handshake), None] {
            let Ok(Received::Message { message, .. }) = reader.read(&mut buffer) else {
                panic!("no message");
            };
            assert_eq!(message.unwrap().body, "1\r\n\r\n");
            assert_eq!(reader.take_handshake(), expected);
        }
    }

    #[test]
    fn unknown_parameters_are_ignored_and_missing_ones_are_no_handshake() {
        let find = |value| Handshake::find(format!("libprocess-two-way: {value}\r\n").as_bytes());
        let handshake = Handshake::new(10, 2, None);
        assert_eq!(find("serial=2,later=x, token=a"), Some(handshake));
        assert_eq!(find("token=a"), None);
        assert_eq!(find("token=a, serial=10000000000000000"), None);
    }

    #[test]
    fn the_first_response_is_known_as_soon_as_it_can_be() {
        let take = |bytes: &[u8]| FirstResponse::take(&mut bytes.into());
        assert!((0..SWITCHED.len()).all(|length| take(&SWITCHED[..length]).is_none()));
        assert_eq!(take(SWITCHED), Some(FirstResponse::Switched));
        assert_eq!(take(&ACCEPTED[..11]), None);
        assert_eq!(take(ACCEPTED), Some(FirstResponse::Other(Some(202))));
        assert_eq!(take(b"SSH-2.0-OpenSSH"), Some(FirstResponse::Other(None)));
    }
}
