//! The isolators and the flag `--isolation`, which selects them.

mod capabilities;
mod cpu;
mod device_program;
mod devices;
mod disk;
mod groups;
mod memory;
mod namespaces;
mod pids;
mod posix;
mod rlimits;
mod seccomp;
mod volumes;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use launch::LaunchInfo;
use messages::v1::{CapabilityInfo, ContainerInfo, DeviceWhitelist};
use rustix::process::geteuid;

use crate::cgroups::{CgroupError, Cgroups, Controller};
use crate::containerizer::ContainerConfig;
use crate::isolator::{Isolator, IsolatorError};
use crate::launcher::{Launcher, Processes};

pub(crate) use rlimits::{set as set_rlimit, set_all as set_rlimits};

/// An isolator that `--isolation` can select.
struct Known {
    name: &'static str,
    needs_root: bool,
    create: Create,
    /// Returns whether a container asks for something that only this isolator provides.
    is_requested: fn(&ContainerInfo) -> bool,
}

impl Known {
    const fn requested_if(self, is_requested: fn(&ContainerInfo) -> bool) -> Self {
        Self {
            is_requested,
            ..self
        }
    }
}

/// The way in which an isolator is created.
enum Create {
    /// There is nothing to do: containers see the agent's file system in any case.
    Nothing,
    Alone(fn(&IsolatorOptions) -> Box<dyn Isolator>),
    /// The isolator needs these controllers.
    InCgroups(
        &'static [Controller],
        fn(&IsolatorOptions, Arc<Cgroups>) -> Box<dyn Isolator>,
    ),
}

const fn known(name: &'static str, create: Create) -> Known {
    Known {
        name,
        needs_root: false,
        create,
        is_requested: |_| false,
    }
}

const fn for_root(name: &'static str, create: Create) -> Known {
    Known {
        needs_root: true,
        ..known(name, create)
    }
}

const KNOWN: [Known; 16] = [
    known("filesystem/posix", Create::Nothing),
    known("filesystem/linux", Create::Nothing),
    known("posix/cpu", Create::Alone(|_| Box::new(posix::Cpu))),
    known("posix/mem", Create::Alone(|_| Box::new(posix::Mem))),
    known(
        "posix/rlimits",
        Create::Alone(|_| Box::new(rlimits::Rlimits)),
    )
    .requested_if(rlimits::is_requested),
    for_root(
        "cgroups/cpu",
        Create::InCgroups(
            &[Controller::Cpu, Controller::Cpuacct],
            |options, cgroups| Box::new(cpu::Cpu::new(options, cgroups)),
        ),
    ),
    for_root(
        "cgroups/mem",
        Create::InCgroups(&[Controller::Memory], |_, cgroups| {
            Box::new(memory::Memory { cgroups })
        }),
    ),
    for_root(
        "cgroups/pids",
        Create::InCgroups(&[Controller::Pids], |options, cgroups| {
            Box::new(pids::Pids::new(options, cgroups))
        }),
    ),
    for_root(
        "cgroups/devices",
        Create::InCgroups(&[Controller::Devices], |options, cgroups| {
            Box::new(devices::Devices::new(options, cgroups))
        }),
    ),
    known(
        "disk/du",
        Create::Alone(|options| Box::new(disk::Disk::new(options))),
    ),
    for_root(
        "volume/host_path",
        Create::Alone(|_| Box::new(volumes::Volumes)),
    )
    .requested_if(volumes::is_requested),
    for_root(
        "namespaces/pid",
        Create::Alone(|_| Box::new(namespaces::Pid)),
    ),
    for_root(
        "namespaces/ipc",
        Create::Alone(|_| Box::new(namespaces::Ipc)),
    ),
    for_root(
        "linux/capabilities",
        Create::Alone(|options| Box::new(capabilities::Capabilities::new(options))),
    )
    .requested_if(capabilities::is_requested),
    // Profiles depend on the capabilities.
    known(
        "linux/seccomp",
        Create::Alone(|options| Box::new(seccomp::Seccomp::new(options))),
    )
    .requested_if(seccomp::is_requested),
    known(
        "linux/nnp",
        Create::Alone(|_| Box::new(capabilities::NoNewPrivileges)),
    ),
];

/// Former names that Apache Mesos still accepts, with their replacements.
const FORMER_NAMES: [(&str, &str); 3] = [
    ("process", "posix/cpu,posix/mem"),
    ("cgroups", "cgroups/cpu,cgroups/mem"),
    ("posix/disk", "disk/du"),
];

/// The value of `--isolation`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Isolation {
    names: BTreeSet<&'static str>,
    /// Former names that were used, with their replacements.
    pub deprecated: Vec<(&'static str, &'static str)>,
}

/// The reason why `--isolation` is invalid.
#[derive(Debug, thiserror::Error)]
pub enum IsolationError {
    /// A name occurs twice.
    #[error("Duplicate entries found in --isolation flag '{0}'")]
    Duplicate(String),
    /// A name is unknown.
    #[error("isolator '{0}' in --isolation is not supported; supported are {names}", names = supported())]
    Unsupported(String),
}

fn supported() -> String {
    KNOWN.map(|known| known.name).join(", ")
}

impl FromStr for Isolation {
    type Err = IsolationError;

