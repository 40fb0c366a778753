//! Detection of the leading master in ZooKeeper.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use messages::v1::MasterInfo;
use runtime::Node;
use runtime_core::libprocess::Peer;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::nodes::{self, Masters, NodeError};
use crate::detection::{Detection, Detector};
use crate::{Change, Session, ZooKeeper};

/// Delay before a failed request is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Time after which the masters are read again although no change was reported.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);

/// Watches the masters that are registered in ZooKeeper. Clones share a session.
///
/// While ZooKeeper doesn't respond, the last known leader counts as the leader.
#[derive(Debug, Clone)]
pub struct ZooKeeperDetector {
    zookeeper: Arc<dyn ZooKeeper>,
    session: Arc<Mutex<Option<Arc<dyn Session>>>>,
    responds: Arc<AtomicBool>,
}

impl ZooKeeperDetector {
    /// Creates a detector. It connects when it is used for the first time.
    pub fn new(zookeeper: Arc<dyn ZooKeeper>) -> Self {
        Self {
            zookeeper,
            session: Arc::default(),
            responds: Arc::default(),
        }
    }

    /// Returns whether the last request to ZooKeeper succeeded.
    pub fn responds(&self) -> bool {
        self.responds.load(Ordering::Relaxed)
    }

    /// Waits until the registered masters are no longer those of `known`, or reads them if it is
    /// `None`. Repeats requests that fail.
    pub async fn changed(&self, known: Option<&Masters>) -> Masters {
        let mut last_error = None;
        loop {
            let result = self.read().await;
            self.responds.store(result.is_ok(), Ordering::Relaxed);
            match result {
                Ok((masters, change)) => {
                    if last_error.take().is_some() {
                        info!("ZooKeeper responds again");
                    }
                    if known != Some(&masters) {
                        return masters;
                    }
                    if timeout(REFRESH_INTERVAL, change).await.is_err() && masters.leader.is_none()
                    {
                        warn!(zookeeper = ?self.zookeeper, "no master leads, or its --zk has another path");
                    }
                }
                Err(error) => {
                    // Log an outage once, not at each attempt.
                    if last_error.as_ref() != Some(&error) {
                        warn!(zookeeper = ?self.zookeeper, "can't find the leading master: {error}");
                        last_error = Some(error);
                    }
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    /// Returns the registered masters, the leading one first. Uses the detector's session if it has one.
    ///
    /// # Errors
    ///
    /// If ZooKeeper doesn't respond, or a node is not that of a master.
    pub async fn registered(&self) -> Result<Vec<MasterInfo>, NodeError> {
        let session = self.session.lock().await.clone();
        match session {
            Some(session) => nodes::read_all(&*session).await,
            None => nodes::registered(&*self.zookeeper).await,
        }
    }

    async fn read(&self) -> Result<(Masters, Change), NodeError> {
        let mut place = self.session.lock().await;
        let session = match &*place {
            Some(session) => Arc::clone(session),
            None => Arc::clone(place.insert(self.zookeeper.connect().await?)),
        };
        let result = nodes::masters(&*session).await;
        if let Err(NodeError::ZooKeeper(error)) = &result
            && !error.is_temporary()
        {
            *place = None;
        }
        result
    }
}

impl Detector for ZooKeeperDetector {
    fn detect(&self, _node: &Node, previous: Option<&Peer>) -> Detection {
        let (detector, previous) = (self.clone(), previous.cloned());
        Box::pin(async move {
            let mut masters = detector.changed(None).await;
            loop {
                let leader = masters.leader.as_ref().and_then(peer);
                if leader != previous {
                    return leader;
                }
                masters = detector.changed(Some(&masters)).await;
            }
        })
    }
}

/// Returns the address of a master's actor.
fn peer(info: &MasterInfo) -> Option<Peer> {
    info.pid().parse().ok()
}
