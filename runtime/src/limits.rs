//! Limits on what clients and peers can make a node hold.

use std::time::Duration;

use runtime_core::units::Bytes;

use daemon_flags::{Flag, FlagError, Flags};

/// The flags that change limits.
pub const FLAGS: &[Flag] = &[
    Flag::integer(
        "max_connections",
        "Maximum number of incoming connections, and of outgoing ones. Beyond it, the\n\
         address with the most connections loses one.",
    )
    .default("200000"),
    Flag::bytes(
        "max_peer_backlog",
        "Maximum size of the messages queued for one peer. Further messages are dropped.",
    )
    .default("64MB"),
    Flag::bytes(
        "max_request_body",
        "Maximum size of a request body, before and after decompression.\n\
         Larger requests get a 413.",
    )
    .default("64MB"),
    Flag::bytes(
        "max_stream_backlog",
        "Maximum size of the events queued for one client. Above it, the client\n\
         is disconnected.",
    )
    .default("16MB"),
    Flag::duration(
        "request_body_timeout",
        "Timeout for receiving the body of a request. Slower clients get a 408.",
    )
    .default("2mins"),
    Flag::duration(
        "request_head_timeout",
        "Timeout for receiving the headers of a request. Slower clients get a 408.",
    )
    .default("30secs"),
];

/// The limits of a node. Sizes are bytes.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Maximum size of a request's body, also after inflating. Larger ones get a 413.
    pub body: usize,
    /// Maximum size of all request bodies together. Further requests get a 503.
    pub bodies: usize,
    /// Time within which a request's body must arrive.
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
    /// Reads the limits from [`FLAGS`]. Others have their defaults.
    pub fn from_flags(flags: &Flags) -> Result<Self, FlagError> {
        let size = |name| {
            let size: Bytes = flags.get(name)?;
            Ok::<_, FlagError>(usize::try_from(size.get()).unwrap_or(usize::MAX))
        };
        let usual = Self::default();
        let (body, stream, peer) = (
            size("max_request_body")?,
            size("max_stream_backlog")?,
            size("max_peer_backlog")?,
        );
        Ok(Self {
            body,
            bodies: usual.bodies.max(body),
            body_time: flags.get("request_body_timeout")?,
            head_time: flags.get("request_head_timeout")?,
            connections: flags.get("max_connections")?,
            stream,
            streams: usual.streams.max(stream),
            peer,
            peers: usual.peers.max(peer),
            ..usual
        })
    }

    /// Returns those limits that the actors' node enforces.
    pub(crate) fn of_actors(&self) -> runtime_actors::Limits {
        runtime_actors::Limits {
            body: self.body,
            bodies: self.bodies,
            body_time: self.body_time,
            head: self.head,
            head_time: self.head_time,
            keep_alive: self.keep_alive,
            write_time: self.write_time,
            connections: self.connections,
            mailbox: self.mailbox,
            mailbox_bytes: self.mailbox_bytes,
            peer: self.peer,
            peers: self.peers,
            connect_time: self.connect_time,
            peer_silence: self.peer_silence,
            peer_idle: self.peer_idle,
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        let usual = runtime_actors::Limits::default();
        Self {
            stream: 16 << 20,
            streams: 128 << 20,
            body: usual.body,
            bodies: usual.bodies,
            body_time: usual.body_time,
            head: usual.head,
            head_time: usual.head_time,
            keep_alive: usual.keep_alive,
            write_time: usual.write_time,
            connections: usual.connections,
            mailbox: usual.mailbox,
            mailbox_bytes: usual.mailbox_bytes,
            peer: usual.peer,
            peers: usual.peers,
            connect_time: usual.connect_time,
            peer_silence: usual.peer_silence,
            peer_idle: usual.peer_idle,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_say_what_the_limits_are_without_them() {
        use daemon_flags::{Loaded, Program};
        const PROGRAM: Program = Program {
            name: "test",
            version: "0",
            environment_prefix: "TEST_",
            arguments: "",
            flags: &[FLAGS],
        };
        let loaded = PROGRAM.load([], []);
        let Ok(Loaded::Run(flags)) = loaded else {
            panic!("no flags");
        };
        let from_flags = Limits::from_flags(&flags).unwrap();
        assert_eq!(
            format!("{from_flags:?}"),
            format!("{:?}", Limits::default())
        );
    }
}
