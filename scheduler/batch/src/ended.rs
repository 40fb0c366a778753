//! The end of a task.

use std::time::Duration;

use extensions::ends::{self, Details, ExecutorFate, LaunchStage, Limit, TaskEnd};
use messages::v1::task_status::Reason;
use messages::v1::{TaskState, TaskStatus};
use model::claims::PREEMPTED_FOR_LABEL;
use model::task_state::TaskStateExt as _;
use serde::{Deserialize, Serialize};

/// Maximum time to wait for an agent's update after an [end without details](is_end_without_details).
pub const DETAILS_TIMEOUT: Duration = Duration::from_secs(15);

/// Result of a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ended {
    /// The task succeeded.
    Finished,
    /// The task failed, or was killed on request.
    Failed {
        /// Last state of the task.
        #[serde(with = "by_name")]
        state: TaskState,
        /// Reason, if known.
        message: String,
    },
    /// The task never started or was lost, through no fault of its own.
    Lost {
        /// Last state of the task.
        #[serde(with = "by_name")]
        state: TaskState,
        /// Reason, if known.
        message: String,
    },
}

/// The party that has ended a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Cause {
    /// The command: it exited, exceeded a limit or is invalid. Also a user who has killed it.
    Command,
    /// The agent, which could not start it.
    Launch,
    /// The executor, which ended first. The command can cause that.
    Executor,
    /// The cluster: a drain, a reboot, a lost agent or a lost launch.
    Cluster,
}

/// The details of a task's last status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Circumstances {
    pub(crate) cause: Cause,
    /// The exit code of a command that has failed, as a shell would report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) exit_code: Option<u8>,
    /// Whether it was killed at its time limit, which the message does not say.
    #[serde(default)]
    pub(crate) is_out_of_time: bool,
    /// Whether the master has killed it for a more urgent task.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_preempted: bool,
    /// The master's words for that task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) preempted_for: Option<String>,
    /// Whether the agent has refused it for a full disk.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) lacks_space: bool,
    /// Whether the agent's disk was full or failed while it ran. It may have filled the disk itself, so its repeats count.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_disk_fault: bool,
    /// Whether the master has refused it for a limit of its team.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_over_limit: bool,
    /// Framework ID. Empty if no status has reported the end.
    pub(crate) framework: String,
    /// ID of the executor, if the task has shared one.
    pub(crate) executor: Option<String>,
    /// Time since 1970 on the clock of the status' sender.
    pub(crate) time: Option<Duration>,
}

impl Ended {
    /// Returns the end of a task that was given up, since the agent on this host stayed unreachable.
    pub fn given_up(host: &str) -> Self {
        Self::Lost {
            state: TaskState::TaskUnreachable,
            message: format!("the agent on {host} did not return"),
        }
    }

    /// Returns the end of a task whose framework the master has removed.
    pub fn with_framework() -> Self {
        Self::Lost {
            state: TaskState::TaskGone,
            message: "the framework was removed".to_owned(),
        }
    }

    /// Returns the cause as far as the state alone tells it.
    const fn cause(&self) -> Cause {
        match self {
            Self::Finished | Self::Failed { .. } => Cause::Command,
            Self::Lost { .. } => Cause::Cluster,
        }
    }
}

impl Circumstances {
    /// Returns those of an end that no status has reported.
    pub const fn unknown(end: &Ended) -> Self {
        Self {
            cause: end.cause(),
            exit_code: None,
            is_out_of_time: false,
            is_preempted: false,
            preempted_for: None,
            lacks_space: false,
            is_disk_fault: false,
            is_over_limit: false,
            framework: String::new(),
            executor: None,
            time: None,
        }
    }

    /// Returns those that a state file has for an end. Its earlier formats lack them, or lack the exit code.
    pub fn stored(stored: Option<Self>, end: &Ended) -> Self {
        let mut known = stored.unwrap_or_else(|| Self::unknown(end));
        if let Ended::Failed { message, .. } = end {
            known.exit_code = stored_exit_code(known.exit_code, message);
        }
        known
    }

    /// Reads them from the status that has reported `end`.
    pub fn of(end: &Ended, status: &TaskStatus, framework: &str) -> Self {
        let executor = status.executor_id.as_ref().map(|id| &id.value);
        let time = status.timestamp.map(Duration::try_from_secs_f64);
        let mut labels = status.labels.iter().flat_map(|it| &it.labels);
        let claimant = labels.rfind(|it| it.key == PREEMPTED_FOR_LABEL);
        let facts = TaskEnd::of(status);
        // An eviction, which ends the executor, blames the command.
        let is_disk_fault = facts.details.limit == Some(Limit::AgentDisk)
            && facts.details.executor != Some(ExecutorFate::Gone);
        let is_disk_fault = is_disk_fault && facts.cause == ends::Cause::Limit;
        Self {
            cause: match facts.cause {
                _ if is_disk_fault => Cause::Cluster,
                ends::Cause::Launch => Cause::Launch,
                ends::Cause::Executor => Cause::Executor,
                ends::Cause::Exit
                | ends::Cause::Kill
                | ends::Cause::Limit
                | ends::Cause::Invalid => Cause::Command,
                ends::Cause::Untold if *end == Ended::Finished => Cause::Command,
                // The agent's own update is lost, and may have told of a preemption, a drain or a dead container.
                ends::Cause::Untold | ends::Cause::Preemption | ends::Cause::Cluster => {
                    Cause::Cluster
                }
            },
            exit_code: facts.details.failure_code(),
            is_out_of_time: facts.details.limit == Some(Limit::Time),
            is_preempted: facts.cause == ends::Cause::Preemption,
            preempted_for: claimant.and_then(|it| it.value.clone()),
            lacks_space: facts.stage == LaunchStage::DiskFull,
            is_disk_fault,
            is_over_limit: status.reason() == Reason::TaskUnauthorized
                && matches!(end, Ended::Lost { .. }),
            framework: framework.to_owned(),
            executor: executor.filter(|id| **id != status.task_id.value).cloned(),
            time: time.and_then(Result::ok),
        }
    }
}

/// Returns whether a status is the master's summary of an end that an agent has reported. The agent repeats its own
/// update, which tells the cause and the sandbox.
pub fn is_end_without_details(status: &TaskStatus) -> bool {
    status.state().is_terminal() && TaskEnd::of(status).cause == ends::Cause::Untold
}

/// Returns the stored exit code of a failure. Releases up to 1.14 have stored only the message.
pub(crate) fn stored_exit_code(stored: Option<u8>, message: &str) -> Option<u8> {
    stored.or_else(|| Details::from_words(message).failure_code())
}

/// Stores a state as its name.
mod by_name {
    use serde::{Deserializer, Serializer, de};

    use super::{Deserialize, TaskState};

    pub(super) fn serialize<S: Serializer>(state: &TaskState, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(state.as_str_name())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<TaskState, D::Error> {
        let name = String::deserialize(from)?;
        TaskState::from_str_name(&name).ok_or_else(|| de::Error::custom("unknown task state"))
    }
}
