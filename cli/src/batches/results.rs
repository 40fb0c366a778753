//! The results of a batch's commands. Those of a detached batch are in the log in its driver's sandbox.

use std::collections::HashSet;
use std::error::Error;

use client::cluster::Cluster;
use frameworks::batch_log::{Parser, Record};
use frameworks::detached::LOG_FILE;
use messages::v1::{Task, TaskState};
use model::batch::Progress;

use super::Batch;
use crate::find::all_tasks;
use crate::output::note;
use crate::scheduler::recorded;

/// Follows the log of a detached batch. Each new driver writes all of it again.
#[derive(Default)]
pub(crate) struct LogReader {
    /// The task whose log is being read.
    pub(crate) driver: Option<Task>,
    offset: u64,
    parser: Parser,
    /// The names of the commands whose records were read.
    seen: HashSet<String>,
    /// The records that were read before an error.
    unreturned: Vec<Record>,
}

/// The state of all commands of a batch.
pub(crate) struct Outcome {
    pub(crate) progress: Option<Progress>,
    /// The last tasks of the commands that have failed.
    pub(crate) failures: Vec<Task>,
}

impl LogReader {
    /// Refreshes a batch, and returns its new records. If the batch is over then, there are no further ones.
    pub(crate) async fn read(
        &mut self,
        cluster: &Cluster,
        batch: &mut Batch,
    ) -> Result<Vec<Record>, Box<dyn Error>> {
        batch.refresh(cluster).await?;
        self.find_driver(cluster, batch).await?;
        while let Some(driver) = &self.driver {
            let part = match cluster
                .read_sandbox(driver, LOG_FILE, self.offset.try_into()?)
                .await
            {
                Err(error) if error.is_missing_file() && !batch.is_over() => break,
                part => part?,
            };
            if part.end() <= self.offset {
                break;
            }
            let records = self.parser.push(&part.data)?.into_iter();
            self.unreturned
                .extend(records.filter(|it| self.seen.insert(it.name().to_owned())));
            self.offset = part.end();
        }
        Ok(std::mem::take(&mut self.unreturned))
    }

    /// Turns to the present driver, or to the last one if the batch is over.
    async fn find_driver(
        &mut self,
        cluster: &Cluster,
        batch: &Batch,
    ) -> Result<(), Box<dyn Error>> {
        let Some(job) = &batch.job else {
            return Ok(());
        };
        let ended = job
            .runs
            .iter()
            .find_map(|it| it.task_id.as_ref())
            .filter(|_| batch.is_over());
        let Some(id) = job.instances.first().map(|it| &it.task_id).or(ended) else {
            return Ok(());
        };
        let is_driver = |it: &&Task| it.task_id.value == id.as_str();
        if self.driver.iter().all(|it| !is_driver(&it)) {
            let (known, recorded) = (cluster.tasks().await?, recorded::tasks(job));
            self.driver = recorded.iter().chain(&known.tasks).find(is_driver).cloned();
            (self.offset, self.parser) = (0, Parser::default());
        }
        Ok(())
    }
}

impl Batch {
    /// Returns the tasks of its commands that the master knows, the active ones first.
    pub(crate) async fn tasks(&self, cluster: &Cluster) -> Result<Vec<Task>, Box<dyn Error>> {
        let tasks = cluster.tasks().await?;
        let own = all_tasks(&tasks)
            .filter(|it| Some(it.framework_id.value.as_str()) == self.framework_id());
        Ok(own.cloned().collect())
    }

    pub(crate) async fn outcome(&mut self, cluster: &Cluster) -> Result<Outcome, Box<dyn Error>> {
        if self.job.is_some() {
            let mut log = LogReader::default();
            match log.read(cluster, self).await {
                Ok(records) if log.driver.is_some() => return Ok(self.count(&records)),
                Ok(_) => {}
                Err(error) => note(&format!("The batch's log can't be read: {error}")),
            }
        }
        let (progress, mut failures) = (self.progress(), self.tasks(cluster).await?);
        // A later attempt may have succeeded.
        let others = failures.iter().filter(|it| {
            !matches!(
                it.state(),
                TaskState::TaskFailed | TaskState::TaskError | TaskState::TaskKilled
            )
        });
        let mut settled: HashSet<_> = others.map(|it| it.name.clone()).collect();
        failures.reverse();
        failures.retain(|it| settled.insert(it.name.clone()));
        // The master also kills commands that then run again.
        failures.sort_by_key(|it| it.state() == TaskState::TaskKilled);
        failures.truncate(progress.map_or(0, |it| it.failed));
        Ok(Outcome { progress, failures })
    }

    fn count(&self, records: &[Record]) -> Outcome {
        let failures: Vec<_> = records.iter().filter(|it| it.has_failed()).collect();
        let left = self.total().saturating_sub(records.len());
        let running = self.progress().map_or(0, |it| it.running.min(left));
        let progress = Progress {
            done: records.len() - failures.len(),
            running,
            waiting: left - running,
            failed: failures.len(),
        };
        Outcome {
            progress: Some(progress),
            failures: failures.into_iter().filter_map(Record::task).collect(),
        }
    }
}

/// Finds a command such as `build-7` in the log of its detached batch.
pub(crate) async fn command(cluster: &Cluster, text: &str) -> Result<Option<Task>, Box<dyn Error>> {
    let Some((name, number)) = text
        .rsplit_once('-')
        .filter(|it| it.1.parse::<u64>().is_ok())
    else {
        return Ok(None);
    };
    let Some(mut batch) = super::find(cluster, name)
        .await?
        .filter(|it| it.job.is_some())
    else {
        return Ok(None);
    };
    let is_meant = |name: &str| name.rsplit('-').next() == Some(number);
    let records = LogReader::default().read(cluster, &mut batch).await?;
    match records.iter().find(|it| is_meant(it.name())) {
        Some(record) => Ok(record.task()),
        None => Ok(batch
            .tasks(cluster)
            .await?
            .into_iter()
            .find(|it| is_meant(&it.name))),
    }
}
