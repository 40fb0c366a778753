//! The isolators and their settings.

mod block_io;
mod capabilities;
mod cpu;
mod device_program;
mod devices;
mod disk;
mod groups;
mod host_path;
mod isolation;
mod known;
mod memory;
mod memory_protection;
mod namespaces;
mod pids;
mod posix;
mod rlimits;
mod sandbox_path;
mod seccomp;
mod secret;
mod swap;
mod volumes;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use launch::LaunchInfo;
use messages::v1::{CapabilityInfo, DeviceWhitelist};
use rustix::process::geteuid;

use crate::cgroups::{CgroupError, Cgroups, Controller, Root, Wanted};
use crate::containerizer::ContainerConfig;
use crate::isolator::{Isolator, IsolatorError};
use crate::launcher::{Launcher, Processes};
use known::{KNOWN, Support};

pub use isolation::{Isolation, IsolationError};
pub(crate) use rlimits::{set as set_rlimit, set_all as set_rlimits};

/// Settings of the isolators.
#[derive(Debug, Clone)]
pub struct IsolatorOptions {
    /// `--isolation`.
    pub isolation: Isolation,
    /// `--launcher`. `None` selects the best that this machine and user allow.
    pub launcher: Option<Launcher>,
    /// `--cgroups_hierarchy`: the folder in which cgroups are mounted.
    pub cgroups_hierarchy: PathBuf,
    /// `--cgroups_root`: the cgroup that contains those of the containers.
    pub cgroups_root: String,
    /// `--cgroups_enable_cfs`: limit each container to the processors that it has requested.
    pub cgroups_enable_cfs: bool,
    /// `--cgroups_limit_swap`: count swap space against the memory limit.
    pub cgroups_limit_swap: bool,
    /// `--cgroups_pids_limit`: the maximum number of processes and threads in a container.
    pub cgroups_pids_limit: Option<u64>,
    /// `--allowed_devices`, in addition to the standard ones.
    pub allowed_devices: Option<DeviceWhitelist>,
    /// `--enforce_container_disk_quota`: kill containers whose sandbox is too large.
    pub enforce_disk_quota: bool,
    /// `--container_disk_watch_interval`: the time between measurements of a sandbox.
    pub disk_watch_interval: Duration,
    /// `--effective_capabilities`, for tasks that don't request any.
    pub effective_capabilities: Option<CapabilityInfo>,
    /// `--bounding_capabilities`, which limits the capabilities that tasks can request.
    pub bounding_capabilities: Option<CapabilityInfo>,
    /// `--seccomp_config_dir`: the folder with the seccomp profiles.
    pub seccomp_config_dir: PathBuf,
    /// `--seccomp_profile_name`: the profile of tasks that request none.
    pub seccomp_profile_name: Option<String>,
    /// `--disallow_sharing_agent_pid_namespace`: refuse containers that ask to see the agent's processes.
    pub disallow_sharing_agent_pid_namespace: bool,
    /// `--disallow_sharing_agent_ipc_namespace`: refuse containers that ask for the agent's shared memory.
    pub disallow_sharing_agent_ipc_namespace: bool,
    /// `--default_container_shm_size`, in bytes.
    pub default_shm_bytes: Option<u64>,
    /// `--host_path_volume_force_creation`: the folders in which missing host paths of volumes are created.
    pub host_path_creation: Vec<PathBuf>,
}

impl IsolatorOptions {
    /// Returns the flags that are set although their isolator is not in use, each with that isolator.
    pub fn ignored_flags(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let flags = [
            ("cgroups_enable_cfs", "cgroups/cpu", self.cgroups_enable_cfs),
            (
                "cgroups_pids_limit",
                "cgroups/pids",
                self.cgroups_pids_limit.is_some(),
            ),
            (
                "allowed_devices",
                "cgroups/devices",
                self.allowed_devices.is_some(),
            ),
            (
                "enforce_container_disk_quota",
                "disk/du",
                self.enforce_disk_quota,
            ),
            (
                "effective_capabilities",
                "linux/capabilities",
                self.effective_capabilities.is_some(),
            ),
            (
                "bounding_capabilities",
                "linux/capabilities",
                self.bounding_capabilities.is_some(),
            ),
            (
                "seccomp_profile_name",
                "linux/seccomp",
                self.seccomp_profile_name.is_some(),
            ),
            ("cgroups_limit_swap", "cgroups/mem", self.cgroups_limit_swap),
            (
                "disallow_sharing_agent_pid_namespace",
                "namespaces/pid",
                self.disallow_sharing_agent_pid_namespace,
            ),
            (
                "disallow_sharing_agent_ipc_namespace",
                "namespaces/ipc",
                self.disallow_sharing_agent_ipc_namespace,
            ),
            (
                "default_container_shm_size",
                "namespaces/ipc",
                self.default_shm_bytes.is_some(),
            ),
            (
                "host_path_volume_force_creation",
                "volume/host_path",
                !self.host_path_creation.is_empty(),
            ),
        ];
        let ignored = flags
            .into_iter()
            .filter(|(_, isolator, is_set)| *is_set && !self.isolation.contains(isolator));
        ignored.map(|(flag, isolator, _)| (flag, isolator))
    }
}

