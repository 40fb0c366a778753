//! Puts an upload into a persistent volume, and keeps what containers have written there.
//!
//! As dpkg does for configuration files, it compares three versions of each path: that of the last upload, which a
//! manifest in the volume lists, that of the new upload, and the present one. A path that is equal in both uploads is
//! never touched. If the upload changes a file that a container has changed too, none of its changes are applied, unless
//! it [replaces](Kept::replaces) files. [`lacking`] decides about the files that it no longer has. The manifest names the
//! paths before they change, so the next launch ends an update that broke off.

mod conflicts;
mod lacking;
mod manifest;
#[cfg(test)]
mod tests;
mod tree;

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use extensions::image_settings::{KeptVersion, LEFT_FILES, LeftFiles};
use rustix::fs::{FileType, Mode, OFlags, fstat, openat, syncfs};

use self::conflicts::Comparison;
pub use self::conflicts::{compare_upload, list_upload};
use self::lacking::Removal;
use self::manifest::{Content, Manifest, Stored, Version, Versions};
use self::tree::Tree;
use super::Place;
use super::volume::{Owner, Writer, open_folder};
use crate::info::Kept;

/// The owner of the files if neither the container nor its image names one: the first user of a Linux laptop. Many
/// images switch to it, because it usually owns what Docker mounts.
const USUAL_OWNER: Owner = (1000, 1000);

/// Maximum number of paths that the task's log names for one upload.
const MAX_NOTES: usize = 20;

/// An upload with its place in a volume.
pub(crate) struct Update<'a> {
    /// `None` in a rollback to a version that has uploaded nothing there.
    pub(crate) files: Option<&'a Kept>,
    pub(crate) version: &'a KeptVersion,
    /// Its path in the container.
    pub(crate) target: &'a Path,
    pub(crate) subpath: &'a Path,
    pub(crate) writer: Writer<'a>,
}

/// The treatment of a path in an upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    /// The content stays.
    Leave,
    Replace,
    /// Both sides have changed it.
    SaveAndReplace,
}

/// Decides about a path. `pending` is the content that an interrupted update was about to give it.
fn decide(last: Content, pending: Option<Content>, new: Content, present: Content) -> Action {
    if present == new || (last == new && pending.is_none()) {
        Action::Leave
    } else if is_untouched(last, pending, present) {
        Action::Replace
    } else {
        Action::SaveAndReplace
    }
}

/// Returns whether a path has nothing that a container has written.
fn is_untouched(last: Content, pending: Option<Content>, present: Content) -> bool {
    // A power cut can leave a new file without its data.
    let is_of_update =
        pending.is_some_and(|pending| present == pending || present == Content::empty_file());
    present == last || present == Content::Absent || is_of_update
}

impl Update<'_> {
    fn removal(&self) -> Removal {
        match (&self.version.undo, self.version.number) {
            (Some(undo), Some(own)) => Removal::AddedBy(undo.after.saturating_add(1)..own),
            _ if self.files.is_some_and(|files| files.replaces) => Removal::All,
            _ => Removal::None,
        }
    }

    fn upload_id(&self) -> &str {
        self.files.map_or("", |files| &files.upload)
    }
}

/// Brings a volume up to date with an upload in the sandbox, and removes that copy. `hidden` is the image's entry at the
/// same path. Returns lines for the task's log.
pub(super) fn keep(
    sandbox: &Place,
    volume: &Place,
    hidden: Option<&Place>,
    update: &Update<'_>,
) -> io::Result<Vec<String>> {
    let found = hidden.map(|it| fstat(&it.0)).transpose()?;
    let of_image =
        found.filter(|it| it.st_uid != 0 && FileType::from_raw_mode(it.st_mode).is_dir());
    let of_image = of_image.map(|it| (it.st_uid, it.st_gid));
    let mut merge = Merge {
        upload: (update.files).map(|files| Tree::new(&sandbox.0, &files.source)),
        volume: Tree::new(&volume.0, update.subpath),
        image: hidden.map(|it| Tree::new(&it.0, Path::new(""))),
        owner: update.writer.user.or(of_image).unwrap_or(USUAL_OWNER),
        update,
        notes: Vec::new(),
        further_notes: 0,
    };
    let (left, target) = (merge.run(volume)?, update.target.display());
    for (path, cause) in &left.paths {
        merge.note(match left.withheld {
            Some(_) => format!(
                "{target} has got none of this version's changes, because of {path:?}: {cause}"
            ),
            None => format!("{path:?} stays, although {cause}"),
        });
    }
    if left != LeftFiles::default() {
        // The task's log names them too, so a full disk must not keep the task from starting.
        let _ = update.writer.act(|| report(sandbox, &left));
    }
    if let Some(upload) = &merge.upload {
        // The copy only takes space, and ends with the sandbox anyway.
        let _ = update.writer.act(|| upload.remove_all());
    }
    if merge.further_notes > 0 {
        let count = merge.further_notes;
        let line = format!("{count} more files in {target} were kept or saved as .NAME.saved-N~");
        merge.notes.push(line);
    }
    Ok(merge.notes)
}

/// Adds files to the list in the sandbox, from which `mesos deploy` names them.
fn report(sandbox: &Place, left: &LeftFiles) -> io::Result<()> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::APPEND | OFlags::CLOEXEC;
    let flags = flags | OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let file = openat(&sandbox.0, LEFT_FILES, flags, Mode::from_raw_mode(0o644))?;
    writeln!(
        std::fs::File::from(file),
        "{}",
        serde_json::to_string(left)?
    )
}

