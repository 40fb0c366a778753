//! The container's view of the file system.

mod read_only;
mod sandbox;

use std::ffi::CString;
use std::fs::{self, Permissions};
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};

use nix::sched::{CloneFlags, unshare};
use rustix::fs::{Mode, OFlags, PROC_SUPER_MAGIC, open, statfs};
use rustix::mount::{
    MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_bind_recursive, mount_change,
    unmount,
};

use crate::info::Source;
use crate::{LaunchError, LaunchInfo, Volume, failed};
use sandbox::Missing;

const SAFE: MountFlags = MountFlags::NOSUID.union(MountFlags::NODEV);

/// Mode of a secret's file, which belongs to root as in Apache Mesos. Only the container can reach it.
const SECRET_MODE: u32 = 0o644;

/// Mounts volumes, and what the container's namespaces need. Only the container sees these mounts. Changes the
/// working directory.
pub(crate) fn mount_all(info: &LaunchInfo) -> Result<(), LaunchError> {
    let namespaces = info.namespaces;
    if info.volumes.is_empty() && !namespaces.pid && !namespaces.ipc {
        return Ok(());
    }
    unshare(CloneFlags::CLONE_NEWNS).map_err(failed("create a mount namespace"))?;
    // The host's later mounts still appear in the container.
    let downstream = MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC;
    mount_change("/", downstream).map_err(failed("separate the mounts"))?;
    if namespaces.pid {
        // Shows the processes of the namespace.
        mount("proc", "/proc", "proc", SAFE | MountFlags::NOEXEC, None)
            .map_err(failed("mount /proc"))?;
    }
    if namespaces.ipc {
        // Programs keep shared memory there.
        let size = namespaces
            .shm_bytes
            .and_then(|bytes| CString::new(format!("size={bytes}")).ok());
        mount("tmpfs", "/dev/shm", "tmpfs", SAFE, size.as_deref())
            .map_err(failed("mount /dev/shm"))?;
    }
    if info.volumes.is_empty() {
        return Ok(());
    }
    enter_proc().map_err(failed("enter /proc/self"))?;
    let step = |volume: &Volume| {
        failed(format!(
            "mount {} at '{}'",
            volume.source,
            volume.target.display()
        ))
    };
    // Before the first volume is mounted, or else one inside it would create files on the host.
    for volume in &info.volumes {
        create_places(info, volume).map_err(step(volume))?;
    }
    let mut volumes = info.volumes.iter();
    volumes.try_for_each(|volume| mount_volume(info, volume).map_err(step(volume)))
}

/// Changes to this process's folder in `/proc`, where [`Place::path`] starts. A volume can hide `/proc` with links
/// of the task's choice.
fn enter_proc() -> io::Result<()> {
    std::env::set_current_dir("/proc/self")?;
    match statfs(".")?.f_type {
        PROC_SUPER_MAGIC => Ok(()),
        _ => Err(io::Error::other("a volume hides it")),
    }
}

/// An open file or folder. Unlike a path, the task's user can't replace it by a link.
struct Place(OwnedFd);

impl Place {
    fn open(path: &Path) -> io::Result<Self> {
        Ok(Self(open(
            path,
            OFlags::PATH | OFlags::CLOEXEC,
            Mode::empty(),
        )?))
    }

    fn path(&self) -> PathBuf {
        format!("fd/{}", self.0.as_raw_fd()).into()
    }
}

/// Creates the source and the target of a volume, as far as they are in a sandbox. The target is a folder or an
/// empty file, as the source is.
fn create_places(info: &LaunchInfo, volume: &Volume) -> io::Result<()> {
    let is_folder = match &volume.source {
        Source::Host(path) => path.metadata()?.is_dir(),
        Source::Secret(_) => false,
        Source::Sandbox {
            sandbox,
            path,
            like_target,
        } => {
            let source = sandbox::open(sandbox, path, Missing::CreateFolder)?;
            let is_folder = source.path().metadata()?.is_dir();
            // The sandbox itself keeps its owner.
            let like_target = *like_target && path.file_name().is_some();
            let hidden = like_target.then(|| volume.target.metadata()).transpose()?;
            // A file of the task's making must never become a setuid program.
            if let Some(hidden) = hidden.filter(|hidden| is_folder && hidden.is_dir()) {
                chown(source.path(), Some(hidden.uid()), Some(hidden.gid()))?;
                fs::set_permissions(source.path(), hidden.permissions())?;
            }
            is_folder
        }
    };
    if volume.target.is_relative() {
        let missing = if is_folder {
            Missing::CreateFolder
        } else {
            Missing::CreateFile
        };
        sandbox::open(&info.directory, &volume.target, missing)?;
    }
    Ok(())
}

fn mount_volume(info: &LaunchInfo, volume: &Volume) -> io::Result<()> {
    let open_target = || match volume.target.is_absolute() {
        true => Place::open(&volume.target),
        false => sandbox::open(&info.directory, &volume.target, Missing::Fail),
    };
    let target = open_target()?;
    match &volume.source {
        Source::Host(path) => mount_bind_recursive(path, target.path())?,
        Source::Sandbox { sandbox, path, .. } => {
            let source = sandbox::open(sandbox, path, Missing::Fail)?;
            mount_bind_recursive(source.path(), target.path())?;
        }
        Source::Secret(data) => mount_secret(&data.0, &target)?,
    }
    if volume.read_only {
        // Opened again, to get the folder of the new mount instead of the one below it.
        read_only::make_read_only(&open_target()?)?;
    }
    Ok(())
}

/// Mounts a file of a new ramfs, which is never swapped out and ends with the container.
fn mount_secret(data: &[u8], target: &Place) -> io::Result<()> {
    /// Holds the ramfs for a moment. Any folder would do that always exists and that no task can replace.
    const FOLDER: &str = "/proc";
    mount("ramfs", FOLDER, "ramfs", SAFE, None)?;
    let file = Path::new(FOLDER).join("secret");
    fs::write(&file, data)?;
    fs::set_permissions(&file, Permissions::from_mode(SECRET_MODE))?;
    mount_bind_recursive(&file, target.path())?;
    Ok(unmount(FOLDER, UnmountFlags::DETACH)?)
}
