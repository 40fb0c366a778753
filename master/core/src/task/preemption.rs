//! Tells a preemption from other kills. To agents and executors, both are the same.

use std::sync::Arc;
use std::time::Duration;

use messages::v1::executor_info::Type;
use messages::v1::task_status::Reason;
use messages::v1::{DurationInfo, KillPolicy, Label, TaskState, TaskStatus};
use model::claims::{PREEMPTED_FOR_LABEL, PREEMPTIBLE_LABEL, has_label};
use runtime_core::Time;

use super::Task;
use crate::frameworks::Framework;

/// Stands for a claimant that the victim may not see, or that this master doesn't know.
pub(crate) const URGENT_TASK: &str = "a more urgent task";

/// The details of a preemption by this master.
#[derive(Debug)]
pub(super) struct Preemption {
    /// Words for the task that gets the room.
    claimant: String,
    /// The grace period, if that is less than the task has asked for.
    shortened_grace: Option<Duration>,
}

/// Whether a master has killed a task for a claim.
#[derive(Debug, Clone)]
pub(super) enum Preempted {
    No,
    Yes(Arc<Preemption>),
    /// An agent has reported the task, so an earlier master may have.
    Unknown,
}

impl Framework {
    /// Returns whether one of its tasks may be preempted. That of a group may not, since the others would end with it.
    pub(crate) fn may_lose(&self, task: &Task) -> bool {
        let executor = (task.executor()).and_then(|it| self.executor(task.agent(), it));
        task.is_preemptible() && executor.is_none_or(|it| it.info().r#type() != Type::Default)
    }
}

impl Task {
    /// Returns whether the task's labels let the master kill it for a claim.
    pub fn is_preemptible(&self) -> bool {
        has_label(self.details.labels.as_ref(), PREEMPTIBLE_LABEL)
    }

    /// Returns the time by which the task has ended, if it has a time limit.
    pub(crate) fn deadline(&self, now: Time) -> Option<Time> {
        let limit = f64::from(self.max_seconds?.get());
        let grace = self.details.kill_policy.and_then(|it| it.grace_period);
        let grace = grace.map_or(0.0, |it| it.nanoseconds as f64 / 1e9);
        let start = self.started().unwrap_or(now.seconds());
        Some(Time::from_seconds(start + limit + grace))
    }

    /// Notes a preemption. Returns the policy for its kill, if the task asks for more than `max_grace`.
    pub(crate) fn mark_preempted(
        &mut self,
        claimant: String,
        max_grace: Option<Duration>,
    ) -> Option<KillPolicy> {
        let nanoseconds = |it: Duration| i64::try_from(it.as_nanos()).unwrap_or(i64::MAX);
        let own = self.details.kill_policy.and_then(|it| it.grace_period);
        let own = own.map_or(0, |it| it.nanoseconds);
        let shortened_grace = max_grace.filter(|it| nanoseconds(*it) < own);
        self.preempted = Preempted::Yes(Arc::new(Preemption {
            claimant,
            shortened_grace,
        }));
        let nanoseconds = nanoseconds(shortened_grace?);
        let grace_period = Some(DurationInfo { nanoseconds });
        Some(KillPolicy { grace_period })
    }

    /// Adds the reason and the claimant to a status that reports the task's preemption.
    pub(crate) fn explain_preemption(&self, status: &mut TaskStatus) {
        let (claimant, grace) = match &self.preempted {
            Preempted::Yes(it) => (it.claimant.as_str(), it.shortened_grace),
            Preempted::No | Preempted::Unknown => (URGENT_TASK, None),
        };
        let grace = grace.map(|it| format!(". The cluster limits the grace period to {it:?}"));
        let grace = grace.unwrap_or_default();
        status.set_reason(Reason::ContainerPreempted);
        status.message = Some(format!("Preempted: {claimant} needs its resources{grace}"));
        status.labels.get_or_insert_default().labels.push(Label {
            key: PREEMPTED_FOR_LABEL.to_owned(),
            value: Some(claimant.to_owned()),
        });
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
                Preempted::Yes(_) => true,
                Preempted::Unknown => self.is_preemptible() && !has_cause(),
            }
    }
}
