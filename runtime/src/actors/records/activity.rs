//! Statistics of an actor's work, shown by introspection.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use runtime_core::Pid;

use crate::actors::records::flows::{Flows, Place};
use crate::actors::records::waiting::{Kind, Waiting};

/// An actor's work. Times are real ones, also in a simulation, so no actor may see them.
#[derive(Debug, Default)]
pub struct Activity {
    /// The event that is being handled, and since when.
    pub current: Option<(Waiting, Instant)>,
    /// Handled events by kind and name. All names were declared by the actor's type, so there
    /// are few.
    pub handled: BTreeMap<(Kind, Cow<'static, str>), Handled>,
    /// Received messages by sender.
    pub senders: Flows,
    /// For each name of an event, a bit for each position in `senders` from which one came.
    pub(crate) senders_by_name: BTreeMap<Cow<'static, str>, u64>,
    /// The position in `senders` of the event that is being handled.
    sender: Option<usize>,
    /// The event whose handling took longest.
    pub slowest: Option<Slowest>,
    /// Timers and calls that the actor waits for, by their keys in its context.
    pub pending: BTreeMap<u64, Pending>,
    /// The receivers of those among them that are requests.
    pub(crate) receivers: BTreeMap<u64, Pid>,
    /// Messages that the actor does not take.
    pub unknown: u64,
    /// Messages that could not be decoded.
    pub undecodable: u64,
    /// A problem that the actor reports itself.
    pub(crate) trouble: Option<String>,
}

/// Statistics of one kind of event.
#[derive(Debug, Default, Clone, Copy)]
pub struct Handled {
    /// Number of events.
    pub count: u64,
    /// Time in the handler.
    pub total: Duration,
    /// Time in the mailbox.
    pub waited: Duration,
    /// The longest time in the handler.
    pub slowest: Duration,
}

/// The event whose handling took longest.
#[derive(Debug, Clone)]
pub struct Slowest {
    /// The event's name.
    pub name: Cow<'static, str>,
    /// Its sender.
    pub from: Option<Pid>,
    /// Time in the handler.
    pub took: Duration,
    /// The end of the handler.
    pub ended: Instant,
}

/// A timer or a call that has not ended.
#[derive(Debug, Clone, Copy)]
pub struct Pending {
    /// Its name.
    pub name: &'static str,
    /// Its start.
    pub since: Instant,
    /// Time until a timer fires. `None` for a call.
    pub delay: Option<Duration>,
    /// Whether it is a call that should end soon, unlike one that watches for a change.
    pub is_work: bool,
}

impl Activity {
    /// Notes that the actor begins to handle an event.
    pub(crate) fn begin(&mut self, event: &Waiting, own: &Pid, now: Instant) {
        self.sender = match (event.kind, &event.from, event.party) {
            (Kind::Message, Some(from), _) => {
                let place = match from.address == own.address {
                    true => Place::Here,
                    false => Place::Node(from.address),
                };
                Some(self.senders.count("", from.id.as_str(), place))
            }
            (_, _, Some(party)) => Some(self.senders.count("", party, Place::Outside)),
            _ => None,
        };
        self.current = Some((event.clone(), now));
    }

    /// Notes that the actor begins to flush.
    pub(crate) fn begin_flush(&mut self, now: Instant) {
        let flush = Waiting {
            kind: Kind::Flush,
            name: Cow::Borrowed("flush"),
            from: None,
            party: None,
            bytes: 0,
            since: now,
            mark: None,
        };
        self.current = Some((flush, now));
    }

    /// Notes that the event or the flush has ended.
    pub(crate) fn end(&mut self, now: Instant) {
        let sender = self.sender.take();
        let Some((event, started)) = self.current.take() else {
            return;
        };
        let took = now - started;
        if self.slowest.as_ref().is_none_or(|it| took > it.took) {
            self.slowest = Some(Slowest {
                name: event.name.clone(),
                from: event.from,
                took,
                ended: now,
            });
        }
        if let Some(bit) = sender.map(|position| 1 << position) {
            match self.senders_by_name.get_mut(&*event.name) {
                Some(bits) => *bits |= bit,
                None => _ = self.senders_by_name.insert(event.name.clone(), bit),
            }
        }
        let handled = self.handled.entry((event.kind, event.name)).or_default();
        handled.count += 1;
        handled.total += took;
        handled.waited += started - event.since;
        handled.slowest = handled.slowest.max(took);
    }
}
