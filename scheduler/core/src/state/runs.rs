//! The runs of a job.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use model::{AgentId, TaskId};
use serde::{Deserialize, Serialize};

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
    /// The runs that are due or in progress, oldest first.
    pub active: Vec<Run>,
    /// The latest runs that have ended, oldest first.
    pub history: VecDeque<FinishedRun>,
    /// Number of runs that have ever become due, with those that a restore may have lost.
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
    /// It would have started too late, or may have started before a restore.
    Skipped,
}
