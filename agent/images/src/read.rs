//! Reading of an image's file without mounting the image.

use std::ffi::{OsStr, OsString};
use std::fs::{self, FileType};
use std::io;
use std::path::{Path, PathBuf};

use crate::{Lease, whiteouts};

/// Maximum number of symbolic links in a path, as in Linux.
const MAX_LINKS: usize = 40;

impl Lease {
    /// Reads a file as a container would see it. Links stay inside the image. Returns `None` if there is no such file.
    /// Blocks.
    ///
    /// # Errors
    ///
    /// Fails if it is larger than `max_bytes`, or is no regular file.
    pub fn read(&self, path: &Path, max_bytes: u64) -> io::Result<Option<Vec<u8>>> {
        let Some(file) = self.find(path)? else {
            return Ok(None);
        };
        if file.metadata()?.len() > max_bytes {
            let reason = format!("it is larger than {max_bytes} bytes");
            return Err(io::Error::other(reason));
        }
        fs::read(file).map(Some)
    }

    /// Returns the file in a layer to which a path leads, by the same rules as [`read`](Self::read). Blocks.
    ///
    /// # Errors
    ///
    /// Fails if it is no regular file.
    pub fn find(&self, path: &Path) -> io::Result<Option<PathBuf>> {
        let root: Vec<_> = self.folders().into_iter().rev().collect();
        // For each folder on the way, the folders of the layers that make it up.
        let mut way: Vec<Vec<PathBuf>> = Vec::new();
        let (mut rest, mut links): (Vec<_>, _) = (names(path).collect(), 0);
        while let Some(name) = rest.pop() {
            match name.as_encoded_bytes() {
                b"/" => way.clear(),
                b"." => {}
                b".." => drop(way.pop()),
                _ => match look_up(way.last().unwrap_or(&root), &name)? {
                    None => return Ok(None),
                    Some(Found::Folder(folders)) => way.push(folders),
                    Some(Found::Other(link, kind)) if kind.is_symlink() && links < MAX_LINKS => {
                        links += 1;
                        rest.extend(names(&fs::read_link(link)?));
                    }
                    Some(Found::Other(file, kind)) if kind.is_file() && rest.is_empty() => {
                        return Ok(Some(file));
                    }
                    Some(Found::Other(..)) => break,
                },
            }
        }
        Err(io::Error::other("it is no regular file"))
    }
}

enum Found {
    /// The folders that make up a folder, highest first.
    Folder(Vec<PathBuf>),
    Other(PathBuf, FileType),
}

/// Returns the names in a path, last first.
fn names(path: &Path) -> impl Iterator<Item = OsString> {
    path.iter().rev().map(OsStr::to_owned)
}

/// Finds a name in the folders that make up a folder, highest first.
fn look_up(folders: &[PathBuf], name: &OsStr) -> io::Result<Option<Found>> {
    let mut whiteout = OsString::from(whiteouts::PREFIX);
    whiteout.push(name);
    let mut found = Vec::new();
    for folder in folders {
        let path = folder.join(name);
        let mut hides_lower = folder.join(&whiteout).symlink_metadata().is_ok();
        match path.symlink_metadata() {
            Ok(it) if it.is_dir() => {
                hides_lower |= whiteouts::is_opaque(&path);
                found.push(path);
            }
            Ok(it) if whiteouts::is_whiteout(&it) || !found.is_empty() => break,
            Ok(it) => return Ok(Some(Found::Other(path, it.file_type()))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        if hides_lower {
            break;
        }
    }
    Ok((!found.is_empty()).then_some(Found::Folder(found)))
}
