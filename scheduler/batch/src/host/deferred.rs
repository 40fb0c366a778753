//! Ends that the master has reported, held back until an agent can tell the details, or knows better.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use messages::v1::TaskStatus;

use super::PoolKey;

#[derive(Debug, Default)]
pub(super) struct DeferredEnds {
    /// The end of each task, with the time at which it counts.
    by_task: BTreeMap<String, (Duration, PoolKey, TaskStatus)>,
    by_time: BTreeSet<(Duration, String)>,
}

impl DeferredEnds {
    /// Adds an end. It replaces an earlier one of its task, and keeps that one's time.
    pub(super) fn add(&mut self, due: Duration, pool: PoolKey, status: TaskStatus) {
        let task = status.task_id.value.clone();
        let due = self.by_task.get(&task).map_or(due, |it| it.0);
        self.by_time.insert((due, task.clone()));
        self.by_task.insert(task, (due, pool, status));
    }

    /// Takes a task's end out, if there is one.
    pub(super) fn remove(&mut self, task: &str) -> Option<(PoolKey, TaskStatus)> {
        let (task, (due, pool, status)) = self.by_task.remove_entry(task)?;
        self.by_time.remove(&(due, task));
        Some((pool, status))
    }

    pub(super) fn next(&self) -> Option<Duration> {
        self.by_time.first().map(|it| it.0)
    }

    pub(super) fn pop_due(&mut self, now: Duration) -> Option<(PoolKey, TaskStatus)> {
        let (_, task) = self.by_time.first().filter(|it| it.0 <= now)?.clone();
        self.remove(&task)
    }
}
