//! The root file system of a container with an image. All its mounts are in the container's own mount namespace, so
//! they end with the container's last process.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use rustix::mount::MountFlags;

use super::{StepError, failed, volumes};
use crate::info::{ImageFiles, LaunchInfo, Root};
use crate::path_walk::Missing;
use crate::system::System;

const NO_PROGRAMS: MountFlags = MountFlags::NOSUID.union(MountFlags::NOEXEC);
const ONLY_DATA: MountFlags = NO_PROGRAMS.union(MountFlags::NODEV);

/// The file systems of the kernel, each with its path, type, flags and options.
const FILE_SYSTEMS: [(&str, &str, MountFlags, &str); 6] = [
    ("/proc", "proc", ONLY_DATA, ""),
    ("/sys", "sysfs", ONLY_DATA.union(MountFlags::RDONLY), ""),
    ("/sys/fs/cgroup", "tmpfs", ONLY_DATA, "mode=755,size=64k"),
    ("/dev", "tmpfs", MountFlags::NOSUID, "mode=755,size=64m"),
    (
        "/dev/pts",
        "devpts",
        NO_PROGRAMS,
        "newinstance,ptmxmode=0666,mode=0620,gid=5",
    ),
    ("/dev/mqueue", "mqueue", ONLY_DATA, ""),
];

/// The devices of every container.
const DEVICES: [&str; 6] = [
    "/dev/null",
    "/dev/zero",
    "/dev/full",
    "/dev/random",
    "/dev/urandom",
    "/dev/tty",
];

/// The symbolic links in `/dev`, each with its content.
const DEVICE_LINKS: [(&str, &str); 6] = [
    ("core", "/proc/kcore"),
    ("fd", "/proc/self/fd"),
    ("stdin", "/proc/self/fd/0"),
    ("stdout", "/proc/self/fd/1"),
    ("stderr", "/proc/self/fd/2"),
    ("ptmx", "pts/ptmx"),
];

/// The settings of the host's kernel, which the container can only read. Not every kernel has all of them.
const READ_ONLY: [&str; 5] = [
    "/proc/bus",
    "/proc/fs",
    "/proc/irq",
    "/proc/sys",
    "/proc/sysrq-trigger",
];

/// Files and folders with data of the host's kernel, which appear empty, as in Docker. Not every kernel has all of
/// them.
const MASKED: [&str; 12] = [
    "/proc/acpi",
    "/proc/asound",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/sys/devices/virtual/powercap",
    "/sys/firmware",
];

/// Mounts the image and the kernel's file systems. Returns the root folder.
pub(super) fn create<S: System>(
    system: &mut S,
    info: &LaunchInfo,
    root: &Root,
) -> Result<S::Place, StepError> {
    let mut mount_root = || {
        let target = system.open_folder(&root.mount_point)?;
        mount_image(system, &root.files, &target, root.allows_devices)?;
        system.open_folder(&root.mount_point)
    };
    let top = mount_root().map_err(failed("mount the image"))?;
    volumes::prepare(system, info, root, &top)?;
    // A link could lead elsewhere after these mounts, and `protect_kernel` would miss them.
    for name in ["proc", "sys"] {
        let folder =
            system.open_in_sandbox(&root.mount_point, Path::new(name), Missing::CreateFolder);
        folder.map_err(failed(format!(
            "use /{name} of the image, which must be a folder"
        )))?;
    }
    let size = info.namespaces.shm_bytes;
    let size = size.map_or(String::new(), |bytes| format!("size={bytes}"));
    let shm = (
        "/dev/shm",
        "tmpfs",
        MountFlags::NOSUID | MountFlags::NODEV,
        size.as_str(),
    );
    for (path, kind, flags, options) in FILE_SYSTEMS.into_iter().chain([shm]) {
        // Without an IPC namespace, these would be the message queues of the host.
        if kind == "mqueue" && !info.namespaces.ipc {
            continue;
        }
        let target = system.open_in_root(&top, Path::new(path), Missing::CreateFolder);
        let mounted = target.and_then(|target| system.mount(kind, &target, flags, options));
        mounted.map_err(failed(format!("mount {path} in the image")))?;
    }
    add_devices(system, root, &top).map_err(failed("fill /dev in the image"))?;
    let etc = system.open_in_root(&top, Path::new("/etc"), Missing::CreateFolder);
    let linked = etc.and_then(|etc| system.symlink(&etc, "mtab", "/proc/mounts"));
    linked.map_err(failed("link /etc/mtab in the image"))?;
    let empty = system.open_in_root(&top, Path::new("/dev/null"), Missing::Fail);
    let protected = empty.and_then(|empty| protect_kernel(system, &top, &empty));
    protected.map_err(failed("protect /proc in the image"))?;
    for folder in [&root.sandbox, &info.folder] {
        let created = system.open_in_root(&top, folder, Missing::CreateFolder);
        created.map_err(failed(format!(
            "create '{}' in the image",
            folder.display()
        )))?;
    }
    Ok(top)
}

