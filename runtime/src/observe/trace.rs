//! Tracing messages through actors and nodes, while someone asks for it.
//!
//! A traced message carries a *mark*: its trace, and the event that caused it. Whatever an actor
//! sends, calls, or sets a timer for while it handles a marked event is marked in turn. Between
//! nodes the mark travels in the header `traceparent` (W3C Trace Context), which libprocess
//! ignores.
//!
//! This file writes the records, `tracer.rs` keeps them, and `collector.rs` takes those of other
//! nodes. `waterfall.rs` lays them out in time, and `export.rs` writes that for other tools.

mod collector;
mod event;
pub(crate) mod export;
pub(crate) mod guide;
pub(crate) mod tracer;
pub(crate) mod waterfall;

use std::sync::Arc;
use std::time::Duration;

use crate::actors::hooks::mark::Mark;
use crate::actors::hooks::recorder::{Handling, Recorder};
use crate::actors::node::Node;
use crate::actors::records::drops::Reason;
use crate::actors::records::waiting::Kind;
use rand::Rng as _;
use runtime_core::Pid;
use runtime_core::units::parse_duration;

pub use self::collector::TRACE_REPORT;
use self::event::{Arrival, HANDLED, TraceEvent};
pub use self::guide::Trace;
use self::tracer::{Beginning, MAX_DURATION, Tracer};
use crate::http::{Request, Response};

/// Default duration of a recording.
const DEFAULT_DURATION: Duration = Duration::from_secs(60);

/// Reads the time for which traces may begin.
pub(crate) fn duration(request: &Request) -> Result<Duration, Response> {
    match request.query("duration").map(parse_duration) {
        None => Ok(DEFAULT_DURATION),
        Some(Ok(duration)) if duration <= MAX_DURATION => Ok(duration),
        Some(Ok(_)) => Err(Response::text(400, "'duration' is an hour at most.\n")),
        Some(Err(error)) => Err(Response::text(400, format!("{error}\n"))),
    }
}

/// Starts a recording. Returns its number.
pub(crate) fn start(
    node: &Node,
    tracer: &Arc<Tracer>,
    beginning: Beginning,
    duration: Duration,
) -> u64 {
    collector::spawn(node, tracer);
    let seed = node.platform().rng().next_u64();
    tracer.start(beginning, duration, seed)
}

impl Recorder for Tracer {
    fn below(&self, cause: Mark) -> Mark {
        Self::below(self, cause)
    }

    fn handled(&self, node: &Node, here: Mark, handling: Handling<'_>) {
        let Handling {
            actor,
            event,
            time,
            refused,
            notes,
        } = handling;
        let from = event.from.as_ref().filter(|_| event.kind == Kind::Message);
        let name = match notes.detail {
            Some(detail) => format!("{} {detail}", event.name),
            None => event.name.to_string(),
        };
        let cause = notes.cause.or(event.mark);
        let record = TraceEvent {
            kind: event.kind.as_str().to_owned(),
            waited_us: (time.start - event.since).as_secs_f64() * 1e6,
            took_us: (time.end - time.start).as_secs_f64() * 1e6,
            outcome: refused.map_or_else(|| HANDLED.to_owned(), Reason::to_string),
            from: from.map(Pid::to_string),
            arrival: match (notes.party, event.kind) {
                (Some(party), _) => Arrival::Party(party.to_owned()),
                (None, Kind::Timer) => Arrival::Timer,
                (None, Kind::Result) => Arrival::Result,
                (None, _) => Arrival::Direct,
            },
            steps: notes.steps,
            ..collector::departure(node, cause, here, actor, actor.id.as_str(), &name)
        };
        collector::record(node, self, here.trace, record);
    }

    fn sent(&self, node: &Node, cause: Mark, from: &Pid, to: &Pid, name: &str) -> Mark {
        if tracer::is_shared(cause.trace) {
            collector::spawn(node, &node.attached().tracer);
        }
        let here = self.below(cause);
        let record = collector::departure(node, Some(cause), here, from, &to.to_string(), name);
        collector::record(node, self, here.trace, record);
        here
    }
}
