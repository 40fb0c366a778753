//! Unpacking of a layer into a folder of its own, with the result of Docker's storage driver `overlay2`.
//!
//! The folder is the root for all paths and links of the archive, as after chroot(2). Nobody else writes to it, so a
//! path that [`Layer::enter`] has resolved stays free of links until the next entry.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use archives::budget::Budget;
use archives::entry::{Dialect, Entry, Kind, Sink};
use archives::tar;
use images::Digest;
use images::whiteouts::{self, Format};
use rustix::fs::Timespec;

use super::about;
use super::files::{self, Losses};
use super::tap::Tap;
use crate::extract::decompress;

/// Maximum number of links in a path, as in Linux.
const MAX_LINKS: usize = 40;
/// Maximum number of folders in a path. Removing and copying a tree need stack and an open file for each.
const MAX_DEPTH: usize = 255;
/// Maximum memory for the folders whose times are set at the end.
const MAX_FOLDERS_BYTES: usize = 64 << 20;
/// Size of the pieces in which an archive is decompressed.
const BUFFER_BYTES: usize = 128 << 10;
/// The files and folders that the storage driver aufs left in old layers. Hard links may lead into them.
const AUFS_NAMES: [&str; 3] = [".wh..wh.aufs", ".wh..wh.orph", ".wh..wh.plnk"];

/// Unpacks a layer into the new folder `root`. Returns the digest of its uncompressed archive.
pub(super) fn unpack(
    packed: Box<dyn Read>,
    root: &Path,
    format: Format,
    budget: Budget,
) -> io::Result<(Digest, Losses)> {
    files::create_plain_folder(root)?;
    let mut layer = Layer {
        root: root.canonicalize()?,
        format,
        budget,
        folders: Vec::new(),
        folders_bytes: 0,
        lost: Losses::default(),
    };
    let mut archive = Tap::new(decompress(packed)?);
    let buffered = BufReader::with_capacity(BUFFER_BYTES, &mut archive);
    tar::unpack(buffered, &mut layer)?;
    // The padding after the last entry is part of the digest.
    io::copy(&mut layer.budget.meter(&mut archive), &mut io::sink())?;
    for name in AUFS_NAMES {
        files::remove(&layer.root.join(name))?;
    }
    for (path, time) in layer.folders {
        // A later entry may have put a link on the way.
        if path.canonicalize().is_ok_and(|real| real == path) {
            archives::entry::set_time(&path, time)?;
        }
    }
    Ok((archive.finish()?, layer.lost))
}

struct Layer {
    root: PathBuf,
    format: Format,
    budget: Budget,
    /// Times of folders, which are set at the end, because each new entry changes the time of its folder.
    folders: Vec<(PathBuf, Timespec)>,
    folders_bytes: usize,
    lost: Losses,
}

impl Sink for Layer {
    const DIALECT: Dialect = Dialect::Go;

    fn budget(&mut self) -> &mut Budget {
        &mut self.budget
    }

    fn add(
        &mut self,
        entry: &Entry,
        fill: impl FnOnce(&mut File, &mut Budget) -> io::Result<()>,
    ) -> io::Result<()> {
        self.budget.take_entry()?;
        let created = self.create(entry, fill);
        created.map_err(|error| about(format!("'{}'", entry.path.display()))(error))
    }
}

