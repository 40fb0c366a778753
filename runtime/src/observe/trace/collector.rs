//! The way of records from the nodes that follow a trace to the node on which it began.

use std::sync::Arc;

use crate::actors::actor::{Actor, Declaration};
use crate::actors::context::Context;
use crate::actors::hooks::mark::{self, Mark};
use crate::actors::node::{Node, Placement};
use crate::actors::records::waiting::Kind;
use runtime_core::Pid;
use serde::{Deserialize, Serialize};

use super::event::{Arrival, SENT, TraceEvent, event_id, trace_id};
use super::tracer::{COLLECTOR, Tracer};

/// A record of the sending node.
#[derive(Serialize, Deserialize)]
struct Report(TraceEvent);

runtime_core::message!(Report = "runtime.TraceReport");

/// The name of the message by which a node reports to the one that records a trace.
pub const TRACE_REPORT: &str = <Report as runtime_core::Message>::NAME;

/// The actor that takes the records of other nodes. It exists from a node's first recording on.
struct Collector(Arc<Tracer>);

impl Actor for Collector {
    const KIND: &'static str = COLLECTOR;

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("An event of a trace on another node.", Self::collect);
    }
}

impl Collector {
    fn collect(&mut self, from: &Pid, Report(event): Report, _: &mut Context<'_, Self>) {
        if let Ok(trace) = u128::from_str_radix(&event.trace, 16) {
            let node = from.address;
            self.0.record(trace, TraceEvent { node, ..event });
        }
    }
}

/// Spawns the collector, unless it exists.
pub(super) fn spawn(node: &Node, tracer: &Arc<Tracer>) {
    let _ = node.spawn(COLLECTOR, Collector(Arc::clone(tracer)), Placement::Here);
}

/// Creates the record of a message that leaves now.
pub(super) fn departure(
    node: &Node,
    cause: Option<Mark>,
    here: Mark,
    from: &Pid,
    to: &str,
    name: &str,
) -> TraceEvent {
    let parent = cause.filter(|mark| mark.event != 0);
    let now = node.platform().wall_time();
    TraceEvent {
        trace: trace_id(here.trace),
        event: event_id(here.event),
        parent: parent.map(|mark| event_id(mark.event)),
        at_us: u64::try_from(now.as_micros()).unwrap_or(u64::MAX),
        node: node.address(),
        actor: to.to_owned(),
        kind: Kind::Message.as_str().to_owned(),
        name: name.to_owned(),
        from: Some(from.to_string()),
        waited_us: 0.0,
        took_us: 0.0,
        outcome: SENT.to_owned(),
        arrival: Arrival::Direct,
        steps: Vec::new(),
    }
}

/// Keeps a record of this node, and reports it if its trace began on another one.
pub(super) fn record(node: &Node, tracer: &Tracer, trace: u128, event: TraceEvent) {
    if let Some((origin, event)) = tracer.record(trace, event) {
        let (from, to) = (node.pid(COLLECTOR), Pid::new(COLLECTOR, origin));
        mark::within(None, || node.send(&from, &to, Report(event)));
    }
}
