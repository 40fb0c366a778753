//! The HTTP routes of `mesos-scheduler`.
//!
//! A route reads a snapshot of the groups that its client may see. It either answers from that, or returns a
//! `Submission`, which sends the leader's actor a [`Submit`] and responds once the change is stored.
//!
//! | module | paths | used by |
//! | --- | --- | --- |
//! | `native` | `/v1` | the `mesos` command and the pages' buttons |
//! | `batches` | `/v1/batches` | the same, for detached batches. Their own actor answers these |
//! | `marathon` | `/v2` | Marathon's clients |
//! | `chronos` | `/scheduler`, `/v1/scheduler` | Chronos' clients |
//! | `pages` | `/`, `/ui`, `/services`, `/jobs`, `/batches`, `/deployments`, `/teams`, `/output` | browsers |

mod audit;
mod batches;
mod call;
mod chronos;
mod error;
mod marathon;
mod native;
mod pages;
mod submission;
mod volume_moves;

use std::cell::RefCell;
use std::sync::Arc;

use runtime::World;
use runtime::http::{Help, Request, Responder};
use scheduler_core::backend::Backend;

use call::{Call, Handled};
use error::Dialect;
use submission::Reply;

pub use audit::FORWARDED_FOR;
pub use batches::{BATCHES, BatchCall};
pub use marathon::events::{EventStreams, StreamId};
pub use submission::{Abdicate, Follow, LeaderMailbox, Stored, Submit};

/// The endpoints below a path.
pub struct Route {
    /// The beginning of the paths, without slashes at its ends. An empty one is only `/`.
    pub path: &'static str,
    /// Its text in `/help`.
    pub help: Help,
    /// Whether it needs no credentials even if others do.
    pub is_open: bool,
    /// Answers a request. Only the leading scheduler calls it.
    pub serve: Arc<dyn Fn(Request, Responder) + Send + Sync>,
}

/// A function that gets the segments of the path below its route.
type Handler = fn(&Call<'_>, &[&str]) -> Handled;

/// The path, handler and summary of each route.
const ROUTES: &[(&str, Handler, &str)] = &[
    ("assets", pages::asset, "Serves the files of the pages."),
    ("ping", marathon::info::ping, "Answers 'pong'."),
    ("scheduler", chronos::serve, "The API of Chronos 2."),
    ("v1", native::serve, "The API of the `mesos` command."),
    ("v1/scheduler", chronos::serve, "The API of Chronos 3."),
    (
        "v2/apps",
        marathon::apps::serve,
        "Lists and changes services.",
    ),
    (
        "v2/deployments",
        marathon::deployments::serve,
        "Lists and cancels deployments.",
    ),
    (
        "v2/groups",
        marathon::groups::serve,
        "Lists and changes groups of services.",
    ),
    (
        "v2/info",
        marathon::info::info,
        "Shows the scheduler's settings.",
    ),
    (
        "v2/leader",
        marathon::info::leader,
        "Names the leader, or makes it resign.",
    ),
    (
        "v2/plugins",
        marathon::info::plugins,
        "Lists Marathon's plugins: there are none.",
    ),
    ("v2/pods", marathon::pods::serve, "Lists and changes pods."),
    (
        "v2/queue",
        marathon::deployments::queue,
        "Lists the launches that wait.",
    ),
    (
        "v2/tasks",
        marathon::tasks::serve,
        "Lists and kills the tasks of services.",
    ),
];

const DETAILS: &str =
    "See docs/start/services-and-jobs.md and docs/apache/marathon-and-chronos.md.";

/// Returns all routes. They read from `backend`, and send changes to `leader`.
pub fn routes(backend: &Arc<dyn Backend>, leader: &LeaderMailbox) -> Vec<Route> {
    let mailbox = leader.clone();
    let events = Route {
        path: "v2/events",
        help: Help::new("Streams Marathon's events.", DETAILS),
        is_open: false,
        serve: Arc::new(move |request, responder| {
            let kinds = call::parameters(&request, "event_type");
            let principal = request.principal().map(str::to_owned);
            mailbox.send(Follow {
                kinds,
                principal,
                responder,
            });
        }),
    };
    let route = |&(path, handler, summary): &(&'static str, Handler, &'static str)| {
        let (backend, leader) = (Arc::clone(backend), leader.clone());
        Route {
            path,
            help: Help::new(summary, DETAILS),
            is_open: matches!(path, "assets" | "ping"),
            serve: Arc::new(move |request, responder| {
                serve(&*backend, &leader, path, handler, &request, responder);
            }),
        }
    };
    let apis = ROUTES
        .iter()
        .map(route)
        .chain([events, batches::route(backend, leader)]);
    apis.chain(pages::routes(backend, leader)).collect()
}

fn serve(
    backend: &dyn Backend,
    leader: &LeaderMailbox,
    path: &str,
    handler: Handler,
    request: &Request,
    responder: Responder,
) {
    let dialect = match path {
        "v1" => Dialect::Native,
        _ if path.ends_with("scheduler") => Dialect::Chronos,
        _ => Dialect::Marathon,
    };
    with_call(
        backend,
        leader,
        path,
        request,
        |call, segments| match handler(call, segments).and_then(|reply| call.check_dry_run(reply)) {
            Ok(Reply::Now(response)) => responder.answer(response),
            Ok(Reply::Later(submission)) => submission.submit(call, dialect, responder),
            Err(error) => {
                audit::Entry::new(request).refused(&error);
                responder.answer(error.response(dialect));
            }
        },
    );
}

/// Calls `handle` with the client's view of the latest snapshot, and the segments below `path`.
fn with_call<T>(
    backend: &dyn Backend,
    leader: &LeaderMailbox,
    path: &str,
    request: &Request,
    handle: impl FnOnce(&Call<'_>, &[&str]) -> T,
) -> T {
    // Clients send `/v2/apps//web`.
    let rest = request.path().strip_prefix(path).unwrap_or_default();
    let segments: Vec<_> = rest.split('/').filter(|it| !it.is_empty()).collect();
    let rights = backend.rights(request.principal());
    let call = Call {
        request,
        backend,
        leader,
        state: &rights.visible_state(backend.snapshot()),
        rights: &rights,
        now: now(),
        warnings: RefCell::default(),
    };
    handle(&call, &segments)
}

fn now() -> scheduler_core::Timestamp {
    World::Real.wall_time().into()
}
