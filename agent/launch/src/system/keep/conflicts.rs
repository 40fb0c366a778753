//! Finds the files in a volume that keep an upload from being applied. It changes nothing, so a dry run can ask too.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use extensions::image_settings::{LeftCause, LeftFiles, ListedUpload, TriedChange};

use super::lacking::{Lacking, Removal};
use super::manifest::{self, Content, Manifest, Stored, Version, Versions};
use super::tree::Tree;
use super::{Action, MAX_NOTES, decide};
use crate::system::volume::is_empty;

/// The paths in an upload that stand in the way.
type Conflicts = Vec<(PathBuf, LeftCause)>;

/// The result of comparing an upload with its volume.
pub(super) struct Comparison {
    /// The manifest to which the upload is applied.
    pub(super) last: Manifest,
    pub(super) lacking: Lacking,
    /// The files to name. If they withhold the upload, nothing may change.
    pub(super) report: LeftFiles,
}

/// Lists the content of a file or folder for [`compare_upload`]. Blocks.
///
/// # Errors
///
/// If it can't be read, or is too large for an upload.
pub fn list_upload(path: &Path) -> io::Result<Vec<u8>> {
    let path = path.canonicalize()?;
    let folder = File::open(path.parent().unwrap_or(&path))?.into();
    let name = Path::new(path.file_name().unwrap_or_default());
    Ok(Manifest::complete("", Tree::new(&folder, name).list()?).encode())
}

/// Returns the files in the volume in `folder` that would keep a change out, or that it would remove or leave. Blocks.
///
/// # Errors
///
/// If the list is invalid, or the volume can't be read.
pub fn compare_upload(folder: &Path, upload: &ListedUpload) -> io::Result<Option<LeftFiles>> {
    let folder = File::open(folder)?.into();
    let volume = Tree::new(&folder, &upload.subpath);
    let stored = match manifest::File::new(&folder, &upload.subpath).read()? {
        _ if !volume.has(Path::new(""))? => return Ok(None),
        Stored::Valid(manifest) => Some(manifest),
        Stored::Missing | Stored::Damaged => None,
    };
    let (new, removal) = match (&upload.change, &stored) {
        (TriedChange::Upload { list, replaces }, _) => {
            let Stored::Valid(new) = Manifest::parse(list)? else {
                return Err(io::Error::other(
                    "the list of the upload's files is invalid",
                ));
            };
            (
                new.entries,
                if *replaces {
                    Removal::All
                } else {
                    Removal::None
                },
            )
        }
        (TriedChange::Undo(_), None) => return Ok(None),
        (TriedChange::Undo(after), Some(last)) => {
            let mut earlier = last.entries.clone();
            let is_later = |path: &PathBuf| last.added.get(path).is_some_and(|added| added > after);
            earlier.retain(|path, _| path.as_os_str().is_empty() || !is_later(path));
            (earlier, Removal::AddedBy(*after..u64::MAX))
        }
    };
    let report = check(&volume, None, stored, &new, &upload.target, &removal)?.report;
    Ok(Some(report).filter(|report| *report != LeftFiles::default()))
}

pub(super) fn is_empty_folder(upload: &Versions) -> bool {
    upload
        .values()
        .all(|version| version.content == Content::Folder)
        && upload.len() == 1
}

