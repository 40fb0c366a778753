//! Rotation of `stdout` and `stderr` in sandboxes.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::fd::OwnedFd;

use rustix::fs::{
    AtFlags, Dir, FileType, Mode, OFlags, fchmod, fchown, fstat, ftruncate, openat, unlinkat,
};
use rustix::io::Errno;
use rustix::process::{Gid, Uid};

/// The files, with the names of their previous parts.
const LOGS: [(&str, &str); 2] = [("stdout", "stdout.1"), ("stderr", "stderr.1")];

/// Subfolder of a sandbox with one folder for each task of a group.
const TASKS: &str = "tasks";

/// Size of a block in the metadata of files.
const BLOCK_BYTES: u64 = 512;

/// Moves the content of logs that have more than `max_bytes` to their previous part, which is replaced.
/// Containers keep their logs open for appending, so these are copied and emptied instead of renamed.
///
/// # Errors
///
/// Returns the first error, after trying all logs.
pub(crate) fn rotate(sandbox: &OwnedFd, max_bytes: u64) -> io::Result<()> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let owner = fstat(sandbox)?.st_uid;
    let mut result = rotate_folder(sandbox, owner, max_bytes);
    let Ok(tasks) = openat(sandbox, TASKS, flags, Mode::empty()) else {
        return result;
    };
    for entry in Dir::read_from(&tasks)?.map_while(Result::ok) {
        let name = entry.file_name();
        if !matches!(name.to_bytes(), b"." | b"..")
            && let Ok(task) = openat(&tasks, name, flags, Mode::empty())
        {
            result = result.and(rotate_folder(&task, owner, max_bytes));
        }
    }
    result
}

fn rotate_folder(folder: &OwnedFd, owner: u32, max_bytes: u64) -> io::Result<()> {
    let results = LOGS.map(
        |(name, previous)| match open_log(folder, name, owner, max_bytes)? {
            Some(log) => rotate_log(folder, &log, previous, max_bytes),
            None => Ok(()),
        },
    );
    results.into_iter().collect()
}

/// Opens a log if it is too large. The sandbox's user can replace it by a link to the file of another user,
/// which must not be changed.
fn open_log(sandbox: &OwnedFd, name: &str, owner: u32, max_bytes: u64) -> io::Result<Option<File>> {
    let flags = OFlags::RDWR | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let log = match openat(sandbox, name, flags, Mode::empty()) {
        Ok(log) => log,
        Err(Errno::NOENT | Errno::LOOP) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let stat = fstat(&log)?;
    let is_own = FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile
        && stat.st_nlink == 1
        && stat.st_uid == owner;
    let size = u64::try_from(stat.st_size).unwrap_or(0);
    // Holes don't count: they cost the task nothing, but their copy would fill the disk.
    let allocated = u64::try_from(stat.st_blocks).unwrap_or(0) * BLOCK_BYTES;
    Ok((is_own && size.min(allocated) > max_bytes).then(|| log.into()))
}

/// Empties a log, even if its end can't be kept: it may be the log that has filled the disk.
fn rotate_log(sandbox: &OwnedFd, log: &File, previous: &str, max_bytes: u64) -> io::Result<()> {
    let copied = copy_end(sandbox, log, previous, max_bytes);
    // Lines that were written since the copy are lost.
    ftruncate(log, 0)?;
    copied
}

/// Copies the end of a log, up to twice `max_bytes`.
fn copy_end(sandbox: &OwnedFd, mut log: &File, previous: &str, max_bytes: u64) -> io::Result<()> {
    match unlinkat(sandbox, previous, AtFlags::empty()) {
        Ok(()) | Err(Errno::NOENT) => {}
        Err(error) => return Err(error.into()),
    }
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    let mut copy = File::from(openat(sandbox, previous, flags, Mode::RUSR | Mode::WUSR)?);
    let stat = fstat(log)?;
    fchown(
        &copy,
        Some(Uid::from_raw(stat.st_uid)),
        Some(Gid::from_raw(stat.st_gid)),
    )?;
    fchmod(&copy, Mode::from_raw_mode(stat.st_mode))?;
    let size = u64::try_from(stat.st_size).unwrap_or(0);
    let kept = size.min(max_bytes.saturating_mul(2));
    log.seek(SeekFrom::Start(size - kept))?;
    // Also takes what is written meanwhile, but a task may write faster than this copies.
    io::copy(&mut log.take(kept.saturating_add(max_bytes)), &mut copy).map(drop)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write as _;

    use super::*;

    #[test]
    fn a_large_log_becomes_the_previous_part_and_is_continued() {
        let sandbox = tempfile::tempdir().unwrap();
        let path = |name: &str| sandbox.path().join(name);
        let folder = OwnedFd::from(File::open(sandbox.path()).unwrap());
        let mut log = File::options()
            .create(true)
            .append(true)
            .open(path("stdout"))
            .unwrap();
        for text in ["first", "second"] {
            log.write_all(text.as_bytes()).unwrap();
            rotate(&folder, 3).unwrap();
            assert_eq!(fs::read_to_string(path("stdout.1")).unwrap(), text);
        }
        log.write_all(b"end").unwrap();
        rotate(&folder, 3).unwrap();
        assert_eq!(fs::read_to_string(path("stdout")).unwrap(), "end");
    }

    #[test]
    fn a_log_is_emptied_even_if_it_cannot_be_copied() {
        let sandbox = tempfile::tempdir().unwrap();
        let log = sandbox.path().join("stdout");
        fs::write(&log, "too long").unwrap();
        fs::create_dir(sandbox.path().join("stdout.1")).unwrap();
        rotate(&File::open(sandbox.path()).unwrap().into(), 3).unwrap_err();
        assert_eq!(fs::read(log).unwrap(), b"");
    }

    #[test]
    fn links_to_other_files_are_left_alone() {
        let sandbox = tempfile::tempdir().unwrap();
        let other = tempfile::NamedTempFile::new_in(sandbox.path()).unwrap();
        fs::write(other.path(), "of somebody else").unwrap();
        std::os::unix::fs::symlink(other.path(), sandbox.path().join("stdout")).unwrap();
        fs::hard_link(other.path(), sandbox.path().join("stderr")).unwrap();
        let folder = OwnedFd::from(File::open(sandbox.path()).unwrap());
        rotate(&folder, 3).unwrap();
        assert_eq!(
            fs::read_to_string(other.path()).unwrap(),
            "of somebody else"
        );
    }

    #[test]
    fn a_huge_log_of_a_task_in_a_group_is_cut_to_its_end() {
        let sandbox = tempfile::tempdir().unwrap();
        let task = sandbox.path().join("tasks/a");
        fs::create_dir_all(&task).unwrap();
        let mut log = File::create(task.join("stdout")).unwrap();
        log.seek(SeekFrom::Start(1 << 30)).unwrap();
        log.write_all(b"the ending").unwrap();
        rotate(&File::open(sandbox.path()).unwrap().into(), 3).unwrap();
        assert_eq!(fs::metadata(task.join("stdout.1")).unwrap().len(), 6);
        assert_eq!(fs::read(task.join("stdout.1")).unwrap(), b"ending");
    }
}
