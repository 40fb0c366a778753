//! Requests for the nodes of a log in ZooKeeper. They are repeated after a lost connection, for
//! as long as the caller waits.

use std::sync::Arc;
use std::time::Duration;

use daemon::flags::ZkUrl;
use tokio::time::{sleep, timeout};
use tracing::warn;
use zookeeper::{NodeKind, Pending, Session, Version, ZkError, ZooKeeper};

use super::entries::decompress;
use super::head::{Head, Parts, order};
use crate::{LogError, Predecessor, Subject};

/// Maximum size of a part. By default ZooKeeper refuses nodes of more than a megabyte.
const MAX_PART_BYTES: usize = 512 << 10;
/// Size from which a part may exceed a server's `jute.maxbuffer`.
const LARGE_PART_BYTES: usize = 4 << 10;
/// Number of connections in a row that a large part may lose, while small writes pass.
const MAX_LOST_CONNECTIONS: u32 = 4;
/// Delay before a request is repeated.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The nodes of a log, accessed through one session.
#[derive(Debug, Clone)]
pub(crate) struct Nodes {
    session: Arc<dyn Session>,
    /// The path of the ensemble's URL, for messages.
    root: String,
    subject: &'static Subject,
    /// Maximum time for reading one node, if there is a limit.
    read_timeout: Option<Duration>,
}

impl Nodes {
    /// Opens a session.
    pub(crate) async fn connect(
        zookeeper: &dyn ZooKeeper,
        url: &ZkUrl,
        subject: &'static Subject,
    ) -> Result<Self, LogError> {
        let root = subject.url(url).path.trim_end_matches('/').to_owned();
        match zookeeper.connect().await {
            Ok(session) => Ok(Self {
                session,
                root,
                subject,
                read_timeout: None,
            }),
            Err(error) => Err(LogError::ZooKeeper {
                path: root + subject.head,
                error,
            }),
        }
    }

    /// Limits the time for reading one node. A whole log may take any time.
    pub(super) fn with_read_timeout(self, limit: Duration) -> Self {
        Self {
            read_timeout: Some(limit),
            ..self
        }
    }

    async fn read_node(&self, path: &str) -> Result<(Vec<u8>, Version), ZkError> {
        let read = repeat(|| self.session.read(path));
        match self.read_timeout {
            Some(limit) => timeout(limit, read)
                .await
                .unwrap_or(Err(ZkError::Disconnected)),
            None => read.await,
        }
    }

    /// Returns the head with its version, or `None` if there is no log.
    pub(super) async fn read_head(&self) -> Result<Option<(Head, Version)>, LogError> {
        let Some((data, version)) = self.read_head_data().await? else {
            return Ok(None);
        };
        let head = Head::parse(&data, self.subject)
            .map_err(|error| self.unusable(self.subject.head, &error))?;
        Ok(Some((head, version)))
    }

    pub(super) async fn read_head_data(&self) -> Result<Option<(Vec<u8>, Version)>, LogError> {
        match self.read_node(self.subject.head).await {
            Ok(found) => Ok(Some(found)),
            Err(ZkError::NoNode) => Ok(None),
            Err(error) => Err(self.failed(self.subject.head, error)),
        }
    }

    /// Starts to replace the head, or to create it if there is no previous one.
    fn start_write(&self, data: &[u8], previous: Option<Version>) -> Pending<Version> {
        let Some(version) = previous else {
            let created = self
                .session
                .create(self.subject.head, data, NodeKind::Persistent);
            return Box::pin(async { created.await.map(|_| Version(0)) });
        };
        self.session.write(self.subject.head, data, version)
    }

    /// Replaces the head of the previous leader. Returns `None` if that has changed meanwhile, or if
    /// the result is unclear.
    pub(super) async fn take_head(
        &self,
        head: &Head,
        previous: Option<Version>,
    ) -> Result<Option<Version>, LogError> {
        match self.start_write(&head.to_json()?, previous).await {
            Ok(version) => Ok(Some(version)),
            Err(
                ZkError::NoNode
                | ZkError::NodeExists
                | ZkError::WrongVersion
                | ZkError::Disconnected,
            ) => Ok(None),
            Err(error) => Err(self.failed(self.subject.head, error)),
        }
    }