/// An update in progress.
struct Merge<'a> {
    upload: Option<Tree<'a>>,
    volume: Tree<'a>,
    image: Option<Tree<'a>>,
    /// The owner of new entries, unless their folder has another one than root.
    owner: Owner,
    update: &'a Update<'a>,
    notes: Vec<String>,
    further_notes: usize,
}

impl Merge<'_> {
    /// Applies all of the upload's changes, or none. Returns the files to name.
    fn run(&mut self, volume: &Place) -> io::Result<LeftFiles> {
        let (update, writer, removal) = (self.update, self.update.writer, self.update.removal());
        let file = manifest::File::new(&volume.0, update.subpath);
        let stored = if self.volume.has(Path::new(""))? {
            file.read()?
        } else {
            Stored::Missing
        };
        if let Stored::Valid(last) = &stored
            && last.upload.as_deref() == Some(update.upload_id())
            && !last.left.iter().any(|path| removal.covers(last, path))
        {
            return Ok(LeftFiles::default());
        }
        let new = match (&self.upload, &stored) {
            (Some(upload), _) => writer.act(|| upload.list())?,
            // The folder itself stays, and so does a single file.
            (None, Stored::Valid(last)) if !last.entries.is_empty() => {
                last.entries.clone().into_iter().take(1).collect()
            }
            (None, _) => return Ok(LeftFiles::default()),
        };
        let top = *new.get(Path::new("")).ok_or(io::ErrorKind::NotFound)?;
        self.volume.adopt(top, self.owner)?;
        // An empty folder stays empty, as `initdb` demands.
        let needs_manifest =
            !conflicts::is_empty_folder(&new) || !matches!(stored, Stored::Missing);
        let stored = match stored {
            Stored::Valid(manifest) => Some(manifest),
            Stored::Missing => None,
            Stored::Damaged => Some(self.start_again(&new)),
        };
        let image = self.image.as_ref();
        let check = || conflicts::check(&self.volume, image, stored, &new, update.target, &removal);
        let Comparison {
            mut last,
            lacking,
            report,
        } = writer.act(check)?;
        if report.withheld.is_some() {
            return Ok(report);
        }
        let interrupted = last.pending.clone();
        let changed = last.changed_by(&lacking.wanted);
        last.announce(&changed, &lacking.wanted);
        if needs_manifest {
            file.write(&last)?;
        }
        last.pending = interrupted;
        for path in last.pending.keys() {
            writer.act(|| self.volume.remove_leftover(path))?;
        }
        for path in &lacking.removed {
            let removed = writer.act(|| self.remove(path));
            removed.map_err(|error| self.at(path, &error))?;
        }
        // A folder comes before its content.
        for (path, version) in new.iter().filter(|(path, _)| changed.contains(*path)) {
            let applied = writer.act(|| self.apply(path, &last, *version));
            applied.map_err(|error| self.at(path, &error))?;
        }
        if needs_manifest {
            syncfs(open_folder(&volume.0, c".")?)?;
            if conflicts::is_empty_folder(&lacking.wanted) {
                file.remove()?;
            } else {
                file.write(&last.after(
                    update.upload_id(),
                    update.version.number,
                    &new,
                    lacking.wanted,
                ))?;
            }
        }
        Ok(report)
    }

    fn remove(&mut self, path: &Path) -> io::Result<()> {
        if let Some(name) = self.volume.set_aside(path)? {
            let place = self.place(path);
            self.note(format!("{place:?} was removed, and is saved as {name:?}"));
        }
        Ok(())
    }

    /// Takes the new upload as applied, so that no file is overwritten. Without the last upload, newer data can't be told
    /// from older.
    fn start_again(&mut self, new: &Versions) -> Manifest {
        let target = self.update.target.display();
        self.note(format!(
            "The list of the uploaded files in {target} is damaged, so this deployment's changes were not applied. The next change is"
        ));
        Manifest::complete(self.update.upload_id(), new.clone())
    }

    fn apply(&mut self, path: &Path, last: &Manifest, new: Version) -> io::Result<()> {
        let (before, pending) = (Version::of(&last.entries, path), last.pending.get(path));
        let present = self.volume.version(path)?;
        let is_like = |other: Version| other.content.is_like(new.content);
        // A container's own `chmod` lasts until the upload's mode changes.
        let keeps_mode = is_like(before) && is_like(present) && before.mode == new.mode;
        let mode = if keeps_mode { present.mode } else { new.mode };
        let wanted = Version { mode, ..new };
        let action = decide(
            before.content,
            pending.copied(),
            new.content,
            present.content,
        );
        match action {
            Action::Leave if is_like(before) && is_like(present) && !keeps_mode => {
                self.volume.set_mode(path, mode)?;
            }
            Action::Leave => {}
            Action::Replace | Action::SaveAndReplace => {
                let source = self
                    .upload
                    .as_ref()
                    .ok_or(io::ErrorKind::NotFound)?
                    .open(path)?;
                let saves = action == Action::SaveAndReplace;
                for (saved, name) in self.volume.put(path, &source, wanted, self.owner, saves)? {
                    let place = self.place(&saved);
                    self.note(format!(
                        "{place:?} has changed both in the deployment and in its volume. The volume's version is now {name:?}"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Returns the path in the container of a path in the upload.
    fn place(&self, path: &Path) -> PathBuf {
        self.update.target.iter().chain(path).collect()
    }

    /// Adds a path to an error.
    fn at(&self, path: &Path, error: &io::Error) -> io::Error {
        io::Error::other(format!("'{}': {error}", self.place(path).display()))
    }

    fn note(&mut self, line: String) {
        if self.notes.len() < MAX_NOTES {
            self.notes.push(line);
        } else {
            self.further_notes += 1;
        }
    }
}
