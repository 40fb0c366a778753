//! `org.apache.mesos.state`: named variables with versions, in which frameworks such as Chronos keep their
//! data.
//!
//! Each state has a thread that carries out its operations in order: a `ZooKeeperState` on [`nodes`], a
//! `LogState` on a log ([`logged`]). Java waits for them through [`future`].

mod future;
mod logged;
mod natives;
mod nodes;
mod storage;

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use messages::internal::state::Entry;
use tokio::sync::mpsc::{self, error::TrySendError};
use tokio::time::sleep;
use tracing::{info, warn};

use self::future::{Handle, Promise};
use self::storage::Storage;
use crate::ensemble::OpenError;

/// Maximum number of operations that wait for ZooKeeper. Further ones fail.
const MAX_WAITING_OPERATIONS: usize = 100_000;
/// Delay before an operation is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A method of `State` with its argument.
#[derive(Debug)]
enum Operation {
    Fetch(String),
    Store(Arc<Entry>),
    Expunge(Arc<Entry>),
    Names,
}

/// The result of a successful operation.
#[derive(Debug, Clone)]
enum Outcome {
    /// The variable that was fetched or stored.
    Variable(Arc<Entry>),
    /// The variable was not stored, because it has changed since it was fetched.
    Outdated,
    /// Whether the variable was removed.
    Expunged(bool),
    Names(Vec<String>),
}

/// The native part of a state. Dropping it ends its thread and its session.
#[derive(Debug)]
struct State {
    operations: mpsc::Sender<(Operation, Promise)>,
}

impl State {
    /// Starts the thread. It connects for the first operation.
    fn open(storage: impl Storage) -> Result<Self, OpenError> {
        let (operations, waiting) = mpsc::channel(MAX_WAITING_OPERATIONS);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()?;
        thread::Builder::new()
            .name("mesos-state".to_owned())
            .spawn(move || runtime.block_on(serve(storage, waiting)))?;
        Ok(Self { operations })
    }

    /// Queues an operation, and returns its future.
    fn start(&self, operation: Operation) -> Handle {
        let (handle, promise) = future::create();
        if let Err(TrySendError::Full((_, promise))) =
            self.operations.try_send((operation, promise))
        {
            let reason = format!("{MAX_WAITING_OPERATIONS} operations wait for ZooKeeper already");
            promise.complete(Err(reason));
        }
        handle
    }
}

/// Carries out operations. As in Apache Mesos, they wait for as long as ZooKeeper doesn't respond.
async fn serve(mut storage: impl Storage, mut waiting: mpsc::Receiver<(Operation, Promise)>) {
    while let Some((operation, promise)) = waiting.recv().await {
        let mut attempt = storage::Attempt::default();
        let mut has_warned = false;
        let result = loop {
            match storage.run(&operation, &mut attempt).await {
                Err(error) if error.is_temporary() && waiting.is_closed() => return,
                Err(error) if error.is_temporary() => {
                    if !std::mem::replace(&mut has_warned, true) {
                        warn!("the framework's state waits for ZooKeeper: {error}");
                    }
                    sleep(RETRY_DELAY).await;
                }
                result => break result,
            }
        };
        if has_warned {
            info!("ZooKeeper responds again");
        }
        promise.complete(result.map_err(|error| storage.describe(&operation, &error)));
    }
}
