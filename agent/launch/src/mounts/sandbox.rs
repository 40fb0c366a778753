//! Paths in a sandbox. The task's user can put links there at any time, so none is followed.

use std::ffi::OsStr;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Component, Path};

use nix::unistd::{Gid, Uid, getgroups, setfsgid, setfsuid, setgroups};
use rustix::fs::{FileType, Mode, OFlags, fstat, mkdirat, mknodat, openat};
use rustix::io::Errno;

use super::Place;

const FOLDER_MODE: Mode = Mode::from_raw_mode(0o755);
const FILE_MODE: Mode = Mode::from_raw_mode(0o644);

/// The way to handle a path that doesn't exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Missing {
    Fail,
    CreateFolder,
    CreateFile,
}

/// Opens a relative path in a sandbox with the rights of the sandbox's owner, who also owns what is created.
pub(super) fn open(sandbox: &Path, path: &Path, missing: Missing) -> io::Result<Place> {
    let sandbox = walk(Place::open(Path::new("/"))?.0, sandbox, Missing::Fail)?;
    let (owner, groups) = (fstat(&sandbox)?, getgroups()?);
    setgroups(&[])?;
    let gid = setfsgid(Gid::from_raw(owner.st_gid));
    let uid = setfsuid(Uid::from_raw(owner.st_uid));
    let opened = walk(sandbox, path, missing);
    setfsuid(uid);
    setfsgid(gid);
    setgroups(&groups)?;
    opened.map(Place)
}

/// Opens one name of a path after the other.
fn walk(mut folder: OwnedFd, path: &Path, missing: Missing) -> io::Result<OwnedFd> {
    let mut parts = path.components().peekable();
    while let Some(part) = parts.next() {
        let missing = match missing {
            Missing::CreateFile if parts.peek().is_some() => Missing::CreateFolder,
            missing => missing,
        };
        match part {
            Component::Normal(name) => folder = open_entry(&folder, name, missing)?,
            Component::ParentDir => return Err(io::Error::other("the path contains '..'")),
            _ => {}
        }
    }
    Ok(folder)
}

fn open_entry(folder: &OwnedFd, name: &OsStr, missing: Missing) -> io::Result<OwnedFd> {
    let created = match missing {
        Missing::Fail => Ok(()),
        Missing::CreateFolder => mkdirat(folder, name, FOLDER_MODE),
        Missing::CreateFile => mknodat(folder, name, FileType::RegularFile, FILE_MODE, 0),
    };
    if created != Err(Errno::EXIST) {
        created?;
    }
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let entry = openat(folder, name, flags, Mode::empty())?;
    if FileType::from_raw_mode(fstat(&entry)?.st_mode) == FileType::Symlink {
        return Err(io::Error::other(format!(
            "'{}' is a symbolic link",
            name.display()
        )));
    }
    Ok(entry)
}
