//! Effects: the actions that an agent requests.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use extensions::launches::Recalled;
use messages::protocol::{AgentToExecutor, AgentToMaster};
use messages::v1;
use model::ids::{AgentId, ContainerId, ExecutorId, FrameworkId};
use model::resources::Resources;
use runtime_core::Pid;

use crate::nested::{ContainerAction, ContainerRefusal};
use crate::results::SandboxId;
use crate::timer::Timer;

/// The id of an HTTP call, and of the event stream if the call opens one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub u64);

/// An action that the agent requests. The shell carries out effects in order, and reports their
/// results as [`Input`](crate::Input)s.
#[derive(Debug)]
pub enum Effect {
    /// Connect to `Pid`, unless connected, and report the end of the connection as
    /// [`Input::PeerExited`](crate::Input::PeerExited).
    Link(Pid),
    /// Do the same as `Link` over a new connection. After an outage, the present one stays silent until
    /// TCP repeats its packets, which may take two minutes.
    Relink(Pid),
    /// Send a message to the master.
    Master {
        /// The receiver. Can be a framework that has a pid, for an executor's message.
        to: Pid,
        /// The message.
        message: Box<AgentToMaster>,
    },
    /// Send a message to an executor's libprocess driver.
    Driver {
        /// The receiver.
        to: Pid,
        /// The message.
        message: Box<AgentToExecutor>,
    },
    /// Respond to an [`Input::Recall`](crate::Input::Recall) from this scheduler.
    Recalled(Pid, Recalled),
    /// Respond to an executor's call.
    Answer {
        /// The call.
        call_id: CallId,
        /// The response.
        answer: Answer,
    },
    /// Send an event on a stream that was opened by [`Answer::Stream`], as one record in one chunk.
    /// Ignored if the stream is closed.
    SendEvent {
        /// The stream.
        stream: CallId,
        /// The event.
        event: Box<v1::executor::Event>,
    },
    /// Close a stream after its pending events. The shell doesn't have to report this as
    /// [`Input::StreamClosed`](crate::Input::StreamClosed).
    CloseStream(CallId),
    /// Set a timer, or change its time.
    SetTimer {
        /// The timer.
        timer: Timer,
        /// Time from now until it fires.
        after: Duration,
    },
    /// Cancel a timer, if it is set.
    CancelTimer(Timer),
    /// Detect the leading master again. The result is an
    /// [`Input::MasterDetected`](crate::Input::MasterDetected), even if the master is the same.
    DetectMaster,
    /// Find the containers of an earlier agent. Those with these IDs go on, all others are destroyed. The
    /// result is an [`Input::ContainersRecovered`](crate::Input::ContainersRecovered).
    RecoverContainers(BTreeSet<ContainerId>),
    /// Create a sandbox and start a container in it.
    LaunchContainer(Box<ContainerLaunch>),
    /// Update the resources of a launched container.
    UpdateContainer {
        /// The container.
        container_id: ContainerId,
        /// Number of the update, repeated in the result. Updates of a container are applied in
        /// order.
        sequence: u64,
        /// All of the container's resources.
        resources: Resources,
        /// Limits for `cpus` and `mem`, where they are above the resources.
        limits: BTreeMap<String, f64>,
    },
    /// Kill all processes in a container. If the container is still being launched, the launch
    /// fails.
    DestroyContainer(ContainerId),
    /// Carry out an [`Input::ContainerCall`](crate::Input::ContainerCall) and respond to it, or refuse it.
    AnswerContainerCall {
        /// The call.
        call_id: CallId,
        /// The work to do, or the reason for the refusal.
        decision: Result<ContainerAction, ContainerRefusal>,
    },
    /// Make a path readable at `/files/` under a virtual path.
    AttachFile {
        /// The path on disk.
        path: PathBuf,
        /// The path for clients.
        virtual_path: String,
        /// The user that the executor is meant to run as, if it is known.
        user: Option<String>,
        /// The role of the executor's resources, if it is known.
        role: Option<String>,
    },
    /// Store the owner of a new sandbox, which outlasts the agent's memory of its executor.
    StoreOwner {
        /// The path on disk.
        sandbox: PathBuf,
        /// The user that the executor is meant to run as.
        user: String,
        /// The role of the executor's resources, if it is known.
        role: Option<String>,
    },
    /// Store the ended tasks of a sandbox, so that clients find their output after the agent's restart.
    StoreEndedTasks {
        /// The path on disk.
        sandbox: PathBuf,
        /// The tasks of the sandbox's executor.
        tasks: Vec<v1::Task>,
    },
    /// Undo [`Effect::AttachFile`].
    DetachFile {
        /// The path for clients.
        virtual_path: String,
    },
    /// Measure the usage of the disk that holds the work directory.
    CheckDisk,
    /// Resize the ballast, and then measure the free space of that disk. The result is an
    /// [`Input::DiskSpace`](crate::Input::DiskSpace).
    CheckSpace {
        /// The space to keep allocated.
        ballast_bytes: u64,
    },
    /// Measure the space that containers take. The result is an
    /// [`Input::ContainersMeasured`](crate::Input::ContainersMeasured).
    MeasureContainers(Vec<ContainerId>),
    /// Measure kept sandboxes. The result is an [`Input::ResultsMeasured`](crate::Input::ResultsMeasured).
    MeasureResults(Vec<Arc<SandboxId>>),
    /// Remove a container's changes to its image when it ends, even if they were to outlive it.
    DiscardFiles(ContainerId),
    /// Remove the images that no container uses. The result is an
    /// [`Input::ImagesPruned`](crate::Input::ImagesPruned).
    PruneImages,
    /// Find the folders of agents with other ids in the work directory. The result is an
    /// [`Input::FormerAgents`](crate::Input::FormerAgents).
    FindFormerAgents,
    /// Find the sandboxes of the agent with this id. The result is an
    /// [`Input::Sandboxes`](crate::Input::Sandboxes).
    FindSandboxes(AgentId),
    /// Find the sandboxes of a former agent. The result is an
    /// [`Input::FormerSandboxes`](crate::Input::FormerSandboxes).
    FindFormerSandboxes(AgentId),
    /// Write all that sandboxes have now to the disk. The result is an [`Input::ResultsSynced`](crate::Input::ResultsSynced).
    SyncResults,
    /// Set the modification time of sandboxes to now. A restarted agent counts their age from it.
    TouchSandboxes(Vec<PathBuf>),
    /// Remove a folder and its contents, except for filesystems that are mounted there.
    RemovePath(PathBuf),
    /// Create the folders of volumes, unless they exist. The result is an
    /// [`Input::VolumesChanged`](crate::Input::VolumesChanged).
    CreateVolumes(Vec<VolumeFolder>),
    /// Delete the data of destroyed volumes. The result is an
    /// [`Input::VolumesErased`](crate::Input::VolumesErased).
    EraseVolumes(Vec<VolumeFolder>),
    /// Measure the load of the machine. The result is an [`Input::Load`](crate::Input::Load).
    CheckLoad,
    /// Measure the memory of containers. The result is an [`Input::MemoryMeasured`](crate::Input::MemoryMeasured).
    MeasureMemory(Vec<ContainerId>),
    /// Create the agent's folder in the work directory. The master has assigned this id.
    AgentRegistered(AgentId),
    /// Stop the process, because the agent has ended.
    Stop {
        /// A human-readable reason.
        reason: String,
        /// The exit code.
        exit_code: i32,
    },
}

