//! The entries of archives of any format.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Dev, FileType, Mode, Timespec, Timestamps};

use crate::budget::Budget;

/// An entry of an archive.
#[derive(Clone)]
pub struct Entry {
    /// Its path as the archive has it, which may lead anywhere.
    pub path: PathBuf,
    /// Its type.
    pub kind: Kind,
    /// Its permissions, with the setuid, setgid and sticky bits.
    pub mode: u32,
    /// The time of its latest change, if the archive has one.
    pub modified: Option<Timespec>,
    /// Its owner and attributes.
    pub privileges: Privileges,
}

/// The type of an entry.
#[derive(Clone)]
pub enum Kind {
    /// A regular file.
    File,
    /// A directory.
    Folder,
    /// A symbolic link, with its target.
    Symlink(PathBuf),
    /// A further name of the entry with this path.
    HardLink(PathBuf),
    /// A named pipe.
    Pipe,
    /// A character or block device, with its number.
    Device(FileType, Dev),
}

/// The properties that files keep in the layers of images, but not in a sandbox.
#[derive(Clone, Default)]
pub struct Privileges {
    /// The UID of the owner.
    pub user: u32,
    /// The GID of its group.
    pub group: u32,
    /// The names and values of the extended attributes.
    pub attributes: Vec<(OsString, Vec<u8>)>,
}

/// The reader of tar archives to follow where readers differ.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// GNU tar, by which Apache Mesos fills sandboxes.
    Gnu,
    /// Go's library, by which Docker unpacks layers.
    Go,
}

/// The destination of an archive's entries: a sandbox, a layer or a volume.
pub trait Sink {
    /// The reader whose results the destination expects.
    const DIALECT: Dialect;

    /// Returns the limits for the rest of the archive.
    fn budget(&mut self) -> &mut Budget;

    /// Creates an entry. If it is a file, `fill` writes its content.
    fn add(
        &mut self,
        entry: &Entry,
        fill: impl FnOnce(&mut File, &mut Budget) -> io::Result<()>,
    ) -> io::Result<()>;
}

/// Creates an entry at a path where there is nothing. Returns it if it is a file. A hard link's target must be a real
/// path.
pub fn create(path: &Path, kind: &Kind) -> io::Result<Option<File>> {
    let node = |kind, device| rustix::fs::mknodat(CWD, path, kind, Mode::empty(), device);
    match kind {
        Kind::File => return File::create_new(path).map(Some),
        Kind::Folder => fs::create_dir(path)?,
        Kind::Symlink(target) => symlink(target, path)?,
        Kind::HardLink(target) => fs::hard_link(target, path)?,
        Kind::Pipe => node(FileType::Fifo, 0)?,
        Kind::Device(kind, device) => node(*kind, *device)?,
    }
    Ok(None)
}

/// Returns whether an extended attribute belongs to the image. The others would instruct this machine's overlayfs, or
/// are labels of the machine that built the image.
pub fn is_portable(name: &OsStr) -> bool {
    !name.as_bytes().starts_with(b"trusted.") && name != "security.selinux"
}

/// Sets the times of a path, without following a link.
pub fn set_time(path: &Path, time: Timespec) -> io::Result<()> {
    let times = Timestamps {
        last_access: time,
        last_modification: time,
    };
    rustix::fs::utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)?;
    Ok(())
}
