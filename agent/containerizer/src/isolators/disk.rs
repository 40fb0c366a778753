//! `disk/du`: the size of sandboxes and persistent volumes.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use extensions::output::TIMES_FILE;
use messages::v1::resource::disk_info::source::Type;
use messages::v1::{DiskStatistics, ResourceStatistics};
use model::ids::ContainerId;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::IsolatorOptions;
use crate::container::Container;
use crate::containerizer::{Answer, Limitation, LimitedResource};
use crate::footprint;
use crate::isolator::{Isolator, IsolatorFuture, megabytes};
use crate::process_table::Entry;
use crate::resources::bytes;

pub(super) const NAME: &str = "disk/du";

/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// Maximum number of containers that are measured at the same time.
const MAX_WALKS_AT_ONCE: usize = 4;

#[derive(Debug, Clone)]
pub(super) struct Disk {
    work_dir: PathBuf,
    /// Whether containers that exceed a quota are killed.
    is_enforced: bool,
    /// Time between measurements.
    interval: Duration,
    /// The last measurement of each container. A walk can take minutes, so no request causes one.
    measured: Arc<Mutex<BTreeMap<ContainerId, Measurement>>>,
    /// Permits to measure.
    walks: Arc<Semaphore>,
}

#[derive(Debug)]
struct Measurement {
    /// The bytes in each folder.
    sizes: BTreeMap<PathBuf, u64>,
    /// An exceeded quota that is enforced.
    limitation: Option<Limitation>,
}

impl Disk {
    pub(super) fn new(options: &IsolatorOptions) -> Self {
        Self {
            work_dir: options.work_dir.clone(),
            is_enforced: options.enforce_disk_quota,
            interval: options.disk_watch_interval,
            measured: Arc::default(),
            walks: Arc::new(Semaphore::new(MAX_WALKS_AT_ONCE)),
        }
    }

    fn measured(&self) -> MutexGuard<'_, BTreeMap<ContainerId, Measurement>> {
        self.measured.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the sandbox and the persistent volumes of a container, each with its quota.
    fn quotas(&self, container: &Container) -> BTreeMap<PathBuf, DiskStatistics> {
        let resources = container.resources();
        let sandbox = DiskStatistics {
            limit_bytes: Some(resources.sandbox_bytes()).filter(|limit| *limit > 0),
            ..DiskStatistics::default()
        };
        let volumes = resources.volumes().filter_map(|volume| {
            let quota = DiskStatistics {
                source: volume.disk()?.source.clone(),
                persistence: volume.disk()?.persistence.clone(),
                limit_bytes: volume
                    .amount()
                    .filter(|_| !volume.is_unsized_volume())
                    .map(bytes),
                used_bytes: None,
            };
            Some((volume.volume_path(&self.work_dir)?, quota))
        });
        let sandbox = (container.directory.clone(), sandbox);
        volumes.chain([sandbox]).collect()
    }

    /// Measures a container again and again, until it exceeds a quota that is enforced.
    async fn measure(self, container: Arc<Container>) {
        loop {
            sleep(self.interval).await;
            let _permit = self.walks.acquire().await;
            let folders = self.quotas(&container).into_keys();
            let own = Arc::clone(&container);
            let measure = move |folder: PathBuf| {
                let size = size_with_changes(&own, &folder);
                (folder, size)
            };
            let walking = spawn_blocking(|| folders.map(measure).collect());
            let sizes: BTreeMap<_, _> = walking.await.unwrap_or_default();
            // The quotas may have changed during the walk.
            let mut quotas = self.quotas(&container).into_iter();
            let limitation =
                quotas.find_map(|(folder, quota)| excess(&quota, *sizes.get(&folder)?));
            let limitation = limitation.filter(|_| self.is_enforced);
            let is_exceeded = limitation.is_some();
            let measurement = Measurement { sizes, limitation };
            self.measured().insert(container.id.clone(), measurement);
            if is_exceeded {
                return;
            }
        }
    }
}

impl Isolator for Disk {
    fn watch(&self, container: &Arc<Container>) -> Option<Answer<()>> {
        Some(Box::pin(self.clone().measure(Arc::clone(container))))
    }

