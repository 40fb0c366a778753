//! The clients of the store of uploads, which itself is in the crate `scheduler`.
//!
//! Commands and frameworks pack and send uploads with [`sending`]. Agents and schedulers read them with the messages
//! here, and not by HTTP requests, so that a machine's certificate is its permission.

mod archive;
mod as_bytes;
mod download;
mod hashing;
pub mod sending;

use std::net::SocketAddr;
use std::time::Duration;

use model::Role;
pub use model::uploads::STORES_LABEL;
use model::uploads::Upload;
use runtime::{Pid, Request};
use serde::{Deserialize, Serialize};
use thiserror::Error;

pub use download::{DownloadError, download};
pub use hashing::Hashing;

/// The name of the store's actor in each scheduler.
pub const STORE: &str = "uploads";

/// Maximum time for the response to [`Read`].
pub const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// An agent's request to its master for the addresses of the stores.
#[derive(Debug, Serialize, Deserialize)]
pub struct FindStores;

/// The addresses that the schedulers have registered.
#[derive(Debug, Serialize, Deserialize)]
pub struct Stores(pub Vec<SocketAddr>);

/// A request to a store for a part of an upload.
#[derive(Debug, Serialize, Deserialize)]
pub struct Read {
    /// The upload to read.
    pub upload: Upload,
    /// The position of the part in the archive.
    pub offset: u64,
    /// The role of the task that needs the upload. `None` if another store makes a copy.
    pub role: Option<Role>,
}

/// The response to [`Read`].
#[derive(Debug, Serialize, Deserialize)]
pub enum Part {
    /// The next bytes of the archive.
    Bytes(#[serde(with = "as_bytes")] Vec<u8>),
    /// The store gives none.
    Refused(ReadRefusal),
}

/// The reason why a store gives no part.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum ReadRefusal {
    /// The store has no readable copy.
    #[error("it has no such upload")]
    Missing,
    /// The role may not use the owner's uploads. This doesn't tell whether the upload exists.
    #[error("the upload does not belong to the team of the task's role")]
    Forbidden,
}

/// A reader's report that it got wrong bytes. The store checks its copy, and discards a damaged one.
#[derive(Debug, Serialize, Deserialize)]
pub struct Verify(pub Upload);

runtime::message!(
    FindStores = "mesos.uploads.v1.FindStores",
    Stores = "mesos.uploads.v1.Stores",
    Read = "mesos.uploads.v1.Read",
    Part = "mesos.uploads.v1.Part",
    Verify = "mesos.uploads.v1.Verify",
);

impl Request for FindStores {
    type Response = Stores;
}

impl Request for Read {
    type Response = Part;
}

/// Returns the store of the scheduler at an address.
pub fn store_at(address: SocketAddr) -> Pid {
    Pid::new(STORE, address)
}
