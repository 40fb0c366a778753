//! `docker/volume`: volumes of Docker's volume plugins, without Docker.
//!
//! A plugin is asked to mount a volume for its first container, and to unmount it after its last one. That suits the
//! plugins that count their users as well as those that don't.

mod plugin;

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::chown;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use messages::v1;
use messages::v1::volume::source::DockerVolume;
use model::ids::ContainerId;
use serde::{Deserialize, Serialize};
use tokio::sync::OwnedMutexGuard;

use self::plugin::{Plugin, PluginError};
use super::IsolatorOptions;
use super::volumes::{self, Origin};
use crate::container::Container;
use crate::isolator::{Additions, Isolator, IsolatorError, IsolatorFuture, NewContainer};

pub(super) const NAME: &str = "docker/volume";

/// Settings of `docker/volume`.
#[derive(Debug, Clone)]
pub struct DockerVolumeOptions {
    /// The folders with the sockets of plugins, or with files that name them. By default, those of Docker.
    pub plugin_dirs: Vec<PathBuf>,
    /// `--docker_volume_chown`: give the top folder of a volume to the container's user.
    pub changes_owner: bool,
}

impl Default for DockerVolumeOptions {
    fn default() -> Self {
        let folders = [
            "/run/docker/plugins",
            "/etc/docker/plugins",
            "/usr/lib/docker/plugins",
        ];
        Self {
            plugin_dirs: folders.map(PathBuf::from).into(),
            changes_owner: false,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct VolumeId {
    driver: String,
    name: String,
}

/// The stored state: a container's volumes, each with its folder. That is `None` if it may or may not be mounted.
type Notes = Vec<(VolumeId, Option<PathBuf>)>;

/// The use of a volume. It is locked while its plugin works on it.
#[derive(Debug, Default)]
struct Usage {
    containers: BTreeSet<ContainerId>,
    folder: Option<PathBuf>,
}

#[derive(Debug)]
pub(super) struct DockerVolumes {
    options: DockerVolumeOptions,
    /// The ID by which plugins tell this agent from other users of a volume.
    caller: String,
    usages: Mutex<BTreeMap<VolumeId, Arc<tokio::sync::Mutex<Usage>>>>,
}

impl DockerVolumes {
    pub(super) fn new(options: &IsolatorOptions) -> Self {
        let agent = images::Digest::of(options.work_dir.as_os_str().as_encoded_bytes());
        Self {
            options: options.docker_volumes.clone(),
            caller: agent.hex().to_owned(),
            usages: Mutex::default(),
        }
    }

    async fn lock(&self, volume: &VolumeId) -> OwnedMutexGuard<Usage> {
        let usage = {
            let mut usages = self.usages.lock().unwrap_or_else(PoisonError::into_inner);
            usages.retain(|_, it| {
                Arc::strong_count(it) > 1 || it.try_lock().is_ok_and(|it| !it.containers.is_empty())
            });
            Arc::clone(usages.entry(volume.clone()).or_default())
        };
        usage.lock_owned().await
    }

    /// Makes a container a user of a volume, which is created and mounted if necessary. Returns its folder.
    async fn acquire(
        &self,
        container: &Container,
        wanted: &DockerVolume,
    ) -> Result<PathBuf, IsolatorError> {
        let volume = id(wanted);
        let failed = |error: PluginError| failure("mount", &volume, &error);
        let mut usage = self.lock(&volume).await;
        if let Some(folder) = usage.folder.clone() {
            note(container, &volume, Some(folder.clone()))?;
            usage.containers.insert(container.id.clone());
            return Ok(folder);
        }
        let plugin = Plugin::activate(&self.options.plugin_dirs, &volume.driver).await;
        let plugin = plugin.map_err(failed)?;
        let options = wanted.driver_options.iter().flat_map(|it| &it.parameter);
        let options = options
            .map(|it| (it.key.clone(), it.value.clone()))
            .collect();
        let created = plugin.create_if_missing(&volume.name, options).await;
        created.map_err(failed)?;
        note(container, &volume, None)?;
        usage.containers.insert(container.id.clone());
        // The task keeps the lock if the launch is cancelled, so the unmount can't overtake the mount.
        let (name, caller) = (volume.name.clone(), self.caller.clone());
        let mounting = tokio::spawn(async move { (plugin.mount(&name, &caller).await, usage) });
        let (result, mut usage) = mounting
            .await
            .map_err(|it| failed(PluginError::unclear(it)))?;
        if let Err(PluginError::Refused(_)) = result {
            forget(container, &volume)?;
            usage.containers.remove(&container.id);
        }
        let folder = result.map_err(failed)?;
        usage.folder = Some(folder.clone());
        note(container, &volume, Some(folder.clone()))?;
        Ok(folder)
    }

    /// Ends a container's use of a volume, and unmounts it if that was the last one.
    async fn release(
        &self,
        container: &Container,
        volume: &VolumeId,
        is_mounted: bool,
    ) -> Result<(), IsolatorError> {
        let mut usage = self.lock(volume).await;
        usage.containers.remove(&container.id);
        if !usage.containers.is_empty() {
            return forget(container, volume);
        }
        usage.folder = None;
        // A full disk must not keep the volume from other machines.
        let _ = note(container, volume, None);
        let unmounting = async {
            let plugin = Plugin::activate(&self.options.plugin_dirs, &volume.driver).await?;
            plugin.unmount(&volume.name, &self.caller).await
        };
        match unmounting.await {
            Ok(()) => {}
            Err(error @ PluginError::Refused(_)) if !is_mounted => {
                tracing::warn!(
                    "{}; it may not have been mounted",
                    failure("unmount", volume, &error)
                );
            }
            Err(error) => return Err(failure("unmount", volume, &error)),
        }
        forget(container, volume)
    }
}

impl Isolator for DockerVolumes {
    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        Box::pin(async move {
            let all = new.config.container_info.iter().flat_map(|it| &it.volumes);
            let wanted: Vec<_> = all.filter_map(docker_volume).collect();
            wanted.iter().try_for_each(|it| check(it))?;
            let mut folders = BTreeMap::new();
            for wanted in wanted {
                let folder = self.acquire(new.container, wanted).await?;
                let user = new
                    .launch
                    .user
                    .as_ref()
                    .filter(|_| self.options.changes_owner);
                if let Some(user) = user.filter(|user| user.uid != 0) {
                    let changed = chown(&folder, Some(user.uid), Some(user.gid));
                    changed.map_err(|reason| IsolatorError::File {
                        action: "change the owner of",
                        path: folder.clone(),
                        reason,
                    })?;
                }
                folders.insert(id(wanted), folder);
            }
            volumes::mounts(new, |volume, _| {
                let folder = docker_volume(volume).and_then(|it| folders.get(&id(it)));
                let target = PathBuf::from(&volume.container_path);
                Ok(folder.map(|it| launch::Volume::of_host(it.clone(), target)))
            })
        })
    }

    fn recover<'a>(&'a self, container: &'a Container) -> IsolatorFuture<'a> {
        Box::pin(async {
            for (volume, folder) in container.state::<Notes>(NAME)? {
                let mut usage = self.lock(&volume).await;
                usage.containers.insert(container.id.clone());
                usage.folder = usage.folder.take().or(folder);
            }
            Ok(())
        })
    }

    fn cleanup<'a>(&'a self, container: &'a Container) -> IsolatorFuture<'a> {
        Box::pin(async {
            let mut result = Ok(());
            for (volume, folder) in container.state::<Notes>(NAME)? {
                let released = self.release(container, &volume, folder.is_some()).await;
                result = result.and(released);
            }
            result
        })
    }
}

fn docker_volume(volume: &v1::Volume) -> Option<&DockerVolume> {
    let is_docker = matches!(Origin::of(volume), Some(Origin::Docker));
    volume
        .source
        .as_ref()
        .filter(|_| is_docker)?
        .docker_volume
        .as_ref()
}

fn id(volume: &DockerVolume) -> VolumeId {
    VolumeId {
        driver: volume.driver().to_owned(),
        name: volume.name.clone(),
    }
}

/// Refuses names that could lead this agent or a plugin to another folder.
fn check(volume: &DockerVolume) -> Result<(), IsolatorError> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-');
    let (driver, name) = (volume.driver(), &volume.name);
    let problem = if driver.is_empty() {
        "docker/volume needs its driver, which is the name of a volume plugin"
    } else if driver.starts_with('.') || !driver.chars().all(is_plain) {
        "its driver must be the name of a plugin's socket, with only letters, digits, '_', '.' and '-'"
    } else if name.is_empty() || name.starts_with('/') || name.split('/').any(|it| it == "..") {
        "its name must not be empty, start with '/' or contain '..'"
    } else {
        return Ok(());
    };
    Err(IsolatorError::Invalid(format!(
        "the docker_volume '{name}' is invalid: {problem}"
    )))
}

fn note(
    container: &Container,
    volume: &VolumeId,
    folder: Option<PathBuf>,
) -> Result<(), IsolatorError> {
    let mut notes = other_notes(container, volume)?;
    notes.push((volume.clone(), folder));
    container.store_state(NAME, &notes)
}

fn forget(container: &Container, volume: &VolumeId) -> Result<(), IsolatorError> {
    container.store_state(NAME, &other_notes(container, volume)?)
}

fn other_notes(container: &Container, volume: &VolumeId) -> Result<Notes, IsolatorError> {
    let mut notes: Notes = container.state(NAME)?;
    notes.retain(|(noted, _)| noted != volume);
    Ok(notes)
}

fn failure(action: &str, volume: &VolumeId, error: &PluginError) -> IsolatorError {
    IsolatorError::System {
        action: format!(
            "{action} the volume '{}' with the plugin '{}'",
            volume.name, volume.driver
        ),
        reason: std::io::Error::other(error.to_string()),
    }
}
