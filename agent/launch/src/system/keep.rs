//! Puts an upload into a persistent volume, and keeps what containers have written there.
//!
//! As dpkg does for configuration files, it compares three versions of each path: that of the last upload, which a
//! manifest in the volume lists, that of the new upload, and the present one. A path that is equal in both uploads is
//! never touched. If the upload lacks a file or changes one that a container has changed too, none of its changes are
//! applied, unless it [replaces](Kept::replaces) files. The manifest names the paths before they change, so the next
//! launch ends an update that broke off.

mod conflicts;
mod manifest;
#[cfg(test)]
mod tests;
mod tree;

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use extensions::image_settings::{LEFT_FILES, LeftFiles};
use rustix::fs::{FileType, Mode, OFlags, fstat, openat, syncfs};

pub use self::conflicts::{compare_upload, list_upload};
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
    pub(crate) files: &'a Kept,
    pub(crate) subpath: &'a Path,
    pub(crate) writer: Writer<'a>,
}

/// The treatment of one path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    /// The content stays.
    Leave,
    Replace,
    /// Both sides have changed it.
    SaveAndReplace,
    Remove,
    /// The upload no longer has it, but a container has changed it.
    Retain,
}

/// Decides about a path. `pending` is the content that an interrupted update was about to give it.
fn decide(last: Content, pending: Option<Content>, new: Content, present: Content) -> Action {
    if present == new || (last == new && pending.is_none()) {
        return Action::Leave;
    }
    // A power cut can leave a new file without its data.
    let is_of_update = pending.is_some_and(|it| present == it || present == Content::empty_file());
    let is_untouched = present == last || present == Content::Absent || is_of_update;
    match (new, is_untouched) {
        (Content::Absent, true) => Action::Remove,
        (Content::Absent, false) => Action::Retain,
        (_, true) => Action::Replace,
        (_, false) => Action::SaveAndReplace,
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
        upload: Tree::new(&sandbox.0, &update.files.source),
        volume: Tree::new(&volume.0, update.subpath),
        image: hidden.map(|it| Tree::new(&it.0, Path::new(""))),
        owner: update.writer.user.or(of_image).unwrap_or(USUAL_OWNER),
        update,
        notes: Vec::new(),
        further_notes: 0,
    };
    if let Some(left) = merge.run(volume)? {
        let target = update.files.target.display();
        for (path, cause) in &left.paths {
            merge.note(format!(
                "{target} has got none of the deployment's changes, because of {path:?}: {cause}"
            ));
        }
        // The task's log names them too, so a full disk must not keep the task from starting.
        let _ = update.writer.act(|| report(sandbox, &left));
    }
    // The copy only takes space, and ends with the sandbox anyway.
    let _ = update.writer.act(|| merge.upload.remove_all());
    if merge.further_notes > 0 {
        let (count, target) = (merge.further_notes, update.files.target.display());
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
    upload: Tree<'a>,
    volume: Tree<'a>,
    image: Option<Tree<'a>>,
    /// The owner of new entries, unless their folder has another one than root.
    owner: Owner,
    update: &'a Update<'a>,
    notes: Vec<String>,
    further_notes: usize,
}

impl Merge<'_> {
    /// Applies all of the upload's changes, or else returns the files that stand in the way.
    fn run(&mut self, volume: &Place) -> io::Result<Option<LeftFiles>> {
        let Update { files, writer, .. } = *self.update;
        let file = manifest::File::new(&volume.0, self.update.subpath);
        let stored = if self.volume.exists()? {
            file.read()?
        } else {
            Stored::Missing
        };
        if matches!(&stored, Stored::Valid(it) if it.upload.as_ref() == Some(&files.upload)) {
            return Ok(None);
        }
        let new = writer.act(|| self.upload.list())?;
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
        let mut last = match writer.act(|| {
            conflicts::check(
                &self.volume,
                image,
                stored,
                &new,
                (&files.target, files.replaces),
            )
        })? {
            Ok(last) => last,
            Err(left) => return Ok(Some(left)),
        };
        let interrupted = last.pending.clone();
        let changed = last.changed_by(&new);
        last.announce(&changed, &new);
        if needs_manifest {
            file.write(&last)?;
        }
        last.pending = interrupted;
        // A folder is emptied before it is removed or replaced, and created before its content.
        let (written, removed): (Vec<_>, _) = changed.iter().partition(|it| new.contains_key(*it));
        for path in removed.into_iter().rev().chain(written) {
            let applied = writer.act(|| self.apply(path, &last, Version::of(&new, path)));
            let place = || self.place(path).display().to_string();
            applied.map_err(|error| io::Error::other(format!("'{}': {error}", place())))?;
        }
        if needs_manifest {
            syncfs(open_folder(&volume.0, c".")?)?;
            if conflicts::is_empty_folder(&new) {
                file.remove()?;
            } else {
                file.write(&Manifest::complete(&files.upload, new))?;
            }
        }
        Ok(None)
    }

    /// Takes the new upload as applied, so that no file is overwritten. Without the last upload, newer data can't be told
    /// from older.
    fn start_again(&mut self, new: &Versions) -> Manifest {
        let target = self.update.files.target.display();
        self.note(format!(
            "The list of the uploaded files in {target} is damaged, so this deployment's changes were not applied. The next change is"
        ));
        Manifest::complete(&self.update.files.upload, new.clone())
    }

    fn apply(&mut self, path: &Path, last: &Manifest, new: Version) -> io::Result<()> {
        let (before, pending) = (Version::of(&last.entries, path), last.pending.get(path));
        if pending.is_some() {
            self.volume.remove_leftover(path)?;
        }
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
        let place = self.place(path);
        match action {
            // Only a folder gets here, and it may have a container's files.
            Action::Remove | Action::Retain if !self.update.files.replaces => {}
            Action::Leave if is_like(before) && is_like(present) && !keeps_mode => {
                self.volume.set_mode(path, mode)?;
            }
            Action::Leave => {}
            Action::Remove => self.volume.remove(path)?,
            Action::Retain => self.note(format!(
                "{place:?} stays: the deployment no longer has it, but a task has changed it"
            )),
            Action::Replace | Action::SaveAndReplace => {
                let (source, saves) = (self.upload.open(path)?, action == Action::SaveAndReplace);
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
        self.update.files.target.iter().chain(path).collect()
    }

    fn note(&mut self, line: String) {
        if self.notes.len() < MAX_NOTES {
            self.notes.push(line);
        } else {
            self.further_notes += 1;
        }
    }
}
