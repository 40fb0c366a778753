//! Reading pipelined messages from one connection.

#[cfg(test)]
mod tests;

use std::mem;

use bytes::{Buf as _, Bytes, BytesMut};
use thiserror::Error;

use super::{Handshake, ParsePeerError, Peer};
use crate::http::{BodyDecoder, Head, HeadScan, HttpError, Limits, Step};
use crate::percent::{self, PercentError};
use crate::{ActorId, Codec};

/// A message as it arrived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incoming {
    /// The receiving actor, percent-decoded.
    pub to: ActorId,
    /// The message's wire name. May be empty.
    pub name: String,
    /// The sender, as the request names it.
    pub from: Peer,
    /// The codec that `Content-Type` names. Protobuf if it is absent or names none: libprocess
    /// ignores the header, and `curl -d` sends a form's type.
    pub codec: Codec,
    /// The header `traceparent`, set while the message is traced.
    pub traceparent: Option<Box<str>>,
    /// The encoded message.
    pub body: Bytes,
}

/// The reason why a message can't be delivered. Its request was read to the end, and the
/// connection goes on. The response is [`Refusal::status`] with this text.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Refusal {
    /// The path does not begin with `/`.
    #[error("Request URL path must start with '/'")]
    RelativePath,
    /// The actor's name in the path can't be decoded.
    #[error("Failed to decode URL path: {0}")]
    BadPath(#[from] PercentError),
    /// The sender is not `id@host:port`.
    #[error("Failed to determine sender from request headers: {0}")]
    BadSender(#[from] ParsePeerError),
    /// The body is compressed, which libprocess never does.
    #[error("Content-Encoding is not supported for messages")]
    Encoded,
}

impl Refusal {
    /// Returns the status code to respond with.
    pub fn status(&self) -> u16 {
        match self {
            Self::Encoded => 415,
            Self::RelativePath | Self::BadPath(_) | Self::BadSender(_) => 400,
        }
    }
}

/// The first byte of each encrypted connection. No HTTP request begins with it.
pub const TLS_HANDSHAKE: u8 = 0x16;

/// The result of [`MessageReader::read`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Received {
    /// Nothing whole until more bytes arrive.
    Incomplete,
    /// The head of a request that is not a message. It is left in the buffer.
    Http,
    /// A whole message, removed from the buffer.
    Message {
        /// The message, or why it can't be delivered.
        message: Result<Incoming, Refusal>,
        /// The connection stays open after the response.
        keep_alive: bool,
    },
}

/// Returns whether a request is a libprocess message. Requests of web pages are not, whatever they
/// claim: they are checked like any other request.
pub fn is_message(head: &Head<'_>) -> bool {
    head.method == "POST"
        && head.origin.is_none()
        && (head.libprocess_from.is_some() || is_libprocess(head))
}

/// Returns the receiver of the message that `bytes` begin with, if it is written as [`encode`](super::encode) does.
pub fn peek_receiver(bytes: &[u8]) -> Option<&str> {
    let path = bytes.strip_prefix(b"POST /")?;
    let (line, rest) = path.split_at(memchr::memchr(b'\n', path)?);
    let id = line.get(..memchr::memchr(b'/', line)?)?;
    let is_libprocess = rest.starts_with(b"\nUser-Agent: libprocess/");
    std::str::from_utf8(id).ok().filter(|_| is_libprocess)
}

fn is_libprocess(head: &Head<'_>) -> bool {
    head.user_agent
        .is_some_and(|agent| agent.starts_with("libprocess/"))
}

/// Takes messages out of a connection's buffer, however the bytes are split.
#[derive(Debug)]
pub struct MessageReader {
    limits: Limits,
    state: State,
    is_from_libprocess: bool,
    is_first: bool,
    /// The handshake of the first message, until it is taken.
    handshake: Option<Box<Handshake>>,
    /// The asker of the last message, until it is taken.
    asker: Option<ActorId>,
}

#[derive(Debug)]
enum State {
    Head(HeadScan),
    /// Boxed, since most connections wait for a head.
    Body(Box<Pending>),
}

/// A message whose head has been read.
#[derive(Debug)]
struct Pending {
    /// The message without its body.
    message: Result<Incoming, Refusal>,
    keep_alive: bool,
    decoder: BodyDecoder,
    body: BytesMut,
}

