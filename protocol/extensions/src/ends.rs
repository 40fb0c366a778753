//! The end of a task, as data.
//!
//! A status has codes for its state, reason and source, but none for the [`Details`]. Our agents and executors send those in
//! a label. [`TaskEnd::of`] is the only reader of a terminal status, and `words.rs` the only reader of its sentence.

mod words;

use messages::v1::task_status::{Reason, Source};
use messages::v1::{Labels, TaskState, TaskStatus};
use serde::{Deserialize, Serialize};

pub use self::words::signal_name;

const LABEL: &str = "mesos.end";

/// Shells report a signal as this status plus the signal's number.
const SIGNAL_STATUS_BASE: u8 = 128;

/// The facts in a terminal status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TaskEnd {
    /// The party or event that has ended the task.
    pub cause: Cause,
    /// The furthest point that its launch can have reached.
    pub stage: LaunchStage,
    /// Its exit status, and the limit that it has run into.
    pub details: Details,
}

/// The party or event that has ended a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// Its command has exited, or has got a signal that no part of the cluster has sent.
    Exit,
    /// A user or its framework has killed it, or its executor for a failed health check.
    Kill,
    /// It has run into a limit.
    Limit,
    /// The master or the agent has refused it as invalid or unauthorized.
    Invalid,
    /// Its agent could not start it.
    Launch,
    /// Its executor has ended first, which the command can cause.
    Executor,
    /// The master has killed it for a more urgent task.
    Preemption,
    /// A drain, a reboot, a lost agent or a lost launch.
    Cluster,
    /// The master only repeats the state. The agent's own update has the cause, and follows unless that agent is lost.
    Untold,
}

/// The furthest point that a launch can have reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LaunchStage {
    /// The master did not pass the launch on.
    NotForwarded,
    /// The launch did not arrive at the agent, or not at the executor.
    NotDelivered,
    /// The container could not be created, because the agent's disk is full.
    DiskFull,
    /// The task was refused or killed before its start, or its container could not be created.
    NotStarted,
    /// The task's command may have started.
    MayHaveRun,
}

/// The facts of an end for which Mesos' protocol has no field.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Details {
    /// The end of the command's first process, if its executor has seen it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit: Option<Exit>,
    /// The limit that the task has run into.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<Limit>,
    /// Set if the end tells the master something about the task's executor.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub executor: Option<ExecutorFate>,
    /// Whether a restart of the machine has ended the task.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub reboot: bool,
}

/// The end of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Exit {
    /// It has exited with this status.
    Status(u8),
    /// The signal with this number has ended it.
    Signal(u8),
}

/// A setting that a task can run into.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Limit {
    /// Its own memory, or its team's.
    Memory,
    /// The disk space that it has asked for.
    Disk,
    /// Its `max_completion_time`.
    Time,
    /// The size of the agent's disk, or `--disk_reserve`.
    AgentDisk,
}

/// An agent's knowledge of the executor of a task that has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ExecutorFate {
    /// The executor has ended, or the agent has refused to start it.
    Gone,
    /// The agent has never had the task, and so has started no executor for it.
    MissedTask,
}

// === impl TaskEnd ===

impl TaskEnd {
    /// Reads a terminal status.
    pub fn of(status: &TaskStatus) -> Self {
        let reason = status.reason.and_then(|code| Reason::try_from(code).ok());
        let sent = Details::of(status.labels.as_ref());
        let mut details = sent.unwrap_or_else(|| Details::from_words(status.message()));
        details.limit = details.limit.or(reason.and_then(limit));
        if status.state() == TaskState::TaskFinished {
            details.exit = Some(Exit::Status(0));
        }
        if reason == Some(Reason::Reconciliation) {
            details.executor = Some(ExecutorFate::MissedTask);
        } else if status.source() != Source::Agent {
            details.executor = None;
        }
        let cause = match cause(status, reason) {
            Cause::Executor if details.reboot => Cause::Cluster,
            cause => cause,
        };
        Self {
            cause,
            stage: launch_stage(status, reason, details.limit),
            details,
        }
    }
}