impl Layer {
    fn create(
        &mut self,
        entry: &Entry,
        fill: impl FnOnce(&mut File, &mut Budget) -> io::Result<()>,
    ) -> io::Result<()> {
        let inside = files::normalize(&entry.path);
        // The root has no name, and keeps its properties.
        let (Some(parent), Some(name)) = (inside.parent(), inside.file_name()) else {
            return Ok(());
        };
        let folder = self.enter(parent)?;
        let path = folder.join(name);
        if let Some(hidden) = whiteouts::hidden_name(name) {
            return self.add_whiteout(&folder, name, hidden);
        }
        match &entry.kind {
            Kind::HardLink(target) => return self.add_hard_link(&path, target),
            Kind::Folder => {
                replace_by_folder(&path)?;
                if self.folders_bytes < MAX_FOLDERS_BYTES {
                    self.folders_bytes += path.as_os_str().len();
                    self.folders
                        .extend(entry.modified.map(|it| (path.clone(), it)));
                }
            }
            kind => {
                files::remove(&path)?;
                match archives::entry::create(&path, kind) {
                    Ok(Some(mut file)) => fill(&mut file, &mut self.budget)?,
                    Ok(None) => {}
                    // The agent runs in a user namespace.
                    Err(error)
                        if matches!(kind, Kind::Device(..))
                            && error.kind() == io::ErrorKind::PermissionDenied =>
                    {
                        self.lost.devices += 1;
                        return Ok(());
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        files::describe(&path, entry, &mut self.lost)
    }

    fn add_whiteout(&self, folder: &Path, name: &OsStr, hidden: &OsStr) -> io::Result<()> {
        if self.format == Format::Names {
            let path = folder.join(name);
            files::remove(&path)?;
            return File::create_new(path).map(drop);
        }
        if name == whiteouts::OPAQUE_NAME {
            return Ok(whiteouts::make_opaque(folder)?);
        }
        // A whiteout concerns only the lower layers.
        let path = folder.join(hidden);
        match files::find(&path)? {
            Some(own) if own.is_dir() => Ok(whiteouts::make_opaque(&path)?),
            Some(_) => Ok(()),
            None => Ok(whiteouts::hide(&path)?),
        }
    }

    fn add_hard_link(&mut self, path: &Path, target: &Path) -> io::Result<()> {
        let missing = || {
            let target = target.display();
            io::Error::other(format!("its target '{target}' is not in the same layer"))
        };
        let inside = files::normalize(target);
        let (parent, name) = inside
            .parent()
            .zip(inside.file_name())
            .ok_or_else(missing)?;
        let target = self.enter(parent)?.join(name);
        files::find(&target)?.ok_or_else(missing)?;
        if target == path {
            return Ok(());
        }
        files::remove(path)?;
        fs::hard_link(target, path)
    }

    /// Returns the real path of a folder of the archive, and creates what is missing.
    fn enter(&mut self, folder: &Path) -> io::Result<PathBuf> {
        let mut rest: Vec<_> = folder.iter().rev().map(OsStr::to_owned).collect();
        let (mut real, mut depth, mut links) = (self.root.clone(), 0, 0);
        while let Some(name) = rest.pop() {
            match name.as_encoded_bytes() {
                b"/" => (real, depth) = (self.root.clone(), 0),
                b".." if depth > 0 => {
                    real.pop();
                    depth -= 1;
                }
                b"." | b".." => {}
                _ => {
                    let next = real.join(name);
                    match files::find(&next)? {
                        Some(found) if found.is_dir() => {}
                        Some(found) if found.is_symlink() && links < MAX_LINKS => {
                            links += 1;
                            rest.extend(fs::read_link(next)?.iter().rev().map(OsStr::to_owned));
                            continue;
                        }
                        Some(found) if !whiteouts::is_whiteout(&found) => {
                            return Err(io::Error::other("a part of its path is no folder"));
                        }
                        _ => {
                            self.budget.take_entry()?;
                            replace_by_folder(&next)?;
                        }
                    }
                    (real, depth) = (next, depth + 1);
                }
            }
            if depth > MAX_DEPTH {
                let reason = format!("it is more than {MAX_DEPTH} folders deep");
                return Err(io::Error::other(reason));
            }
        }
        Ok(real)
    }
}

/// Makes sure that there is a folder at a path.
fn replace_by_folder(path: &Path) -> io::Result<()> {
    let found = files::find(path)?;
    if found.as_ref().is_some_and(fs::Metadata::is_dir) {
        return Ok(());
    }
    files::remove(path)?;
    files::create_plain_folder(path)?;
    if found.as_ref().is_some_and(whiteouts::is_whiteout) {
        whiteouts::make_opaque(path)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use ::tests::images::Layer;

    use super::*;

    fn unpack_tar(tar: &[u8], budget: Budget) -> io::Result<tempfile::TempDir> {
        let (work, packed) = (tempfile::tempdir()?, io::Cursor::new(tar.to_vec()));
        let (digest, _) = unpack(Box::new(packed), work.path(), Format::Names, budget)?;
        assert_eq!(digest, Digest::of(tar));
        Ok(work)
    }

    #[test]
    fn an_archive_ends_where_go_lets_it_end() {
        let tar = Layer::new().file("last", "hello").tar();
        let read = |tar: &[u8]| {
            let work = unpack_tar(tar, Budget::of_layer(0)).map_err(|it| it.to_string())?;
            Ok::<_, String>(fs::read(work.path().join("last")).unwrap())
        };
        let with_rest = [&tar[..], b"anything after the end"].concat();
        for whole in [
            &tar[..517],
            &tar[..600],
            &tar[..1024],
            &tar[..1536],
            &with_rest,
        ] {
            assert_eq!(read(whole).unwrap(), b"hello");
        }
        let mut unknown = ::tar::Header::new_ustar();
        unknown.set_entry_type(::tar::EntryType::new(b'Z'));
        unknown.set_cksum();
        for (damaged, words) in [
            (&tar[..516], "cut off"),
            (&tar[..100], "cut off"),
            (
                &[&tar[..1536], &tar[..]].concat()[..],
                "follows an empty block",
            ),
            (&unknown.as_bytes()[..], "unknown type 'Z'"),
        ] {
            let error = read(damaged).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }

    #[test]
    fn zeros_take_neither_budget_nor_space_in_a_layer_and_its_copy() {
        use std::os::unix::fs::MetadataExt as _;

        let content = [
            &b"first"[..],
            &vec![0; 2 << 20],
            b"last",
            &vec![0; (1 << 20) - 9],
        ]
        .concat();
        let tar = Layer::new().file("lastlog", &content).tar();
        let layer = unpack_tar(&tar, Budget::new(200_000, 1).with_holes()).unwrap();
        let copy = tempfile::tempdir().unwrap();
        super::super::merge::merge(&[layer.path().to_owned()], copy.path()).unwrap();
        for path in [&layer, &copy].map(|it| it.path().join("lastlog")) {
            assert!(fs::read(&path).unwrap() == content);
            assert!(path.metadata().unwrap().blocks() * 512 < 1 << 20);
        }
    }

    #[test]
    fn names_are_cleaned_and_the_files_of_aufs_are_left_out() {
        let layer = Layer::new().file(".wh..wh.plnk/1.2", "linked");
        let layer = layer.hard_link("none/../a", "./other/../.wh..wh.plnk/1.2");
        let work = unpack_tar(&layer.tar(), Budget::of_layer(0)).unwrap();
        assert_eq!(fs::read(work.path().join("a")).unwrap(), b"linked");
        assert_eq!(work.path().read_dir().unwrap().count(), 1);
    }

    #[test]
    fn a_layer_is_not_unpacked_beyond_its_budget() {
        let blob = Layer::new().file("a/b/c", [0; 200_000]).blob();
        let unpack = |bytes, entries| {
            let (work, blob) = (tempfile::tempdir().unwrap(), io::Cursor::new(blob.clone()));
            let budget = Budget::new(bytes, entries);
            let result = unpack(Box::new(blob), work.path(), Format::Names, budget);
            result.err().map(|error| error.to_string())
        };
        assert_eq!(unpack(410_000, 3), None);
        assert!(unpack(199_999, 3).unwrap().contains("199999 bytes allowed"));
        assert!(
            unpack(410_000, 2)
                .unwrap()
                .contains("files, folders and links")
        );
    }
}
