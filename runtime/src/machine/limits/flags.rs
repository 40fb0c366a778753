//! The flags that change limits.

use daemon_flags::{Flag, FlagError, Flags};
use runtime_core::units::Bytes;

use super::Limits;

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
