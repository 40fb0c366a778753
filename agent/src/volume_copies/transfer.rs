//! The steps of an export or import that wait for the disk or the client.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use agent_core::Snapshot;
use extensions::transfers::{Losses, MAX_RECORD_BYTES, Order, Sender, Usage};
use messages::v1::OperationState;
use model::{Resource, Role};
use runtime::http::{Responder, Response, StreamHead, StreamWriter, Upload};
use runtime::recordio::Decoder;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::{FolderChange, FolderState, Packer, VolumeFiles};

/// Time after which a client that neither sends nor reads loses its transfer.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Amount of an export that may wait for its client.
const MAX_QUEUED_BYTES: usize = 2 << 20;
/// Polling interval while more waits.
const QUEUE_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Maximum number of characters of a reason that a client gets.
const MAX_REASON_CHARS: usize = 1000;

/// The reason why a transfer has failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum TransferError {
    #[error("the agent has not found its tasks yet")]
    Recovering,
    #[error("the agent copies {0} volumes already")]
    Overloaded(usize),
    #[error("the agent does not have the volume")]
    Missing,
    #[error("the volume's folder is gone. `mesos volumes import` fills it again")]
    FolderLost,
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
pub(super) struct Volume {
    files: Arc<dyn VolumeFiles>,
    resource: Resource,
    folder: PathBuf,
    /// Whether an operation is pending, which may be the one that creates the folder.
    may_be_new: bool,
}

/// An archive that is unpacked and verified, in a volume that is marked.
pub(super) struct Staged {
    lost: Losses,
    /// Whether an earlier import has left the mark.
    was_marked: bool,
    /// Whether the volume has data that must not be replaced.
    is_occupied: bool,
}

/// The end of an export, which the client has not seen yet.
pub(super) enum ExportEnd {
    Refused(Responder, TransferError),
    Streamed(StreamWriter, Result<(), TransferError>),
}

impl TransferError {
    pub(super) fn response(&self) -> Response {
        let status = match self {
            Self::Missing | Self::Destroyed => 404,
            Self::ClientLost => 408,
            Self::InUse | Self::Busy => 409,
            Self::FolderLost | Self::HasData | Self::Unfinished | Self::Refused(_) => 422,
            Self::Io(_) => 500,
            Self::Recovering | Self::Overloaded(_) => 503,
        };
        Response::text(status, self.to_string())
    }
}

// === impl Volume ===

