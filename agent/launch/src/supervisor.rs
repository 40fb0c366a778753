//! The supervisor of a nested container: the helper stays as the parent of the command.
//!
//! The agent may be down when the command ends, so the supervisor writes the exit status to a file. It also is the
//! first process of a new PID namespace, in which the command would ignore SIGTERM, and it ends the command when the
//! parent container has ended without an agent. And it copies the command's output to the logs, for the reasons in
//! [`task::output`].

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::FileExt as _;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigSet, Signal as Blocked};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::CWD;
use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitOptions, getpid, getppid, kill_process, kill_process_group,
    set_child_subreaper, setpgid, wait,
};
use rustix::stdio::{dup2_stderr, dup2_stdout, stderr, stdout};
use serde::{Deserialize, Serialize};
use task::output::{Log, log_pipe};

use crate::info::LaunchInfo;
use crate::path_walk::open_folder_without_links;
use crate::system::System;

/// Time between checks whether the parent container still runs.
const PARENT_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time between SIGTERM and SIGKILL after the end of the parent container.
const ORPHAN_GRACE: Duration = Duration::from_secs(3);
/// Maximum number of bytes that are read from a file in `/proc` at once.
const MAX_PROC_BYTES: usize = 4096;

/// The content of [`LaunchInfo::status_file`], as JSON. The file is blank until the command starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatusRecord {
    /// Version of the format.
    pub version: u32,
    /// The command's status as wait(2) returns it. `None` while it runs, or if the supervisor was killed.
    pub status: Option<i32>,
}

impl StatusRecord {
    /// Size of the blank file. The agent creates it beforehand, so that a full disk loses no status.
    pub const BYTES: usize = 64;
    const VERSION: u32 = 1;
}

/// The files that a supervisor needs.
#[derive(Debug)]
pub(crate) struct Supervisor {
    status: File,
    /// `/proc/<pid>/stat` of the parent container's process.
    parent: Option<File>,
    /// The list of this process's children, if the kernel has one.
    children: Option<File>,
    /// Readable when a child has ended.
    child_ended: SignalFd,
    /// Readable from the time when the agent has sent SIGTERM to the container.
    terminated: SignalFd,
    /// The pipes with the command's output, each with its log. This process keeps them open for writing, too.
    output: Vec<(OwnedFd, Log)>,
    /// The folder for the times of the output, until the logs have it.
    sandbox: Option<OwnedFd>,
}

impl Supervisor {
    /// Opens the files, if the container needs a supervisor. Must be called before other namespaces hide them.
    pub(crate) fn open(info: &LaunchInfo) -> io::Result<Option<Self>> {
        let Some(path) = &info.status_file else {
            return Ok(None);
        };
        let flags = SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC;
        let listen = |signal| SignalFd::with_flags(&SigSet::from(signal), flags);
        let stat = |pid| File::open(format!("/proc/{pid}/stat"));
        Ok(Some(Self {
            status: File::options().write(true).open(path)?,
            parent: info.joins.map(stat).transpose()?,
            children: File::open("/proc/thread-self/children").ok(),
            child_ended: listen(Blocked::SIGCHLD)?,
            terminated: listen(Blocked::SIGTERM)?,
            output: Vec::new(),
            sandbox: open_folder_without_links(CWD, &info.directory).ok(),
        }))
    }

    /// Starts the process that will become the command. Returns its ID in the supervisor, and `None` in that process.
    pub(crate) fn fork(&mut self, system: &mut impl System) -> io::Result<Option<Pid>> {
        self.write(None)?;
        self.capture_output()?;
        set_child_subreaper(Some(getpid()))?;
        let Some(child) = system.fork()? else {
            // Signals that the command sends to its group must not reach the supervisor.
            setpgid(None, None)?;
            return Ok(None);
        };
        // Without SIGXFSZ, a log that has reached RLIMIT_FSIZE is like a full disk.
        SigSet::from_iter([Blocked::SIGCHLD, Blocked::SIGTERM, Blocked::SIGXFSZ]).thread_block()?;
        Pid::from_raw(child.as_raw())
            .map(Some)
            .ok_or_else(|| io::ErrorKind::InvalidData.into())
    }

    /// Puts pipes in the place of the logs, which are the standard output and error of this process.
    fn capture_output(&mut self) -> io::Result<()> {
        let [out, errors] = Log::pair(
            stdout().try_clone_to_owned()?,
            stderr().try_clone_to_owned()?,
            self.sandbox.take(),
        );
        let mut capture = |log: Log| {
            let (reader, writer) = log_pipe()?;
            self.output.push((reader, log));
            io::Result::Ok(writer)
        };
        dup2_stdout(capture(out)?)?;
        Ok(dup2_stderr(capture(errors)?)?)
    }

    /// Waits for the end of the command, and exits.
    ///
    /// The command is often a shell, which ends at once on SIGTERM. So after that signal, the other processes have
    /// time until the agent kills them.
    pub(crate) fn run(self, command: Pid) -> ! {
        let (mut has_ended, mut orphaned) = (false, None);
        loop {
            let _ = self.child_ended.read_signal();
            let has_children = self.reap(command, &mut has_ended);
            if has_ended && !(has_children && is_readable(&self.terminated)) {
                break;
            }
            if orphaned.is_none() && !self.parent_runs() {
                let _ = kill_process_group(command, Signal::TERM);
                orphaned = Some(Instant::now());
            }
            if orphaned.is_some_and(|since| since.elapsed() >= ORPHAN_GRACE) {
                let _ = kill_process_group(command, Signal::KILL);
                break;
            }
            self.copy_until_child_ends(PARENT_POLL_INTERVAL);
        }
        self.kill_children();
        self.flush();
        std::process::exit(0)
    }

