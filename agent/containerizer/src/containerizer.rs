//! The interface through which the agent runs containers.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use agent_network::Routers;
use extensions::image_settings::{ImageSettings, KeptVersion};
use extensions::images::{FilesId, Outcome, Resolve};
use messages::v1;
use model::Role;
use model::ids::ContainerId;
use model::image_rules::ImageRules;
use model::uploads::Upload;
use serde::{Deserialize, Serialize};

use crate::command::CommandError;
use crate::fetch::FetchError;
use crate::footprint::Footprints;
use crate::isolator::IsolatorError;
use crate::process::KillError;
use crate::provisioner::{ImageError, Provisioner};
use crate::records::RecordError;
use crate::remove_tree::RemoveError;
use crate::resources::ContainerResources;
use crate::sandbox::SandboxError;
use crate::session::{Session, WindowSize};
use crate::user::UserError;

/// A future result.
pub type Answer<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// A receiver of texts about the progress of a pull.
pub type ReportProgress = Box<dyn Fn(String) + Send + Sync>;

/// Runs containers. [`MesosContainerizer`](crate::MesosContainerizer) is the real implementation,
/// [`FakeContainerizer`](crate::fake::FakeContainerizer) the one for tests and simulations.
///
/// Methods must be called within a tokio runtime. They start their work at once, and finish it even if
/// the returned future is dropped.
pub trait Containerizer: Send + Sync + fmt::Debug {
    /// Finds the containers that an earlier agent has left. Those in `known` go on with their nested ones, and
    /// all others are destroyed. Returns the ones that still run. Must be called before all other methods.
    ///
    /// # Errors
    ///
    /// Fails if some containers may still run, but can't be taken over.
    fn recover(
        &self,
        known: BTreeSet<ContainerId>,
    ) -> Answer<Result<BTreeSet<ContainerId>, RecoverError>>;

    /// Creates a sandbox, fetches the command's files, and starts the command.
    fn launch(&self, config: ContainerConfig) -> Answer<Result<Launched, LaunchError>>;

    /// Waits until a container has ended with all its processes. Returns `None` if there is no such
    /// container. The latest ended containers are remembered, and nested ones until they are removed.
    fn wait(&self, container: &ContainerId) -> Answer<Option<Termination>>;

    /// Kills all processes of a container and waits for their end. If the container is being launched,
    /// that fails with [`LaunchError::Destroyed`]. Can be called repeatedly.
    fn destroy(&self, container: &ContainerId)
    -> Answer<Result<Option<Termination>, DestroyError>>;

    /// Changes the resources of a container, and with them its limits and persistent volumes. The latest call
    /// counts. Has no effect if the container has ended.
    ///
    /// # Errors
    ///
    /// Fails if an isolator can't apply them.
    fn update(
        &self,
        container: &ContainerId,
        resources: ContainerResources,
    ) -> Answer<Result<(), IsolatorError>>;

    /// Limits the memory of a container until its end, whatever [`update`](Self::update) sets. The error is a
    /// message for users.
    fn limit_memory(&self, container: &ContainerId, bytes: u64) -> Answer<Result<(), String>>;

    /// Returns the limit that a container has exceeded, if there is one: while it runs, after its end or
    /// its failed launch, or while the agent was down.
    fn limitation(&self, container: &ContainerId) -> Option<Limitation>;

    /// Returns whether a running container could serve another command like a new one: its first process has no
    /// children, nothing is nested in it, and earlier commands have left little memory in use.
    fn is_vacant(&self, container: &ContainerId) -> bool {
        self.runs(container)
    }

    /// Measures containers. Those that don't run are left out.
    fn usage(&self, containers: &[ContainerId]) -> Answer<Result<Usages, UsageError>>;

    /// Returns the bytes of private and shared memory of containers, with their files in `tmpfs`. It costs much less than
    /// [`usage`](Self::usage). Containers without a cgroup for memory are left out.
    fn held_memory(&self, _containers: &[ContainerId]) -> Answer<BTreeMap<ContainerId, u64>> {
        Box::pin(async { BTreeMap::new() })
    }

    /// Measures the space that containers take on the file system of `work_dir`, by walking through their folders.
    /// Those that have ended are left out.
    fn footprints(&self, _containers: &[ContainerId], _work_dir: &Path) -> Answer<Footprints> {
        Box::pin(async { Footprints::new() })
    }

    /// Starts a command in a running container, with its input and output. The command's own container is nested
    /// in the other one, shares its sandbox, and ends with the agent.
    fn open_session(
        &self,
        config: ContainerConfig,
        terminal: Option<WindowSize>,
    ) -> Answer<Result<Session, LaunchError>>;

    /// Sends a signal to the command of a nested container, and SIGTERM to all its processes. SIGTERM and SIGKILL
    /// cancel a launch. Returns `false` if there is nothing to signal.
    fn signal(&self, container: &ContainerId, signal: i32) -> bool;

