//! The size of the fetcher's cache. Fetchers are separate processes, so the agent measures the files.

use std::fs::{self, DirEntry};
use std::path::Path;
use std::time::Duration;

use runtime::{Node, World};

/// Time between two measurements.
const MEASURE_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum number of files that are counted in a folder. Its user could put any number there.
const MAX_FILES: usize = 100_000;

/// Publishes the limit of the cache and its use. Measures in the background, because a file system
/// can hang.
pub(crate) fn publish(options: &containerizer::Options, node: &Node) {
    let metrics = node.metrics();
    let total = metrics.gauge("containerizer/fetcher/cache_size_total_bytes");
    total.set(options.fetcher_cache_bytes as f64);
    let used = metrics.gauge("containerizer/fetcher/cache_size_used_bytes");
    if !matches!(node.world(), World::Real) {
        return;
    }
    let folder = options.fetcher_cache_dir.clone();
    tokio::spawn(async move {
        loop {
            let folder = folder.clone();
            if let Ok(bytes) = tokio::task::spawn_blocking(move || fullest_bytes(&folder)).await {
                used.set(bytes as f64);
            }
            tokio::time::sleep(MEASURE_INTERVAL).await;
        }
    });
}

/// Returns the size of the fullest user's cache, since the limit applies to each. Follows no links.
fn fullest_bytes(folder: &Path) -> u64 {
    let users = entries(folder).filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir()));
    let bytes = |user: DirEntry| {
        let path = user.path();
        let sizes = entries(&path).filter_map(|it| Some(it.metadata().ok()?.len()));
        sizes.fold(0, u64::saturating_add)
    };
    users.map(bytes).max().unwrap_or(0)
}

fn entries(folder: &Path) -> impl Iterator<Item = DirEntry> + use<> {
    fs::read_dir(folder)
        .into_iter()
        .flatten()
        .take(MAX_FILES)
        .flatten()
}
