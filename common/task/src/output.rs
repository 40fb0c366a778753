//! The pipes between a task and its log files.
//!
//! Opening `/dev/stdout` opens the file behind that descriptor again, with new flags and a new check of permissions.
//! With a log file there, `echo >/dev/stdout` would empty it, or fail for another user. So a task writes to pipes, and
//! its parent copies them to the files. That parent exists anyway, and outlives the agent.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use rustix::fs::{Mode, OFlags, fchmod, fcntl_setfl};
use rustix::io::{ioctl_fionread, read};
use rustix::pipe::{PipeFlags, pipe_with};

use crate::times::{Stream, Times};

/// Only a process that has a pipe, or may trace one that has it, can reach its name. So it can be open to all users.
const PIPE_MODE: u32 = 0o666;
/// Maximum number of bytes that are copied at once, which is the default capacity of a pipe.
const MAX_PIECE_BYTES: u64 = 64 << 10;

/// Creates a pipe that any user can open again by its name in `/proc`. Returns the ends for reading and for writing.
///
/// # Errors
///
/// Fails if there are too many open files.
pub fn pipe() -> io::Result<(OwnedFd, OwnedFd)> {
    let (reader, writer) = pipe_with(PipeFlags::CLOEXEC)?;
    fchmod(&writer, Mode::from_raw_mode(PIPE_MODE))?;
    Ok((reader, writer))
}

/// Like [`pipe`], but reading never blocks, as [`Log::copy_from`] needs it.
///
/// # Errors
///
/// Fails if there are too many open files.
pub fn log_pipe() -> io::Result<(OwnedFd, OwnedFd)> {
    let (reader, writer) = pipe()?;
    fcntl_setfl(&reader, OFlags::NONBLOCK)?;
    Ok((reader, writer))
}

/// A log file.
#[derive(Debug)]
pub struct Log {
    file: File,
    /// The bytes that the file has refused since the last successful write. Locked during a copy, to keep the order.
    lost_bytes: Mutex<usize>,
    first_errno: OnceLock<i32>,
    times: Option<(Stream, Arc<Times>)>,
}

impl Log {
    /// Takes a file that is open for appending.
    pub fn new(file: impl Into<OwnedFd>) -> Self {
        Self {
            file: file.into().into(),
            lost_bytes: Mutex::default(),
            first_errno: OnceLock::new(),
            times: None,
        }
    }

    /// Takes the standard output and the standard error. Their times are noted in `sandbox`, if that could be opened.
    pub fn pair(stdout: OwnedFd, stderr: OwnedFd, sandbox: Option<OwnedFd>) -> [Self; 2] {
        let times = sandbox.map(|folder| Arc::new(Times::new(folder)));
        [(Stream::Stdout, stdout), (Stream::Stderr, stderr)].map(|(stream, file)| Self {
            times: times.clone().map(|times| (stream, times)),
            ..Self::new(file)
        })
    }

    /// Returns the number of the first error by which output was lost.
    pub fn errno(&self) -> Option<i32> {
        self.first_errno.get().copied()
    }

    /// Appends what a [`log_pipe`] holds now, and no later output: a task that never stops writing must not hold up
    /// the caller. Returns the number of bytes, which is 0 if all writers have closed the pipe.
    ///
    /// # Errors
    ///
    /// Fails with [`io::ErrorKind::WouldBlock`] if the pipe is empty.
    pub fn copy_from(&self, pipe: impl AsFd) -> io::Result<usize> {
        let lost_bytes = self.lost_bytes.lock();
        let mut lost_bytes = lost_bytes.unwrap_or_else(PoisonError::into_inner);
        let waiting = ioctl_fionread(&pipe)?;
        let mut buffer = vec![0; waiting.clamp(1, MAX_PIECE_BYTES) as usize];
        let mut copied = 0;
        loop {
            let count = read(&pipe, &mut buffer[..])?;
            let mut append =
                || self.append(buffer.get(..count).unwrap_or_default(), &mut lost_bytes);
            match &self.times {
                Some((stream, times)) if count > 0 => times.record(*stream, &self.file, append),
                _ => append(),
            }
            copied += count;
            if count == 0 || copied as u64 >= waiting {
                return Ok(copied);
            }
        }
    }

    /// Writes data. A full disk must not stop the task, so the data is dropped then, and the log says so later.
    fn append(&self, mut data: &[u8], lost_bytes: &mut usize) {
        let mut file = &self.file;
        if *lost_bytes > 0 {
            let notice = format!(
                "\nmesos: {lost_bytes} bytes were lost, since this file could not be written\n"
            );
            if file.write_all(notice.as_bytes()).is_ok() {
                *lost_bytes = 0;
            }
        }
        while *lost_bytes == 0
            && !data.is_empty()
            && let Ok(count @ 1..) = file.write(data).inspect_err(|error| self.note(error))
        {
            data = data.get(count..).unwrap_or_default();
        }
        *lost_bytes = lost_bytes.saturating_add(data.len());
    }

    fn note(&self, error: &io::Error) {
        self.first_errno
            .get_or_init(|| error.raw_os_error().unwrap_or_default());
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_log_tells_how_much_a_full_disk_has_dropped() {
        let (reader, writer) = log_pipe().unwrap();
        let mut writer = File::from(writer);
        let mut log = Log::new(File::create("/dev/full").unwrap());
        let empty = log.copy_from(&reader).unwrap_err();
        assert_eq!(empty.kind(), io::ErrorKind::WouldBlock);
        for _ in 0..2 {
            writer.write_all(b"lost").unwrap();
            assert_eq!(log.copy_from(&reader).unwrap(), 4);
        }
        assert_eq!(log.errno(), Some(rustix::io::Errno::NOSPC.raw_os_error()));
        let file = tempfile::NamedTempFile::new().unwrap();
        log.file = file.reopen().unwrap();
        writer.write_all(b"kept").unwrap();
        drop(writer);
        assert_eq!([4, 0], [(); 2].map(|()| log.copy_from(&reader).unwrap()));
        let text = fs::read_to_string(file.path()).unwrap();
        assert!(text.contains(" 8 bytes were lost") && text.ends_with("\nkept"));
    }
}