/// Opens a path that was created in the image. If a volume hides it by now, creates it in that volume.
pub(super) fn open_again<S: System>(
    system: &mut S,
    (root, top): (&Root, &S::Place),
    path: &Path,
    missing: Missing,
) -> io::Result<S::Place> {
    match (system.open_in_root(top, path, Missing::Fail), &root.creator) {
        (Err(error), Some(creator)) if error.kind() == io::ErrorKind::NotFound => {
            match system.create_in_root(top, path, missing, creator) {
                // The volume belongs to the user of another image.
                Err(_) if root.may_be_root => system.open_in_root(top, path, missing),
                created => created,
            }
        }
        (opened, _) => opened,
    }
}

/// Shows the files of an image at `target`.
pub(super) fn mount_image<S: System>(
    system: &mut S,
    files: &ImageFiles,
    target: &S::Place,
    allows_devices: bool,
) -> io::Result<()> {
    match files {
        ImageFiles::Overlay {
            layers,
            upper,
            work,
            is_lasting,
        } => {
            let layers = layers.iter().rev().map(|layer| system.open_folder(layer));
            let layers = layers.collect::<io::Result<Vec<_>>>()?;
            let (upper, work) = (system.open_folder(upper)?, system.open_folder(work)?);
            let mut flags = MountFlags::empty();
            flags.set(MountFlags::NODEV, !allows_devices);
            system.mount_overlay(&layers, &upper, &work, target, flags, *is_lasting)
        }
        ImageFiles::Copy(folder) => {
            let copy = system.open_folder(folder)?;
            system.bind(&copy, &copy)?;
            let copy = system.open_folder(folder)?;
            if !allows_devices {
                system.restrict(&copy, MountFlags::NODEV)?;
            }
            system.bind(&copy, target)
        }
    }
}

/// Gives the container nodes of its own, so that a `chmod` or `chown` doesn't change those of the host.
fn add_devices<S: System>(system: &mut S, root: &Root, top: &S::Place) -> io::Result<()> {
    let further = root.devices.iter().map(PathBuf::as_path);
    for path in BTreeSet::from_iter(DEVICES.map(Path::new).into_iter().chain(further)) {
        let source = system.open(path)?;
        let (folder, name) = (
            path.parent().unwrap_or(path),
            path.file_name().unwrap_or_default(),
        );
        let folder = system.open_in_root(top, folder, Missing::CreateFolder)?;
        // Nobody can create nodes in a user namespace. As runc does, the container then shares the host's.
        if !path.starts_with("/dev") || system.copy_device(&source, &folder, name).is_err() {
            let target = system.open_in_root(top, path, Missing::CreateFile)?;
            system.bind(&source, &target)?;
        }
    }
    let folder = system.open_in_root(top, Path::new("/dev"), Missing::Fail)?;
    let mut links = DEVICE_LINKS.iter();
    links.try_for_each(|(name, content)| system.symlink(&folder, name, content))
}

