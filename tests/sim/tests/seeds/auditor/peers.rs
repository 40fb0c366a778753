//! Checks that queues for peers are limited.

use std::time::Duration;

use super::{Findings, Invariant, Sight};

/// Maximum number of bytes queued for one peer.
const MAX_BYTES: usize = 128 << 10;

pub struct Peers;

impl Invariant for Peers {
    const NAME: &'static str = "peers";

    fn look(&mut self, _: Duration, sight: &Sight<'_>, found: &mut Findings) {
        for (host, node) in sight.nodes {
            if let Some((peer, bytes)) = node.slowest_peer()
                && bytes > MAX_BYTES
            {
                found.say(format!("{bytes} bytes wait for {peer} on {host}"));
            }
        }
    }
}
