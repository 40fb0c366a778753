//! The agent's timers.

use model::ids::{ContainerId, TaskId};

/// The name of a timer. There is at most one timer of each name, and setting it again moves it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// The next registration attempt.
    Registration,
    /// The master's next ping is overdue.
    Ping,
    /// The executor in this container has not subscribed in time.
    ExecutorRegistration(ContainerId),
    /// Executors have not subscribed again in time after a restart of the agent.
    ExecutorReregistration,
    /// The shutdown grace period of the executor in this container is over.
    ExecutorShutdown(ContainerId),
    /// The command executor in this container has not killed its task in time.
    TaskKill(ContainerId),
    /// The shared executor in this container has not killed this task in time.
    SharedTaskKill(ContainerId, TaskId),
    /// The shared executor in this container has had no tasks for some time.
    ExecutorIdle(ContainerId),
    /// The next heartbeat for the executor in this container.
    ExecutorHeartbeat(ContainerId),
    /// The next round of the machine's shutdown.
    MachineShutdown,
    /// The next retry of an unacknowledged status update.
    StatusRetry,
    /// The next retry of an operation's unacknowledged status update.
    OperationRetry,
    /// The next check whether the revocable resources have changed.
    Oversubscription,
    /// The next check of the machine's load.
    LoadCheck,
    /// The next check of the memory that teams use.
    TeamMemory,
    /// The next check of the disk usage.
    DiskWatch,
    /// The next check whether the disk reserve is free.
    SpaceCheck,
    /// The next removal of a scheduled folder.
    Gc,
    /// The response to the last registration attempt is overdue.
    LastResponse,
    /// The next attempt to delete the data of destroyed volumes.
    ErasureRetry,
}

impl Timer {
    /// Returns the name that introspection shows.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Registration => "registration",
            Self::Ping => "ping timeout",
            Self::ExecutorRegistration(_) => "executor registration timeout",
            Self::ExecutorReregistration => "executor reregistration timeout",
            Self::ExecutorShutdown(_) => "executor shutdown timeout",
            Self::TaskKill(_) | Self::SharedTaskKill(..) => "kill timeout",
            Self::ExecutorIdle(_) => "executor idle timeout",
            Self::ExecutorHeartbeat(_) => "executor heartbeat",
            Self::MachineShutdown => "machine shutdown",
            Self::StatusRetry => "status update retry",
            Self::OperationRetry => "operation update retry",
            Self::Oversubscription => "oversubscription check",
            Self::LoadCheck => "load check",
            Self::TeamMemory => "team memory check",
            Self::DiskWatch => "disk check",
            Self::SpaceCheck => "free space check",
            Self::Gc => "garbage collection",
            Self::LastResponse => "registration response timeout",
            Self::ErasureRetry => "volume erasure retry",
        }
    }
}
