//! Events for those who watch the scheduler.

use std::sync::Arc;

use messages::v1::TaskState;
use model::TaskId;

use crate::Name;
use crate::plan::StopReason;
use crate::state::{Deployment, FinishedRun, Instance, Revision};

/// Something that has happened and is stored.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// A workload has a new version.
    Defined(Name, Arc<Revision>),
    /// A removed workload has no instances left.
    Terminated(Name),
    /// A task has a new state.
    TaskChanged {
        /// Its workload.
        name: Name,
        /// Its instance.
        instance: Arc<Instance>,
        /// The new state, which may be a terminal one.
        state: TaskState,
        /// The reason, or an empty text.
        message: String,
    },
    /// An instance has become healthy or unhealthy. See [`Instance::is_healthy`].
    HealthChanged(Name, Arc<Instance>),
    /// The health check with this index has failed.
    CheckFailed(Name, Arc<Instance>, usize),
    /// The scheduler has decided to end a task. The instance is as it was before that decision.
    Stopped(Name, Arc<Instance>, StopReason),
    /// The step at [`Deployment::step`] has begun.
    StepStarted(Arc<Deployment>),
    /// The step at [`Deployment::step`] has succeeded.
    StepSucceeded(Arc<Deployment>),
    /// A deployment has ended. See [`Deployment::end`].
    DeploymentEnded(Arc<Deployment>),
    /// A run of a job has ended.
    RunEnded(Name, FinishedRun),
    /// The master has reported a task that the restored state doesn't know.
    UnknownTask(TaskId),
    /// The task or volume with this description has shown that the stored state is out of date.
    OlderState(String),
    /// A task is killed because no instance has it.
    KilledStray(TaskId),
}
