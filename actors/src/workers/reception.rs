//! The actor on a framework's node that admits and watches workers, and takes the coordinator's orders for the pool.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use runtime::http::{self, Help, Responder, Response};
use runtime::inspect::NodeView;
use runtime::{Actor, Context, Declaration, ExitReason, Pid, Request, Serde};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc::Sender;
use tokio::sync::mpsc::error::TrySendError;
use tracing::{info, warn};

use super::pool::PoolInput;

/// The actor's name.
pub(super) const RECEPTION: &str = "__workers__";

/// The name of the [`Presence`] on each worker's node.
pub(super) const PRESENCE: &str = "__worker__";

/// The endpoint of a framework's node that shows the actors of the worker with the query's `task`.
pub const WORKER_ACTORS_PATH: &str = "/__workers__/actors";

/// Maximum time for a worker's description of its actors.
const INSPECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A worker's first request. Its response proves that each side accepts the other's key.
#[derive(Serialize, Deserialize)]
pub(super) struct Join {
    /// The ID of the worker's task. `None` if the worker was started by hand.
    pub(super) task: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Joined {
    /// The [timeout](super::Workers::timeout) of the worker's actor.
    pub(super) timeout: Option<Duration>,
}

/// Asks a worker for the actors of its node, which has no port.
#[derive(Serialize, Deserialize)]
struct Inspect;

runtime::message!(
    Join = "mesos.workers.Join",
    Joined = "mesos.workers.Joined",
    Inspect = "mesos.workers.Inspect"
);

impl Request for Inspect {
    type Response = Serde<NodeView>;
}

impl Request for Join {
    type Response = Joined;
}

/// An input for the pool from the coordinator.
struct Order(PoolInput);

runtime_core::local_message!(Order = "mesos.workers.Order");

/// Changes the number of workers. The coordinator calls it with its context.
///
/// Surplus workers are killed at once: first those that have not joined, and then the newest. To choose one,
/// [`replace`] it just before.
pub fn resize<A: Actor>(context: &Context<'_, A>, count: usize) {
    order(context, PoolInput::Resize(count));
}

/// Kills the worker that runs the actor `worker`, and launches another one. The coordinator calls it with its context.
/// Does nothing if that worker has ended.
pub fn replace<A: Actor>(context: &Context<'_, A>, worker: &Pid) {
    order(context, PoolInput::Replace(worker.address));
}

/// Makes the pool report the end of a worker that has failed a request. The pool kills it if it doesn't end by itself.
pub(super) fn await_end<A: Actor>(context: &Context<'_, A>, worker: SocketAddr) {
    order(context, PoolInput::AwaitEnd(worker));
}

fn order<A: Actor>(context: &Context<'_, A>, input: PoolInput) {
    context.send_local(&context.node().pid(RECEPTION), Order(input));
}

/// Responds to workers for as long as the framework runs.
pub(super) struct Reception {
    pool: Sender<PoolInput>,
    timeout: Option<Duration>,
    /// The tasks of the connected workers, by their nodes.
    tasks: BTreeMap<SocketAddr, String>,
}

impl Reception {
    pub(super) fn new(pool: Sender<PoolInput>, timeout: Option<Duration>) -> Self {
        Self {
            pool,
            timeout,
            tasks: BTreeMap::new(),
        }
    }

    fn join(&mut self, from: &Pid, Join { task }: Join, context: &mut Context<'_, Self>) -> Joined {
        info!(
            task,
            from = context.peer().map(display),
            "a worker has joined"
        );
        context.link(&Pid::new(PRESENCE, from.address));
        self.tasks
            .extend(task.clone().map(|task| (from.address, task)));
        self.tell_pool(PoolInput::Joined(task, from.address));
        Joined {
            timeout: self.timeout,
        }
    }

    fn show_worker(
        &mut self,
        request: http::Request,
        responder: Responder,
        context: &mut Context<'_, Self>,
    ) {
        let wanted = request.query("task");
        let Some((node, _)) = self
            .tasks
            .iter()
            .find(|(_, task)| Some(task.as_str()) == wanted)
        else {
            return responder.answer(Response::text(409, "That task is no connected worker.\n"));
        };
        context.ask(
            &Pid::new(PRESENCE, *node),
            Inspect,
            INSPECT_TIMEOUT,
            |_, view, _| {
                responder.answer(match view {
                    Ok(Serde(view)) => Response::json(&view),
                    Err(error) => Response::text(
                        504,
                        format!("The worker doesn't show its actors: {error}\n"),
                    ),
                });
            },
        );
    }

    fn tell_pool(&self, input: PoolInput) {
        // The channel is closed only while the framework ends.
        if let Err(TrySendError::Full(input)) = self.pool.try_send(input) {
            warn!(
                ?input,
                "dropped an event: too many wait for the pool of workers"
            );
        }
    }
}

impl Actor for Reception {
    const KIND: &'static str = "reception";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_request("Admits a worker.", Self::join);
        let help = Help::new("The actors of a worker.", "`?task=ID` chooses it.");
        declaration.endpoint("actors", help, Self::show_worker);
        declaration.on_local(
            "Replaces a worker, or changes their number.",
            |reception, _, Order(input), _| {
                reception.tell_pool(input);
            },
        );
    }

    fn exited_with(&mut self, worker: &Pid, reason: ExitReason, _: &mut Context<'_, Self>) {
        self.tasks.remove(&worker.address);
        // A worker that has shut its node down may have other work left.
        if reason != ExitReason::Stopped {
            self.tell_pool(PoolInput::Lost(worker.address));
        }
    }
}

/// The actor on a worker's node to which the reception links. The link's heartbeats reveal a frozen process.
pub(super) struct Presence;

impl Actor for Presence {
    const KIND: &'static str = "presence";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_request("Describes the node's actors.", |_, _, Inspect, context| {
            Serde(NodeView::of(context.node()))
        });
    }
}
