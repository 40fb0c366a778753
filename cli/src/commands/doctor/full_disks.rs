//! The disks of a cluster in which no master leads. A full one stops ZooKeeper, or a single server's master.

use std::path::Path;

use client::cluster::Cluster;
use futures_util::future::join_all;
use membership::config::WORK_DIR;

use super::probe;

/// Returns the names and free fractions of the disks of the masters that still respond, and of this machine's.
pub(super) async fn ask(cluster: &Cluster) -> Vec<(String, f64)> {
    let masters = cluster.standings().await.unwrap_or_default().0;
    let answers = masters.iter().map(async |(master, _)| {
        let address = master.authority();
        let metrics = probe::ask(cluster.client(), &address).await.ok()?.metrics?;
        let (host, _) = address.rsplit_once(':')?;
        Some((format!("master {host}"), metrics.disk_free_fraction()?))
    });
    let own = free_fraction(Path::new(WORK_DIR)).filter(|_| cluster.is_from_init());
    let own = own.map(|free| (format!("{WORK_DIR} on this machine"), free));
    let answers = join_all(answers).await;
    answers.into_iter().flatten().chain(own).collect()
}

fn free_fraction(folder: &Path) -> Option<f64> {
    let disk = rustix::fs::statvfs(folder).ok()?;
    (disk.f_blocks > 0).then(|| disk.f_bavail as f64 / disk.f_blocks as f64)
}
