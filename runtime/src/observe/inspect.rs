//! The data of the page `/__actors__/`, for programs that show it in other ways.
//!
//! Counts and times are totals since an actor began. The difference of two [`NodeView`]s gives rates.

use std::net::SocketAddr;

use runtime_core::Pid;
use serde::{Deserialize, Serialize};

pub use crate::actors::records::drops::Dropped;
pub use crate::actors::records::exits::Exit;
#[cfg(feature = "http")]
pub use crate::observe::trace::guide::TracePart;
#[cfg(feature = "http")]
pub use crate::observe::trace::waterfall::{Phase, Row, Share, Span, Waterfall};
pub use crate::remote::PeerView;

/// The response of `/__actors__/data`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeView {
    /// The node's address.
    pub address: SocketAddr,
    /// The node's clock, in milliseconds since 1970.
    pub now_ms: f64,
    /// At most 200 actors, those with the most waiting events first.
    pub actors: Vec<ActorView>,
    /// Number of all actors.
    pub actor_count: usize,
    /// Messages by sender and receiver.
    pub flows: Vec<FlowView>,
    /// At most 50 connections to other nodes, those in the worst state first.
    pub peers: Vec<PeerView>,
    /// Number of all connections to other nodes.
    pub peer_count: usize,
    /// Messages that were not handled, the latest first.
    pub dropped: Vec<Dropped>,
    /// The latest ends of actors, the latest first.
    #[serde(default)]
    pub exits: Vec<Exit>,
}

/// An actor and its work.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ActorView {
    /// The actor's name.
    pub id: String,
    /// Its [`KIND`](crate::Actor::KIND).
    pub kind: String,
    /// A sentence that names the cause, if the actor is stuck, behind, waits long for work, or supervises a failing one.
    pub trouble: Option<String>,
    /// Number of waiting events.
    pub mailbox: usize,
    /// Age of the oldest of them.
    pub mailbox_age_ms: f64,
    /// The largest number that ever waited.
    pub mailbox_max: usize,
    /// The name of the event that is being handled, and the milliseconds since its start.
    pub handling: Option<(String, f64)>,
    /// Handled events by kind.
    pub events: Vec<EventView>,
    /// Calls and timers that have not ended, by name.
    pub waits: Vec<WaitView>,
}

/// The handled events of one kind.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct EventView {
    /// `message`, `request`, `call`, `result`, `timer`, `link`, `signal` or `batch`.
    pub kind: String,
    /// The name of the message, endpoint, call or timer.
    pub name: String,
    /// Number of events.
    pub count: u64,
    /// Time in the handler.
    pub total_ms: f64,
    /// Time in the mailbox.
    pub waited_ms: f64,
    /// The longest time in the handler.
    pub slowest_ms: f64,
}

/// Calls or timers of one name that an actor waits for.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WaitView {
    /// Their name.
    pub name: String,
    /// Their kind.
    pub kind: WaitKind,
    /// Their number.
    pub count: usize,
    /// The age of the oldest call, or the time until the next timer fires.
    pub ms: f64,
    /// The receiver of the oldest one, if they are requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receiver: Option<Pid>,
}

/// The kind of something that an actor waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WaitKind {
    /// A call that should end soon.
    Work,
    /// A call that may last.
    Watch,
    /// A timer.
    Timer,
}

/// The messages from one sender to one receiver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FlowView {
    /// The sender.
    pub from: Party,
    /// The receiver.
    pub to: Party,
    /// Number of messages.
    pub count: u64,
    /// The names of the messages, those that the receiver has handled most often first. Empty if it is on another node.
    #[serde(default)]
    pub names: Vec<String>,
}

/// A sender or a receiver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Party {
    /// The name of an actor of this node, or the common name of others.
    pub name: String,
    /// Whether it is on this node.
    pub is_here: bool,
    /// The other node, if there is exactly one.
    pub node: Option<SocketAddr>,
}

/// The response of `/__actors__/traces`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TraceList {
    /// The topics that this node's actors offer.
    pub topics: Vec<String>,
    /// The number of the latest recording, from 1.
    pub recording: u64,
    /// Whether it still begins traces.
    pub is_on: bool,
    /// At most 50 traces: those of topics first, then the latest.
    pub traces: Vec<TraceSummary>,
}

/// An entry of a [`TraceList`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TraceSummary {
    /// The trace's id.
    pub trace: String,
    /// The thing that it follows, or the name of its first event.
    pub title: String,
    /// The recording that searched for it, if it has a topic.
    pub recording: Option<u64>,
    /// The time of its first event, in microseconds since 1970.
    pub at_us: u64,
    /// Number of its events.
    pub events: usize,
}
