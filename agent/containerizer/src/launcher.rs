//! The two ways to start containers and to find their processes, and the start of the launch helper.

use std::ffi::CStr;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::{AsRawFd as _, RawFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

use launch::{INPUT_FILE, LaunchInfo};
use model::ids::ContainerId;
use nix::spawn::{PosixSpawnAttr, PosixSpawnFileActions, PosixSpawnFlags, posix_spawn};
use nix::sys::signal::SigSet;
use rustix::process::Pid;
use tokio::io::AsyncReadExt as _;

use crate::cgroups::Cgroups;
use crate::isolator::IsolatorError;
use crate::process::{KillError, Process, ProcessId, kill_all};
use crate::process_table::{Entry, ProcessTable};
use crate::sandbox::Output;

/// File name of the launch helper.
pub(crate) const HELPER: &str = "mesos-containerizer";

const STDIN: RawFd = 0;
const STDOUT: RawFd = 1;
const STDERR: RawFd = 2;

/// Maximum length of the helper's error.
const MAX_ERROR_BYTES: u64 = 4096;

/// The flag `--launcher`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Launcher {
    /// `posix`: the processes of a container are found by their sessions and ancestors.
    Posix,
    /// `linux`: each container has a cgroup, which only processes of root can leave.
    Linux,
}

/// `--launcher` is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown launcher '{0}', use --launcher=linux or --launcher=posix")]
pub struct LauncherError(String);

impl FromStr for Launcher {
    type Err = LauncherError;

    fn from_str(text: &str) -> Result<Self, LauncherError> {
        match text {
            "posix" => Ok(Self::Posix),
            "linux" => Ok(Self::Linux),
            other => Err(LauncherError(other.to_owned())),
        }
    }
}

/// Finds and kills the processes of containers.
#[derive(Debug, Clone)]
pub(crate) enum Processes {
    BySession,
    ByCgroup(Arc<Cgroups>),
}

impl Processes {
    /// Creates the cgroups of a container, if this launcher uses any.
    pub(crate) fn create(&self, id: &ContainerId) -> Result<(), IsolatorError> {
        match self {
            Self::BySession => Ok(()),
            Self::ByCgroup(cgroups) => cgroups.create(id),
        }
    }

    /// Returns the files through which the launch helper enters the cgroups of a container.
    pub(crate) fn entry_files(&self, id: &ContainerId) -> Vec<PathBuf> {
        match self {
            Self::BySession => Vec::new(),
            Self::ByCgroup(cgroups) => cgroups.entry_files(id),
        }
    }

    /// Adds a process to a container, before it starts others.
    pub(crate) fn add(&self, id: &ContainerId, process: ProcessId) -> Result<(), IsolatorError> {
        match self {
            Self::BySession => Ok(()),
            Self::ByCgroup(cgroups) => cgroups.add(id, process.pid),
        }
    }

    /// Returns the processes of a container. `root` was its first one.
    pub(crate) fn members<'a>(
        &self,
        id: &ContainerId,
        root: ProcessId,
        table: &'a ProcessTable,
    ) -> Vec<&'a Entry> {
        match self {
            Self::BySession => table.members(root, &mut Default::default()),
            Self::ByCgroup(cgroups) => table.find(&cgroups.processes(id).unwrap_or_default()),
        }
    }

    /// Kills all processes of a container. Blocks until they have ended.
    pub(crate) fn kill(&self, id: &ContainerId, root: ProcessId) -> Result<(), KillError> {
        match self {
            Self::ByCgroup(cgroups) => cgroups.kill(id),
            Self::BySession => kill_sessions(root),
        }
    }
}

/// Kills the process `root` with all that it has started. Blocks until they have ended.
pub(crate) fn kill_sessions(root: ProcessId) -> Result<(), KillError> {
    let mut sessions = Default::default();
    let living = || {
        let table = ProcessTable::read()?;
        let members = table.members(root, &mut sessions).into_iter();
        let living = members.filter(|entry| !entry.is_zombie);
        Ok(living.map(Entry::id).collect())
    };
    kill_all(living, || {})
}

