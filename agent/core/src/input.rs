//! Inputs: the events that an agent handles.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use extensions::launches::Recall;
use extensions::results::BatchId;
use messages::protocol::{ExecutorToAgent, MasterToAgent};
use messages::v1;
use model::ids::{AgentId, ContainerId, ExecutorId, FrameworkId};
use runtime_core::Pid;

use crate::disk_reserve::{DiskAmount, DiskSpace, Footprint};
use crate::effect::CallId;
use crate::nested::ContainerCall;
use crate::results::{Retention, SandboxId};
use crate::timer::Timer;

/// An event for the agent. The shell converts messages, calls, timers and the results of effects to
/// inputs for [`Agent::handle`](crate::Agent::handle).
#[derive(Debug)]
// Only `MasterDetected` is large, and it is rare. Boxing it would complicate the code for no gain.
#[allow(clippy::large_enum_variant)]
pub enum Input {
    /// The start of the agent. Occurs exactly once, before all other inputs.
    Start,
    /// A scheduler's request for the launches that the agent remembers.
    Recall {
        /// The scheduler.
        from: Pid,
        /// Its request.
        request: Recall,
    },
    /// A leading master was detected. It can be the same one as before.
    MasterDetected(Master),
    /// There is no leading master.
    MasterLost,
    /// A message from the master.
    Master {
        /// The sender.
        from: Pid,
        /// The message.
        message: Box<MasterToAgent>,
    },
    /// A message from an executor's libprocess driver.
    Driver {
        /// The sender.
        from: Pid,
        /// The message.
        message: Box<ExecutorToAgent>,
    },
    /// A linked peer has ended, or the connection to it broke.
    PeerExited(Pid),
    /// A call to `/api/v1/executor`, decoded but not validated.
    ExecutorCall {
        /// Id of the call for [`Effect::Answer`](crate::Effect::Answer), and of the stream if the
        /// call opens one. Never reused.
        call_id: CallId,
        /// The call.
        call: Box<v1::executor::Call>,
    },
    /// An executor has closed its event stream.
    StreamClosed(CallId),
    /// Result of [`Effect::RecoverContainers`](crate::Effect::RecoverContainers): the containers that still
    /// run. [`Input::ContainerExited`] follows for each when it ends, or [`Input::NestedEnded`] if it is nested.
    ContainersRecovered(BTreeMap<ContainerId, v1::ContainerStatus>),
    /// A container has reached a limit. If that ends the container, the termination has a state.
    ContainerLimited {
        /// The container.
        container_id: ContainerId,
        /// The exceeded limit.
        termination: Box<Termination>,
    },
    /// The task of a shared executor has left nothing in this container. Comes before the task's last update.
    ContainerVacated(ContainerId),
    /// An executor has left a [`SUCCESSES_FILE`](extensions::results::SUCCESSES_FILE). Comes before the end of its container.
    SuccessesNoted {
        /// The container.
        container_id: ContainerId,
        /// The file's content.
        notes: String,
    },
    /// Result of [`Effect::SyncResults`](crate::Effect::SyncResults).
    ResultsSynced(Result<(), String>),
    /// A container is running. Result of
    /// [`Effect::LaunchContainer`](crate::Effect::LaunchContainer).
    ContainerLaunched {
        /// The container.
        container_id: ContainerId,
        /// The executor's process and addresses, for the status updates of its tasks.
        status: Box<v1::ContainerStatus>,
    },
    /// A container could not be launched. Result of
    /// [`Effect::LaunchContainer`](crate::Effect::LaunchContainer). The container is already
    /// cleaned up, and no [`Input::ContainerExited`] follows.
    ContainerLaunchFailed {
        /// The container.
        container_id: ContainerId,
        /// A human-readable reason.
        message: String,
    },
    /// Result of [`Effect::UpdateContainer`](crate::Effect::UpdateContainer).
    ContainerUpdated {
        /// The container.
        container_id: ContainerId,
        /// The number given in the effect.
        sequence: u64,
        /// The reason if the new resources could not be applied. The agent then destroys the
        /// container. Updates of a container that has ended succeed.
        result: Result<(), String>,
    },
    /// A launched container and all its processes have ended, by themselves or because the
    /// container was destroyed. Occurs exactly once for each launched container.
    ContainerExited {
        /// The container.
        container_id: ContainerId,
        /// Details about the end.
        termination: Box<Termination>,
    },
    /// A call that launches or kills a container. Its only effect is
    /// [`Effect::AnswerContainerCall`](crate::Effect::AnswerContainerCall).
    ContainerCall {
        /// Id of the call, repeated in the effect.
        call_id: CallId,
        /// The call.
        call: Box<ContainerCall>,
    },
    /// A nested container runs.
    NestedLaunched(ContainerId),
    /// The client of a session has left before the end of its output.
    SessionClosed(ContainerId),
    /// A nested container has ended, or could not be launched. Occurs exactly once for each admitted launch. The
    /// output of a session has been passed on by then.
    NestedEnded(ContainerId),
    /// A timer that was set by [`Effect::SetTimer`](crate::Effect::SetTimer) has fired.
    Timer(Timer),
    /// Result of [`Effect::CheckDisk`](crate::Effect::CheckDisk): the used fraction of the disk
    /// that holds the work directory, in `[0, 1]`.
    DiskUsage(Result<f64, String>),
    /// Result of [`Effect::CheckSpace`](crate::Effect::CheckSpace).
    DiskSpace(Result<DiskSpace, String>),
    /// Result of [`Effect::MeasureContainers`](crate::Effect::MeasureContainers).
    ContainersMeasured {
        /// The containers that have not ended.
        footprints: BTreeMap<ContainerId, Footprint>,
        /// The free space just after the measurement, which can take long.
        space: Result<DiskSpace, String>,
    },
    /// Result of [`Effect::MeasureResults`](crate::Effect::MeasureResults).
    ResultsMeasured {
        /// The sandboxes that could be measured.
        sizes: Vec<(Arc<SandboxId>, DiskAmount)>,
        /// The free space just after the measurement.
        space: Result<DiskSpace, String>,
    },
    /// The need for the results of these batches has changed.
    ResultsReviewed(BTreeMap<BatchId, Retention>),
    /// Result of [`Effect::PruneImages`](crate::Effect::PruneImages), also if that has failed.
    ImagesPruned,
    /// Result of [`Effect::FindFormerAgents`](crate::Effect::FindFormerAgents): the agents whose
    /// folders were found, and the time since each folder last changed.
    FormerAgents(Vec<(AgentId, Duration)>),
    /// Result of [`Effect::FindSandboxes`](crate::Effect::FindSandboxes).
    Sandboxes(Vec<FoundSandbox>),
    /// Result of [`Effect::FindFormerSandboxes`](crate::Effect::FindFormerSandboxes).
    FormerSandboxes(AgentId, Vec<FoundSandbox>),
    /// Result of [`Effect::RemovePath`](crate::Effect::RemovePath). Succeeds if the path did not
    /// exist.
    PathRemoved {
        /// The path given in the effect.
        path: PathBuf,
        /// The reason if the path could not be removed.
        result: Result<(), String>,
    },
    /// Result of [`Effect::CreateVolumes`](crate::Effect::CreateVolumes), of which one runs at a time.
    /// If it is a success, the change survives a power failure.
    VolumesChanged(Result<(), String>),
    /// The same for [`Effect::EraseVolumes`](crate::Effect::EraseVolumes).
    VolumesErased(Result<(), String>),
    /// Result of [`Effect::CheckLoad`](crate::Effect::CheckLoad). `None` if the load can't be read.
    Load(Option<Load>),
    /// Result of [`Effect::MeasureMemory`](crate::Effect::MeasureMemory): the private and shared bytes of each container.
    MemoryMeasured(BTreeMap<ContainerId, u64>),
    /// The operator's request to kill all tasks and leave the cluster (`SIGUSR1`).
    Unregister,
    /// The machine shuts down, so the agent must kill all tasks and exit (`SIGUSR2`).
    MachineShutdown,
}

