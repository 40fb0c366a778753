//! The key for the tokens of default executors. It is random, and outlives the agent's process as they do.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

/// The file in the work directory. It has only the key's bytes; another format needs another name.
const NAME: &str = "meta/executors-1.key";

/// Returns the key in a work directory, or else stores a new one. It need not survive a power failure, since no
/// executor does.
pub(super) fn read_or_create(work_dir: &Path) -> [u8; 32] {
    let path = work_dir.join(NAME);
    if let Some(key) = fs::read(&path).ok().and_then(|it| it.try_into().ok()) {
        return key;
    }
    let key: [u8; 32] = rand::random();
    if let Err(error) = write(&path, &key) {
        let path = path.display();
        tracing::warn!(
            "groups of tasks will fail when the agent restarts: cannot write '{path}': {error}"
        );
    }
    key
}

fn write(path: &Path, key: &[u8]) -> io::Result<()> {
    let _ = fs::remove_file(path);
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(key)
}
