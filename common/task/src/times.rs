//! The times of a task's output. `stdout` and `stderr` stay plain files, so whoever writes them notes in a third file
//! when each piece came.
//!
//! Each line of that file is one [`Note`]. The task can change the file, so readers trust it for times and order only.
//!
//! Rotation copies and empties a log. It takes the log's `flock` exclusively, and writers and readers share that lock,
//! so no write falls between the copy and the truncation.

use std::fmt;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::{Mutex, PoisonError};
use std::thread::sleep;
use std::time::{Duration, SystemTime};

pub use extensions::output::{Stream, TIMES_FILE};
use rustix::fs::{
    AtFlags, FlockOperation, Gid, Mode, OFlags, Stat, Uid, fchown, flock, fstat, openat, statat,
};
use rustix::io::Errno;

/// Size at which the file loses its older half.
pub const MAX_TIMES_BYTES: u64 = 4 << 20;

/// Pieces of one stream that follow each other within this time share a note.
const RESOLUTION_MICROS: u64 = 1000;

const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(1);

/// Number of tries after which work goes on without the lock, which the task itself could hold.
const MAX_LOCK_TRIES: usize = 1000;

/// A line such as `out 4096 1799118043123456`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Note {
    /// The log that has changed.
    pub stream: Stream,
    /// Whether the log was emptied. Otherwise a piece was appended.
    pub is_rotation: bool,
    /// The size of the log before the change.
    pub offset: u64,
    /// Microseconds since 1970.
    pub micros: u64,
}

const KINDS: [(&str, (Stream, bool)); 4] = [
    ("out", (Stream::Stdout, false)),
    ("err", (Stream::Stderr, false)),
    ("out-rotated", (Stream::Stdout, true)),
    ("err-rotated", (Stream::Stderr, true)),
];

impl Note {
    /// Parses the file's content. Skips damaged lines, and an unfinished last one.
    pub fn parse_all(content: &[u8]) -> Vec<Self> {
        let lines = content.split_inclusive(|byte| *byte == b'\n');
        lines.filter_map(Self::parse).collect()
    }

    fn parse(line: &[u8]) -> Option<Self> {
        let (kind, numbers) = str::from_utf8(line.strip_suffix(b"\n")?)
            .ok()?
            .split_once(' ')?;
        let (_, (stream, is_rotation)) = KINDS.into_iter().find(|(name, _)| *name == kind)?;
        let (offset, micros) = numbers.split_once(' ')?;
        Some(Self {
            stream,
            is_rotation,
            offset: offset.parse().ok()?,
            micros: micros.parse().ok()?,
        })
    }
}

impl fmt::Display for Note {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let own = (self.stream, self.is_rotation);
        let (kind, _) = KINDS
            .iter()
            .find(|(_, kind)| *kind == own)
            .ok_or(fmt::Error)?;
        writeln!(formatter, "{kind} {} {}", self.offset, self.micros)
    }
}

/// The writer of one sandbox's times. It creates the file with the first output.
#[derive(Debug)]
pub struct Times {
    sandbox: OwnedFd,
    progress: Mutex<Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    file: Option<File>,
    written_bytes: u64,
    last: Option<Note>,
    /// Set by the first error. Output matters more than its times, so it goes on.
    has_failed: bool,
}

impl Times {
    /// Takes the folder with the logs.
    pub fn new(sandbox: impl Into<OwnedFd>) -> Self {
        Self {
            sandbox: sandbox.into(),
            progress: Mutex::default(),
        }
    }

    /// Notes the time, and calls `append`, which writes a piece to `log`.
    pub fn record<T>(&self, stream: Stream, log: impl AsFd, append: impl FnOnce() -> T) -> T {
        let _lock = LogLock::shared(log.as_fd());
        let mut progress = self.progress.lock().unwrap_or_else(PoisonError::into_inner);
        progress.has_failed =
            progress.has_failed || self.note(&mut progress, stream, log.as_fd()).is_err();
        append()
    }

    fn note(&self, progress: &mut Progress, stream: Stream, log: BorrowedFd<'_>) -> io::Result<()> {
        let micros = now_micros();
        let is_recent =
            |last: Note| last.stream == stream && micros.abs_diff(last.micros) < RESOLUTION_MICROS;
        if progress.last.is_some_and(is_recent) {
            return Ok(());
        }
        let log = fstat(log)?;
        let file = match &mut progress.file {
            Some(file) => file,
            None => progress.file.insert(self.create(stream, &log)?),
        };
        if progress.written_bytes >= MAX_TIMES_BYTES {
            progress.written_bytes = keep_newer_half(file)?;
        }
        let note = Note {
            stream,
            is_rotation: false,
            offset: log.st_size.unsigned_abs(),
            micros,
        };
        let line = note.to_string();
        progress.last = Some(note);
        progress.written_bytes += line.len() as u64;
        file.write_all(line.as_bytes())
    }

