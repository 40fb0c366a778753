//! The entries of archives of any format.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::PathBuf;

use rustix::fs::{Dev, FileType, Timespec};

use crate::budget::Budget;

/// An entry of an archive.
#[derive(Clone)]
pub(crate) struct Entry {
    pub(crate) path: PathBuf,
    pub(crate) kind: Kind,
    pub(crate) mode: u32,
    pub(crate) modified: Option<Timespec>,
    pub(crate) privileges: Privileges,
}

/// The type of an entry. Links have their target.
#[derive(Clone)]
pub(crate) enum Kind {
    File,
    Folder,
    Symlink(PathBuf),
    HardLink(PathBuf),
    Pipe,
    Device(FileType, Dev),
}

/// The properties that files keep in the layers of images, but not in a sandbox.
#[derive(Clone, Default)]
pub(crate) struct Privileges {
    pub(crate) user: u32,
    pub(crate) group: u32,
    /// The names and values of the extended attributes.
    pub(crate) attributes: Vec<(OsString, Vec<u8>)>,
}

/// The reader of tar archives to follow where readers differ.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// GNU tar, by which Apache Mesos fills sandboxes.
    Gnu,
    /// Go's library, by which Docker unpacks layers.
    Go,
}

/// The destination of an archive's entries: a sandbox, a layer or a volume.
pub(crate) trait Sink {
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
