//! Rotation of `stdout` and `stderr` in sandboxes.

mod logrotate;

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::fd::OwnedFd;

use rustix::fs::{
    AtFlags, Dir, FileType, Mode, OFlags, fchmod, fchown, fstat, ftruncate, openat, renameat,
    unlinkat,
};
use rustix::io::Errno;
use rustix::process::{Gid, Uid};
use serde::{Deserialize, Serialize};
use task::times::{LogLock, Note, Stream, TIMES_FILE, now_micros};

pub use logrotate::{Logrotate, ParameterError};

/// Subfolder of a sandbox with one folder for each task of a group.
const TASKS: &str = "tasks";

/// Size of a block in the metadata of files.
const BLOCK_BYTES: u64 = 512;

/// The bits of a log's mode that its previous parts get, too.
const READ_AND_WRITE: u32 = 0o666;

/// The limits of a container's logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rotation {
    stdout: LogLimit,
    stderr: LogLimit,
}

/// The limit of one log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogLimit {
    /// The size at which the log is rotated.
    pub(crate) max_bytes: u64,
    /// The number of previous parts to keep. `stdout.1` is the newest.
    pub(crate) parts: u32,
}

impl Rotation {
    pub(crate) const fn both(limit: LogLimit) -> Self {
        Self {
            stdout: limit,
            stderr: limit,
        }
    }
}

/// Moves the content of logs that are too large to their previous parts, the oldest of which are dropped.
/// Containers keep their logs open for appending, so these are copied and emptied instead of renamed.
///
/// # Errors
///
/// Returns the first error, after trying all logs.
pub(crate) fn rotate(sandbox: &OwnedFd, rotation: Rotation) -> io::Result<()> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mut result = rotate_folder(sandbox, None, rotation);
    // These folders could be those of a volume, with the files of other users. Only root can give its own away.
    let owner = Some(fstat(sandbox)?.st_uid).filter(|uid| *uid != 0);
    let Ok(tasks) = openat(sandbox, TASKS, flags, Mode::empty()) else {
        return result;
    };
    for entry in Dir::read_from(&tasks)?.map_while(Result::ok) {
        let name = entry.file_name();
        if !matches!(name.to_bytes(), b"." | b"..")
            && let Ok(task) = openat(&tasks, name, flags, Mode::empty())
        {
            result = result.and(rotate_folder(&task, owner, rotation));
        }
    }
    result
}

/// Rotates the logs in a folder that belong to `owner`, or to anybody: entry points often `chown` them.
fn rotate_folder(folder: &OwnedFd, owner: Option<u32>, rotation: Rotation) -> io::Result<()> {
    let logs = [
        (Stream::Stdout, rotation.stdout),
        (Stream::Stderr, rotation.stderr),
    ];
    let results = logs.map(|(stream, limit)| {
        let Some(log) = open_own(folder, stream.file(), owner)? else {
            return Ok(());
        };
        if !is_larger(&log, limit.max_bytes)? {
            return Ok(());
        }
        let _lock = LogLock::exclusive(&log);
        let size = log.metadata()?.len();
        let copied = copy_end(folder, &log, stream.file(), limit);
        // The log is emptied even if its end can't be kept: it may be what has filled the disk. Writers that don't
        // take the lock lose what they have written since the copy.
        let size = size.max((&log).stream_position()?);
        ftruncate(&log, 0)?;
        copied.and(note_rotation(folder, owner, stream, size))
    });
    results.into_iter().collect()
}

