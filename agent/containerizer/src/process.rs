//! Processes of containers: waiting for their end without a thread, and killing them.

use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitId, WaitIdOptions, WaitIdStatus, WaitOptions, kill_process,
    pidfd_open, pidfd_send_signal, waitid, waitpid,
};
use serde::{Deserialize, Serialize};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use crate::process_table::Entry;

/// Maximum time to wait for killed processes. One that is stuck in the kernel, for example on a dead file
/// server, only ends when the kernel lets it.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time until killed processes are listed again.
const KILL_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Some processes can't be killed.
#[derive(Debug, thiserror::Error)]
pub enum KillError {
    /// The processes can't be found.
    #[error("cannot find the processes: {0}")]
    Find(#[source] io::Error),
    /// Some still run.
    #[error("processes {0:?} did not end after SIGKILL")]
    Stuck(Vec<i32>),
}

/// A process of this machine. Numbers of processes are reused, but not with the same start time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProcessId {
    pub(crate) pid: i32,
    /// Start time in clock ticks since boot.
    pub(crate) start: u64,
}

/// The first process of a container.
#[derive(Debug)]
pub(crate) struct Process {
    id: ProcessId,
    pidfd: Arc<OwnedFd>,
}

impl Process {
    /// Takes over a child that was just started.
    ///
    /// # Errors
    ///
    /// Fails if the kernel has no file descriptor for it. The child is killed then.
    pub(crate) fn adopt(child: Pid) -> io::Result<Self> {
        let pid = child.as_raw_nonzero().get();
        let adopted = || {
            let pidfd = pidfd_open(child, PidfdFlags::empty())?;
            let entry = Entry::read(pid)?;
            let entry = entry.ok_or_else(|| io::Error::other("it is not in /proc"))?;
            Ok(Self {
                id: entry.id(),
                pidfd: Arc::new(pidfd),
            })
        };
        adopted().inspect_err(|_: &io::Error| {
            let _ = kill_process(child, Signal::KILL);
            let _ = waitpid(Some(child), WaitOptions::empty());
        })
    }

    /// Finds a process that an earlier agent has started. Returns `None` if it has ended.
    ///
    /// # Errors
    ///
    /// Fails if it may still run, but can't be watched.
    pub(crate) fn find(id: ProcessId) -> io::Result<Option<Self>> {
        let pidfd = open(id)?.map(Arc::new);
        Ok(pidfd.map(|pidfd| Self { id, pidfd }))
    }

    pub(crate) const fn id(&self) -> ProcessId {
        self.id
    }

    /// Kills the process, but not those that it has started.
    pub(crate) fn kill(&self) {
        // It may have ended.
        let _ = pidfd_send_signal(&self.pidfd, Signal::KILL);
    }

    /// Returns whether the process has ended.
    pub(crate) fn has_exited(&self) -> bool {
        let mut files = [PollFd::new(&self.pidfd, PollFlags::IN)];
        poll(&mut files, Some(&Timespec::default())) == Ok(1)
    }

    /// Waits until the process has ended. A child stays a zombie until [`reap`](Self::reap).
    ///
    /// # Errors
    ///
    /// Fails if the process can't be watched by this tokio runtime.
    pub(crate) async fn exited(&self) -> io::Result<()> {
        readable(Arc::clone(&self.pidfd)).await
    }

    /// Returns the exit status of a child, and blocks until it has ended. Returns `None` for a process
    /// that an earlier agent has started.
    pub(crate) fn reap(&self) -> Option<ExitStatus> {
        loop {
            match waitid(WaitId::PidFd(self.pidfd.as_fd()), WaitIdOptions::EXITED) {
                Ok(Some(status)) => return Some(exit_status(&status)),
                Ok(None) | Err(Errno::INTR) => {}
                Err(_) => return None,
            }
        }
    }
}

