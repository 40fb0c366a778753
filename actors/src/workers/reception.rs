//! The actor on a framework's node that each worker greets first.

use runtime::{Actor, Context, Declaration, Request};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc::Sender;
use tracing::info;

use super::pool::PoolInput;

/// The actor's name.
pub(super) const RECEPTION: &str = "__workers__";

/// A worker's first request. Its response proves that each side accepts the other's key.
#[derive(Serialize, Deserialize)]
pub(super) struct Join;

#[derive(Serialize, Deserialize)]
pub(super) struct Joined;

runtime::message!(Join = "mesos.workers.Join", Joined = "mesos.workers.Joined");

impl Request for Join {
    type Response = Joined;
}

/// Responds to workers for as long as the framework runs.
pub(super) struct Reception {
    /// Taken when the first worker joins.
    pool: Option<Sender<PoolInput>>,
}

impl Reception {
    pub(super) fn new(pool: Sender<PoolInput>) -> Self {
        Self { pool: Some(pool) }
    }

    fn join(&mut self, context: &Context<'_, Self>) -> Joined {
        info!(from = context.peer().map(display), "a worker has joined");
        if let Some(pool) = self.pool.take() {
            // Fails only if the framework is ending.
            let _ = pool.try_send(PoolInput::FirstWorkerJoined);
        }
        Joined
    }
}

impl Actor for Reception {
    const KIND: &'static str = "reception";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_request("Admits a worker.", |reception, _, Join, context| {
            reception.join(context)
        });
    }
}
