//! Tells a preemption from other kills. To agents and executors, both are the same.

use messages::v1::task_status::Reason;
use messages::v1::{TaskState, TaskStatus};
use model::claims::{PREEMPTIBLE_LABEL, has_label};

use super::Task;

/// Whether a master has killed a task for a claim.
#[derive(Debug, Clone, Copy)]
pub(super) enum Preempted {
    No,
    Yes,
    /// An agent has reported the task, so an earlier master may have.
    Unknown,
}

impl Task {
    /// Returns whether the task's labels let the master kill it for a claim.
    pub fn is_preemptible(&self) -> bool {
        has_label(self.details.labels.as_ref(), PREEMPTIBLE_LABEL)
    }

    pub(crate) fn mark_preempted(&mut self) {
        self.preempted = Preempted::Yes;
    }

    /// Returns whether a status reports the task's preemption. `was_killed` tells whether this master has sent a kill.
    ///
    /// A kill without a known cause counts. At worst, a task that a user has killed during a failover runs again.
    pub(crate) fn is_preemption(&self, status: &TaskStatus, was_killed: bool) -> bool {
        let has_cause = || {
            let is_plain = matches!(
                status.reason(),
                Reason::TaskKilledDuringLaunch | Reason::ExecutorTerminated
            );
            was_killed || status.healthy == Some(false) || (status.reason.is_some() && !is_plain)
        };
        status.state() == TaskState::TaskKilled
            && match self.preempted {
                Preempted::No => false,
                Preempted::Yes => true,
                Preempted::Unknown => self.is_preemptible() && !has_cause(),
            }
    }
}
