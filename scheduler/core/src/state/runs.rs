//! The runs of a job.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

pub use extensions::launches::Cause;
use model::{AgentId, TaskId};
use serde::{Deserialize, Serialize};

use super::{Instance, Obstacle, RunDoubt, Workload};
use crate::{Name, Timestamp};

/// The past, present and next runs of a job.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Runs {
    /// The next time of its schedule. `None` without a schedule, or after its last time.
    pub next: Option<Timestamp>,
    /// The time at which its present schedule was set.
    pub scheduled: Timestamp,
    /// Number of runs that are left of a limited repeat.
    pub remaining: Option<u64>,
    /// The parents that have succeeded since its last run.
    pub finished_parents: BTreeSet<Name>,
    /// The number of the latest successful run of each of those parents.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub parent_runs: BTreeMap<String, u64>,
    /// The numbers of the parents' latest runs for which a lost state has started this job.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub used_parent_runs: BTreeMap<String, u64>,
    /// Whether a lost state may have seen the latest success of a parent.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_parent_in_doubt: bool,
    /// The runs that are due or in progress, oldest first.
    pub active: Vec<Run>,
    /// The latest runs that have ended, oldest first.
    pub history: VecDeque<FinishedRun>,
    /// Number of runs that have ever become due.
    pub total: u64,
    /// Number of successful runs.
    pub successes: u64,
    /// Number of runs that failed in all attempts.
    pub errors: u64,
    /// Number of those since the latest success.
    pub errors_since_success: u64,
    /// Time of the latest success.
    pub last_success: Option<Timestamp>,
    /// Time of the latest error.
    pub last_error: Option<Timestamp>,
}

/// A run that is due or in progress. It is in progress while a task has its number.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Run {
    /// Its number, from 1.
    pub number: u64,
    /// The time for which it was scheduled or requested.
    pub due: Timestamp,
    /// The reason why it exists.
    pub cause: Cause,
    /// Set after a restore, unless the lost state can't have had a part in it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<RunDoubt>,
    /// Text that a request has appended to the command.
    pub arguments: Option<String>,
    /// Variables that a request has set. They override the job's.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
    /// Number of failed attempts.
    pub failures: u32,
    /// Number of launches, including those that were lost.
    pub launches: u32,
    /// Earliest time of the next attempt.
    pub not_before: Timestamp,
    /// Number of consecutive attempts that the cluster has ended early, if the job resumes.
    pub interruptions: u32,
    /// The task and the agent of its latest attempt that has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<(TaskId, AgentId)>,
}

/// A run that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishedRun {
    /// Its number, from 1.
    pub number: u64,
    /// The time for which it was scheduled or requested.
    pub due: Timestamp,
    /// Time when its last attempt was launched.
    pub started: Option<Timestamp>,
    /// Time of its end.
    pub ended: Timestamp,
    /// Number of attempts.
    pub attempts: u32,
    /// The task of its last attempt.
    pub task_id: Option<TaskId>,
    /// The host of its last attempt.
    pub host: Option<String>,
    /// The agent that has the sandbox of its last attempt. Earlier releases did not store it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_id: Option<AgentId>,
    /// The task and the agent of the attempt before the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<(TaskId, AgentId)>,
    /// The version of the deployment that has asked for it, if one has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployment: Option<u64>,
    /// The outcome.
    pub result: RunResult,
}

/// The result of a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunResult {
    /// An attempt has succeeded.
    Succeeded,
    /// All attempts have failed, the last one for this reason.
    Failed(String),
    /// A user has killed it.
    Killed,
    /// Its deployment has ended before its next attempt.
    Cancelled,
    /// It would have started too late.
    Skipped,
    /// It may have run before a restore, and no agent can tell.
    Unknown,
}

/// The reason why a job needs attention. Statuses, `mesos doctor` and the alerts all go by this.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JobTrouble {
    /// A run is held after a restore.
    Held,
    /// A run has failed, was skipped or has an unknown result, and none has succeeded since.
    Failing,
    /// A run should have started more than [`JobTrouble::OVERDUE_AFTER`] ago. The previous one may hang.
    Overdue,
}

impl JobTrouble {
    /// The delay from which a run is overdue. The alert `MesosJobOverdue` has the same.
    pub const OVERDUE_AFTER: Duration = Duration::from_secs(3600);
}

impl Workload {
    /// Returns the most urgent trouble of a job.
    pub fn job_trouble(&self, now: Timestamp) -> Option<JobTrouble> {
        if matches!(self.obstacle, Some(Obstacle::RunInDoubt(..))) {
            Some(JobTrouble::Held)
        } else if self.runs.is_failing() {
            Some(JobTrouble::Failing)
        } else {
            (now.since(self.next_due()?) > JobTrouble::OVERDUE_AFTER).then_some(JobTrouble::Overdue)
        }
    }

    /// Returns the time of a job's next run that has not started. While a run hangs, that stays in the past.
    pub fn next_due(&self) -> Option<Timestamp> {
        let waiting = self
            .runs
            .active
            .iter()
            .filter(|run| self.attempt_of(run).is_none());
        waiting.map(|run| run.due).chain(self.runs.next).min()
    }

    /// Returns the attempt of a run that is in progress.
    pub fn attempt_of(&self, run: &Run) -> Option<&Instance> {
        self.tasks().find(|task| task.run == Some(run.number))
    }
}

impl Runs {
    /// Returns whether the job has the trouble [`JobTrouble::Failing`].
    pub fn is_failing(&self) -> bool {
        let results = self.history.iter().rev().map(|run| &run.result);
        let mut since_success = results.take_while(|result| **result != RunResult::Succeeded);
        self.errors_since_success > 0
            || since_success.any(|result| matches!(result, RunResult::Skipped | RunResult::Unknown))
    }
}
