//! Copies a folder of an image into a new volume. Follows no links on either side.
//!
//! The copy is made in a folder of its own, and moves into its place when it is complete. So after a power cut the next
//! launch discards or finishes it, whichever image that one has.

use std::ffi::{CStr, OsStr};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use rustix::fs::{
    AtFlags, FileType, Gid, Mode, OFlags, Stat, Timespec, Timestamps, Uid, chownat, fchmod, fchown,
    fstat, fsync, futimens, mkdirat, openat, readlinkat, renameat, statat, symlinkat, syncfs,
    unlinkat,
};
use rustix::io::Errno;

use super::Place;
use super::volume::{Writer, has_new_mode, is_empty, keep_closed, names, open_folder, path_of};

/// The folder in the volume with a copy that is incomplete.
const COPYING: &CStr = c".mesos-copying";
/// Its name from when it is complete until it is empty.
const COPIED: &CStr = c".mesos-copied";
/// The file with which earlier releases marked an incomplete copy in the volume itself.
const UNFINISHED: &CStr = c".mesos-unfinished-copy";

/// Copies the content of `image`, without the `skipped` paths, into `volume`, unless that has files already.
pub(super) fn fill(
    image: Option<&Place>,
    volume: &Place,
    writer: Writer<'_>,
    skipped: &[&Path],
) -> io::Result<()> {
    let volume = open_folder(&volume.0, c".")?;
    discard(&volume, COPYING)?;
    move_into_place(&volume)?;
    let Some(image) = image.map(|it| open_folder(&it.0, c".")).transpose()? else {
        return Ok(());
    };
    if has(&volume, UNFINISHED) {
        copy_content(&image, &volume, skipped)?;
        copy_top(&image, &volume)?;
        syncfs(&volume)?;
        return remove_leftover(&volume, UNFINISHED);
    }
    if !is_empty(&volume)? {
        return Ok(());
    }
    if is_empty(&image)? {
        return adopt(&image, &volume, writer);
    }
    mkdirat(&volume, COPYING, Mode::RWXU)?;
    copy_content(&image, &open_folder(&volume, COPYING)?, skipped)?;
    copy_top(&image, &volume)?;
    syncfs(&volume)?;
    renameat(&volume, COPYING, &volume, COPIED)?;
    fsync(&volume)?;
    move_into_place(&volume)
}

fn has(folder: &OwnedFd, name: &CStr) -> bool {
    statat(folder, name, AtFlags::SYMLINK_NOFOLLOW).is_ok()
}

fn discard(volume: &OwnedFd, name: &CStr) -> io::Result<()> {
    if open_folder(volume, name).is_err() {
        return Ok(());
    }
    fs::remove_dir_all(path_of(volume).join(OsStr::from_bytes(name.to_bytes())))
}

/// Moves the entries of a complete copy into the volume. Replaces nothing that a running container has written.
fn move_into_place(volume: &OwnedFd) -> io::Result<()> {
    let Ok(copy) = open_folder(volume, COPIED) else {
        return Ok(());
    };
    for name in names(&copy)? {
        let name = name?;
        if !has(volume, &name) {
            renameat(&copy, &name, volume, &name)?;
        }
    }
    discard(volume, COPIED)?;
    Ok(fsync(volume)?)
}

/// Gives a volume the owner and mode of the image's folder.
fn copy_top(image: &OwnedFd, volume: &OwnedFd) -> io::Result<()> {
    let (mut top, present) = (fstat(image)?, fstat(volume)?);
    top.st_mode = keep_closed(&present, top.st_mode);
    // The agent has given the volume to the task's user, who could not write to a folder of root.
    if top.st_uid == 0 {
        (top.st_uid, top.st_gid) = (present.st_uid, present.st_gid);
    }
    set_attributes(volume, &top)
}

/// Gives an empty volume the owner and mode of the image's empty folder. Runs at every launch, so it keeps a mode that a
/// container has set. Only the image's own user takes the volume from another one, since it could not write there
/// otherwise.
fn adopt(image: &OwnedFd, volume: &OwnedFd, writer: Writer<'_>) -> io::Result<()> {
    let (top, present) = (fstat(image)?, fstat(volume)?);
    let may_take = present.st_uid == 0 || writer.user.is_none_or(|it| it.0 == top.st_uid);
    if may_take && top.st_uid != 0 {
        let (uid, gid) = owner(&top);
        fchown(volume, uid, gid)?;
    }
    if has_new_mode(&present) {
        fchmod(
            volume,
            Mode::from_raw_mode(keep_closed(&present, top.st_mode)),
        )?;
    }
    Ok(())
}

fn copy_content(from: &OwnedFd, to: &OwnedFd, skipped: &[&Path]) -> io::Result<()> {
    for name in names(from)? {
        let name = name?;
        let below = skipped
            .iter()
            .flat_map(|it| it.strip_prefix(OsStr::from_bytes(name.as_bytes())));
        let skipped: Vec<_> = below.collect();
        if skipped.contains(&Path::new("")) {
            continue;
        }
        let found = statat(from, &name, AtFlags::SYMLINK_NOFOLLOW)?;
        match FileType::from_raw_mode(found.st_mode) {
            FileType::Directory => {
                match mkdirat(to, &name, Mode::RWXU) {
                    Ok(()) | Err(Errno::EXIST) => {}
                    Err(error) => return Err(error.into()),
                }
                let copy = open_folder(to, &name)?;
                copy_content(&open_folder(from, &name)?, &copy, &skipped)?;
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
    use std::fs::Permissions;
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
            fill(Some(&from), &to, Writer::default(), &[]).unwrap();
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

    #[test]
    fn any_launch_discards_half_a_copy_and_finishes_a_whole_one() {
        for (folder, expected) in [
            (".mesos-copying", &["own"][..]),
            (".mesos-copied", &["a", "own"]),
        ] {
            let volume = tempfile::tempdir().unwrap();
            let path = |name: &str| volume.path().join(name);
            fs::create_dir(path(folder)).unwrap();
            for name in ["a", "own"] {
                fs::write(path(folder).join(name), "image").unwrap();
            }
            fs::write(path("own"), "data").unwrap();
            let place = Place(File::open(&volume).unwrap().into());
            fill(None, &place, Writer::default(), &[]).unwrap();
            assert_eq!(volume.path().read_dir().unwrap().count(), expected.len());
            assert!(expected.iter().all(|it| path(it).is_file()));
            assert_eq!(fs::read_to_string(path("own")).unwrap(), "data");
        }
    }

    #[test]
    fn the_mode_that_a_container_has_given_an_empty_volume_stays() {
        let [image, volume] = [0o1777, 0o755].map(|mode| {
            let folder = tempfile::tempdir().unwrap();
            fs::set_permissions(&folder, Permissions::from_mode(mode)).unwrap();
            folder
        });
        let [image, volume] = [&image, &volume].map(|it| Place(File::open(it).unwrap().into()));
        let filled = || {
            fill(Some(&image), &volume, Writer::default(), &[]).unwrap();
            fstat(&volume.0).unwrap().st_mode & 0o7777
        };
        assert_eq!(filled(), 0o1777);
        fchmod(&volume.0, Mode::RWXU).unwrap();
        assert_eq!(filled(), 0o700);
    }
}
