//! Unpacks an upload. Any member can send any archive, so this checks again what `mesos` has checked when it packed.

use std::collections::BTreeSet;
use std::fs::{File, Permissions};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Component, Path, PathBuf};

use archives::budget::Budget;
use archives::entry::{Dialect, Entry, Kind, Sink};
use archives::tar;
use model::sandbox::OUTPUT_FILES;
use model::uploads::{MAX_CONTENT_BYTES, MAX_ENTRIES, link_stays_inside};

use crate::sandbox::Sandbox;

struct Unpacker<'a> {
    sandbox: &'a Sandbox,
    place: PathBuf,
    budget: Budget,
    /// The names of the links so far. An entry below one would not be where its name says.
    links: BTreeSet<PathBuf>,
}

/// Unpacks an archive at a relative path in the sandbox. Files get the present time, since the archive has none.
pub(crate) fn unpack(archive: impl Read, place: &Path, sandbox: &Sandbox) -> io::Result<()> {
    let mut unpacker = Unpacker {
        sandbox,
        place: relative(place)?,
        budget: Budget::new(MAX_CONTENT_BYTES, MAX_ENTRIES as u64),
        links: BTreeSet::new(),
    };
    tar::unpack(BufReader::new(archive), &mut unpacker)
}

/// Returns a path without `.`, unless it is absolute or has `..`.
fn relative(path: &Path) -> io::Result<PathBuf> {
    let steps = path.components().filter(|it| *it != Component::CurDir);
    if !steps.clone().all(|it| matches!(it, Component::Normal(_))) {
        return Err(io::Error::other("the name leads out of its folder"));
    }
    Ok(steps.collect())
}

impl Unpacker<'_> {
    fn create(
        &mut self,
        entry: &Entry,
        fill: impl FnOnce(&mut File, &mut Budget) -> io::Result<()>,
    ) -> io::Result<()> {
        let name = relative(&entry.path)?;
        let path = self.place.join(&name);
        let refuse = |reason: &str| Err(io::Error::other(reason));
        if self.budget.take_entry().is_err() {
            return refuse(&format!("an upload may have {MAX_ENTRIES} entries"));
        }
        if name.ancestors().any(|it| self.links.contains(it)) {
            return refuse("the name leads through a link");
        }
        if OUTPUT_FILES.iter().any(|it| path.starts_with(it)) {
            return refuse("the task's output has that name");
        }
        match &entry.kind {
            Kind::File => {
                let mut file = self.sandbox.create(&path, 0)?;
                // Unlike the mode of a new file, this one doesn't depend on the umask.
                file.set_permissions(Permissions::from_mode(entry.mode & 0o777))?;
                fill(&mut file, &mut self.budget)
            }
            Kind::Folder => {
                self.sandbox.folder(&path, entry.mode)?;
                // The umask has taken the others' right to write. The sandbox itself keeps its mode.
                if entry.mode & 0o022 == 0 || path.file_name().is_none() {
                    return Ok(());
                }
                let mode = Permissions::from_mode(entry.mode & 0o777 | 0o700);
                self.sandbox.read(&path)?.set_permissions(mode)
            }
            Kind::Symlink(target) if link_stays_inside(&name, target) => {
                self.links.insert(name);
                self.sandbox.symlink(&path, target)
            }
            Kind::Symlink(_) => refuse("the link leads out of its folder"),
            _ => refuse("an upload may have only files, folders and symbolic links"),
        }
    }
}

impl Sink for Unpacker<'_> {
    const DIALECT: Dialect = Dialect::Gnu;

    fn budget(&mut self) -> &mut Budget {
        &mut self.budget
    }

    fn add(
        &mut self,
        entry: &Entry,
        fill: impl FnOnce(&mut File, &mut Budget) -> io::Result<()>,
    ) -> io::Result<()> {
        let created = self.create(entry, fill);
        created.map_err(|error| io::Error::other(format!("'{}': {error}", entry.path.display())))
    }
}

#[cfg(test)]
mod tests {
    use ::tar::{EntryType, Header};

    use super::*;

    /// Returns an archive of empty files (`NAME`) and links (`NAME>TARGET`).
    fn archive(entries: &str) -> Vec<u8> {
        let mut bytes = Vec::new();
        for entry in entries.split(' ') {
            let (name, target) = entry.split_once('>').unwrap_or((entry, ""));
            let mut header = Header::new_gnu();
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            if !target.is_empty() {
                header.set_entry_type(EntryType::Symlink);
                header.set_link_name(target).unwrap();
            }
            header.set_size(0);
            header.set_mode(0o4777);
            header.set_cksum();
            bytes.extend(header.as_bytes());
        }
        bytes.extend([0; 1024]);
        bytes
    }

    #[test]
    fn no_name_or_link_leads_out_of_the_place() {
        let folder = tempfile::tempdir().unwrap();
        let sandbox = Sandbox::open(folder.path()).unwrap();
        for (entries, place, words) in [
            ("../a", "in", "name leads out"),
            ("/a", "in", "name leads out"),
            ("a", "in/..", "name leads out"),
            ("a>..", "in", "link leads out"),
            ("a/b>.. a/b/c>../..", "in", "through a link"),
            ("./stdout", "", "output has that name"),
        ] {
            let error = unpack(&archive(entries)[..], place.as_ref(), &sandbox).unwrap_err();
            assert!(error.to_string().contains(words), "{entries}: {error}");
        }
        assert_eq!(folder.path().read_dir().unwrap().count(), 1);
        unpack(
            &archive("lib/x bin/x>../lib/x")[..],
            "good".as_ref(),
            &sandbox,
        )
        .unwrap();
        let linked = folder.path().join("good/bin/x").metadata().unwrap();
        assert_eq!(linked.permissions().mode() & 0o7777, 0o777);
    }
}
