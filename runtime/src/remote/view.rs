//! The description of a connection.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// A connection to another node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PeerView {
    /// The other node.
    pub address: SocketAddr,
    /// False while the connection is being made.
    pub is_connected: bool,
    /// Whether an actor is linked over it, which keeps it open.
    pub is_persistent: bool,
    /// `linker -> linked`, for living linkers.
    pub links: Vec<String>,
    /// Age of the connection.
    pub age_ms: f64,
    /// Number of sent messages.
    pub messages_sent: u64,
    /// Number of messages that were dropped because too much waited.
    pub messages_dropped: u64,
    /// Number of messages that wait.
    pub waiting_messages: u64,
    /// Their size.
    pub waiting_bytes: usize,
    /// Too much waits, so messages are dropped.
    pub is_full: bool,
    /// Time for which the peer has not responded to a message.
    pub unanswered_ms: Option<f64>,
}
