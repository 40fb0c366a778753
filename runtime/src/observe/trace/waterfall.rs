//! The events of a trace, laid out in time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};

use super::event::{Arrival, HANDLED, SENT, Subject, TraceEvent};

/// The largest time that a record may name, in microseconds. Sums of such times don't overflow.
const MAX_TIME_US: u64 = 1 << 53;

/// A trace as rows of spans. Times are microseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Waterfall {
    /// The trace's id.
    pub trace: String,
    /// The thing that it follows, or the name of its first event.
    pub title: String,
    /// The start of the first row, since 1970.
    pub start_us: i64,
    /// The length of the critical path: the chain of causes that leads to the last event.
    pub took_us: i64,
    /// False while a trace with a topic has not finished, or lacks events on its critical path.
    pub is_complete: bool,
    /// The events, by the time of their handlers.
    pub rows: Vec<Row>,
    /// The parts of the critical path, the longest first. Their sum is `took_us`.
    pub shares: Vec<Share>,
    /// The time by which the clocks of other nodes are ahead. It was subtracted from their events.
    pub clocks_ahead_us: BTreeMap<SocketAddr, i64>,
}

/// An event, with the time that led up to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Row {
    /// The position of the row that caused this one.
    pub parent: Option<usize>,
    /// The node that recorded it.
    pub node: SocketAddr,
    /// The actor that handled or sent it.
    pub actor: String,
    /// The event's name, with the receiver of a sent message or the reason why it was dropped.
    pub name: String,
    /// Whether it is on the critical path.
    pub is_critical: bool,
    /// At least one span. Each begins where the one before it ends.
    pub spans: Vec<Span>,
}

/// A stretch of time that one actor or party accounts for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Span {
    /// The actor or the party. A message between nodes counts for its receiver.
    pub owner: String,
    /// The use of the time, in a few words.
    pub activity: String,
    /// The kind of that use.
    pub phase: Phase,
    /// The start, after that of the waterfall.
    pub start_us: i64,
    /// The length.
    pub took_us: i64,
}

/// The kind of a span.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// An actor's code runs.
    Handler,
    /// The event waits in a mailbox.
    Mailbox,
    /// The message is on its way between nodes, or the receiving node has not read it yet.
    Network,
    /// An actor waits for a call.
    Call,
    /// An actor waits for a timer.
    Timer,
    /// A party that records nothing is at work.
    Party,
}

/// The time on the critical path of all spans with one owner and activity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Share {
    /// The actor or the party. A message between nodes counts for its receiver.
    pub owner: String,
    /// The use of the time.
    pub activity: String,
    /// The kind of that use.
    pub phase: Phase,
    /// The sum.
    pub took_us: i64,
}

/// An event with its cause, and its times by the clock of the node that makes the waterfall.
struct Timed<'a> {
    event: &'a TraceEvent,
    parent: Option<usize>,
    queued: i64,
    start: i64,
    end: i64,
}

impl Waterfall {
    /// Lays out the events of one trace. With a subject, only those that led to it or followed from it until it was
    /// finished. Returns `None` if there are none.
    pub(crate) fn new(
        events: &[TraceEvent],
        subject: Option<&Subject>,
        own: SocketAddr,
    ) -> Option<Self> {
        let mut all = timed(events);
        let clocks_ahead_us = correct_clocks(&mut all, own);
        let position = |id: &String| events.iter().position(|it| it.event == *id);
        let found = subject.and_then(|it| position(&it.found));
        let finished = subject.and_then(|it| position(it.last.as_ref()?));
        let mut shown = related(&all, found);
        let latest = shown.iter().filter_map(|&at| Some((all.get(at)?.end, at)));
        let last = finished.or(latest.max().map(|(_, at)| at))?;
        let path = ancestors(&all, last);
        let (first, end) = (all.get(*path.last()?)?, all.get(last)?.end);

        let mut is_critical = vec![false; all.len()];
        for &at in &path {
            *is_critical.get_mut(at)? = true;
        }
        shown.retain(|&at| is_critical.get(at) == Some(&false));
        shown.retain(|&at| all.get(at).is_some_and(|it| it.start <= end));
        shown.splice(0..0, path.iter().rev().copied());
        sort_by_start(&mut shown, &all);
        let start_us = (shown.iter().filter_map(|&at| all.get(at)))
            .map(|it| it.queued)
            .min()?;
        let row_of: HashMap<_, _> = shown.iter().copied().zip(0_usize..).collect();
        let row = |&at: &usize| {
            let timed = all.get(at)?;
            let parent = timed.parent.and_then(|at| all.get(at));
            Some(Row {
                parent: timed.parent.and_then(|at| row_of.get(&at).copied()),
                node: timed.event.node,
                actor: actor(timed.event).to_owned(),
                name: label(timed.event),
                is_critical: *is_critical.get(at)?,
                spans: spans(timed, parent, start_us),
            })
        };
        let rows: Vec<_> = shown.iter().filter_map(row).collect();
        let shares = shares(path.iter().filter_map(|at| rows.get(*row_of.get(at)?)));
        let is_unbroken = found.is_some_and(|found| path.contains(&found));
        Some(Self {
            trace: first.event.trace.clone(),
            title: subject.map_or_else(|| label(first.event), |it| it.title.clone()),
            start_us,
            took_us: shares.iter().map(|it| it.took_us).sum(),
            is_complete: subject.is_none() || (finished.is_some() && is_unbroken),
            rows,
            shares,
            clocks_ahead_us,
        })
    }
}

