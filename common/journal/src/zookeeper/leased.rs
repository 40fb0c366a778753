//! A log in memory with a lease from ZooKeeper, as for `--zk` with `--registry=in_memory`.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use daemon::flags::ZkUrl;
use messages::v1::MasterInfo;
use tokio::sync::OnceCell;
use zookeeper::ZooKeeper;

use super::nodes::Nodes;
use super::{advice, connect, lease};
use crate::{Contents, Log, LogError, MemoryLog, Pending, Position};

/// A log in memory whose daemon leads only while ZooKeeper responds. Otherwise a daemon that is cut off
/// would go on leading beside its successor. Clones share the log.
#[derive(Debug)]
pub struct LeasedLog<C> {
    log: MemoryLog,
    zookeeper: Arc<dyn ZooKeeper>,
    url: ZkUrl,
    nodes: Arc<OnceCell<Nodes>>,
    contents: PhantomData<C>,
}

impl<C> Clone for LeasedLog<C> {
    fn clone(&self) -> Self {
        Self {
            log: self.log.clone(),
            zookeeper: Arc::clone(&self.zookeeper),
            url: self.url.clone(),
            nodes: Arc::clone(&self.nodes),
            contents: PhantomData,
        }
    }
}

impl<C: Contents> LeasedLog<C> {
    /// Creates an empty log for a daemon with `--zk=url`.
    pub fn new(zookeeper: Arc<dyn ZooKeeper>, url: ZkUrl) -> Self {
        Self {
            log: MemoryLog::default(),
            zookeeper,
            url,
            nodes: Arc::default(),
            contents: PhantomData,
        }
    }

    async fn reach_majority(&self) -> Result<(), LogError> {
        let connect = || connect(&*self.zookeeper, &self.url, C::SUBJECT);
        let nodes = self.nodes.get_or_try_init(connect).await?;
        nodes.reach_majority().await
    }
}

impl<C: Contents> Log for LeasedLog<C> {
    fn take_over(&self, leader: &MasterInfo) -> Pending<Vec<Vec<u8>>> {
        let (leased, leader) = (self.clone(), leader.clone());
        Box::pin(async move {
            leased.reach_majority().await?;
            leased.log.take_over(&leader).await
        })
    }

    fn append(&self, entry: Vec<u8>) -> Pending<Position> {
        let leased = self.clone();
        Box::pin(async move {
            leased.reach_majority().await?;
            leased.log.append(entry).await
        })
    }

    fn compact(&self, snapshot: Vec<u8>, up_to: Position) -> Pending<()> {
        self.log.compact(snapshot, up_to)
    }

    fn lease(&self) -> Option<Duration> {
        Some(lease(&*self.zookeeper))
    }

    fn renew(&self) -> Pending<()> {
        let leased = self.clone();
        Box::pin(async move { leased.reach_majority().await })
    }

    fn advice(&self) -> String {
        advice(&self.url)
    }
}