/// Waits until a file is readable.
///
/// # Errors
///
/// Fails if the file can't be watched by this tokio runtime.
pub(crate) async fn readable(file: Arc<OwnedFd>) -> io::Result<()> {
    // SAFETY: the registration shares the ownership of the file, so it stays open.
    #[expect(unsafe_code, reason = "tokio can't check that the file stays open")]
    let registered = unsafe { AsyncFd::register_with_interest(file, Interest::READABLE) };
    registered?.readable().await?.retain_ready();
    Ok(())
}

/// Opens exactly this process, and not a later one with its number. Returns `None` if it has ended.
fn open(id: ProcessId) -> io::Result<Option<OwnedFd>> {
    let Some(pid) = Pid::from_raw(id.pid) else {
        return Ok(None);
    };
    let pidfd = match pidfd_open(pid, PidfdFlags::empty()) {
        Err(Errno::SRCH) => return Ok(None),
        pidfd => pidfd?,
    };
    let is_it = |entry: Entry| entry.start == id.start && !entry.is_zombie;
    Ok(Entry::read(id.pid)?.is_some_and(is_it).then_some(pidfd))
}

/// Kills processes until none is left. Blocks.
///
/// `find` lists those that run. It may stop them, so that they start no others. `resume` lets them go on.
///
/// # Errors
///
/// Fails if some don't end in time.
pub(crate) fn kill_all(
    mut find: impl FnMut() -> io::Result<Vec<ProcessId>>,
    resume: impl Fn(),
) -> Result<(), KillError> {
    let deadline = Instant::now() + KILL_TIMEOUT;
    loop {
        // Keep only the last pidfd, to stay below the limit on open files.
        let mut last = None;
        let round = find().and_then(|found| {
            for id in &found {
                last = kill(*id)?;
            }
            Ok(found)
        });
        resume();
        let left = round.map_err(KillError::Find)?;
        if left.is_empty() {
            return Ok(());
        }
        if Instant::now() > deadline {
            return Err(KillError::Stuck(left.iter().map(|id| id.pid).collect()));
        }
        if let Some(last) = last {
            let timeout = Timespec::try_from(KILL_POLL_INTERVAL).ok();
            let _ = poll(&mut [PollFd::new(&last, PollFlags::IN)], timeout.as_ref());
        }
    }
}

fn kill(id: ProcessId) -> io::Result<Option<OwnedFd>> {
    let pidfd = open(id)?;
    if let Some(pidfd) = &pidfd {
        // It may have ended meanwhile. The next round tells.
        let _ = pidfd_send_signal(pidfd, Signal::KILL);
    }
    Ok(pidfd)
}

fn exit_status(status: &WaitIdStatus) -> ExitStatus {
    let raw = match (status.exit_status(), status.terminating_signal()) {
        (Some(code), _) => (code & 0xff) << 8,
        (None, Some(signal)) => signal | if status.dumped() { 0x80 } else { 0 },
        (None, None) => 0,
    };
    ExitStatus::from_raw(raw)
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    fn sh(script: &str) -> Process {
        let mut command = Command::new("/bin/sh");
        let child = command.args(["-c", script]).stdin(Stdio::null()).spawn();
        Process::adopt(Pid::from_child(&child.unwrap())).unwrap()
    }

    #[tokio::test]
    async fn exit_codes_and_signals_are_told_apart() {
        let process = sh("exit 3");
        process.exited().await.unwrap();
        assert_eq!(process.reap().unwrap().code(), Some(3));
        assert_eq!(process.reap(), None, "it is reaped");

        let process = sh("kill -TERM $$");
        process.exited().await.unwrap();
        assert_eq!(process.reap().unwrap().signal(), Some(15));
    }

    #[tokio::test]
    async fn only_the_process_with_this_start_time_is_found_and_killed() {
        let process = sh("exec sleep 1000");
        let id = process.id();
        let other = ProcessId {
            start: id.start + 1,
            ..id
        };
        assert!(Process::find(other).unwrap().is_none());
        assert!(kill(other).unwrap().is_none());
        let found = Process::find(id).unwrap().unwrap();
        let mut left = vec![id];
        kill_all(|| Ok(std::mem::take(&mut left)), || {}).unwrap();
        found.exited().await.unwrap();
        assert_eq!(process.reap().unwrap().signal(), Some(9));
    }
}
