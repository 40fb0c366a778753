//! The interface of isolators.

use std::fmt;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use launch::LaunchInfo;
use messages::v1::{LinuxInfo, ResourceStatistics};
use model::ids::ContainerId;
use rustix::process::Pid;
use tokio::sync::watch;

use crate::containerizer::{Answer, ContainerConfig, ContainerResources, Limitation};
use crate::process::ProcessId;
use crate::process_table::Entry;

/// One way to isolate containers, or to limit or measure what they use. To add one, implement this trait
/// in a file of `isolators`, and name it in `isolators/known.rs`.
///
/// The state of a container is in the kernel and in its sandbox. So most isolators have nothing to
/// recover after a restart of the agent. All methods but [`watch`](Self::watch) may block for a moment.
pub(crate) trait Isolator: Send + Sync + fmt::Debug {
    /// Checks the isolator's flags when the agent starts.
    fn check_settings(&self) -> Result<(), IsolatorError> {
        Ok(())
    }

    /// Checks a container before its launch. Can add steps for the launch helper.
    fn prepare(
        &self,
        _config: &ContainerConfig,
        _launch: &mut LaunchInfo,
    ) -> Result<(), IsolatorError> {
        Ok(())
    }

    /// Isolates the container's first process, which has not executed the command yet. By default, only sets
    /// its resources.
    fn isolate(&self, config: &ContainerConfig, _process: Pid) -> Result<(), IsolatorError> {
        self.update(&config.container_id, &config.resources)
    }

    /// Waits until a container exceeds a limit. Returns `None` if there is no need to wait.
    fn watch(&self, _container: &Container) -> Option<Answer<Limitation>> {
        None
    }

    /// Returns the limit that a container has exceeded, if there is one.
    fn limitation(&self, _id: &ContainerId) -> Option<Limitation> {
        None
    }

    /// Sets the resources of a container, which can change. Also called for containers of an earlier agent,
    /// which may have had other isolators.
    fn update(
        &self,
        _id: &ContainerId,
        _resources: &ContainerResources,
    ) -> Result<(), IsolatorError> {
        Ok(())
    }

    /// Adds measurements of a container with these processes.
    fn usage(
        &self,
        _container: &Container,
        _processes: &[&Entry],
        _usage: &mut ResourceStatistics,
    ) {
    }

    /// Takes over a container of an earlier agent, which may have used another launcher or other isolators.
    /// `root` is or was its first process.
    fn recover(&self, _id: &ContainerId, _root: ProcessId) -> Result<(), IsolatorError> {
        Ok(())
    }

    /// Removes what is left of an ended container.
    fn cleanup(&self, _id: &ContainerId) {}
}

/// A running container.
#[derive(Debug, Clone)]
pub(crate) struct Container {
    pub(crate) id: ContainerId,
    /// The sandbox.
    pub(crate) directory: PathBuf,
    /// The resources, which can change.
    pub(crate) resources: watch::Receiver<ContainerResources>,
}

/// The reason why an isolator can't do its work.
#[derive(Debug, thiserror::Error)]
pub enum IsolatorError {
    /// A file of the system can't be read or written.
    #[error("cannot {action} '{}': {reason}", path.display())]
    File {
        /// The failed action.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        reason: io::Error,
    },
    /// The kernel refuses a step.
    #[error("cannot {action}: {reason}")]
    System {
        /// The failed step.
        action: String,
        /// The cause.
        reason: io::Error,
    },
    /// The task asks for something that only an isolator provides which is not in use.
    #[error("the task's container needs an agent with {isolator} in --isolation for {field}")]
    NotInUse {
        /// The isolator.
        isolator: &'static str,
        /// The request.
        field: &'static str,
    },
    /// The task asks for something that only an isolator of Apache Mesos provides.
    #[error("{field} needs the isolator {isolator}, which is not supported yet")]
    Lacking {
        /// The isolator.
        isolator: &'static str,
        /// The request.
        field: &'static str,
    },
    /// A nested container asks for something that it shares with its parent.
    #[error("a nested container shares its parent's settings for {0}; request them for the parent")]
    Nested(&'static str),
    /// The task asks for something invalid.
    #[error("{0}")]
    Invalid(String),
    /// A new memory limit is below the usage. The former limit stays.
    #[error(
        "cannot limit the memory to {} MB: the container uses {} MB",
        megabytes(*limit),
        megabytes(*used)
    )]
    MemoryInUse {
        /// The new limit, in bytes.
        limit: u64,
        /// The usage, in bytes.
        used: u64,
    },
}

/// Converts bytes to megabytes for messages, rounding up.
pub(crate) const fn megabytes(bytes: u64) -> u64 {
    bytes.div_ceil(1 << 20)
}

/// Writes a file of the system. Never creates one: an ordinary file in its place would have no effect.
pub(crate) fn write(path: &Path, value: impl fmt::Display) -> Result<(), IsolatorError> {
    let file = File::options().write(true).open(path);
    let written = file.and_then(|mut file| file.write_all(value.to_string().as_bytes()));
    written.map_err(|reason| IsolatorError::File {
        action: "write",
        path: path.to_owned(),
        reason,
    })
}

/// Returns the Linux settings of a container.
pub(crate) fn linux_info(config: &ContainerConfig) -> Option<&LinuxInfo> {
    config.container_info.as_ref()?.linux_info.as_ref()
}