    /// Replaces the head. Fails if somebody else has changed it.
    pub(super) async fn write_head(
        &self,
        data: &[u8],
        previous: Option<Version>,
    ) -> Result<Version, LogError> {
        let error = match repeat(|| self.start_write(data, previous)).await {
            Ok(version) => return Ok(version),
            Err(error) => error,
        };
        if let ZkError::WrongVersion | ZkError::NodeExists = error
            && let Some((found, version)) = self.read_head_data().await?
        {
            // An earlier attempt may have succeeded, although its response was lost.
            if found == data {
                return Ok(version);
            }
            let head = Head::parse(&found, self.subject)
                .map_err(|error| self.unusable(self.subject.head, &error))?;
            return Err(LogError::Deposed(head.leader));
        }
        Err(self.failed(self.subject.head, error))
    }

    /// Waits for a response from the ensemble's majority, without changing a node. Any server answers
    /// reads by itself, so this sends a write with a version that no node has.
    pub(super) async fn reach_majority(&self) -> Result<(), LogError> {
        match repeat(|| self.session.write("", b"", Version(i32::MIN))).await {
            Ok(_) | Err(ZkError::WrongVersion | ZkError::NotAllowed) => Ok(()),
            Err(error) => Err(self.failed("", error)),
        }
    }

    /// Writes compressed entries as parts.
    pub(super) async fn create_parts(
        &self,
        prefix: String,
        first: u64,
        compressed: &[u8],
    ) -> Result<Parts, LogError> {
        let pieces = compressed.chunks(MAX_PART_BYTES);
        let end = first + pieces.len() as u64;
        let parts = Parts {
            prefix,
            first,
            end,
            is_plain: false,
        };
        for (name, piece) in parts.names().zip(pieces) {
            self.create_part(&self.path(&name), piece).await?;
        }
        Ok(parts)
    }

    async fn create_part(&self, path: &str, piece: &[u8]) -> Result<(), LogError> {
        let mut losses = 0;
        // A server closes the connection if a request is too large, and gives no reason.
        while losses < MAX_LOST_CONNECTIONS {
            match self.session.create(path, piece, NodeKind::Persistent).await {
                Ok(_) => return Ok(()),
                // An earlier attempt succeeded, although its response was lost.
                Err(ZkError::NodeExists) if self.read(path).await? == piece => return Ok(()),
                Err(error) if error.is_temporary() => sleep(RETRY_DELAY).await,
                Err(error) => return Err(self.failed(path, error)),
            }
            if piece.len() >= LARGE_PART_BYTES {
                let bytes = piece.len();
                warn!(
                    bytes,
                    "ZooKeeper has closed the connection during a large write. If that repeats, check its jute.maxbuffer"
                );
                self.reach_majority().await?;
                losses += 1;
            }
        }
        let reason = format!(
            "ZooKeeper takes small writes, but closes the connection at each of {} bytes. Set \
             jute.maxbuffer on its servers to the default of 1 MB or more",
            piece.len()
        );
        Err(self.unusable(path, &reason))
    }

    async fn read(&self, path: &str) -> Result<Vec<u8>, LogError> {
        match self.read_node(path).await {
            Ok((data, _)) => Ok(data),
            Err(error @ ZkError::NoNode) => Err(self.damaged(path, &error)),
            Err(error) => Err(self.failed(path, error)),
        }
    }

    /// Reads the entries of the log.
    pub(super) async fn read_entries(&self, head: &Head) -> Result<Vec<Vec<u8>>, LogError> {
        let mut entries = Vec::new();
        let (mut stream, mut ends) = (Vec::new(), Vec::new());
        for parts in &head.parts {
            for name in parts.names() {
                stream.extend(self.read(&self.path(&name)).await?);
                ends.push((stream.len(), name));
            }
            if parts.is_plain {
                entries.push(std::mem::take(&mut stream));
                ends.clear();
            }
        }
        entries.extend(decompress(&stream).map_err(|damage| {
            let part = ends.iter().find(|(end, _)| *end > damage.offset);
            let part = part.map_or(self.subject.head.to_owned(), |(_, name)| self.path(name));
            self.damaged(&part, &damage)
        })?);
        Ok(entries)
    }

