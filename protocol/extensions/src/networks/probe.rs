//! The test whether UDP reaches a machine. WireGuard answers no stranger, so an agent answers these datagrams on a port
//! next to those of the tunnels. An answer is as long as its request, and is never answered itself.

use std::ops::RangeInclusive;

/// The port on which agents of a cluster from `mesos init` answer.
pub const PORT: u16 = 61000;

/// The ports that the scheduler gives to tunnels by default. Linux gives none of them to outgoing connections.
pub const TUNNEL_PORTS: RangeInclusive<u16> = 61001..=61999;

/// The content of a request.
pub const REQUEST: &[u8] = b"mesos group network?";

/// The content of its answer.
pub const ANSWER: &[u8] = b"mesos group network!";
