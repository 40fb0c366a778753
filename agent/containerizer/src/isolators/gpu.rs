//! `gpu/nvidia`: each container can open only the GPUs that are assigned to it.

mod machine;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use images::Lease;
use launch::Volume;
use model::ids::ContainerId;
use rustix::process::Pid;
use task::library_path;
use tokio::sync::watch;
use tokio::time::timeout;

pub use self::machine::Gpus;
use super::IsolatorOptions;
use super::devices::Devices;
use crate::cgroups::Cgroups;
use crate::command::DEFAULT_PATH;
use crate::container::{Container, Kind};
use crate::isolator::{Additions, Isolator, IsolatorError, IsolatorFuture, NewContainer};
use crate::resources::ContainerResources;

pub(super) const NAME: &str = "gpu/nvidia";
/// Maximum time to wait for GPUs. Those of an ended task are offered again while its container is still being removed.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(30);
/// The places of the driver's files in an image, where NVIDIA's images expect them.
const PROGRAM_FOLDER: &str = "/usr/local/nvidia/bin";
const LIBRARY_FOLDER: &str = "/usr/local/nvidia/lib64";
/// The libraries by which an image runs a newer CUDA on an older driver. They fail on a newer one.
const COMPATIBILITY_FOLDER: &str = "/usr/local/cuda/compat";
/// The link to CUDA's part of the driver. The name of the file behind it has the driver's version.
const CUDA_LIBRARY: &str = "libcuda.so.1";

/// The minor numbers of a container's GPUs. This is also the stored state.
type Assigned = BTreeSet<u32>;

#[derive(Debug)]
pub(super) struct Nvidia {
    gpus: Gpus,
    /// `None` without `cgroups/devices`.
    devices: Option<Devices>,
    assignments: watch::Sender<BTreeMap<ContainerId, Assigned>>,
}

impl Nvidia {
    pub(super) fn new(options: &IsolatorOptions, cgroups: Arc<Cgroups>) -> Self {
        let limits_devices = options.isolation.contains("cgroups/devices");
        Self {
            gpus: options.gpus.clone(),
            devices: limits_devices.then(|| Devices::new(options, cgroups)),
            assignments: watch::Sender::default(),
        }
    }

    /// Changes the number of a container's GPUs. A GPU is noted as the container's for as long as it can open it.
    async fn assign(
        &self,
        container: &Container,
        resources: &ContainerResources,
    ) -> Result<(), IsolatorError> {
        let count = resources.requests.gpus().to_f64() as usize;
        let former: Assigned = container.state(NAME)?;
        // Docker decides about the devices of its own containers.
        if count == former.len() || container.kind != Kind::Plain {
            return Ok(());
        }
        if count > former.len() {
            let assigned = self.reserve(&container.id, count).await?;
            container.store_state(NAME, &assigned)?;
            return self.grant(&container.id, &former, &assigned);
        }
        let kept = former.iter().copied().take(count).collect();
        self.grant(&container.id, &former, &kept)?;
        container.store_state(NAME, &kept)?;
        self.note(&container.id, kept);
        Ok(())
    }

    /// Adds free GPUs to a container's until it has `count`.
    async fn reserve(&self, id: &ContainerId, count: usize) -> Result<Assigned, IsolatorError> {
        let mut changes = self.assignments.subscribe();
        let reserving = async {
            loop {
                if let Some(assigned) = self.try_reserve(id, count) {
                    return Some(assigned);
                }
                changes.changed().await.ok()?;
            }
        };
        let total = self.gpus.count();
        if count > total {
            return Err(IsolatorError::Invalid(format!(
                "the container needs {count} gpus, but {NAME} has found {total}: check NVIDIA's driver, and the \
                 agent's --resources"
            )));
        }
        let reserved = timeout(RELEASE_TIMEOUT, reserving).await;
        reserved.ok().flatten().ok_or_else(|| {
            IsolatorError::Invalid(format!(
                "the container needs {count} gpus, but other containers hold too many of the agent's {total}"
            ))
        })
    }

    fn try_reserve(&self, id: &ContainerId, count: usize) -> Option<Assigned> {
        let mut reserved = None;
        // Only a release wakes those who wait.
        self.assignments.send_if_modified(|all| {
            let mut own = all.get(id).cloned().unwrap_or_default();
            let is_free = |gpu: &u32| !all.values().any(|it| it.contains(gpu));
            let free = self.gpus.offered.iter().copied().filter(is_free);
            own.extend(free.take(count.saturating_sub(own.len())));
            if own.len() >= count {
                all.insert(id.clone(), own.clone());
                reserved = Some(own);
            }
            false
        });
        reserved
    }

    fn note(&self, id: &ContainerId, assigned: Assigned) {
        self.assignments
            .send_modify(|all| match assigned.is_empty() {
                true => drop(all.remove(id)),
                false => drop(all.insert(id.clone(), assigned)),
            });
    }

    /// Lets a container open the driver's own devices and these GPUs, and no longer its former ones.
    fn grant(
        &self,
        id: &ContainerId,
        former: &Assigned,
        gpus: &Assigned,
    ) -> Result<(), IsolatorError> {
        let Some(devices) = self.devices.as_ref().filter(|_| self.gpus.count() > 0) else {
            return Ok(());
        };
        let revoked = former.difference(gpus).map(|it| self.gpus.device(*it));
        let granted = gpus.iter().map(|it| self.gpus.device(*it));
        let granted = granted.chain(self.gpus.controls.iter().cloned());
        devices.replace(id, revoked, granted)
    }

