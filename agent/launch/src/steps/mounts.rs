//! The mounts of a container.

use std::io;
use std::path::Path;

use nix::sched::CloneFlags;
use rustix::mount::MountFlags;

use super::{StepError, failed, first_process, root};
use crate::info::{LaunchInfo, Root, Source, Tmpfs, Volume};
use crate::path_walk::Missing;
use crate::system::System;

/// Mode of a tmpfs at a path that the image lacks, as in Docker.
const NEW_TMPFS_MODE: u32 = 0o1777;

/// Mounts the image, the volumes, and what the container's namespaces need. Only the container sees these mounts.
/// Changes the working directory.
pub(super) fn mount_all<S: System>(system: &mut S, info: &LaunchInfo) -> Result<(), StepError> {
    let namespaces = info.namespaces;
    if info.root.is_none() && info.volumes.is_empty() && !namespaces.pid && !namespaces.ipc {
        return Ok(());
    }
    let created = system.unshare(CloneFlags::CLONE_NEWNS);
    created.map_err(failed("create a mount namespace"))?;
    let separated = system.stop_mount_propagation();
    separated.map_err(failed("separate the mounts"))?;
    if namespaces.pid {
        system.mount_proc().map_err(failed("mount /proc"))?;
    }
    let streams = Path::new(first_process::FOLDER);
    let not_linked = failed("link the standard streams of process 1");
    if let Some(root) = &info.root {
        system.enter_proc().map_err(failed("enter /proc/self"))?;
        let top = root::create(system, info, root)?;
        let open = |system: &mut S| system.open_in_root(&top, streams, Missing::Fail);
        first_process::link_streams(system, info, open).map_err(not_linked)?;
        mount_volumes(system, info, Some(&top))?;
        return root::enter(system, info, root, &top);
    }
    first_process::link_streams(system, info, |it| it.open(streams)).map_err(not_linked)?;
    if namespaces.ipc {
        let mounted = system.mount_shm(namespaces.shm_bytes);
        mounted.map_err(failed("mount /dev/shm"))?;
    }
    if info.volumes.is_empty() {
        return Ok(());
    }
    system.enter_proc().map_err(failed("enter /proc/self"))?;
    mount_volumes(system, info, None)
}

/// The folders in which the targets of volumes begin.
struct Targets<'a, Place> {
    sandbox: &'a Path,
    /// The root folder of the container's image.
    image: Option<&'a Place>,
}

impl<Place> Targets<'_, Place> {
    /// Opens the target of a volume. Creates nothing outside of the sandbox and the image.
    fn open(
        &self,
        system: &mut impl System<Place = Place>,
        volume: &Volume,
        missing: Missing,
    ) -> io::Result<Place> {
        let target = &volume.target;
        match self.image {
            _ if target.is_relative() => system.open_in_sandbox(self.sandbox, target, missing),
            Some(image) => system.open_in_root(image, target, missing),
            None => system.open(target),
        }
    }
}

fn mount_volumes<S: System>(
    system: &mut S,
    info: &LaunchInfo,
    image: Option<&S::Place>,
) -> Result<(), StepError> {
    let sandbox = &info.directory;
    let targets = Targets { sandbox, image };
    let step = |Volume { source, target, .. }: &Volume| {
        failed(format!("mount {source} at '{}'", target.display()))
    };
    // Before the first volume is mounted, or else one inside it would create files on the host as root.
    let mut kinds = Vec::new();
    for volume in &info.volumes {
        kinds.push(create_places(system, &targets, volume).map_err(step(volume))?);
    }
    let all = || info.volumes.iter().zip(kinds.iter().copied());
    for (volume, missing) in all() {
        let image = info.root.as_ref().zip(image);
        let image = image.filter(|_| volume.target.is_absolute());
        if let Some(image) = image {
            root::open_again(system, image, &volume.target, missing).map_err(step(volume))?;
        }
        mount_volume(system, &targets, volume).map_err(step(volume))?;
        if matches!(volume.source, Source::Tmpfs(_)) {
            create_in_tmpfs(system, &targets, volume, all()).map_err(step(volume))?;
        }
        // A folder that is not the task's own gets its mount points later, and none if it is read-only by then.
        let is_own = matches!(&volume.source, Source::Sandbox { sandbox: it, .. } if it == sandbox);
        if let Some(image) = image.filter(|_| is_own || volume.is_filled) {
            for (inner, missing) in directly_inside(volume, all()) {
                create_inside(system, image, volume, &inner.target, missing)
                    .map_err(step(inner))?;
            }
        }
        if volume.read_only {
            // Opened again, to get the folder of the new mount instead of the one below it.
            let mounted = targets.open(system, volume, Missing::Fail);
            let protected = mounted.and_then(|it| system.make_read_only(&it));
            protected.map_err(step(volume))?;
        }
    }
    Ok(())
}