    /// Copies output until a child has ended, but at most for `time`.
    fn copy_until_child_ends(&self, time: Duration) {
        let pipes = self.output.iter().map(|(pipe, _)| pipe.as_fd());
        let files = pipes.chain([self.child_ended.as_fd()]);
        let mut files: Vec<_> = files
            .map(|it| PollFd::from_borrowed_fd(it, PollFlags::IN))
            .collect();
        let is_ready = |file: &PollFd<'_>| !file.revents().is_empty();
        let started = Instant::now();
        while let Some(left) = time.checked_sub(started.elapsed()) {
            let _ = poll(
                &mut files,
                Some(&Timespec::try_from(left).unwrap_or_default()),
            );
            let streams = self.output.iter().zip(&files);
            for ((pipe, log), _) in streams.filter(|(_, file)| is_ready(file)) {
                let _ = log.copy_from(pipe);
            }
            if files.last().is_some_and(is_ready) {
                return;
            }
        }
    }

    /// Copies all output that has been written so far.
    fn flush(&self) {
        for (pipe, log) in &self.output {
            // The pipe may be empty.
            let _ = log.copy_from(pipe);
        }
    }

    /// Collects the children that have ended, and records the status of the command. Returns whether any is left.
    fn reap(&self, command: Pid, has_ended: &mut bool) -> bool {
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((child, status))) if child == command && !*has_ended => {
                    *has_ended = true;
                    self.flush();
                    // If this fails, the command counts as killed.
                    let _ = self.write(Some(status.as_raw()));
                }
                Ok(Some(_)) | Err(Errno::INTR) => {}
                Ok(None) => return true,
                Err(_) => return false,
            }
        }
    }

    fn write(&self, status: Option<i32>) -> io::Result<()> {
        let version = StatusRecord::VERSION;
        let mut text = serde_json::to_vec(&StatusRecord { version, status })?;
        text.resize(StatusRecord::BYTES, b' ');
        self.status.write_all_at(&text, 0)
    }

    fn parent_runs(&self) -> bool {
        match self.parent.as_ref().map(read) {
            Some(Ok(stat)) => !is_zombie(&stat),
            Some(Err(error)) => error.raw_os_error() != Some(libc::ESRCH),
            None => true,
        }
    }

    /// Kills the processes that the command has left. An agent without cgroups would not find those that have their
    /// own session.
    fn kill_children(&self) {
        // In another PID namespace, the parent is invisible, and the list has the numbers of the agent's.
        let Some(children) = self.children.as_ref().filter(|_| getppid().is_some()) else {
            return;
        };
        loop {
            let list = read(children).unwrap_or_default();
            // Each number ends with a space. The last one may be cut off.
            let numbers = list.split_inclusive(' ');
            let pids = numbers.filter_map(|it| Pid::from_raw(it.strip_suffix(' ')?.parse().ok()?));
            let killed = pids.filter(|pid| kill_process(*pid, Signal::KILL).is_ok());
            let count = killed.count();
            if count == 0 {
                return;
            }
            // Their children then become ours.
            for _ in 0..count {
                let _ = wait(WaitOptions::empty());
            }
        }
    }
}

/// Reads the present content of a file in `/proc`.
fn read(file: &File) -> io::Result<String> {
    let mut text = vec![0; MAX_PROC_BYTES];
    let length = file.read_at(&mut text, 0)?;
    text.truncate(length);
    Ok(String::from_utf8_lossy(&text).into_owned())
}

/// Returns whether all threads of a process have ended, see proc_pid_stat(5).
fn is_zombie(stat: &str) -> bool {
    const FIELDS_BETWEEN_STATE_AND_THREADS: usize = 16;
    // The name is in parentheses, and can contain anything.
    let mut fields = stat
        .rsplit(')')
        .next()
        .unwrap_or_default()
        .split_whitespace();
    fields.next() == Some("Z") && fields.nth(FIELDS_BETWEEN_STATE_AND_THREADS) == Some("1")
}

fn is_readable(file: &impl AsFd) -> bool {
    let at_once = Timespec::default();
    poll(&mut [PollFd::new(file, PollFlags::IN)], Some(&at_once)) == Ok(1)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use rustix::process::{WaitId, WaitIdOptions, waitid};

    use super::*;

    #[test]
    fn a_parent_has_ended_before_it_is_reaped() {
        let mut child = Command::new("sleep").arg("1000").spawn().unwrap();
        let status = tempfile::NamedTempFile::new().unwrap();
        let info = LaunchInfo {
            status_file: Some(status.path().to_owned()),
            joins: Some(child.id().cast_signed()),
            ..LaunchInfo::default()
        };
        let supervisor = Supervisor::open(&info).unwrap().unwrap();
        assert!(supervisor.parent_runs());
        child.kill().unwrap();
        let peek = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(Pid::from_child(&child)), peek).unwrap();
        assert!(!supervisor.parent_runs());
        child.wait().unwrap();
        assert!(!supervisor.parent_runs());
    }
}