impl Volume {
    /// Finds a volume by its ID, and by its role if one is given.
    pub(super) fn find(
        snapshot: &Snapshot,
        files: &Arc<dyn VolumeFiles>,
        id: &str,
        role: Option<&str>,
    ) -> Option<Self> {
        let resource = snapshot.state.total.iter().find(|it| {
            it.persistence_id() == Some(id)
                && (role.is_none() || it.reservation_role().map(Role::as_str) == role)
        })?;
        Some(Self {
            files: Arc::clone(files),
            folder: resource.volume_path(&snapshot.config.work_dir)?,
            resource: resource.clone(),
            may_be_new: (snapshot.state.operations.values()).any(|operation| {
                operation.latest_status.state() == OperationState::OperationPending
            }),
        })
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(super) fn check_unused(&self, snapshot: &Snapshot) -> Result<(), TransferError> {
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

    /// Measures the volume, which may be in use.
    pub(super) async fn measure(self) -> Result<Usage, TransferError> {
        if self.is_lost().await {
            return Ok(Usage {
                size_bytes: self.size_bytes(),
                room_bytes: self.size_bytes(),
                ..Usage::default()
            });
        }
        let state = self.state().await?;
        let mut packer = self.files.start(&Order::Measure(self.folder.clone()))?;
        Ok(Usage {
            contents: result_of(&mut *packer).await?,
            has_data: state.has_data,
            is_in_use: false,
            size_bytes: self.size_bytes(),
            room_bytes: state.free_bytes.min(self.size_bytes()),
            room_entries: state.free_inodes,
        })
    }

    /// Sends the volume's archive, no faster than the client reads.
    pub(super) async fn export(
        self,
        responder: Responder,
        aborted: oneshot::Receiver<TransferError>,
    ) -> ExportEnd {
        match self.state().await {
            Ok(state) if state.is_marked => {
                return ExportEnd::Refused(responder, TransferError::Unfinished);
            }
            Err(error) => return ExportEnd::Refused(responder, error),
            Ok(_) => {}
        }
        let head = StreamHead {
            status: 200,
            headers: vec![("Content-Type", "application/x-tar".to_owned())],
        };
        let (client, client_has_left) = oneshot::channel::<()>();
        let writer = responder.stream(head, Box::new(|| drop(client)));
        let result = tokio::select! {
            biased;
            Ok(error) = aborted => Err(error),
            _ = client_has_left => Err(TransferError::ClientLost),
            result = self.pack(&writer) => result,
        };
        ExportEnd::Streamed(writer, result)
    }

    async fn pack(&self, client: &StreamWriter) -> Result<(), TransferError> {
        let mut packer = self.files.start(&Order::Pack(self.folder.clone()))?;
        let mut buffer = vec![0; MAX_RECORD_BYTES];
        loop {
            let count = packer.archive().read(&mut buffer).await?;
            let Some(piece) = buffer.get(..count).filter(|_| count > 0) else {
                return result_of(&mut *packer).await;
            };
            let read = async {
                while client.queued() > MAX_QUEUED_BYTES {
                    sleep(QUEUE_POLL_INTERVAL).await;
                }
            };
            if timeout(STALL_TIMEOUT, read).await.is_err() || client.send(piece.to_vec()).is_err() {
                return Err(TransferError::ClientLost);
            }
        }
    }

    /// Unpacks an archive beside the volume's data, and then marks the volume.
    pub(super) async fn stage(
        self,
        archive: Upload,
        sender: Sender,
        may_replace: bool,
        aborted: oneshot::Receiver<TransferError>,
    ) -> Result<Staged, TransferError> {
        if self.is_lost().await {
            let is_mount_point = self.resource.without_volume().is_exclusive();
            self.change(FolderChange::Create { is_mount_point }).await?;
        }
        if self.state().await?.has_data && !may_replace {
            return Err(TransferError::HasData);
        }
        self.change(FolderChange::RemoveStaging).await?;
        let state = self.state().await?;
        let mut packer = self.files.start(&Order::Unpack {
            folder: self.folder.clone(),
            max_bytes: state.free_bytes.min(self.size_bytes()),
            sender,
        })?;
        let unpacking = async {
            feed(&archive, &mut *packer).await?;
            result_of(&mut *packer).await
        };
        let lost = tokio::select! {
            biased;
            Ok(error) = aborted => Err(error),
            lost = unpacking => lost,
        };
        // Otherwise it would go on to create files.
        packer.kill().await;
        let lost = lost?;
        self.change(FolderChange::Mark).await?;
        Ok(Staged {
            lost,
            was_marked: state.is_marked,
            is_occupied: self.state().await?.has_data && !may_replace,
        })
    }

    /// Ends an import: exchanges the data if it is staged and the volume is unused, and removes what is left.
    pub(super) async fn install(
        self,
        staged: Result<Staged, TransferError>,
        unused: Result<(), TransferError>,
    ) -> Result<Losses, TransferError> {
        let exchange = async {
            let staged = staged?;
            let refusal = unused
                .err()
                .or(staged.is_occupied.then_some(TransferError::HasData));
            let Some(refusal) = refusal else {
                return self
                    .change(FolderChange::Exchange)
                    .await
                    .map(|()| staged.lost);
            };
            if !staged.was_marked {
                self.change(FolderChange::Unmark).await?;
            }
            Err(refusal)
        };
        let result = exchange.await;
        let removed = self.change(FolderChange::RemoveStaging).await;
        result.and_then(|lost| removed.map(|()| lost))
    }

    fn size_bytes(&self) -> u64 {
        if self.resource.is_unsized_volume() {
            return u64::MAX;
        }
        (self.resource.amount().unwrap_or_default().to_f64() * f64::from(1 << 20)) as u64
    }

    /// Returns whether the volume's folder is gone.
    pub(super) async fn is_lost(&self) -> bool {
        matches!(self.state().await, Err(TransferError::FolderLost))
    }

    async fn state(&self) -> Result<FolderState, TransferError> {
        let state = self.files.inspect(self.folder.clone()).await;
        // The folder of a new volume comes a moment after the volume.
        let absence = if self.may_be_new {
            TransferError::Missing
        } else {
            TransferError::FolderLost
        };
        state.map_err(io::Error::other)?.ok_or(absence)
    }

    async fn change(&self, change: FolderChange) -> Result<(), TransferError> {
        let changed = self.files.change(self.folder.clone(), change).await;
        Ok(changed.map_err(io::Error::other)?)
    }
}

impl fmt::Display for Volume {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.folder.display().fmt(formatter)
    }
}

impl ExportEnd {
    /// Ends the response. The archive counts only if the volume is still `unused`.
    pub(super) fn send(self, unused: Result<(), TransferError>) -> Result<(), TransferError> {
        match self {
            Self::Refused(responder, error) => {
                responder.answer(error.response());
                Err(error)
            }
            Self::Streamed(writer, result) => {
                result.and(unused).inspect_err(|_| writer.break_off())
            }
        }
    }
}

/// Passes the records of a request on to the packer, until either ends.
async fn feed(archive: &Upload, packer: &mut dyn Packer) -> Result<(), TransferError> {
    let mut decoder = Decoder::new(MAX_RECORD_BYTES);
    let invalid = |error| TransferError::Refused(format!("invalid record: {error}"));
    loop {
        while let Some(record) = decoder.next_record().map_err(invalid)? {
            // The packer has refused the archive, and will say why.
            if packer.archive().write_all(&record).await.is_err() {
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

/// Ends a packer's input, and waits for its result.
async fn result_of<T: DeserializeOwned>(packer: &mut dyn Packer) -> Result<T, TransferError> {
    // This fails if the packer has ended already.
    let _ = packer.archive().shutdown().await;
    let text = packer.report().await?;
    let shortened = |text: &str| text.chars().take(MAX_REASON_CHARS).collect::<String>();
    match serde_json::from_slice::<Result<T, String>>(&text) {
        Ok(result) => result.map_err(|it| TransferError::Refused(shortened(&it))),
        Err(_) => {
            let output = shortened(&String::from_utf8_lossy(&text));
            Err(io::Error::other(format!("mesos-fetcher ended unexpectedly. {output}")).into())
        }
    }
}
