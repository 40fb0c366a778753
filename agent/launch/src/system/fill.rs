//! Copies a folder of an image into a new volume. Follows no links on either side.

use std::ffi::{CStr, CString};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};

use rustix::fs::{
    AtFlags, Dir, FileType, Gid, Mode, OFlags, Stat, Timespec, Timestamps, Uid, chownat, fchmod,
    fchown, fstat, futimens, mkdirat, openat, readlinkat, statat, symlinkat, syncfs, unlinkat,
};
use rustix::io::Errno;

use super::Place;

/// A file that is in the volume until the copy is complete, so that the next launch repeats one that broke off.
const UNFINISHED: &CStr = c".mesos-unfinished-copy";

/// Copies the content of `image` into `volume`, unless that has files already.
pub(super) fn fill(image: &Place, volume: &Place) -> io::Result<()> {
    let (image, volume) = (open_folder(&image.0, c".")?, open_folder(&volume.0, c".")?);
    let is_unfinished = statat(&volume, UNFINISHED, AtFlags::SYMLINK_NOFOLLOW).is_ok();
    if !is_unfinished && names(&volume)?.next().is_some() {
        return Ok(());
    }
    if names(&image)?.next().is_some() {
        create_file(&volume, UNFINISHED)?;
        copy_content(&image, &volume)?;
        syncfs(&volume)?;
        unlinkat(&volume, UNFINISHED, AtFlags::empty())?;
    }
    let (mut top, present) = (fstat(&image)?, fstat(&volume)?);
    // A closed volume stays closed: no folder above it keeps the host's users out.
    if present.st_mode & Mode::RWXO.bits() == 0 {
        top.st_mode &= !Mode::RWXO.bits();
    }
    // The agent has given the volume to the task's user, who could not write to a folder of root.
    if top.st_uid == 0 {
        (top.st_uid, top.st_gid) = (present.st_uid, present.st_gid);
    }
    set_attributes(&volume, &top)
}

fn copy_content(from: &OwnedFd, to: &OwnedFd) -> io::Result<()> {
    for name in names(from)? {
        let name = name?;
        let found = statat(from, &name, AtFlags::SYMLINK_NOFOLLOW)?;
        match FileType::from_raw_mode(found.st_mode) {
            FileType::Directory => {
                match mkdirat(to, &name, Mode::RWXU) {
                    Ok(()) | Err(Errno::EXIST) => {}
                    Err(error) => return Err(error.into()),
                }
                let copy = open_folder(to, &name)?;
                copy_content(&open_folder(from, &name)?, &copy)?;
                set_attributes(&copy, &found)?;
            }
            FileType::RegularFile => {
                let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
                let mut original = File::from(openat(from, &name, flags, Mode::empty())?);
                let mut copy = create_file(to, &name)?;
                io::copy(&mut original, &mut copy)?;
                set_attributes(&copy, &found)?;
            }
            FileType::Symlink => {
                remove_leftover(to, &name)?;
                symlinkat(readlinkat(from, &name, Vec::new())?, to, &name)?;
                let (uid, gid) = owner(&found);
                chownat(to, &name, uid, gid, AtFlags::SYMLINK_NOFOLLOW)?;
            }
            // The host must not get the devices of an image. Pipes and sockets have no content.
            _ => {}
        }
    }
    Ok(())
}

fn open_folder(parent: &OwnedFd, name: &CStr) -> io::Result<OwnedFd> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(openat(parent, name, flags, Mode::empty())?)
}

fn names(folder: &OwnedFd) -> io::Result<impl Iterator<Item = rustix::io::Result<CString>>> {
    let names = Dir::read_from(folder)?.map(|entry| entry.map(|it| it.file_name().to_owned()));
    Ok(names.filter(|name| !matches!(name.as_ref().map(|it| it.to_bytes()), Ok(b"." | b".."))))
}

fn remove_leftover(folder: &OwnedFd, name: &CStr) -> io::Result<()> {
    match unlinkat(folder, name, AtFlags::empty()) {
        Ok(()) | Err(Errno::NOENT) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

fn create_file(folder: &OwnedFd, name: &CStr) -> io::Result<File> {
    remove_leftover(folder, name)?;
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    Ok(openat(folder, name, flags, Mode::RUSR)?.into())
}

fn owner(found: &Stat) -> (Option<Uid>, Option<Gid>) {
    let (uid, gid) = (Uid::from_raw(found.st_uid), Gid::from_raw(found.st_gid));
    (Some(uid), Some(gid))
}

/// Gives a copy the owner, mode and time of its original.
fn set_attributes(copy: &impl AsFd, original: &Stat) -> io::Result<()> {
    let (uid, gid) = owner(original);
    fchown(copy, uid, gid)?;
    let mut mode = Mode::from_raw_mode(original.st_mode);
    // Tasks without an image reach the volume, too, and a setuid program would make them root.
    if FileType::from_raw_mode(original.st_mode) != FileType::Directory {
        mode.remove(Mode::SUID | Mode::SGID);
    }
    fchmod(copy, mode)?;
    let time = Timespec {
        tv_sec: original.st_mtime,
        tv_nsec: 0,
    };
    let times = Timestamps {
        last_access: time,
        last_modification: time,
    };
    Ok(futimens(copy, &times)?)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

    use super::*;

    #[test]
    fn only_an_empty_or_unfinished_volume_is_filled_and_gets_no_setuid_program() {
        let [image, volume] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let (original, copy) = (image.path().join("a/b"), volume.path().join("a/b"));
        fs::create_dir(image.path().join("a")).unwrap();
        fs::write(&original, "image").unwrap();
        fs::set_permissions(&original, Permissions::from_mode(0o6755)).unwrap();
        let [from, to] = [&image, &volume].map(|it| Place(File::open(it).unwrap().into()));
        let filled = || {
            fill(&from, &to).unwrap();
            fs::read_to_string(&copy).unwrap()
        };
        assert_eq!(filled(), "image");
        assert_eq!(copy.metadata().unwrap().mode() & 0o7777, 0o755);
        fs::write(&copy, "data").unwrap();
        assert_eq!(filled(), "data");
        create_file(&to.0, UNFINISHED).unwrap();
        assert_eq!(filled(), "image");
        assert_eq!(volume.path().read_dir().unwrap().count(), 1);
    }
}
