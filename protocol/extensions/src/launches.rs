//! The launches that agents remember for a scheduler, whose own state may go back to a backup.
//!
//! Each launch carries a [`Note`]. The agent writes it to its [`Memory`] before the task starts, and later adds the
//! task's end. A new leader sends [`Recall`] to all agents. Any launch outside of its state's [`Lineage`] shows that the state
//! is old, and tells what has happened since.

mod lineage;
mod memory;

use std::collections::{BTreeMap, BTreeSet};

use messages::v1::TaskInfo;
use model::{AgentId, FrameworkId, TaskId};
use serde::{Deserialize, Serialize};

pub use self::lineage::{LeaderId, Lineage};
pub use self::memory::{MAX_REMEMBERED_LAUNCHES, Memory, Slot};
use crate::results::End;

/// The name of the agent's actor that takes [`Recall`].
pub const ACTOR: &str = "slave(1)";

/// The key of the label with a [`Note`].
const LABEL: &str = "mesos.launch";

/// The facts of a launch that a restored scheduler needs. All times are milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    /// Its number in the [`Lineage`].
    #[serde(rename = "revision")]
    pub number: u64,
    /// The leader that has made it.
    #[serde(default)]
    pub leader: LeaderId,
    /// Set for an attempt of a job's run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<Attempt>,
    /// Set for a task with persistent volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<Writer>,
}

/// An attempt of a job's run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// The job's name.
    pub job: String,
    /// The run's number.
    pub number: u64,
    /// The time for which the run was scheduled or requested.
    pub due: u64,
    /// The reason why the run exists.
    pub cause: Cause,
    /// Number of the run's launches, including this one.
    pub launches: u32,
    /// Number of its earlier attempts that have failed.
    pub failures: u32,
    /// Number of runs that were left of a limited schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining: Option<u64>,
}

/// The reason why a run exists. Two states that make a run for the same cause mean the same run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// A user's request. Earlier releases have stored no cause, so their runs also have this one.
    #[default]
    Request,
    /// The deployment with this version.
    Deployment(u64),
    /// The times of the job's schedule.
    Schedule {
        /// The run stands for all times up to this one that had no run before.
        until: u64,
    },
    /// The runs of the job's parents that have these numbers.
    Parents(BTreeMap<String, u64>),
}

/// A task with persistent volumes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writer {
    /// The name of its service or job.
    pub workload: String,
    /// The version that has introduced its configuration.
    pub config: u64,
    /// A hash of its image and its command.
    pub program: u64,
    /// The number in its ID. An agent keeps the highest of a workload's.
    pub launches: u32,
}

/// A launch as its agent remembers it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Launch {
    /// The scheduler's note.
    pub note: Note,
    /// The task's ID.
    pub task: TaskId,
    /// The ID that the agent had then.
    pub agent: AgentId,
    /// The time of its arrival, by the agent's clock.
    pub arrived: u64,
    /// The end of a job's attempt, once it has ended.
    pub end: Option<End>,
}

/// A scheduler's request for the launches that its state may not know.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recall {
    /// The scheduler's framework.
    pub framework: FrameworkId,
    /// The launches after this number are wanted. It is the lineage's root.
    pub after: u64,
    /// The launches that the state knows. An agent of release 1.15 sends them all the same.
    #[serde(default)]
    pub lineage: Lineage,
    /// Earlier attempts whose ends are wanted, too.
    pub tasks: BTreeSet<TaskId>,
}

/// An agent's answer to [`Recall`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Recalled {
    /// The latest launch of all, that of each workload with volumes, and those of each job's runs.
    pub launches: Vec<Launch>,
    /// The agent may lack launches from before this time, because it had an earlier release, or had too many.
    pub complete_since: u64,
}

runtime_core::message!(
    Recall = "mesos.launches.v1.Recall",
    Recalled = "mesos.launches.v1.Recalled",
);

impl Note {
    /// Creates the note of a launch without a run or volumes.
    pub const fn new(leader: LeaderId, number: u64) -> Self {
        Self {
            number,
            leader,
            run: None,
            writer: None,
        }
    }

    /// Adds it to a task. Marathon's clients compare a task's own labels, so a service has it in `discovery`.
    pub fn add_to(&self, task: &mut TaskInfo) {
        let labels = match &mut task.discovery {
            Some(discovery) => &mut discovery.labels,
            None => &mut task.labels,
        };
        crate::add(
            labels,
            LABEL,
            serde_json::to_string(self).unwrap_or_default(),
        );
    }

    fn text_in(task: &TaskInfo) -> Option<&str> {
        let labels = task
            .discovery
            .as_ref()
            .map_or(&task.labels, |discovery| &discovery.labels);
        crate::find(labels.as_ref(), LABEL)
    }
}

impl Recall {
    /// Returns whether a launch belongs into the answer.
    pub fn wants(&self, launch: &Launch) -> bool {
        let is_lost = launch.note.number > self.after && !self.lineage.contains(&launch.note);
        is_lost || self.tasks.contains(&launch.task)
    }
}

impl Cause {
    /// Returns whether the scheduler has made the run by itself, so that nobody relies on its number before it starts.
    pub const fn is_automatic(&self) -> bool {
        matches!(self, Self::Schedule { .. } | Self::Parents(_))
    }

    /// Returns the version of the deployment that has asked for the run, if one has.
    pub const fn deployment(&self) -> Option<u64> {
        match self {
            Self::Deployment(version) => Some(*version),
            _ => None,
        }
    }
}
