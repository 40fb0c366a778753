//! The hosted batches that are newer than a restored state. Only their running commands show them.

use std::collections::BTreeMap;
use std::error::Error;

use client::cluster::Cluster;
use extensions::results::{BatchId, Mark};
use messages::v1::Task;

use super::lookup::find_all;
use crate::find::is_active;
use crate::outage::Outage;

/// Returns the running commands of each batch that no scheduler has.
pub(crate) async fn list(
    cluster: &Cluster,
) -> Result<BTreeMap<BatchId, Vec<Task>>, Box<dyn Error>> {
    let mut batches = BTreeMap::<_, Vec<_>>::new();
    for task in cluster.tasks().await?.tasks.into_iter().filter(is_active) {
        if let Some(mark) = Mark::of(task.labels.as_ref()) {
            batches.entry(mark.batch).or_default().push(task);
        }
    }
    if batches.is_empty() {
        return Ok(batches);
    }
    let ids: Vec<_> = batches.keys().map(ToString::to_string).collect();
    let found = find_all(cluster, &ids, Outage::default()).await?;
    let all = batches.into_iter().zip(found);
    let unknown = all.filter(|(_, found)| matches!(found, Ok(None)));
    Ok(unknown.map(|(batch, _)| batch).collect())
}
