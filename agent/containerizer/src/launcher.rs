//! The processes of containers: the start of the launch helper, and the two ways to find and kill all others.
//!
//! [`Processes`] is the one owner of cgroups: it creates, adopts and removes them. Isolators only read and write
//! their control files.

use std::ffi::CStr;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd as _, RawFd};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::{Arc, OnceLock};

use launch::{INPUT_FILE, LaunchInfo, PROCEED};
use model::ids::ContainerId;
use nix::spawn::{PosixSpawnAttr, PosixSpawnFileActions, PosixSpawnFlags, posix_spawn};
use nix::sys::signal::SigSet;
use nix::sys::socket::{MsgFlags, send};
use rustix::fs::{MemfdFlags, SealFlags, fcntl_add_seals, memfd_create};
use rustix::process::{Pid, geteuid};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

use crate::cgroups::{Cgroups, Controller, Root, Wanted};
use crate::containerizer::LaunchError;
use crate::isolator::IsolatorError;
use crate::isolators::{IsolatorOptions, IsolatorsError};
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
    /// Selects the launcher, and prepares the cgroups that it and the isolators need.
    pub(crate) fn open(options: &IsolatorOptions) -> Result<Self, IsolatorsError> {
        let root: Root = options.cgroups_root.parse()?;
        let mut wanted = options.isolation.controllers();
        let needs_cgroups = wanted != Wanted::default();
        wanted.required.insert(Controller::Freezer);
        let open = || {
            let cgroups = Cgroups::open(&options.cgroups_hierarchy, &root, &wanted);
            cgroups.map(|cgroups| Self::ByCgroup(Arc::new(cgroups)))
        };
        match options.launcher {
            Some(Launcher::Posix) if needs_cgroups => Err(IsolatorsError::Launcher),
            Some(Launcher::Posix) => Ok(Self::BySession),
            None if !needs_cgroups && !geteuid().is_root() => Ok(Self::BySession),
            None if !needs_cgroups => Ok(open().unwrap_or_else(|error| {
                tracing::warn!(
                    "using --launcher=posix, so systemd needs KillMode=process to spare tasks: {error}"
                );
                Self::BySession
            })),
            Some(Launcher::Linux) | None => Ok(open()?),
        }
    }

    /// Returns the cgroups, if this launcher uses any.
    pub(crate) const fn cgroups(&self) -> Option<&Arc<Cgroups>> {
        match self {
            Self::BySession => None,
            Self::ByCgroup(cgroups) => Some(cgroups),
        }
    }

    /// Creates the cgroups of a container. Returns the files through which the launch helper enters them.
    pub(crate) fn create(&self, id: &ContainerId) -> Result<Vec<PathBuf>, IsolatorError> {
        match self {
            Self::BySession => Ok(Vec::new()),
            Self::ByCgroup(cgroups) => cgroups.create(id).map(|()| cgroups.entry_files(id)),
        }
    }

    /// Takes over a container of an earlier agent. `root` is or was its first process.
    pub(crate) fn adopt(&self, id: &ContainerId, root: ProcessId) -> Result<(), IsolatorError> {
        self.cgroups().map_or(Ok(()), |it| it.adopt(id, root))
    }

    /// Removes the cgroups of a container whose processes have ended.
    pub(crate) fn remove(&self, id: &ContainerId) {
        if let Some(cgroups) = self.cgroups() {
            cgroups.remove(id);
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

    /// Like [`kill`](Self::kill), but also reaches a first process that has not entered its cgroups yet, or that a
    /// privileged task has moved out.
    pub(crate) fn kill_with_first(
        &self,
        id: &ContainerId,
        first: &Process,
    ) -> Result<(), KillError> {
        self.kill(id, first.id())?;
        match first.has_exited() {
            true => Ok(()),
            false => kill_sessions(first.id()),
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

/// The file of the launch helper.
#[derive(Debug)]
pub(crate) struct HelperProgram {
    path: PathBuf,
    /// A copy in memory that nobody can change, once it is needed.
    sealed: OnceLock<File>,
}

impl HelperProgram {
    pub(crate) fn new(launcher_dir: &Path) -> Self {
        Self {
            path: launcher_dir.join(HELPER),
            sealed: OnceLock::new(),
        }
    }

    /// Returns the path to execute. The root of an image could overwrite the helper through `/proc/self/exe`
    /// (CVE-2019-5736), so a container that `is_confined` gets the sealed copy.
    pub(crate) fn path(&self, is_confined: bool) -> Result<PathBuf, LaunchError> {
        if !is_confined {
            return Ok(self.path.clone());
        }
        let copy = match self.sealed.get() {
            Some(copy) => copy,
            None => {
                let copy = self.seal().map_err(helper_failed)?;
                self.sealed.get_or_init(|| copy)
            }
        };
        Ok(format!("/proc/self/fd/{}", copy.as_raw_fd()).into())
    }

    fn seal(&self) -> io::Result<File> {
        let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
        // Linux knows `EXEC` since 6.3, and may then be set to need it.
        let created =
            memfd_create(HELPER, flags | MemfdFlags::EXEC).or_else(|_| memfd_create(HELPER, flags));
        let mut copy = File::from(created?);
        io::copy(&mut File::open(&self.path)?, &mut copy)?;
        let seals = SealFlags::WRITE | SealFlags::GROW | SealFlags::SHRINK | SealFlags::SEAL;
        fcntl_add_seals(&copy, seals)?;
        Ok(copy)
    }
}

/// The launch helper of a container. The crate `launch` describes the conversation with it.
#[derive(Debug)]
pub(crate) struct Helper {
    pub(crate) process: Arc<Process>,
    socket: UnixStream,
}

impl Helper {
    /// Starts the helper of a container with these files. Blocks for as long as posix_spawn(3) does.
    pub(crate) fn start(
        helper: &Path,
        output: &Output,
        input: Option<&File>,
    ) -> Result<Self, LaunchError> {
        let start = || {
            let (socket, theirs) = std::os::unix::net::UnixStream::pair()?;
            socket.set_nonblocking(true)?;
            let socket = UnixStream::from_std(socket)?;
            let mut files = PosixSpawnFileActions::init()?;
            files.add_dup2(theirs.as_raw_fd(), STDIN)?;
            files.add_dup2(output.stdout.as_raw_fd(), STDOUT)?;
            files.add_dup2(output.stderr.as_raw_fd(), STDERR)?;
            // Last, since one of the others may have this number.
            if let Some(input) = input {
                files.add_dup2(input.as_raw_fd(), INPUT_FILE)?;
            }
            let arguments = [c"mesos-containerizer", c"launch"];
            let process = Arc::new(spawn(helper, &files, &arguments)?);
            io::Result::Ok(Self { process, socket })
        };
        start().map_err(|reason| {
            LaunchError::Start(format!("cannot start '{}': {reason}", helper.display()))
        })
    }

    /// Sends the helper its message, and waits until the namespaces exist that it has to create.
    pub(crate) async fn separate(&mut self, info: &LaunchInfo) -> Result<(), LaunchError> {
        let line = serde_json::to_vec(info).map_err(io::Error::from);
        let mut line = line.map_err(helper_failed)?;
        line.push(b'\n');
        self.send(&line).await;
        if !info.reports_namespaces() {
            return Ok(());
        }
        match self.socket.read_u8().await.map_err(helper_failed)? {
            PROCEED => Ok(()),
            first => self.read_error(vec![first]).await,
        }
    }

    /// Lets the helper execute the command, and waits until it has.
    pub(crate) async fn execute(&mut self) -> Result<(), LaunchError> {
        self.send(&[PROCEED]).await;
        self.read_error(Vec::new()).await
    }

    /// Sends bytes to the helper. If it has ended, the next read tells why.
    async fn send(&mut self, bytes: &[u8]) {
        // Mostly all fit at once. Tokio would first wait for an event of the new socket.
        let sent = send(self.socket.as_raw_fd(), bytes, MsgFlags::MSG_NOSIGNAL).unwrap_or(0);
        let rest = bytes.get(sent..).unwrap_or_default();
        let _ = self.socket.write_all(rest).await;
    }

    /// Reads until the socket closes. Any text is the reason why the helper has failed.
    async fn read_error(&mut self, mut text: Vec<u8>) -> Result<(), LaunchError> {
        let mut rest = (&mut self.socket).take(MAX_ERROR_BYTES);
        let read = rest.read_to_end(&mut text).await;
        match text.is_empty() {
            true => read.map(drop).map_err(helper_failed),
            false => Err(LaunchError::Start(
                String::from_utf8_lossy(&text).into_owned(),
            )),
        }
    }
}

fn helper_failed(error: io::Error) -> LaunchError {
    LaunchError::Start(format!("the launch helper failed: {error}"))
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
