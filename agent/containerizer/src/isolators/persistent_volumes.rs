//! Persistent volumes: each one in a container's resources appears in its sandbox, for as long as it is among them.
//!
//! As in Apache Mesos, a volume is mounted with `filesystem/linux` and in images, and is a symbolic link otherwise.
//! One that is read-only is always mounted, and so is one in a closed folder, to which the task could not follow a link.
//! Mounts are made in the agent's namespace, so that volumes can come and go while an executor runs. They outlive
//! the agent, so each is stored before it is made. Nothing here removes a user's file in a volume.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::{Component, Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use launch::{lock_volume, open_folder_without_links};
use messages::v1::{DeviceAccess, volume::Mode};
use model::ids::ContainerId;
use model::image_rules::ImageRules;
use model::resources::Resource;
use rustix::fs::{AtFlags, StatVfsMountFlags, fstat, fstatvfs, mkdirat, symlinkat, unlinkat};
use rustix::io::Errno;
use rustix::mount::{MountFlags, UnmountFlags, mount_bind, mount_remount, unmount};
use rustix::process::{Pid, geteuid};
use serde::{Deserialize, Serialize};

use super::{IsolatorOptions, volume_owner};
use crate::container::{Container, Kind};
use crate::isolator::{Isolator, IsolatorError, IsolatorFuture};
use crate::process_table::inner_process;
use crate::resources::ContainerResources;
use crate::sandbox::{allow_traversal, folder_path};
use crate::user::NOBODY_UID;

/// The isolator of Apache Mesos that links volumes. It is on in every agent.
pub(super) const NAME: &str = "filesystem/posix";

/// Folder in the sandbox at which a mount is made read-only, before it gets its place.
const STAGING: &str = ".mesos-volume";

/// Mode of a mount point.
const FOLDER_MODE: rustix::fs::Mode = rustix::fs::Mode::from_raw_mode(0o755);

/// The bits of a mode with which all users can list a folder and pass through it.
const SHARED_BITS: u32 = 0o055;

#[derive(Debug)]
pub(super) struct PersistentVolumes {
    work_dir: PathBuf,
    /// Whether `--isolation` asks for mounts instead of links.
    mounts: bool,
    /// Whether the content of a volume gets a new owner together with its folder.
    hands_over: bool,
    /// The containers that use shared volumes, each with the folder of the volume.
    sharers: Mutex<BTreeSet<(PathBuf, ContainerId)>>,
}

/// The stored state of a container: its volumes by their names in the sandbox.
type Volumes = BTreeMap<String, Volume>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Volume {
    /// The folder with the data.
    source: PathBuf,
    is_read_only: bool,
    is_shared: bool,
    /// `false` while it is being attached. If an agent dies then, the next one starts again.
    is_attached: bool,
}

/// The time at which a volume is attached.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Moment {
    Launch,
    /// The container may have a mount namespace of its own by now.
    Update,
}

impl Isolator for PersistentVolumes {
    fn isolate<'a>(
        &'a self,
        container: &'a Container,
        resources: &'a ContainerResources,
        _: Pid,
        _: &'a [DeviceAccess],
    ) -> IsolatorFuture<'a> {
        Box::pin(async { self.apply(container, resources, Moment::Launch) })
    }

    /// An archive with a folder of a volume's name replaces the link. The task would write into its sandbox.
    fn check_fetched(&self, container: &Container) -> Result<(), IsolatorError> {
        for (name, volume) in container.state::<Volumes>(NAME)? {
            if !leads_to(&container.directory.join(&name), &volume).unwrap_or(false) {
                return Err(IsolatorError::Invalid(format!(
                    "a fetched file has replaced the persistent volume at '{name}'; choose another \
                     container_path, or add filesystem/linux to the agent's --isolation"
                )));
            }
        }
        Ok(())
    }

    fn update<'a>(
        &'a self,
        container: &'a Container,
        resources: &'a ContainerResources,
    ) -> IsolatorFuture<'a> {
        Box::pin(async { self.apply(container, resources, Moment::Update) })
    }

    fn recover<'a>(&'a self, container: &'a Container) -> IsolatorFuture<'a> {
        Box::pin(async {
            let volumes = container.state::<Volumes>(NAME)?.into_values();
            let shared = volumes.filter(|volume| volume.is_shared);
            let shared = shared.map(|volume| (volume.source, container.id.clone()));
            self.sharers().extend(shared);
            Ok(())
        })
    }

    fn cleanup<'a>(&'a self, container: &'a Container) -> IsolatorFuture<'a> {
        Box::pin(async { self.apply(container, &ContainerResources::default(), Moment::Update) })
    }
}