impl MessageReader {
    /// Creates a reader for one connection.
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            state: State::Head(HeadScan::default()),
            is_from_libprocess: false,
            is_first: true,
            handshake: None,
            asker: None,
        }
    }

    /// Removes the next message from the front of `buffer`. Between calls only append to the
    /// buffer.
    ///
    /// # Errors
    ///
    /// After an error respond with its status and close the connection.
    pub fn read(&mut self, buffer: &mut BytesMut) -> Result<Received, HttpError> {
        if let State::Head(scan) = &mut self.state {
            let Some(length) = scan.find(buffer, &self.limits)? else {
                // Such a client sends nothing more before it has an answer.
                return match buffer.first() {
                    Some(&TLS_HANDSHAKE) => Err(HttpError::Encrypted),
                    _ => Ok(Received::Incomplete),
                };
            };
            let bytes = buffer.get(..length).unwrap_or_default();
            let head = Head::parse(bytes, &self.limits)?;
            if !is_message(&head) {
                self.state = State::Head(HeadScan::default());
                return Ok(Received::Http);
            }
            let mut pending = Pending {
                message: read_head(&head),
                keep_alive: head.keep_alive,
                decoder: BodyDecoder::new(head.framing, self.limits.body_bytes),
                body: BytesMut::new(),
            };
            self.is_from_libprocess = is_libprocess(&head);
            let message = pending.message.as_ref().ok();
            self.asker = message.and_then(|message| message.find_asker(bytes));
            if mem::take(&mut self.is_first) {
                self.handshake = Handshake::find(bytes).map(Box::new);
            }
            buffer.advance(length);
            // Most messages arrive whole, and need no box.
            self.state = State::Head(HeadScan::default());
            if pending.read_body(buffer)? {
                return Ok(pending.finish());
            }
            self.state = State::Body(Box::new(pending));
            return Ok(Received::Incomplete);
        }
        match mem::replace(&mut self.state, State::Head(HeadScan::default())) {
            State::Body(mut pending) => {
                if !pending.read_body(buffer)? {
                    self.state = State::Body(pending);
                    return Ok(Received::Incomplete);
                }
                Ok(pending.finish())
            }
            State::Head(_) => Ok(Received::Incomplete),
        }
    }

    /// Returns the handshake that came with the connection's first message, once.
    pub fn take_handshake(&mut self) -> Option<Handshake> {
        self.handshake.take().map(|it| *it)
    }

    /// Returns the actor that the last message names as its asker, once.
    pub fn take_asker(&mut self) -> Option<ActorId> {
        self.asker.take()
    }

    /// Returns whether no message has arrived in part.
    pub fn is_between_messages(&self, buffer: &BytesMut) -> bool {
        matches!(self.state, State::Head(_)) && buffer.is_empty()
    }

    /// Returns whether the last message's `User-Agent` was libprocess. Such a sender doesn't wait for responses.
    pub fn is_from_libprocess(&self) -> bool {
        self.is_from_libprocess
    }

    /// Returns the size of the body read so far.
    pub fn body_bytes(&self) -> usize {
        match &self.state {
            State::Body(pending) => pending.body.len(),
            State::Head(_) => 0,
        }
    }

    /// Returns whether a message's head has been read, but not its body.
    pub fn is_in_body(&self) -> bool {
        matches!(self.state, State::Body(_))
    }
}

/// Reads everything but the body.
fn read_head(head: &Head<'_>) -> Result<Incoming, Refusal> {
    let is_encoded = |coding: &str| !coding.eq_ignore_ascii_case("identity");
    if head.content_encoding.is_some_and(is_encoded) {
        return Err(Refusal::Encoded);
    }
    let path = head.target.split(['?', '#']).next().unwrap_or_default();
    let path = path.strip_prefix('/').ok_or(Refusal::RelativePath)?;
    let (id, name) = path.split_once('/').unwrap_or((path, ""));
    let from = head.libprocess_from.unwrap_or_else(|| {
        let agent = head.user_agent.unwrap_or_default();
        agent.strip_prefix("libprocess/").unwrap_or(agent)
    });
    let codec = head.content_type.and_then(Codec::from_content_type);
    Ok(Incoming {
        to: ActorId::new(percent::decode(id)?),
        name: name.to_owned(),
        from: super::parse_sender(from)?,
        codec: codec.unwrap_or(Codec::Protobuf),
        traceparent: head.traceparent.map(Box::from),
        body: Bytes::new(),
    })
}

impl Pending {
    fn finish(self) -> Received {
        let body = self.body.freeze();
        Received::Message {
            message: self.message.map(|message| Incoming { body, ..message }),
            keep_alive: self.keep_alive,
        }
    }

    /// Takes what has arrived of the body. Returns whether it is complete.
    fn read_body(&mut self, buffer: &mut BytesMut) -> Result<bool, HttpError> {
        loop {
            match self.decoder.step(buffer)? {
                Step::More { skip } => {
                    buffer.advance(skip);
                    return Ok(false);
                }
                Step::End { skip } => {
                    buffer.advance(skip);
                    return Ok(true);
                }
                Step::Data { skip, length } => {
                    buffer.advance(skip);
                    let length = usize::try_from(length).unwrap_or(usize::MAX);
                    let part = buffer.get(..length).unwrap_or(buffer);
                    self.decoder.take(part.len() as u64);
                    if self.message.is_ok() {
                        self.body.extend_from_slice(part);
                    }
                    let length = part.len();
                    buffer.advance(length);
                }
            }
        }
    }
}
