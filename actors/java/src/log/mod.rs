//! `org.apache.mesos.Log`: entries with positions, which one writer appends and truncates.
//!
//! Apache Mesos replicates this log on the frameworks' disks. Here it is the chassis' log in ZooKeeper,
//! which does the fencing. A [`Writer`] stores each write as one entry of that log. Readers are served
//! from memory ([`replica`]).

mod entries;
mod folder;
mod natives;
mod replica;
mod writer;

use std::sync::Arc;

use daemon::flags::ZkUrl;
use daemon::store::MemoryStore;
use journal::{LocalCopy, ZooKeeperLog};

use self::entries::Export;
pub(crate) use self::entries::Write;
use self::folder::Folder;
pub(crate) use self::writer::{WriteError, Writer};
use crate::ensemble::{Ensemble, OpenError};

/// The place of a log.
#[derive(Debug)]
pub(crate) struct Log {
    ensemble: Ensemble,
    folder: Folder,
}

impl Log {
    /// Checks the local path. Doesn't connect yet.
    pub(crate) fn open(mut ensemble: Ensemble, path: String) -> Result<Self, OpenError> {
        // Apache Mesos keeps the entries on the frameworks' disks, so they may have secrets.
        ensemble.zookeeper =
            zookeeper::open_private(&ensemble.url, ensemble.zookeeper.session_timeout());
        let folder = Folder::open(path)?;
        Ok(Self { ensemble, folder })
    }

    pub(crate) const fn url(&self) -> &ZkUrl {
        &self.ensemble.url
    }

    /// Returns a writer that has excluded all others. Waits for as long as ZooKeeper doesn't respond.
    pub(crate) async fn take_over(&self) -> Result<Writer, WriteError> {
        loop {
            let Ensemble { zookeeper, url } = self.ensemble.clone();
            let no_copy = LocalCopy::<Export>::new(MemoryStore::default(), "");
            let stored = Arc::new(ZooKeeperLog::new(zookeeper, url, no_copy));
            match Writer::take_over(stored, self.folder.check_may_begin(self.url())).await {
                Err(WriteError::Expired) => {}
                result => return result.inspect(|_| self.folder.mark(self.url())),
            }
        }
    }
}
