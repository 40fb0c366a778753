//! The native parts of `Log` and `Log.Writer`. Their methods block the calling Java thread.
//!
//! Readers see this process' copy of the entries. Its own writer keeps that up to date. Without one, it is
//! read from ZooKeeper on demand.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use journal::{Contents as _, Follower, LogError};
use thiserror::Error;
use tokio::runtime::Handle;
use tokio::sync::{Mutex as AsyncMutex, oneshot};
use tokio::time::timeout;
use tracing::warn;

use super::entries::{Entries, Export};
use super::{Log, Write, WriteError, Writer};

/// The message of Apache Mesos for a writer that is not the log's own.
const PROMISE_LOST: &str = "Exclusive write promise lost";

/// The reason why a method throws an exception.
#[derive(Debug, Error)]
pub(super) enum Failure {
    /// A `TimeoutException`, with the name of the operation.
    #[error("Timed out while attempting to {0}")]
    Timeout(&'static str),
    /// An `OperationFailedException`.
    #[error("{0}")]
    Read(String),
    /// A `WriterFailedException`.
    #[error("{0}")]
    Write(String),
}

/// The native part of a `Log`, which its readers and writers share. Dropping it ends its thread.
pub(super) struct Replica {
    log: Log,
    /// `None` until the log has been read.
    entries: Mutex<Option<Entries>>,
    /// Takeovers lock it, too, so that the entries are replaced in order.
    follower: AsyncMutex<Follower>,
    /// The epoch of the latest writer of this process, until that fails or is finalized.
    writer: Mutex<Weak<Option<u64>>>,
    runtime: Handle,
    _stop: oneshot::Sender<()>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Replica {
    /// Starts the thread that carries out operations and stores snapshots.
    pub(super) fn start(log: Log) -> io::Result<Arc<Self>> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()?;
        let (handle, (stop, stopped)) = (runtime.handle().clone(), oneshot::channel());
        thread::Builder::new()
            .name("mesos-log".to_owned())
            .spawn(move || runtime.block_on(stopped))?;
        let zookeeper = Arc::clone(&log.ensemble.zookeeper);
        let follower = Follower::new(zookeeper, log.url().clone(), Export::SUBJECT);
        Ok(Arc::new(Self {
            log,
            entries: Mutex::default(),
            follower: AsyncMutex::new(follower),
            writer: Mutex::default(),
            runtime: handle,
            _stop: stop,
        }))
    }

    /// Runs an operation on the log's thread, since those of Java may have small stacks. Cancels it and
    /// returns `None` after `limit`.
    fn run<T: Send + 'static>(
        &self,
        limit: Duration,
        operation: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let task = self
            .runtime
            .spawn(async move { timeout(limit, operation).await });
        match self.runtime.block_on(task) {
            Ok(result) => result.ok(),
            // The thread outlives `self`, so the task has panicked.
            Err(error) => std::panic::resume_unwind(error.into_panic()),
        }
    }

    fn with_entries<T>(&self, read: impl FnOnce(&Entries) -> T) -> Option<T> {
        lock(&self.entries).as_ref().map(read)
    }

    async fn follow(self: Arc<Self>) -> Result<(), LogError> {
        let mut follower = self.follower.lock().await;
        // The writer keeps the entries up to date, unless it has been deposed without noticing.
        let own = lock(&self.writer).upgrade().and_then(|it| *it);
        if own.is_some() {
            if follower.epoch().await? == own {
                return Ok(());
            }
            *lock(&self.writer) = Weak::new();
        }
        let found = follower.read_if_changed(Entries::replay).await?;
        let found = found.unwrap_or_default();
        let mut known = lock(&self.entries);
        // This process' writer may be ahead by now.
        if known.as_ref().is_none_or(|it| it.ending() < found.ending()) {
            *known = Some(found);
        }
        Ok(())
    }

    fn refresh(self: &Arc<Self>, name: &'static str, limit: Duration) -> Result<(), Failure> {
        let result = self.run(limit, Arc::clone(self).follow());
        let result = result.ok_or(Failure::Timeout(name))?;
        result.map_err(|error| Failure::Read(error.to_string()))
    }

