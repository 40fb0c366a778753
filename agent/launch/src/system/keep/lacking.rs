//! Decides about the files that earlier uploads have put into a volume, and that a new upload lacks.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use super::is_untouched;
use super::manifest::{Content, Manifest, Version, Versions};
use super::tree::Tree;
use crate::system::volume::names;

/// The files that an update removes, as far as its upload lacks them and no container has changed them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Removal {
    /// A deployment removes none, since its folder may be a fresh checkout.
    None,
    /// A rollback removes those that the versions with these numbers have added.
    AddedBy(Range<u64>),
    /// The user has asked to replace the files.
    All,
}

/// The fate of the entries that an upload lacks.
#[derive(Debug, Default)]
pub(super) struct Lacking {
    /// The upload's entries, and those that stay in the manifest.
    pub(super) wanted: Versions,
    /// The files and whole folders to remove.
    pub(super) removed: BTreeSet<PathBuf>,
    /// The files that stay in the volume, and that no earlier update has reported.
    pub(super) staying: Vec<PathBuf>,
}

impl Removal {
    /// Returns whether it concerns an entry of a manifest.
    pub(super) fn covers(&self, last: &Manifest, path: &Path) -> bool {
        match self {
            Self::None => false,
            // Release 1.15 has applied only uploads that had all earlier files, so one that lacks a file is older.
            Self::AddedBy(versions) => {
                (last.added.get(path)).is_none_or(|added| versions.contains(added))
            }
            Self::All => true,
        }
    }
}

impl Lacking {
    /// Compares a `new` upload with the manifest and the volume.
    pub(super) fn find(
        volume: &Tree<'_>,
        last: &Manifest,
        new: &Versions,
        removal: &Removal,
    ) -> io::Result<Self> {
        let mut found = Self {
            wanted: new.clone(),
            ..Self::default()
        };
        let is_no_folder = |path: &Path| {
            new.get(path)
                .is_some_and(|entry| entry.content != Content::Folder)
        };
        let known: BTreeSet<_> = last.entries.keys().chain(last.pending.keys()).collect();
        // The content of a folder comes before the folder.
        for path in known.into_iter().rev() {
            let before = Version::of(&last.entries, path);
            if new.contains_key(path) {
                if before.content == Content::Folder && is_no_folder(path) {
                    found.remove_folder(volume, path)?;
                }
            } else if before.content != Content::Absent && !removal.covers(last, path) {
                if !path.ancestors().any(is_no_folder) {
                    found.wanted.insert(path.clone(), before);
                }
                let is_news = before.content != Content::Folder && !last.left.contains(path);
                if is_news && volume.has(path)? {
                    found.staying.push(path.clone());
                }
            } else {
                match volume.version(path)?.content {
                    Content::Absent => {}
                    Content::Folder => found.remove_folder(volume, path)?,
                    present
                        if is_untouched(
                            before.content,
                            last.pending.get(path).copied(),
                            present,
                        ) =>
                    {
                        found.removed.insert(path.clone());
                    }
                    _ => found.staying.push(path.clone()),
                }
            }
        }
        found.staying.reverse();
        Ok(found)
    }

    /// Removes a folder as a whole, if nothing in it stays.
    fn remove_folder(&mut self, volume: &Tree<'_>, path: &Path) -> io::Result<()> {
        if volume.version(path)?.content != Content::Folder {
            return Ok(());
        }
        let mut content = Vec::new();
        for name in names(&volume.open(path)?)? {
            let inner = path.join(OsStr::from_bytes(name?.as_bytes()));
            if !self.removed.contains(&inner) {
                return Ok(());
            }
            content.push(inner);
        }
        for inner in &content {
            self.removed.remove(inner);
        }
        self.removed.insert(path.to_owned());
        Ok(())
    }
}
