//! The state of a node's traces: which begin, which are followed, and their events.

use std::collections::{BTreeSet, VecDeque};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::actors::hooks::mark::{self, Mark, Sampler};
use crate::machine::sync::lock;
use indexmap::IndexMap;
use runtime_core::Pid;
use tokio::time::Instant;

use super::event::{self, Subject, TraceEvent, event_id, trace_id};
use crate::actors::filter::Pattern;
use crate::machine::metrics::{Counter, Metrics};
use crate::observe::inspect::{TraceList, TraceSummary};

/// Maximum number of events that a node keeps. The oldest are dropped.
pub(crate) const MAX_EVENTS: usize = 10_000;
/// Maximum duration of a recording, and of a trace that is followed.
pub(crate) const MAX_DURATION: Duration = Duration::from_secs(60 * 60);
/// The name of the actor that takes the records of other nodes. Messages to it begin no trace.
pub(super) const COLLECTOR: &str = "trace-collector";
/// Maximum number of followed traces. The oldest are dropped.
const MAX_FOLLOWED: usize = 256;
/// Maximum number of keys by which traces can be resumed. The oldest are dropped.
const MAX_KEYS: usize = 1024;
/// Maximum number of traces in a list.
const MAX_LISTED: usize = 50;
/// Time for which a finished trace is still followed, so that the last records of other nodes can arrive.
const FINISH_GRACE: Duration = Duration::from_secs(2);

/// The first four bytes of a trace that other nodes follow without a recording of their own.
const SHARED_PREFIX: u128 = 0x5348_4152;
/// Time for which a node follows such a trace. A periodic timer could prolong it for ever.
const SHARED_DURATION: Duration = Duration::from_secs(60);

/// The events with which a recording begins traces.
#[derive(Debug)]
pub(crate) enum Beginning {
    /// Messages and requests that match.
    Messages(Pattern),
    /// The next message with this name. If `is_shared`, the nodes that it reaches report their events.
    OneMessage { name: String, is_shared: bool },
    /// Those that actors propose for a topic, until one is found whose title contains `about`.
    Topic { topic: String, about: String },
}

/// A trace that is recorded even while no traces begin.
struct Followed {
    until: Instant,
    /// `None` for a trace of another node.
    subject: Option<Subject>,
    /// The node from which a shared trace has come, and which gets its events.
    source: Option<SocketAddr>,
}

#[derive(Default)]
struct State {
    /// The present recording and its end.
    recording: Option<(Beginning, Instant)>,
    recordings: u64,
    topics: BTreeSet<&'static str>,
    followed: IndexMap<u128, Followed>,
    /// The marks at which traces have left for other parties.
    keys: IndexMap<String, Mark>,
    /// The node whose traces this one follows, and to which it reports their events.
    upstream: Option<SocketAddr>,
    events: VecDeque<TraceEvent>,
}

impl State {
    fn beginning(&self) -> Option<&Beginning> {
        let (beginning, until) = self.recording.as_ref()?;
        (Instant::now() < *until).then_some(beginning)
    }

    fn is_live(&self, trace: u128) -> bool {
        match self.followed.get(&trace) {
            Some(followed) => Instant::now() < followed.until,
            None => self.beginning().is_some(),
        }
    }

    /// Returns the text that the title must contain, while the recording searches for this topic.
    fn search(&self, wanted: &str) -> Option<&str> {
        match self.beginning()? {
            Beginning::Topic { topic, about } if topic == wanted => Some(about),
            _ => None,
        }
    }

    fn follow(&mut self, trace: u128, subject: Option<Subject>, source: Option<SocketAddr>) {
        if self.followed.len() >= MAX_FOLLOWED {
            self.followed.shift_remove_index(0);
        }
        let duration = if is_shared(trace) {
            SHARED_DURATION
        } else {
            MAX_DURATION
        };
        let until = Instant::now() + duration;
        self.followed.insert(
            trace,
            Followed {
                until,
                subject,
                source,
            },
        );
    }
}

/// Returns whether a trace asks the nodes that it reaches for their events.
pub(super) fn is_shared(trace: u128) -> bool {
    trace >> 96 == SHARED_PREFIX
}

/// The traces of one node. While nothing is traced, its callers read a flag and take no lock.
pub(crate) struct Tracer {
    /// False if there is no recording.
    may_begin: Arc<AtomicBool>,
    /// False if there are no keys.
    may_resume: AtomicBool,
    /// Whether the node has a guard. Not everybody may then see its traces, so it follows no shared ones.
    is_guarded: Arc<AtomicBool>,
    /// Random part of the ids of traces and events.
    seed: AtomicU64,
    next: AtomicU64,
    state: Mutex<State>,
    recorded: Counter,
    forgotten: Counter,
}

impl Tracer {
    pub(crate) fn new(is_guarded: Arc<AtomicBool>, metrics: &Metrics) -> Arc<Self> {
        Arc::new(Self {
            may_begin: Arc::default(),
            may_resume: AtomicBool::new(false),
            is_guarded,
            seed: AtomicU64::new(0),
            next: AtomicU64::new(0),
            state: Mutex::default(),
            recorded: metrics.counter("runtime/trace_events"),
            forgotten: metrics.counter("runtime/trace_events_forgotten"),
        })
    }

