//! The launch helper `mesos-containerizer`. It becomes the first process of a container: it enters the
//! sandbox, gives up what the task must not have, and executes the command.
//!
//! The agent has many threads, so it can't run code between fork and exec. It starts this small program
//! with one thread instead. The helper's standard input is a socket:
//!
//! 1. The agent records the helper's process ID and sets the limits of its container.
//! 2. Only then it sends a [`LaunchInfo`]. If the agent dies before that, the helper exits.
//! 3. If a step fails, the helper sends the reason and exits. Otherwise the socket closes when the
//!    command is executed.

mod command;
mod info;
mod mounts;
mod namespaces;
mod privileges;

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::{Component, Path};
use std::process::ExitCode;

use nix::unistd::Pid;
use rustix::fs::{CWD, Mode, OFlags, openat};
use rustix::io::Errno;
use thiserror::Error;

pub use info::{
    Capabilities, Credentials, INPUT_FILE, Input, Instruction, LaunchInfo, Namespaces, Volume,
};

const USAGE: &str = "Usage: mesos-containerizer launch
Starts the command of a container. Only the agent runs this program, with a socket as its standard
input.
";

/// A step that failed.
#[derive(Debug, Error)]
#[error("Failed to {step}: {reason}")]
pub(crate) struct LaunchError {
    step: String,
    reason: io::Error,
}

/// Names the step in which an error occurred.
pub(crate) fn failed<E: Into<io::Error>>(step: impl Into<String>) -> impl FnOnce(E) -> LaunchError {
    let step = step.into();
    move |reason| LaunchError {
        step,
        reason: reason.into(),
    }
}

/// Runs the program.
pub fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["launch"] => launch(),
        ["help" | "--help"] => {
            let _ = io::stdout().write_all(USAGE.as_bytes());
            ExitCode::SUCCESS
        }
        _ => {
            let _ = io::stderr().write_all(USAGE.as_bytes());
            ExitCode::from(2)
        }
    }
}

fn launch() -> ExitCode {
    let Ok(mut agent) = take_socket() else {
        return ExitCode::FAILURE;
    };
    let mut text = Vec::new();
    // The message is incomplete if the agent has died. There is nobody to tell then.
    let info = agent.read_to_end(&mut text).ok();
    let Some(info) = info.and_then(|_| serde_json::from_slice::<LaunchInfo>(&text).ok()) else {
        return ExitCode::FAILURE;
    };
    // First, since the container whose namespaces are entered may have a `/proc` of its own making.
    let opened = open_input(info.input).map_err(failed("open the standard input"));
    let error = match opened.and_then(|()| separate(&info)) {
        Ok(None) => start(&info),
        Ok(Some(child)) => {
            // The agent waits until no process has the socket any more.
            drop(agent);
            namespaces::exit_with_status_of(child)
        }
        Err(error) => error,
    };
    let _ = agent.write_all(error.to_string().as_bytes());
    ExitCode::FAILURE
}

/// Takes the agent's socket from standard input. The command gets `/dev/null` there, and no other file
/// of the agent.
fn take_socket() -> io::Result<UnixStream> {
    close_on_exec()?;
    let agent = rustix::stdio::stdin().try_clone_to_owned()?;
    rustix::stdio::dup2_stdin(File::open("/dev/null")?)?;
    Ok(agent.into())
}

/// Marks all files but the three standard ones to be closed when the command is executed.
fn close_on_exec() -> io::Result<()> {
    for entry in fs::read_dir("/proc/self/fd")? {
        let number = entry?.file_name().to_string_lossy().parse();
        let number: libc::c_int = number.map_err(io::Error::other)?;
        #[expect(unsafe_code, reason = "safe wrappers need the owner of the file")]
        // SAFETY: the call takes no pointers, and closes nothing yet.
        if number > libc::STDERR_FILENO
            && unsafe { libc::fcntl(number, libc::F_SETFD, libc::FD_CLOEXEC) } != 0
        {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(())
}

/// Separates this process from the agent's cgroups, session and namespaces. If a child has to go on
/// in its place, returns the child's ID.
fn separate(info: &LaunchInfo) -> Result<Option<Pid>, LaunchError> {
    for file in &info.cgroups {
        let step = format!("enter a cgroup through '{}'", file.display());
        fs::write(file, "0").map_err(failed(step))?;
    }
    rustix::process::setsid().map_err(failed("create a session"))?;
    namespaces::enter(info)
}

/// Replaces the empty standard input.
fn open_input(input: Input) -> io::Result<()> {
    if input == Input::Empty {
        return Ok(());
    }
    let path = format!("/proc/self/fd/{INPUT_FILE}");
    let file = File::options()
        .read(true)
        .write(input == Input::Terminal)
        .open(path)?;
    Ok(rustix::stdio::dup2_stdin(file)?)
}

/// Changes to the sandbox. That of a nested container is in its parent's, whose user can put links on the way.
fn enter_sandbox(info: &LaunchInfo) -> io::Result<()> {
    if info.joins.is_none() {
        return std::env::set_current_dir(&info.directory);
    }
    let sandbox = open_folder_without_links(CWD, &info.directory)?;
    Ok(rustix::process::fchdir(sandbox)?)
}

/// Opens a folder one component at a time, so that others can't redirect the path meanwhile. A relative path
/// begins at `start`. The result only serves to resolve paths (`O_PATH`).
///
/// # Errors
///
/// Fails if the path contains a symbolic link or `..`, or if there is no such folder.
pub fn open_folder_without_links(start: impl AsFd, path: &Path) -> io::Result<OwnedFd> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mut folder: Option<OwnedFd> = None;
    for component in path.components() {
        if component == Component::ParentDir {
            return Err(Errno::XDEV.into());
        }
        let above = folder.as_ref().map_or(start.as_fd(), AsFd::as_fd);
        folder = Some(openat(above, component.as_os_str(), flags, Mode::empty())?);
    }
    folder.map_or_else(|| Ok(openat(start, ".", flags, Mode::empty())?), Ok)
}

/// Prepares this process and executes the command. Returns the reason if a step fails.
fn start(info: &LaunchInfo) -> LaunchError {
    let prepare = || {
        if info.input == Input::Terminal {
            rustix::process::ioctl_tiocsctty(rustix::stdio::stdin())
                .map_err(failed("take the terminal"))?;
        }
        mounts::mount_all(info)?;
        // The folder above the sandbox may be closed to the task's user, so enter the sandbox first.
        let directory = info.directory.display();
        enter_sandbox(info).map_err(failed(format!("enter the sandbox '{directory}'")))?;
        privileges::limit(info)?;
        if info.folder.as_os_str().is_empty() {
            return Ok(());
        }
        let folder = info.folder.display();
        std::env::set_current_dir(&info.folder).map_err(failed(format!("enter '{folder}'")))
    };
    match prepare() {
        Ok(()) => command::execute(info),
        Err(error) => error,
    }
}
