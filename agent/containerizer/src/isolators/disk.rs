//! `disk/du`: the size of sandboxes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use messages::v1::ResourceStatistics;
use model::ids::ContainerId;
use rustix::fs::{AtFlags, FileType, statat};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::IsolatorOptions;
use crate::containerizer::{Answer, Limitation, LimitedResource};
use crate::isolator::{Container, Isolator, megabytes};
use crate::process_table::Entry;
use crate::walk::{Step, Walk};

/// Size of a block in the metadata of files.
const BLOCK_BYTES: u64 = 512;

/// Maximum number of sandboxes that are measured at the same time.
const MAX_WALKS_AT_ONCE: usize = 4;

#[derive(Debug, Clone)]
pub(super) struct Disk {
    /// Whether containers with too large a sandbox are killed.
    is_enforced: bool,
    /// Time between measurements.
    interval: Duration,
    /// The last measured size of each sandbox, in bytes. A walk can take minutes, so no request causes one.
    sizes: Arc<Mutex<BTreeMap<ContainerId, u64>>>,
    /// Permits to measure.
    walks: Arc<Semaphore>,
}

impl Disk {
    pub(super) fn new(options: &IsolatorOptions) -> Self {
        Self {
            is_enforced: options.enforce_disk_quota,
            interval: options.disk_watch_interval,
            sizes: Arc::default(),
            walks: Arc::new(Semaphore::new(MAX_WALKS_AT_ONCE)),
        }
    }

    fn sizes(&self) -> MutexGuard<'_, BTreeMap<ContainerId, u64>> {
        self.sizes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Measures a sandbox again and again, until it exceeds a quota that is enforced.
    async fn measure(self, container: Container) -> Limitation {
        loop {
            sleep(self.interval).await;
            let _permit = self.walks.acquire().await;
            let directory = container.directory.clone();
            let used = spawn_blocking(move || size(&directory)).await.unwrap_or(0);
            self.sizes().insert(container.id.clone(), used);
            let limit = container.resources.borrow().disk_bytes;
            // The resources are unknown while the agent recovers.
            if self.is_enforced && limit > 0 && used > limit {
                return limitation(used, limit);
            }
        }
    }
}

impl Isolator for Disk {
    fn watch(&self, container: &Container) -> Option<Answer<Limitation>> {
        Some(Box::pin(self.clone().measure(container.clone())))
    }

    fn usage(&self, container: &Container, _: &[&Entry], usage: &mut ResourceStatistics) {
        usage.disk_used_bytes = self.sizes().get(&container.id).copied();
        usage.disk_limit_bytes =
            Some(container.resources.borrow().disk_bytes).filter(|limit| *limit > 0);
    }

    fn cleanup(&self, id: &ContainerId) {
        self.sizes().remove(id);
    }
}

fn limitation(used: u64, limit: u64) -> Limitation {
    let message = format!(
        "Disk usage ({} MB) exceeds quota ({} MB)",
        megabytes(used),
        megabytes(limit)
    );
    Limitation {
        resource: LimitedResource::Disk,
        limit,
        message,
    }
}

/// Returns the disk space that a folder uses.
fn size(folder: &Path) -> u64 {
    let Ok(mut walk) = Walk::new(folder) else {
        return 0;
    };
    let mut size = 0;
    let mut hard_links = BTreeSet::new();
    while let Some(step) = walk.step() {
        // Files can vanish at any time.
        if let Step::Entry(name) = step
            && let Ok(found) = statat(walk.folder(), &name, AtFlags::SYMLINK_NOFOLLOW)
        {
            let is_folder = FileType::from_raw_mode(found.st_mode).is_dir();
            if is_folder || found.st_nlink == 1 || hard_links.insert(found.st_ino) {
                size += u64::try_from(found.st_blocks).unwrap_or(0) * BLOCK_BYTES;
            }
            if is_folder {
                let _ = walk.enter(&name);
            }
        }
    }
    size
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn files_count_and_links_do_not() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("a")).unwrap();
        fs::write(folder.path().join("a/b"), vec![1; 1 << 20]).unwrap();
        std::os::unix::fs::symlink("/", folder.path().join("root")).unwrap();
        fs::hard_link(folder.path().join("a/b"), folder.path().join("c")).unwrap();
        let size = size(folder.path());
        assert!((1 << 20..2 << 20).contains(&size), "{size}");
    }
}
