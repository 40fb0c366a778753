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
use super::tracer::{COLLECTOR, Tracer, is_shared};

/// A record of the sending node.
#[derive(Serialize, Deserialize)]
struct Report(TraceEvent);

runtime_core::message!(Report = "runtime.TraceReport");

/// The name of the message by which a node reports to the one that records a trace.
pub const TRACE_REPORT: &str = <Report as runtime_core::Message>::NAME;

/// The actor that takes the records of other nodes. It exists from a node's first recording or shared trace on.
struct Collector(Arc<Tracer>);

impl Actor for Collector {
    const KIND: &'static str = COLLECTOR;

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("An event of a trace on another node.", Self::collect);
    }
}

impl Collector {
    fn collect(&mut self, from: &Pid, Report(mut event): Report, context: &mut Context<'_, Self>) {
        let Ok(trace) = u128::from_str_radix(&event.trace, 16) else {
            return;
        };
        // The events of a shared trace return by the way on which it has spread, so that no node needs a port.
        if is_shared(trace) {
            record(context.node(), &self.0, trace, event);
        } else {
            event.node = from.address;
            self.0.record(trace, event);
        }
    }
}

/// Spawns the collector, unless it exists.
pub(super) fn spawn(node: &Node, tracer: &Arc<Tracer>) {
    if node.find(COLLECTOR).is_none() {
        // Another thread may have been quicker.
        let _ = node.spawn(COLLECTOR, Collector(Arc::clone(tracer)), Placement::Here);
    }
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
    if let Some((origin, event)) = tracer.record(trace, event)
        && origin != node.address()
    {
        let (from, to) = (node.pid(COLLECTOR), Pid::new(COLLECTOR, origin));
        mark::within(None, || node.send(&from, &to, Report(event)));
    }
}
