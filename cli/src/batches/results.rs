//! The results of a batch that is a framework of its own.

use std::collections::HashSet;
use std::error::Error;

use client::cluster::Cluster;
use messages::v1::{Task, TaskState};
use model::batch::Progress;

use super::Batch;
use super::former::LogReader;
use super::lookup::split_command;
use crate::find::all_tasks;
use crate::output::note;

/// The state of all commands of a batch.
pub(crate) struct Outcome {
    pub(crate) progress: Option<Progress>,
    /// The last tasks of the commands that have failed.
    pub(crate) failures: Vec<Task>,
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
}

/// Finds a command such as `build-7` in the log of its detached batch. As `build:7`, it may also be of an attached one.
pub(crate) async fn command(cluster: &Cluster, text: &str) -> Result<Option<Task>, Box<dyn Error>> {
    let Some((name, number)) = split_command(text) else {
        return Ok(None);
    };
    let Some(mut batch) = super::find(cluster, name)
        .await?
        .filter(|it| it.job.is_some() || text.contains(':'))
    else {
        return Ok(None);
    };
    let is_meant = |name: &str| split_command(name).is_some_and(|it| it.1 == number);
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