/// The folder with the data of a persistent volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeFolder {
    /// An absolute path.
    pub path: PathBuf,
    /// Whether it is the root of a `MOUNT` disk. That is never created or removed, only emptied.
    pub is_mount_point: bool,
}

/// The HTTP response to an executor's call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// 200 with a stream of events, in the codec that the executor accepts.
    Stream,
    /// 202 without a body.
    Accepted,
    /// 400 with this text.
    BadRequest(String),
    /// 403 with this text.
    Forbidden(String),
    /// 501 without a body.
    NotImplemented,
    /// 503 with this text.
    Unavailable(String),
}

/// The parameters for launching an executor's container.
#[derive(Debug, Clone, PartialEq)]
pub struct ContainerLaunch {
    /// Id of the new container.
    pub container_id: ContainerId,
    /// Id of the framework.
    pub framework_id: FrameworkId,
    /// Id of the executor.
    pub executor_id: ExecutorId,
    /// The executor. Its resources include those of its first tasks.
    pub executor_info: v1::ExecutorInfo,
    /// The command to run.
    pub command: v1::CommandInfo,
    /// The container settings of the executor, or the agent's default.
    pub container_info: Option<v1::ContainerInfo>,
    /// Resources of the executor and its first tasks.
    pub resources: Resources,
    /// Limits for `cpus` and `mem`, where they are above the resources.
    pub limits: BTreeMap<String, f64>,
    /// User who runs the executor and owns the sandbox. `None` for the agent's own user.
    pub user: Option<String>,
    /// Whether `user` must be the account of a person, and not one of the system or of a team.
    pub needs_personal_user: bool,
    /// Whether `user` is that of the framework's login, and stands for the user that the task has named.
    pub has_framework_user: bool,
    /// The sandbox, to be created with mode 0750.
    pub directory: PathBuf,
    /// Path of the symbolic link to the latest sandbox.
    pub latest_link: PathBuf,
    /// The executor's environment. Isolators and the command can add variables.
    pub environment: BTreeMap<String, String>,
    /// The `data` of the task, if the executor is the agent's own. It can have files for the fetcher.
    pub task_data: Vec<u8>,
}
