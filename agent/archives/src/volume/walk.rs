//! Walks through a volume. Its owner may change it meanwhile, so no step follows a link or uses a whole path.

use std::collections::HashMap;
use std::ffi::{CStr, OsStr};
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use extensions::transfers::{STAGING_FOLDER, UNFINISHED_MARK};
use rustix::fs::{Dir, Mode, OFlags, openat};

use super::{MAX_DEPTH, at};

/// Maximum length of a path. Linux takes 4,096 bytes, which include the folder that an import unpacks into.
const MAX_PATH_BYTES: usize = 4000;
/// Maximum memory for the files whose further hard links are yet to come.
const MAX_LINKED_BYTES: usize = 256 << 20;
/// The memory for one such file, besides its path.
const LINKED_FILE_BYTES: usize = 64;

/// A file, folder or link in a volume.
pub(super) struct Found<'a> {
    /// Its path in the volume, or `.` for the volume itself.
    pub(super) path: &'a Path,
    /// Open for reading if it is a regular file or a folder.
    pub(super) file: &'a File,
    pub(super) metadata: &'a Metadata,
    /// The path of an earlier hard link to the same file.
    pub(super) first_link: Option<PathBuf>,
}

/// Calls `visit` for a volume and all in it, for each folder right before its content.
pub(super) fn walk(
    volume: &Path,
    visit: impl FnMut(Found<'_>) -> io::Result<()>,
) -> io::Result<()> {
    let root = File::open(volume).map_err(at(volume))?;
    let metadata = root.metadata()?;
    let mut walk = Walk {
        visit,
        device: metadata.dev(),
        linked: HashMap::new(),
        linked_bytes: 0,
    };
    walk.add(Path::new("."), &root, &metadata)?;
    walk.enter(Path::new(""), &root, 0)
}

struct Walk<V> {
    visit: V,
    device: u64,
    /// The first path and the number of missing links of each file that has several, by its inode.
    linked: HashMap<u64, (PathBuf, u64)>,
    linked_bytes: usize,
}

impl<V: FnMut(Found<'_>) -> io::Result<()>> Walk<V> {
    fn enter(&mut self, above: &Path, folder: &File, depth: usize) -> io::Result<()> {
        for entry in Dir::read_from(folder)? {
            let entry = entry?;
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if name == "."
                || name == ".."
                || (depth == 0 && (name == STAGING_FOLDER || name == UNFINISHED_MARK))
            {
                continue;
            }
            let path = above.join(name);
            let (file, metadata) = match open(folder, entry.file_name()) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                opened => opened.map_err(at(&path))?,
            };
            if depth >= MAX_DEPTH || path.as_os_str().len() > MAX_PATH_BYTES {
                let reason =
                    format!("a path may have {MAX_DEPTH} parts and {MAX_PATH_BYTES} bytes");
                return Err(at(&path)(io::Error::other(reason)));
            }
            self.add(&path, &file, &metadata).map_err(at(&path))?;
            if metadata.is_dir() {
                self.enter(&path, &file, depth + 1)?;
            }
        }
        Ok(())
    }

    fn add(&mut self, path: &Path, file: &File, metadata: &Metadata) -> io::Result<()> {
        // On overlayfs, only folders have the device of their mount.
        if metadata.is_dir() && metadata.dev() != self.device {
            return Err(io::Error::other("another file system is mounted there"));
        }
        let first_link = self.first_link(path, metadata)?;
        (self.visit)(Found {
            path,
            file,
            metadata,
            first_link,
        })
    }

    /// Returns the path at which a file was seen before, or else remembers this one.
    fn first_link(&mut self, path: &Path, metadata: &Metadata) -> io::Result<Option<PathBuf>> {
        if metadata.is_dir() || metadata.nlink() < 2 {
            return Ok(None);
        }
        let cost = |path: &Path| path.as_os_str().len() + LINKED_FILE_BYTES;
        if let Some((first, missing)) = self.linked.remove(&metadata.ino()) {
            if missing > 1 {
                (self.linked).insert(metadata.ino(), (first.clone(), missing - 1));
            } else {
                self.linked_bytes -= cost(&first);
            }
            return Ok(Some(first));
        }
        self.linked_bytes += cost(path);
        if self.linked_bytes > MAX_LINKED_BYTES {
            return Err(io::Error::other("too many files have several hard links"));
        }
        (self.linked).insert(metadata.ino(), (path.to_owned(), metadata.nlink() - 1));
        Ok(None)
    }
}

/// Opens an entry of a folder: for reading if it is a regular file or a folder, and else only to describe it.
fn open(folder: &File, name: &CStr) -> io::Result<(File, Metadata)> {
    let open = |access: OFlags| {
        let flags = access | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let file = File::from(openat(folder, name, flags, Mode::empty())?);
        file.metadata().map(|metadata| (file, metadata))
    };
    match open(OFlags::PATH)? {
        (_, it) if it.is_file() || it.is_dir() => open(OFlags::RDONLY | OFlags::NONBLOCK),
        other => Ok(other),
    }
}
