//! Collects the results that a detached batch of release 1.13 has stored.
//!
//! Such a batch is a job. Its task, the *driver*, has left a description and a log of the commands in its sandbox.

use std::error::Error;

use client::cluster::Cluster;
use messages::v1::Task;
use scheduler_batch::batch_log::{self, Record};
use serde::Deserialize;
use tokio::sync::mpsc::unbounded_channel;

use super::collection::{Collection, NEEDS_BATCH};
use crate::find::last_time;
use crate::output::note;
use crate::scheduler::owners::Owners;
use crate::scheduler::recorded;

const LOG_FILE: &str = "batch.log";
const DESCRIPTION_FILE: &str = "batch/description.json";

#[derive(Deserialize)]
struct Description {
    /// The values of `mesos run --collect`.
    collect: Vec<String>,
}

/// Copies the output and the results of the commands that have ended. Fails unless the batch has succeeded.
pub(super) async fn collect(
    collection: &Collection,
    cluster: &Cluster,
    name: &str,
) -> Result<(), Box<dyn Error>> {
    let owners = Owners::of(cluster, name).await;
    let (_, job) = owners.workloads().next().ok_or(NEEDS_BATCH)?;
    let (driver, records) = latest_log(cluster, recorded::tasks(job)).await?;
    let mut json = Vec::new();
    cluster
        .download(&driver, DESCRIPTION_FILE, &mut json)
        .await?;
    let description: Description = serde_json::from_slice(&json)?;
    let count = records.len();
    let folder = collection.open(&description.collect, count)?;
    let (sender, receiver) = unbounded_channel();
    for record in records {
        sender.send(record)?;
    }
    drop(sender);
    (folder.fetch_all(receiver, cluster, "The same command tries again")).await?;
    note(&format!("Collected {count} commands of {name}."));
    if job.runs.iter().any(|run| run.has_succeeded) {
        return Ok(());
    }
    Err("Some of its commands have failed or have not run. Submit those again with `mesos run --detach`.".into())
}

/// Returns the latest driver that has a log, with its records.
async fn latest_log(
    cluster: &Cluster,
    mut drivers: Vec<Task>,
) -> Result<(Task, Vec<Record>), Box<dyn Error>> {
    drivers.sort_by(|one, other| last_time(other).total_cmp(&last_time(one)));
    for driver in drivers {
        match cluster.read_sandbox(&driver, LOG_FILE, -1).await {
            Err(error) if error.is_missing_file() && !error.is_removed() => continue,
            found => found?,
        };
        let mut log = Vec::new();
        cluster.download(&driver, LOG_FILE, &mut log).await?;
        return Ok((driver, batch_log::parse(&String::from_utf8_lossy(&log))?));
    }
    Err(NEEDS_BATCH.into())
}