const fn limit(reason: Reason) -> Option<Limit> {
    match reason {
        Reason::ContainerLimitationMemory => Some(Limit::Memory),
        Reason::ContainerLimitationDisk => Some(Limit::Disk),
        Reason::MaxCompletionTimeReached => Some(Limit::Time),
        _ => None,
    }
}

fn cause(status: &TaskStatus, reason: Option<Reason>) -> Cause {
    use TaskState::{TaskError, TaskFailed, TaskFinished, TaskKilled};
    match (status.state(), reason) {
        (
            TaskFinished | TaskFailed | TaskKilled,
            Some(Reason::Reconciliation | Reason::AgentReregistered),
        ) => Cause::Untold,
        (TaskFinished, _) | (TaskFailed, None) => Cause::Exit,
        (TaskError, _) => Cause::Invalid,
        (
            _,
            Some(
                Reason::ContainerLaunchFailed
                | Reason::ContainerUpdateFailed
                | Reason::ExecutorRegistrationTimeout
                | Reason::GcError
                | Reason::ResourcesUnknown,
            ),
        ) => Cause::Launch,
        (TaskKilled, Some(Reason::ContainerPreempted)) => Cause::Preemption,
        (
            _,
            Some(
                Reason::AgentDraining
                | Reason::AgentRestarted
                | Reason::ExecutorReregistrationTimeout,
            ),
        ) => Cause::Cluster,
        (
            TaskFailed | TaskKilled,
            Some(
                Reason::ContainerLimitation
                | Reason::ContainerLimitationDisk
                | Reason::ContainerLimitationMemory
                | Reason::MaxCompletionTimeReached,
            ),
        ) => Cause::Limit,
        (TaskKilled, None | Some(Reason::TaskKilledDuringLaunch)) => Cause::Kill,
        // The agent has enforced a user's kill.
        (TaskKilled, _) if status.source() == Source::Agent => Cause::Kill,
        (
            TaskFailed | TaskKilled,
            Some(
                Reason::ExecutorTerminated
                | Reason::CommandExecutorFailed
                | Reason::IoSwitchboardExited,
            ),
        ) => Cause::Executor,
        _ => Cause::Cluster,
    }
}

fn launch_stage(status: &TaskStatus, reason: Option<Reason>, limit: Option<Limit>) -> LaunchStage {
    let state = status.state();
    let is_repeated = reason == Some(Reason::Reconciliation);
    let is_from_master = status.source() == Source::Master && !is_repeated;
    let never_started =
        reason == Some(Reason::ContainerLaunchFailed) || state == TaskState::TaskDropped;
    match state {
        _ if never_started && limit == Some(Limit::AgentDisk) => LaunchStage::DiskFull,
        TaskState::TaskDropped if is_from_master => LaunchStage::NotForwarded,
        TaskState::TaskDropped => LaunchStage::NotDelivered,
        TaskState::TaskGone if is_repeated && words::is_unknown_to_agent(status.message()) => {
            LaunchStage::NotDelivered
        }
        TaskState::TaskError => LaunchStage::NotStarted,
        _ if never_started || reason == Some(Reason::TaskKilledDuringLaunch) => {
            LaunchStage::NotStarted
        }
        _ => LaunchStage::MayHaveRun,
    }
}

// === impl Details ===

impl Details {
    /// Returns those of a task that has run into a limit.
    pub fn of_limit(limit: Limit) -> Self {
        Self {
            limit: Some(limit),
            ..Self::default()
        }
    }

    /// Returns those that concern only the executor.
    pub fn of_executor(fate: ExecutorFate) -> Self {
        Self {
            executor: Some(fate),
            ..Self::default()
        }
    }

    /// Reads them from the labels of a status.
    pub fn of(labels: Option<&Labels>) -> Option<Self> {
        serde_json::from_str(crate::find(labels, LABEL)?).ok()
    }

