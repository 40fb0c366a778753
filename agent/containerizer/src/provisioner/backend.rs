//! The flag `--image_provisioner_backend`, and the test whether this machine has overlayfs.

use std::path::Path;
use std::str::FromStr;
use std::{fs, io, thread};

use images::Store;
use nix::sched::{CloneFlags, unshare};
use rustix::fs::{StatVfsMountFlags, statvfs};
use rustix::mount::{
    MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_change, unmount,
};

use super::ImageError;
use crate::remove_tree::remove_tree;

/// The way in which a container gets the files of an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backend {
    /// `overlay`: containers share the layers, and store only their changes.
    Overlay,
    /// `copy`: each container gets a copy of all files.
    Copy,
}

/// `--image_provisioner_backend` is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected overlay or copy")]
pub struct BackendError;

impl FromStr for Backend {
    type Err = BackendError;

    fn from_str(text: &str) -> Result<Self, BackendError> {
        match text {
            "overlay" => Ok(Self::Overlay),
            "copy" => Ok(Self::Copy),
            _ => Err(BackendError),
        }
    }
}

/// Returns the backend for containers whose files are in `folder`. Fails if the `wanted` one doesn't work.
pub(super) fn select(
    wanted: Option<Backend>,
    store: &Store,
    folder: &Path,
) -> Result<Backend, ImageError> {
    if wanted == Some(Backend::Copy) {
        return Ok(Backend::Copy);
    }
    let tried = match store.supports_overlay() {
        true => try_overlay(&folder.join("trial")),
        false => Err(io::Error::other("--docker_store_dir can't hold whiteouts")),
    };
    let Err(reason) = tried else {
        return Ok(Backend::Overlay);
    };
    let problem = format!("overlayfs doesn't work in '{}': {reason}", folder.display());
    if wanted.is_some() {
        return Err(ImageError::Invalid(format!(
            "{problem}; use --image_provisioner_backend=copy, or folders on ext4 or XFS"
        )));
    }
    tracing::warn!("each container gets a copy of its image, since {problem}");
    Ok(Backend::Copy)
}

/// Mounts an empty overlay, in a mount namespace that ends with the attempt.
fn try_overlay(folder: &Path) -> io::Result<()> {
    let attempt = || {
        for name in ["lower", "upper", "work", "mount"] {
            fs::create_dir_all(folder.join(name))?;
        }
        // This also gives the thread a working directory of its own.
        unshare(CloneFlags::CLONE_NEWNS)?;
        mount_change(
            "/",
            MountPropagationFlags::PRIVATE | MountPropagationFlags::REC,
        )?;
        std::env::set_current_dir(folder)?;
        let options = c"lowerdir=lower,upperdir=upper,workdir=work";
        mount("overlay", "mount", "overlay", MountFlags::empty(), options)?;
        // The kernel falls back to this if it can't use the folder `work`.
        let is_read_only = statvfs("mount")?.f_flag.contains(StatVfsMountFlags::RDONLY);
        unmount("mount", UnmountFlags::DETACH)?;
        match is_read_only {
            true => Err(io::ErrorKind::ReadOnlyFilesystem.into()),
            false => io::Result::Ok(()),
        }
    };
    let tried = thread::scope(|scope| {
        thread::Builder::new()
            .spawn_scoped(scope, attempt)
            .map(|it| it.join())
    });
    // Otherwise the next recovery removes it.
    let _ = remove_tree(folder);
    tried?.unwrap_or_else(|_| Err(io::Error::other("the attempt has panicked")))
}