impl PersistentVolumes {
    pub(super) fn new(options: &IsolatorOptions) -> Self {
        Self {
            work_dir: options.work_dir.clone(),
            mounts: options.isolation.contains("filesystem/linux"),
            hands_over: options.isolation.contains(volume_owner::NAME),
            sharers: Mutex::default(),
        }
    }

    fn sharers(&self) -> MutexGuard<'_, BTreeSet<(PathBuf, ContainerId)>> {
        self.sharers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Detaches the volumes that are not among the resources, and attaches those that are new.
    fn apply(
        &self,
        container: &Container,
        resources: &ContainerResources,
        moment: Moment,
    ) -> Result<(), IsolatorError> {
        let wanted = self.wanted(resources)?;
        let mut present: Volumes = container.state(NAME)?;
        for (name, volume) in present.clone() {
            if wanted.get(&name) != Some(&volume) {
                detach(container, &name).map_err(failed("detach", &name, &volume))?;
                present.remove(&name);
                container.store_state(NAME, &present)?;
                self.sharers()
                    .remove(&(volume.source, container.id.clone()));
            }
        }
        for (name, volume) in wanted {
            if present.contains_key(&name) {
                continue;
            }
            let intent = Volume {
                is_attached: false,
                ..volume.clone()
            };
            present.insert(name.clone(), intent);
            container.store_state(NAME, &present)?;
            let attached = self.attach(container, &name, &volume, moment);
            attached.map_err(failed("attach", &name, &volume))?;
            present.insert(name, volume);
            container.store_state(NAME, &present)?;
        }
        Ok(())
    }

    /// Returns the state in which a container has the volumes in these resources.
    fn wanted(&self, resources: &ContainerResources) -> Result<Volumes, IsolatorError> {
        let mut wanted = Volumes::new();
        for resource in resources.volumes() {
            let invalid = |text: &str| {
                let id = resource.persistence_id().unwrap_or_default();
                IsolatorError::Invalid(format!("persistent volume '{id}': {text}"))
            };
            let (name, volume) = describe(resource, &self.work_dir).map_err(invalid)?;
            // Tasks in several roles list a shared volume once for each.
            let other = wanted.insert(name, volume.clone());
            if other.is_some_and(|other| other != volume) {
                return Err(invalid(
                    "another volume of the executor or its tasks has the same container_path",
                ));
            }
        }
        Ok(wanted)
    }

