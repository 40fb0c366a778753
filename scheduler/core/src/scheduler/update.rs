//! Parses a task's status update. Where Apache Mesos gives only a sentence and no reason code, this file classifies
//! the sentence. Handlers pass messages on to users, and never decide by them.

use std::sync::Arc;

use messages::v1::task_status::{Reason, Source};
use messages::v1::{TaskState, TaskStatus};
use model::task_state::TaskStateExt as _;
use model::{AgentId, TaskId};

use crate::state::{Failure, ImageDeclarations, Phase};

/// The end of the master's answer for a task that its registered agent has not reported. Only this
/// text tells it from a repeated `TASK_GONE` of a task that has run.
const UNKNOWN_TO_AGENT: &str = "unknown to the agent";

/// The system's words for a full disk. Agents, also those of Apache Mesos, have no reason code for it.
const FULL_DISK: &str = "No space left on device";

/// A part of the message of our agents when they evict a task for lack of disk space.
const DISK_RESERVE: &str = "(--disk_reserve)";

/// The ends of executors' messages for a command that a shutdown or `kill` has ended. Shells and Docker report SIGKILL
/// and SIGTERM as these statuses.
const ENDS_BY_SIGNAL: [&str; 5] = [
    "with signal Hangup",
    "with signal Killed",
    "with signal Terminated",
    "with status 137",
    "with status 143",
];

/// Maximum length of a stored message of a task, in bytes.
const MAX_MESSAGE_BYTES: usize = 1000;

/// The facts in a status update.
#[derive(Clone)]
pub(crate) struct Update {
    pub(crate) task_id: TaskId,
    pub(crate) agent_id: Option<AgentId>,
    pub(crate) state: TaskState,
    pub(crate) reason: Option<Reason>,
    pub(crate) message: String,
    /// Set in an agent's updates, which it repeats until they are acknowledged. The master's own have none.
    pub(crate) uuid: Option<Vec<u8>>,
    /// The latest result of the health check on the agent.
    pub(crate) healthy: Option<bool>,
    /// The IP addresses of the container.
    pub(crate) addresses: Vec<String>,
    /// Only in the first update after the start.
    pub(crate) image: Option<Arc<ImageDeclarations>>,
    pub(crate) stage: LaunchStage,
    /// Whether the executor vouches that nothing has asked the task to end.
    is_own_exit: bool,
}

/// The facts about a task's end.
pub(crate) struct TerminalUpdate {
    pub(crate) state: TaskState,
    pub(crate) message: String,
    pub(crate) stage: LaunchStage,
    /// Whether the cluster has ended the task, and neither its own exit or limits, nor a user's kill.
    pub(crate) is_interruption: bool,
    /// Whether a task that has finished is known to have done so by itself.
    pub(crate) is_own_exit: bool,
    /// Whether the task's agent has reported the end. The master only infers it.
    pub(crate) is_from_agent: bool,
}

/// The furthest point that a launch can have reached, according to its terminal update.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LaunchStage {
    /// The master did not pass the launch on.
    NotForwarded,
    /// The launch did not arrive at the agent, or not at the executor.
    NotDelivered,
    /// The container could not be created, because the agent's disk is full.
    DiskFull,
    /// The task was refused or killed before its start, or its container could not be created.
    NotStarted,
    MayHaveRun,
}

impl Update {
    pub(crate) fn parse(status: &TaskStatus) -> Self {
        let container = status.container_status.iter();
        let networks = container.flat_map(|it| &it.network_infos);
        let addresses = networks.flat_map(|it| &it.ip_addresses);
        let reason = status.reason.map(|_| status.reason());
        let labels = status.labels.as_ref();
        Self {
            image: labels
                .and_then(|it| ImageDeclarations::parse(&it.labels))
                .map(Arc::new),
            task_id: (&status.task_id).into(),
            agent_id: status.agent_id.as_ref().map(AgentId::from),
            state: status.state(),
            reason,
            message: status.message().to_owned(),
            uuid: status.uuid.as_ref().map(|uuid| uuid.to_vec()),
            healthy: status.healthy,
            addresses: addresses.filter_map(|it| it.ip_address.clone()).collect(),
            stage: launch_stage(status, reason),
            is_own_exit: model::own_exit::is_marked(labels),
        }
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.state.is_terminal() || self.state == TaskState::TaskUnknown
    }

