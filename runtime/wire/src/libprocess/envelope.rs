//! Envelopes, and the form that requests and responses have on the wire. No other file knows that form.
//!
//! A request comes from the *reply address* `request-UUID@host:port`, and its response goes there. Releases up to 1.14 have
//! an actor of that name for each request. A node sends before it knows its peer's release, so all nodes get this form.
//! The header `Libprocess-Asker` names the actor that has asked.

use std::net::SocketAddr;
use std::sync::LazyLock;

use memchr::memmem;
use uuid::Uuid;

use super::encode::write_sender;
use super::{Incoming, parse_sender};
use crate::{ActorId, Pid};

/// The start of a reply address.
const PREFIX: &str = "request-";
const ASKER_HEADER: &str = "Libprocess-Asker";

/// The name of an asker that is no actor, or that an earlier release doesn't name.
pub const CALLER: &str = "__caller__";

/// The random number that a request and its response have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestNumber(pub Uuid);

impl RequestNumber {
    /// Parses the name in a reply address. Accepts only the spelling that [`Self::reply_address`] writes.
    pub fn of(id: &ActorId) -> Option<Self> {
        let text = id.as_str().strip_prefix(PREFIX)?;
        let uuid = Uuid::try_parse(text).ok()?;
        (uuid.hyphenated().encode_lower(&mut Uuid::encode_buffer()) == text).then_some(Self(uuid))
    }

    /// Returns the pid to which the response is sent.
    pub fn reply_address(self, node: SocketAddr) -> Pid {
        Pid::new(format!("{PREFIX}{}", self.0), node)
    }
}

/// The request to which a message belongs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Correlation {
    /// It is a plain message.
    None,
    /// It is that request.
    Request(RequestNumber),
    /// It is the response, or says why there is none.
    Response(RequestNumber),
}

/// The sender and receiver of a message, and its request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Envelope {
    /// For a request, the asker.
    pub from: Pid,
    /// For a response, the asker.
    pub to: Pid,
    /// The request to which the message belongs.
    pub correlation: Correlation,
}

impl Envelope {
    /// Reads two pids, either of which may be a reply address.
    pub fn read(mut from: Pid, mut to: Pid) -> Self {
        let correlation = if let Some(number) = RequestNumber::of(&to.id) {
            to.id = caller();
            Correlation::Response(number)
        } else if let Some(number) = RequestNumber::of(&from.id) {
            from.id = caller();
            Correlation::Request(number)
        } else {
            Correlation::None
        };
        Self {
            from,
            to,
            correlation,
        }
    }

    /// Names the asker of a request that has arrived. See [`MessageReader::take_asker`](super::MessageReader::take_asker).
    #[must_use]
    pub fn asked_by(mut self, asker: Option<ActorId>) -> Self {
        if let Some(asker) = asker {
            self.from.id = asker;
        }
        self
    }

    /// Returns the envelope of an answer to this message.
    #[must_use]
    pub fn reply(&self) -> Self {
        Self {
            from: self.to.clone(),
            to: self.from.clone(),
            correlation: self
                .request()
                .map_or(Correlation::None, Correlation::Response),
        }
    }

    /// Returns the number of a request.
    pub fn request(&self) -> Option<RequestNumber> {
        match self.correlation {
            Correlation::Request(number) => Some(number),
            Correlation::None | Correlation::Response(_) => None,
        }
    }

    /// Returns the number of the request that a response belongs to.
    pub fn response(&self) -> Option<RequestNumber> {
        match self.correlation {
            Correlation::Response(number) => Some(number),
            Correlation::None | Correlation::Request(_) => None,
        }
    }

    /// Returns the sender as the wire has it.
    pub fn written_sender(&self) -> Pid {
        written(&self.from, self.request())
    }

    /// Returns the receiver as the wire has it.
    pub fn written_receiver(&self) -> Pid {
        written(&self.to, self.response())
    }

    /// Adds the asker's header to a request that is encoded in `out`, from `start` on.
    pub fn add_asker(&self, out: &mut Vec<u8>, start: usize) {
        if self.request().is_some()
            && self.from.id.as_str() != CALLER
            && let Some(length) = out
                .get(start..)
                .and_then(|request| memmem::find(request, b"\r\n\r\n"))
        {
            let mut header = format!("\r\n{ASKER_HEADER}: ").into_bytes();
            write_sender(&self.from, &mut header);
            out.splice(start + length..start + length, header);
        }
    }
}

impl Incoming {
    /// Returns whether the message goes to a reply address.
    pub fn is_response(&self) -> bool {
        RequestNumber::of(&self.to).is_some()
    }

    /// Reads the asker's name from the head of a request.
    pub(super) fn find_asker(&self, head: &[u8]) -> Option<ActorId> {
        RequestNumber::of(self.from.id()).filter(|_| !self.is_response())?;
        let asker = parse_sender(super::find_header(head, ASKER_HEADER)?.trim());
        Some(asker.ok()?.id().clone())
    }
}

fn caller() -> ActorId {
    static ID: LazyLock<ActorId> = LazyLock::new(|| CALLER.into());
    ID.clone()
}

fn written(pid: &Pid, request: Option<RequestNumber>) -> Pid {
    request.map_or_else(|| pid.clone(), |number| number.reply_address(pid.address))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Codec;
    use crate::http::Limits;
    use crate::libprocess::{MessageReader, Received, encode};

    const REPLY_ADDRESS: &str = "request-67e55044-10b1-426f-9247-bb680e5fe0c8@10.0.0.1:1";

    fn read(from: &str) -> Envelope {
        Envelope::read(from.parse().unwrap(), "bank@10.0.0.2:1".parse().unwrap())
    }

    #[test]
    fn a_request_names_its_asker_beside_the_address_that_earlier_releases_expect() {
        let sent = read(REPLY_ADDRESS).asked_by(Some("blå bær ".into()));
        let mut out = Vec::new();
        encode(
            &sent.written_sender(),
            &sent.to,
            "M",
            Codec::Json,
            b"1",
            &mut out,
        );
        sent.add_asker(&mut out, 0);
        let mut reader = MessageReader::new(Limits::default());
        let Ok(Received::Message { message, .. }) = reader.read(&mut out[..].into()) else {
            panic!("no message");
        };
        assert_eq!(message.unwrap().from.to_string(), REPLY_ADDRESS);
        assert_eq!(read(REPLY_ADDRESS).asked_by(reader.take_asker()), sent);
        assert_eq!(sent.reply().written_receiver().to_string(), REPLY_ADDRESS);
    }

    #[test]
    fn other_names_are_no_reply_addresses() {
        for name in [
            REPLY_ADDRESS
                .replace('e', "E")
                .replace("rEquEst", "request"),
            "request-1@10.0.0.1:1".into(),
        ] {
            assert_eq!(read(&name).correlation, Correlation::None, "{name}");
        }
    }
}
