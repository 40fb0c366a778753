//! The isolators. Each is one file, and has a row in `known.rs`.

mod abilities;
mod block_io;
mod capabilities;
mod cni;
mod config_file;
mod confinement;
mod cpu;
mod device_program;
mod device_rule;
mod devices;
mod disk;
mod docker_volume;
mod gpu;
mod home;
mod host_path;
mod isolation;
mod known;
mod low_ports;
mod memory;
mod memory_protection;
mod namespaces;
mod oom_score;
mod options;
mod persistent_volumes;
mod pids;
mod posix;
mod rlimits;
mod sandbox_path;
mod seccomp;
mod secret;
mod support;
mod swap;
mod volume_links;
mod volume_owner;
mod volumes;

use std::sync::Arc;

use rustix::process::geteuid;

use crate::cgroups::{CgroupError, Cgroups};
use crate::containerizer::ContainerConfig;
use crate::isolator::{Isolator, IsolatorError};
use known::{KNOWN, Known, Support};

pub use cni::{NetworkDns, NetworkOptions};
pub(crate) use confinement::DOCKER_CAPABILITIES;
pub use docker_volume::DockerVolumeOptions;
pub use gpu::Gpus;
pub use isolation::{Isolation, IsolationError};
pub use options::IsolatorOptions;
pub(crate) use rlimits::{check_not_raised, nest_rlimits, set_rlimits};
pub use support::Unsupported;
pub(crate) use volume_links::{VolumeLink, take_links};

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

/// The isolators in use.
#[derive(Debug)]
pub(crate) struct Isolators {
    /// Each with its name, in the order of [`KNOWN`].
    used: Vec<(&'static str, Box<dyn Isolator>)>,
    isolation: Isolation,
}

impl Isolators {
    /// Creates the isolators. `cgroups` are those of the launcher, if it uses any.
    pub(crate) fn open(
        options: &IsolatorOptions,
        cgroups: Option<&Arc<Cgroups>>,
    ) -> Result<Self, IsolatorsError> {
        let mut isolation = options.isolation.clone();
        if let Some(cgroups) = cgroups {
            isolation.remove_unavailable(|controller| cgroups.uses(controller));
        }
        let mut used = Vec::new();
        let is_on = |known: &&Known| {
            let is_for_images = known.comes_with_images && isolation.serves_images;
            known.is_always_on || is_for_images || isolation.contains(known.name)
        };
        for known in KNOWN.iter().filter(is_on) {
            if known.needs_root && !geteuid().is_root() {
                return Err(IsolatorsError::NotRoot(known.name));
            }
            let isolator = match (&known.support, cgroups) {
                (Support::Alone(create), _) => create(options),
                (Support::InCgroups(_, create), Some(it)) => create(options, Arc::clone(it)),
                _ => continue,
            };
            isolator.check_settings()?;
            used.push((known.name, isolator));
        }
        let supported = isolation
            .selected()
            .filter(|known| !matches!(known.support, Support::Lacking(_)));
        let names: Vec<_> = supported.map(|known| known.name).collect();
        let version = cgroups.map(|cgroups| cgroups.version());
        let version = version.map_or("none".to_owned(), |version| format!("{version:?}"));
        tracing::info!(cgroups = version, "using the isolators {}", names.join(","));
        Ok(Self { used, isolation })
    }

    pub(crate) fn all(&self) -> impl DoubleEndedIterator<Item = &dyn Isolator> {
        self.used.iter().map(unbox)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&dyn Isolator> {
        self.used.iter().find(|(used, _)| *used == name).map(unbox)
    }

    /// Returns the isolator that provides networks.
    pub(crate) fn networks(&self) -> Option<&dyn Isolator> {
        self.get(cni::NAME)
    }

    /// Returns whether containers with an image have only the rights that Docker gives them.
    pub(crate) fn confine_images(&self) -> bool {
        self.get(confinement::NAME).is_some()
    }

    #[cfg(test)]
    pub(crate) fn push(&mut self, name: &'static str, isolator: Box<dyn Isolator>) {
        self.used.push((name, isolator));
    }

    /// Refuses a container that needs an isolator which is not in use, since it would seem to be confined without
    /// being so.
    pub(crate) fn check(&self, config: &ContainerConfig) -> Result<(), IsolatorError> {
        let info = config.container_info.as_ref();
        let has_images =
            self.isolation.serves_images && (config.image().is_some() || !config.rules.is_apache());
        let follows_docker = config.image().is_some() && !config.rules.is_apache();
        for known in KNOWN
            .iter()
            .filter(|it| !(follows_docker && it.is_in_docker_rules))
        {
            let Some(request) = known.request.filter(|it| info.is_some_and(it.is_made)) else {
                continue;
            };
            let (isolator, field) = (known.name, request.field);
            if matches!(known.support, Support::Lacking(_)) {
                return Err(IsolatorError::Lacking { isolator, field });
            }
            if !(self.isolation.contains(isolator) || (has_images && known.comes_with_images)) {
                return Err(IsolatorError::NotInUse { isolator, field });
            }
        }
        volumes::check(config)
    }
}

fn unbox<'a>((_, isolator): &'a (&'static str, Box<dyn Isolator>)) -> &'a dyn Isolator {
    isolator.as_ref()
}
