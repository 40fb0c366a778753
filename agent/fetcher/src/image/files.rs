//! Creation of files with all their properties, for layers and for copies of them.
//!
//! Only the last name in these functions' paths may be a link, and none of them follows it.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, lchown};
use std::path::{Component, Path, PathBuf};

use archives::entry::{Entry, Kind, is_portable, set_time};
use rustix::fs::{Mode, XattrFlags};
use rustix::io::Errno;

use super::Reporter;

/// Mode of the root, and of folders for which an archive has no entry.
const FOLDER_MODE: u32 = 0o755;

/// The numbers of things that this machine has refused to create. Docker goes on without them, too.
#[derive(Default)]
pub(super) struct Losses {
    attributes: usize,
    pub(super) devices: usize,
}

impl Losses {
    pub(super) fn report(&self, subject: &str, reporter: &Reporter) {
        let counts = [
            (self.attributes, "extended attributes"),
            (self.devices, "device files"),
        ];
        for (count, things) in counts.into_iter().filter(|(count, _)| *count > 0) {
            reporter.warn(&format!(
                "{subject} lacks {count} {things}, which its file system refuses"
            ));
        }
    }
}

/// Gives a path that [`archives::entry::create`] has made the owner, mode, extended attributes and time of its entry.
pub(super) fn describe(path: &Path, entry: &Entry, lost: &mut Losses) -> io::Result<()> {
    let (privileges, is_root) = (&entry.privileges, rustix::process::geteuid().is_root());
    // First, because it clears setuid bits and capabilities.
    if is_root {
        lchown(path, Some(privileges.user), Some(privileges.group))?;
    }
    if !matches!(entry.kind, Kind::Symlink(_)) {
        // Other users than root can't fill or remove a folder that is closed to them.
        let own = if is_root { 0 } else { Mode::RWXU.bits() };
        fs::set_permissions(path, Permissions::from_mode(entry.mode & 0o7777 | own))?;
    }
    let attributes = privileges.attributes.iter();
    for (name, value) in attributes.filter(|(name, _)| is_portable(name)) {
        match rustix::fs::lsetxattr(path, name.as_os_str(), value, XattrFlags::empty()) {
            Err(Errno::NOTSUP | Errno::PERM) => lost.attributes += 1,
            result => result?,
        }
    }
    entry.modified.map_or(Ok(()), |time| set_time(path, time))
}

/// Creates a folder that has no entry of its own.
pub(super) fn create_plain_folder(path: &Path) -> io::Result<()> {
    fs::create_dir_all(path)?;
    fs::set_permissions(path, Permissions::from_mode(FOLDER_MODE))
}

/// Returns the properties of the file at a path, if there is one.
pub(super) fn find(path: &Path) -> io::Result<Option<fs::Metadata>> {
    match path.symlink_metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        found => found.map(Some),
    }
}

/// Removes the file or tree at a path, if there is one.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    match find(path)? {
        Some(found) if found.is_dir() => fs::remove_dir_all(path),
        Some(_) => fs::remove_file(path),
        None => Ok(()),
    }
}

/// Returns a path in an archive without `.`, `..` and a leading slash.
pub(super) fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for part in path.components() {
        match part {
            Component::Normal(name) => normal.push(name),
            Component::ParentDir => drop(normal.pop()),
            _ => {}
        }
    }
    normal
}
