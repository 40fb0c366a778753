//! The means by which an actor guides traces.

use std::net::SocketAddr;
use std::time::Duration;

use crate::actors::actor::Actor;
use crate::actors::context::Context;
use crate::actors::hooks::mark::{self, Causes, Mark};
use crate::actors::hooks::recorder::Notes;
use crate::actors::node::Node;
use crate::actors::records::waiting::Kind;
use runtime_core::Pid;
use serde::{Deserialize, Serialize};

use super::collector;
use super::event::{Arrival, HANDLED, TraceEvent, trace_id};
use super::tracer::Tracer;

/// Maximum number of events in a [`TracePart`].
const MAX_PART_EVENTS: usize = 256;

/// A position in a trace, with the events that a guest has recorded up to it. Any protocol can carry it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TracePart {
    /// The position, in the form of the header `traceparent`.
    traceparent: String,
    events: Vec<TraceEvent>,
}

impl TracePart {
    fn at(mark: Mark) -> Self {
        Self {
            traceparent: mark.to_string(),
            events: Vec::new(),
        }
    }

    fn mark(&self) -> Option<Mark> {
        Mark::parse(&self.traceparent)
    }
}

/// An actor's view of traces, from [`Context::trace`](crate::Context::trace).
///
/// Traces follow messages, calls and timers by themselves. An actor can add what only it knows:
///
/// - A *topic*, such as `launch`, is something that users can ask to see once. While a recording searches for it,
///   the actor [proposes](Self::propose) events that may lead to one, says when it has [found](Self::found) one, and
///   when that has [finished](Self::finish).
/// - A *party* takes part without recording anything, like an HTTP client. The trace [leaves](Self::leave) for it
///   with a key, and is [resumed](Self::resume) when it responds. The time between is shown as the party's.
/// - A *guest* is a party that records, but has no connection between nodes, like an executor. It
///   [joins](Self::join) with an [invitation](Self::invite), and its [reply](Self::reply) brings its events along.
///
/// While nothing is traced, no method takes a lock or calls its closure.
pub struct Trace<'a> {
    node: &'a Node,
    tracer: &'a Tracer,
    me: &'a Pid,
    notes: &'a mut Option<Box<Notes>>,
}

impl<A: Actor> Context<'_, A> {
    /// Returns the means to guide traces. They never change what the actor does.
    pub fn trace(&mut self) -> Trace<'_> {
        let core = &mut *self.core;
        Trace {
            node: &core.node,
            tracer: &core.node.attached().tracer,
            me: &core.mailbox.pid,
            notes: &mut core.notes,
        }
    }
}

