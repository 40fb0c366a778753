//! The agent's counters.

use messages::v1;

/// Counters since the start of the agent. Their metric names are `slave/<field>`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Tasks that ended in `TASK_FINISHED`.
    pub tasks_finished: u64,
    /// Tasks that ended in `TASK_FAILED`.
    pub tasks_failed: u64,
    /// Tasks that ended in `TASK_KILLED`.
    pub tasks_killed: u64,
    /// Tasks that ended in `TASK_LOST`.
    pub tasks_lost: u64,
    /// Tasks that ended in `TASK_GONE`.
    pub tasks_gone: u64,
    /// Executors whose container ended.
    pub executors_terminated: u64,
    /// Executors killed to free their resources.
    pub executors_preempted: u64,
    /// Executors killed because they filled the disk.
    pub executors_evicted: u64,
    /// Executors killed because the tasks of their team together used more memory than its quota.
    pub executors_over_quota: u64,
    /// Accepted status updates.
    pub valid_status_updates: u64,
    /// Refused status updates.
    pub invalid_status_updates: u64,
    /// Forwarded messages between executors and frameworks.
    pub valid_framework_messages: u64,
    /// Dropped messages between executors and frameworks.
    pub invalid_framework_messages: u64,
    /// Containers that could not be launched.
    pub container_launch_errors: u64,
    /// Nested containers and sessions that were refused for their limit.
    pub nested_containers_refused: u64,
    /// Operations that were carried out.
    pub operations_finished: u64,
    /// Operations that failed, were invalid or were dropped.
    pub operations_failed: u64,
    /// Errors during recovery.
    pub recovery_errors: u64,
    /// Paths removed; the metric is `gc/path_removals_succeeded`.
    pub path_removals_succeeded: u64,
    /// Paths that could not be removed; the metric is `gc/path_removals_failed`.
    pub path_removals_failed: u64,
}

impl Counters {
    /// Counts a task that ended in `state`.
    pub(crate) fn count_terminal(&mut self, state: v1::TaskState) {
        match state {
            v1::TaskState::TaskFinished => self.tasks_finished += 1,
            v1::TaskState::TaskFailed => self.tasks_failed += 1,
            v1::TaskState::TaskKilled => self.tasks_killed += 1,
            v1::TaskState::TaskLost => self.tasks_lost += 1,
            v1::TaskState::TaskGone => self.tasks_gone += 1,
            _ => {}
        }
    }
}
