//! Limits on what peers can make a node hold.

use std::time::Duration;

/// Bytes that may wait for each receiver, whatever waits for all of them together.
pub const FAIR_SHARE: usize = 1 << 20;

/// The limits of a node. Sizes are bytes.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Maximum size of a message's body.
    pub body: usize,
    /// Maximum size of all bodies that are arriving.
    pub bodies: usize,
    /// Time within which a message's body must arrive.
    pub body_time: Duration,
    /// Maximum size of a message's head.
    pub head: usize,
    /// Time within which a message's head must arrive.
    pub head_time: Duration,
    /// Time within which the first message of a connection must begin.
    pub keep_alive: Duration,
    /// Time for which a sender may not read its responses.
    pub write_time: Duration,
    /// Maximum number of connections in each direction. Beyond it, the address with the most loses one.
    pub connections: usize,
    /// Maximum number of events that wait for an actor. Then connections that bring more are not
    /// read.
    pub mailbox: usize,
    /// Maximum size of messages that wait for an actor. Then connections that bring more are not
    /// read.
    pub mailbox_bytes: usize,
    /// Maximum size of messages that wait for one peer. Further ones are dropped.
    pub peer: usize,
    /// Maximum size of messages that wait for all peers together. Then messages to those are
    /// dropped for which more than a megabyte waits.
    pub peers: usize,
    /// Time within which a connection to a peer must be made.
    pub connect_time: Duration,
    /// Maximum time without a response from a peer. Then its connection counts as broken. Longer than a
    /// master waits for the pings of a busy agent.
    pub peer_silence: Duration,
    /// Time for which an idle connection to a peer is kept when no actor is linked over it.
    pub peer_idle: Duration,
}

impl Limits {
    /// Returns the limits of one request.
    pub fn request(&self) -> runtime_wire::http::Limits {
        runtime_wire::http::Limits {
            head_bytes: self.head,
            body_bytes: self.body as u64,
            ..runtime_wire::http::Limits::default()
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            body: 64 << 20,
            bodies: 512 << 20,
            body_time: Duration::from_secs(120),
            head: 64 << 10,
            head_time: Duration::from_secs(30),
            // Clients of libprocess take the end of an idle connection for the end of its node.
            keep_alive: Duration::from_secs(24 * 60 * 60),
            write_time: Duration::from_secs(120),
            connections: 200_000,
            mailbox: 100_000,
            mailbox_bytes: 64 << 20,
            peer: 64 << 20,
            peers: 1 << 30,
            connect_time: Duration::from_secs(10),
            peer_silence: Duration::from_secs(120),
            peer_idle: Duration::from_secs(30),
        }
    }
}