    fn from_str(text: &str) -> Result<Self, IsolationError> {
        let mut isolation = Self {
            names: BTreeSet::new(),
            deprecated: Vec::new(),
        };
        let words = text.split(',').map(str::trim);
        for word in words.filter(|word| !word.is_empty()) {
            let former = FORMER_NAMES.iter().find(|(former, _)| *former == word);
            isolation.deprecated.extend(former);
            for word in former.map_or(word, |(_, names)| names).split(',') {
                let known = KNOWN.iter().find(|known| known.name == word);
                let known = known.ok_or_else(|| IsolationError::Unsupported(word.to_owned()))?;
                if !isolation.names.insert(known.name) {
                    return Err(IsolationError::Duplicate(text.to_owned()));
                }
            }
        }
        // As in Apache Mesos, where volumes were once part of that isolator.
        if isolation.names.contains("filesystem/linux") {
            isolation.names.insert("volume/host_path");
        }
        Ok(isolation)
    }
}

impl Isolation {
    /// Returns whether an isolator enforces limits on processors.
    pub fn limits_cpus(&self) -> bool {
        self.names.contains("cgroups/cpu")
    }

    /// Returns whether an isolator enforces limits on memory.
    pub fn limits_mem(&self) -> bool {
        self.names.contains("cgroups/mem")
    }

    fn selected(&self) -> impl Iterator<Item = &'static Known> {
        let known: &'static [Known] = &KNOWN;
        known.iter().filter(|known| self.names.contains(known.name))
    }

    fn controllers(&self) -> impl Iterator<Item = Controller> {
        let controllers = self.selected().filter_map(|known| match known.create {
            Create::InCgroups(controllers, _) => Some(controllers),
            Create::Nothing | Create::Alone(_) => None,
        });
        controllers.flatten().copied()
    }
}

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
        ];
        let names = &self.isolation.names;
        let ignored = flags
            .into_iter()
            .filter(|(_, isolator, is_set)| *is_set && !names.contains(isolator));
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
        let isolation = &options.isolation;
        let cgroups = open_cgroups(options)?;
        let mut all: Vec<Box<dyn Isolator>> = Vec::new();
        if let Some(cgroups) = &cgroups {
            all.push(Box::new(groups::Groups(Arc::clone(cgroups))));
        }
        for known in isolation.selected() {
            if known.needs_root && !geteuid().is_root() {
                return Err(IsolatorsError::NotRoot(known.name));
            }
            match (&known.create, &cgroups) {
                (Create::Alone(create), _) => all.push(create(options)),
                (Create::InCgroups(_, create), Some(cgroups)) => {
                    all.push(create(options, Arc::clone(cgroups)));
                }
                (Create::Nothing | Create::InCgroups(..), _) => {}
            }
        }
        all.iter().try_for_each(|one| one.check_settings())?;
        let names: Vec<_> = isolation.selected().map(|known| known.name).collect();
        let version = cgroups.as_ref().map(|cgroups| cgroups.version());
        let version = version.map_or("none".to_owned(), |version| format!("{version:?}"));
        tracing::info!(cgroups = version, "using the isolators {}", names.join(","));
        Ok(Self {
            all,
            processes: cgroups.map_or(Processes::BySession, Processes::ByCgroup),
            isolation: isolation.clone(),
        })
    }

    /// Lets all isolators prepare a launch. Refuses a container that needs an isolator which is not in use,
    /// since it would seem to be confined without being so. Nested containers can't choose their own isolation.
    pub(crate) fn prepare(
        &self,
        config: &ContainerConfig,
        launch: &mut LaunchInfo,
    ) -> Result<(), IsolatorError> {
        for known in &KNOWN {
            let is_requested = config
                .container_info
                .as_ref()
                .is_some_and(known.is_requested);
            if is_requested && !self.isolation.names.contains(known.name) {
                return Err(IsolatorError::NotInUse(known.name));
            }
            if is_requested && config.container_id.parent().is_some() {
                return Err(IsolatorError::Nested(known.name));
            }
        }
        self.all
            .iter()
            .try_for_each(|one| one.prepare(config, launch))
    }
}

/// Opens the cgroups, unless the launcher doesn't use them.
fn open_cgroups(options: &IsolatorOptions) -> Result<Option<Arc<Cgroups>>, IsolatorsError> {
    let open = || {
        let mut controllers = BTreeSet::from([Controller::Freezer, Controller::Systemd]);
        controllers.extend(options.isolation.controllers());
        Cgroups::open(
            &options.cgroups_hierarchy,
            &options.cgroups_root,
            &controllers,
        )
    };
    let needs_cgroups = options.isolation.controllers().next().is_some();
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn former_names_mean_the_present_ones_and_are_reported() {
        let isolation: Isolation = "process, disk/du".parse().unwrap();
        assert_eq!(
            isolation.names,
            ["disk/du", "posix/cpu", "posix/mem"].into()
        );
        assert_eq!(isolation.deprecated, [("process", "posix/cpu,posix/mem")]);
        let isolation: Isolation = "cgroups".parse().unwrap();
        assert!(isolation.limits_cpus() && isolation.limits_mem());
    }

    #[test]
    fn errors_say_what_is_wrong_and_what_is_right() {
        let duplicate = "posix/cpu,process".parse::<Isolation>().unwrap_err();
        assert_eq!(
            duplicate.to_string(),
            "Duplicate entries found in --isolation flag 'posix/cpu,process'"
        );
        let unknown = "gpu/nvidia".parse::<Isolation>().unwrap_err().to_string();
        assert!(
            unknown.starts_with(
                "isolator 'gpu/nvidia' in --isolation is not supported; supported are filesystem/posix, "
            ),
            "{unknown}"
        );
    }
}
