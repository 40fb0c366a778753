//! `volume/sandbox_path`: a folder of the sandbox at another path, for example as a private `/tmp`, or a folder of
//! the parent's sandbox in a nested container.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};

use extensions::image_settings::Tmpfs;
use launch::{Credentials, Volume};
use messages::v1::volume::Mode;
use messages::v1::volume::source::sandbox_path::Type;
use model::image_rules::ImageRules;
use rustix::process::geteuid;

use super::volume_links::create_folders;
use super::volumes::{self, Origin};
use super::{IsolatorOptions, persistent_volumes};
use crate::container::{Container, Kind};
use crate::isolator::{Additions, Isolator, IsolatorFuture, NewContainer};
use crate::sandbox::folder_path;

/// Mode of a folder that the users of several images share. The sandbox around it keeps the host's users out.
const SHARED_MODE: u32 = 0o777;

/// Mode of the empty folder that hides a volume.
const COVER_MODE: u32 = 0o555;

#[derive(Debug)]
pub(super) struct SandboxPaths {
    /// Whether a folder gets the owner and mode of the one that it hides. That is all that sets
    /// `filesystem/shared` apart from `filesystem/linux`.
    like_target: bool,
    work_dir: PathBuf,
}

impl SandboxPaths {
    pub(super) fn new(options: &IsolatorOptions) -> Self {
        Self {
            like_target: options.isolation.contains("filesystem/shared"),
            work_dir: options.work_dir.clone(),
        }
    }
}

/// Returns the sandbox from which a volume comes.
fn sandbox<'a>(new: NewContainer<'a>, kind: Type, target: &Path) -> Result<&'a Path, &'static str> {
    let own = new.launch.directory.as_path();
    let seen = new.launch.root.as_ref().map_or(own, |root| &root.sandbox);
    match kind {
        Type::Self_ if seen.starts_with(target) => {
            Err("it would hide the sandbox; choose another container_path, or another --work_dir")
        }
        Type::Self_ => Ok(own),
        // A nested sandbox is `containers/<name>` in its parent's.
        Type::Parent => own
            .ancestors()
            .nth(2)
            .filter(|_| new.container.kind == Kind::Nested)
            .ok_or("a sandbox_path of type PARENT needs a nested container"),
        Type::Unknown => Err("sandbox_path.type must be SELF or PARENT"),
    }
}

/// Lets the user of an image write to a volume of its parent, which belongs to root.
fn share(parent: &Container, path: &Path, user: &Credentials) -> io::Result<()> {
    if let Some(found) = persistent_volumes::locate(parent, path) {
        return match found.is_read_only || found.folder.metadata()?.uid() != 0 {
            true => Ok(()),
            false => chown(&found.folder, Some(user.uid), Some(user.gid)),
        };
    }
    match create_folders(parent.open_sandbox()?, path) {
        // A file keeps its mode.
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => Ok(()),
        folder => fs::set_permissions(folder_path(&folder?), Permissions::from_mode(SHARED_MODE)),
    }
}

/// Returns an empty folder for each shared volume of which an image mounts only parts. Its sandbox would show the whole.
fn covers(new: NewContainer<'_>) -> Vec<Volume> {
    if new.config.rules != ImageRules::Docker || new.launch.root.is_none() {
        return Vec::new();
    }
    let mounted: Vec<&Path> = volumes::all(new.config)
        .filter_map(|volume| match Origin::of(volume)? {
            Origin::Sandbox(Type::Self_, path) => Some(path),
            _ => None,
        })
        .collect();
    let shared = (new.config.resources.volumes()).filter(|volume| volume.is_shared());
    let folders = shared.filter_map(|volume| Some(&volume.disk()?.volume.as_ref()?.container_path));
    let empty = Tmpfs {
        mode: Some(COVER_MODE),
        ..Tmpfs::default()
    };
    folders
        .map(Path::new)
        .filter(|folder| !mounted.contains(folder))
        .filter(|folder| mounted.iter().any(|path| path.starts_with(folder)))
        .map(|folder| Volume::of_tmpfs(empty, folder.to_owned()).read_only())
        .collect()
}

impl Isolator for SandboxPaths {
    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        let mounts = volumes::mounts(new, |volume, origin| {
            let Origin::Sandbox(kind, path) = origin else {
                return Ok(None);
            };
            if !volumes::stays_inside(path) {
                return Err(format!(
                    "'{}' must be a relative path in the sandbox, without '..'",
                    path.display()
                ));
            }
            let target = PathBuf::from(&volume.container_path);
            if volume.host_path.is_some() && target.is_relative() {
                return Err("a relative host_path needs an absolute container_path".to_owned());
            }
            let sandbox = sandbox(new, kind, &target)?.to_owned();
            // Such an agent still starts, as in Apache Mesos.
            if !geteuid().is_root() {
                return Err("volume/sandbox_path needs an agent that runs as root".to_owned());
            }
            // The parent may have only a link to its volume, or a mount that came too late for its namespace.
            let parent = new
                .container
                .parent
                .as_ref()
                .filter(|_| kind == Type::Parent);
            let inside = new.container.record.get().images.inside.clone();
            if let (Some(parent), Some(user)) = (parent, inside.and_then(|it| it.user))
                && volume.mode() == Mode::Rw
                && path.file_name().is_some()
            {
                let shared = share(parent, path, &user);
                shared
                    .map_err(|error| format!("cannot share it with the image's user: {error}"))?;
            }
            let is_filled = new.config.rules == ImageRules::Docker
                && new.container.kind == Kind::Plain
                && new.launch.root.is_some();
            // The sandbox may show the volume read-only, but even then the image fills it.
            let found = match parent {
                Some(parent) => persistent_volumes::locate(parent, path),
                None if is_filled => {
                    persistent_volumes::locate_in(&new.config.resources, &self.work_dir, path)
                }
                None => None,
            };
            if let Some(found) = found {
                let mut mount = Volume::of_sandbox(found.folder, found.path, false, target);
                (mount.read_only, mount.is_filled) = (found.is_read_only, is_filled);
                return Ok(Some(mount));
            }
            let like_target = self.like_target && kind == Type::Self_;
            Ok(Some(Volume::of_sandbox(
                sandbox,
                path.to_owned(),
                like_target,
                target,
            )))
        });
        let mounts = mounts.map(|mut additions| {
            additions.volumes.extend(covers(new));
            additions
        });
        Box::pin(async { mounts })
    }
}
