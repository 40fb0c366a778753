//! The container's view of the file system.

use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::path::PathBuf;

use nix::sched::{CloneFlags, unshare};
use rustix::fs::{FileType, Mode, OFlags, ResolveFlags, mkdirat, mknodat, open, openat, openat2};
use rustix::io::Errno;
use rustix::mount::{MountFlags, MountPropagationFlags, mount, mount_bind_recursive, mount_change};

use crate::{LaunchError, LaunchInfo, Volume, failed};

const FOLDER_MODE: Mode = Mode::from_raw_mode(0o755);
const FILE_MODE: Mode = Mode::from_raw_mode(0o644);

/// Mounts volumes, and what the container's namespaces need. Only the container sees these mounts.
pub(crate) fn mount_all(info: &LaunchInfo) -> Result<(), LaunchError> {
    let namespaces = info.namespaces;
    if info.volumes.is_empty() && !namespaces.pid && !namespaces.ipc {
        return Ok(());
    }
    // Before the first mount, or else a volume inside another one would create files of root on the host.
    for volume in info.volumes.iter().filter(|it| it.target.is_relative()) {
        let step = format!("create '{}' in the sandbox", volume.target.display());
        create_place(info, volume).map_err(failed(step))?;
    }
    unshare(CloneFlags::CLONE_NEWNS).map_err(failed("create a mount namespace"))?;
    // The host's later mounts still appear in the container.
    let downstream = MountPropagationFlags::DOWNSTREAM | MountPropagationFlags::REC;
    mount_change("/", downstream).map_err(failed("separate the mounts"))?;
    let safe = MountFlags::NOSUID | MountFlags::NODEV;
    if namespaces.pid {
        // Shows the processes of the namespace.
        mount("proc", "/proc", "proc", safe | MountFlags::NOEXEC, None)
            .map_err(failed("mount /proc"))?;
    }
    if namespaces.ipc {
        // Programs keep shared memory there.
        mount("tmpfs", "/dev/shm", "tmpfs", safe, None).map_err(failed("mount /dev/shm"))?;
    }
    info.volumes
        .iter()
        .try_for_each(|volume| mount_volume(info, volume))
}

fn mount_volume(info: &LaunchInfo, volume: &Volume) -> Result<(), LaunchError> {
    let (source, target) = (volume.source.display(), volume.target.display());
    let bind = || {
        mount_bind_recursive(&volume.source, open_target(info, volume)?.path())?;
        if volume.read_only {
            // Opened again, to get the folder of the new mount instead of the one below it.
            make_read_only(&open_target(info, volume)?)?;
        }
        Ok(())
    };
    bind().map_err(failed::<io::Error>(format!(
        "mount '{source}' at '{target}'"
    )))
}

/// Creates the place of a volume in the sandbox: a folder or an empty file, as the source is. The task's user
/// can put links there at any time, so this follows none.
fn create_place(info: &LaunchInfo, volume: &Volume) -> io::Result<()> {
    let is_folder = volume.source.metadata()?.is_dir();
    let flags = OFlags::PATH | OFlags::CLOEXEC | OFlags::DIRECTORY | OFlags::NOFOLLOW;
    let mut folder = open(&info.directory, flags, Mode::empty())?;
    let mut parts = volume.target.iter().peekable();
    while let Some(name) = parts.next() {
        let is_last = parts.peek().is_none();
        let created = match is_folder || !is_last {
            true => mkdirat(&folder, name, FOLDER_MODE),
            false => mknodat(&folder, name, FileType::RegularFile, FILE_MODE, 0),
        };
        match created {
            Ok(()) | Err(Errno::EXIST) if is_last => {}
            Ok(()) | Err(Errno::EXIST) => folder = openat(&folder, name, flags, Mode::empty())?,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Makes a mount and those below it read-only. Other restrictions stay.
fn make_read_only(target: &Target) -> io::Result<()> {
    let attributes = libc::mount_attr {
        attr_set: libc::MOUNT_ATTR_RDONLY,
        attr_clr: 0,
        propagation: 0,
        userns_fd: 0,
    };
    #[expect(unsafe_code, reason = "no crate wraps this call")]
    // SAFETY: both pointers are valid during the call, and the size is that of the second one's value.
    let result = unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            target.0.as_raw_fd(),
            c"".as_ptr(),
            libc::AT_EMPTY_PATH | libc::AT_RECURSIVE,
            &raw const attributes,
            size_of_val(&attributes),
        )
    };
    match result {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// An open file or folder at which something can be mounted.
struct Target(OwnedFd);

impl Target {
    fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.0.as_raw_fd()).into()
    }
}

/// Opens the place of a volume. The task's user can put links into the sandbox, which must not lead out
/// of it.
fn open_target(info: &LaunchInfo, volume: &Volume) -> Result<Target, Errno> {
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    let opened = if volume.target.is_absolute() {
        open(&volume.target, flags, Mode::empty())?
    } else {
        let sandbox = open(&info.directory, flags | OFlags::DIRECTORY, Mode::empty())?;
        let resolve = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS;
        openat2(sandbox, &volume.target, flags, Mode::empty(), resolve)?
    };
    Ok(Target(opened))
}
