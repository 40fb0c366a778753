//! The kinds of volumes, and the checks that all of them share.

use std::path::{Component, Path};

use messages::v1::volume::Mode;
use messages::v1::volume::source::{Type, sandbox_path};
use messages::v1::{ContainerInfo, Secret, Volume};

use crate::containerizer::ContainerConfig;
use crate::isolator::{Additions, IsolatorError, NewContainer};

/// Folders to which every user can write. No setuid program trusts their files.
const UNTRUSTED_FOLDERS: [&str; 3] = ["/tmp", "/var/tmp", "/dev/shm"];

/// The place from which a volume comes.
#[derive(Clone, Copy)]
pub(super) enum Origin<'a> {
    Host(&'a Path),
    Sandbox(sandbox_path::Type, &'a Path),
    Secret(&'a Secret),
    Image,
    Docker,
    Csi,
}

impl<'a> Origin<'a> {
    /// Returns `None` unless the volume has exactly one origin.
    pub(super) fn of(volume: &'a Volume) -> Option<Self> {
        let source = match (
            volume.host_path.as_ref().map(Path::new),
            &volume.image,
            &volume.source,
        ) {
            (Some(path), None, None) if path.is_absolute() => return Some(Self::Host(path)),
            (Some(path), None, None) => {
                return Some(Self::Sandbox(sandbox_path::Type::Self_, path));
            }
            (None, Some(_), None) => return Some(Self::Image),
            (None, None, Some(source)) => source,
            _ => return None,
        };
        match source.r#type() {
            Type::HostPath => Some(Self::Host(Path::new(&source.host_path.as_ref()?.path))),
            Type::SandboxPath => {
                let inner = source.sandbox_path.as_ref()?;
                Some(Self::Sandbox(inner.r#type(), Path::new(&inner.path)))
            }
            Type::Secret => source.secret.as_ref().map(Self::Secret),
            Type::DockerVolume => Some(Self::Docker),
            Type::CsiVolume => Some(Self::Csi),
            Type::Unknown => None,
        }
    }
}

pub(super) fn origins(info: &ContainerInfo) -> impl Iterator<Item = Origin<'_>> {
    info.volumes.iter().filter_map(Origin::of)
}

pub(super) fn all(config: &ContainerConfig) -> impl Iterator<Item = &Volume> {
    config.container_info.iter().flat_map(|info| &info.volumes)
}

fn invalid(volume: &Volume, text: &str) -> IsolatorError {
    IsolatorError::Invalid(format!("volume at '{}': {text}", volume.container_path))
}

/// Returns whether a path is relative and doesn't lead upwards.
pub(super) fn stays_inside(path: &Path) -> bool {
    path.components()
        .all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
}

/// Checks the parts of a container's volumes that don't depend on their kind.
pub(super) fn check(config: &ContainerConfig) -> Result<(), IsolatorError> {
    for volume in all(config) {
        let target = Path::new(&volume.container_path);
        let text = if Origin::of(volume).is_none() {
            "it needs either a host_path, an image, or a source with a type and the field of that type"
        } else if target.is_absolute() && target.file_name().is_none() {
            "container_path must name a place below /"
        } else if target.is_absolute() && config.image().is_none() && !target.exists() {
            "container_path must exist on this agent, or be relative to the sandbox"
        } else if target.is_relative() && (!stays_inside(target) || target.file_name().is_none()) {
            "container_path must name a place in the sandbox, without '..'"
        } else {
            continue;
        };
        return Err(invalid(volume, text));
    }
    Ok(())
}

/// Returns the mounts for the volumes of one kind. `convert` returns `None` for other kinds, or the reason why a volume
/// is invalid.
pub(super) fn mounts(
    new: NewContainer<'_>,
    convert: impl Fn(&Volume, Origin<'_>) -> Result<Option<launch::Volume>, String>,
) -> Result<Additions, IsolatorError> {
    let mut additions = Additions::default();
    for volume in all(new.config) {
        let converted = Origin::of(volume).map_or(Ok(None), |origin| convert(volume, origin));
        let Some(mut mount) = converted.map_err(|text| invalid(volume, &text))? else {
            continue;
        };
        mount.read_only |= volume.mode() == Mode::Ro;
        // Its files can replace those that setuid programs trust, such as /etc/passwd.
        let is_trusted = mount.target.is_absolute()
            && new.launch.root.is_none()
            && !UNTRUSTED_FOLDERS
                .iter()
                .any(|folder| mount.target == Path::new(folder));
        let is_root = new.launch.user.as_ref().is_none_or(|user| user.uid == 0);
        additions.confinement.no_new_privileges |= is_trusted && !is_root;
        additions.volumes.push(mount);
    }
    Ok(additions)
}