/// The reason why the isolators can't be used.
#[derive(Debug, thiserror::Error)]
pub enum IsolatorsError {
    /// This machine has no usable cgroups.
    #[error(transparent)]
    Cgroups(#[from] CgroupError),
    /// The launcher is too simple.
    #[error("the isolators cgroups/… need --launcher=linux")]
    Launcher,
    /// Only root can isolate containers.
    #[error("the isolator {0} needs an agent that runs as root")]
    NotRoot(&'static str),
    /// The settings of an isolator are invalid.
    #[error(transparent)]
    Settings(#[from] IsolatorError),
}

/// The isolators in use, and the way to find processes.
#[derive(Debug)]
pub(crate) struct Isolators {
    pub(crate) all: Vec<Box<dyn Isolator>>,
    pub(crate) processes: Processes,
    pub(crate) isolation: Isolation,
}

impl Isolators {
    /// Creates the isolators.
    pub(crate) fn open(options: &IsolatorOptions) -> Result<Self, IsolatorsError> {
        let mut isolation = options.isolation.clone();
        let cgroups = open_cgroups(options)?;
        let mut all: Vec<Box<dyn Isolator>> = Vec::new();
        if let Some(cgroups) = &cgroups {
            all.push(Box::new(groups::Groups(Arc::clone(cgroups))));
            isolation.remove_unavailable(|controller| cgroups.uses(controller));
        }
        for known in isolation.selected() {
            if known.needs_root && !geteuid().is_root() {
                return Err(IsolatorsError::NotRoot(known.name));
            }
            match (&known.support, &cgroups) {
                (Support::Alone(create), _) => all.push(create(options)),
                (Support::InCgroups(_, create), Some(cgroups)) => {
                    all.push(create(options, Arc::clone(cgroups)));
                }
                _ => {}
            }
        }
        all.iter().try_for_each(|one| one.check_settings())?;
        let used = isolation
            .selected()
            .filter(|known| !matches!(known.support, Support::Lacking(_)));
        let names: Vec<_> = used.map(|known| known.name).collect();
        let version = cgroups.as_ref().map(|cgroups| cgroups.version());
        let version = version.map_or("none".to_owned(), |version| format!("{version:?}"));
        tracing::info!(cgroups = version, "using the isolators {}", names.join(","));
        Ok(Self {
            all,
            processes: cgroups.map_or(Processes::BySession, Processes::ByCgroup),
            isolation,
        })
    }

    /// Lets all isolators prepare a launch. Refuses a container that needs an isolator which is not in use,
    /// since it would seem to be confined without being so.
    pub(crate) fn prepare(
        &self,
        config: &ContainerConfig,
        launch: &mut LaunchInfo,
    ) -> Result<(), IsolatorError> {
        let info = config.container_info.as_ref();
        for known in KNOWN {
            let Some(request) = known.request.filter(|it| info.is_some_and(it.is_made)) else {
                continue;
            };
            let (isolator, field) = (known.name, request.field);
            if matches!(known.support, Support::Lacking(_)) {
                return Err(IsolatorError::Lacking { isolator, field });
            }
            if !self.isolation.contains(isolator) {
                return Err(IsolatorError::NotInUse { isolator, field });
            }
            if !request.may_be_nested && config.container_id.parent().is_some() {
                return Err(IsolatorError::Nested(field));
            }
        }
        volumes::check(config)?;
        self.all
            .iter()
            .try_for_each(|one| one.prepare(config, launch))
    }
}

/// Opens the cgroups, unless the launcher doesn't use them.
fn open_cgroups(options: &IsolatorOptions) -> Result<Option<Arc<Cgroups>>, IsolatorsError> {
    let root: Root = options.cgroups_root.parse()?;
    let mut wanted = options.isolation.controllers();
    let needs_cgroups = wanted != Wanted::default();
    wanted.required.insert(Controller::Freezer);
    let open = || Cgroups::open(&options.cgroups_hierarchy, &root, &wanted);
    match options.launcher {
        Some(Launcher::Posix) if needs_cgroups => Err(IsolatorsError::Launcher),
        Some(Launcher::Posix) => Ok(None),
        None if !needs_cgroups && !geteuid().is_root() => Ok(None),
        None if !needs_cgroups => match open() {
            Ok(cgroups) => Ok(Some(Arc::new(cgroups))),
            Err(error) => {
                tracing::warn!(
                    "using --launcher=posix, so systemd needs KillMode=process to spare tasks: {error}"
                );
                Ok(None)
            }
        },
        Some(Launcher::Linux) | None => Ok(Some(Arc::new(open()?))),
    }
}
