//! Reads a whole upload from one store.

use std::io::{self, Write};
use std::net::SocketAddr;

use model::Role;
use model::uploads::Upload;
use runtime::{AskError, Node};
use thiserror::Error;

use crate::{Hashing, Part, READ_TIMEOUT, Read, ReadRefusal, STORE, Verify, store_at};

/// The reason why a store has not delivered an upload.
#[derive(Debug, Error)]
pub enum DownloadError {
    /// The store does not respond.
    #[error(transparent)]
    Unreachable(#[from] AskError),
    /// The store refuses.
    #[error(transparent)]
    Refused(#[from] ReadRefusal),
    /// The bytes have another hash.
    #[error("its copy is damaged")]
    Damaged,
    /// The destination has failed.
    #[error("can't write the download: {0}")]
    Write(#[from] io::Error),
}

/// Writes an upload to `destination` for a task in `role`, one part at a time, and checks its hash.
///
/// # Errors
///
/// If the destination has not got exactly that upload.
pub async fn download(
    node: &Node,
    store: SocketAddr,
    upload: &Upload,
    role: &Role,
    destination: impl Write,
) -> Result<(), DownloadError> {
    let (store, mut destination) = (store_at(store), Hashing::new(destination));
    while destination.written() < upload.archive().bytes() {
        let read = Read {
            upload: upload.clone(),
            offset: destination.written(),
            role: Some(role.clone()),
        };
        match node.ask(&store, read, READ_TIMEOUT).await? {
            Part::Bytes(bytes) if bytes.is_empty() => break,
            Part::Bytes(bytes) => destination.write_all(&bytes)?,
            Part::Refused(refusal) => return Err(refusal.into()),
        }
    }
    if destination.id() != *upload.archive() {
        node.send(&node.pid(STORE), &store, Verify(upload.clone()));
        return Err(DownloadError::Damaged);
    }
    Ok(())
}
