//! The content that persistent volumes get before they are mounted: the image's files, or those of an upload.

use std::io;
use std::path::{Path, PathBuf};

use super::{StepError, failed};
use crate::info::{Credentials, LaunchInfo, Root, Source, Volume};
use crate::path_walk::Missing;
use crate::system::{System, Update, Writer};

/// A path in a persistent volume, with its place in the container.
struct Part<'a> {
    /// The folder with the volume's data.
    volume: &'a Path,
    subpath: PathBuf,
    target: &'a Path,
    is_read_only: bool,
}

impl<'a> Part<'a> {
    fn of_mount(mount: &'a Volume) -> Option<Self> {
        let Source::Sandbox { sandbox, path, .. } = &mount.source else {
            return None;
        };
        mount.is_filled.then(|| Self {
            volume: sandbox,
            subpath: path.clone(),
            target: &mount.target,
            is_read_only: mount.read_only,
        })
    }

    /// Returns the part that the container sees at a path. Of nested mounts, the last one is on top.
    fn at(target: &'a Path, mounts: &'a [Volume]) -> Option<Self> {
        let mount = mounts.iter().rfind(|it| target.starts_with(&it.target))?;
        let mut part = Self::of_mount(mount)?;
        part.subpath.extend(target.strip_prefix(part.target).ok()?);
        Some(Self { target, ..part })
    }

    /// Returns the path of another part in this one, if it lies there.
    fn path_of<'b>(&self, other: &'b Self) -> Option<&'b Path> {
        let inner = other.subpath.strip_prefix(&self.subpath).ok();
        inner.filter(|_| self.volume == other.volume)
    }

    fn writer<'b>(&self, info: &'b LaunchInfo, root: &Root) -> Writer<'b> {
        let user = info.user.as_ref().filter(|it| it.uid != 0);
        let limited_to = user.filter(|_| !root.may_be_root);
        let ids = |it: &Credentials| (it.uid, it.gid);
        Writer {
            user: limited_to.or(user.filter(|_| !self.is_read_only)).map(ids),
            limited_to,
        }
    }

    /// Opens the entry of the image that this part will hide. The mount reports a target that can't be used.
    fn hidden<S: System>(&self, system: &mut S, image: &S::Place) -> Option<S::Place> {
        let found = system
            .open_in_root(image, self.target, Missing::Fail)
            .ok()?;
        self.target.is_absolute().then_some(found)
    }
}

/// Fills the empty volumes from the image, and then brings the kept files up to date.
pub(super) fn prepare<S: System>(
    system: &mut S,
    info: &LaunchInfo,
    root: &Root,
    image: &S::Place,
) -> Result<(), StepError> {
    let keeping = |target: &Path| failed(format!("put '{}' into its volume", target.display()));
    let mut kept = Vec::new();
    for files in &root.kept {
        let part = Part::at(&files.target, &info.volumes);
        let missing = || io::Error::other("no persistent volume is mounted there");
        kept.push(part.ok_or_else(missing).map_err(keeping(&files.target))?);
    }
    let mut mounts: Vec<_> = info.volumes.iter().filter_map(Part::of_mount).collect();
    // A volume in which a subpath has been created is no longer empty.
    mounts.sort_by_key(|it| it.subpath.components().count());
    for mount in &mounts {
        if kept.iter().any(|it| it.path_of(mount).is_some()) {
            continue;
        }
        let skipped: Vec<_> = kept.iter().filter_map(|it| mount.path_of(it)).collect();
        let step = format!("prepare the volume at '{}'", mount.target.display());
        let writer = mount.writer(info, root);
        fill(system, image, mount, writer, &skipped).map_err(failed(step))?;
    }
    let emptied = root.kept_version.undo.iter().flat_map(|undo| &undo.emptied);
    let emptied = emptied.filter_map(|target| Some((None, Part::at(target, &info.volumes)?)));
    for (files, part) in root.kept.iter().map(Some).zip(kept).chain(emptied) {
        let update = Update {
            files,
            version: &root.kept_version,
            target: part.target,
            subpath: &part.subpath,
            writer: part.writer(info, root),
        };
        keep(system, image, &info.directory, &part, &update).map_err(keeping(part.target))?;
    }
    Ok(())
}

fn fill<S: System>(
    system: &mut S,
    image: &S::Place,
    part: &Part<'_>,
    writer: Writer<'_>,
    skipped: &[&Path],
) -> io::Result<()> {
    let _lock = system.lock_volume(part.volume)?;
    let volume = system.open_folder(part.volume)?;
    let folder = system.open_subpath(&volume, &part.subpath, writer)?;
    if !system.is_folder(&folder)? {
        return Ok(());
    }
    let hidden = part.hidden(system, image);
    let hidden = hidden.filter(|it| system.is_folder(it).unwrap_or(false));
    system.fill(hidden.as_ref(), &folder, writer, skipped)
}

fn keep<S: System>(
    system: &mut S,
    image: &S::Place,
    sandbox: &Path,
    part: &Part<'_>,
    update: &Update<'_>,
) -> io::Result<()> {
    let _lock = system.lock_volume(part.volume)?;
    let sandbox = system.open_folder(sandbox)?;
    let volume = system.open_folder(part.volume)?;
    let hidden = part.hidden(system, image);
    system.keep(&sandbox, &volume, hidden.as_ref(), update)
}
