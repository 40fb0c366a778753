//! Copies layers over each other, with the result that overlayfs would show.
//!
//! Both trees are walked folder by folder, so no link is ever followed.

use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use archives::entry::{Entry, Kind, Privileges};
use archives::holes;
use images::whiteouts;
use rustix::fs::{
    FileType, Timespec, lgetxattr, lgetxattr_query, llistxattr, llistxattr_query, lremovexattr,
};
use rustix::io::Errno;

use super::about;
use super::files::{self, Losses};

/// Copies layers, lowest first, into the folder `target`.
pub(super) fn merge(layers: &[PathBuf], target: &Path) -> io::Result<Losses> {
    files::create_plain_folder(target)?;
    let mut merger = Merger::default();
    for layer in layers {
        merger.copies.clear();
        let merged = merger.merge_content(layer, target);
        merged.map_err(about(format!("'{}'", target.display())))?;
    }
    Ok(merger.lost)
}

#[derive(Default)]
struct Merger {
    /// The first copy of each file of this layer that has several names, by its inode.
    copies: HashMap<u64, PathBuf>,
    lost: Losses,
}

impl Merger {
    fn merge_content(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let names = fs::read_dir(from)?.map(|entry| Ok(entry?.file_name()));
        let mut names = names.collect::<io::Result<Vec<_>>>()?;
        // Whiteouts come first, because they don't concern their own layer.
        names.sort_by_key(|name| whiteouts::hidden_name(name).is_none());
        for name in names {
            match whiteouts::hidden_name(&name) {
                Some(hidden) => files::remove(&to.join(hidden))?,
                None => self.copy(&from.join(&name), &to.join(&name))?,
            }
        }
        Ok(())
    }

    fn copy(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let original = from.symlink_metadata()?;
        if whiteouts::is_whiteout(&original) {
            return files::remove(to);
        }
        let entry = entry(from, &original)?;
        let is_merged = original.is_dir()
            && !whiteouts::is_opaque(from)
            && files::find(to)?.is_some_and(|lower| lower.is_dir());
        if is_merged {
            for name in attribute_names(to)? {
                lremovexattr(to, name.as_os_str())?;
            }
        } else {
            files::remove(to)?;
            if let Some(first) = self.copies.get(&original.ino()) {
                return fs::hard_link(first, to);
            }
            if let Some(mut file) = archives::entry::create(to, &entry.kind)? {
                holes::copy(&File::open(from)?, &mut file)?;
            }
        }
        if original.is_dir() {
            self.merge_content(from, to)?;
        } else if original.nlink() > 1 {
            self.copies.insert(original.ino(), to.to_owned());
        }
        files::describe(to, &entry, &mut self.lost)
    }
}

/// Describes a file of a layer.
fn entry(path: &Path, file: &Metadata) -> io::Result<Entry> {
    let kind = match FileType::from_raw_mode(file.mode()) {
        FileType::RegularFile => Kind::File,
        FileType::Directory => Kind::Folder,
        FileType::Symlink => Kind::Symlink(fs::read_link(path)?),
        FileType::Fifo => Kind::Pipe,
        other => Kind::Device(other, file.rdev()),
    };
    let mut attributes = Vec::new();
    for name in attribute_names(path)? {
        let mut value = vec![0; lgetxattr_query(path, name.as_os_str())?];
        lgetxattr(path, name.as_os_str(), value.as_mut_slice())?;
        attributes.push((name, value));
    }
    Ok(Entry {
        path: path.to_owned(),
        kind,
        mode: file.mode(),
        modified: Some(Timespec {
            tv_sec: file.mtime(),
            tv_nsec: file.mtime_nsec(),
        }),
        privileges: Privileges {
            user: file.uid(),
            group: file.gid(),
            attributes,
        },
    })
}

/// Returns the names of a file's extended attributes that belong to the image.
fn attribute_names(path: &Path) -> io::Result<Vec<OsString>> {
    let mut list = match llistxattr_query(path) {
        Ok(0) | Err(Errno::NOTSUP) => return Ok(Vec::new()),
        length => vec![0; length?],
    };
    llistxattr(path, list.as_mut_slice())?;
    let names = list.split(|byte| *byte == 0).map(OsStr::from_bytes);
    let names = names.filter(|name| !name.is_empty() && archives::entry::is_portable(name));
    Ok(names.map(OsStr::to_owned).collect())
}
