//! The end of a task.

use std::time::Duration;

use messages::v1::task_status::{Reason, Source};
use messages::v1::{TaskState, TaskStatus};
use model::claims::PREEMPTED_FOR_LABEL;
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
    /// The executor, which ended first. A crash of the machine does that, and so can the command.
    Executor,
    /// The cluster: a drain, a lost agent or a lost launch.
    Cluster,
}

/// The details of a task's last status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Circumstances {
    pub(crate) cause: Cause,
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
            is_out_of_time: false,
            is_preempted: false,
            preempted_for: None,
            lacks_space: false,
            is_over_limit: false,
            framework: String::new(),
            executor: None,
            time: None,
        }
    }

    /// Reads them from the status that has reported `end`.
    pub fn of(end: &Ended, status: &TaskStatus, framework: &str) -> Self {
        let executor = status.executor_id.as_ref().map(|id| &id.value);
        let time = status.timestamp.map(Duration::try_from_secs_f64);
        let mut labels = status.labels.iter().flat_map(|it| &it.labels);
        let claimant = labels.rfind(|it| it.key == PREEMPTED_FOR_LABEL);
        Self {
            cause: foreign_cause(status).unwrap_or(end.cause()),
            is_out_of_time: status.reason() == Reason::MaxCompletionTimeReached,
            is_preempted: status.state() == TaskState::TaskKilled
                && status.reason() == Reason::ContainerPreempted,
            preempted_for: claimant.and_then(|it| it.value.clone()),
            // A status has no code for it, so agents use the system's words.
            lacks_space: status.reason() == Reason::ContainerLaunchFailed
                && status.message().contains("No space left on device"),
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
    use TaskState::{TaskFailed, TaskFinished, TaskKilled};
    matches!(
        status.reason(),
        Reason::Reconciliation | Reason::AgentReregistered
    ) && matches!(status.state(), TaskFinished | TaskFailed | TaskKilled)
}

/// Returns the cause of an end, if its reason names another than the command.
fn foreign_cause(status: &TaskStatus) -> Option<Cause> {
    let reason = Reason::try_from(status.reason?).ok()?;
    match (status.state(), reason) {
        (TaskState::TaskFinished | TaskState::TaskError, _) => None,
        (
            _,
            Reason::ContainerLaunchFailed
            | Reason::ContainerUpdateFailed
            | Reason::ExecutorRegistrationTimeout
            | Reason::GcError
            | Reason::ResourcesUnknown,
        ) => Some(Cause::Launch),
        (
            _,
            Reason::AgentDraining
            | Reason::AgentRestarted
            | Reason::ContainerPreempted
            | Reason::ExecutorReregistrationTimeout,
        ) => Some(Cause::Cluster),
        // The agent's own update is lost, and may have told of a preemption or a drain.
        (TaskState::TaskKilled, Reason::Reconciliation | Reason::AgentReregistered) => {
            Some(Cause::Cluster)
        }
        // The agent has enforced a user's kill.
        (TaskState::TaskKilled, _) if status.source() == Source::Agent => None,
        (
            TaskState::TaskFailed | TaskState::TaskKilled,
            Reason::ExecutorTerminated
            | Reason::CommandExecutorFailed
            | Reason::IoSwitchboardExited,
        ) => Some(Cause::Executor),
        _ => None,
    }
}

/// Returns the exit status in an executor's message. A status has no field for it.
pub(crate) fn exit_status(message: &str) -> Option<u8> {
    let (_, status) = message.rsplit_once(" exited with status ")?;
    status.split(',').next()?.parse().ok()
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