    /// Removes the sandbox and the exit status of a nested container that has ended.
    fn remove_sandbox(&self, container: &ContainerId) -> Answer<Result<(), RemoveError>>;

    /// Returns whether a container runs.
    fn runs(&self, container: &ContainerId) -> bool;

    /// Opens `stdout` and `stderr` of a running container, as far as they exist. Returns `None` if the container
    /// doesn't run.
    fn logs(&self, container: &ContainerId) -> Answer<Option<[Option<File>; 2]>>;

    /// Returns the process and networks of a container, or `None` if it doesn't run.
    fn status(&self, container: &ContainerId) -> Option<v1::ContainerStatus>;

    /// Returns the stages of a container's launch that have succeeded so far, with their times.
    fn stage_times(&self, _container: &ContainerId) -> Vec<(String, Duration)> {
        Vec::new()
    }

    /// Returns the counters.
    fn counters(&self) -> Counters;

    /// Returns the load of the isolator `network/cni`.
    fn network_load(&self) -> NetworkLoad {
        NetworkLoad::default()
    }

    /// Returns the machine's side of the networks of groups, if this containerizer has networks.
    fn routers(&self) -> Option<Arc<dyn Routers>> {
        None
    }

    /// Sets the actor through which containers join those networks. Only the first call counts.
    fn use_networks(&self, _actor: agent_network::Handle) {}

    /// Finds or pulls an image for a scheduler, and reports the progress.
    fn resolve_image(&self, _request: Resolve, _report: ReportProgress) -> Answer<Outcome> {
        Box::pin(async { Outcome::NoStore })
    }

    /// Removes lasting files, or has them go with their containers. Returns `false` if it must be asked again.
    fn release_files(&self, _ids: BTreeSet<FilesId>) -> Answer<bool> {
        Box::pin(async { true })
    }

    /// Returns the keeper of images, if this containerizer has one.
    fn provisioner(&self) -> Option<&Provisioner> {
        None
    }

    /// Sets the source of the uploads that commands name. Only the first call counts.
    fn use_uploads(&self, _source: Box<dyn UploadSource>) {}
}

/// Brings uploads to this machine. The fetcher can't, since it runs as the task's user and has no certificate.
pub trait UploadSource: Send + Sync + fmt::Debug {
    /// Opens the verified archive of an upload for a task in `role`. The error is a message for users.
    fn open(&self, upload: Upload, role: Role) -> Answer<Result<Arc<File>, String>>;
}

/// The current use of the limits of named networks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NetworkLoad {
    /// Whether containers have networks, and the machine forwards no packets of IPv4.
    pub lacks_forwarding: bool,
    /// Whether the agent would provide a bridge, but the machine lacks the programs for it.
    pub lacks_bridge_programs: bool,
    /// CNI plugins that run.
    pub plugins_active: usize,
    /// Ended containers that have failed to leave their networks, and still try.
    pub containers_stuck: usize,
    /// Times that a container has got its rules of iptables back.
    pub rules_restored: u64,
    /// Failed attempts to read or restore those rules.
    pub rule_restore_errors: u64,
}

/// Measurements by container.
pub type Usages = BTreeMap<ContainerId, v1::ResourceStatistics>;

/// A container to launch.
#[derive(Debug, Clone, PartialEq)]
pub struct ContainerConfig {
    /// The container's ID.
    pub container_id: ContainerId,
    /// The command, with the files to fetch.
    pub command: v1::CommandInfo,
    /// The task's container settings, such as volumes, rlimits and capabilities.
    pub container_info: Option<v1::ContainerInfo>,
    /// The sandbox to create. That of a nested container is always in its parent's.
    pub directory: PathBuf,
    /// A symbolic link to point at the sandbox.
    pub latest_link: Option<PathBuf>,
    /// The environment, to which the command's own variables are added. Nothing of the agent's
    /// environment is inherited.
    pub environment: Vec<(String, String)>,
    /// The user who runs the command and owns the sandbox. `None` for the agent's user.
    pub user: Option<String>,
    /// Whether `user` must be the account of a person, and not one of the system or of a team.
    pub needs_personal_user: bool,
    /// Whether `user` is that of the framework's login, and stands for the user that the task has named.
    pub has_framework_user: bool,
    /// The container's resources.
    pub resources: ContainerResources,
    /// The rules for its image and its volumes.
    pub rules: ImageRules,
    /// The value of the task's label [`image_user`](model::image_rules::USER_LABEL).
    pub image_user: Option<String>,
    /// The value of the task's label [`image_settings`](extensions::image_settings).
    pub image_settings: Option<String>,
    /// The version that brings the uploads among those settings.
    pub kept_version: KeptVersion,
    /// Whether the task [asks the registry first](extensions::task::mark_lookup).
    pub looks_up_image: bool,
    /// Whether its output is the result of a batch, and so is never rotated.
    pub has_result: bool,
    /// The `data` of its task, which the fetcher gets on its standard input. It can have secrets.
    pub task_data: Vec<u8>,
}