    fn attach(
        &self,
        container: &Container,
        name: &str,
        volume: &Volume,
        moment: Moment,
    ) -> io::Result<()> {
        if volume
            .source
            .join(extensions::transfers::UNFINISHED_MARK)
            .exists()
        {
            return Err(io::Error::other(
                "an import into it has not finished; wait for `mesos volumes import`, or repeat that",
            ));
        }
        let sandbox = container.open_sandbox()?;
        if !volume.is_read_only {
            take_over_import(&sandbox, &volume.source)?;
        }
        let is_in_image = container.record.get().images.inside.is_some();
        let rules = container.record.get().rules;
        // The files of an image's users keep their numbers.
        let has_user_of_image = (container.record.get().images.inside.as_ref())
            .is_some_and(|inside| inside.user.is_some() || rules == ImageRules::Docker);
        // Tasks of several users may share a volume. But `nobody` is what frameworks had before their own users.
        let has_one_user = !volume.is_shared || volume.source.metadata()?.uid() == NOBODY_UID;
        let with_content =
            self.hands_over && !has_user_of_image && container.kind == Kind::Plain && has_one_user;
        if volume.is_shared && rules == ImageRules::Docker {
            self.sharers()
                .insert((volume.source.clone(), container.id.clone()));
            give_if_new(&sandbox, volume)?;
        } else {
            self.give_to_owner(&container.id, &sandbox, volume, with_content)?;
        }
        if container.kind == Kind::BesideDocker {
            check_docker(moment)?;
        } else if volume.is_read_only && !geteuid().is_root() {
            return Err(io::Error::other(
                "only an agent that runs as root can make a volume read-only",
            ));
        } else if !self.mounts
            && !is_in_image
            && !volume.is_read_only
            && closed_folder(volume).is_none()
        {
            return Ok(symlinkat(&volume.source, &sandbox, name)?);
        }
        mount(&sandbox, name, volume)?;
        if moment == Moment::Launch || !is_hidden(container, name, volume).unwrap_or(false) {
            return Ok(());
        }
        detach(container, name)?;
        if volume.is_read_only || is_in_image {
            return Err(io::Error::other(
                "the running executor has a mount namespace that new mounts don't reach; put --work_dir on \
                 a shared mount (mount --make-shared)",
            ));
        }
        // A link is seen in every namespace.
        if let Some(folder) = closed_folder(volume) {
            allow_traversal(&File::open(folder)?.into(), fstat(&sandbox)?.st_uid)?;
        }
        Ok(symlinkat(&volume.source, &sandbox, name)?)
    }

    /// Gives the volume's folder, and perhaps its content, to the owner of the sandbox. Root needs no such help, and a
    /// shared volume that is in use keeps its owner. Other users can read that one.
    fn give_to_owner(
        &self,
        id: &ContainerId,
        sandbox: &OwnedFd,
        volume: &Volume,
        with_content: bool,
    ) -> io::Result<()> {
        let (owner, found) = (fstat(sandbox)?, fs::metadata(&volume.source)?);
        if volume.is_shared {
            let mut sharers = self.sharers();
            let is_in_use = sharers.iter().any(|(source, _)| *source == volume.source);
            sharers.insert((volume.source.clone(), id.clone()));
            if is_in_use {
                return match owner.st_uid == found.uid() || owner.st_uid == 0 {
                    true => Ok(()),
                    false => fs::set_permissions(
                        &volume.source,
                        Permissions::from_mode(found.mode() | SHARED_BITS),
                    ),
                };
            }
        }
        let is_theirs = (found.uid(), found.gid()) == (owner.st_uid, owner.st_gid);
        if is_theirs || owner.st_uid == 0 || !geteuid().is_root() {
            return Ok(());
        }
        // The folder comes last, so that the next launch finishes an interrupted change.
        if with_content && found.uid() != 0 {
            volume_owner::hand_over(
                &volume.source,
                (found.uid(), found.gid()),
                (owner.st_uid, owner.st_gid),
            )?;
        }
        chown(&volume.source, Some(owner.st_uid), Some(owner.st_gid))
    }
}

/// Returns the name of a volume in the sandbox, and its state once it is attached.
fn describe(resource: &Resource, work_dir: &Path) -> Result<(String, Volume), &'static str> {
    let source = resource.volume_path(work_dir);
    let source = source.ok_or("it must be reserved, on the root disk or a PATH or MOUNT disk")?;
    let place = resource.disk().and_then(|disk| disk.volume.as_ref());
    let place = place.ok_or("it needs disk.volume with a container_path")?;
    // The task could move a folder between its sandbox and the mount, which would then be lost.
    let parts = Path::new(&place.container_path).components();
    let parts: Vec<_> = parts.filter(|part| *part != Component::CurDir).collect();
    let [Component::Normal(name)] = parts[..] else {
        return Err("container_path must be a single name in the sandbox, such as 'data'");
    };
    let volume = Volume {
        source,
        is_read_only: place.mode() == Mode::Ro,
        is_shared: resource.is_shared(),
        is_attached: true,
    };
    Ok((name.to_string_lossy().into_owned(), volume))
}

