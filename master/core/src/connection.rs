//! Connections of frameworks, and pending requests.

use std::fmt;

use runtime_core::Pid;
use uuid::Uuid;

/// The ID of an open event stream, sent in its `Mesos-Stream-Id` header.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(Uuid);

impl StreamId {
    /// Creates an ID from a UUID.
    pub const fn new(uuid: Uuid) -> Self {
        Self(uuid)
    }

    /// Returns whether `text` is this ID.
    pub fn is_text(self, text: &str) -> bool {
        self.0.hyphenated().encode_lower(&mut Uuid::encode_buffer()) == text
    }
}

impl fmt::Display for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl fmt::Debug for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// The connection of a framework.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Connection {
    /// An event stream of the v1 HTTP API.
    Http(StreamId),
    /// A driver that uses libprocess.
    Pid(Pid),
}

impl Connection {
    /// Returns the driver's pid, if this is a driver.
    pub const fn pid(&self) -> Option<&Pid> {
        match self {
            Self::Pid(pid) => Some(pid),
            Self::Http(_) => None,
        }
    }

    /// Returns the event stream, if this is one.
    pub const fn stream(&self) -> Option<StreamId> {
        match self {
            Self::Http(stream) => Some(*stream),
            Self::Pid(_) => None,
        }
    }
}

impl fmt::Display for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Http(stream) => write!(f, "HTTP stream {stream}"),
            Self::Pid(pid) => fmt::Display::fmt(pid, f),
        }
    }
}

/// Identifies a pending request. The caller chooses the number, and gets it back in exactly one
/// [`Effect::Answer`](crate::Effect::Answer) or [`Effect::OpenStream`](crate::Effect::OpenStream).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

impl Token {
    /// Identifies a request that has been responded to already. Its outcome is ignored.
    pub const ANSWERED: Self = Self(u64::MAX);
}

/// The response to a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// 200 without a body.
    Ok,
    /// 202 without a body.
    Accepted,
    /// 400 with the reason.
    BadRequest(String),
    /// 403 with the reason.
    Forbidden(String),
    /// 404 with the reason.
    NotFound(String),
    /// 409 with the reason.
    Conflict(String),
    /// 501, for an unknown type of call.
    NotImplemented(String),
    /// 503 with the reason. The client may try again later.
    Unavailable(String),
}

impl Outcome {
    /// Returns the HTTP status code.
    pub const fn status(&self) -> u16 {
        match self {
            Self::Ok => 200,
            Self::Accepted => 202,
            Self::BadRequest(_) => 400,
            Self::Forbidden(_) => 403,
            Self::NotFound(_) => 404,
            Self::Conflict(_) => 409,
            Self::NotImplemented(_) => 501,
            Self::Unavailable(_) => 503,
        }
    }

    /// Returns the plain-text body. Empty for successful outcomes.
    pub fn text(&self) -> &str {
        match self {
            Self::Ok | Self::Accepted => "",
            Self::BadRequest(text)
            | Self::Forbidden(text)
            | Self::NotFound(text)
            | Self::Conflict(text)
            | Self::NotImplemented(text)
            | Self::Unavailable(text) => text,
        }
    }
}
