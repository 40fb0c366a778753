//! The file by which `mesos backup --keep` tells `mesos-membership` of a failure.
//!
//! It is created empty at the start, gets the error after a failure, and is removed after a success. So it also shows
//! a backup that was killed, or whose error found no room.

use std::fs::{self, OpenOptions};
use std::path::PathBuf;
use std::time::Duration;

use crate::{Result, config, files};

/// Time after which a backup without an end counts as failed. `mesos-backup.service` allows it as long.
const MAX_DURATION: Duration = Duration::from_secs(3600);

fn path() -> PathBuf {
    config::kept("backup_failure")
}

/// Runs a backup, and records its result. A marker that can't be written doesn't prevent the backup.
///
/// # Errors
///
/// Those of the backup.
pub async fn record(backup: impl Future<Output = Result<()>>) -> Result<()> {
    let _ = OpenOptions::new().append(true).create(true).open(path());
    match backup.await {
        Ok(()) => files::remove(&path()),
        Err(error) => {
            let _ = fs::write(path(), format!("{error}\n"));
            Err(error)
        }
    }
}

pub(crate) fn has_failed() -> bool {
    fs::metadata(path()).is_ok_and(|marker| {
        let age = marker.modified().ok().and_then(|it| it.elapsed().ok());
        marker.len() > 0 || age > Some(MAX_DURATION)
    })
}