/// Opens a file for appending. The sandbox's user can replace it by a link to the file of another user,
/// which must not be changed. A file that has no other name is one that this user could delete.
fn open_own(sandbox: &OwnedFd, name: &str, owner: Option<u32>) -> io::Result<Option<File>> {
    let flags =
        OFlags::RDWR | OFlags::APPEND | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = match openat(sandbox, name, flags, Mode::empty()) {
        Ok(file) => file,
        Err(Errno::NOENT | Errno::LOOP) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let stat = fstat(&file)?;
    let is_own = FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile
        && stat.st_nlink == 1
        && owner.is_none_or(|owner| stat.st_uid == owner);
    Ok(is_own.then(|| file.into()))
}

/// Holes don't count: they cost the task nothing, but their copy would fill the disk.
fn is_larger(log: &File, max_bytes: u64) -> io::Result<bool> {
    let stat = fstat(log)?;
    let size = u64::try_from(stat.st_size).unwrap_or(0);
    let allocated = u64::try_from(stat.st_blocks).unwrap_or(0) * BLOCK_BYTES;
    Ok(size.min(allocated) > max_bytes)
}

/// Tells the readers of a sandbox's times that a log of this size was emptied.
fn note_rotation(
    sandbox: &OwnedFd,
    owner: Option<u32>,
    stream: Stream,
    size: u64,
) -> io::Result<()> {
    let note = Note {
        stream,
        is_rotation: true,
        offset: size,
        micros: now_micros(),
    };
    match open_own(sandbox, TIMES_FILE, owner)? {
        Some(mut times) => times.write_all(note.to_string().as_bytes()),
        None => Ok(()),
    }
}

/// Copies the end of a log to as many parts as it fills. The newest also takes the remainder.
fn copy_end(sandbox: &OwnedFd, mut log: &File, name: &str, limit: LogLimit) -> io::Result<()> {
    let (max_bytes, parts) = (limit.max_bytes.max(1), u64::from(limit.parts));
    let stat = fstat(log)?;
    let size = u64::try_from(stat.st_size).unwrap_or(0);
    let new_parts = (size / max_bytes).min(parts);
    let part = |number: u64| format!("{name}.{number}");
    for number in (1..=parts).rev() {
        let moved = match number + new_parts {
            later if later <= parts => renameat(sandbox, part(number), sandbox, part(later)),
            _ => unlinkat(sandbox, part(number), AtFlags::empty()),
        };
        match moved {
            Ok(()) | Err(Errno::NOENT) => {}
            Err(error) => return Err(error.into()),
        }
    }
    log.seek(SeekFrom::Start(
        size.saturating_sub(max_bytes.saturating_mul(new_parts + 1)),
    ))?;
    for number in (1..=new_parts).rev() {
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let mut copy = File::from(openat(
            sandbox,
            part(number),
            flags,
            Mode::RUSR | Mode::WUSR,
        )?);
        let (user, group) = (Uid::from_raw(stat.st_uid), Gid::from_raw(stat.st_gid));
        fchown(&copy, Some(user), Some(group))?;
        fchmod(&copy, Mode::from_raw_mode(stat.st_mode & READ_AND_WRITE))?;
        // The newest also takes what is written meanwhile, but a task may write faster than this copies.
        let bytes = max_bytes.saturating_mul(if number == 1 { 3 } else { 1 });
        io::copy(&mut log.take(bytes), &mut copy)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const ONE_PART: Rotation = Rotation::both(LogLimit {
        max_bytes: 3,
        parts: 1,
    });

    #[test]
    fn older_parts_move_back_until_they_are_dropped() {
        let sandbox = tempfile::tempdir().unwrap();
        let folder = OwnedFd::from(File::open(sandbox.path()).unwrap());
        let rotation = Rotation::both(LogLimit {
            max_bytes: 3,
            parts: 3,
        });
        for text in ["aaaa", "bbbb", "cccdddd"] {
            fs::write(sandbox.path().join("stderr"), text).unwrap();
            rotate(&folder, rotation).unwrap();
        }
        let read = |number| fs::read_to_string(sandbox.path().join(format!("stderr.{number}")));
        assert_eq!(
            [3, 2, 1].map(|it| read(it).unwrap()),
            ["bbbb", "ccc", "dddd"]
        );
        assert!(read(4).is_err());
    }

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
            rotate(&folder, ONE_PART).unwrap();
            assert_eq!(fs::read_to_string(path("stdout.1")).unwrap(), text);
        }
        log.write_all(b"end").unwrap();
        rotate(&folder, ONE_PART).unwrap();
        assert_eq!(fs::read_to_string(path("stdout")).unwrap(), "end");
    }

    mod root {
        use super::*;

        #[test]
        #[ignore = "needs root: ./test root"]
        fn a_log_is_rotated_after_a_change_of_its_owner() {
            ::tests::Part::Root.require();
            let sandbox = tempfile::tempdir().unwrap();
            let log = sandbox.path().join("stdout");
            fs::write(&log, "long").unwrap();
            std::os::unix::fs::chown(&log, Some(1234), None).unwrap();
            std::os::unix::fs::chown(sandbox.path(), Some(2345), None).unwrap();
            rotate(&File::open(sandbox.path()).unwrap().into(), ONE_PART).unwrap();
            assert_eq!(fs::read(log).unwrap(), b"");
            assert_eq!(fs::read(sandbox.path().join("stdout.1")).unwrap(), b"long");
        }
    }

    #[test]
    fn a_log_is_emptied_even_if_it_cannot_be_copied() {
        let sandbox = tempfile::tempdir().unwrap();
        let log = sandbox.path().join("stdout");
        fs::write(&log, "too long").unwrap();
        fs::create_dir(sandbox.path().join("stdout.1")).unwrap();
        rotate(&File::open(sandbox.path()).unwrap().into(), ONE_PART).unwrap_err();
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
        rotate(&folder, ONE_PART).unwrap();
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
        rotate(&File::open(sandbox.path()).unwrap().into(), ONE_PART).unwrap();
        assert_eq!(fs::metadata(task.join("stdout.1")).unwrap().len(), 6);
        assert_eq!(fs::read(task.join("stdout.1")).unwrap(), b"ending");
    }
}
