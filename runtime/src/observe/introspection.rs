//! The built-in endpoints, which show what the node is doing.

mod help;
mod metrics;
mod processes;
mod trace;

use serde::Serialize;
use serde_json::Value;

use crate::actors::node::Node;
use crate::http::{Access, Help, Published, Request, Response};

/// Adds the built-in endpoints to a node.
pub(crate) fn install(node: &Node) {
    let site = &node.http().site;
    let here = node.clone();
    site.add(
        "__processes__",
        "",
        Published::new(
            Help::new(
                "Every actor of this node and what waits in its mailbox.",
                "A list; `/__processes__/<id>` is one of them. `events` are those that wait, \
                 `mailbox.age_ms` is the age of the oldest, and `mailbox.deepest` the largest \
                 number that ever waited. `handling` is the present event, `waits_for` lists \
                 pending calls and the next timer. `handled` has each kind of event with its \
                 count and times, `slowest` the event that took longest. `dropped` are messages \
                 that the actor did not take, with the reason. The actors are not asked, so this \
                 works while one is stuck.",
            ),
            move |request| processes::processes(&here, request),
        ),
    );
    let here = node.clone();
    site.add(
        "__peers__",
        "",
        Published::new(
            Help::new(
                "Every connection to another node, and what waits for it.",
                "A list of {address, is_connected, is_persistent, links, age_ms, messages_sent, \
                 messages_dropped, waiting_messages, waiting_bytes, is_full, unanswered_ms}. A connection is persistent while an actor is linked over it.",
            ),
            move |_| Response::json(&here.peers().view()),
        ),
    );
    let here = node.clone();
    site.add(
        "__dropped__",
        "",
        Published::new(
            Help::new(
                "Messages that were not handled, the latest first, and why.",
                "A list of {to, name, from, reason, count, last_ms}: for actors that are not \
                 there, of kinds that the actor does not take, that cannot be decoded, or that \
                 could not be sent to another node. Equal ones are counted together.",
            ),
            move |_| Response::json(&here.drops().list(None)),
        ),
    );
    let here = node.clone();
    site.add(
        "__trace__",
        "",
        Published::new(
            Help::new(
                "Follows messages through actors and machines.",
                "`POST /__trace__/start?duration=10secs` records messages and everything they \
                 cause. `message=NAME`, `from=ID` and `to=ID` select the messages that start a \
                 trace. `POST /__trace__/stop` ends recording. `GET /__trace__` returns the \
                 events, with `?trace=ID` those of one trace. A trace has the same ID on all \
                 machines.",
            ),
            move |request| trace::trace(&here, request),
        ),
    );
    let here = node.clone();
    site.add(
        "help",
        "",
        Published::new(
            Help::new(
                "What every endpoint and message is for.",
                "`/help/<id>` and `/help/<id>/<name>` narrow it down; `?format=json` gives JSON.",
            ),
            move |request| help::help(&here, request),
        ),
    );
    metrics::install(node);
    site.add(
        "system",
        "stats.json",
        Published::new(
            Help::new(
                "Load, processors and memory of this machine.",
                "A flat JSON object.",
            ),
            |_| Response::json(&crate::observe::system::statistics()),
        ),
    );
    site.add(
        "logging",
        "toggle",
        Published::new(
            Help::new(
                "Raises the log level for a time.",
                "`?level=1&duration=10mins`; without parameters, the present level.",
            ),
            toggle_logging,
        )
        .gives(Access::Write),
    );
}

/// Serves the daemon's version at `/version`.
pub fn publish_version(node: &Node, version: impl Serialize) {
    let answer = serde_json::to_value(version).unwrap_or(Value::Null);
    node.http().site.add(
        "version",
        "",
        Published::new(
            Help::new(
                "The version and build of this program.",
                "A flat JSON object.",
            ),
            move |_| Response::json(&answer),
        )
        .gives(Access::Open),
    );
}

fn toggle_logging(request: &Request) -> Response {
    let (level, duration) = (request.query("level"), request.query("duration"));
    let (Some(level), Some(duration)) = (level, duration) else {
        return match (level, duration) {
            (None, None) => Response::text(200, format!("{}\n", daemon_logging::verbosity())),
            (None, _) => Response::text(400, "Expecting 'level=value' in query.\n"),
            _ => Response::text(400, "Expecting 'duration=value' in query.\n"),
        };
    };
    let Ok(number) = level.parse::<i64>() else {
        return Response::text(400, format!("Failed to convert '{level}' to number.\n"));
    };
    let Ok(level) = u8::try_from(number) else {
        return Response::text(400, format!("Invalid level '{level}'.\n"));
    };
    let duration = match runtime_core::units::parse_duration(duration) {
        Ok(duration) => duration,
        Err(error) => return Response::text(400, format!("{error}\n")),
    };
    match daemon_logging::toggle(level, duration) {
        Ok(()) => Response::empty(200),
        Err(error) => Response::text(400, format!("{error}\n")),
    }
}
