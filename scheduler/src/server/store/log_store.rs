//! Keeps records in a log: each commit is an entry, and snapshots are written meanwhile.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use journal::{Compaction, Log, LogError, Position, RedbLog, ZooKeeperLog};
use messages::v1::MasterInfo;
use runtime::World;
use scheduler_core::records::{self, HEADER_KEY, Records, Write};
use tracing::info;

use super::entry::{self, merge};
use super::{Export, Keys, Pending, Store, StoreError};

/// A store in a file or in ZooKeeper. Its secrets are encrypted if there is a key.
pub struct LogStore(Arc<Inner>);

struct Inner {
    log: Arc<dyn Log>,
    /// The same log, if it is in ZooKeeper.
    shared: Option<ZooKeeperLog<Export>>,
    keys: Keys,
    /// False in a simulation.
    has_threads: bool,
    history: Mutex<History>,
}

/// The log as this leader has read and written it.
#[derive(Default)]
struct History {
    /// Its entries, from which the next snapshot is made.
    entries: Vec<Arc<Vec<u8>>>,
    compaction: Compaction,
    /// The error of a snapshot, which fails the next commit.
    failure: Option<LogError>,
    sizes: RecordSizes,
}

/// The size of each record with its key, and their sum.
#[derive(Default)]
struct RecordSizes {
    by_key: BTreeMap<String, u64>,
    total: u64,
}

impl RecordSizes {
    fn set(&mut self, key: String, value: Option<&[u8]>) {
        let size = value.map(|it| (key.len() + it.len()) as u64);
        let previous = match size {
            Some(size) => self.by_key.insert(key, size),
            None => self.by_key.remove(&key),
        };
        self.total = self.total + size.unwrap_or(0) - previous.unwrap_or(0);
    }
}

impl LogStore {
    /// Opens the file `scheduler.redb` in a folder, or creates both. Blocks on disk I/O.
    ///
    /// # Errors
    ///
    /// If the file can't be used, another scheduler has it open, or the keys don't fit. The file is
    /// then unchanged.
    pub fn in_file(folder: &Path, keys: Keys) -> Result<Self, StoreError> {
        let log = RedbLog::<Export>::open_and_review(folder, |entries| review(entries, &keys))?;
        Ok(Self(Arc::new(Inner {
            log: Arc::new(log),
            shared: None,
            keys,
            has_threads: true,
            history: Mutex::default(),
        })))
    }

    /// Creates the store of one of several schedulers. It connects when it is taken over.
    pub fn in_zookeeper(log: ZooKeeperLog<Export>, keys: Keys, world: &World) -> Self {
        Self(Arc::new(Inner {
            log: Arc::new(log.clone()),
            shared: Some(log),
            keys,
            has_threads: matches!(world, World::Real),
            history: Mutex::default(),
        }))
    }
}

/// Checks that this scheduler can use the entries. Returns a snapshot to replace them if some secrets
/// are not under the current key.
fn review(entries: &[Vec<u8>], keys: &Keys) -> Result<Option<Vec<u8>>, StoreError> {
    let mut stored = merge(entries)?;
    if let Some(header) = stored.get(HEADER_KEY) {
        records::load(&Records::from([(HEADER_KEY.to_owned(), header.to_vec())]))?;
    }
    let mut resealed = Vec::new();
    for (key, value) in stored.iter().filter(|it| records::is_secret(it.0)) {
        resealed.extend(keys.reseal(key, value)?.map(|value| (*key, value)));
    }
    if resealed.is_empty() {
        return Ok(None);
    }
    info!(
        secrets = resealed.len(),
        "encrypting secrets with --secrets_key"
    );
    stored.extend(resealed.iter().map(|(key, value)| (*key, &value[..])));
    Ok(Some(entry::snapshot(&stored)))
}

impl Inner {
    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn take_over(self: Arc<Self>, leader: MasterInfo) -> Result<Records, StoreError> {
        if let Some(shared) = &self.shared
            && let Some(entries) = shared.former_entries().await?
        {
            review(&entries, &self.keys)?;
            info!("migrating the state: earlier releases refuse it from now on");
        }
        let entries = self.log.take_over(&leader).await?;
        let (records, outdated) = self.keys.open_all(merge(&entries)?)?;
        let mut sizes = RecordSizes::default();
        for (key, value) in &records {
            sizes.set(key.clone(), Some(value));
        }
        *self.history() = History {
            sizes,
            entries: entries.into_iter().map(Arc::new).collect(),
            ..History::default()
        };
        if !outdated.is_empty() {
            let secrets = outdated.len();
            self.commit(outdated).await?;
            info!(secrets, "encrypted secrets with --secrets_key");
        }
        Ok(records)
    }

    async fn commit(self: Arc<Self>, writes: Vec<Write>) -> Result<(), StoreError> {
        if let Some(error) = self.history().failure.clone() {
            return Err(error.into());
        }
        if writes.is_empty() {
            return Ok(self.log.renew().await?);
        }
        let mut entry = Vec::new();
        for Write { key, mut value } in writes {
            self.history().sizes.set(key.clone(), value.as_deref());
            if let Some(value) = value.as_mut().filter(|_| records::is_secret(&key)) {
                *value = self.keys.seal(&key, value)?;
            }
            entry::encode(&key, value.as_deref(), &mut entry);
        }
        entry.shrink_to_fit();
        let position = self.log.append(entry.clone()).await?;
        let mut history = self.history();
        history.compaction.appended(entry.len());
        history.entries.push(Arc::new(entry));
        if history.compaction.begin_if_due() {
            let (store, entries) = (Arc::clone(&self), history.entries.clone());
            tokio::spawn(async move {
                let result = store.compact(entries, position).await;
                store.history().failure = result.err();
            });
        }
        Ok(())
    }

    /// Replaces the first entries, which end at `last`, by a snapshot.
    async fn compact(&self, entries: Vec<Arc<Vec<u8>>>, last: Position) -> Result<(), LogError> {
        let count = entries.len();
        let encode = move || merge(entries.iter().map(Arc::as_ref)).map(|it| entry::snapshot(&it));
        let snapshot = match self.has_threads {
            true => tokio::task::spawn_blocking(encode).await,
            false => Ok(encode()),
        };
        let snapshot = Arc::new(snapshot.map_err(|error| LogError::Storage(error.to_string()))??);
        drop(
            self.history()
                .entries
                .splice(..count, [Arc::clone(&snapshot)]),
        );
        self.log.compact(snapshot.to_vec(), last).await?;
        self.history().compaction.finished(snapshot.len());
        Ok(())
    }
}

impl Store for LogStore {
    fn take_over(&self, leader: &MasterInfo) -> Pending<Records> {
        Box::pin(Arc::clone(&self.0).take_over(leader.clone()))
    }

    fn commit(&self, writes: Vec<Write>) -> Pending<()> {
        Box::pin(Arc::clone(&self.0).commit(writes))
    }

    fn lease(&self) -> Option<Duration> {
        self.0.log.lease()
    }

    fn size(&self) -> u64 {
        self.0.history().sizes.total
    }
}
