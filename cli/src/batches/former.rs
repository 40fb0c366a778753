//! The detached batches of release 1.13. Each is a job, whose task, the *driver*, has the results in a log in its sandbox.

use std::collections::HashSet;
use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use client::cluster::Cluster;
use frameworks::batch_log::{Parser, Record};
use frameworks::detached::{self, LOG_FILE};
use http::Method;
use messages::v1::Task;
use messages::v1::master::response::GetFrameworks;
use messages::v1::master::response::get_frameworks::Framework;
use model::batch::Progress;
use scheduler_core::{Name, Timestamp};
use scheduler_formats::status::Status;
use serde::de::IgnoredAny;
use task_names::TaskName;
use tokio::time::{Instant, sleep};

use super::results::Outcome;
use super::{Batch, find, is_called, label};
use crate::find::{all_tasks, is_active, last_time};
use crate::scheduler::owners::{candidates, owner};
use crate::scheduler::{Scheduler, Workloads as _, recorded};

/// Maximum time to wait for the end of a cancelled driver. Its machine may be away.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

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

/// Returns the services and jobs of all schedulers, among which a batch with this name may be.
pub(super) async fn workloads(
    cluster: &Cluster,
    frameworks: &GetFrameworks,
    text: &str,
) -> Result<Vec<Status>, Box<dyn Error>> {
    let mut workloads = Vec::new();
    for scheduler in candidates(cluster).await? {
        let mut known = frameworks
            .frameworks
            .iter()
            .chain(&frameworks.completed_frameworks);
        match scheduler.get::<Vec<Status>>("workloads").await {
            Ok(own) => workloads.extend(own),
            // Only a detached batch is worth the wait for another scheduler.
            Err(_)
                if known.any(|it| is_detached(it) && is_called(&it.framework_info.name, text)) =>
            {
                let patient = Scheduler::chosen(cluster, scheduler.choice().to_owned());
                workloads.extend(patient.get::<Vec<Status>>("workloads").await?);
            }
            Err(_) => {}
        }
    }
    Ok(workloads)
}

/// Adds the group to the name of a detached batch. Returns any other name as it is.
pub(crate) async fn whole_name(
    scheduler: &Scheduler<'_>,
    name: &Name,
) -> Result<Name, Box<dyn Error>> {
    let Err(unknown) = scheduler.select(name).await else {
        return Ok(name.clone());
    };
    match find(scheduler.cluster, name.as_str()).await? {
        Some(batch) if batch.job.is_some() => {
            batch.check_name(scheduler.cluster, name.as_str()).await?;
            Ok(batch.name.parse()?)
        }
        Some(_) => Err(format!("'{name}' is a batch without --detach. `mesos kill {name}` cancels it, and `mesos run --retry_failed` repeats its failures").into()),
        None => Err(unknown.into()),
    }
}

pub(super) fn is_detached(framework: &Framework) -> bool {
    label(framework, detached::LABEL).is_some()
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
    fn has_driver(&self) -> bool {
        self.job
            .as_ref()
            .is_some_and(|it| !it.active_runs.is_empty() || !it.instances.is_empty())
    }

    /// Ends the run of its job, if it has one.
    pub(super) async fn stop_driver(&mut self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        if self.has_driver() {
            let scheduler = owner(cluster, &self.name.parse()?, true).await?;
            let path = format!("kill/{}", self.name);
            scheduler
                .call::<IgnoredAny>(Method::POST, &path, Bytes::new())
                .await?;
            // A driver that is just starting could subscribe a further framework.
            let start = Instant::now();
            while self.has_driver() && start.elapsed() < STOP_TIMEOUT {
                sleep(POLL_INTERVAL).await;
                self.refresh(cluster).await?;
            }
        }
        Ok(())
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
