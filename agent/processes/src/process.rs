//! Processes of containers: waiting for their end without a thread, and killing them.
//!
//! Linux has file descriptors for processes (pidfds) since version 5.3. Without them, `SIGCHLD` tells the end
//! of a child, and other processes are polled in `/proc`.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, ChildStdin, ExitStatus};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitId, WaitIdOptions, WaitOptions, getpid, kill_process, pidfd_open,
    pidfd_send_signal, waitid, waitpid,
};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;

use crate::process_table::Entry;
pub use crate::process_table::ProcessId;

/// Maximum time to wait for killed processes. One that is stuck in the kernel, for example on a dead file
/// server, only ends when the kernel lets it.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time until killed processes are listed again.
const KILL_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Time until killed processes are listed again, on a kernel without pidfds.
const KILL_DELAY_WITHOUT_PIDFD: Duration = Duration::from_millis(5);
/// Polling interval for the end of a process, on a kernel without pidfds.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(500);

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

/// The first process of a container.
#[derive(Debug)]
pub struct Process {
    id: ProcessId,
    pid: Pid,
    /// `None` if the kernel has no pidfds.
    pidfd: Option<Arc<OwnedFd>>,
    /// Whether it is a child of this process that has not been reaped.
    is_child: AtomicBool,
    /// The pipe to its standard input, until somebody waits for its end.
    input: Mutex<Option<ChildStdin>>,
}

impl Process {
    /// Takes over a child that was just started.
    ///
    /// # Errors
    ///
    /// Fails if the kernel has no file descriptor left for it. The child is killed then.
    pub fn adopt(child: Pid) -> io::Result<Self> {
        let adopted = || {
            let pidfd = open_pidfd(child)?;
            let entry = Entry::read(child.as_raw_nonzero().get())?;
            let entry = entry.ok_or_else(|| io::Error::other("it is not in /proc"))?;
            Ok(Self {
                id: entry.id(),
                pid: child,
                pidfd,
                is_child: AtomicBool::new(true),
                input: Mutex::default(),
            })
        };
        adopted().inspect_err(|_: &io::Error| {
            let _ = kill_process(child, Signal::KILL);
            let _ = waitpid(Some(child), WaitOptions::empty());
        })
    }

    /// Like [`adopt`](Self::adopt), but also keeps the pipe to the child's standard input. As with
    /// [`Child::wait`], waiting for the child closes the pipe.
    ///
    /// # Errors
    ///
    /// The same as for [`adopt`](Self::adopt).
    pub fn adopt_with_input(mut child: Child) -> io::Result<Self> {
        Ok(Self {
            input: Mutex::new(child.stdin.take()),
            ..Self::adopt(Pid::from_child(&child))?
        })
    }

    /// Finds exactly this process, and not a later one with its number. Returns `None` if it has ended.
    ///
    /// # Errors
    ///
    /// Fails if it may still run, but can't be watched.
    pub fn find(id: ProcessId) -> io::Result<Option<Self>> {
        let Some(pid) = Pid::from_raw(id.pid) else {
            return Ok(None);
        };
        let pidfd = match open_pidfd(pid) {
            Err(Errno::SRCH) => return Ok(None),
            pidfd => pidfd?,
        };
        Ok(is_running(id)?.then(|| Self {
            id,
            pid,
            pidfd,
            is_child: AtomicBool::new(false),
            input: Mutex::default(),
        }))
    }

    /// Returns its number with its start time.
    pub const fn id(&self) -> ProcessId {
        self.id
    }

    /// Returns its number.
    pub const fn pid(&self) -> Pid {
        self.pid
    }

    /// Kills the process, but not those that it has started.
    pub fn kill(&self) {
        // It may have ended. A child keeps its number until it is reaped.
        let _ = match &self.pidfd {
            Some(pidfd) => pidfd_send_signal(pidfd, Signal::KILL),
            None if self.is_child.load(Ordering::SeqCst)
                || is_running(self.id).unwrap_or(false) =>
            {
                kill_process(self.pid, Signal::KILL)
            }
            None => Ok(()),
        };
    }

    /// Returns whether the process has ended.
    pub fn has_exited(&self) -> bool {
        match &self.pidfd {
            Some(pidfd) => is_readable_within(pidfd, Duration::ZERO),
            None => self.can_be_reaped() || is_running(self.id).is_ok_and(|runs| !runs),
        }
    }

