//! Runs a system's programs, such as `nft` or a CNI plugin, with a time limit.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncWriteExt as _;
use tokio::net::unix::pipe;
use tokio::time::timeout;

use crate::process::{Process, ProcessId};

/// The usual folders with programs.
pub const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Returns the `PATH` in which the agent and its helpers find programs such as `iptables`.
pub fn search_path() -> String {
    match std::env::var("PATH") {
        Ok(own) if !own.is_empty() => format!("{own}:{DEFAULT_PATH}"),
        _ => DEFAULT_PATH.to_owned(),
    }
}

/// Finds a program in folders.
pub fn find(name: &str, folders: &[PathBuf]) -> Option<PathBuf> {
    let is_program = |path: &PathBuf| {
        let found = path.metadata();
        found.is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
    };
    let found = folders
        .iter()
        .map(|folder| folder.join(name))
        .find(is_program);
    found.filter(|_| !name.contains('/'))
}

/// Returns the exit status of a program, or `None` if its time is up. Calls `on_start` before the program gets its input.
///
/// # Errors
///
/// Fails if it can't be started or watched.
pub async fn execute(
    mut command: Command,
    input: &str,
    time_limit: Duration,
    on_start: impl FnOnce(ProcessId),
) -> io::Result<Option<ExitStatus>> {
    let mut child = command.stdin(Stdio::piped()).process_group(0).spawn()?;
    let stdin = child.stdin.take();
    let process = Process::adopt(Pid::from_child(&child))?;
    on_start(process.id());
    let running = async {
        if let Some(stdin) = stdin {
            let mut stdin = pipe::Sender::from_owned_fd(OwnedFd::from(stdin))?;
            // If it has ended, its status tells why.
            let _ = stdin.write_all(input.as_bytes()).await;
        }
        process.exited().await
    };
    let ended = timeout(time_limit, running).await;
    if !matches!(ended, Ok(Ok(()))) {
        kill(&process).await;
    }
    let status = process.reap();
    ended.map_or(Ok(None), |ended| ended.map(|()| status))
}

/// Kills a program with those that it has started.
pub async fn kill(process: &Process) {
    // It may have ended.
    let _ = kill_process_group(process.pid(), Signal::KILL);
    process.kill();
    let _ = process.exited().await;
}