    /// Reads all that any writer has had acknowledged, and returns the last position.
    pub(super) fn catch_up(self: &Arc<Self>, limit: Duration) -> Result<u64, Failure> {
        self.refresh("catchup", limit)?;
        Ok(self.with_entries(Entries::ending).unwrap_or_default())
    }

    /// Returns the beginning or the ending. As in Apache Mesos, it waits without limit until the log has
    /// been read once, and may be out of date later.
    pub(super) fn position(self: &Arc<Self>, select: fn(&Entries) -> u64) -> Result<u64, Failure> {
        if self.with_entries(select).is_none() {
            self.refresh("read", Duration::MAX)?;
        } else if let Err(error) =
            self.refresh("read", self.log.ensemble.zookeeper.session_timeout())
        {
            warn!("the log's positions may be out of date: {error}");
        }
        Ok(self.with_entries(select).unwrap_or_default())
    }

    /// Returns the entries between two positions, including both.
    pub(super) fn read(
        self: &Arc<Self>,
        (from, to): (u64, u64),
        limit: Duration,
    ) -> Result<Vec<(u64, Bytes)>, Failure> {
        let ending = self.with_entries(Entries::ending);
        if ending.is_none_or(|ending| ending < to) {
            self.refresh("read", limit)?;
        }
        let entries = lock(&self.entries).get_or_insert_default().read(from, to);
        entries.map_err(|error| Failure::Read(error.to_string()))
    }

    async fn take_over(self: Arc<Self>) -> Result<Elected, WriteError> {
        let mut follower = self.follower.lock().await;
        let writer = self.log.take_over().await?;
        let alive = Arc::new(follower.epoch().await.unwrap_or_default());
        *lock(&self.entries) = Some(writer.entries().clone());
        *lock(&self.writer) = Arc::downgrade(&alive);
        Ok(Elected {
            writer,
            _alive: alive,
        })
    }
}

/// A writer that has not failed yet.
struct Elected {
    writer: Writer,
    _alive: Arc<Option<u64>>,
}

/// The native part of a `Log.Writer`.
pub(super) struct JavaWriter {
    replica: Arc<Replica>,
    /// The writer, or the message of all further exceptions.
    state: AsyncMutex<Result<Elected, String>>,
}

impl JavaWriter {
    /// Takes the log over within `limit`. As in Apache Mesos, only the first write tells of a failure.
    pub(super) fn elect(replica: Arc<Replica>, limit: Duration) -> Self {
        let url = replica.log.url();
        let state = match replica.run(limit, Arc::clone(&replica).take_over()) {
            Some(result) => result.map_err(|error| error.to_string()),
            None => Err(format!(
                "{PROMISE_LOST}: the log at {url} was not read within the writer's timeout and retries"
            )),
        };
        if let Err(reason) = &state {
            warn!("the log's writer has not started: {reason}");
        }
        let state = AsyncMutex::new(state);
        Self { replica, state }
    }

    /// Stores a write, and returns its position.
    pub(super) fn write(self: &Arc<Self>, write: Write, limit: Duration) -> Result<u64, Failure> {
        let name = match write {
            Write::Truncate(_) => "truncate",
            _ => "append",
        };
        let result = self.replica.run(limit, Arc::clone(self).store(write));
        result
            .ok_or(Failure::Timeout(name))?
            .map_err(Failure::Write)
    }

    async fn store(self: Arc<Self>, write: Write) -> Result<u64, String> {
        let mut state = self.state.lock().await;
        // This remains if the write is cancelled.
        let timed_out = Err(format!("{PROMISE_LOST}: an earlier write has timed out"));
        let mut elected = std::mem::replace(&mut *state, timed_out).inspect_err(|reason| {
            *state = Err(reason.clone());
        })?;
        let result = elected.writer.write(write).await;
        *state = match &result {
            Ok(_) | Err(WriteError::Refused(_)) => Ok(elected),
            Err(error) => Err(error.to_string()),
        };
        let change = result.map_err(|error| error.to_string())?;
        let position = change.ending;
        // A reader or a newer writer may have found the change in ZooKeeper already.
        if let Some(entries) = &mut *lock(&self.replica.entries)
            && entries.ending() < position
        {
            entries.apply(change);
        }
        Ok(position)
    }
}
