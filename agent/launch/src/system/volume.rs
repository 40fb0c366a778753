//! The rules that all changes to a persistent volume share: who makes them, and who owns the result.
//!
//! Running containers may change the volume at the same time, and put links anywhere in it. So every entry is reached
//! from an open folder, one name at a time.

use std::ffi::{CStr, CString};
use std::io;
use std::os::fd::{AsFd, AsRawFd as _, OwnedFd};
use std::path::{Path, PathBuf};

use nix::fcntl::{FcntlArg, fcntl};
use rustix::fs::{AtFlags, Dir, Gid, Mode, OFlags, Stat, Uid, chownat, open, openat, stat};
use rustix::io::Errno;

use super::{Place, as_user};
use crate::info::Credentials;
use crate::path_walk::{self, Missing};

/// The IDs of a user and a group.
pub(super) type Owner = (u32, u32);

/// The modes with which the agent creates a volume.
const NEW_MODES: [u32; 2] = [0o755, 0o750];

/// The file in which each volume has a byte as its lock, so that a destroyed volume leaves nothing behind. Only root can
/// open it. A container could hold a lock on the volume itself, as some databases do.
const LOCKS: &str = "/run/mesos-volumes.lock";

/// The container for which a volume is changed.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Writer<'a> {
    /// Its user, if that is not root and needs to write to the volume.
    pub(crate) user: Option<Owner>,
    /// The user whose rights bound the changes. `None` if the task could be root in its image anyway.
    pub(crate) limited_to: Option<&'a Credentials>,
}

impl Writer<'_> {
    /// Does some work with no more rights on files than the task has.
    pub(super) fn act<T>(self, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        match self.limited_to {
            Some(user) => as_user(user.uid, user.gid, work),
            None => work(),
        }
    }
}

/// Waits until no other launch prepares the volume at this path, and keeps them out until the result is dropped. Calls
/// `report` with a line for a log if it has to wait.
///
/// # Errors
///
/// Fails if the volume is missing, or the caller is not root.
pub fn lock_volume(volume: &Path, report: impl FnOnce(&str)) -> io::Result<OwnedFd> {
    lock_in(Path::new(LOCKS), volume, report)
}

fn lock_in(locks: &Path, volume: &Path, report: impl FnOnce(&str)) -> io::Result<OwnedFd> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = open(locks, flags, Mode::RUSR | Mode::WUSR)
        .map_err(|error| io::Error::other(format!("'{}': {error}", locks.display())))?;
    let found = stat(volume)?;
    // Two volumes with the same byte would only wait for each other.
    let byte = libc::flock {
        l_type: libc::F_WRLCK as libc::c_short,
        l_whence: libc::SEEK_SET as libc::c_short,
        l_start: ((found.st_ino ^ found.st_dev.rotate_left(32)) & (u64::MAX >> 2)).cast_signed(),
        l_len: 1,
        l_pid: 0,
    };
    if fcntl(&file, FcntlArg::F_OFD_SETLK(&byte)).is_err() {
        let volume = volume.display();
        report(&format!(
            "Waiting for another task, which is filling the volume {volume}"
        ));
        fcntl(&file, FcntlArg::F_OFD_SETLKW(&byte))?;
    }
    Ok(file)
}

/// Opens a file or folder in a volume. Creates a missing one as a folder of the writer.
pub(super) fn open_subpath(volume: &Place, path: &Path, writer: Writer<'_>) -> io::Result<Place> {
    let open = |missing| path_walk::open(volume.0.as_fd(), path, missing);
    let opened = writer.act(|| match open(Missing::Fail) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let created = open(Missing::CreateFolder)?;
            writer.user.map_or(Ok(()), |user| give(&created, user))?;
            Ok(created)
        }
        opened => opened,
    });
    opened.map(Place)
}

/// Changes the owner of an open entry, if the present rights allow that.
pub(super) fn give(entry: impl AsFd, (uid, gid): Owner) -> io::Result<()> {
    let (uid, gid) = (Some(Uid::from_raw(uid)), Some(Gid::from_raw(gid)));
    match chownat(entry, c"", uid, gid, AtFlags::EMPTY_PATH) {
        Ok(()) | Err(Errno::PERM) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Returns whether a folder still has the mode with which it was created.
pub(super) fn has_new_mode(folder: &Stat) -> bool {
    NEW_MODES.contains(&Mode::from_raw_mode(folder.st_mode).bits())
}

/// Returns the mode that a volume's folder gets for the `wanted` one. A closed volume stays closed, since no folder
/// above it keeps the host's users out.
pub(super) fn keep_closed(folder: &Stat, wanted: u32) -> u32 {
    let others = Mode::RWXO.bits();
    if folder.st_mode & others == 0 {
        wanted & !others
    } else {
        wanted
    }
}

/// Opens a folder for reading, unless it is a link.
pub(super) fn open_folder(parent: impl AsFd, name: &CStr) -> io::Result<OwnedFd> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(openat(parent, name, flags, Mode::empty())?)
}

/// Iterates over the names in a folder.
pub(super) fn names(
    folder: &OwnedFd,
) -> io::Result<impl Iterator<Item = rustix::io::Result<CString>> + use<>> {
    let entries = Dir::new(open_folder(folder, c".")?)?;
    let names = entries.map(|entry| entry.map(|it| it.file_name().to_owned()));
    Ok(names.filter(|name| !matches!(name.as_ref().map(|it| it.to_bytes()), Ok(b"." | b".."))))
}

pub(super) fn is_empty(folder: &OwnedFd) -> io::Result<bool> {
    Ok(names(folder)?.next().is_none())
}

/// Returns a path that leads to an open entry, wherever it is moved. No volume hides `/proc` yet.
pub(super) fn path_of(entry: &OwnedFd) -> PathBuf {
    format!("/proc/self/fd/{}", entry.as_raw_fd()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_launch_on_the_same_volume_waits_and_says_so() {
        let [run, first, second] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let locks = run.path().join("locks");
        let is_free = |line: &str| panic!("{line}");
        let held = lock_in(&locks, first.path(), is_free).unwrap();
        let _other = lock_in(&locks, second.path(), is_free).unwrap();
        let mut log = String::new();
        let release = |line: &str| {
            log.push_str(line);
            drop(held);
        };
        lock_in(&locks, first.path(), release).unwrap();
        assert!(log.starts_with("Waiting for another task"), "{log}");
        assert_eq!(stat(&locks).unwrap().st_mode & 0o077, 0);
    }
}
