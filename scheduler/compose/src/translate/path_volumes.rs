//! Finds the volume that stores a mounted path.
//!
//! A container must find all that it has written, also after the file has changed, and from another checkout. So a path
//! that anybody can write becomes a volume that is named after it, and a path that has such a volume keeps it.

use std::collections::BTreeSet;
use std::path::{Component, Path};

use sha2::{Digest as _, Sha256};

use crate::FileKind;
use crate::project::paths::LocalPath;

/// Maximum length of the part of a volume's name that repeats its path.
const MAX_READABLE_CHARS: usize = 60;

/// The way in which a volume has begun. It is a part of the name, so it outlasts the services and the local files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    /// A folder that containers fill. It never gets an upload, which could mix a local database into the live one.
    Empty,
    /// A folder that gets uploads.
    Upload,
    /// A single file that gets uploads.
    File,
}

/// The volume of a mount source.
#[derive(Debug)]
pub(super) struct PathVolume<'p> {
    /// The source, which is at the top of the volume.
    pub(super) root: &'p Path,
    pub(super) name: String,
    pub(super) start: Start,
    pub(super) exists: bool,
}

pub(super) struct PathVolumes<'a> {
    existing: Option<&'a BTreeSet<String>>,
    /// The sources that have local files.
    with_content: BTreeSet<&'a Path>,
    sources: BTreeSet<&'a Path>,
    written: BTreeSet<&'a Path>,
    /// The folders that have a written path at or below them.
    above_written: BTreeSet<&'a Path>,
    /// The folders above the sources that have a volume already.
    above_volumes: BTreeSet<&'a Path>,
}

impl<'a> PathVolumes<'a> {
    /// Takes the sources that may become volumes, each with whether it is mounted writable.
    pub(super) fn new(
        mounts: &[(&'a LocalPath, bool)],
        existing: Option<&'a BTreeSet<String>>,
    ) -> Self {
        let names = |keep: fn(&LocalPath, bool) -> bool| -> BTreeSet<&'a Path> {
            let kept = mounts.iter().filter(|it| keep(it.0, it.1));
            kept.map(|it| it.0.name.as_path()).collect()
        };
        let (sources, written) = (names(|_, _| true), names(|_, is_written| is_written));
        let with_volume = sources
            .iter()
            .filter(|it| existing_volume(it, existing).is_some());
        Self {
            existing,
            with_content: names(|path, _| path.has_content()),
            above_volumes: with_volume
                .flat_map(|it| folders_around(it).skip(1))
                .collect(),
            above_written: written.iter().flat_map(|it| folders_around(it)).collect(),
            sources,
            written,
        }
    }

    /// Returns the volume that stores a path, or `None` if the path needs none.
    pub(super) fn find<'p>(&self, path: &'p LocalPath) -> Option<PathVolume<'p>> {
        let around = || folders_around(&path.name);
        if let Some(nearest) = around().find_map(|it| existing_volume(it, self.existing)) {
            return Some(nearest);
        }
        let is_written = self.above_written.contains(path.name.as_path())
            || around().any(|it| self.written.contains(it));
        let outermost = around()
            .filter(|it| self.sources.contains(it) && self.above_written.contains(it))
            .last();
        let (root, start) = match outermost.filter(|_| is_written) {
            Some(root) if !self.with_content.contains(root) => (root, Start::Empty),
            Some(root) if root == path.name && path.kind == Some(FileKind::File) => {
                (root, Start::File)
            }
            Some(root) => (root, Start::Upload),
            None if path.has_content() || path.name.is_absolute() => return None,
            None => (path.name.as_path(), Start::Upload),
        };
        Some(PathVolume {
            root,
            name: volume_name(root, start),
            start,
            exists: false,
        })
    }

    /// Returns whether a source below this folder has a volume of its own, which the folder's doesn't contain.
    pub(super) fn has_volume_below(&self, folder: &Path) -> bool {
        self.above_volumes.contains(folder)
    }
}

fn existing_volume<'p>(
    root: &'p Path,
    existing: Option<&BTreeSet<String>>,
) -> Option<PathVolume<'p>> {
    let existing = existing.filter(|it| !it.is_empty())?;
    [Start::Empty, Start::Upload, Start::File]
        .into_iter()
        .find_map(|start| {
            let name = volume_name(root, start);
            existing.contains(&name).then_some(PathVolume {
                root,
                name,
                start,
                exists: true,
            })
        })
}

/// Iterates over a path and the folders above it, from the nearest.
fn folders_around(path: &Path) -> impl Iterator<Item = &Path> {
    let steps = path
        .components()
        .rev()
        .take_while(|it| matches!(it, Component::Normal(_)))
        .count();
    path.ancestors()
        .take(steps + 1)
        .filter(|it| !it.as_os_str().is_empty())
}

/// Returns a name such as `data-db-5f0c21aa` for `./data/db`. The hash sets it apart from other paths and named volumes.
///
/// Stored data is found by this name, so it must never change.
fn volume_name(path: &Path, start: Start) -> String {
    let path = path.to_string_lossy();
    let words = path
        .split(|it: char| !it.is_ascii_alphanumeric() && it != '_')
        .filter(|it| !it.is_empty());
    let readable: String = words
        .flat_map(|it| it.chars().chain(['-']))
        .take(MAX_READABLE_CHARS)
        .collect();
    let hash = hex::encode(Sha256::digest(path.as_bytes()).split_at(4).0);
    let suffix = match start {
        Start::Empty => "",
        Start::Upload => "-upload",
        Start::File => "-file",
    };
    format!("{readable}{hash}{suffix}")
}
