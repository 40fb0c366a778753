//! The instances of a service with `restart: on-failure` or `never` that have done their work.

use model::TaskId;
use serde::{Deserialize, Serialize};

use super::Workload;
use crate::{InstanceId, Timestamp, Version};

/// An instance whose task has exited by itself. It counts for its configuration, and is not replaced.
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
    /// Whether it has exited with another status, under `restart: never`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_failed: bool,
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

    /// Returns whether an instance has failed with a configuration, and is not restarted.
    pub fn has_failed_instance(&self, config: Version) -> bool {
        self.finished_with(config).any(|it| it.1.has_failed)
    }

    /// Forgets the finished instances of all but these configurations.
    pub(crate) fn keep_finished(&mut self, configs: &[Version]) {
        let all = std::mem::take(&mut self.finished).into_iter();
        self.finished = all.filter(|it| configs.contains(&it.1.config)).collect();
    }
}
