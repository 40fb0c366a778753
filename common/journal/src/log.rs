//! The interface of a log.

use std::fmt;
use std::future::{Future, ready};
use std::path::Path;
use std::pin::Pin;
use std::time::Duration;

use messages::v1::MasterInfo;
use thiserror::Error;
use zookeeper::ZkError;

/// Maximum size of all entries of a log, and of an export, without compression.
pub(crate) const MAX_LOG_BYTES: u64 = 4 << 30;

/// The position of an entry. Positions increase and are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position(pub u64);

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// The reason why an operation of the log failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum LogError {
    /// A file on this machine can't be opened.
    #[error("cannot open {path}: {reason}")]
    Open {
        /// The file's path.
        path: String,
        /// The system's error.
        reason: String,
    },
    /// Reading or writing failed. An entry may or may not have been written.
    #[error("the log failed: {0}")]
    Storage(String),
    /// A request to ZooKeeper failed for good.
    #[error("the node {path} in ZooKeeper can't be accessed: {error}")]
    ZooKeeper {
        /// The node's path.
        path: String,
        /// The reason.
        error: ZkError,
    },
    /// Another daemon, whose address is given, has taken over the log.
    #[error("this process no longer leads: {0} has taken over")]
    Deposed(String),
    /// A node in ZooKeeper has no valid data, or that of a newer version.
    #[error("the node {path} in ZooKeeper can't be used: {reason}")]
    Unusable {
        /// The node's path.
        path: String,
        /// The reason.
        reason: String,
    },
    /// An operator must decide which log to use.
    #[error("{0}")]
    Refused(String),
}

impl LogError {
    pub(crate) fn open(path: &Path, reason: impl ToString) -> Self {
        Self::Open {
            path: path.display().to_string(),
            reason: reason.to_string(),
        }
    }
}

/// A pending operation of the log.
pub type Pending<T> = Pin<Box<dyn Future<Output = Result<T, LogError>> + Send>>;

/// An append-only log whose oldest entries are replaced by snapshots. An entry is durable once its
/// append has succeeded. The log may be shared by several daemons, one of which leads.
pub trait Log: Send + Sync + 'static {
    /// Makes `leader` the only one that can append, and returns all entries in order. Of its fields,
    /// only the ID and the address are used.
    fn take_over(&self, leader: &MasterInfo) -> Pending<Vec<Vec<u8>>>;

    /// Appends an entry durably.
    fn append(&self, entry: Vec<u8>) -> Pending<Position>;

    /// Replaces all entries up to and including `up_to` by one. Entries can be appended meanwhile.
    fn compact(&self, snapshot: Vec<u8>, up_to: Position) -> Pending<()>;

    /// Returns the time for which a daemon may lead without a successful append or renewal. There
    /// is no limit if daemons don't share the log.
    fn lease(&self) -> Option<Duration> {
        None
    }

    /// Succeeds if this daemon can still append.
    fn renew(&self) -> Pending<()> {
        Box::pin(ready(Ok(())))
    }

    /// Returns what an operator should check if operations take too long.
    fn advice(&self) -> String {
        "Check the disk of --work_dir.".to_owned()
    }
}
