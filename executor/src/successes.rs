//! Notes the successes of a batch's commands in the sandbox, so that they outlive the executor.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use extensions::results::SUCCESSES_FILE;
use messages::v1::TaskId;

/// A note proves nothing after a power cut, since it may have reached the disk before the result. So it names its boot.
static BOOT_ID: LazyLock<String> =
    LazyLock::new(|| fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default());

/// Appends a task to the [`SUCCESSES_FILE`]. Without the note, the command runs again if its container ends too early.
pub fn note(task: &TaskId) {
    let line = format!("{} {}\n", BOOT_ID.trim(), task.value);
    let append = |folder: &Path| -> io::Result<()> {
        let mut options = File::options();
        let mut file = options
            .append(true)
            .create(true)
            .open(folder.join(SUCCESSES_FILE))?;
        file.write_all(line.as_bytes())
    };
    // An image has its own working directory. Without one, the folders above the sandbox may be closed to this user.
    let sandbox = std::env::var_os("MESOS_SANDBOX").map(PathBuf::from);
    if let Err(error) = append(&sandbox.unwrap_or_default()).or_else(|_| append(Path::new("."))) {
        tracing::info!(%error, "cannot note the task's success");
    }
}
