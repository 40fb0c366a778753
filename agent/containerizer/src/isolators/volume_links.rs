//! Volumes of nested containers as symbolic links, for agents that can't mount them. So the tasks of a group can share
//! files without root and without isolators.

use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use launch::open_folder_without_links;
use messages::v1::Volume;
use messages::v1::volume::{Mode, source::sandbox_path::Type};
use rustix::fs::{AtFlags, Gid, Uid, chownat, fstat, mkdirat, statat, symlinkat};
use rustix::io::Errno;
use rustix::process::geteuid;

use super::volumes::{Origin, stays_inside};
use super::{Isolators, host_path, persistent_volumes};
use crate::container::Container;
use crate::containerizer::ContainerConfig;
use crate::isolator::IsolatorError;

const FOLDER_MODE: rustix::fs::Mode = rustix::fs::Mode::from_raw_mode(0o755);

/// A volume that is a link in a container's sandbox.
#[derive(Debug)]
pub(crate) struct VolumeLink {
    source: Source,
    /// The path of the link in the sandbox.
    target: PathBuf,
}

/// The place to which a link leads.
#[derive(Debug)]
enum Source {
    /// A path of the host, which must exist.
    Host(PathBuf),
    /// A path in the container's own sandbox.
    Own(PathBuf),
    /// A path in the sandbox of its parent.
    Parent(PathBuf),
}

/// Removes the volumes from a nested container's settings that no isolator mounts and that a link can replace.
pub(crate) fn take_links(
    isolators: &Isolators,
    parent: &Container,
    config: &mut ContainerConfig,
) -> Vec<VolumeLink> {
    let mut links = Vec::new();
    let info = config.container_info.as_mut();
    // A link can't lead out of an image.
    if let Some(info) = info.filter(|it| it.mesos.iter().all(|mesos| mesos.image.is_none())) {
        info.volumes.retain(|volume| {
            let link = VolumeLink::of(volume, isolators, parent);
            link.map(|link| links.push(link)).is_none()
        });
    }
    links
}

impl VolumeLink {
    fn of(volume: &Volume, isolators: &Isolators, parent: &Container) -> Option<Self> {
        let mounts = |isolator| isolators.isolation.contains(isolator) && geteuid().is_root();
        let target: PathBuf = Path::new(&volume.container_path).components().collect();
        let mut is_mode_kept = volume.mode() != Mode::Ro;
        let source = match Origin::of(volume)? {
            Origin::Host(path) if path.is_absolute() && !mounts("volume/host_path") => {
                is_mode_kept &= !host_path::is_bidirectional(volume);
                Source::Host(path.to_owned())
            }
            Origin::Sandbox(_, path) if !stays_inside(path) => return None,
            // At a relative path, these need no mount.
            Origin::Sandbox(Type::Self_, path) => Source::Own(path.to_owned()),
            Origin::Sandbox(Type::Parent, path) if !mounts("volume/sandbox_path") => {
                let persistent = persistent_volumes::locate(parent, path);
                is_mode_kept |= persistent.is_some_and(|it| it.is_read_only);
                Source::Parent(path.to_owned())
            }
            _ => return None,
        };
        let is_inside = stays_inside(&target) && target.file_name().is_some();
        (is_mode_kept && is_inside).then_some(Self { source, target })
    }

    /// Creates the link, and a missing folder in a sandbox to which it leads.
    pub(crate) fn create(&self, container: &Container) -> Result<(), IsolatorError> {
        self.try_create(container).map_err(|error| {
            let target = self.target.display();
            IsolatorError::Invalid(format!("volume at '{target}': {error}"))
        })
    }

    fn try_create(&self, container: &Container) -> io::Result<()> {
        let source = match (&self.source, &container.parent) {
            (Source::Host(path), _) if path.exists() => path.clone(),
            (Source::Host(path), _) => {
                let path = path.display();
                let text = format!("there is no such path as host_path '{path}' on this agent");
                return Err(io::Error::other(text));
            }
            (Source::Parent(path), Some(parent)) => provide(parent, path)?,
            (Source::Own(path) | Source::Parent(path), _) => provide(container, path)?,
        };
        if source == container.directory.join(&self.target) {
            return Ok(());
        }
        let folder = self.target.parent().unwrap_or(Path::new(""));
        let folder = create_folders(container.open_sandbox()?, folder)?;
        let name = self.target.file_name().unwrap_or_default();
        Ok(symlinkat(source, folder, name)?)
    }
}

/// Returns the whole path of a place in a sandbox. Creates it as a folder if nothing is there.
fn provide(container: &Container, path: &Path) -> io::Result<PathBuf> {
    let sandbox = container.open_sandbox()?;
    if statat(&sandbox, path, AtFlags::empty()).is_err() {
        create_folders(sandbox, path)?;
    }
    Ok(container.directory.join(path))
}

/// Opens a folder in a sandbox, and creates what is missing for the sandbox's owner. Follows no links.
pub(super) fn create_folders(sandbox: OwnedFd, path: &Path) -> io::Result<OwnedFd> {
    let owner = fstat(&sandbox)?;
    let (uid, gid) = (Uid::from_raw(owner.st_uid), Gid::from_raw(owner.st_gid));
    path.iter().try_fold(sandbox, |folder, name| {
        let is_new = match mkdirat(&folder, name, FOLDER_MODE) {
            Err(Errno::EXIST) => false,
            created => created.map(|()| true)?,
        };
        let inner = open_folder_without_links(&folder, Path::new(name))?;
        if is_new && geteuid().is_root() {
            chownat(&inner, "", Some(uid), Some(gid), AtFlags::EMPTY_PATH)?;
        }
        Ok(inner)
    })
}