fn micros(time: u64) -> i64 {
    i64::try_from(time.min(MAX_TIME_US)).unwrap_or_default()
}

fn timed(events: &[TraceEvent]) -> Vec<Timed<'_>> {
    let ids = events.iter().map(|it| it.event.as_str());
    let positions: HashMap<_, _> = ids.zip(0_usize..).collect();
    let timed = events.iter().map(|event| {
        let end = micros(event.at_us);
        let start = end - micros(event.took_us as u64);
        Timed {
            event,
            parent: (event.parent.as_deref()).and_then(|id| positions.get(id).copied()),
            queued: start - micros(event.waited_us as u64),
            start,
            end,
        }
    });
    timed.collect()
}

/// Shifts the events of each node on which a message seems to arrive before it was sent. Assumes, as NTP does, that
/// the quickest messages of both directions took equally long. Returns the time by which those clocks are ahead.
fn correct_clocks(all: &mut [Timed<'_>], own: SocketAddr) -> BTreeMap<SocketAddr, i64> {
    let mut quickest = BTreeMap::<SocketAddr, (Option<i64>, Option<i64>)>::new();
    for child in &*all {
        let Some(parent) = child.parent.and_then(|at| all.get(at)) else {
            continue;
        };
        let known = match (parent.event.node, child.event.node) {
            (from, to) if from == to => continue,
            (from, to) if from == own => &mut quickest.entry(to).or_default().0,
            (from, to) if to == own => &mut quickest.entry(from).or_default().1,
            _ => continue,
        };
        let delay = child.queued - parent.end;
        *known = Some(known.map_or(delay, |known| known.min(delay)));
    }
    let ahead = quickest
        .into_iter()
        .filter_map(|(node, delays)| match delays {
            (Some(there), Some(back)) if there < 0 || back < 0 => Some((node, (there - back) / 2)),
            (Some(there), None) if there < 0 => Some((node, there)),
            (None, Some(back)) if back < 0 => Some((node, -back)),
            _ => None,
        });
    let ahead: BTreeMap<_, _> = ahead.collect();
    for timed in all {
        let shift = ahead.get(&timed.event.node).copied().unwrap_or(0);
        timed.queued -= shift;
        timed.start -= shift;
        timed.end -= shift;
    }
    ahead
}

/// Returns an event and its causes, the first cause last. Records of other nodes may form a loop, which ends the list.
fn ancestors(all: &[Timed<'_>], of: usize) -> Vec<usize> {
    let mut chain = indexmap::IndexSet::new();
    let mut next = Some(of);
    while let Some(at) = next.filter(|&at| chain.insert(at)) {
        next = all.get(at).and_then(|it| it.parent);
    }
    chain.into_iter().collect()
}

/// Returns an event and all that followed from it, or all events.
fn related(all: &[Timed<'_>], to: Option<usize>) -> Vec<usize> {
    let Some(root) = to else {
        return (0..all.len()).collect();
    };
    let mut children = HashMap::<usize, Vec<usize>>::new();
    for (at, timed) in all.iter().enumerate().filter(|(at, _)| *at != root) {
        if let Some(parent) = timed.parent {
            children.entry(parent).or_default().push(at);
        }
    }
    let (mut found, mut next) = (vec![root], 0);
    while let Some(&at) = found.get(next) {
        found.extend(children.remove(&at).unwrap_or_default());
        next += 1;
    }
    found
}

/// Sorts events by their start, but none before a cause that it follows in the list. An event gets its time when it is
/// recorded, so a thread that was interrupted makes a cause look later than its effects.
fn sort_by_start(shown: &mut [usize], all: &[Timed<'_>]) {
    let mut starts = HashMap::<usize, i64>::new();
    for (at, timed) in shown.iter().filter_map(|&at| Some((at, all.get(at)?))) {
        let cause = timed.parent.and_then(|parent| starts.get(&parent));
        starts.insert(at, cause.map_or(timed.start, |&it| it.max(timed.start)));
    }
    shown.sort_by_key(|at| starts.get(at));
}

/// Returns the name in a pid.
fn name_in(pid: &str) -> &str {
    pid.rsplit_once('@').map_or(pid, |(name, _)| name)
}

/// Returns the actor that handled or sent an event.
fn actor(event: &TraceEvent) -> &str {
    match &event.from {
        Some(from) if event.outcome == SENT => name_in(from),
        _ => &event.actor,
    }
}

/// Returns the name of an event without the package of its message.
fn short_name(event: &TraceEvent) -> &str {
    match event.kind.as_str() {
        "MESSAGE" => event.name.rsplit('.').next().unwrap_or_default(),
        _ => &event.name,
    }
}

fn label(event: &TraceEvent) -> String {
    let name = short_name(event);
    match (event.outcome.as_str(), &event.arrival) {
        (HANDLED, Arrival::Party(party)) => format!("{name} ← {party}"),
        (HANDLED, _) => name.to_owned(),
        (SENT, _) => format!("{name} → {}", name_in(&event.actor)),
        (reason, _) => format!("{name}, dropped: {reason}"),
    }
}

/// Divides the time from the end of an event's parent to its own end.
fn spans(timed: &Timed<'_>, parent: Option<&Timed<'_>>, zero: i64) -> Vec<Span> {
    let (event, name) = (timed.event, short_name(timed.event));
    let own = actor(event);
    let mut from = parent.map_or(timed.queued, |it| it.end.min(timed.queued));
    let mut spans = Vec::new();
    let mut add = |owner: &str, phase, activity: String, until: i64| {
        spans.push(Span {
            owner: owner.to_owned(),
            activity,
            phase,
            start_us: from - zero,
            took_us: until - from,
        });
        from = until;
    };
    if let Some(parent) = parent {
        let mut until = parent.end.min(timed.queued);
        for (step, took) in &event.steps {
            until = (until + micros(*took)).min(timed.queued);
            add(own, Phase::Call, format!("{name}: {step}"), until);
        }
        let (owner, phase, activity) = match &event.arrival {
            Arrival::Party(party) => (party.as_str(), Phase::Party, format!("until {name}")),
            Arrival::Timer => (own, Phase::Timer, format!("timer {name}")),
            Arrival::Result => (own, Phase::Call, name.to_owned()),
            // The clocks can't tell a slow network from a receiver that has stalled.
            // A node records the events of its guests as its own.
            Arrival::Direct if parent.event.node != event.node || parent.event.outcome == SENT => {
                (own, Phase::Network, format!("{name} unread or on its way"))
            }
            Arrival::Direct => (actor(parent.event), Phase::Handler, "flush".to_owned()),
        };
        add(owner, phase, activity, timed.queued);
    }
    if event.outcome != SENT || parent.is_none() {
        add(own, Phase::Mailbox, "mailbox".to_owned(), timed.start);
        let activity = match event.arrival {
            Arrival::Result => format!("after {name}"),
            _ => format!("handling {name}"),
        };
        add(own, Phase::Handler, activity, timed.end);
    }
    let last = spans.pop();
    spans.retain(|span| span.took_us > 0);
    spans.extend(last);
    spans
}

/// Sums up the spans of a path, which begins with its last row. A handler counts only until it has caused the next
/// event.
fn shares<'a>(path: impl Iterator<Item = &'a Row>) -> Vec<Share> {
    let mut shares = IndexMap::new();
    let mut limit = i64::MAX;
    for span in path.flat_map(|row| row.spans.iter().rev()) {
        let end = limit.min(span.start_us + span.took_us);
        limit = end.min(span.start_us);
        let entry = shares.entry((&span.owner, &span.activity));
        let share = entry.or_insert_with(|| Share {
            owner: span.owner.clone(),
            activity: span.activity.clone(),
            phase: span.phase,
            took_us: 0,
        });
        share.took_us += end - limit;
    }
    let mut shares: Vec<_> = shares.into_values().filter(|it| it.took_us > 0).collect();
    shares.sort_by_key(|share| Reverse(share.took_us));
    shares
}

#[cfg(test)]
pub(super) mod tests;
