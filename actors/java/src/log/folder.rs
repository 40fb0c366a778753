//! The local path of a log, where Apache Mesos keeps a replica. Here it only guards against beginning
//! with an empty log by mistake, after which a framework would forget its tasks.

use std::fs;
use std::path::PathBuf;

use daemon::flags::ZkUrl;
use journal::LogError;
use tracing::warn;

use crate::ensemble::OpenError;

/// A file that each database of LevelDB has.
const LEVELDB_FILE: &str = "CURRENT";
/// The file that says that this machine has written to the log. Only its existence counts.
const MARK_FILE: &str = "log_in_zookeeper";

#[derive(Debug)]
pub(super) struct Folder(PathBuf);

impl Folder {
    /// Fails if the folder has a replica of Apache Mesos. It need not exist.
    pub(super) fn open(path: String) -> Result<Self, OpenError> {
        let folder = PathBuf::from(&path);
        match folder.join(LEVELDB_FILE).exists() {
            true => Err(OpenError::ApacheLog(path)),
            false => Ok(Self(folder)),
        }
    }

    /// Records that the log exists.
    pub(super) fn mark(&self, url: &ZkUrl) {
        let path = self.0.join(MARK_FILE);
        let write = |()| fs::write(&path, format!("The log is at {url}\n"));
        if let Err(error) = fs::create_dir_all(&self.0).and_then(write) {
            let path = path.display();
            warn!("can't write {path}, so a loss of ZooKeeper's data won't be noticed: {error}");
        }
    }

    /// Fails if the log has existed.
    pub(super) fn check_may_begin(&self, url: &ZkUrl) -> Result<(), LogError> {
        let path = self.0.join(MARK_FILE);
        if !path.exists() {
            return Ok(());
        }
        Err(LogError::Refused(format!(
            "There is no log at {url}, but this machine has written to one. Correct the address if it \
             is wrong. If ZooKeeper has lost its data, delete {} and restore the framework's backup",
            path.display()
        )))
    }
}
