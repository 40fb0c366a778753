//! The messages about connections that nodes handle themselves.

use runtime_core::Message as _;
use serde::{Deserialize, Serialize};

use super::links::{Exit, Link};
use crate::actors::refusal::Refused;

/// A message about the two-way connection that carries it.
#[derive(Serialize, Deserialize)]
pub(super) enum Signal {
    /// Asks for a pong with this number.
    Ping(u64),
    /// Says that all messages up to the ping with this number have been delivered.
    Pong(u64),
    /// Asks to close the connection. Its sender has dialled, and writes nothing until one of the next two signals.
    Idle,
    /// Keeps the connection.
    Busy,
    /// Ends the connection, behind the last message.
    Close,
    /// Asks to send this actor nothing further for now. Releases up to 1.13 ignore it.
    Full(String),
    /// Ends that.
    Room(String),
    /// Gives the digest of the token with which the sender dials the receiver. Releases up to 1.14 ignore it.
    Token([u8; 16]),
}

/// Asks a node whether it has made a connection to the sender. The response is 200 if it has.
#[derive(Serialize, Deserialize)]
pub(super) struct Confirm {
    /// The digest of the token in that connection's handshake.
    pub(super) digest: [u8; 16],
    /// The serial number in that handshake.
    pub(super) serial: u64,
    /// The token and serial number with which the sender would have dialled. They supersede its earlier connections.
    pub(super) instead_of: ([u8; 16], u64),
}

runtime_core::message!(Signal = "runtime.Signal", Confirm = "runtime.Confirm");

/// The name of the message that [`Peers::confirm`](super::Peers::confirm) handles.
pub(crate) const CONFIRM: &str = Confirm::NAME;

/// The name of signals.
pub(crate) const SIGNAL: &str = Signal::NAME;

/// Returns whether nodes handle the messages of this name themselves.
pub(crate) fn is_control_message(name: &str) -> bool {
    [Link::NAME, Exit::NAME, SIGNAL, CONFIRM, Refused::NAME].contains(&name)
}