impl ContainerConfig {
    /// Returns the settings of its image, if that has Docker's rules. The pipeline has refused invalid ones.
    pub(crate) fn docker_settings(&self) -> ImageSettings {
        let applies = self.rules == ImageRules::Docker && self.image().is_some();
        let label = self.image_settings.as_deref().filter(|_| applies);
        let settings = label.and_then(|label| ImageSettings::parse(label).ok());
        settings.unwrap_or_default()
    }

    /// Returns the image in which the container runs.
    pub(crate) fn image(&self) -> Option<&v1::Image> {
        let info = self.container_info.as_ref();
        let info = info.filter(|it| it.r#type() == v1::container_info::Type::Mesos)?;
        info.mesos.as_ref()?.image.as_ref()
    }
}

/// A container that was launched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Launched {
    /// The ID of its first process, which also leads its session.
    pub pid: i32,
}

/// The end of a container.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Termination {
    /// Exit status of the first process. `None` if the command was never executed, or if the container
    /// is not nested and the agent was restarted since the launch.
    pub status: Option<ExitStatus>,
    /// The limit for which the container was killed.
    pub limitation: Option<Limitation>,
}

/// A limit that a container has exceeded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limitation {
    /// The limited resource.
    pub resource: LimitedResource,
    /// The limit, in bytes or as a number of processes.
    pub limit: u64,
    /// The limit and the usage in words.
    pub message: String,
}

/// A resource whose limit can make tasks fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LimitedResource {
    /// Memory.
    Memory,
    /// Space for the sandbox, or in a persistent volume.
    Disk,
    /// Processes and threads. The container is not killed, but can't start more.
    Processes,
}

/// The reason why a container was not launched.
#[derive(Debug, thiserror::Error)]
pub enum LaunchError {
    /// A container with this ID exists, or has ended recently.
    #[error("container '{0}' already exists")]
    Exists(ContainerId),
    /// The container in which this one is nested doesn't run.
    #[error("container '{0}' does not run")]
    NoParent(ContainerId),
    /// The container was destroyed before its command was executed.
    #[error("container was destroyed while it was being launched")]
    Destroyed,
    /// The task asks for something that this containerizer doesn't have.
    #[error("{0}")]
    Unsupported(String),
    /// The user can't be used.
    #[error(transparent)]
    User(#[from] UserError),
    /// The sandbox can't be created.
    #[error(transparent)]
    Sandbox(#[from] SandboxError),
    /// The command is invalid.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// An image can't be used.
    #[error(transparent)]
    Image(#[from] ImageError),
    /// An isolator refuses the container.
    #[error(transparent)]
    Isolator(#[from] IsolatorError),
    /// The container can't be recorded.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// The files of the command can't be fetched.
    #[error("Failed to fetch all URIs for container '{container}': {reason}")]
    Fetch {
        /// The container.
        container: ContainerId,
        /// The cause.
        reason: FetchError,
    },
    /// The fetched files exceed a limit, which [`Containerizer::limitation`] returns.
    #[error("it exceeded a limit while its files were fetched")]
    Limit,
    /// The files of a session can't be created.
    #[error("cannot open a session: {0}")]
    Session(std::io::Error),
    /// The first process can't be started.
    #[error("{0}")]
    Start(String),
    /// The agent is about to end.
    #[error("the agent is shutting down")]
    Stopping,
}

/// The reason why the containers of an earlier agent can't be taken over.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// Their records can't be read.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// A process can't be watched.
    #[error("cannot watch process {pid} of container '{container}': {reason}")]
    Process {
        /// The container.
        container: ContainerId,
        /// Its first process.
        pid: i32,
        /// The cause.
        reason: std::io::Error,
    },
    /// The agent is about to end.
    #[error("the agent is shutting down")]
    Stopping,
}

/// The reason why a container was not destroyed.
#[derive(Debug, thiserror::Error)]
pub enum DestroyError {
    /// Some processes don't end.
    #[error("container '{container}' could not be destroyed: {reason}")]
    Kill {
        /// The container.
        container: ContainerId,
        /// The cause.
        reason: KillError,
    },
    /// The agent is about to end.
    #[error("the agent is shutting down")]
    Stopping,
}

/// The reason why containers can't be measured.
#[derive(Debug, thiserror::Error)]
pub enum UsageError {
    /// The list of processes can't be read.
    #[error("cannot read the processes in /proc: {0}")]
    Processes(#[from] std::io::Error),
    /// The agent is about to end.
    #[error("the agent is shutting down")]
    Stopping,
}

/// Counters of a containerizer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counters {
    /// Containers that could not be destroyed: `containerizer/mesos/container_destroy_errors`.
    pub destroy_errors: u64,
    /// `containerizer/fetcher/task_fetches_succeeded`.
    pub fetches_succeeded: u64,
    /// `containerizer/fetcher/task_fetches_failed`.
    pub fetches_failed: u64,
}