    /// Returns the devices and files of the driver for a container with an image of its own.
    fn additions(&self, new: NewContainer<'_>, image: &Lease) -> Additions {
        let mount = |folder: &str, file: &Path| {
            let target = Path::new(folder).join(file.file_name()?);
            Some(Volume::of_host(file.canonicalize().ok()?, target))
        };
        // All of them, since a running container can get further GPUs. Its cgroup decides which ones open.
        let devices = self.gpus.offered.iter().map(|it| self.gpus.device(*it));
        let devices = devices.chain(self.gpus.controls.iter().cloned());
        let mut additions = Additions {
            volumes: devices.filter_map(|it| mount("/dev", &it)).collect(),
            ..Additions::default()
        };
        let has_gpus = !new.config.resources.requests.gpus().is_zero()
            || self
                .assignments
                .borrow()
                .contains_key(&new.container.id.root());
        if !has_gpus && !asks_for_driver(&image.image().config) {
            return additions;
        }
        let programs = self
            .gpus
            .programs
            .iter()
            .map(|it| mount(PROGRAM_FOLDER, it));
        let libraries = self
            .gpus
            .libraries
            .iter()
            .map(|it| mount(LIBRARY_FOLDER, it));
        let files = programs.chain(libraries).flatten();
        additions.volumes.extend(files.map(Volume::read_only));
        let given = new.config.environment.iter().rfind(|(it, _)| it == "PATH");
        let path = given.map_or(DEFAULT_PATH, |(_, value)| value).split(':');
        let mut path: Vec<_> = path.filter(|it| !it.is_empty()).collect();
        if !path.contains(&PROGRAM_FOLDER) {
            path.push(PROGRAM_FOLDER);
        }
        let libraries = match self.is_older_than(image) {
            true => format!("{COMPATIBILITY_FOLDER}:{LIBRARY_FOLDER}"),
            false => LIBRARY_FOLDER.to_owned(),
        };
        additions.environment = vec![
            ("PATH".to_owned(), path.join(":")),
            (library_path::PREFIX_VARIABLE.to_owned(), libraries),
        ];
        additions
    }

    /// Returns whether the driver is known to be older than the libraries for compatibility in an image. Blocks.
    fn is_older_than(&self, image: &Lease) -> bool {
        let mut libraries = self.gpus.libraries.iter();
        let own = libraries.find(|it| it.ends_with(CUDA_LIBRARY));
        let own = own.and_then(|it| major_version(&it.canonicalize().ok()?));
        let other = image.find(&Path::new(COMPATIBILITY_FOLDER).join(CUDA_LIBRARY));
        let other = other.ok().flatten().and_then(|it| major_version(&it));
        own.is_some() && own < other
    }
}

/// Returns the first number in a name such as `libcuda.so.570.86.15`.
fn major_version(library: &Path) -> Option<u32> {
    let (_, version) = library.file_name()?.to_str()?.split_once(".so.")?;
    version.split_once('.')?.0.parse().ok()
}

/// Returns whether an image has one of the marks of nvidia-docker.
fn asks_for_driver(image: &images::Config) -> bool {
    let mut variables = image.env.iter();
    match variables.find_map(|it| it.strip_prefix("NVIDIA_VISIBLE_DEVICES=")) {
        Some(value) => !matches!(value, "" | "void"),
        None => image.labels.contains_key("com.nvidia.volumes.needed"),
    }
}

impl Isolator for Nvidia {
    fn check_settings(&self) -> Result<(), IsolatorError> {
        match self.gpus.count() == 0 || self.devices.is_some() {
            true => Ok(()),
            false => Err(IsolatorError::Invalid(format!(
                "{NAME} needs cgroups/devices or cgroups/all in --isolation, or tasks could use each other's GPUs"
            ))),
        }
    }

    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        let image = new.image.filter(|_| self.gpus.count() > 0);
        let additions = image.map(|image| self.additions(new, image));
        Box::pin(async { Ok(additions.unwrap_or_default()) })
    }

    fn isolate<'a>(
        &'a self,
        container: &'a Container,
        resources: &'a ContainerResources,
        _: Pid,
        _: &'a [messages::v1::DeviceAccess],
    ) -> IsolatorFuture<'a> {
        Box::pin(async {
            // Without the driver's own devices, `nvidia-smi` fails instead of saying that there is no GPU.
            self.grant(&container.id, &Assigned::new(), &Assigned::new())?;
            self.assign(container, resources).await
        })
    }

    fn update<'a>(
        &'a self,
        container: &'a Container,
        resources: &'a ContainerResources,
    ) -> IsolatorFuture<'a> {
        Box::pin(self.assign(container, resources))
    }

    fn recover<'a>(&'a self, container: &'a Container) -> IsolatorFuture<'a> {
        Box::pin(async {
            let assigned: Assigned = container.state(NAME)?;
            self.note(&container.id, assigned.clone());
            // The former agent may have died between noting and granting.
            match assigned.is_empty() {
                true => Ok(()),
                false => self.grant(&container.id, &assigned, &assigned),
            }
        })
    }

    fn cleanup<'a>(&'a self, container: &'a Container) -> IsolatorFuture<'a> {
        self.note(&container.id, Assigned::new());
        Box::pin(async { Ok(()) })
    }
}
