//! Stands in for the ensemble without the feature `client`. Each session fails with the remedy.

use std::sync::Arc;
use std::time::Duration;

use daemon_flags::ZkUrl;

use super::{Pending, Session, ZkError, ZooKeeper};

#[derive(Debug)]
pub(super) struct Ensemble {
    url: ZkUrl,
    pub(super) is_private: bool,
    session_timeout: Duration,
}

impl Ensemble {
    pub(super) fn new(url: ZkUrl, session_timeout: Duration) -> Self {
        Self {
            url,
            is_private: false,
            session_timeout,
        }
    }
}

impl ZooKeeper for Ensemble {
    fn connect(&self) -> Pending<Arc<dyn Session>> {
        let text = format!(
            "this program can't use {}: list the masters, or build it with the cargo feature `zookeeper-client`",
            self.url
        );
        Box::pin(async { Err(ZkError::Other(text)) })
    }

    fn session_timeout(&self) -> Duration {
        self.session_timeout
    }
}
