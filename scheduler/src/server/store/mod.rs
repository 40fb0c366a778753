//! The scheduler's records, in the log of the chassis.

mod entry;
mod export;
mod former;
mod keys;
mod log_store;
mod rehearsal;
mod shared;

use std::pin::Pin;
use std::time::Duration;

use journal::LogError;
use messages::v1::MasterInfo;
use scheduler_core::records::{RecordError, Records, Write};
use thiserror::Error;

pub use self::export::Export;
pub use self::keys::Keys;
pub use self::log_store::LogStore;
pub(super) use self::shared::SharedStore;

/// A pending request to a store.
pub type Pending<T> = Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send>>;

/// Keeps records by key.
pub trait Store: Send + Sync {
    /// Makes all later commits of other schedulers fail, and returns the records.
    fn take_over(&self, leader: &MasterInfo) -> Pending<Records>;

    /// Stores all of the writes or none. Even without writes, it fails if another scheduler has
    /// taken over. One commit runs at a time, and none follows a failed one.
    fn commit(&self, writes: Vec<Write>) -> Pending<()>;

    /// Returns the time after a commit for which no other scheduler can be elected.
    fn lease(&self) -> Option<Duration> {
        None
    }

    /// Returns the size of all records in bytes, or 0 if the store has no limit.
    fn size(&self) -> u64 {
        0
    }
}

/// The reason why a store has failed.
#[derive(Debug, Error)]
pub enum StoreError {
    /// Neither a folder nor ZooKeeper is set.
    #[error("--work_dir or --zk is required: the place for the scheduler's state")]
    NoPlace,
    /// The log can't be read or written, or another scheduler has taken it over.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The records are damaged, or of a newer version.
    #[error(transparent)]
    Records(#[from] RecordError),
    /// No commit was confirmed in time.
    #[error(
        "ZooKeeper has not confirmed a write in time, so another scheduler may lead. Check that most of its servers run"
    )]
    LeaseExpired,
    /// A secret can't be encrypted or decrypted.
    #[error(
        "'{0}' needs the --secrets_key with which it was stored. To change the key, give that one as --previous_secrets_key. \
         If it is lost, export the state and run `mesos state restore --drop-lost-secrets`"
    )]
    Key(String),
}
