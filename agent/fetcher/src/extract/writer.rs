//! Writing of an archive's entries to the sandbox.

use std::fs::File;
use std::io;
use std::path::PathBuf;

use archives::budget::Budget;
use archives::entry::{Dialect, Entry, Kind, Sink};
use rustix::fs::Timespec;

use crate::sandbox::Sandbox;

/// Maximum memory for the folders whose times are set at the end.
const MAX_FOLDERS_BYTES: usize = 64 << 20;

/// Writes the entries of one archive.
pub(super) struct Writer<'a> {
    sandbox: &'a Sandbox,
    pub(super) budget: &'a mut Budget,
    /// Times of folders, which are set at the end, because each new entry changes the time of its folder.
    folders: Vec<(PathBuf, Timespec)>,
    folders_bytes: usize,
}

impl<'a> Writer<'a> {
    pub(super) fn new(sandbox: &'a Sandbox, budget: &'a mut Budget) -> Self {
        Self {
            sandbox,
            budget,
            folders: Vec::new(),
            folders_bytes: 0,
        }
    }

    fn create(
        &mut self,
        entry: &Entry,
        fill: impl FnOnce(&mut File, &mut Budget) -> io::Result<()>,
    ) -> io::Result<()> {
        let (sandbox, path) = (self.sandbox, &entry.path);
        match &entry.kind {
            Kind::File => fill(&mut sandbox.create(path, entry.mode)?, self.budget)?,
            Kind::Folder => sandbox.folder(path, entry.mode)?,
            Kind::Symlink(target) => sandbox.symlink(path, target)?,
            Kind::HardLink(target) => return sandbox.hard_link(path, target),
            Kind::Pipe => sandbox.pipe(path, entry.mode)?,
            Kind::Device(..) => return Err(io::Error::other("devices are not unpacked")),
        }
        let Some(time) = entry.modified else {
            return Ok(());
        };
        if matches!(entry.kind, Kind::Folder) && self.folders_bytes < MAX_FOLDERS_BYTES {
            self.folders_bytes += path.as_os_str().len();
            self.folders.push((path.clone(), time));
            return Ok(());
        }
        sandbox.set_modified(path, time)
    }

    /// Sets the times of the folders.
    pub(super) fn finish(self) {
        for (path, time) in self.folders {
            // A folder that existed before may belong to another user.
            let _ = self.sandbox.set_modified(&path, time);
        }
    }
}

impl Sink for Writer<'_> {
    const DIALECT: Dialect = Dialect::Gnu;

    fn budget(&mut self) -> &mut Budget {
        self.budget
    }

    fn add(
        &mut self,
        entry: &Entry,
        fill: impl FnOnce(&mut File, &mut Budget) -> io::Result<()>,
    ) -> io::Result<()> {
        self.budget.take_entry()?;
        self.create(entry, fill)
            .map_err(|error| io::Error::other(format!("'{}': {error}", entry.path.display())))
    }
}
