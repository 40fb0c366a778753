//! The errors of a full disk.

use std::io::{self, ErrorKind};

pub(super) fn is_disk_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded
    )
}

/// Adds the remedy to the error of a full disk.
pub(super) fn advise(error: io::Error) -> io::Error {
    match is_disk_full(&error) {
        true => io::Error::other(format!(
            "{error}; make room in the agent's --docker_store_dir, or set --image_gc_config"
        )),
        false => error,
    }
}
