//! The results of a batch that is a framework of its own.

use std::collections::HashSet;
use std::error::Error;

use client::cluster::Cluster;
use messages::v1::{Task, TaskState};

use super::Batch;
use super::lookup::split_command;
use crate::find::all_tasks;

impl Batch {
    /// Returns the tasks of its commands that the master knows, the active ones first.
    pub(crate) async fn tasks(&self, cluster: &Cluster) -> Result<Vec<Task>, Box<dyn Error>> {
        let tasks = cluster.tasks().await?;
        let own = all_tasks(&tasks).filter(|task| task.framework_id.value == self.framework_id());
        Ok(own.cloned().collect())
    }

    /// Returns the last tasks of the commands that have failed.
    pub(crate) async fn failures(&self, cluster: &Cluster) -> Result<Vec<Task>, Box<dyn Error>> {
        let mut failures = self.tasks(cluster).await?;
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
        failures.truncate(self.progress().failed);
        Ok(failures)
    }
}

/// Finds the task of a command such as `build:7`.
pub(crate) async fn command(cluster: &Cluster, text: &str) -> Result<Option<Task>, Box<dyn Error>> {
    let Some((name, number)) = split_command(text).filter(|_| text.contains(':')) else {
        return Ok(None);
    };
    let Some(batch) = super::find(cluster, name).await? else {
        return Ok(None);
    };
    let is_meant = |task: &Task| split_command(&task.name).is_some_and(|(_, own)| own == number);
    Ok(batch.tasks(cluster).await?.into_iter().find(is_meant))
}
