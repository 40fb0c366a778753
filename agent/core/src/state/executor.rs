//! The state of an executor and its tasks.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use imbl::{OrdMap, Vector};
use messages::v1;
use model::acls::Owner;
use model::ids::{AgentId, ContainerId, ExecutorId, FrameworkId, TaskId};
use model::resources::Resources;
use runtime_core::Pid;

use crate::effect::CallId;
use crate::input::Termination;

/// The lifecycle phase of an executor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExecutorPhase {
    /// Being launched, or launched but not subscribed yet.
    Registering,
    /// Subscribed.
    Running,
    /// Told to shut down, or being killed.
    Terminating,
    /// Ended. Updates of its tasks may still be unacknowledged.
    Terminated,
}

/// The agent's connection to an executor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExecutorConnection {
    /// No connection: the executor has not subscribed, or its stream broke.
    None,
    /// The event stream that the executor has opened.
    Stream(CallId),
    /// Libprocess messages to the executor's driver.
    Driver(Box<Driver>),
}

/// The driver of an executor that uses libprocess.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Driver {
    /// The driver's libprocess address.
    pub pid: Pid,
    /// The agent id that the driver was given. All messages to the driver contain it.
    pub agent_id: AgentId,
}

/// A task, or a group of tasks that start and end together.
#[derive(Debug, Clone)]
pub enum Work {
    /// A single task.
    Task(Arc<v1::TaskInfo>),
    /// A task group.
    Group(Arc<v1::TaskGroupInfo>),
}

/// Work that waits for its delivery to an executor.
#[derive(Debug, Clone)]
pub struct Queued {
    /// The work.
    pub work: Work,
    /// Number of the resource update that the container must have applied before the delivery.
    pub after_update: u64,
}

/// The expected end of an executor, known before its container ends.
#[derive(Debug, Clone, PartialEq)]
pub struct PendingTermination {
    /// State for the executor's tasks.
    pub state: v1::TaskState,
    /// Reason for the executor's tasks.
    pub reason: v1::task_status::Reason,
    /// A human-readable reason.
    pub message: String,
}

/// An executor, running or completed.
#[derive(Debug, Clone)]
pub struct Executor {
    /// The executor's id. If the agent generated the executor for one command task, it is the id of that.
    pub id: ExecutorId,
    /// Id of its framework.
    pub framework_id: FrameworkId,
    /// Information from the framework, or from the agent if it generated the executor.
    pub info: Arc<v1::ExecutorInfo>,
    /// Id of its container.
    pub container_id: ContainerId,
    /// The sandbox.
    pub directory: PathBuf,
    /// User who runs the executor. `None` for the agent's own user.
    pub user: Option<String>,
    /// The Unix user that stands for `nobody` in its containers, if its framework has one.
    pub framework_user: Option<String>,
    /// Whether the agent generated the executor for command tasks.
    pub generated: bool,
    /// The lifecycle phase.
    pub phase: ExecutorPhase,
    /// The connection to the executor.
    pub connection: ExecutorConnection,
    /// Whether the executor has received a task, as far as the agent knows.
    /// If not, it is shut down when its queue
    /// becomes empty, because nothing else would end it.
    pub ever_sent_task: bool,
    /// Whether the last task of a shared executor is known to have left nothing in the container.
    pub is_vacant: bool,
    /// Time at which [`Timer::TaskKill`](crate::Timer::TaskKill) fires, if it is set.
    pub kill_deadline: Option<Duration>,
    /// Work to deliver when the executor subscribes, or when its container has enough resources.
    pub queued: Vector<Queued>,
    /// Delivered tasks that have not ended.
    pub launched: OrdMap<TaskId, Arc<v1::Task>>,
    /// Ended tasks whose last update is not acknowledged.
    pub terminated: OrdMap<TaskId, Arc<v1::Task>>,
    /// Ended tasks whose last update is acknowledged, oldest first.
    pub completed: Vector<Arc<v1::Task>>,
    /// The expected end, if the agent has a reason to kill the executor.
    pub pending_termination: Option<PendingTermination>,
    /// The limit that the container has exceeded.
    pub limitation: Option<Arc<Termination>>,
    /// Container status from the launch. `None` until the containerizer has reported it.
    pub container_status: Option<Arc<v1::ContainerStatus>>,
    /// Status updates that arrived before `container_status`. They wait for it, because they must
    /// contain it. This is not a `Vector`, which would allocate room for 64 of them even while empty.
    pub early_updates: Vec<v1::TaskStatus>,
    /// Resources of the executor and of its queued and launched tasks.
    pub allocated: Resources,
    /// Resources that were last sent to the containerizer.
    pub granted: Resources,
    /// Number of the last resource update that was sent to the containerizer.
    pub last_update: u64,
    /// Number of the last resource update that the container has applied. Zero is the launch.
    pub applied_update: u64,
}

impl Work {
    /// Returns the tasks.
    pub fn tasks(&self) -> &[v1::TaskInfo] {
        match self {
            Self::Task(task) => std::slice::from_ref(task),
            Self::Group(group) => &group.tasks,
        }
    }

    /// Returns whether a task is part of this work.
    pub fn contains(&self, task: &TaskId) -> bool {
        self.tasks()
            .iter()
            .any(|one| one.task_id.value == task.as_str())
    }
}

/// Compares by identity: an executor that has changed is another value.
impl PartialEq for Executor {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Executor {
    /// Returns the user that the framework wants the executor to run as. `default` is the framework's own.
    pub fn user_or<'a>(&'a self, default: &'a str) -> &'a str {
        let command = self.info.command.as_ref();
        let user = command.and_then(|command| command.user.as_deref());
        // An executor for groups can have the user of its tasks.
        self.user.as_deref().or(user).unwrap_or(default)
    }

    /// Returns that user, and the role by which rules also judge the executor.
    pub fn owner<'a>(&'a self, default_user: &'a str) -> Owner<'a> {
        Owner::of(self.user_or(default_user), &self.info.resources)
    }

    /// Returns whether there are tasks that are not completed.
    pub fn has_incomplete_tasks(&self) -> bool {
        !self.queued.is_empty() || !self.launched.is_empty() || !self.terminated.is_empty()
    }

    /// Returns a task that was delivered and is not completed.
    pub fn task(&self, task: &TaskId) -> Option<&Arc<v1::Task>> {
        self.launched
            .get(task)
            .or_else(|| self.terminated.get(task))
    }

    /// Returns the queued tasks.
    pub fn queued_tasks(&self) -> impl Iterator<Item = &v1::TaskInfo> {
        self.queued.iter().flat_map(|queued| queued.work.tasks())
    }

    /// Returns the queued work that contains a task.
    pub fn queued_work_of(&self, task: &TaskId) -> Option<&Work> {
        self.queued
            .iter()
            .map(|queued| &queued.work)
            .find(|work| work.contains(task))
    }
}
