//! The records of traced events.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// Maximum length of a text in a record.
const MAX_TEXT_BYTES: usize = 200;
/// Maximum number of steps in a record.
const MAX_STEPS: usize = 16;
/// The outcome of an event that its actor took.
pub(crate) const HANDLED: &str = "handled";
/// The outcome of a message that has left its node.
pub(crate) const SENT: &str = "sent";

/// An event of a trace.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct TraceEvent {
    /// The trace's id, the same on all nodes.
    pub(crate) trace: String,
    /// This event's id.
    pub(crate) event: String,
    /// The event that caused this one.
    pub(crate) parent: Option<String>,
    /// The time at which it was sent, or its handler ended, in microseconds since 1970.
    pub(crate) at_us: u64,
    pub(crate) node: SocketAddr,
    /// The receiving actor or party.
    pub(crate) actor: String,
    /// `MESSAGE`, `HTTP`, `DISPATCH` or `EXITED`.
    pub(crate) kind: String,
    pub(crate) name: String,
    pub(crate) from: Option<String>,
    /// Time in the mailbox.
    pub(crate) waited_us: f64,
    /// Time in the handler.
    pub(crate) took_us: f64,
    /// [`HANDLED`], [`SENT`], or why it was dropped.
    pub(crate) outcome: String,
    pub(crate) arrival: Arrival,
    /// Parts of the time before it arrived: names and microseconds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) steps: Vec<(String, u64)>,
}

/// The way from its parent to an event, which explains the time between them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Arrival {
    /// The parent's actor sent it.
    Direct,
    /// The parent set a timer.
    Timer,
    /// The parent made a call.
    Result,
    /// A party that records nothing sent it in response to the parent.
    Party(String),
}

/// The thing that a trace with a topic follows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Subject {
    pub(crate) title: String,
    pub(crate) recording: u64,
    /// The event at which it was found.
    pub(crate) found: String,
    /// The event at which it was finished.
    pub(crate) last: Option<String>,
}

impl TraceEvent {
    /// Shortens the texts and the steps, which other nodes choose.
    pub(crate) fn clip(&mut self) {
        self.steps.truncate(MAX_STEPS);
        self.steps.shrink_to_fit();
        let party = match &mut self.arrival {
            Arrival::Party(party) => Some(party),
            _ => None,
        };
        let ids = [&mut self.trace, &mut self.event, &mut self.actor];
        let words = [&mut self.kind, &mut self.name, &mut self.outcome];
        let optional = [self.parent.as_mut(), self.from.as_mut(), party];
        let texts = ids.into_iter().chain(words);
        let texts = texts.chain(optional.into_iter().flatten());
        texts
            .chain(self.steps.iter_mut().map(|step| &mut step.0))
            .for_each(clip);
    }
}

/// Shortens a text to [`MAX_TEXT_BYTES`].
pub(crate) fn clip(text: &mut String) {
    text.truncate(text.floor_char_boundary(MAX_TEXT_BYTES));
    text.shrink_to_fit();
}

/// Writes the id of a trace.
pub(crate) fn trace_id(trace: u128) -> String {
    format!("{trace:032x}")
}

/// Writes the id of an event.
pub(crate) fn event_id(event: u64) -> String {
    format!("{event:016x}")
}
