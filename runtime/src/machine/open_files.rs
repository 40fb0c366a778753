//! The limit on the number of open files of this process.
//!
//! Most systems start programs with a soft limit of 1,024, since programs that use `select` can't
//! handle more. A node needs two for each peer.

use std::sync::OnceLock;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::machine::log::warn;

/// Number of files for which [`reserve_table`] makes room.
const RESERVED_FILES: i32 = 4096;

static INHERITED: OnceLock<Rlimit> = OnceLock::new();

/// Raises the soft limit to the hard limit.
pub fn raise_limit() {
    let inherited = INHERITED.get_or_init(|| getrlimit(Resource::Nofile));
    let raised = Rlimit {
        current: inherited.maximum,
        maximum: inherited.maximum,
    };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        warn!(%error, "can't raise the limit on open files");
    }
}

/// Grows the kernel's table of open files in advance. Call it before starting threads: afterwards, each
/// doubling of the table blocks every thread that opens a file for several milliseconds.
pub fn reserve_table() {
    // The table keeps its size when the copy is closed. With a lower limit, it grows on demand.
    let _ = rustix::io::fcntl_dupfd_cloexec(std::io::stderr(), RESERVED_FILES - 1);
}

/// Returns the soft and the hard limit that this process was started with, for programs that it
/// starts.
pub fn inherited_limit() -> (u64, u64) {
    let limit = INHERITED.get_or_init(|| getrlimit(Resource::Nofile));
    let value = |limit: Option<u64>| limit.unwrap_or(u64::MAX);
    (value(limit.current), value(limit.maximum))
}

/// Returns how many connections may be accepted, so that a quarter of the files is left for
/// connections to peers, logs and sandboxes.
pub(crate) fn max_connections() -> usize {
    (current_limit() / 4 * 3).max(1)
}

/// Returns the number of connections to peers that leaves files for logs and sandboxes, even if
/// [`max_connections`] are accepted.
pub(crate) fn max_peer_connections() -> usize {
    (current_limit() / 5).max(1)
}

fn current_limit() -> usize {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    usize::try_from(limit).unwrap_or(usize::MAX)
}
