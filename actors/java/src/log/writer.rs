//! The one writer of a log.

use std::sync::Arc;

use journal::{Compaction, LogError, Position};
use messages::v1::MasterInfo;
use prost::Message as _;
use thiserror::Error;
use tokio::task::JoinHandle;
use zookeeper::ZkError;

use super::entries::{Change, Entries, Refusal, Write};

/// The reason why a write failed.
#[derive(Debug, Clone, Error)]
pub(crate) enum WriteError {
    /// The writer can go on.
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error("Exclusive write promise lost: another writer, {0}, has taken over")]
    Deposed(String),
    #[error("Exclusive write promise lost: the session with ZooKeeper has expired")]
    Expired,
    #[error(transparent)]
    Failed(LogError),
}

impl From<LogError> for WriteError {
    fn from(error: LogError) -> Self {
        match error {
            LogError::Deposed(successor) => Self::Deposed(successor),
            LogError::ZooKeeper {
                error: ZkError::Expired,
                ..
            } => Self::Expired,
            error => Self::Failed(error),
        }
    }
}

/// The writer that has taken over a log last. After a write has failed or was cancelled, the log may or
/// may not have it, so the writer must be dropped. Only a [`Refusal`] leaves it usable.
pub(crate) struct Writer {
    stored: Arc<dyn journal::Log>,
    entries: Entries,
    compaction: Compaction,
    /// The task that stores a snapshot, and returns its size.
    snapshot: Option<JoinHandle<Result<usize, LogError>>>,
}

/// Returns the name of this process for deposed writers: `host:pid`.
fn this_process() -> MasterInfo {
    let system = rustix::system::uname();
    let host = system.nodename().to_string_lossy().into_owned();
    MasterInfo {
        id: host.clone(),
        hostname: Some(host),
        port: std::process::id(),
        ..MasterInfo::default()
    }
}

impl Writer {
    /// Excludes all earlier writers, and reads the log. If there is none, it begins one unless
    /// `may_begin` is an error.
    pub(super) async fn take_over(
        stored: Arc<dyn journal::Log>,
        may_begin: Result<(), LogError>,
    ) -> Result<Self, WriteError> {
        let changes = stored.take_over(&this_process()).await?;
        if changes.is_empty() {
            may_begin?;
            // Position 0 tells this log from one that was lost.
            stored.append(Change::default().encode_to_vec()).await?;
        }
        Ok(Self {
            entries: Entries::replay(&changes)?,
            stored,
            compaction: Compaction::default(),
            snapshot: None,
        })
    }

    pub(crate) const fn entries(&self) -> &Entries {
        &self.entries
    }

    /// Stores a write durably, and returns it as a change.
    pub(crate) async fn write(&mut self, write: Write) -> Result<Change, WriteError> {
        let change = self.entries.prepare(write)?;
        if self.snapshot.as_ref().is_some_and(JoinHandle::is_finished) {
            self.finish_snapshot().await?;
        }
        let position = match self.stored.append(change.encode_to_vec()).await {
            Ok(position) => position,
            Err(error) => {
                // If a snapshot has just failed, then its error is the cause.
                self.finish_snapshot().await?;
                return Err(error.into());
            }
        };
        // Removed entries count as growth, so that a large truncation frees their nodes.
        let freed = self.entries.apply(change.clone());
        self.compaction.appended(change.encoded_len() + freed);
        if self.compaction.begin_if_due() {
            self.begin_snapshot(position);
        }
        Ok(change)
    }

    /// Replaces the stored changes in the background, since frameworks give each write only seconds.
    fn begin_snapshot(&mut self, up_to: Position) {
        let (stored, snapshot) = (Arc::clone(&self.stored), self.entries.snapshot());
        self.snapshot = Some(tokio::spawn(async move {
            stored.compact(snapshot.encode_to_vec(), up_to).await?;
            Ok(snapshot.encoded_len())
        }));
    }

    async fn finish_snapshot(&mut self) -> Result<(), LogError> {
        if let Some(task) = self.snapshot.take() {
            let failed = |error: tokio::task::JoinError| LogError::Storage(error.to_string());
            self.compaction.finished(task.await.map_err(failed)??);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use journal::{Log as _, MemoryLog};

    use super::*;

    #[tokio::test]
    async fn truncated_entries_leave_the_stored_log() {
        const FRAME_BYTES: usize = 512 << 10;
        let stored = MemoryLog::default();
        let mut writer = Writer::take_over(Arc::new(stored.clone()), Ok(()))
            .await
            .unwrap();
        // As Aurora does: a snapshot of its state in frames, and then a truncation to the first frame.
        for round in 0..6 {
            let first = writer.entries().ending() + 1;
            let frames = (0..4).map(|_| Write::Append {
                data: vec![round; FRAME_BYTES].into(),
                replaces: None,
            });
            for write in frames.chain([Write::Truncate(first)]) {
                writer.write(write).await.unwrap();
                writer.finish_snapshot().await.unwrap();
            }
            let changes = stored.take_over(&this_process()).await.unwrap();
            assert_eq!(Entries::replay(&changes).unwrap(), writer.entries);
            let bytes: usize = changes.iter().map(Vec::len).sum();
            assert!(bytes < 9 * FRAME_BYTES, "{bytes} in round {round}");
        }
    }
}