/// Makes the kernel's settings read-only, and covers its data. Files are covered by `empty`.
fn protect_kernel<S: System>(system: &mut S, top: &S::Place, empty: &S::Place) -> io::Result<()> {
    for path in READ_ONLY {
        if let Some(place) = open_if_present(system, top, path)? {
            system.bind(&place, &place)?;
            let mounted = system.open_in_root(top, Path::new(path), Missing::Fail)?;
            system.make_read_only(&mounted)?;
        }
    }
    for path in MASKED {
        match open_if_present(system, top, path)? {
            Some(place) if system.is_folder(&place)? => {
                system.mount("tmpfs", &place, ONLY_DATA | MountFlags::RDONLY, "mode=555")?;
            }
            Some(place) => system.bind(empty, &place)?,
            None => {}
        }
    }
    Ok(())
}

/// Returns `None` for a path that the task can't reach either. Any other error must stop the launch, since a task can
/// cause one by its limit on open files.
fn open_if_present<S: System>(
    system: &mut S,
    top: &S::Place,
    path: &str,
) -> io::Result<Option<S::Place>> {
    use io::ErrorKind::{NotADirectory, NotFound, PermissionDenied};
    match system.open_in_root(top, Path::new(path), Missing::Fail) {
        Err(error) if matches!(error.kind(), NotFound | NotADirectory | PermissionDenied) => {
            Ok(None)
        }
        opened => opened.map(Some),
    }
}

/// Mounts the sandbox with the volumes in it, and leaves the file systems of the host.
pub(super) fn enter<S: System>(
    system: &mut S,
    info: &LaunchInfo,
    root: &Root,
    top: &S::Place,
) -> Result<(), StepError> {
    let mut mount_sandbox = || {
        let source = system.open_folder(&info.directory)?;
        let target = open_again(system, (root, top), &root.sandbox, Missing::CreateFolder)?;
        system.bind(&source, &target)
    };
    let step = format!(
        "mount the sandbox at '{}' (--sandbox_directory)",
        root.sandbox.display()
    );
    mount_sandbox().map_err(failed(step))?;
    let created = open_again(system, (root, top), &info.folder, Missing::CreateFolder);
    created.map_err(failed(format!("create '{}'", info.folder.display())))?;
    if root.is_read_only {
        let mut flags = MountFlags::RDONLY;
        flags.set(MountFlags::NODEV, !root.allows_devices);
        let restricted = system.restrict(top, flags);
        restricted.map_err(failed("make the image read-only"))?;
    }
    let changed = system.change_root(top);
    changed.map_err(failed("make the image the root folder"))
}

/// Covers `/proc` in the new root by one that shows the PID namespace of this process.
pub(super) fn renew_proc(system: &mut impl System) -> io::Result<()> {
    system.enter_proc()?;
    let top = system.open(Path::new("/"))?;
    let covered = system.open_in_root(&top, Path::new("/proc"), Missing::Fail)?;
    // Before the mount: a volume can make this a link into `/proc`, where nothing is covered at first.
    let empty = system.open_in_root(&top, Path::new("/dev/null"), Missing::Fail)?;
    system.mount("proc", &covered, ONLY_DATA, "")?;
    protect_kernel(system, &top, &empty)
}

/// Enters the working directory in the new root. As with Docker, it may be closed to the task's user.
pub(super) fn enter_folder(system: &mut impl System, folder: &Path) -> Result<(), StepError> {
    let mut enter = || {
        // The kernel would follow the links in `/proc` out of the image.
        let top = system.open(Path::new("/"))?;
        let place = system.open_in_root(&top, folder, Missing::Fail)?;
        system.chdir_to(&place)
    };
    enter().map_err(failed(format!("enter '{}'", folder.display())))
}
