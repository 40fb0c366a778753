//! Programs, files and locks, as the networks of groups use them.

use std::fs::{self, File, Permissions, TryLockError};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use agent_processes::programs::{self, search_path};
use futures_util::future::join3;
use runtime_core::units::DurationText;
use rustix::process::Pid;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;
use tokio::sync::Semaphore;
use tokio::time::sleep;

use crate::Error;
use crate::{failed, invalid, namespace};
use agent_processes::process::Process;

/// Polling interval while another thread or agent holds a lock.
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Number of a hash's digits in a name. That of an interface has at most 15 characters.
const HASH_DIGITS: usize = 13;

/// Maximum number of programs that run at the same time.
const MAX_PROGRAMS_AT_ONCE: usize = 32;
/// Maximum size of a program's output that is read.
const MAX_OUTPUT_BYTES: u64 = 1 << 20;
/// Maximum length of a program's own text in an error.
const MAX_MESSAGE_CHARS: usize = 1000;

/// The runner of `ip`, `nft` and `wg`, which limits their number and their time.
#[derive(Debug)]
pub(crate) struct Tools {
    timeout: Duration,
    permits: Semaphore,
}

impl Tools {
    pub(crate) const fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            permits: Semaphore::const_new(MAX_PROGRAMS_AT_ONCE),
        }
    }

    /// Runs a program in the agent's namespace, and returns its output.
    pub(crate) async fn run(&self, words: &[&str], input: &str) -> Result<String, Error> {
        let (name, arguments) = words.split_first().unwrap_or((&"", &[]));
        let mut command = command(name);
        command.args(arguments);
        self.output_of(name, command, input).await
    }

    /// Like [`run`](Self::run), in the namespace of the container or router with the folder `owner`.
    pub(crate) async fn run_in(
        &self,
        owner: &Path,
        words: &[&str],
        input: &str,
    ) -> Result<String, Error> {
        let mut command = command("nsenter");
        command
            .arg(format!("--net={}", namespace::path(owner).display()))
            .args(words);
        let name = words.first().copied().unwrap_or_default();
        self.output_of(name, command, input).await
    }

    /// Runs a command with pipes. It gets no file: Ubuntu's profile for `wg` refuses even those that it inherits.
    async fn output_of(
        &self,
        name: &str,
        mut command: Command,
        input: &str,
    ) -> Result<String, Error> {
        let _permit = self.permits.acquire().await;
        let running = async {
            let (stdout, to_stdout) = io::pipe()?;
            let (stderr, to_stderr) = io::pipe()?;
            command.stdout(to_stdout).stderr(to_stderr);
            let executing = programs::execute(command, input, self.timeout, drop);
            let (status, stdout, stderr) =
                join3(executing, read_pipe(stdout), read_pipe(stderr)).await;
            io::Result::Ok((status?, stdout?, stderr?))
        };
        Err(invalid(match running.await {
            Ok((Some(status), stdout, _)) if status.success() => return Ok(stdout),
            Ok((Some(status), _, stderr)) => format!(
                "'{name}' failed ({status}): {:.MAX_MESSAGE_CHARS$}",
                stderr.trim()
            ),
            Ok((None, ..)) => format!(
                "'{name}' was killed after {}; raise --network_cni_plugin_timeout",
                DurationText(self.timeout)
            ),
            Err(error) => format!("cannot run '{name}': {error}"),
        }))
    }
}

async fn read_pipe(pipe: io::PipeReader) -> io::Result<String> {
    let pipe = pipe::Receiver::from_owned_fd(pipe.into())?;
    let mut bytes = Vec::new();
    pipe.take(MAX_OUTPUT_BYTES).read_to_end(&mut bytes).await?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Creates a command that has none of the agent's variables.
pub(crate) fn command(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    command.env_clear().env("PATH", search_path());
    command
}

pub(crate) fn is_installed(program: &str) -> bool {
    let path: Vec<_> = std::env::split_paths(&search_path()).collect();
    programs::find(program, &path).is_some()
}

/// A program that outlives the agent. This file names its process.
#[derive(Debug)]
pub(crate) struct Helper(pub(crate) PathBuf);

impl Helper {
    pub(crate) fn start(&self, command: &mut Command) -> Result<(), Error> {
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

    pub(crate) fn runs(&self) -> bool {
        self.process().is_some_and(|it| !it.has_exited())
    }

    pub(crate) async fn stop(&self) {
        if let Some(process) = self.process() {
            process.kill();
            let _ = process.exited().await;
        }
    }
}

/// Creates a folder that all can read, and locks it against other threads and agents until the result is dropped.
pub(crate) async fn lock(folder: &Path) -> Result<File, Error> {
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
pub(crate) fn create_public(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    fs::set_permissions(folder, Permissions::from_mode(0o755))
}

/// Replaces a file at once, by one that all can read.
pub(crate) fn replace(path: &Path, text: &str) -> Result<(), Error> {
    let new = path.with_added_extension("new");
    fs::write(&new, text)
        .and_then(|()| fs::set_permissions(&new, Permissions::from_mode(0o644)))
        .and_then(|()| fs::rename(&new, path))
        .map_err(failed("write", path))
}

/// Returns the text of a file, or an empty one.
pub(crate) fn text_of(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

/// Sets variables below `net.ipv4` in the namespace of a container or router. A new one has those of the machine.
pub(crate) fn set_ipv4(owner: &Path, settings: &[(&str, u8)]) -> Result<(), Error> {
    let set = |(name, value): &(&str, u8)| {
        let path = Path::new("/proc/sys/net/ipv4").join(name);
        fs::write(&path, value.to_string()).map_err(failed("write", &path))
    };
    let done = namespace::enter(owner, || Ok(settings.iter().try_for_each(set)));
    done.map_err(failed("enter", &namespace::path(owner)))?
}

pub(crate) fn short_hash(text: &str) -> String {
    model::host_secret::hash(text)
        .chars()
        .take(HASH_DIGITS)
        .collect()
}
