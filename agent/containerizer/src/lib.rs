//! Containers of the agent: sandboxes, isolation, statistics, and the launch helper.
//!
//! The agent uses the trait [`Containerizer`]. Its real implementation, [`MesosContainerizer`], runs each
//! container as a process of this machine, launched by the stages in `mesos/pipeline.rs`. Isolators limit
//! and measure what it uses; each is one file in `isolators`.
//!
//! The program `mesos-containerizer` (crate `launch`) becomes the container's first process, and
//! `mesos-fetcher` downloads files into the sandbox.
//!
//! Containers outlive the agent. A restarted one finds them by the records in its work directory.

mod cgroups;
mod command;
mod container;
mod containerizer;
mod docker;
mod docker_session;
pub mod fake;
mod fetch;
mod footprint;
mod isolator;
mod isolators;
mod launcher;
mod logs;
mod machine;
mod mesos;
pub mod mount;
mod provisioner;
mod records;
mod remove_tree;
mod resources;
mod sandbox;
mod session;
mod table;
mod user;
mod walk;

use agent_processes::{blocking, process, process_table};
pub use cgroups::CgroupError;
pub use command::{CommandError, DEFAULT_PATH};
pub use containerizer::{
    Answer, ContainerConfig, Containerizer, Counters, DestroyError, LaunchError, Launched,
    Limitation, LimitedResource, NetworkLoad, RecoverError, ReportProgress, Termination,
    UploadSource, UsageError, Usages,
};
pub use docker::{DockerContainerizer, DockerOptions};
pub use fetch::FetchError;
pub use footprint::{FolderSize, Footprint, Footprints, size as folder_size};
pub use isolator::IsolatorError;
pub use isolators::{
    DockerVolumeOptions, Gpus, Isolation, IsolationError, IsolatorOptions, IsolatorsError,
    NetworkDns, NetworkOptions, Unsupported,
};
pub use launcher::{Launcher, LauncherError};
pub use logs::{Logrotate, ParameterError};
pub use mesos::{CreateError, MesosContainerizer, Options};
pub use process::KillError;
pub use provisioner::{
    Backend, BackendError, ImageCounters, ImageError, ImageOptions, Provisioner,
};
pub use records::{RecordError, boot_id};
pub use remove_tree::{RemoveError, remove_tree};
pub use resources::ContainerResources;
pub use sandbox::SandboxError;
pub use session::{Session, SessionInput, SessionOutput, WindowSize};
pub use user::UserError;
