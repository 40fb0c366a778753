//! A log in ZooKeeper, for several daemons.
//!
//! The head node names the leader, its epoch, and the parts that belong to the log.
//! Parts are children of the head and are written once.
//!
//! - A new leader writes the head with the next epoch, and only then reads the parts. The previous
//!   leader doesn't know the head's new version, so its writes fail from then on.
//! - An entry is stored when the head names its parts. Parts that no head has named are ignored.
//! - A snapshot's parts are written while other entries are appended. One write of the head replaces
//!   the older entries, whose parts are then deleted.
//! - If the connection is lost before the response to a write, the write is repeated. It then fails if
//!   it had been carried out, but the node has the expected data.

mod copier;
mod copy;
mod entries;
#[cfg(test)]
mod fake;
mod follower;
mod head;
mod leased;
mod nodes;
mod restore;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use daemon::flags::ZkUrl;
use messages::v1::MasterInfo;
use tokio::sync::Mutex;
use tokio::time::sleep;
use tracing::{info, warn};
use zookeeper::{Version, ZkError, ZooKeeper};

pub use copier::Copier;
pub use copy::LocalCopy;
pub use follower::Follower;
pub(crate) use head::Head;
pub use leased::LeasedLog;
pub(crate) use nodes::Nodes;
pub use restore::to_zookeeper;

use crate::{Contents, Log, LogError, Pending, Position, Subject};
use entries::compress;
use head::{LOST, Parts, RESTORING};
use nodes::RETRY_DELAY;

/// Maximum number of ranges of parts when a daemon takes over. There are more if leaders end one
/// after another before they have written a snapshot. Then the new leader joins the parts.
const MAX_RANGES: usize = 10;

/// A log in ZooKeeper. Clones share the leadership.
#[derive(Debug)]
pub struct ZooKeeperLog<C>(Arc<Shared<C>>);

impl<C> Clone for ZooKeeperLog<C> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

#[derive(Debug)]
struct Shared<C> {
    zookeeper: Arc<dyn ZooKeeper>,
    url: ZkUrl,
    copy: LocalCopy<C>,
    /// `None` if this daemon doesn't lead. Each write takes it out and only puts it back if it
    /// succeeds, so that none follows a write whose result is unclear.
    leadership: Mutex<Option<Leadership>>,
}

#[derive(Debug)]
struct Leadership {
    nodes: Nodes,
    head: Head,
    /// The version of the head node.
    version: Version,
    /// Number of the next part of operations.
    next: u64,
}

impl<C: Contents> ZooKeeperLog<C> {
    /// Creates the log of the daemons with `--zk=url`. `zookeeper` is at [`Subject::url`]. `copy` tells
    /// whether they ever had a log.
    pub fn new(zookeeper: Arc<dyn ZooKeeper>, url: ZkUrl, copy: LocalCopy<C>) -> Self {
        Self(Arc::new(Shared {
            zookeeper,
            url,
            copy,
            leadership: Mutex::new(None),
        }))
    }

    /// Returns the entries if a release without this log has written them. Such a release refuses the
    /// log after a takeover, so a daemon should first check that it can use them.
    ///
    /// # Errors
    ///
    /// If they can't be read.
    pub async fn former_entries(&self) -> Result<Option<Vec<Vec<u8>>>, LogError> {
        let nodes = connect(&*self.0.zookeeper, &self.0.url, C::SUBJECT).await?;
        let head = nodes.read_head_data().await?;
        if head
            .and_then(|(data, _)| (C::SUBJECT.former_head)(&data))
            .is_none()
        {
            return Ok(None);
        }
        let found = nodes.read_log_if(Head::is_former).await?;
        Ok(found.map(|(_, entries)| entries))
    }
}