    fn limitation(&self, container: &Container) -> Option<Limitation> {
        self.measured().get(&container.id)?.limitation.clone()
    }

    fn usage(&self, container: &Container, _: &[&Entry], usage: &mut ResourceStatistics) {
        let (quotas, measured) = (self.quotas(container), self.measured());
        let sizes = measured.get(&container.id).map(|it| &it.sizes);
        for (folder, mut quota) in quotas {
            quota.used_bytes = sizes.and_then(|sizes| sizes.get(&folder)).copied();
            if folder == container.directory {
                usage.disk_used_bytes = quota.used_bytes;
                usage.disk_limit_bytes = quota.limit_bytes;
            }
            if quota.limit_bytes.is_some() || quota.persistence.is_some() {
                usage.disk_statistics.push(quota);
            }
        }
    }

    fn cleanup<'a>(&'a self, container: &'a Container) -> IsolatorFuture<'a> {
        self.measured().remove(&container.id);
        Box::pin(async { Ok(()) })
    }
}

/// Describes a quota that is exceeded. That of a `MOUNT` disk never is, since its file system enforces it.
fn excess(quota: &DiskStatistics, used: u64) -> Option<Limitation> {
    let is_mount = quota.source.iter().any(|it| it.r#type() == Type::Mount);
    let limit = quota
        .limit_bytes
        .filter(|limit| used > *limit && !is_mount)?;
    let volume = quota.persistence.as_ref();
    let message = format!(
        "Disk usage ({} MB) exceeds quota ({} MB){}",
        megabytes(used),
        megabytes(limit),
        volume.map_or(String::new(), |it| format!(
            " of persistent volume '{}'",
            it.id
        ))
    );
    Some(Limitation {
        resource: LimitedResource::Disk,
        limit,
        message,
    })
}

/// Returns the size of a container's folder. Its changes to its images count for the sandbox, and its output
/// does not.
fn size_with_changes(container: &Container, folder: &Path) -> u64 {
    let mut folders = vec![folder.to_owned()];
    if folder != container.directory {
        return footprint::size(&folders).bytes;
    }
    folders.extend_from_slice(&container.record.get().images.changes);
    // The files may grow or be rotated during the walk.
    let output_before = output_bytes(folder);
    let all = footprint::size(&folders).bytes;
    all.saturating_sub(output_before.max(output_bytes(folder)))
}

/// Returns the size of the output in a sandbox, and in those of its nested containers. Rotation has its own limits,
/// which can exceed the quota.
fn output_bytes(sandbox: &Path) -> u64 {
    let entries = |folder: PathBuf| fs::read_dir(folder).into_iter().flatten().flatten();
    let nested = entries(sandbox.join("containers")).map(|entry| entry.path());
    (nested.chain([sandbox.to_owned()]).flat_map(entries))
        .filter(|entry| entry.file_name().to_str().is_some_and(is_output))
        .filter_map(|entry| entry.metadata().ok())
        .filter(fs::Metadata::is_file)
        .map(|file| file.blocks() * BLOCK_BYTES)
        .sum()
}

/// Returns whether a file is `stdout`, `stderr`, the times of their lines, or a rotated part of one of them.
fn is_output(name: &str) -> bool {
    let base = match name.rsplit_once('.') {
        Some((base, part)) if part.parse::<u16>().is_ok() => base,
        _ => name,
    };
    ["stdout", "stderr", TIMES_FILE].contains(&base)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_does_not_count_for_the_quota() {
        let folder = tempfile::tempdir().unwrap();
        let container = Container::in_folder("c", folder.path());
        let sandbox = &container.directory;
        fs::create_dir_all(sandbox.join("containers/inner")).unwrap();
        for name in [
            "stdout",
            "stderr.1",
            "containers/inner/stdout",
            "stdout.txt",
        ] {
            fs::write(sandbox.join(name), vec![1; 1 << 20]).unwrap();
        }
        assert_eq!(size_with_changes(&container, sandbox) >> 20, 1);
    }
}
