//! Programs, files and locks, as the networks of groups use them.

use std::fs::{self, File, Permissions, TryLockError};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::Pid;
use tokio::time::sleep;

use super::super::plugin::{self, Plugins};
use super::super::{failed, invalid, namespace};
use crate::isolator::{IsolatorError, write};
use crate::process::Process;

/// Polling interval while another thread or agent holds a lock.
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Number of a hash's digits in a name. That of an interface has at most 15 characters.
const HASH_DIGITS: usize = 13;

/// The runner of `ip`, `nft` and `wg`, with the limits of CNI plugins.
#[derive(Debug)]
pub(super) struct Tools(pub(super) Plugins);

impl Tools {
    /// Runs a program in the agent's namespace, and returns its output.
    pub(super) async fn run(&self, words: &[&str], input: &str) -> Result<String, IsolatorError> {
        let (name, arguments) = words.split_first().unwrap_or((&"", &[]));
        let mut command = command(name);
        command.args(arguments);
        let output = self.0.run_piped(name, command, input).await;
        output.map_err(|it| invalid(it.to_string()))
    }

    /// Like [`run`](Self::run), in the namespace of the container or router with the folder `owner`.
    pub(super) async fn run_in(
        &self,
        owner: &Path,
        words: &[&str],
        input: &str,
    ) -> Result<String, IsolatorError> {
        let mut command = command("nsenter");
        command
            .arg(format!("--net={}", namespace::path(owner).display()))
            .args(words);
        let name = words.first().copied().unwrap_or_default();
        let output = self.0.run_piped(name, command, input).await;
        output.map_err(|it| invalid(it.to_string()))
    }
}

/// Creates a command that has none of the agent's variables.
pub(super) fn command(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    command.env_clear().env("PATH", plugin::search_path());
    command
}

pub(super) fn is_installed(program: &str) -> bool {
    let path: Vec<_> = std::env::split_paths(&plugin::search_path()).collect();
    plugin::find(program, &path).is_ok()
}

/// A program that outlives the agent. This file names its process.
#[derive(Debug)]
pub(super) struct Helper(pub(super) PathBuf);

impl Helper {
    pub(super) fn start(&self, command: &mut Command) -> Result<(), IsolatorError> {
        let program = PathBuf::from(command.get_program());
        let child = command.stderr(Stdio::null()).process_group(0).spawn();
        let process = child.and_then(|it| Process::adopt(Pid::from_child(&it)));
        let process = process.map_err(failed("start", &program))?;
        let noted = replace(&self.0, &serde_json::to_string(&process.id())?);
        if noted.is_err() {
            process.kill();
        }
        tokio::spawn(async move { process.exited().await.map(|()| process.reap()) });
        noted
    }

    fn process(&self) -> Option<Process> {
        Process::find(serde_json::from_slice(&fs::read(&self.0).ok()?).ok()?).ok()?
    }

    pub(super) fn runs(&self) -> bool {
        self.process().is_some_and(|it| !it.has_exited())
    }

    pub(super) async fn stop(&self) {
        if let Some(process) = self.process() {
            process.kill();
            let _ = process.exited().await;
        }
    }
}

/// Creates a folder that all can read, and locks it against other threads and agents until the result is dropped.
pub(super) async fn lock(folder: &Path) -> Result<File, IsolatorError> {
    loop {
        let attempt = || {
            create_public(folder)?;
            let file = File::open(folder)?;
            match file.try_lock() {
                // The former holder may have removed the folder.
                Ok(()) => {
                    Ok((fs::metadata(folder)?.ino() == file.metadata()?.ino()).then_some(file))
                }
                Err(TryLockError::WouldBlock) => Ok(None),
                Err(TryLockError::Error(error)) => Err(error),
            }
        };
        match attempt() {
            Ok(Some(file)) => return Ok(file),
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(failed("lock", folder)(error));
            }
            _ => sleep(LOCK_POLL_INTERVAL).await,
        }
    }
}

/// Creates a folder that all can read, whatever the agent's umask is.
pub(super) fn create_public(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    fs::set_permissions(folder, Permissions::from_mode(0o755))
}

/// Replaces a file at once, by one that all can read.
pub(super) fn replace(path: &Path, text: &str) -> Result<(), IsolatorError> {
    let new = path.with_added_extension("new");
    fs::write(&new, text)
        .and_then(|()| fs::set_permissions(&new, Permissions::from_mode(0o644)))
        .and_then(|()| fs::rename(&new, path))
        .map_err(failed("write", path))
}

/// Returns the text of a file, or an empty one.
pub(super) fn text_of(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

/// Sets variables below `net.ipv4` in the namespace of a container or router. A new one has those of the machine.
pub(super) fn set_ipv4(owner: &Path, settings: &[(&str, u8)]) -> Result<(), IsolatorError> {
    let set =
        |(name, value): &(&str, u8)| write(&Path::new("/proc/sys/net/ipv4").join(name), value);
    let done = namespace::enter(owner, || Ok(settings.iter().try_for_each(set)));
    done.map_err(failed("enter", &namespace::path(owner)))?
}

pub(super) fn short_hash(text: &str) -> String {
    model::host_secret::hash(text)
        .chars()
        .take(HASH_DIGITS)
        .collect()
}
