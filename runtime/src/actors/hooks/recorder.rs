//! The port that records the events which carry a [`Mark`].

use std::ops::Range;
use std::time::Instant;

use runtime_core::Pid;

use crate::actors::hooks::mark::{Mark, Sampler};
use crate::actors::node::Node;
use crate::actors::records::drops::Reason;
use crate::actors::records::waiting::Waiting;

/// Records the events that its [`Sampler`] has marked. It sees no others.
pub(crate) trait Recorder: Sampler {
    /// Returns the mark for the effects of an event that carries `cause`.
    fn below(&self, cause: Mark) -> Mark;

    /// Records that an actor has handled an event. `here` marks the event's own effects.
    fn handled(&self, node: &Node, here: Mark, handling: Handling<'_>);

    /// Records a message to another node. Returns the mark that it carries there.
    fn sent(&self, node: &Node, cause: Mark, from: &Pid, to: &Pid, name: &str) -> Mark;
}

/// An event that an actor has handled.
#[allow(dead_code, reason = "only attachments read it, and they are optional")]
pub(crate) struct Handling<'a> {
    /// The actor.
    pub actor: &'a Pid,
    /// The event, as it waited in the mailbox.
    pub event: &'a Waiting,
    /// Start and end of the handler.
    pub time: Range<Instant>,
    /// The reason, if the actor did not take the event.
    pub refused: Option<&'a Reason>,
    /// The handler's additions.
    pub notes: Notes,
}

/// Additions to the record of the event that is being handled.
#[derive(Debug, Default)]
pub struct Notes {
    /// The cause, in place of the one with which the event arrived.
    pub cause: Option<Mark>,
    /// The party that sent the event in response to that cause.
    pub party: Option<&'static str>,
    /// A word to add to the event's name.
    pub detail: Option<&'static str>,
    /// Parts of the time before the event arrived: names and microseconds.
    pub steps: Vec<(String, u64)>,
}
