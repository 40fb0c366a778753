//! Finds the files in a volume that keep an upload from being applied. It changes nothing, so a dry run can ask too.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use extensions::image_settings::{LeftCause, LeftFiles, ListedUpload};

use super::manifest::{self, Content, Manifest, Stored, Version, Versions};
use super::tree::Tree;
use super::{Action, MAX_NOTES, decide};
use crate::system::volume::is_empty;

/// The paths in an upload that stand in the way.
type Conflicts = Vec<(PathBuf, LeftCause)>;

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

/// Returns the files that would keep an upload out of the volume in `folder`. Blocks.
///
/// # Errors
///
/// If the list is invalid, or the volume can't be read.
pub fn compare_upload(folder: &Path, upload: &ListedUpload) -> io::Result<Option<LeftFiles>> {
    let Stored::Valid(new) = Manifest::parse(&upload.list)? else {
        return Err(io::Error::other(
            "the list of the upload's files is invalid",
        ));
    };
    let folder = File::open(folder)?.into();
    let volume = Tree::new(&folder, &upload.subpath);
    let stored = match manifest::File::new(&folder, &upload.subpath).read()? {
        _ if !volume.exists()? => return Ok(None),
        Stored::Valid(manifest) => Some(manifest),
        Stored::Missing | Stored::Damaged => None,
    };
    Ok(check(
        &volume,
        None,
        stored,
        &new.entries,
        (&upload.target, upload.replaces),
    )?
    .err())
}

pub(super) fn is_empty_folder(upload: &Versions) -> bool {
    upload
        .values()
        .all(|version| version.content == Content::Folder)
        && upload.len() == 1
}

/// Returns the manifest to which the `new` upload can be applied as a whole, or else the files that stand in the way.
pub(super) fn check(
    volume: &Tree<'_>,
    image: Option<&Tree<'_>>,
    stored: Option<Manifest>,
    new: &Versions,
    (target, replaces): (&Path, bool),
) -> io::Result<Result<Manifest, LeftFiles>> {
    let (last, conflicts) = match stored {
        None => take_over(volume, image, new)?,
        // An empty folder is more likely a fresh checkout than a wish to delete everything.
        Some(last) if replaces && !is_empty_folder(new) => (last, Conflicts::new()),
        Some(last) => {
            let conflicts = with_last_upload(volume, &last, new)?;
            (last, conflicts)
        }
    };
    if conflicts.is_empty() {
        return Ok(Ok(last));
    }
    let shown = conflicts.iter().take(MAX_NOTES).map(|(path, cause)| {
        let place: PathBuf = target.iter().chain(path).collect();
        (place.display().to_string(), *cause)
    });
    let differs = |(path, version): &(&PathBuf, &Version)| {
        Version::of(&last.entries, path).content != version.content
    };
    Ok(Err(LeftFiles {
        paths: shown.collect(),
        further: conflicts.len().saturating_sub(MAX_NOTES),
        withheld: Some(new.iter().filter(differs).count()),
    }))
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

/// Returns the paths at which an upload would take something out of the volume.
fn with_last_upload(volume: &Tree<'_>, last: &Manifest, new: &Versions) -> io::Result<Conflicts> {
    let changed = last.changed_by(new);
    let mut conflicts = Conflicts::new();
    for path in &changed {
        let present = volume.version(path)?.content;
        let [before, wanted] = [&last.entries, new].map(|upload| Version::of(upload, path).content);
        let cause = match decide(before, last.pending.get(path).copied(), wanted, present) {
            Action::Remove | Action::Retain if present != Content::Folder => LeftCause::Removed,
            Action::SaveAndReplace => LeftCause::Changed,
            Action::Replace if is_in_way(volume, path, present, &changed)? => LeftCause::Changed,
            _ => continue,
        };
        conflicts.push((path.clone(), cause));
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
