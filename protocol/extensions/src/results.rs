//! The results of batches, which are in the sandboxes of their commands.
//!
//! The output of a task that [has a result](has_result) is never rotated, and its agent syncs the disk before it reports
//! the task's success.
//!
//! A detached batch's [`Mark`] also asks the agent to keep the sandbox. The scheduler then sends a [`Review`] from time to
//! time, and a new leader sends a [`Survey`]. It repeats each request until it has the answer.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use messages::v1::{Labels, TaskStatus};
use model::{AgentId, ExecutorId, FrameworkId, TaskId};
use serde::{Deserialize, Serialize};

use crate::ends::Details;

/// The name of the agent's actor that takes [`Review`] and [`Survey`].
pub const ACTOR: &str = "results";

/// The key of the label with a [`Mark`].
pub const LABEL: &str = "mesos.result";

/// The key of the label with the [`BatchId`] of a shared executor's tasks.
pub const BATCH_LABEL: &str = "mesos.result.batch";

/// The key of the label of a batch's command, and of the executor that such commands share.
const COMMAND_LABEL: &str = "mesos.has_result";

/// The file in an executor's sandbox in which it notes each success before it reports it. The agent reads the file if
/// the container ends first. A line has the ID of the machine's boot, a space and a task's ID.
pub const SUCCESSES_FILE: &str = ".mesos-successes-v1";

/// Maximum number of tasks in one [`Found`].
pub const MAX_FOUND_TASKS: usize = 5_000;

/// The random ID of a batch. A later batch of the same name has another one. It is safe in paths.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct BatchId(pub u64);

/// The batch for which a task's sandbox is kept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// The name of its scheduler, of which a cluster may have several.
    pub scheduler: String,
    /// The batch.
    pub batch: BatchId,
    /// The task's number among the batch's launches. It only grows.
    pub launch: u64,
}

/// A scheduler's word on its results. It keeps all others for a further 30 days.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Review {
    /// The scheduler's name.
    pub scheduler: String,
    /// The batches that were removed. Their sandboxes become ordinary ones.
    pub released: BTreeSet<BatchId>,
    /// All batches whose users have copies of the results. These go first if the disk is full.
    pub collected: BTreeSet<BatchId>,
}

/// An agent's answer to [`Review`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holdings {
    /// All of that scheduler's batches that it knows, each with the executors whose sandboxes it had to remove.
    pub batches: BTreeMap<BatchId, BTreeSet<ExecutorId>>,
    /// The IDs under which it has made the sandboxes of these batches. Empty up to release 1.14.
    #[serde(default)]
    pub agent_ids: BTreeSet<AgentId>,
}

/// A scheduler's request for the tasks that its state may not know, or not know to have ended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Survey {
    /// The scheduler's name.
    pub scheduler: String,
    /// The batches, each with the first launch that is wanted.
    pub since: BTreeMap<BatchId, u64>,
}

/// An agent's answer to [`Survey`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Found {
    /// The first [`MAX_FOUND_TASKS`] tasks, by batch and launch. If there are that many, the scheduler asks for the rest.
    pub tasks: Vec<FoundTask>,
}

/// A task with a [`Mark`] that an agent has started.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FoundTask {
    /// The batch of its mark.
    pub batch: BatchId,
    /// The launch of its mark.
    pub launch: u64,
    /// Its ID.
    pub task: TaskId,
    /// Its framework.
    pub framework: FrameworkId,
    /// The ID that the agent had then.
    pub agent: AgentId,
    /// The executor in whose sandbox it has run.
    pub executor: ExecutorId,
    /// The time of its start, since 1970.
    pub started: Duration,
    /// Its end, if the agent has seen one.
    pub end: Option<End>,
}

/// The parts of a terminal status by which a scheduler judges a task.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct End {
    state: i32,
    source: Option<i32>,
    reason: Option<i32>,
    message: Option<String>,
    timestamp: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    details: Option<Details>,
}

runtime_core::message!(
    Review = "mesos.results.v1.Review",
    Holdings = "mesos.results.v1.Holdings",
    Survey = "mesos.results.v1.Survey",
    Found = "mesos.results.v1.Found",
);

/// Marks a task as the command of a batch.
pub fn mark_command(labels: &mut Option<Labels>) {
    crate::add(labels, COMMAND_LABEL, "true".to_owned());
}

/// Returns whether a task is the command of a batch. A scheduler of release 1.14 sends only the [`Mark`].
pub fn has_result(labels: Option<&Labels>) -> bool {
    crate::find(labels, COMMAND_LABEL).is_some() || crate::find(labels, LABEL).is_some()
}

impl Mark {
    /// Adds it to a task's labels.
    pub fn add_to(&self, labels: &mut Option<Labels>) {
        let json = serde_json::to_string(self).unwrap_or_default();
        crate::add(labels, LABEL, json);
    }

    /// Reads it from a task's labels.
    pub fn of(labels: Option<&Labels>) -> Option<Self> {
        serde_json::from_str(crate::find(labels, LABEL)?).ok()
    }
}

impl End {
    /// Maximum number of characters that are kept of a message.
    const MAX_MESSAGE_CHARS: usize = 500;

    /// Takes it from a terminal status.
    pub fn of(status: &TaskStatus) -> Self {
        let shorten = |text: &String| text.chars().take(Self::MAX_MESSAGE_CHARS).collect();
        Self {
            state: status.state,
            source: status.source,
            reason: status.reason,
            message: status.message.as_ref().map(shorten),
            timestamp: status.timestamp,
            details: Details::of(status.labels.as_ref()),
        }
    }

    /// Returns the terminal status, without any IDs.
    pub fn status(&self) -> TaskStatus {
        let mut labels = None;
        self.details.unwrap_or_default().add_to(&mut labels);
        TaskStatus {
            labels,
            state: self.state,
            source: self.source,
            reason: self.reason,
            message: self.message.clone(),
            timestamp: self.timestamp,
            ..TaskStatus::default()
        }
    }
}

impl FoundTask {
    /// Returns its terminal status, if it has ended.
    pub fn status(&self) -> Option<TaskStatus> {
        Some(TaskStatus {
            task_id: self.task.to_proto(),
            agent_id: Some(self.agent.to_proto()),
            executor_id: Some(self.executor.to_proto()),
            ..self.end.as_ref()?.status()
        })
    }
}

impl fmt::Display for BatchId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for BatchId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let id = u64::from_str_radix(text, 16).ok().map(Self);
        id.filter(|it| it.to_string() == text)
            .ok_or("the ID of a batch has 16 hexadecimal digits")
    }
}

impl TryFrom<String> for BatchId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<BatchId> for String {
    fn from(id: BatchId) -> Self {
        id.to_string()
    }
}
