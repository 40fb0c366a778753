//! The store of uploads. Each server keeps all of them on its disk, beside the log.
//!
//! 1. A client sends an archive to the leader in parts (`route.rs`). The leader checks its hash (`holdings.rs`).
//! 2. The leader asks the other servers to copy it, and confirms it once most servers have it (`store.rs`).
//! 3. In each round, every server asks the leader which uploads are wanted: those that a definition names, or that a
//!    client has sent lately. It copies those that it lacks, and removes those that were long unwanted.
//! 4. Agents read from any server, if the role of their task allows it (`readers.rs`).
//!
//! An upload is *spare* if only old versions name it, or have named it. It counts for no team, and a server whose disk
//! is short removes it.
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

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use daemon::SharedSnapshot;
use extensions::team_usage::UsageTable;
use model::uploads::{KEEP_LABEL, Upload};
use scheduler_core::Name;
use scheduler_core::spec::Task;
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
    pub named: Box<dyn Fn() -> Option<Named> + Send>,
    /// The limits of the teams.
    pub teams: SharedSnapshot<UsageTable>,
    /// Receives the bytes that count for each group, while this scheduler leads.
    pub team_bytes: SharedSnapshot<BTreeMap<String, u64>>,
    /// Receives the spare uploads that this server lacks.
    pub evicted: SharedSnapshot<BTreeSet<Upload>>,
}

/// The uploads that a state names.
#[derive(Debug, Default)]
pub struct Named {
    /// Those of batches, and of the versions that are current, run, or are the fallback of a rollout.
    pub in_use: BTreeSet<Upload>,
    /// Those of the other kept versions, which only a rollback needs.
    pub of_old_versions: BTreeSet<Upload>,
}

impl Named {
    /// Reads them from a state.
    pub fn by(state: &State) -> Self {
        let mut named = Self::default();
        named.in_use.extend(state.batch_uploads.iter().cloned());
        for workload in state.workloads.values() {
            let defined = [workload.current.version, workload.serving().version];
            let defined = defined.into_iter().chain(workload.stable);
            let running = workload.tasks().map(|it| it.version);
            let in_use: BTreeSet<_> = (defined.filter(|_| !workload.is_removed))
                .chain(running)
                .collect();
            for revision in workload.revisions.values().chain([&workload.current]) {
                let uploads = uploads_of(&workload.name, &revision.spec.task);
                if in_use.contains(&revision.version) {
                    named.in_use.extend(uploads);
                } else {
                    named.of_old_versions.extend(uploads);
                }
            }
        }
        named
    }

    /// Returns both kinds.
    pub fn all(&self) -> BTreeSet<Upload> {
        &self.in_use | &self.of_old_versions
    }
}

/// Returns the uploads of all batches, and of all kept versions.
pub fn named_by(state: &State) -> BTreeSet<Upload> {
    Named::by(state).all()
}

fn uploads_of(name: &Name, task: &Task) -> impl Iterator<Item = Upload> {
    let kept = task.labels.get(KEEP_LABEL).and_then(|it| it.parse().ok());
    let kept = kept.and_then(|it| Upload::new(Some(name.top_group()), it).ok());
    let files = task.files.iter().filter_map(|it| it.upload(name));
    files.chain(kept)
}
