//! The states and kinds in a status, on which clients can decide. The sentences beside them are for people.

use scheduler_core::state::RunResult;
use serde::{Deserialize, Serialize};

/// The state of an instance, or of one container of a pod's instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InstanceState {
    /// It doesn't run yet, or its health checks have no result.
    Starting,
    /// It runs, and has no health check or doesn't answer the proxies.
    Running,
    /// Its health checks pass.
    Healthy,
    /// A health check fails.
    Unhealthy,
    /// It is being killed.
    Stopping,
    /// Its agent is away.
    Unreachable,
    /// It has no task, and keeps its volumes.
    Stopped,
    /// It has ended with success, and is not restarted.
    Finished,
    /// It has failed, and is not restarted.
    Failed,
    /// A state of a later release.
    #[serde(other)]
    Unknown,
}

impl InstanceState {
    pub(super) const fn ended(has_failed: bool) -> Self {
        if has_failed {
            Self::Failed
        } else {
            Self::Finished
        }
    }

    /// Returns its name in lists and in JSON.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Healthy => "healthy",
            Self::Unhealthy => "unhealthy",
            Self::Stopping => "stopping",
            Self::Unreachable => "unreachable",
            Self::Stopped => "stopped",
            Self::Finished => "finished",
            Self::Failed => "failed",
            Self::Unknown => "unknown",
        }
    }
}

/// The end of a job's run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RunOutcome {
    /// Its command has succeeded.
    Succeeded,
    /// All its attempts have failed.
    Failed,
    /// A user or a deployment has ended it.
    Killed,
    /// It has never started.
    Skipped,
    /// It may have run before a restore, and no agent can tell. Also stands for an outcome of a later release.
    #[serde(other)]
    Unknown,
}

impl From<&RunResult> for RunOutcome {
    fn from(result: &RunResult) -> Self {
        match result {
            RunResult::Succeeded => Self::Succeeded,
            RunResult::Failed(_) => Self::Failed,
            RunResult::Killed | RunResult::Cancelled => Self::Killed,
            RunResult::Skipped => Self::Skipped,
            RunResult::Unknown => Self::Unknown,
        }
    }
}

/// The step that a user can take for a service or job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Remedy {
    /// Roll the canaries' version out, or back.
    Promote,
    /// Decide about a task or volume that a restored state doesn't know.
    Adopt,
    /// Move its volumes, or finish their move.
    MoveVolumes,
    /// Import the data of an external volume.
    Import,
    /// Free a port, or let it through a firewall.
    OpenPort,
    /// Put the agent with its volumes back into service.
    Reactivate,
    /// Go on without an agent or a volume, if that will not return.
    Abandon,
    /// Spread its instances evenly.
    Rebalance,
    /// Start or drop a run that is held after a restore.
    DecideRun,
    /// Deploy the version that has written its data, or start the restored one all the same.
    Deploy,
    /// A step of a later release.
    #[serde(other)]
    Other,
}
