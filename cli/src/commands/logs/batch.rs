//! Prints the output of a batch that is a framework of its own, and collects that of a detached batch of release 1.13.

use std::collections::HashSet;
use std::error::Error;
use std::time::Duration;

use client::cluster::Cluster;
use frameworks::batch_log::Record;
use frameworks::detached::Description;
use messages::v1::{Task, TaskState};
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::sleep;

use super::collection::{Collection, NEEDS_BATCH};
use super::{Logs, MAX_MERGED, sort_commands};
use crate::batches::Batch;
use crate::batches::former::LogReader;
use crate::find::is_active;
use crate::outage::Outage;
use crate::output::note;

/// Interval for asking for further results.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Reads the results of a batch once, or until the batch is over.
struct Watch<'a> {
    cluster: &'a Cluster,
    batch: Batch,
    log: LogReader,
    follow: bool,
    has_read: bool,
}

impl<'a> Watch<'a> {
    fn new(cluster: &'a Cluster, batch: Batch, follow: bool) -> Self {
        Self {
            cluster,
            batch,
            log: LogReader::default(),
            follow,
            has_read: false,
        }
    }

    /// Returns the new records, or `None` at the end. An attached batch has no records.
    async fn next(&mut self) -> Result<Option<Vec<Record>>, Box<dyn Error>> {
        if self.has_read && (!self.follow || self.batch.is_over()) {
            return Ok(None);
        }
        let mut outage = Outage::default();
        loop {
            if std::mem::replace(&mut self.has_read, true) {
                sleep(POLL_INTERVAL).await;
            }
            match self.log.read(self.cluster, &mut self.batch).await {
                Err(error) if self.follow => outage.tolerate(error)?,
                records => return records.map(Some),
            }
        }
    }

    /// Prints the progress. Returns whether all commands are done.
    async fn note_progress(&mut self) -> Result<bool, Box<dyn Error>> {
        let progress = self.batch.outcome(self.cluster).await?.progress;
        note(&format!(
            "{} {}",
            self.batch.name,
            self.batch.summary(progress)
        ));
        Ok(progress.is_some_and(|it| it.done == it.total()))
    }

    /// Prints the progress. Fails if the batch was followed to an end at which some commands are not done.
    async fn conclude(&mut self) -> Result<(), Box<dyn Error>> {
        if self.note_progress().await? || !self.follow {
            return Ok(());
        }
        Err(format!(
            "`mesos why {}` shows why some commands are not done.",
            self.batch.name
        )
        .into())
    }
}

impl Collection {
    /// Collects from a detached batch of release 1.13.
    pub(super) async fn run_former(
        &self,
        cluster: &Cluster,
        batch: Option<Batch>,
        follow: bool,
    ) -> Result<(), Box<dyn Error>> {
        let batch = batch.filter(|it| it.job.is_some()).ok_or(NEEDS_BATCH)?;
        let mut watch = Watch::new(cluster, batch, follow);
        // Only a driver that has a result is sure to have its description.
        let (first, driver) = loop {
            match (watch.next().await?, &watch.log.driver) {
                (None, _) => return watch.conclude().await,
                (Some(records), Some(driver)) if !records.is_empty() => {
                    break (records, driver.clone());
                }
                _ => {}
            }
        };
        let description = Description::download(cluster, &driver).await?;
        let folder = self.open(&description.collect, watch.batch.total())?;
        let (sender, receiver) = unbounded_channel();
        let read = async {
            let (sender, mut next) = (sender, Some(first));
            while let Some(records) = next {
                records.into_iter().for_each(|it| drop(sender.send(it)));
                next = watch.next().await?;
            }
            Ok::<_, Box<dyn Error>>(())
        };
        let (read, fetched) = tokio::join!(
            read,
            folder.fetch_all(receiver, cluster, "The same command tries again")
        );
        read?;
        let concluded = watch.conclude().await;
        fetched?;
        concluded
    }
}

/// Prints the output of one command after another. While following several, each appears when it has ended.
pub(super) async fn print(
    logs: &Logs,
    cluster: &Cluster,
    batch: Batch,
) -> Result<(), Box<dyn Error>> {
    let (is_detached, is_single) = (batch.job.is_some(), batch.total() == 1);
    let logs = Logs {
        is_of_batch: true,
        ..logs.clone()
    };
    let shows_running = is_single || !logs.follow;
    let is_shown = |task: &Task| {
        if is_active(task) {
            shows_running && task.state() == TaskState::TaskRunning
        } else {
            !is_detached
        }
    };
    let mut watch = Watch::new(cluster, batch, logs.follow);
    let (mut printed, mut is_complete) = (HashSet::new(), true);
    while let Some(records) = watch.next().await? {
        let mut tasks: Vec<_> = records.iter().filter_map(Record::task).collect();
        if shows_running || !is_detached {
            tasks.extend(
                watch
                    .batch
                    .tasks(cluster)
                    .await?
                    .into_iter()
                    .filter(is_shown),
            );
        }
        tasks.retain(|it| printed.insert(it.task_id.value.clone()));
        sort_commands(&mut tasks);
        if tasks.len() > MAX_MERGED && !logs.follow {
            note(&format!(
                "Showing the last {MAX_MERGED} of {} commands. --follow has no such limit.",
                tasks.len()
            ));
            tasks.drain(..tasks.len() - MAX_MERGED);
        }
        is_complete &= logs.print_commands(cluster, tasks, !is_single).await? == 0;
    }
    watch.note_progress().await?;
    let ended = watch
        .batch
        .progress()
        .map_or(0, |it| it.done.saturating_add(it.failed));
    if !is_detached && logs.follow && printed.len() < ended {
        return Err("The master has forgotten some commands. `mesos run --output` collects the output of all.".into());
    }
    if is_complete {
        Ok(())
    } else {
        Err("The output of some commands is missing.".into())
    }
}
