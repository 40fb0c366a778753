//! The node by which a master stands for election.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use messages::v1::MasterInfo;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::apache;
use super::nodes::{self, NodeError};
use crate::{NodeKind, Session, ZkError, ZooKeeper};

/// Delay before a failed registration is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum time for removing the node when the master stops.
const RESIGN_TIMEOUT: Duration = Duration::from_secs(1);

/// A master's candidacy. Clones refer to the same one.
#[derive(Debug, Clone)]
pub struct Candidacy {
    zookeeper: Arc<dyn ZooKeeper>,
    info: MasterInfo,
    registered: Arc<Mutex<Option<Registered>>>,
    has_resigned: Arc<AtomicBool>,
}

/// The node of a master that stands for election.
#[derive(Debug)]
struct Registered {
    session: Arc<dyn Session>,
    path: String,
}

impl Candidacy {
    /// Creates the candidacy of a master. It begins with [`Self::hold`].
    pub fn new(zookeeper: Arc<dyn ZooKeeper>, info: MasterInfo) -> Self {
        Self {
            zookeeper,
            info,
            registered: Arc::default(),
            has_resigned: Arc::default(),
        }
    }

    /// Keeps the master registered across sessions. Waits while masters of Apache Mesos run. Only returns
    /// if the credentials don't allow it.
    pub async fn hold(&self) -> NodeError {
        loop {
            match self.register().await {
                Ok(session) => {
                    session.ended().await;
                    warn!("the session with ZooKeeper has ended; registering again");
                }
                Err(error @ NodeError::ZooKeeper(ZkError::NotAllowed)) => return error,
                Err(error) => {
                    warn!(zookeeper = ?self.zookeeper, "can't stand for election: {error}");
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    /// Removes the node, so that another master can lead at once.
    pub async fn resign(&self) {
        self.has_resigned.store(true, Ordering::Relaxed);
        let registered = self.set_registered(None);
        if let Some(Registered { session, path }) = registered {
            let _ = timeout(RESIGN_TIMEOUT, session.delete(&path)).await;
        }
    }

    /// Returns whether [`Self::resign`] was called. A master that is not registered may still be elected: by a node
    /// whose creation it has not heard of.
    pub fn has_resigned(&self) -> bool {
        self.has_resigned.load(Ordering::Relaxed)
    }

    /// Returns whether the master stands for election: it has registered and not resigned.
    pub fn is_registered(&self) -> bool {
        let place = self.registered.lock();
        place.unwrap_or_else(PoisonError::into_inner).is_some()
    }

    async fn register(&self) -> Result<Arc<dyn Session>, NodeError> {
        let session = self.zookeeper.connect().await?;
        self.protect(&*session).await?;
        apache::stopped(&*session).await?;
        self.remove_predecessors(&*session).await?;
        let (prefix, data) =
            nodes::encode(&self.info).map_err(|error| ZkError::Other(error.to_string()))?;
        let kind = NodeKind::EphemeralSequential;
        let path = session.create(&prefix, &data, kind).await?;
        info!(path, "standing for election");
        self.set_registered(Some(Registered {
            session: Arc::clone(&session),
            path,
        }));
        Ok(session)
    }

    /// Reserves the cluster's path for the masters' user. An agent without credentials may have created it.
    async fn protect(&self, session: &dyn Session) -> Result<(), ZkError> {
        let zookeeper = &self.zookeeper;
        match session.protect().await {
            Ok(false) => {}
            Ok(true) => warn!(
                ?zookeeper,
                "everybody could change this path in ZooKeeper, and now only the user in the zk:// URL \
                 can. Delete nodes below it that are not yours"
            ),
            Err(ZkError::NotAllowed) => warn!(
                ?zookeeper,
                "the user in the zk:// URL may not protect this path in ZooKeeper. Check its ACL"
            ),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Removes the nodes that earlier processes at this master's address have left. They would lead
    /// until their sessions expire.
    async fn remove_predecessors(&self, session: &dyn Session) -> Result<(), ZkError> {
        let (masters, _) = nodes::list(session).await?;
        for node in masters {
            let path = format!("/{}", node.name);
            let is_predecessor = match session.read(&path).await {
                Ok((data, _)) => node
                    .decode(&data)
                    .is_ok_and(|info| info.pid() == self.info.pid()),
                Err(ZkError::NoNode | ZkError::NotAllowed) => false,
                Err(error) => return Err(error),
            };
            if is_predecessor {
                match session.delete(&path).await {
                    Ok(()) => info!(path, "removed the node of a former process at this address"),
                    Err(ZkError::NoNode) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    /// Replaces the registered node and returns the previous one.
    fn set_registered(&self, registered: Option<Registered>) -> Option<Registered> {
        let mut place = self
            .registered
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *place, registered)
    }
}
