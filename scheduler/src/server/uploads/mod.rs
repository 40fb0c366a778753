//! The store of uploads. Each server keeps all of them on its disk, beside the log.
//!
//! 1. A client sends an archive to the leader in parts (`route.rs`). The leader checks its hash (`holdings.rs`).
//! 2. The leader asks the other servers to copy it, and confirms it once most servers have it (`store.rs`).
//! 3. In each round, every server asks the leader which uploads are wanted: those that a definition names, or that a
//!    client has sent lately. It copies those that it lacks, and removes those that were long unwanted.
//! 4. Agents read from any server, if the role of their task allows it (`readers.rs`).
//!
//! Uploads never change, so servers have nothing to agree on. Waits count rounds, and a round needs a leader. So no
//! outage and no step of a clock removes an upload.

pub mod backup;
mod disk;
mod holdings;
mod metrics;
mod readers;
mod route;
mod store;

use std::collections::BTreeSet;
use std::net::SocketAddr;

use model::uploads::{KEEP_LABEL, Upload};
use scheduler_core::state::State;

pub use disk::{Disk, Folder};
pub use holdings::PutError;
pub use readers::Readers;
pub(super) use route::route;
pub use store::{Put, ROUND_INTERVAL, UploadStore};

/// The daemon's [`Settings::grace_rounds`]: 30 minutes.
pub(super) const GRACE_ROUNDS: u32 = 180;

/// The settings of a store.
pub struct Settings {
    /// The stores of all other servers, also of those that are down.
    pub peers: Vec<SocketAddr>,
    /// Maximum size of the uploads of a top-level group.
    pub max_group_bytes: u64,
    /// Number of rounds for which a client's request keeps an upload wanted, and for which an unwanted one stays.
    pub grace_rounds: u32,
    /// The roles that may read each group's uploads.
    pub readers: Readers,
    /// Returns the uploads that definitions name, or `None` unless this scheduler leads.
    pub named: Box<dyn Fn() -> Option<BTreeSet<Upload>> + Send>,
}

/// Returns the uploads of all batches, and of all kept versions, since a rollback may need any of them.
pub fn named_by(state: &State) -> BTreeSet<Upload> {
    let mut named: BTreeSet<_> = state.batch_uploads.iter().cloned().collect();
    for workload in state.workloads.values() {
        let revisions = workload.revisions.values().chain([&workload.current]);
        for spec in revisions.map(|it| &it.spec) {
            named.extend(
                spec.task
                    .files
                    .iter()
                    .filter_map(|it| it.upload(&workload.name)),
            );
            let kept = spec
                .task
                .labels
                .get(KEEP_LABEL)
                .and_then(|it| it.parse().ok());
            named.extend(kept.and_then(|it| Upload::new(Some(workload.name.top_group()), it).ok()));
        }
    }
    named
}
