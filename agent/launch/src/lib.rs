//! The launch helper `mesos-containerizer`. It becomes the first process of a container: it enters the
//! sandbox, gives up what the task must not have, and executes the command.
//!
//! The agent has many threads, so it can't run code between fork and exec. It starts this small program
//! with one thread instead. The helper's standard input is a socket:
//!
//! 1. The agent records the helper's process ID, and sends a [`LaunchInfo`] as a line of JSON.
//! 2. The helper enters its cgroups and namespaces. If it has created namespaces, it sends [`PROCEED`].
//! 3. The agent isolates the container and fetches its files. Then it sends [`PROCEED`].
//! 4. The helper executes the command, which closes the socket. For a nested container a child does that, and the
//!    helper stays as its supervisor (`supervisor.rs`).
//!
//! If a step fails, the helper sends the reason and exits. It also exits if the agent dies before step 4.
//!
//! `steps.rs` has the steps in their order, and `system.rs` the system calls that they make.

mod info;
mod path_walk;
mod steps;
mod supervisor;
mod system;

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::process::ExitCode;

use nix::sys::signal::{Signal, raise};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::Pid;
use rustix::process::{Resource, Rlimit, setrlimit};

pub use info::{
    Capabilities, Credentials, INPUT_FILE, ImageFiles, Input, Instruction, Kept, LaunchInfo,
    Namespaces, PROCEED, Root, Tmpfs, Volume,
};
pub use path_walk::{open_folder_without_links, read_in_root};
pub use supervisor::StatusRecord;
use supervisor::Supervisor;
use system::Linux;
pub use system::{compare_upload, list_upload, lock_volume};

const USAGE: &str = "Usage: mesos-containerizer launch
Starts the command of a container. Only the agent runs this program, with a socket as its standard
input.
";

/// Runs the program.
pub fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["launch"] => {
            // If the agent has died, there is nobody to tell.
            let _ = launch();
            ExitCode::FAILURE
        }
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

/// Carries out the agent's message. Only returns if a step fails, or with an error if the agent is gone.
fn launch() -> io::Result<()> {
    let mut agent = BufReader::new(take_socket()?);
    let mut line = Vec::new();
    agent.read_until(b'\n', &mut line)?;
    let info: LaunchInfo = serde_json::from_slice(&line)?;
    let not_supervised = |error| format!("Failed to supervise the command: {error}");
    let supervisor = match Supervisor::open(&info) {
        Ok(supervisor) => supervisor,
        Err(error) => return agent.get_mut().write_all(not_supervised(error).as_bytes()),
    };
    let error = match steps::separate(&mut Linux, &info) {
        Ok(None) => {
            if info.reports_namespaces() {
                agent.get_mut().write_all(&[PROCEED])?;
            }
            if info.pauses {
                agent.read_exact(&mut [PROCEED])?;
            }
            match supervisor.map(|mut it| (it.fork(&mut Linux), it)) {
                None | Some((Ok(None), _)) => steps::execute(&mut Linux, &info).to_string(),
                Some((Ok(Some(command)), supervisor)) => {
                    drop(agent);
                    supervisor.run(command)
                }
                Some((Err(error), _)) => not_supervised(error),
            }
        }
        Ok(Some(child)) => {
            // The agent waits until no process has the socket any more.
            drop(agent);
            exit_with_status_of(child)
        }
        Err(error) => error.to_string(),
    };
    agent.get_mut().write_all(error.as_bytes())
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

/// Waits for a child, and ends this process with the same status.
fn exit_with_status_of(child: Pid) -> ! {
    loop {
        match waitpid(child, None) {
            Ok(WaitStatus::Exited(_, status)) => std::process::exit(status),
            Ok(WaitStatus::Signaled(_, signal, _)) => end_by(signal),
            Err(nix::Error::ECHILD) => std::process::exit(1),
            _ => {}
        }
    }
}

fn end_by(signal: Signal) -> ! {
    // The child has left its core dump already.
    let none = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    let _ = setrlimit(Resource::Core, none);
    let _ = raise(signal);
    std::process::exit(128 + signal as i32)
}