    /// Returns the facts about the end of a task that has ended.
    pub(crate) fn terminal(&self) -> TerminalUpdate {
        TerminalUpdate {
            is_from_agent: self.uuid.is_some(),
            state: self.state,
            message: self.short_message(),
            stage: self.stage,
            is_interruption: self.is_interruption(),
            is_own_exit: self.is_own_exit,
        }
    }

    /// Returns whether the master only repeats that the task has failed or was killed, without the agent's reason.
    pub(crate) fn hides_cause(&self) -> bool {
        matches!(self.state, TaskState::TaskFailed | TaskState::TaskKilled)
            && self.reason == Some(Reason::Reconciliation)
    }

    /// Returns whether the master only repeats that the task has finished, without the executor's word on the cause.
    pub(crate) fn hides_own_exit(&self) -> bool {
        self.state == TaskState::TaskFinished && self.reason == Some(Reason::Reconciliation)
    }

    fn is_interruption(&self) -> bool {
        match (self.state, self.reason) {
            (TaskState::TaskFinished | TaskState::TaskError, _) | (TaskState::TaskKilled, None) => {
                false
            }
            (TaskState::TaskFailed, None) => {
                ENDS_BY_SIGNAL.iter().any(|it| self.message.ends_with(it))
            }
            (_, reason) => !matches!(
                reason,
                Some(
                    Reason::ContainerLimitation
                        | Reason::ContainerLimitationDisk
                        | Reason::ContainerLimitationMemory
                        | Reason::MaxCompletionTimeReached
                        | Reason::TaskKilledDuringLaunch
                )
            ),
        }
    }

    /// Returns whether the executor has killed the task for its health check.
    pub(crate) fn was_killed_unhealthy(&self) -> bool {
        self.state == TaskState::TaskKilled && self.healthy == Some(false)
    }

    /// Returns the part of the message that is stored.
    pub(crate) fn short_message(&self) -> String {
        let end = self.message.floor_char_boundary(MAX_MESSAGE_BYTES);
        self.message.get(..end).unwrap_or_default().to_owned()
    }

    pub(crate) fn phase(&self) -> Phase {
        match self.state {
            _ if self.has_ended() => Phase::Idle,
            TaskState::TaskUnreachable => Phase::Unreachable,
            TaskState::TaskKilling => Phase::Killing,
            TaskState::TaskRunning => Phase::Running,
            TaskState::TaskStarting => Phase::Starting,
            _ => Phase::Staging,
        }
    }
}

fn launch_stage(status: &TaskStatus, reason: Option<Reason>) -> LaunchStage {
    let (state, message) = (status.state(), status.message());
    let is_repeated = reason == Some(Reason::Reconciliation);
    let is_from_master = status.source() == Source::Master && !is_repeated;
    let is_unknown = is_repeated && message.ends_with(UNKNOWN_TO_AGENT);
    let has_no_container = reason == Some(Reason::ContainerLaunchFailed);
    let never_started = has_no_container || state == TaskState::TaskDropped;
    match state {
        _ if never_started && message.contains(FULL_DISK) => LaunchStage::DiskFull,
        TaskState::TaskDropped if is_from_master => LaunchStage::NotForwarded,
        TaskState::TaskDropped => LaunchStage::NotDelivered,
        TaskState::TaskGone if is_unknown => LaunchStage::NotDelivered,
        TaskState::TaskError => LaunchStage::NotStarted,
        _ if never_started || reason == Some(Reason::TaskKilledDuringLaunch) => {
            LaunchStage::NotStarted
        }
        _ => LaunchStage::MayHaveRun,
    }
}

impl Failure {
    /// Returns whether a full disk has ended the task, or has kept it from starting.
    pub fn is_disk_full(&self) -> bool {
        self.message.contains(FULL_DISK) || self.message.contains(DISK_RESERVE)
    }
}
