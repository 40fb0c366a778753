//! The instances of a service with `restart: on-failure` that have done their work.

use model::TaskId;
use serde::{Deserialize, Serialize};

use super::Workload;
use crate::{InstanceId, Timestamp, Version};

/// An instance whose task has exited with status 0 by itself. It counts for its configuration, and is not replaced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishedInstance {
    /// Its task.
    pub task_id: TaskId,
    /// The host name of its agent.
    pub host: String,
    /// The version that it ran.
    pub version: Version,
    /// The configuration of that version.
    pub config: Version,
    /// Time of its launch.
    pub staged: Timestamp,
}

impl Workload {
    /// Iterates over the instances that have finished with a configuration.
    pub fn finished_with(
        &self,
        config: Version,
    ) -> impl Iterator<Item = (&InstanceId, &FinishedInstance)> {
        self.finished.iter().filter(move |it| it.1.config == config)
    }

    /// Returns the number of finished instances of the version that serves.
    pub fn finished_count(&self) -> usize {
        self.finished_with(self.serving().config).count()
    }

    /// Forgets the finished instances of all but these configurations.
    pub(crate) fn keep_finished(&mut self, configs: &[Version]) {
        let all = std::mem::take(&mut self.finished).into_iter();
        self.finished = all.filter(|it| configs.contains(&it.1.config)).collect();
    }
}
