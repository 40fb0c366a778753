//! The results of a batch's commands. Those of a detached batch are in the log in its driver's sandbox.

use std::collections::HashSet;
use std::error::Error;

use client::cluster::Cluster;
use frameworks::batch_log::{Parser, Record};
use frameworks::detached::LOG_FILE;
use messages::v1::{Task, TaskState};
use model::batch::Progress;
use scheduler_core::Timestamp;
use task_names::TaskName;

use super::Batch;
use crate::find::{all_tasks, is_active, last_time};
use crate::output::note;
use crate::scheduler::recorded;

/// Follows the log of a detached batch. Each new driver writes all of it again.
#[derive(Default)]
pub(crate) struct LogReader {
    /// The task whose log is being read.
    pub(crate) driver: Option<Task>,
    offset: u64,
    parser: Parser,
    /// The keys of the records that were read.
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
            let part = cluster
                .read_sandbox(driver, LOG_FILE, self.offset.try_into()?)
                .await?;
            if part.end() <= self.offset {
                break;
            }
            let records = self.parser.push(&part.data)?.into_iter();
            self.unreturned
                .extend(records.filter(|it| self.seen.insert(it.key().to_owned())));
            self.offset = part.end();
        }
        Ok(std::mem::take(&mut self.unreturned))
    }

    /// Turns to the latest driver that has a log. One that was stopped early has none.
    async fn find_driver(
        &mut self,
        cluster: &Cluster,
        batch: &Batch,
    ) -> Result<(), Box<dyn Error>> {
        let Some(job) = &batch.job else {
            return Ok(());
        };
        let is_live = |task: &Task| {
            job.instances
                .iter()
                .any(|it| it.task_id.as_str() == task.task_id.value)
        };
        if self.driver.as_ref().is_some_and(is_live) {
            return Ok(());
        }
        // The master may also know the drivers of a removed batch with this name.
        let created = job
            .version
            .parse::<Timestamp>()?
            .since(Timestamp(0))
            .as_secs_f64();
        let is_own = |task: &Task| {
            last_time(task) > created
                && TaskName::of(task).is_some_and(|it| it.workload == job.name)
        };
        let (known, recorded) = (cluster.tasks().await?, recorded::tasks(job));
        let mut drivers: Vec<_> = all_tasks(&known)
            .filter(|it| is_live(it) || is_own(it))
            .chain(&recorded)
            .collect();
        drivers.sort_by(|a, b| {
            is_live(b)
                .cmp(&is_live(a))
                .then(last_time(b).total_cmp(&last_time(a)))
        });
        for driver in drivers {
            match cluster.read_sandbox(driver, LOG_FILE, -1).await {
                Err(error) if error.is_missing_file() && !error.is_removed() => continue,
                found => found?,
            };
            if self
                .driver
                .as_ref()
                .is_none_or(|it| it.task_id != driver.task_id)
            {
                (self.driver, self.offset, self.parser) =
                    (Some(driver.clone()), 0, Parser::default());
            }
            break;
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
        match self.logged_outcome(cluster).await {
            Ok(Some(outcome)) => return Ok(outcome),
            Ok(None) => {}
            Err(error) => note(&format!("The batch's log can't be read: {error}")),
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

    /// Returns the outcome by the log of a detached batch, if there is one yet.
    pub(crate) async fn logged_outcome(
        &mut self,
        cluster: &Cluster,
    ) -> Result<Option<Outcome>, Box<dyn Error>> {
        let mut log = LogReader::default();
        let records = log.read(cluster, self).await?;
        // The framework's own figure stands still while its driver is away.
        let running = self
            .tasks(cluster)
            .await?
            .iter()
            .filter(|it| is_active(it))
            .count();
        Ok(log.driver.map(|_| self.count(&records, running)))
    }

    fn count(&self, records: &[Record], running: usize) -> Outcome {
        let failures: Vec<_> = records.iter().filter(|it| it.has_failed()).collect();
        let left = self.total().saturating_sub(records.len());
        let running = running.min(left);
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
