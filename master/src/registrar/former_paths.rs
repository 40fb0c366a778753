//! Names that earlier releases had here. They now come from the crate `daemon-log`.

use std::path::Path;

use daemon::flags::ZkUrl;
use daemon_log::export;
pub use daemon_log::restore::to_zookeeper as restore;
use zookeeper::ZooKeeper;

use super::{Export, LogError};

#[doc(hidden)]
impl Export {
    pub async fn from_zookeeper(
        zookeeper: &dyn ZooKeeper,
        url: &ZkUrl,
        now: u64,
    ) -> Result<Option<Self>, LogError> {
        export::from_zookeeper(zookeeper, url, now).await
    }

    pub async fn from_path(path: &Path, now: u64) -> Result<Self, LogError> {
        export::from_path(path, now)
    }
}