impl Trace<'_> {
    /// Lets users search for a topic. The page of the actors gets a button for it.
    pub fn offer(&self, topic: &'static str) {
        self.tracer.offer(topic);
    }

    /// Follows the traces that arrive from this node, in place of any other, and sends it their events.
    pub fn report_to(&self, node: SocketAddr) {
        self.tracer.set_upstream(node);
    }

    /// Returns whether the present event belongs to a trace.
    pub fn is_active(&self) -> bool {
        mark::current().is_some()
    }

    /// Returns whether a recording searches for this topic.
    pub fn searches(&self, topic: &str) -> bool {
        self.tracer.searches(topic)
    }

    /// Begins a trace with the present event if a recording searches for this topic, unless the event belongs to
    /// a trace that has not been found yet.
    pub fn propose(&mut self, topic: &str) {
        let tracer = self.tracer;
        let is_taken = |here: Mark| tracer.subject(here.trace).is_some();
        if tracer.searches(topic) && mark::current().is_none_or(is_taken) {
            self.continue_from(tracer.new_trace());
        }
    }

    /// Ends the search for this topic with the present event, if the search wants this title.
    pub fn found(&mut self, topic: &str, title: impl FnOnce() -> String) {
        self.propose(topic);
        if let Some(here) = mark::current().filter(|_| self.searches(topic)) {
            self.tracer.found(topic, title(), here);
        }
    }

    /// Records the message `name` to a party. The trace ends with it if it was found with this title.
    pub fn finish(&self, party: &'static str, name: &str, title: impl FnOnce() -> String) {
        if let Some(here) = self.depart(party, name) {
            self.tracer.finish(title(), here);
        }
    }

    /// Notes that a party is going to respond to the present event with this key.
    pub fn await_key(&self, key: impl FnOnce() -> String) {
        if let Some(here) = mark::current() {
            self.tracer.remember(key(), here);
        }
    }

    /// Records the message `name` to a party, which is going to respond with one of the keys.
    pub fn leave<K>(&self, party: &'static str, name: &str, keys: impl FnOnce() -> K)
    where
        K: IntoIterator<Item = String>,
    {
        if let Some(here) = self.depart(party, name) {
            for key in keys() {
                self.tracer.remember(key, here);
            }
        }
    }

    /// Moves the present event into the trace that has left with this key. A further response follows this one.
    pub fn resume(&mut self, party: &'static str, key: impl FnOnce() -> String) {
        let tracer = self.tracer;
        if let Some((key, cause)) = tracer.recall(key) {
            tracer.remember(key, self.continue_from(cause));
            self.notes.get_or_insert_default().party = Some(party);
        }
    }

    /// Returns the position at which the trace has [left](Self::leave) with this key, for a guest.
    pub fn invite(&self, key: impl FnOnce() -> String) -> Option<TracePart> {
        self.tracer.recall(key).map(|(_, mark)| TracePart::at(mark))
    }

    /// Moves the present event into the trace of an invitation. This node records it until [`quit`](Self::quit).
    pub fn join(&mut self, invitation: &TracePart) {
        if let Some(cause) = invitation.mark() {
            self.tracer.join(cause, self.node.address());
            self.continue_from(cause);
        }
    }

    /// Records the message `name` from a guest to the party that has invited it. Returns `None` outside of a trace.
    pub fn reply(&self, party: &'static str, name: &str) -> Option<TracePart> {
        self.depart(party, name).map(TracePart::at)
    }

    /// Moves the events that were recorded since the previous reply into this one. An event is recorded when its handler
    /// has ended, so call this in a later one. Returns `None` if there are more than 256.
    pub fn complete(&self, reply: TracePart) -> Option<TracePart> {
        let events = self.tracer.take_events(reply.mark()?.trace);
        (events.len() <= MAX_PART_EVENTS).then_some(TracePart { events, ..reply })
    }

    /// Stops recording the trace of an invitation.
    pub fn quit(&self, invitation: &TracePart) {
        if let Some(mark) = invitation.mark() {
            self.tracer.quit(mark.trace);
        }
    }

    /// Like [`resume`](Self::resume), after a guest's reply. Its events count as those of this node. Returns false, and
    /// does nothing, unless the reply belongs to the trace of the key.
    pub fn resume_after(&mut self, reply: TracePart, key: impl FnOnce() -> String) -> bool {
        let (node, tracer) = (self.node, self.tracer);
        let (Some(cause), Some((key, left))) = (reply.mark(), tracer.recall(key)) else {
            return false;
        };
        if cause.trace != left.trace || reply.events.len() > MAX_PART_EVENTS {
            return false;
        }
        for mut event in reply.events {
            (event.trace, event.node) = (trace_id(cause.trace), node.address());
            collector::record(node, tracer, cause.trace, event);
        }
        tracer.remember(key, self.continue_from(cause));
        true
    }

    /// Adds a word to the name of the present event, such as the state that a message reports.
    pub fn detail(&mut self, detail: &'static str) {
        if self.is_active() {
            self.notes.get_or_insert_default().detail = Some(detail);
        }
    }

    /// Names the next part of the time of the call whose result is the present event.
    pub fn step(&mut self, name: &str, took: Duration) {
        if self.is_active() {
            let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
            let steps = &mut self.notes.get_or_insert_default().steps;
            steps.push((name.to_owned(), micros));
        }
    }

    /// Records that a batch of effects has waited until now for the work `name`.
    pub fn waited(&self, causes: &mut Causes, name: &str) {
        let (node, me) = (self.node, self.me);
        for cause in causes.marks_mut() {
            let here = self.tracer.below(*cause);
            let record = TraceEvent {
                kind: Kind::Result.as_str().to_owned(),
                from: None,
                outcome: HANDLED.to_owned(),
                arrival: Arrival::Result,
                ..collector::departure(node, Some(*cause), here, me, me.id.as_str(), name)
            };
            collector::record(node, self.tracer, here.trace, record);
            *cause = here;
        }
    }

    /// Gives the present event another cause. Returns its new mark.
    fn continue_from(&mut self, cause: Mark) -> Mark {
        let here = self.tracer.below(cause);
        mark::replace(here);
        self.notes.get_or_insert_default().cause = Some(cause);
        here
    }

    /// Records a message to a party. Returns its mark.
    fn depart(&self, party: &str, name: &str) -> Option<Mark> {
        let cause = mark::current()?;
        let here = self.tracer.below(cause);
        let record = collector::departure(self.node, Some(cause), here, self.me, party, name);
        collector::record(self.node, self.tracer, here.trace, record);
        Some(here)
    }
}
