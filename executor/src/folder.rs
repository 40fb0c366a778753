//! The folder of a task that shares its executor with others.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::{env, io};

use messages::v1::TaskId;

use crate::output::Output;

/// Folder in the executor's sandbox with those of its tasks.
const TASKS: &str = "tasks";

/// The folder of a task, with the pipes to its logs.
#[derive(Debug)]
pub(crate) struct Folder {
    pub(crate) path: PathBuf,
    pub(crate) output: Output,
}

impl Folder {
    /// Creates the folder of a task in the executor's sandbox.
    pub(crate) fn create(sandbox: &Path, task: &TaskId) -> Result<Self, String> {
        let path = sandbox.join(TASKS).join(&task.value);
        let create = || {
            fs::create_dir_all(&path)?;
            let open = |name| {
                File::options()
                    .append(true)
                    .create(true)
                    .open(path.join(name))
            };
            Output::new(open("stdout")?.into(), open("stderr")?.into())
        };
        let output =
            create().map_err(|error| format!("Failed to create '{}': {error}", path.display()))?;
        Ok(Self { path, output })
    }

    /// Calls `start` with this folder as the working directory of the whole process. In a static program,
    /// `Command::current_dir` would make the standard library fork.
    pub(crate) fn enter<T>(&self, start: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let former = env::current_dir();
        env::set_current_dir(&self.path)?;
        let started = start();
        // The process has started, whether or not the former directory still exists.
        let _ = former.and_then(env::set_current_dir);
        started
    }
}