/// Compares a `new` upload with the volume, which the container has at `target`.
pub(super) fn check(
    volume: &Tree<'_>,
    image: Option<&Tree<'_>>,
    stored: Option<Manifest>,
    new: &Versions,
    target: &Path,
    removal: &Removal,
) -> io::Result<Comparison> {
    // An empty folder is more likely a fresh checkout than a wish to delete everything.
    let removal = match removal {
        Removal::All if is_empty_folder(new) => &Removal::None,
        removal => removal,
    };
    let is_first = stored.is_none();
    let (last, mut conflicts) = match stored {
        None => take_over(volume, image, new)?,
        Some(last) => (last, Conflicts::new()),
    };
    let lacking = Lacking::find(volume, &last, new, removal)?;
    if !is_first {
        conflicts = with_last_upload(volume, &last, new, &lacking.removed)?;
    }
    let mut saved = Vec::from_iter(lacking.removed.iter().cloned());
    if !is_first && *removal == Removal::All {
        saved.extend(conflicts.drain(..).map(|(path, _)| path));
    }
    let place = |path: &PathBuf| {
        target
            .iter()
            .chain(path)
            .collect::<PathBuf>()
            .display()
            .to_string()
    };
    let differs = |(path, version): &(&PathBuf, &Version)| {
        Version::of(&last.entries, path).content != version.content
    };
    let mut report = LeftFiles::default();
    if conflicts.is_empty() {
        conflicts.extend(
            lacking
                .staying
                .iter()
                .map(|path| (path.clone(), LeftCause::Removed)),
        );
        report.removed = saved.iter().take(MAX_NOTES).map(place).collect();
        report.further_removed = saved.len().saturating_sub(MAX_NOTES);
    } else {
        report.withheld = Some(new.iter().filter(differs).count());
    }
    let shown = conflicts.iter().take(MAX_NOTES);
    report.paths = shown.map(|(path, cause)| (place(path), *cause)).collect();
    report.further = conflicts.len().saturating_sub(MAX_NOTES);
    Ok(Comparison {
        last,
        lacking,
        report,
    })
}

/// Lists the entries that a first upload replaces: empty ones, and the image's files. Any other is a container's data.
fn take_over(
    volume: &Tree<'_>,
    image: Option<&Tree<'_>>,
    new: &Versions,
) -> io::Result<(Manifest, Conflicts)> {
    let mut manifest = Manifest::default();
    let mut conflicts = Conflicts::new();
    for (path, wanted) in new {
        let present = volume.version(path)?;
        let of_image = || Some(image?.version(path).ok()?.content);
        let is_data = match present.content {
            Content::Absent => continue,
            same if same == wanted.content => continue,
            Content::Folder => !is_empty(&volume.open(path)?)?,
            Content::Other => true,
            other => other != Content::empty_file() && Some(other) != of_image(),
        };
        if is_data {
            conflicts.push((path.clone(), LeftCause::Foreign));
        }
        manifest.entries.insert(path.clone(), present);
    }
    Ok((manifest, conflicts))
}

/// Returns the paths at which an upload would replace something that a container has written.
fn with_last_upload(
    volume: &Tree<'_>,
    last: &Manifest,
    new: &Versions,
    removed: &BTreeSet<PathBuf>,
) -> io::Result<Conflicts> {
    let mut changed = last.changed_by(new);
    changed.retain(|path| new.contains_key(path));
    let mut conflicts = Conflicts::new();
    for path in changed.difference(removed) {
        let present = volume.version(path)?.content;
        let [before, wanted] = [&last.entries, new].map(|upload| Version::of(upload, path).content);
        let is_conflict = match decide(before, last.pending.get(path).copied(), wanted, present) {
            Action::Leave => false,
            Action::Replace => is_in_way(volume, path, present, &changed)?,
            Action::SaveAndReplace => true,
        };
        if is_conflict {
            conflicts.push((path.clone(), LeftCause::Changed));
        }
    }
    Ok(conflicts)
}

/// Returns whether a path is a folder with content, or lies below something that is no folder and stays.
fn is_in_way(
    volume: &Tree<'_>,
    path: &Path,
    present: Content,
    changed: &BTreeSet<PathBuf>,
) -> io::Result<bool> {
    if present == Content::Folder {
        return Ok(!is_empty(&volume.open(path)?)?);
    }
    for above in path.ancestors().skip(1) {
        match volume.version(above)?.content {
            Content::Absent => {}
            found => return Ok(found != Content::Folder && !changed.contains(above)),
        }
    }
    Ok(false)
}