/// Opens a session as soon as a server responds.
async fn connect(
    zookeeper: &dyn ZooKeeper,
    url: &ZkUrl,
    subject: &'static Subject,
) -> Result<Nodes, LogError> {
    loop {
        match Nodes::connect(zookeeper, url, subject).await {
            Err(LogError::ZooKeeper {
                error: error @ (ZkError::Unreachable(_) | ZkError::Disconnected),
                ..
            }) => warn!(%error, "the {} can't be read yet", subject.name),
            result => return result,
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Returns two thirds of the session timeout that ZooKeeper has granted, since another daemon may lead
/// after it.
fn lease(zookeeper: &dyn ZooKeeper) -> Duration {
    zookeeper.session_timeout() * 2 / 3
}

fn advice(url: &ZkUrl) -> String {
    format!("Check that most servers of {url} run, and that this machine can reach them.")
}

impl<C: Contents> Shared<C> {
    async fn take_over(&self, leader: &MasterInfo) -> Result<Vec<Vec<u8>>, LogError> {
        let mut leadership = self.leadership.lock().await;
        *leadership = None;
        let nodes = connect(&*self.zookeeper, &self.url, C::SUBJECT).await?;
        self.inherit(&nodes).await?;
        self.check_not_older(&nodes).await?;
        let mut new = loop {
            match self.replace_leader(&nodes, leader).await? {
                Some(new) => break new,
                None => sleep(RETRY_DELAY).await,
            }
        };
        let entries = match nodes.read_entries(&new.head).await {
            Ok(entries) => entries,
            Err(error) => {
                // A part may be missing because another daemon leads. Then this write says so.
                new.write_head(new.head.clone()).await?;
                return Err(error);
            }
        };
        if new.head.parts.len() > MAX_RANGES {
            let mut stream = Vec::new();
            for entry in &entries {
                stream.extend(compress(entry).await?);
            }
            let prefix = format!("{}-0", new.head.epoch);
            let mut head = new.head.clone();
            head.parts = vec![nodes.create_parts(prefix, 0, &stream).await?];
            new.write_head(head).await?;
        }
        *leadership = Some(new);
        Ok(entries)
    }

    /// Writes the contents that were copied from a predecessor to ZooKeeper, if that has no log.
    async fn inherit(&self, nodes: &Nodes) -> Result<(), LogError> {
        let previous = match nodes.read_head_data().await? {
            None => None,
            // Another daemon may have been interrupted here.
            Some((data, version)) if data == RESTORING => Some(version),
            Some(_) => return Ok(()),
        };
        let Some(contents) = self.copy.inherited()? else {
            return Ok(());
        };
        let mut stamp = contents.stamp();
        let system = C::SUBJECT.predecessor.as_ref().map_or("", |it| it.name);
        info!(
            copied = stamp.saved,
            "there is no {} in ZooKeeper yet: restoring the one that was copied from {system}",
            C::SUBJECT.name
        );
        if previous.is_some() {
            stamp.epoch = nodes.last_epoch().await?;
        }
        restore::write(nodes, contents, stamp, previous, None).await
    }

    /// Writes the head of the next epoch. Returns `None` if it must be tried again.
    async fn replace_leader(
        &self,
        nodes: &Nodes,
        leader: &MasterInfo,
    ) -> Result<Option<Leadership>, LogError> {
        self.check_lost(nodes).await?;
        let previous = nodes.read_head().await?;
        let (head, version) = match previous {
            Some((head, version)) => {
                self.copy.check_cluster(&head.cluster, &self.url)?;
                (head.next(leader, C::SUBJECT), Some(version))
            }
            None => {
                nodes.check_no_predecessor().await?;
                (Head::new(leader, C::SUBJECT), None)
            }
        };
        let version = nodes.take_head(&head, version).await?;
        Ok(version.map(|version| Leadership {
            nodes: nodes.clone(),
            head,
            version,
            next: 0,
        }))
    }

    /// Fails if this daemon's copy is newer than the log, as after ZooKeeper was restored from a backup.
    async fn check_not_older(&self, nodes: &Nodes) -> Result<(), LogError> {
        let Some(origin) = self.copy.origin()? else {
            return Ok(());
        };
        let is_older = async || {
            let data = nodes.read_head_data().await?;
            let head = data.and_then(|(data, _)| Head::parse(&data, C::SUBJECT).ok());
            Ok::<_, LogError>(head.is_some_and(|it| origin.is_ahead_of(&it)))
        };
        if !is_older().await? {
            return Ok(());
        }
        // The session's server may lag behind the others.
        nodes.reach_majority().await?;
        match is_older().await? {
            true => Err(self.copy.refusal_of_older(&self.url)),
            false => Ok(()),
        }
    }

    /// Fails if ZooKeeper has no log, but this daemon has a copy. Then no other daemon may begin
    /// with an empty log either.
    async fn check_lost(&self, nodes: &Nodes) -> Result<(), LogError> {
        let found = nodes.read_head_data().await?;
        if found.as_ref().is_some_and(|(data, _)| data != LOST) {
            return Ok(());
        }
        let result = self.copy.check_may_begin(&self.url);
        if result.is_err() && found.is_none() {
            nodes.write_head(LOST, None).await?;
        }
        result
    }

    async fn append(&self, entry: Vec<u8>) -> Result<Position, LogError> {
        let entry = compress(&entry).await?;
        let mut leadership = self.leadership.lock().await;
        let mut leader = leadership.take().ok_or_else(not_leading)?;
        let mut head = leader.head.clone();
        let prefix = head.epoch.to_string();
        let parts = leader.nodes.create_parts(prefix, leader.next, &entry);
        let parts = parts.await?;
        leader.next = parts.end;
        head.append(parts);
        leader.write_head(head).await?;
        let position = Position(leader.next - 1);
        *leadership = Some(leader);
        Ok(position)
    }

    async fn compact(&self, snapshot: Vec<u8>, up_to: Position) -> Result<(), LogError> {
        let snapshot = compress(&snapshot).await?;
        let (nodes, epoch) = match &*self.leadership.lock().await {
            Some(leader) => (leader.nodes.clone(), leader.head.epoch),
            None => return Err(not_leading()),
        };
        let from = up_to.0 + 1;
        let prefix = format!("{epoch}-{from}");
        let snapshot = nodes.create_parts(prefix, 0, &snapshot).await?;

        let mut leadership = self.leadership.lock().await;
        let mut leader = leadership.take().ok_or_else(not_leading)?;
        let mut head = leader.head.clone();
        let operations = Parts {
            prefix: epoch.to_string(),
            first: from,
            end: leader.next,
            is_plain: false,
        };
        head.parts = vec![snapshot, operations];
        leader.write_head(head).await?;
        *leadership = Some(leader);
        drop(leadership);

        if let Err(error) = nodes.delete_older(epoch, from).await {
            info!(%error, "old parts of the log remain until the next snapshot");
        }
        Ok(())
    }

    async fn renew(&self) -> Result<(), LogError> {
        let mut leadership = self.leadership.lock().await;
        let mut leader = leadership.take().ok_or_else(not_leading)?;
        leader.write_head(leader.head.clone()).await?;
        *leadership = Some(leader);
        Ok(())
    }
}

impl Leadership {
    async fn write_head(&mut self, head: Head) -> Result<(), LogError> {
        let data = head.to_json()?;
        self.version = self.nodes.write_head(&data, Some(self.version)).await?;
        self.head = head;
        Ok(())
    }
}

fn not_leading() -> LogError {
    LogError::Storage("it was given up after a failed write; restart this process".to_owned())
}

impl<C: Contents> Log for ZooKeeperLog<C> {
    fn take_over(&self, leader: &MasterInfo) -> Pending<Vec<Vec<u8>>> {
        let (shared, leader) = (Arc::clone(&self.0), leader.clone());
        Box::pin(async move { shared.take_over(&leader).await })
    }

    fn append(&self, entry: Vec<u8>) -> Pending<Position> {
        let shared = Arc::clone(&self.0);
        Box::pin(async move { shared.append(entry).await })
    }

    fn compact(&self, snapshot: Vec<u8>, up_to: Position) -> Pending<()> {
        let shared = Arc::clone(&self.0);
        Box::pin(async move { shared.compact(snapshot, up_to).await })
    }

    fn lease(&self) -> Option<Duration> {
        Some(lease(&*self.0.zookeeper))
    }

    fn renew(&self) -> Pending<()> {
        let shared = Arc::clone(&self.0);
        Box::pin(async move { shared.renew().await })
    }

    fn advice(&self) -> String {
        advice(&self.0.url)
    }
}
