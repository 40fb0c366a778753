//! The ways in which a session ends.

use thiserror::Error;

use super::Endpoint;

/// The reason why a session ended.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum SessionEnd {
    /// The connection failed.
    #[error("cannot connect to {authority}: {reason}")]
    Unreachable {
        /// The server's `host:port`.
        authority: String,
        /// The system's error.
        reason: String,
    },
    /// The subscription was refused.
    #[error("the subscription was refused with status {status}: {text}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The body of the response.
        text: String,
    },
    /// Another server is the leader.
    #[error("another one leads, at {0}")]
    Redirected(Endpoint),
    /// The connection broke, or the server sent invalid data.
    #[error("{0}")]
    Broken(String),
    /// The server ended the event stream.
    #[error("the stream of events was ended by the other side")]
    Closed,
    /// The actor dropped its [`Session`](super::Session).
    #[error("the session was closed by this side")]
    Dismissed,
}
