//! The settings of a job.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Schedule;
use crate::Name;

/// A workload whose tasks run to their end.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Job {
    /// The schedule or the parents that make a run due.
    pub trigger: Trigger,
    /// Number of further attempts after a failed one.
    pub retries: u32,
    /// Time between a failed attempt and the next.
    pub retry_delay: Duration,
    /// Time after which an attempt is killed and has failed.
    pub time_limit: Option<Duration>,
    /// Maximum delay of a scheduled run. A later one is skipped.
    pub max_lateness: Option<Duration>,
    /// Whether runs may overlap. Otherwise, a due run waits for the previous one.
    pub concurrent: bool,
    /// Whether an attempt that the cluster ends is repeated without using a retry, and so may be stopped for a drain.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub resume: bool,
    /// Whether it only runs on request.
    pub disabled: bool,
    /// Whether `mesos stop` has disabled it, so that `mesos start` enables it again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stopped: bool,
    /// Whether a failed run starts the jobs after it, too.
    pub soft_error: bool,
    /// Whether it is placed before other workloads.
    pub high_priority: bool,
    /// Text that follows a shell command in the runs that have no arguments of their own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub arguments: Option<String>,
    /// Whether a person runs a command in its task, which then starts on a full disk, too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_one_off: bool,
}

/// The cause of a job's runs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Trigger {
    /// Only requests.
    Manual,
    /// The times of a schedule. Several missed times cause one run.
    Schedule(Schedule),
    /// A success of each of these jobs since the last run.
    Parents(Vec<Name>),
    /// A deployment that brings a new definition of the job, or of a workload that names it.
    Deploy(After),
}

/// The workloads that a job waits for in a deployment. The fields are those of a [`Service`](super::Service).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct After {
    /// Services or groups that the deployment finishes first.
    pub dependencies: Vec<Name>,
    /// Jobs that run once, and must succeed.
    pub jobs: Vec<Name>,
    /// The dependencies that only have to start.
    pub until_started: BTreeSet<Name>,
}

impl Job {
    /// Disables it until `mesos start`, unless it is disabled already.
    pub const fn stop(&mut self) {
        self.stopped |= !self.disabled;
        self.disabled = true;
    }

    pub(crate) const fn start(&mut self) {
        self.disabled &= !self.stopped;
        self.stopped = false;
    }

    /// Takes over whether another version is disabled, and why.
    pub(crate) const fn keep_state_of(&mut self, other: &Self) {
        self.disabled = other.disabled;
        self.stopped = other.stopped;
    }
}

impl Default for Job {
    fn default() -> Self {
        Self {
            trigger: Trigger::Manual,
            retries: 0,
            retry_delay: Duration::from_secs(10),
            time_limit: None,
            max_lateness: None,
            concurrent: false,
            resume: false,
            disabled: false,
            stopped: false,
            soft_error: false,
            high_priority: false,
            arguments: None,
            is_one_off: false,
        }
    }
}