/// Gives the files of an imported folder to the owner of the sandbox, if the import has left them without an owner.
fn take_over_import(sandbox: &OwnedFd, folder: &Path) -> io::Result<()> {
    let mark = folder.join(extensions::transfers::OWNERLESS_MARK);
    let Ok(marked) = mark.symlink_metadata() else {
        return Ok(());
    };
    let owner = fstat(sandbox)?;
    let found = folder.metadata()?;
    // Only the folder's owner can give it away.
    if owner.st_uid != 0 && geteuid().is_root() && marked.uid() == found.uid() {
        let next = (owner.st_uid, owner.st_gid);
        volume_owner::hand_over(folder, (found.uid(), found.gid()), next)?;
        chown(folder, Some(owner.st_uid), Some(owner.st_gid))?;
    }
    // Another launch may have removed it.
    let _ = fs::remove_file(mark);
    Ok(())
}

/// Gives a shared volume to the owner of the sandbox, if it is empty and has no owner yet. As with a named volume of
/// Docker, later launches change neither owners nor modes.
fn give_if_new(sandbox: &OwnedFd, volume: &Volume) -> io::Result<()> {
    let (owner, folder) = (fstat(sandbox)?, &volume.source);
    let is_new =
        || io::Result::Ok(folder.metadata()?.uid() == 0 && folder.read_dir()?.next().is_none());
    if volume.is_read_only || owner.st_uid == 0 || !geteuid().is_root() || !is_new()? {
        return Ok(());
    }
    // Another container may be filling it from its image.
    let _lock = lock_volume(folder, |line| tracing::info!("{line}"))?;
    if is_new()? {
        chown(folder, Some(owner.st_uid), Some(owner.st_gid))?;
    }
    Ok(())
}

/// Returns the folder above a volume if an agent of root has closed it to all other users.
fn closed_folder(volume: &Volume) -> Option<&Path> {
    let folder = volume.source.parent()?;
    let is_closed = folder.metadata().ok()?.mode() & 0o007 == 0;
    let is_of_role = folder.parent()?.ends_with("volumes/roles");
    (is_closed && is_of_role && geteuid().is_root()).then_some(folder)
}

/// A path in a persistent volume.
pub(super) struct Location {
    /// The folder with the volume's data.
    pub(super) folder: PathBuf,
    /// The path in that folder.
    pub(super) path: PathBuf,
    pub(super) is_read_only: bool,
}

/// Returns the place to which a path in a container's sandbox leads, if that is in one of its volumes.
pub(super) fn locate(container: &Container, path: &Path) -> Option<Location> {
    find(container.state(NAME).ok()?, path)
}

/// Does the same for the volumes in some resources, which are not attached yet.
pub(super) fn locate_in(
    resources: &ContainerResources,
    work_dir: &Path,
    path: &Path,
) -> Option<Location> {
    find(
        resources
            .volumes()
            .flat_map(|it| describe(it, work_dir))
            .collect(),
        path,
    )
}

fn find(mut volumes: Volumes, path: &Path) -> Option<Location> {
    let mut parts = path.components().filter(|part| *part != Component::CurDir);
    let volume = volumes.remove(parts.next()?.as_os_str().to_str()?)?;
    Some(Location {
        folder: fs::canonicalize(volume.source).ok()?,
        path: parts.collect(),
        is_read_only: volume.is_read_only,
    })
}

fn failed(action: &str, name: &str, volume: &Volume) -> impl FnOnce(io::Error) -> IsolatorError {
    let source = volume.source.display();
    let action = format!("{action} the persistent volume '{source}' at '{name}'");
    move |reason| IsolatorError::System { action, reason }
}

