//! Limits on what clients and peers can make a node hold.

#[cfg(feature = "http")]
mod flags;

use std::time::Duration;

#[cfg(feature = "http")]
pub use self::flags::FLAGS;

/// Number of bytes that may wait for each receiver even if the limit for all receivers is reached.
pub const FAIR_SHARE: usize = 1 << 20;

/// The longest delay or timeout, about 30 years. Longer ones are cut, since a clock can't add them.
pub(crate) const MAX_DELAY: Duration = Duration::from_secs(30 * 365 * 24 * 3600);

/// The limits of a node. Sizes are bytes.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Maximum size of a request's body, also after inflating. Larger ones get a 413.
    pub body: usize,
    /// Maximum size of all request bodies together. Further requests get a 503.
    pub bodies: usize,
    /// Time within which a request's body must arrive. A message has this time for each 64 KB.
    pub body_time: Duration,
    /// Maximum size of a request's head. Larger ones get a 431.
    pub head: usize,
    /// Time within which a request's head must arrive.
    pub head_time: Duration,
    /// Time for which an idle connection is kept.
    pub keep_alive: Duration,
    /// Time for which a client may not read its response. Then the connection is closed.
    pub write_time: Duration,
    /// Maximum number of connections in each direction. Beyond it, the address with the most loses one.
    pub connections: usize,
    /// Maximum size of records that wait for one reader of a stream. Then the stream ends.
    pub stream: usize,
    /// Maximum size of records that wait for all readers together. Then streams end for which more
    /// than a megabyte waits.
    pub streams: usize,
    /// Maximum number of events that wait for an actor. Then its senders have [no room](crate::Node::has_room).
    ///
    /// A one-way connection that brings more is not read. One that serves both ways is, until the excess is four times
    /// [`peer`](Self::peer). An event counts as 400 bytes.
    pub mailbox: usize,
    /// Maximum size of messages that wait for an actor. It works as [`mailbox`](Self::mailbox) does.
    pub mailbox_bytes: usize,
    /// Maximum size of messages that wait for one peer. Further ones are dropped. Responses to requests still wait,
    /// until all peers together have half of their limit.
    pub peer: usize,
    /// Maximum size of messages that wait for all peers together. Then messages to those are
    /// dropped for which more than a megabyte waits.
    pub peers: usize,
    /// Time within which a connection to a peer must be made.
    pub connect_time: Duration,
    /// Maximum time without a response on a connection of Mesos' protocols. Then it counts as broken. Longer than a
    /// master waits for the pings of a busy agent. Other connections get a third of it.
    ///
    /// Heartbeats end a [link](crate::Context::link) to a dead machine within half of this time. Links outlast a pause
    /// of the peer of less than a third of it, and a loss of packets of less than an eighth.
    pub peer_silence: Duration,
    /// Time for which an idle connection to a peer is kept when no actor is linked over it.
    pub peer_idle: Duration,
}

impl Limits {
    /// Returns the limits of one request.
    pub fn request(&self) -> runtime_core::http::Limits {
        runtime_core::http::Limits {
            head_bytes: self.head,
            body_bytes: self.body as u64,
            ..runtime_core::http::Limits::default()
        }
    }

    /// Cuts all times to [`MAX_DELAY`].
    pub(crate) fn with_finite_times(mut self) -> Self {
        for time in [
            &mut self.body_time,
            &mut self.head_time,
            &mut self.keep_alive,
            &mut self.write_time,
            &mut self.connect_time,
            &mut self.peer_silence,
            &mut self.peer_idle,
        ] {
            *time = MAX_DELAY.min(*time);
        }
        self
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
            stream: 16 << 20,
            streams: 128 << 20,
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