    fn can_be_reaped(&self) -> bool {
        let peek = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        self.is_child.load(Ordering::SeqCst)
            && waitid(WaitId::Pid(self.pid), peek).is_ok_and(|status| status.is_some())
    }

    /// Waits until the process has ended. A child stays a zombie until [`reap`](Self::reap).
    ///
    /// # Errors
    ///
    /// Fails if the process can't be watched by this tokio runtime.
    pub async fn exited(&self) -> io::Result<()> {
        *self.input.lock().unwrap_or_else(PoisonError::into_inner) = None;
        if let Some(pidfd) = &self.pidfd {
            return readable(Arc::clone(pidfd)).await;
        }
        let mut signals = signal(SignalKind::child())?;
        // Children are polled, too: a debugger gets their signal in place of the parent.
        while !self.has_exited() {
            let signalled =
                async { while signals.recv().await.is_some() && !self.can_be_reaped() {} };
            let _ = timeout(EXIT_POLL_INTERVAL, signalled).await;
        }
        Ok(())
    }

    /// Returns the exit status of a child, and blocks until it has ended. Returns `None` for a process
    /// that an earlier agent has started.
    pub fn reap(&self) -> Option<ExitStatus> {
        if !self.is_child.swap(false, Ordering::SeqCst) {
            return None;
        }
        loop {
            match waitpid(Some(self.pid), WaitOptions::empty()) {
                Ok(Some((_, status))) => return Some(ExitStatus::from_raw(status.as_raw())),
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
pub async fn readable(file: Arc<OwnedFd>) -> io::Result<()> {
    // SAFETY: the registration shares the ownership of the file, so it stays open.
    #[expect(unsafe_code, reason = "tokio can't check that the file stays open")]
    let registered = unsafe { AsyncFd::register_with_interest(file, Interest::READABLE) };
    registered?.readable().await?.retain_ready();
    Ok(())
}

fn is_readable_within(file: &OwnedFd, time: Duration) -> bool {
    let time = Timespec::try_from(time).unwrap_or_default();
    poll(&mut [PollFd::new(file, PollFlags::IN)], Some(&time)) == Ok(1)
}

/// Opens a process. Returns `None` if the kernel has no pidfds.
fn open_pidfd(pid: Pid) -> Result<Option<Arc<OwnedFd>>, Errno> {
    match pidfd_open(pid, PidfdFlags::empty()) {
        Ok(pidfd) => Ok(Some(Arc::new(pidfd))),
        // Older seccomp profiles of Docker answer `PERM` to calls that they don't know.
        Err(Errno::NOSYS | Errno::PERM) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns whether the kernel has pidfds.
pub fn has_pidfds() -> bool {
    !matches!(open_pidfd(getpid()), Ok(None))
}

fn is_running(id: ProcessId) -> io::Result<bool> {
    let is_it = |entry: Entry| entry.start == id.start && !entry.is_zombie;
    Ok(Entry::read(id.pid)?.is_some_and(is_it))
}

/// Kills processes until none is left. Blocks.
///
/// `find` lists those that run. It may stop them, so that they start no others. `resume` lets them go on.
///
/// # Errors
///
/// Fails if some don't end in time.
pub fn kill_all(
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
        match last.map(|last| last.pidfd) {
            Some(Some(pidfd)) => _ = is_readable_within(&pidfd, KILL_POLL_INTERVAL),
            Some(None) => std::thread::sleep(KILL_DELAY_WITHOUT_PIDFD),
            None => {}
        }
    }
}

fn kill(id: ProcessId) -> io::Result<Option<Process>> {
    // It may end meanwhile. The next round tells.
    Ok(Process::find(id)?.inspect(Process::kill))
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

    #[tokio::test]
    async fn processes_are_watched_and_killed_without_pidfds() {
        let without = |process| Process {
            pidfd: None,
            ..process
        };
        let child = without(sh("exec sleep 1000"));
        let found = without(Process::find(child.id()).unwrap().unwrap());
        assert!(!child.has_exited() && !found.has_exited());
        let (first, second, ()) =
            tokio::join!(child.exited(), found.exited(), async { found.kill() });
        first.and(second).unwrap();
        assert_eq!(found.reap(), None);
        assert_eq!(child.reap().unwrap().signal(), Some(9));
        assert!(child.has_exited());
    }
}