/// Fails unless a Docker container will see a new mount. It can't follow a link out of its sandbox.
fn check_docker(moment: Moment) -> io::Result<()> {
    let text = match moment {
        Moment::Update => {
            "a Docker container gets volumes only at its start; give it to the executor"
        }
        Moment::Launch if geteuid().is_root() => return Ok(()),
        Moment::Launch => "Docker containers with volumes need an agent that runs as root",
    };
    Err(io::Error::other(text))
}

/// Mounts a volume at a folder of the sandbox.
fn mount(sandbox: &OwnedFd, name: &str, volume: &Volume) -> io::Result<()> {
    if !volume.is_read_only {
        return bind(&volume.source, sandbox, name);
    }
    // A mount propagates to other namespaces, but a later change of its flags doesn't.
    bind(&volume.source, sandbox, STAGING)?;
    let staged = open_folder_without_links(sandbox, Path::new(STAGING))?;
    let present = fstatvfs(&staged)?.f_flag;
    let mut flags = MountFlags::BIND | MountFlags::RDONLY;
    for (flag, as_read) in [
        (MountFlags::NOSUID, StatVfsMountFlags::NOSUID),
        (MountFlags::NODEV, StatVfsMountFlags::NODEV),
        (MountFlags::NOEXEC, StatVfsMountFlags::NOEXEC),
    ] {
        flags.set(flag, present.contains(as_read));
    }
    mount_remount(folder_path(&staged), flags, c"")?;
    bind(&folder_path(&staged), sandbox, name)?;
    remove(sandbox, STAGING)
}

/// Shows `source` at a folder of the sandbox. Follows no link that the task may have put there.
fn bind(source: &Path, sandbox: &OwnedFd, name: &str) -> io::Result<()> {
    match mkdirat(sandbox, name, FOLDER_MODE) {
        Ok(()) | Err(Errno::EXIST) => {}
        Err(error) => return Err(error.into()),
    }
    let target = open_folder_without_links(sandbox, Path::new(name))?;
    Ok(mount_bind(source, folder_path(&target))?)
}

/// Returns whether a running container sees the empty mount point instead of the volume.
fn is_hidden(container: &Container, name: &str, volume: &Volume) -> io::Result<bool> {
    let first = container.process.get().ok_or(io::ErrorKind::NotFound)?;
    let mut seen = PathBuf::from(format!("/proc/{}/root", inner_process(first.id())?.pid));
    let inside = container.record.get().images.inside.clone();
    let sandbox = inside.map_or_else(|| container.directory.canonicalize(), |it| Ok(it.sandbox))?;
    seen.extend(sandbox.iter().skip(1));
    Ok(!leads_to(&seen.join(name), volume)?)
}

/// Returns whether a path is the folder of a volume, or a link to it.
fn leads_to(path: &Path, volume: &Volume) -> io::Result<bool> {
    let (found, source) = (path.metadata()?, volume.source.metadata()?);
    Ok((found.dev(), found.ino()) == (source.dev(), source.ino()))
}

/// Removes the link or the mount of a volume. Succeeds if they are gone, or were never made.
fn detach(container: &Container, name: &str) -> io::Result<()> {
    match container.open_sandbox() {
        Ok(sandbox) => remove(&sandbox, STAGING).and(remove(&sandbox, name)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

/// Removes a link or a mount point from a sandbox.
fn remove(sandbox: &OwnedFd, name: &str) -> io::Result<()> {
    let path = folder_path(sandbox).join(name);
    match path.symlink_metadata() {
        Ok(found) if found.is_symlink() => return Ok(unlinkat(sandbox, name, AtFlags::empty())?),
        Ok(found) if found.is_dir() => {}
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => return Ok(()),
    }
    // Lazily, since an executor may still have files open in a volume that has left it.
    while unmount(&path, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW).is_ok() {}
    // This fails if a mount is left. It also removes the copies in other namespaces.
    match unlinkat(sandbox, name, AtFlags::REMOVEDIR) {
        // The task has made this folder.
        Ok(()) | Err(Errno::NOENT | Errno::NOTEMPTY) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
