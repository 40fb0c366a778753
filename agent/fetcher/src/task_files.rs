//! Files that come with the task, in `TaskInfo.data`. `mesos-scheduler` sends those of a definition
//! this way.

use std::fs::Permissions;
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;

use base64::prelude::{BASE64_STANDARD, Engine as _};
pub(crate) use model::sandbox::TASK_FILES_URI as URI;
use serde::Deserialize;

use crate::sandbox::Sandbox;
use crate::uri;

/// The sticky bit, which Linux ignores on a file. The agent doesn't serve a file that has it, unless
/// everybody may write to that file.
const SECRET_BIT: u32 = 0o1000;

/// The task's data.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Delivery {
    Files(Vec<DeliveredFile>),
    /// The reason why the scheduler could not make the files.
    Error(String),
}

#[derive(Deserialize)]
struct DeliveredFile {
    path: String,
    mode: u32,
    base64: String,
    has_secret: bool,
}

/// Writes the files in a task's data. No error has a part of their content.
pub(crate) fn write_all(data: &[u8], sandbox: &Sandbox) -> Result<(), String> {
    match serde_json::from_slice(data) {
        Ok(Delivery::Files(files)) => files.iter().try_for_each(|file| {
            let written = file.write(sandbox);
            written.map_err(|error| format!("Failed to write '{}': {error}", file.path))
        }),
        Ok(Delivery::Error(reason)) => Err(reason),
        Err(_) => Err("the task's data is not a list of files".to_owned()),
    }
}

impl DeliveredFile {
    fn write(&self, sandbox: &Sandbox) -> io::Result<()> {
        let path = uri::output_file(&self.path).map_err(io::Error::other)?;
        let content = BASE64_STANDARD.decode(&self.base64);
        let content = content.map_err(|_| io::Error::other("its content is not base64"))?;
        let mode = match self.has_secret {
            true => self.mode & 0o775 | SECRET_BIT,
            false => self.mode & 0o777,
        };
        let mut file = sandbox.create(&path, 0)?;
        // Unlike the mode of a new file, this one doesn't depend on the umask.
        file.set_permissions(Permissions::from_mode(mode))?;
        file.write_all(&content)
    }
}
