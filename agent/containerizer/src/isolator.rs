//! The interface of isolators.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;

use agent_network::Routers;
use images::Lease;
use launch::{LaunchInfo, Namespaces, Volume};
use messages::v1::{ContainerStatus, DeviceAccess, LinuxInfo, ResourceStatistics};
use model::ids::ContainerId;
use rustix::process::Pid;

use crate::container::Container;
use crate::containerizer::{Answer, ContainerConfig, Limitation, NetworkLoad};
use crate::process_table::Entry;
use crate::records::{Confinement, RecordError};
use crate::resources::ContainerResources;

/// The result of an isolator's work. The future may block as well as wait.
pub(crate) type IsolatorFuture<'a, T = ()> =
    Pin<Box<dyn Future<Output = Result<T, IsolatorError>> + Send + 'a>>;

/// One way to isolate containers, or to limit or measure what they use. To add one, implement this trait
/// in a file of `isolators`, and name it in `isolators/known.rs`. `persistent_volumes.rs` is an example.
///
/// The futures of `prepare` and `isolate` are dropped if the container is destroyed meanwhile, and the agent can die
/// at any time. So an isolator that changes the machine first notes that with [`Container::store_state`]. `recover`
/// and `cleanup` find the note with [`Container::state`], also under the next agent.
pub(crate) trait Isolator: Send + Sync + fmt::Debug {
    /// Checks the isolator's flags when the agent starts.
    fn check_settings(&self) -> Result<(), IsolatorError> {
        Ok(())
    }

    /// Returns what a container needs before its first process starts, or refuses the container. Not called for an
    /// executor beside Docker.
    fn prepare<'a>(&'a self, _new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        Box::pin(async { Ok(Additions::default()) })
    }

    /// Isolates a container whose cgroups and namespaces exist, and whose first process has not executed the command
    /// yet. `devices` are those that isolators have added. By default, only applies the resources.
    ///
    /// This method, `update`, `watch` and `limitation` are not called for nested containers, which share the limits
    /// of their parent. Only `cgroups/cpu` and `cgroups/mem` get the last three for one with limits of its own.
    fn isolate<'a>(
        &'a self,
        container: &'a Container,
        resources: &'a ContainerResources,
        _process: Pid,
        _devices: &'a [DeviceAccess],
    ) -> IsolatorFuture<'a> {
        self.update(container, resources)
    }

    /// Checks that the fetched files have not replaced what the isolator has put into the sandbox.
    fn check_fetched(&self, _container: &Container) -> Result<(), IsolatorError> {
        Ok(())
    }

    /// Applies new resources. Also called for containers of an earlier agent, which may have had other isolators.
    fn update<'a>(
        &'a self,
        _container: &'a Container,
        _resources: &'a ContainerResources,
    ) -> IsolatorFuture<'a> {
        Box::pin(async { Ok(()) })
    }

    /// Waits until a container must be killed for its [`limitation`](Self::limitation). The future must not block.
    /// Returns `None` if there is no need to wait.
    fn watch(&self, _container: &Arc<Container>) -> Option<Answer<()>> {
        None
    }

    /// Returns the limit that a container has exceeded, if there is one.
    fn limitation(&self, _container: &Container) -> Option<Limitation> {
        None
    }

    /// Returns `false` if a command that has ended has left something that would affect the next one in the container.
    fn is_vacant(&self, _container: &Container) -> bool {
        true
    }

    /// Returns the bytes of a container's private and shared memory, if this isolator counts them.
    fn held_memory(&self, _container: &Container) -> Option<u64> {
        None
    }

    /// Adds measurements of a container with these processes.
    fn usage(
        &self,
        _container: &Container,
        _processes: &[&Entry],
        _usage: &mut ResourceStatistics,
    ) {
    }

    /// Adds to the status of a running container. Must not block.
    fn status(&self, _container: &Container, _status: &mut ContainerStatus) {}

    /// Returns the numbers for the agent's metrics, if this isolator provides networks. Must not block.
    fn network_load(&self) -> Option<NetworkLoad> {
        None
    }

    /// Returns the machine's side of the networks of groups, if this isolator provides networks.
    fn routers(&self) -> Option<Arc<dyn Routers>> {
        None
    }

    /// Sets the actor through which containers join those networks.
    fn use_networks(&self, _actor: agent_network::Handle) {}

    /// Takes over a container of an earlier agent, which may have used another launcher or other isolators.
    fn recover<'a>(&'a self, _container: &'a Container) -> IsolatorFuture<'a> {
        Box::pin(async { Ok(()) })
    }

    /// Undoes what earlier agents have done for containers that no longer run, even if their records are lost. Called
    /// once, after `recover` and before `cleanup`.
    fn cleanup_orphans<'a>(&'a self, _running: &'a BTreeSet<ContainerId>) -> IsolatorFuture<'a> {
        Box::pin(async { Ok(()) })
    }

    /// Undoes all that the isolator has done for a container whose processes have ended. Also called if it has done
    /// nothing, and again by the next agent if any isolator fails.
    fn cleanup<'a>(&'a self, _container: &'a Container) -> IsolatorFuture<'a> {
        Box::pin(async { Ok(()) })
    }
}

/// A container that has its sandbox, but no process yet.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NewContainer<'a> {
    pub(crate) container: &'a Container,
    pub(crate) config: &'a ContainerConfig,
    /// The launch so far, with the additions of earlier isolators.
    pub(crate) launch: &'a LaunchInfo,
    /// The container's own image.
    pub(crate) image: Option<&'a Lease>,
}

/// An isolator's additions to a launch.
#[derive(Debug, Default)]
pub(crate) struct Additions {
    /// Mounts that only the container sees. They end with it.
    pub(crate) volumes: Vec<Volume>,
    /// Devices that the container can use despite `cgroups/devices`.
    pub(crate) devices: Vec<DeviceAccess>,
    /// Variables. Those of the command take precedence.
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) namespaces: Namespaces,
    /// The file of a network namespace that the container enters.
    pub(crate) network_namespace: Option<PathBuf>,
    /// The host name, if the container gets one of its own.
    pub(crate) hostname: Option<String>,
    pub(crate) confinement: Confinement,
}

impl From<Confinement> for Additions {
    fn from(confinement: Confinement) -> Self {
        Self {
            confinement,
            ..Self::default()
        }
    }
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
    /// A nested container asks for more than its parent has.
    #[error(
        "{0}: a nested container gets no more rights than its parent; request them for the parent, too \
         (for a task of a group, in the executor's container)"
    )]
    Nested(&'static str),
    /// The task asks for something invalid.
    #[error("{0}")]
    Invalid(String),
    /// An isolator's state can't be stored.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// An isolator's state has an unknown format.
    #[error("cannot use the stored state of an isolator: {0}")]
    State(#[from] serde_json::Error),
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
