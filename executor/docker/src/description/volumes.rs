//! The sandbox and the volumes of a container.

use messages::v1::container_info::DockerInfo;
use messages::v1::volume::source::{Type, sandbox_path};
use messages::v1::{ContainerInfo, Volume, mount_propagation, volume};
use tracing::warn;

use super::{Description, DescriptionError, Setting};

/// A folder of the host, or a named volume, with its place in the container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Bind {
    pub(crate) source: String,
    pub(crate) target: String,
    pub(crate) is_read_only: bool,
    /// Docker's name for the propagation of mounts, such as `rslave`.
    pub(crate) propagation: Option<&'static str>,
}

impl Description {
    pub(super) fn add_volumes(
        &mut self,
        container: &ContainerInfo,
        docker: &DockerInfo,
        setting: &Setting,
    ) -> Result<(), DescriptionError> {
        for volume in &container.volumes {
            self.add_bind(Bind {
                source: source(volume, docker, &setting.sandbox)?,
                target: within(&setting.mapped_sandbox, &volume.container_path),
                is_read_only: volume.mode() == volume::Mode::Ro,
                propagation: propagation(volume),
            });
        }
        self.add_bind(Bind {
            source: setting.sandbox.clone(),
            target: setting.mapped_sandbox.clone(),
            is_read_only: false,
            propagation: None,
        });
        let sources = container.volumes.iter().flat_map(|it| &it.source);
        let drivers = sources.filter_map(|it| it.docker_volume.as_ref()?.driver.as_ref());
        let mut drivers = drivers.chain(&docker.volume_driver);
        if let Some(driver) = drivers.next() {
            if drivers.any(|other| other != driver) {
                return Err(DescriptionError::SeveralDrivers);
            }
            self.add("volume-driver", driver);
        }
        Ok(())
    }

    fn add_bind(&mut self, bind: Bind) {
        let Bind { source, target, .. } = &bind;
        // Sandboxes have colons if the ID of their task has.
        if source.starts_with('/') && (source.contains(':') || target.contains(':')) {
            return self.binds.push(bind);
        }
        let mode = if bind.is_read_only { "ro" } else { "rw" };
        let modes: Vec<_> = [mode].into_iter().chain(bind.propagation).collect();
        self.add("volume", format!("{source}:{target}:{}", modes.join(",")));
    }
}

/// Returns the absolute path of a volume on the host, or its name in Docker.
fn source(volume: &Volume, docker: &DockerInfo, sandbox: &str) -> Result<String, DescriptionError> {
    let refuse = |field| DescriptionError::Volume {
        path: volume.container_path.clone(),
        field,
    };
    if let Some(path) = &volume.host_path {
        return Ok(match docker.volume_driver {
            // A relative path is the name of one of the driver's volumes.
            Some(_) => path.clone(),
            None => within(sandbox, path),
        });
    }
    let source = volume.source.as_ref().ok_or_else(|| refuse("image"))?;
    let found = match source.r#type() {
        Type::HostPath => source.host_path.as_ref().map(|it| within(sandbox, &it.path)),
        Type::DockerVolume => source.docker_volume.as_ref().map(|it| {
            // Marathon sends them, and relies on Apache Mesos ignoring them.
            if it.driver_options.iter().any(|it| !it.parameter.is_empty()) {
                warn!(
                    "'driver_options' of the volume '{}' have no effect; create it beforehand, or use \
                     the parameter 'mount'",
                    it.name
                );
            }
            it.name.clone()
        }),
        Type::SandboxPath => match &source.sandbox_path {
            Some(it) if it.r#type() == sandbox_path::Type::Parent => {
                return Err(refuse("source.sandbox_path.type: PARENT"));
            }
            own => own.as_ref().map(|it| format!("{sandbox}/{}", it.path)),
        },
        Type::Secret => return Err(refuse("source.secret")),
        Type::CsiVolume => return Err(refuse("source.csi_volume")),
        Type::Unknown => None,
    };
    found.ok_or_else(|| refuse("source.type"))
}

fn propagation(volume: &Volume) -> Option<&'static str> {
    let path = volume.source.as_ref()?.host_path.as_ref()?;
    match path.mount_propagation.as_ref()?.mode() {
        mount_propagation::Mode::Unknown => None,
        mount_propagation::Mode::HostToContainer => Some("rslave"),
        mount_propagation::Mode::Bidirectional => Some("rshared"),
    }
}

/// Returns a path. A relative one starts in `folder`.
fn within(folder: &str, path: &str) -> String {
    match path.starts_with('/') {
        true => path.to_owned(),
        false => format!("{folder}/{path}"),
    }
}