/// The launch helper of a container, which waits for its [`LaunchInfo`].
#[derive(Debug)]
pub(crate) struct Helper {
    pub(crate) process: Arc<Process>,
    socket: UnixStream,
}

/// The launch helper can't be started.
#[derive(Debug, thiserror::Error)]
#[error("cannot start '{}': {reason}", helper.display())]
pub(crate) struct HelperError {
    helper: PathBuf,
    reason: io::Error,
}

impl Helper {
    /// Starts the helper of a container with these files. Blocks for as long as posix_spawn(3) does.
    pub(crate) fn start(
        launcher_dir: &Path,
        output: &Output,
        input: Option<&File>,
    ) -> Result<Self, HelperError> {
        let helper = launcher_dir.join(HELPER);
        let start = || {
            let (socket, theirs) = UnixStream::pair()?;
            let mut files = PosixSpawnFileActions::init()?;
            files.add_dup2(theirs.as_raw_fd(), STDIN)?;
            files.add_dup2(output.stdout.as_raw_fd(), STDOUT)?;
            files.add_dup2(output.stderr.as_raw_fd(), STDERR)?;
            // Last, since one of the others may have this number.
            if let Some(input) = input {
                files.add_dup2(input.as_raw_fd(), INPUT_FILE)?;
            }
            let arguments = [c"mesos-containerizer", c"launch"];
            let process = Arc::new(spawn(&helper, &files, &arguments)?);
            Ok(Self { process, socket })
        };
        start().map_err(|reason| HelperError { helper, reason })
    }

    /// Lets the helper execute the command. Blocks until it has read the message.
    pub(crate) fn go(&mut self, info: &LaunchInfo) -> io::Result<()> {
        self.socket.write_all(&serde_json::to_vec(info)?)?;
        self.socket.shutdown(std::net::Shutdown::Write)
    }

    /// Waits until the command is executed. The error says why it is not.
    pub(crate) async fn executed(self) -> Result<(), String> {
        let read = async {
            self.socket.set_nonblocking(true)?;
            let socket = tokio::net::UnixStream::from_std(self.socket)?;
            let mut text = Vec::new();
            socket.take(MAX_ERROR_BYTES).read_to_end(&mut text).await?;
            Ok::<_, io::Error>(text)
        };
        match read.await {
            Ok(text) if text.is_empty() => Ok(()),
            Ok(text) => Err(String::from_utf8_lossy(&text).into_owned()),
            Err(error) => Err(format!("the launch helper failed: {error}")),
        }
    }
}

/// Starts a program with an empty environment. A fork of the agent would cost by the size of its memory,
/// so the program itself does everything that posix_spawn(3) can't do.
fn spawn(
    program: &Path,
    files: &PosixSpawnFileActions,
    arguments: &[&CStr],
) -> io::Result<Process> {
    let environment: [&CStr; 0] = [];
    let pid = posix_spawn(program, files, &attributes()?, arguments, &environment)?;
    let pid = Pid::from_raw(pid.as_raw()).ok_or(io::ErrorKind::InvalidData)?;
    Process::adopt(pid)
}

/// Resets all signals. Containers must not inherit those that the agent ignores or blocks, for example
/// because nohup(1) has started it.
fn attributes() -> nix::Result<PosixSpawnAttr> {
    let mut attributes = PosixSpawnAttr::init()?;
    attributes.set_flags(
        PosixSpawnFlags::POSIX_SPAWN_SETSIGDEF | PosixSpawnFlags::POSIX_SPAWN_SETSIGMASK,
    )?;
    attributes.set_sigdefault(&SigSet::all())?;
    attributes.set_sigmask(&SigSet::empty())?;
    Ok(attributes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn launchers_are_named_as_in_apache_mesos() {
        assert_eq!("posix".parse(), Ok(Launcher::Posix));
        assert_eq!("linux".parse(), Ok(Launcher::Linux));
        let error = "Posix".parse::<Launcher>().unwrap_err();
        assert!(error.to_string().contains("--launcher=posix"), "{error}");
    }
}