/// Creates a mount point in a volume that has just been mounted. A persistent volume may belong to the user of another
/// image. As in Docker, root then creates it, but nowhere else than in that volume.
fn create_inside<S: System>(
    system: &mut S,
    image: (&Root, &S::Place),
    outer: &Volume,
    target: &Path,
    missing: Missing,
) -> io::Result<()> {
    match (
        root::open_again(system, image, target, missing),
        target.strip_prefix(&outer.target),
    ) {
        (Err(_), Ok(inner)) if outer.is_filled => {
            let volume = system.open_in_root(image.1, &outer.target, Missing::Fail)?;
            system.open_in_root(&volume, inner, missing).map(drop)
        }
        (opened, _) => opened.map(drop),
    }
}

/// Returns the volumes whose targets are in `outer`, with no other volume between them. Outer ones must come first.
fn directly_inside<'a>(
    outer: &Volume,
    all: impl Iterator<Item = (&'a Volume, Missing)>,
) -> Vec<(&'a Volume, Missing)> {
    let is_in = |it: &Volume, other: &Volume| it.target.starts_with(&other.target);
    let mut found: Vec<(&Volume, Missing)> = Vec::new();
    for (volume, missing) in all.filter(|it| is_in(it.0, outer) && it.0.target != outer.target) {
        if !found.iter().any(|other| is_in(volume, other.0)) {
            found.push((volume, missing));
        }
    }
    found
}

/// Creates the targets of those volumes that are in a new tmpfs, which may be closed to the task's user.
fn create_in_tmpfs<'a, S: System>(
    system: &mut S,
    targets: &Targets<'_, S::Place>,
    tmpfs: &Volume,
    all: impl Iterator<Item = (&'a Volume, Missing)>,
) -> io::Result<()> {
    let top = targets.open(system, tmpfs, Missing::Fail)?;
    for (volume, missing) in all {
        if let Ok(inner) = volume.target.strip_prefix(&tmpfs.target) {
            system.open_in_root(&top, inner, missing)?;
        }
    }
    Ok(())
}

/// Creates the source and the target of a volume, as far as they are in a sandbox or in the image. The target is a
/// folder or an empty file, as the source is. Returns which of the two.
fn create_places<S: System>(
    system: &mut S,
    targets: &Targets<'_, S::Place>,
    volume: &Volume,
) -> io::Result<Missing> {
    let is_folder = match &volume.source {
        Source::Host(path) => {
            let source = system.open(path)?;
            system.is_folder(&source)?
        }
        Source::Secret(_) => false,
        Source::Image(_) => true,
        Source::Tmpfs(_) => {
            if targets.open(system, volume, Missing::Fail).is_err() {
                let created = targets.open(system, volume, Missing::CreateFolder)?;
                system.set_mode(&created, NEW_TMPFS_MODE)?;
            }
            true
        }
        Source::Sandbox {
            sandbox,
            path,
            like_target,
        } => {
            let source = system.open_in_sandbox(sandbox, path, Missing::CreateFolder)?;
            let is_folder = system.is_folder(&source)?;
            // The sandbox itself keeps its owner.
            if *like_target && path.file_name().is_some() {
                let hidden = targets.open(system, volume, Missing::Fail)?;
                // A file of the task's making must never become a setuid program.
                if is_folder && system.is_folder(&hidden)? {
                    system.copy_owner_and_mode(&hidden, &source)?;
                }
            }
            is_folder
        }
    };
    let missing = match is_folder {
        true => Missing::CreateFolder,
        false => Missing::CreateFile,
    };
    if volume.target.is_relative() || targets.image.is_some() {
        targets.open(system, volume, missing)?;
    }
    Ok(missing)
}

fn mount_volume<S: System>(
    system: &mut S,
    targets: &Targets<'_, S::Place>,
    volume: &Volume,
) -> io::Result<()> {
    let target = targets.open(system, volume, Missing::Fail)?;
    match &volume.source {
        Source::Host(path) => {
            let source = system.open(path)?;
            system.bind(&source, &target)?;
        }
        Source::Sandbox { sandbox, path, .. } => {
            let source = system.open_in_sandbox(sandbox, path, Missing::Fail)?;
            system.bind(&source, &target)?;
        }
        Source::Secret(data) => system.mount_secret(&data.0, &target)?,
        Source::Image(files) => root::mount_image(system, files, &target, false)?,
        Source::Tmpfs(options) => mount_tmpfs(system, options, &target)?,
    }
    Ok(())
}

fn mount_tmpfs<S: System>(system: &mut S, tmpfs: &Tmpfs, target: &S::Place) -> io::Result<()> {
    let mode = tmpfs.mode.map_or_else(|| system.mode(target), Ok)?;
    let size = tmpfs.megabytes.map(|it| format!(",size={it}m"));
    let size = size.unwrap_or_default();
    let options = format!("mode={mode:o},uid={},gid={}{size}", tmpfs.uid, tmpfs.gid);
    let mut flags = MountFlags::NOSUID | MountFlags::NODEV;
    flags.set(MountFlags::NOEXEC, !tmpfs.exec);
    system.mount("tmpfs", target, flags, &options)
}
