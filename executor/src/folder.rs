//! The folder of a task that shares its executor with others.
//!
//! The executor stays in that folder while the task runs. The agent looks there for `mesos exec` and `mesos attach`, and
//! in a static program, `Command::current_dir` would make the standard library fork. Paths are relative, since the
//! folders above the sandbox may be closed to the task's user.

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{env, io};

use messages::v1::TaskId;
use rustix::process::fchdir;
use tracing::warn;

use crate::command::Variables;
use crate::output::Output;
use crate::uploads::Uploads;

/// Folder in the executor's sandbox with those of its tasks.
const TASKS: &str = "tasks";

/// A sandbox with folders for several tasks, which run in one container, one after another. The default executor uses
/// nested containers instead.
#[derive(Debug)]
pub(crate) struct SharedSandbox {
    path: PathBuf,
    handle: File,
    /// Whether the agent has made the sandbox the executor's `HOME`.
    is_home: bool,
    uploads: Mutex<Uploads>,
}

impl SharedSandbox {
    /// Opens the working directory, which is the sandbox.
    pub(crate) fn open() -> io::Result<Self> {
        let current = env::current_dir()?;
        Ok(Self {
            is_home: env::var_os("HOME").is_some_and(|home| home == current),
            path: env::var_os("MESOS_SANDBOX").map_or(current, PathBuf::from),
            handle: File::open(".")?,
            uploads: Mutex::new(Uploads::read(Path::new("."))?),
        })
    }

    /// Creates the folder of a task with its uploads, and enters it. Returns the pipes to its logs.
    pub(crate) fn enter_folder(&self, task: &TaskId) -> Result<Output, String> {
        let folder = Path::new(TASKS).join(&task.value);
        let enter = || {
            fs::create_dir_all(&folder)?;
            self.uploads().provide(&folder)?;
            env::set_current_dir(&folder)?;
            let open = |name| File::options().append(true).create(true).open(name);
            Output::new(
                open("stdout")?.into(),
                open("stderr")?.into(),
                File::open(".").ok(),
            )
        };
        enter().map_err(|error| {
            self.leave_folder();
            let path = self.path.join(&folder);
            format!("Failed to create '{}': {error}", path.display())
        })
    }

    /// Returns to the sandbox, and takes the task's large uploads back. Can be repeated.
    pub(crate) fn leave_folder(&self) {
        match fchdir(&self.handle) {
            Ok(()) => self.uploads().take_back(),
            Err(error) => warn!(%error, "cannot return to the sandbox"),
        }
    }

    /// Changes the variables that a task's own executor would have with other values.
    pub(crate) fn adapt(&self, variables: &mut Variables, task: &TaskId) {
        let folder = self.path.join(TASKS).join(&task.value);
        for name in ["MESOS_SANDBOX", "MESOS_DIRECTORY", "PWD"] {
            variables.insert(name.into(), folder.clone().into());
        }
        // Scripts use this to tell command tasks apart, since their own executors have their IDs.
        variables.insert("MESOS_EXECUTOR_ID".into(), task.value.clone().into());
        let home = OsString::from("HOME");
        if self.is_home && variables.get(&home) == env::var_os(&home).as_ref() {
            variables.insert(home, folder.into());
        }
    }

    fn uploads(&self) -> MutexGuard<'_, Uploads> {
        self.uploads.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether the sandbox's filesystem has no room for a further small file.
pub(crate) fn is_disk_full() -> bool {
    const SMALL_FILE_BYTES: u64 = 64 << 10;
    // An image has its own working directory. Without one, the folders above the sandbox may be closed to this user.
    let sandbox = std::env::var_os("MESOS_SANDBOX").unwrap_or_default();
    let disk = rustix::fs::statvfs(sandbox).or_else(|_| rustix::fs::statvfs("."));
    disk.is_ok_and(|disk| {
        let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
        (disk.f_blocks > 0 && free_bytes < SMALL_FILE_BYTES)
            || (disk.f_files > 0 && disk.f_favail == 0)
    })
}
