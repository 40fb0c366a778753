//! Creating the agent's work directory.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use thiserror::Error;

/// Mode of a new work directory. The domain socket needs a folder that only its owner can write to.
const WORK_DIR_MODE: u32 = 0o755;

/// The work directory can't be created.
#[derive(Debug, Error)]
#[error("cannot create --work_dir '{}': {error}", path.display())]
pub struct WorkDirError {
    path: PathBuf,
    error: io::Error,
}

/// Creates the work directory and its parents, unless they exist.
///
/// # Errors
///
/// If a folder can't be created.
pub fn create_work_dir(path: &Path) -> Result<(), WorkDirError> {
    DirBuilder::new()
        .recursive(true)
        .mode(WORK_DIR_MODE)
        .create(path)
        .map_err(|error| WorkDirError {
            path: path.to_owned(),
            error,
        })
}