/// A leading master, as the detector reports it.
#[derive(Debug, Clone, PartialEq)]
pub struct Master {
    /// The master's libprocess address.
    pub pid: Pid,
    /// The master's information. Can be empty, if only the address is known.
    pub info: v1::MasterInfo,
}

impl Master {
    /// Returns the master's hostname, or its address if it has none.
    pub fn hostname(&self) -> String {
        let address = || self.pid.address.ip().to_string();
        self.info.hostname.clone().unwrap_or_else(address)
    }
}

/// Load averages of a machine: its number of processes that run, or wait for a processor or a disk.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Load {
    /// The average over five minutes.
    pub five_minutes: f64,
    /// The average over fifteen minutes.
    pub fifteen_minutes: f64,
}

/// A sandbox in the work directory.
#[derive(Debug, Clone, PartialEq)]
pub struct FoundSandbox {
    /// Its framework.
    pub framework_id: FrameworkId,
    /// Its executor.
    pub executor_id: ExecutorId,
    /// Its container.
    pub container_id: ContainerId,
    /// Time since its last change.
    pub age: Duration,
    /// The tasks that have ended in it. They are read only for the latest sandboxes.
    pub ended_tasks: Vec<v1::Task>,
}

/// Details about the end of a container.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Termination {
    /// Wait status of the executor's process, as from `waitpid`. `None` if it is unknown.
    pub status: Option<i32>,
    /// State of the container's tasks, if the containerizer has determined it.
    pub state: Option<v1::TaskState>,
    /// Reason why the containerizer ended the container, such as an exceeded limit.
    pub reason: Option<v1::task_status::Reason>,
    /// A human-readable reason.
    pub message: Option<String>,
    /// Resources whose limit was exceeded.
    pub limited_resources: Vec<v1::Resource>,
    /// Whether a restart of the machine has ended the container.
    pub reboot: bool,
}