    /// Adds them to the labels of a status, unless they are empty.
    pub fn add_to(self, labels: &mut Option<Labels>) {
        if self != Self::default() {
            let json = serde_json::to_string(&self).unwrap_or_default();
            crate::add(labels, LABEL, json);
        }
    }

    /// Returns the exit code of a task that has failed, as a shell would report it. It is never 0, although a shell exits
    /// with 0 when the kernel has killed the start of its pipeline.
    pub fn failure_code(self) -> Option<u8> {
        let own = self.exit.map(Exit::code).filter(|code| *code != 0);
        own.or((self.limit == Some(Limit::Memory)).then(|| Exit::KILLED.code()))
    }
}

// === impl Exit ===

impl Exit {
    /// The end by SIGKILL, which the kernel also sends for lack of memory.
    pub const KILLED: Self = Self::Signal(9);

    /// Returns the status that a shell reports for it.
    pub const fn code(self) -> u8 {
        match self {
            Self::Status(status) => status,
            Self::Signal(number) => SIGNAL_STATUS_BASE.saturating_add(number),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(reason: Option<Reason>, message: &str) -> TaskStatus {
        TaskStatus {
            state: TaskState::TaskFailed.into(),
            reason: reason.map(Into::into),
            message: Some(message.to_owned()),
            ..TaskStatus::default()
        }
    }

    #[test]
    fn the_sentences_of_other_agents_give_the_code_that_a_shell_would() {
        let memory = Some(Reason::ContainerLimitationMemory);
        let launch = Some(Reason::ContainerLaunchFailed);
        for (reason, message, code) in [
            (None, "Command exited with status 3", Some(3)),
            (None, "Container exited with status 137", Some(137)),
            (None, "Command terminated with signal Terminated", Some(143)),
            (
                None,
                "Command terminated with signal Segmentation fault (core dumped)",
                Some(139),
            ),
            (
                None,
                "Command terminated with signal Stopped (tty input)",
                Some(149),
            ),
            (
                None,
                "Command terminated with signal Real-time signal 2",
                Some(164),
            ),
            (
                None,
                "Command terminated with signal Killed, because it was unhealthy: the command exited with status 1",
                Some(137),
            ),
            (memory, "Memory limit exceeded", Some(137)),
            (
                memory,
                "Memory limit exceeded; Command exited with status 0",
                Some(137),
            ),
            (
                memory,
                "Memory limit exceeded; Command exited with status 2",
                Some(2),
            ),
            (
                launch,
                "Failed to launch container: the fetcher exited with status 1",
                None,
            ),
        ] {
            let end = TaskEnd::of(&failed(reason, message));
            assert_eq!(end.details.failure_code(), code, "{message}");
        }
    }

    #[test]
    fn the_label_replaces_the_sentence() {
        let mut status = failed(
            None,
            "Command exited with status 3. No space left on device",
        );
        let sent = Details {
            exit: Some(Exit::Signal(15)),
            ..Details::default()
        };
        sent.add_to(&mut status.labels);
        assert_eq!(TaskEnd::of(&status).details, sent);
    }

    #[test]
    fn a_reboot_is_no_fault_of_the_executor() {
        for (reboot, cause) in [(false, Cause::Executor), (true, Cause::Cluster)] {
            let mut status = failed(Some(Reason::ExecutorTerminated), "");
            let details = Details {
                reboot,
                ..Details::of_executor(ExecutorFate::Gone)
            };
            details.add_to(&mut status.labels);
            assert_eq!(TaskEnd::of(&status).cause, cause);
        }
    }

    #[test]
    fn only_an_agent_can_say_that_an_executor_is_gone() {
        let mut status = failed(None, "");
        Details::of_executor(ExecutorFate::Gone).add_to(&mut status.labels);
        for (source, fate) in [
            (Source::Agent, Some(ExecutorFate::Gone)),
            (Source::Executor, None),
        ] {
            status.set_source(source);
            assert_eq!(TaskEnd::of(&status).details.executor, fate);
        }
    }
}
