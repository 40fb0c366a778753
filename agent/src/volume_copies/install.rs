//! Puts the files that the fetcher has staged in the place of a volume's own. All functions block.

use std::fs::{self, File, FileTimes, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::Path;

use agent_core::{Config, reserve_bytes};
use containerizer::remove_tree;
use extensions::transfers::{STAGED_ROOT, STAGING_FOLDER, UNFINISHED_MARK};
use rustix::fs::{
    Dir, Mode, OFlags, XattrFlags, fgetxattr, flistxattr, fsetxattr, openat, renameat, stat,
    statvfs,
};
use rustix::process::geteuid;

/// Space that an import leaves free on a disk, besides the agent's reserve. The disk may also hold the state of daemons.
const SPARE_BYTES: u64 = 256 << 20;
/// Maximum size of an extended attribute, and of the list of their names, in Linux.
const MAX_ATTRIBUTE_BYTES: usize = 64 << 10;

/// Returns the space that an import may take from a volume's disk.
pub(super) fn free_bytes(volume: &Path, config: &Config) -> io::Result<u64> {
    let disk = statvfs(volume)?;
    let [total, free] = [disk.f_blocks, disk.f_bavail].map(|it| it.saturating_mul(disk.f_frsize));
    let mut spare = SPARE_BYTES;
    if stat(volume)?.st_dev == stat(&config.work_dir)?.st_dev {
        spare += reserve_bytes(config.disk_reserve_bytes, total);
    }
    Ok(free.saturating_sub(spare))
}

/// Returns the free inodes of a volume's disk. A file system without a limit reports none at all.
pub(super) fn free_inodes(volume: &Path) -> io::Result<Option<u64>> {
    let disk = statvfs(volume)?;
    Ok((disk.f_files > 0).then_some(disk.f_favail))
}

/// Returns whether a volume has files. The empty `lost+found` of a new disk doesn't count.
pub(super) fn has_data(volume: &Path) -> io::Result<bool> {
    for entry in fs::read_dir(volume)? {
        let entry = entry?;
        let is_empty = || fs::read_dir(entry.path()).is_ok_and(|mut it| it.next().is_none());
        if !(is_of_import(&entry) || (entry.file_name() == "lost+found" && is_empty())) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn is_of_import(entry: &fs::DirEntry) -> bool {
    entry.file_name() == STAGING_FOLDER || entry.file_name() == UNFINISHED_MARK
}

pub(super) fn remove_staging(volume: &Path) -> io::Result<()> {
    remove_tree(&volume.join(STAGING_FOLDER)).map_err(io::Error::other)
}

pub(super) fn is_marked(volume: &Path) -> io::Result<bool> {
    fs::exists(volume.join(UNFINISHED_MARK))
}

/// Keeps tasks away from a volume, also after a power cut.
pub(super) fn mark(volume: &Path) -> io::Result<()> {
    match fs::create_dir(volume.join(UNFINISHED_MARK)) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => File::open(volume)?.sync_all(),
    }
}

pub(super) fn unmark(volume: &Path) -> io::Result<()> {
    remove_tree(&volume.join(UNFINISHED_MARK)).map_err(io::Error::other)?;
    File::open(volume)?.sync_all()
}

/// Replaces the files of a marked volume by the staged ones, and removes the mark.
pub(super) fn exchange(path: &Path) -> io::Result<()> {
    let volume = File::open(path)?;
    // The volume's owner could put a link in the place of the staging folder.
    let staged = open_folder(&open_folder(&volume, STAGING_FOLDER)?, STAGED_ROOT)?;
    let wanted = staged.metadata()?;
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if !is_of_import(&entry) {
            remove_tree(&entry.path()).map_err(io::Error::other)?;
        }
    }
    for entry in Dir::read_from(&staged)? {
        let entry = entry?;
        let name = entry.file_name();
        if name != c"." && name != c".." {
            renameat(&staged, name, &volume, name)?;
        }
    }
    if geteuid().is_root() {
        fchown(&volume, Some(wanted.uid()), Some(wanted.gid()))?;
    }
    // In an open folder, only the volume's own mode keeps the machine's other users out.
    let is_open = |it: fs::Metadata| it.mode() & 0o001 != 0;
    let must_stay_closed = is_open(path.join("..").metadata()?) && !is_open(volume.metadata()?);
    let mask = if must_stay_closed { 0o7770 } else { 0o7777 };
    copy_attributes(&staged, &volume)?;
    volume.set_permissions(Permissions::from_mode(wanted.mode() & mask))?;
    volume.sync_all()?;
    remove_staging(path)?;
    unmark(path)?;
    volume.set_times(FileTimes::new().set_modified(wanted.modified()?))
}

/// Copies a folder's ACLs and user attributes. Its security label stays as it is.
fn copy_attributes(from: &File, to: &File) -> io::Result<()> {
    let (mut names, mut value) = (vec![0; MAX_ATTRIBUTE_BYTES], vec![0; MAX_ATTRIBUTE_BYTES]);
    let length = flistxattr(from, &mut names[..]).unwrap_or(0);
    names.truncate(length);
    for name in names.split(|byte| *byte == 0) {
        if name.starts_with(b"user.") || name.starts_with(b"system.posix_acl_") {
            let length = fgetxattr(from, name, &mut value[..])?;
            fsetxattr(
                to,
                name,
                value.get(..length).unwrap_or_default(),
                XattrFlags::empty(),
            )?;
        }
    }
    Ok(())
}

fn open_folder(above: &File, name: &str) -> io::Result<File> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(openat(above, name, flags, Mode::empty())?.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exchange_replaces_all_data_and_keeps_a_closed_volume_closed() {
        let work = tempfile::tempdir().unwrap();
        let volume = &work.path().join("volume");
        let staged = volume.join(STAGING_FOLDER).join(STAGED_ROOT);
        fs::create_dir_all(staged.join("db")).unwrap();
        fs::create_dir(volume.join("lost+found")).unwrap();
        for (folder, mode) in [(work.path(), 0o755), (volume, 0o750), (&staged, 0o777)] {
            fs::set_permissions(folder, Permissions::from_mode(mode)).unwrap();
        }
        mark(volume).and_then(|()| mark(volume)).unwrap();
        assert!(is_marked(volume).unwrap());
        assert!(!has_data(volume).unwrap());
        fs::write(volume.join("db"), "old").unwrap();
        assert!(has_data(volume).unwrap());

        exchange(volume).unwrap();
        assert!(volume.join("db").is_dir());
        assert_eq!(volume.read_dir().unwrap().count(), 1);
        assert_eq!(volume.metadata().unwrap().mode() & 0o777, 0o770);
    }
}
