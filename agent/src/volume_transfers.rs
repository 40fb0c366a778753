//! Exports and imports of persistent volumes.
//!
//! A transfer ends as soon as a task gets its volume. An import changes the volume only after the whole archive is
//! unpacked and verified, and marks the volume while it exchanges the data.

mod fetcher;
mod install;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use agent_core::Snapshot;
use model::Resource;
use runtime::http::{StreamWriter, Upload};
use runtime::recordio::Decoder;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use transfers::{Losses, MAX_RECORD_BYTES, Order, Sender, Usage};

use self::fetcher::Fetcher;
use crate::actor::SharedSnapshot;

/// Time after which a client that neither sends nor reads loses its transfer.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Polling interval for a task that gets the volume.
const USE_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Amount of an export that may wait for its client.
const MAX_QUEUED_BYTES: usize = 2 << 20;
/// Polling interval while more waits.
const QUEUE_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The reason why a transfer has failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TransferError {
    #[error("a task uses the volume")]
    InUse,
    #[error("the volume was destroyed")]
    Destroyed,
    #[error("another export or import of the volume is in progress")]
    Busy,
    #[error("the volume has data, and `--replace` was not given")]
    HasData,
    #[error("an import into the volume was interrupted. Repeat it with `--replace`")]
    Unfinished,
    #[error("the client has left, or was silent for {} seconds", STALL_TIMEOUT.as_secs())]
    ClientLost,
    /// The fetcher refuses an archive or a file of the volume.
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// A persistent volume of this agent.
#[derive(Clone)]
pub(crate) struct Volume {
    published: SharedSnapshot,
    resource: Resource,
    folder: PathBuf,
}

/// The folders of the volumes that are being exported or imported.
#[derive(Clone, Default)]
pub(crate) struct Locks(Arc<Mutex<BTreeSet<PathBuf>>>);

/// The only export or import of a volume.
pub(crate) struct Transfer {
    volume: Volume,
    locks: Locks,
}

// === impl Volume ===

impl Volume {
    /// Finds a volume by its ID and role.
    pub(crate) fn find(published: &SharedSnapshot, id: &str, role: &str) -> Option<Self> {
        let snapshot = published.load();
        let resource = snapshot.state.total.iter().find(|it| {
            it.persistence_id() == Some(id)
                && it.reservation_role().is_some_and(|it| it.as_str() == role)
        })?;
        Some(Self {
            published: Arc::clone(published),
            // The folder of a new volume comes a moment later.
            folder: (resource.volume_path(&snapshot.config.work_dir)).filter(|it| it.is_dir())?,
            resource: resource.clone(),
        })
    }

    /// Measures the volume, which may be in use.
    pub(crate) async fn usage(&self) -> Result<Usage, TransferError> {
        let contents = self
            .start(&Order::Measure(self.folder.clone()))?
            .finish()
            .await?;
        Ok(Usage {
            contents,
            has_data: self.on_disk(|it| install::has_data(&it.folder)).await?,
            is_in_use: self.check_unused().is_err(),
            size_bytes: self.size_bytes(),
            room_bytes: self.room_bytes().await?,
            room_entries: self.on_disk(|it| install::free_inodes(&it.folder)).await?,
        })
    }

    fn size_bytes(&self) -> u64 {
        if self.resource.is_unsized_volume() {
            return u64::MAX;
        }
        (self.resource.amount().unwrap_or_default().to_f64() * f64::from(1 << 20)) as u64
    }

    async fn room_bytes(&self) -> io::Result<u64> {
        let measure = |it: &Self| install::free_bytes(&it.folder, &it.published.load().config);
        let free = self.on_disk(measure).await?;
        Ok(free.min(self.size_bytes()))
    }

    fn check_unused(&self) -> Result<(), TransferError> {
        let snapshot: &Snapshot = &self.published.load();
        let is_own = |it: &Resource| {
            it.persistence_id() == self.resource.persistence_id()
                && it.reservation_role() == self.resource.reservation_role()
        };
        if !snapshot.state.total.iter().any(is_own) {
            Err(TransferError::Destroyed)
        } else if snapshot.state.used().iter().any(is_own) {
            Err(TransferError::InUse)
        } else {
            Ok(())
        }
    }

    /// Does some work, unless a task gets the volume before its end.
    async fn while_unused<T>(
        &self,
        work: impl Future<Output = Result<T, TransferError>>,
    ) -> Result<T, TransferError> {
        tokio::pin!(work);
        loop {
            let result = timeout(USE_POLL_INTERVAL, &mut work).await;
            self.check_unused()?;
            if let Ok(result) = result {
                return result;
            }
        }
    }

    fn start(&self, order: &Order) -> io::Result<Fetcher> {
        Fetcher::start(&self.published.load().config.launcher_dir, order)
    }

    /// Does blocking work on another thread.
    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let volume = self.clone();
        spawn_blocking(move || work(&volume)).await?
    }
}