    /// Returns whether a recording begins traces.
    pub(crate) fn is_on(&self) -> bool {
        if !self.may_begin.load(Ordering::Relaxed) {
            return false;
        }
        let state = lock(&self.state);
        let is_on = state.beginning().is_some();
        self.may_begin.store(is_on, Ordering::Relaxed);
        is_on
    }

    /// Starts a recording in place of the present one. Returns its number.
    pub(crate) fn start(&self, beginning: Beginning, duration: Duration, seed: u64) -> u64 {
        let mut state = lock(&self.state);
        self.seed.store(seed, Ordering::Relaxed);
        state.recording = Some((beginning, Instant::now() + duration.min(MAX_DURATION)));
        state.recordings += 1;
        self.may_begin.store(true, Ordering::Relaxed);
        state.recordings
    }

    /// Stops the recording and all followed traces. Their events can still be read.
    pub(crate) fn stop(&self) {
        let (mut state, now) = (lock(&self.state), Instant::now());
        state.recording = None;
        state.followed.values_mut().for_each(|it| it.until = now);
    }

    /// Drops all events.
    pub(crate) fn clear(&self) {
        lock(&self.state).events.clear();
    }

    pub(crate) fn offer(&self, topic: &'static str) {
        lock(&self.state).topics.insert(topic);
    }

    pub(crate) fn set_upstream(&self, node: SocketAddr) {
        lock(&self.state).upstream = Some(node);
    }

    /// Returns the mark at the beginning of a new trace.
    pub(crate) fn new_trace(&self) -> Mark {
        let seed = u128::from(self.seed.load(Ordering::Relaxed));
        Mark {
            trace: seed << 64 | u128::from(self.next.fetch_add(1, Ordering::Relaxed)),
            event: 0,
        }
    }

    /// Returns the mark of whatever the event that carries `mark` causes.
    pub(crate) fn below(&self, mark: Mark) -> Mark {
        let next = self.next.fetch_add(1, Ordering::Relaxed);
        Mark {
            trace: mark.trace,
            event: (self.seed.load(Ordering::Relaxed) ^ next).max(1),
        }
    }

    /// Returns whether a recording searches for this topic.
    pub(crate) fn searches(&self, topic: &str) -> bool {
        self.is_on() && lock(&self.state).search(topic).is_some()
    }

    /// Ends the search for a topic if it wants this title, and follows the trace of `here`.
    pub(crate) fn found(&self, topic: &str, mut title: String, here: Mark) {
        let mut state = lock(&self.state);
        if state.search(topic).is_some_and(|it| title.contains(it)) {
            event::clip(&mut title);
            let subject = Subject {
                title,
                recording: state.recordings,
                found: event_id(here.event),
                last: None,
            };
            state.recording = None;
            state.follow(here.trace, Some(subject), None);
        }
    }

    /// Ends a trace that was found with this title, unless it has ended before.
    pub(crate) fn finish(&self, mut title: String, here: Mark) {
        event::clip(&mut title);
        let mut state = lock(&self.state);
        if let Some(Followed {
            until,
            subject: Some(subject),
            ..
        }) = state.followed.get_mut(&here.trace)
            && subject.last.is_none()
            && subject.title == title
        {
            subject.last = Some(event_id(here.event));
            *until = Instant::now() + FINISH_GRACE;
        }
    }

    /// Returns the subject of a trace that was found.
    pub(crate) fn subject(&self, trace: u128) -> Option<Subject> {
        lock(&self.state).followed.get(&trace)?.subject.clone()
    }

    /// Follows the trace of another node, from this position on.
    pub(crate) fn join(&self, cause: Mark, own: SocketAddr) {
        lock(&self.state).follow(cause.trace, None, None);
        self.seed_for(cause.trace, own);
    }

    /// Makes the ids of events differ from those of the trace's other nodes.
    fn seed_for(&self, trace: u128, own: SocketAddr) {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        self.seed
            .store(hasher.hash_one((trace, own)), Ordering::Relaxed);
    }

    /// Removes the events of a trace, and returns them.
    pub(crate) fn take_events(&self, trace: u128) -> Vec<TraceEvent> {
        let (id, mut state) = (trace_id(trace), lock(&self.state));
        let events = std::mem::take(&mut state.events).into_iter();
        let (taken, kept): (Vec<_>, Vec<_>) = events.partition(|it| it.trace == id);
        state.events = kept.into();
        taken
    }

    /// Stops following a trace, and forgets its events.
    pub(crate) fn quit(&self, trace: u128) {
        lock(&self.state).followed.shift_remove(&trace);
        self.take_events(trace);
    }

    /// Notes the mark at which the trace of a key goes on.
    pub(crate) fn remember(&self, key: String, mark: Mark) {
        let mut state = lock(&self.state);
        if state.keys.len() >= MAX_KEYS {
            state.keys.shift_remove_index(0);
        }
        state.keys.insert(key, mark);
        self.may_resume.store(true, Ordering::Relaxed);
    }

