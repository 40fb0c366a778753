//! Prints the output of an attached batch.

use std::collections::HashSet;
use std::error::Error;
use std::time::Duration;

use client::cluster::Cluster;
use messages::v1::{Task, TaskState};
use tokio::time::sleep;

use super::{Logs, MAX_MERGED, sort_commands};
use crate::batches::Batch;
use crate::find::is_active;
use crate::outage::Outage;
use crate::output::note;

/// Interval for asking for further results.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Prints the output of one command after another. While following, each appears when it has ended.
pub(super) async fn print(
    logs: &Logs,
    cluster: &Cluster,
    mut batch: Batch,
) -> Result<(), Box<dyn Error>> {
    let logs = Logs {
        is_of_batch: true,
        ..logs.clone()
    };
    let is_shown =
        |task: &Task| !is_active(task) || (!logs.follow && task.state() == TaskState::TaskRunning);
    let mut printed = HashSet::new();
    let mut unreadable = 0;
    loop {
        let mut tasks = batch.tasks(cluster).await?;
        tasks.retain(|task| is_shown(task) && printed.insert(task.task_id.value.clone()));
        sort_commands(&mut tasks);
        if tasks.len() > MAX_MERGED && !logs.follow {
            note(&format!(
                "Showing the last {MAX_MERGED} of {} commands. --follow has no such limit.",
                tasks.len()
            ));
            tasks.drain(..tasks.len() - MAX_MERGED);
        }
        unreadable += logs.print_commands(cluster, tasks, true).await?;
        if !logs.follow || batch.is_over() {
            break;
        }
        await_progress(cluster, &mut batch).await?;
    }
    note(&format!("{} {}", batch.name, batch.summary()));
    let progress = batch.progress();
    if logs.follow && printed.len() < progress.done.saturating_add(progress.failed) {
        return Err("The master has forgotten some commands. `mesos run --output` collects the output of all.".into());
    }
    if unreadable > 0 {
        return Err("The output of some commands is missing.".into());
    }
    Ok(())
}

/// Waits, and reads the batch again. Outlasts a failover.
async fn await_progress(cluster: &Cluster, batch: &mut Batch) -> Result<(), Box<dyn Error>> {
    let mut outage = Outage::default();
    loop {
        sleep(POLL_INTERVAL).await;
        match batch.refresh(cluster).await {
            Ok(()) => return Ok(()),
            Err(error) => outage.tolerate(error)?,
        }
    }
}