impl fmt::Display for Volume {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.folder.display().fmt(formatter)
    }
}

// === impl Transfer ===

impl Transfer {
    /// Begins the transfer of a volume that neither a task nor another transfer has.
    pub(crate) fn begin(volume: &Volume, locks: &Locks) -> Result<Self, TransferError> {
        volume.check_unused()?;
        let mut folders = locks.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !folders.insert(volume.folder.clone()) {
            return Err(TransferError::Busy);
        }
        Ok(Self {
            volume: volume.clone(),
            locks: locks.clone(),
        })
    }

    /// Fails if the volume has only a part of its data.
    pub(crate) async fn check_whole(&self) -> Result<(), TransferError> {
        if self
            .volume
            .on_disk(|it| install::is_marked(&it.folder))
            .await?
        {
            return Err(TransferError::Unfinished);
        }
        Ok(())
    }

    /// Sends the volume's archive, no faster than the client reads.
    pub(crate) async fn export(&self, client: &StreamWriter) -> Result<(), TransferError> {
        let mut fetcher = self
            .volume
            .start(&Order::Pack(self.volume.folder.clone()))?;
        let copying = async move {
            let mut buffer = vec![0; MAX_RECORD_BYTES];
            loop {
                let count = fetcher.data.read(&mut buffer).await?;
                let Some(piece) = buffer.get(..count).filter(|_| count > 0) else {
                    return fetcher.finish().await;
                };
                let read = async {
                    while client.queued() > MAX_QUEUED_BYTES {
                        sleep(QUEUE_POLL_INTERVAL).await;
                    }
                };
                if timeout(STALL_TIMEOUT, read).await.is_err()
                    || client.send(piece.to_vec()).is_err()
                {
                    return Err(TransferError::ClientLost);
                }
            }
        };
        self.volume.while_unused(copying).await
    }

    /// Gives the volume the data of an archive.
    pub(crate) async fn import(
        &self,
        archive: &Upload,
        sender: Sender,
        may_replace: bool,
    ) -> Result<Losses, TransferError> {
        let volume = &self.volume;
        if !may_replace && volume.on_disk(|it| install::has_data(&it.folder)).await? {
            return Err(TransferError::HasData);
        }
        let remove_staging = || volume.on_disk(|it| install::remove_staging(&it.folder));
        remove_staging().await?;
        let mut fetcher = volume.start(&Order::Unpack {
            folder: volume.folder.clone(),
            max_bytes: volume.room_bytes().await?,
            sender,
        })?;
        let unpacking = async {
            feed(archive, &mut fetcher).await?;
            fetcher.finish().await
        };
        let result = match volume.while_unused(unpacking).await {
            Ok(lost) => self.install(may_replace).await.map(|()| lost),
            Err(error) => Err(error),
        };
        // Otherwise it would go on to create files.
        fetcher.kill().await;
        let removed = remove_staging().await;
        result.and_then(|lost| Ok(removed.map(|()| lost)?))
    }

    /// Exchanges the volume's data for the staged one.
    async fn install(&self, may_replace: bool) -> Result<(), TransferError> {
        let volume = &self.volume;
        // A launch shows in the snapshot before it looks for the mark. So one of the two sees the other.
        let is_new = volume.on_disk(|it| install::mark(&it.folder)).await?;
        let mut allowed = volume.check_unused();
        if !may_replace && volume.on_disk(|it| install::has_data(&it.folder)).await? {
            allowed = Err(TransferError::HasData);
        }
        if allowed.is_ok() {
            volume.on_disk(|it| install::exchange(&it.folder)).await?;
        } else if is_new {
            volume.on_disk(|it| install::unmark(&it.folder)).await?;
        }
        allowed
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        let mut folders = self.locks.0.lock().unwrap_or_else(PoisonError::into_inner);
        folders.remove(&self.volume.folder);
    }
}

/// Passes the records of a request on to the fetcher, until either ends.
async fn feed(archive: &Upload, fetcher: &mut Fetcher) -> Result<(), TransferError> {
    let mut decoder = Decoder::new(MAX_RECORD_BYTES);
    let invalid = |error| TransferError::Refused(format!("invalid record: {error}"));
    loop {
        while let Some(record) = decoder.next_record().map_err(invalid)? {
            // The fetcher has refused the archive, and will say why.
            if fetcher.data.write_all(&record).await.is_err() {
                return Ok(());
            }
        }
        match timeout(STALL_TIMEOUT, archive.next()).await {
            Ok(Some(piece)) => decoder.feed(&piece),
            Ok(None) => return Ok(()),
            Err(_) => return Err(TransferError::ClientLost),
        }
    }
}