    /// Returns a key and its mark, if its trace is still recorded.
    pub(crate) fn recall(&self, key: impl FnOnce() -> String) -> Option<(String, Mark)> {
        if !self.may_resume.load(Ordering::Relaxed) {
            return None;
        }
        let (key, mut state) = (key(), lock(&self.state));
        while (state.keys.last()).is_some_and(|(_, mark)| !state.is_live(mark.trace)) {
            state.keys.pop();
        }
        self.may_resume
            .store(!state.keys.is_empty(), Ordering::Relaxed);
        let mark = *state.keys.get(&key)?;
        state.is_live(mark.trace).then_some((key, mark))
    }

    /// Keeps an event if its trace is recorded. Returns the node to report it to, with a copy.
    pub(crate) fn record(
        &self,
        trace: u128,
        mut event: TraceEvent,
    ) -> Option<(SocketAddr, TraceEvent)> {
        event.clip();
        let mut state = lock(&self.state);
        if !state.is_live(trace) {
            return None;
        }
        self.recorded.increment();
        if state.events.len() >= MAX_EVENTS {
            state.events.pop_front();
            self.forgotten.increment();
        }
        let foreign = (state.followed.get(&trace)).filter(|followed| followed.subject.is_none());
        let report = foreign.and_then(|followed| followed.source.or(state.upstream));
        let report = report.map(|node| (node, event.clone()));
        state.events.push_back(event);
        report
    }

    /// Returns the recorded events of one trace or of all, the oldest first.
    pub(crate) fn events(&self, trace: Option<&str>) -> Vec<TraceEvent> {
        let state = lock(&self.state);
        let is_wanted = |event: &&TraceEvent| trace.is_none_or(|trace| event.trace == trace);
        state.events.iter().filter(is_wanted).cloned().collect()
    }

    /// Lists the traces that have events.
    pub(crate) fn list(&self) -> TraceList {
        let state = lock(&self.state);
        let mut by_id = IndexMap::<&str, (&TraceEvent, usize)>::new();
        for event in &state.events {
            by_id.entry(&event.trace).or_insert((event, 0)).1 += 1;
        }
        let summary =
            |(first, events): (&TraceEvent, usize), subject: Option<&Subject>| TraceSummary {
                trace: first.trace.clone(),
                title: subject.map_or(&first.name, |it| &it.title).clone(),
                recording: subject.map(|it| it.recording),
                at_us: first.at_us,
                events,
            };
        let mut traces = Vec::new();
        for (trace, followed) in state.followed.iter().rev() {
            if let Some(subject) = &followed.subject
                && let Some(entry) = by_id.shift_remove(trace_id(*trace).as_str())
            {
                traces.push(summary(entry, Some(subject)));
            }
        }
        let others = by_id.into_values().rev().take(MAX_LISTED);
        traces.extend(others.map(|entry| summary(entry, None)));
        traces.truncate(MAX_LISTED);
        TraceList {
            topics: state.topics.iter().map(ToString::to_string).collect(),
            recording: state.recordings,
            is_on: state.beginning().is_some(),
            traces,
        }
    }
}

impl Sampler for Tracer {
    fn may_begin(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.may_begin)
    }

    fn mark(&self, may_begin: bool, name: &str, from: Option<&Pid>, to: &Pid) -> Option<Mark> {
        if let Some(cause) = mark::current() {
            let mut state = lock(&self.state);
            let sender = from.map(|from| from.address);
            let is_from_upstream = sender.is_some() && sender == state.upstream;
            let is_open = is_shared(cause.trace) && !self.is_guarded.load(Ordering::Relaxed);
            let source = sender.filter(|sender| is_open && *sender != to.address);
            if (is_from_upstream || source.is_some()) && !state.followed.contains_key(&cause.trace)
            {
                state.follow(cause.trace, None, source);
                self.seed_for(cause.trace, to.address);
            }
            if state.is_live(cause.trace) {
                return Some(cause);
            }
        }
        if !may_begin || !self.is_on() || to.id.as_str() == COLLECTOR {
            return None;
        }
        let (from, to) = (from.map(|pid| pid.id.as_str()), to.id.as_str());
        let mut state = lock(&self.state);
        match state.beginning()? {
            Beginning::Messages(pattern) if pattern.matches(name, from, to) => {
                Some(self.new_trace())
            }
            Beginning::OneMessage {
                name: wanted,
                is_shared,
            } if wanted == name => {
                let mut mark = self.new_trace();
                if *is_shared {
                    mark.trace = SHARED_PREFIX << 96 | mark.trace << 32 >> 32;
                }
                let subject = Subject {
                    title: wanted.clone(),
                    recording: state.recordings,
                    found: event_id(mark.event),
                    last: None,
                };
                state.recording = None;
                state.follow(mark.trace, Some(subject), None);
                Some(mark)
            }
            _ => None,
        }
    }
}
