//! Reads the standard input of this process so that what a command leaves unread can be given back.
//!
//! A shell loop shares its input with the commands in it, as in `while read name; do mesos run …; done < list`.

use std::collections::VecDeque;
use std::io::{self, IsTerminal as _, Read as _};
use std::os::fd::AsFd;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, SeekFrom, fstat, seek, stat};
use rustix::io::{ioctl_fionread, retry_on_intr};
use rustix::pipe::{SpliceFlags, tee};
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;
use tokio::net::unix::pipe::Receiver;
use tokio::time::sleep;

use crate::session::MAX_PIECE_BYTES;

/// Interval at which a process in the background checks whether it has got its terminal back.
const FOREGROUND_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The standard input.
pub(super) struct Stdin {
    kind: Kind,
    /// Tells when there may be more to read. `None` for a file, which is always ready. It is never read itself, since
    /// the standard input is shared with other processes, and has to stay blocking.
    events: Option<Receiver>,
    /// Number of bytes that [`Self::read`] has returned.
    read_bytes: u64,
}

enum Kind {
    Terminal,
    File,
    /// A pipe, a socket or a device. What is read from it is gone.
    Stream,
    /// A pipe whose writer has ended. It keeps its content, and this is the unread part of a copy.
    Copied(VecDeque<u8>),
}

impl Stdin {
    /// Returns `None` if there is certainly no input, or if it is a terminal that belongs to another job.
    pub(super) fn open() -> Option<Self> {
        let own = fstat(io::stdin()).ok()?;
        let is_null = stat("/dev/null").is_ok_and(|null| null.st_rdev == own.st_rdev);
        let kind = match FileType::from_raw_mode(own.st_mode) {
            _ if io::stdin().is_terminal() => is_in_foreground().then_some(Kind::Terminal)?,
            FileType::CharacterDevice if is_null => return None,
            FileType::RegularFile => Kind::File,
            _ => Kind::Stream,
        };
        let copy = io::stdin().as_fd().try_clone_to_owned();
        let stdin = Self {
            kind,
            events: copy.and_then(Receiver::from_owned_fd_unchecked).ok(),
            read_bytes: 0,
        };
        (stdin.is_terminal() || !stdin.has_ended()).then_some(stdin)
    }

    pub(super) const fn is_terminal(&self) -> bool {
        matches!(self.kind, Kind::Terminal)
    }

    pub(super) const fn read_bytes(&self) -> u64 {
        self.read_bytes
    }

    /// Returns whether a read would return data at once.
    pub(super) fn has_data(&self) -> bool {
        !ready_events().is_empty() && !self.has_ended()
    }

    /// Returns whether a read would find the end at once.
    pub(super) fn has_ended(&self) -> bool {
        match self.kind {
            // The files in `/proc` have no size.
            Kind::File => seek(io::stdin(), SeekFrom::Current(0))
                .and_then(|offset| rustix::io::pread(io::stdin(), &mut [0_u8], offset))
                .is_ok_and(|count| count == 0),
            _ => !ready_events().is_empty() && ioctl_fionread(io::stdin()) == Ok(0),
        }
    }

    /// Waits until a read neither blocks, nor lets the terminal stop this process.
    pub(super) async fn ready(&self) -> io::Result<()> {
        loop {
            match &self.events {
                Some(events) if ready_events().is_empty() => {
                    events.readable().await?;
                    // Clears the event. The next round checks whether it was real.
                    let _ = events.try_io(|| Err::<(), _>(io::ErrorKind::WouldBlock.into()));
                }
                _ if self.is_terminal() && !is_in_foreground() => {
                    sleep(FOREGROUND_POLL_INTERVAL).await;
                }
                _ => return Ok(()),
            }
        }
    }

    /// Returns the next piece, which is empty at the end.
    pub(super) async fn read(&mut self) -> io::Result<Vec<u8>> {
        self.ready().await?;
        if matches!(self.kind, Kind::Stream)
            && self.read_bytes == 0
            && let Some(content) = copy_of_finished_pipe()
        {
            self.kind = Kind::Copied(content.into());
        }
        let mut piece = vec![0; MAX_PIECE_BYTES];
        let count = match &mut self.kind {
            Kind::Copied(rest) => rest.read(&mut piece)?,
            _ => retry_on_intr(|| rustix::io::read(io::stdin(), piece.as_mut_slice()))?,
        };
        piece.truncate(count);
        self.read_bytes += count as u64;
        Ok(piece)
    }

    /// Leaves the last bytes that were read to the next reader. Returns whether that was possible.
    pub(super) fn give_back(self, unread_bytes: u64) -> bool {
        match self.kind {
            Kind::File => i64::try_from(unread_bytes)
                .is_ok_and(|back| seek(io::stdin(), SeekFrom::Current(-back)).is_ok()),
            Kind::Copied(_) => {
                let used = self.read_bytes.saturating_sub(unread_bytes);
                let mut used = vec![0; usize::try_from(used).unwrap_or_default()];
                rustix::io::read(io::stdin(), used.as_mut_slice()).is_ok()
            }
            Kind::Terminal | Kind::Stream => unread_bytes == 0,
        }
    }
}

/// Returns whether a file is a pipe. Some shells build their pipelines of sockets.
pub(super) fn is_pipe(file: impl AsFd) -> bool {
    let kind = fstat(file).map(|file| FileType::from_raw_mode(file.st_mode));
    matches!(kind, Ok(FileType::Fifo | FileType::Socket))
}

/// Returns whether this process may read its terminal. One that is not its controlling terminal stops nobody.
fn is_in_foreground() -> bool {
    tcgetpgrp(io::stdin()).map_or(true, |group| group == getpgrp())
}

fn ready_events() -> PollFlags {
    let stdin = io::stdin();
    let mut files = [PollFd::new(&stdin, PollFlags::IN)];
    let _ = retry_on_intr(|| poll(&mut files, Some(&Timespec::default())));
    let [file] = files;
    file.revents()
}

/// Returns all that a pipe without a writer holds, and leaves it there.
fn copy_of_finished_pipe() -> Option<Vec<u8>> {
    if !ready_events().contains(PollFlags::HUP) {
        return None;
    }
    let size = usize::try_from(ioctl_fionread(io::stdin()).ok()?).ok()?;
    let (mut reader, writer) = io::pipe().ok()?;
    let copied = tee(io::stdin(), &writer, size, SpliceFlags::NONBLOCK).ok()?;
    let mut content = vec![0; copied];
    reader.read_exact(&mut content).ok()?;
    (copied == size).then_some(content)
}