    /// Reads the log without taking it over. Returns `None` if there is none, or if its head is not
    /// wanted.
    pub(crate) async fn read_log_if(
        &self,
        is_wanted: impl Fn(&Head) -> bool,
    ) -> Result<Option<(Head, Vec<Vec<u8>>)>, LogError> {
        loop {
            let Some((head, _)) = self.read_head().await?.filter(|(it, _)| is_wanted(it)) else {
                return Ok(None);
            };
            let entries = self.read_entries(&head).await;
            // The leader may have deleted old parts meanwhile.
            let is_current = |(now, _)| now == head;
            if entries.is_ok() || self.read_head().await?.is_none_or(is_current) {
                return entries.map(|entries| Some((head, entries)));
            }
        }
    }

    fn failed(&self, path: &str, error: ZkError) -> LogError {
        let path = format!("{}{path}", self.root);
        LogError::ZooKeeper { path, error }
    }

    fn unusable(&self, path: &str, reason: &impl ToString) -> LogError {
        LogError::Unusable {
            path: format!("{}{path}", self.root),
            reason: reason.to_string(),
        }
    }

    fn damaged(&self, path: &str, reason: &impl ToString) -> LogError {
        let reason = reason.to_string();
        let (name, remedy) = (self.subject.name, self.subject.remedy());
        let advice = format!("Replace the {name} by {remedy}");
        self.unusable(path, &format!("{reason}. {advice}"))
    }

    /// Deletes parts of earlier epochs, and those of this one that are older than `from`.
    pub(super) async fn delete_older(&self, epoch: u64, from: u64) -> Result<(), LogError> {
        for name in self.children(self.subject.head).await? {
            if order(&name).is_some_and(|order| order < (epoch, from)) {
                let path = self.path(&name);
                match repeat(|| self.session.delete(&path)).await {
                    Ok(()) | Err(ZkError::NoNode) => {}
                    Err(error) => return Err(self.failed(&path, error)),
                }
            }
        }
        Ok(())
    }

    /// Returns the epoch of the latest part.
    pub(super) async fn last_epoch(&self) -> Result<u64, LogError> {
        let names = self.children(self.subject.head).await?;
        let epochs = names.iter().filter_map(|name| Some(order(name)?.0));
        Ok(epochs.max().unwrap_or_default())
    }

    /// Fails if the daemons' predecessors have led the cluster.
    pub(super) async fn check_no_predecessor(&self) -> Result<(), LogError> {
        let Some(Predecessor { name: system, node }) = self.subject.predecessor else {
            return Ok(());
        };
        let (Subject { name, daemon, .. }, root) = (self.subject, &self.root);
        match repeat(|| self.session.read(node)).await {
            Ok(_) => Err(LogError::Refused(format!(
                "The {daemon}s of {system} have led this cluster, and this {daemon} has no copy of their {name}. \
                 Install and start them again until it has copied it. To begin with an empty {name}, delete the \
                 node {root}{node} in ZooKeeper"
            ))),
            Err(ZkError::NoNode) => Ok(()),
            Err(error) => Err(self.failed(node, error)),
        }
    }

    /// Returns whether a daemon is elected, or is about to be.
    pub(super) async fn has_candidate(&self) -> Result<bool, LogError> {
        let names = self.children("").await?;
        let is_candidate =
            |name: &String| name.starts_with("json.info_") || name.starts_with("info_");
        Ok(names.iter().any(is_candidate))
    }

    /// Returns the path of a part.
    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.subject.head)
    }

    async fn children(&self, path: &str) -> Result<Vec<String>, LogError> {
        let found = repeat(|| self.session.children(path)).await;
        found
            .map(|(names, _)| names)
            .map_err(|error| self.failed(path, error))
    }
}

/// Repeats a request while the connection is lost.
async fn repeat<T>(mut request: impl FnMut() -> Pending<T>) -> Result<T, ZkError> {
    loop {
        match request().await {
            Err(error) if error.is_temporary() => sleep(RETRY_DELAY).await,
            result => return result,
        }
    }
}
