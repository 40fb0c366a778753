//! Starts programs by the rules of execvp(3). The standard library uses the faster posix_spawn(3), which has others.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use crate::command::{Command, SHELL};

/// Search path of commands whose environment has none.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Finds a command's program, and calls `start` with its path and all arguments until one can be started.
///
/// A name without a slash is sought in the command's own `PATH`. A task with a `folder` starts there, and its
/// programs are sought there first, as in Apache Mesos.
pub(crate) fn start<T>(
    command: &Command,
    folder: Option<&Path>,
    mut start: impl FnMut(&Path, &[&OsStr]) -> io::Result<T>,
) -> io::Result<T> {
    let arguments: Vec<&OsStr> = command.arguments.iter().map(OsStr::new).collect();
    let mut reason = Errno::NOENT;
    for file in candidates(command, folder) {
        // Looking is much cheaper than a failed start.
        let found = folder.unwrap_or(Path::new("")).join(&file).metadata();
        let error = match found.and_then(|_| start(&file, &arguments)) {
            Ok(started) => return Ok(started),
            Err(error) => error,
        };
        match Errno::from_io_error(&error) {
            Some(Errno::NOENT | Errno::NOTDIR | Errno::STALE | Errno::NODEV | Errno::TIMEDOUT) => {}
            // A later folder may have a file that can be executed.
            Some(Errno::ACCESS) => reason = Errno::ACCESS,
            // A script without `#!`.
            Some(Errno::NOEXEC) => {
                let mut words = vec![OsStr::new(SHELL), file.as_os_str()];
                words.extend(arguments.iter().skip(1));
                return start(Path::new(SHELL), &words);
            }
            _ => return Err(error),
        }
    }
    Err(reason.into())
}

/// Returns the paths at which the program may be. Each has a slash, so that nobody else searches for it.
fn candidates(command: &Command, folder: Option<&Path>) -> Vec<PathBuf> {
    if command.program.contains('/') {
        return vec![PathBuf::from(&command.program)];
    }
    let path = command.variables.get(OsStr::new("PATH"));
    let path = path.map_or(DEFAULT_PATH.as_bytes(), |path| path.as_bytes());
    let listed = path.split(|byte| *byte == b':').map(|entry| match entry {
        b"" => Path::new("."),
        entry => Path::new(OsStr::from_bytes(entry)),
    });
    let folders = folder.into_iter().chain(listed);
    folders.map(|it| it.join(&command.program)).collect()
}