    /// Creates the file with the owner and mode of a log. Fails if that log is not the sandbox's.
    fn create(&self, stream: Stream, log: &Stat) -> io::Result<File> {
        let named = statat(&self.sandbox, stream.file(), AtFlags::SYMLINK_NOFOLLOW)?;
        if (named.st_dev, named.st_ino) != (log.st_dev, log.st_ino) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let flags = OFlags::RDWR | OFlags::APPEND | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let mode = Mode::from_raw_mode(log.st_mode & 0o666);
        let file = openat(&self.sandbox, TIMES_FILE, flags, mode)?;
        // Only root may do this, and only root needs to.
        let _ = fchown(
            &file,
            Some(Uid::from_raw(log.st_uid)),
            Some(Gid::from_raw(log.st_gid)),
        );
        Ok(file.into())
    }
}

/// Returns the new size.
fn keep_newer_half(file: &mut File) -> io::Result<u64> {
    let mut newer = Vec::new();
    file.seek(io::SeekFrom::Start(MAX_TIMES_BYTES / 2))?;
    (&*file).take(MAX_TIMES_BYTES).read_to_end(&mut newer)?;
    let mut parts = newer.splitn(2, |byte| *byte == b'\n');
    let whole_lines = parts.nth(1).unwrap_or_default();
    file.set_len(0)?;
    file.write_all(whole_lines)?;
    Ok(whole_lines.len() as u64)
}

/// Returns the present time as notes have it.
pub fn now_micros() -> u64 {
    let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// The `flock` of a log, until this is dropped.
#[derive(Debug)]
pub struct LogLock<F: AsFd>(F);

impl<F: AsFd> LogLock<F> {
    /// Keeps rotation away. Blocks for about a second at most.
    pub fn shared(log: F) -> Self {
        Self::take(log, FlockOperation::NonBlockingLockShared)
    }

    /// Keeps writers and readers away. Blocks for about a second at most.
    pub fn exclusive(log: F) -> Self {
        Self::take(log, FlockOperation::NonBlockingLockExclusive)
    }

    fn take(log: F, operation: FlockOperation) -> Self {
        for _ in 0..MAX_LOCK_TRIES {
            if flock(&log, operation) != Err(Errno::WOULDBLOCK) {
                break;
            }
            sleep(LOCK_RETRY_INTERVAL);
        }
        Self(log)
    }
}

impl<F: AsFd> Drop for LogLock<F> {
    fn drop(&mut self) {
        let _ = flock(&self.0, FlockOperation::Unlock);
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn sandbox() -> (tempfile::TempDir, Times, [File; 2]) {
        let folder = tempfile::tempdir().unwrap();
        let times = Times::new(File::open(folder.path()).unwrap());
        let logs =
            Stream::BOTH.map(|stream| File::create(folder.path().join(stream.file())).unwrap());
        (folder, times, logs)
    }

    #[test]
    fn each_change_of_the_stream_is_noted_and_old_notes_make_way() {
        let (folder, times, logs) = sandbox();
        let rounds = MAX_TIMES_BYTES / 50;
        for _ in 0..rounds {
            for (stream, mut log) in Stream::BOTH.into_iter().zip(&logs) {
                times.record(stream, log, || log.write_all(b"ab")).unwrap();
            }
        }
        let content = fs::read(folder.path().join(TIMES_FILE)).unwrap();
        let notes = Note::parse_all(&content);
        assert_eq!(
            notes.len(),
            content.split(|byte| *byte == b'\n').count() - 1
        );
        assert!(notes[0].offset > 0 && content.len() as u64 <= MAX_TIMES_BYTES);
        let last = notes.last().unwrap();
        assert_eq!((last.stream, last.offset), (Stream::Stderr, 2 * rounds - 2));
    }

    #[test]
    fn a_log_that_is_not_the_sandboxs_gets_its_output_without_times() {
        let (folder, times, _) = sandbox();
        let mut other = &tempfile::tempfile().unwrap();
        times
            .record(Stream::Stdout, other, || other.write_all(b"ab"))
            .unwrap();
        assert_eq!(other.metadata().unwrap().len(), 2);
        assert!(!folder.path().join(TIMES_FILE).exists());
    }
}
