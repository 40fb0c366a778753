//! Interface between the executor and the place where its task runs.

use std::pin::Pin;

use bytes::Bytes;
use messages::v1::{ContainerId, Labels, NetworkInfo, TaskId, TaskInfo};

use crate::check::{Probe, ProbeResult};
use crate::exit::Exit;

/// Signal that ends a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KillSignal {
    /// SIGTERM: asks the task to exit.
    Terminate,
    /// SIGKILL: ends the task immediately.
    Kill,
}

/// A running task.
pub struct Running {
    /// Details for the framework.
    pub started: Started,
    /// The end of the task. After SIGTERM, that is the end of its last process. The error is a message for users.
    pub exit: Pending<Result<Exit, String>>,
}

/// Details about a task that has started.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Started {
    /// The process or container, for the log.
    pub name: String,
    /// Data for the framework.
    pub data: Option<Bytes>,
    /// Labels for the framework.
    pub labels: Option<Labels>,
    /// The task's own network, if it has one.
    pub network: Option<NetworkInfo>,
}

/// A future result.
pub type Pending<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Runs one task. Tests use their own implementation.
pub trait Machine: Send + 'static {
    /// The kind of thing that runs, for messages to users.
    const NOUN: &'static str;

    /// Sets the ID for the container of a task in a group, before its start.
    fn set_container(&mut self, _id: &ContainerId) {}

    /// Creates what the agent would create for a task with its own executor. An error is no fault of the task.
    fn prepare(&mut self, _task: &TaskInfo) -> Result<(), String> {
        Ok(())
    }

    /// Starts the task. The error is a message for users. A [`signal`](Self::signal) can end the attempt.
    fn start(&mut self, task: &TaskInfo) -> Pending<Result<Running, String>>;

    /// Signals all processes of the task.
    fn signal(&mut self, signal: KillSignal);

    /// Returns whether it is certain that no signal from outside, as at a shutdown, has asked the task to end.
    fn is_undisturbed(&self) -> bool {
        false
    }

    /// Notes the success of a batch's command, as [`successes::note`](crate::successes::note) does.
    fn note_success(&self, _task: &TaskId) {}

    /// Looks at the running task.
    fn probe(&mut self, probe: &Probe) -> Pending<ProbeResult>;

    /// Kills what is left of the task.
    fn clean_up(&mut self) -> Pending<()>;
}
