//! The port for the files in volumes, and its real adapter.

use std::path::PathBuf;
use std::sync::Arc;
use std::{fmt, fs, io};

use agent_core::{Config, VolumeFolder};
use daemon::store::replace_file;
use extensions::image_settings::{LeftFiles, ListedUpload};
use extensions::transfers::Order;
use futures_util::future::LocalBoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};

use super::fetcher::Fetcher;
use super::install;
use crate::disk::{Answer, aside, create_durably, create_volume};

/// The file with the descriptions, in the work directory.
const DESCRIPTIONS_FILE: &str = "volumes/descriptions.json";

/// The files in an agent's persistent volumes. Each change survives a power failure.
pub trait VolumeFiles: Send + Sync + fmt::Debug {
    /// Returns the state of a volume's folder, or `None` if it doesn't exist.
    fn inspect(&self, folder: PathBuf) -> Answer<Option<FolderState>>;

    /// Returns the files that would keep an upload out of a volume.
    fn compare(&self, folder: PathBuf, upload: ListedUpload) -> Answer<Option<LeftFiles>>;

    /// Takes a step of an import.
    fn change(&self, folder: PathBuf, change: FolderChange) -> Answer<()>;

    /// Starts to carry out an order.
    ///
    /// # Errors
    ///
    /// If the program for that can't start.
    fn start(&self, order: &Order) -> io::Result<Box<dyn Packer>>;

    /// Returns the file with the descriptions of the volumes, unless there is none yet.
    fn read_descriptions(&self) -> Answer<Option<Vec<u8>>>;

    /// Replaces that file as a whole.
    fn write_descriptions(&self, text: Vec<u8>) -> Answer<()>;
}

/// The state of a volume's folder.
#[derive(Debug, Clone, Copy)]
pub struct FolderState {
    /// Whether it has files that an import would replace.
    pub has_data: bool,
    /// Whether an import has marked it, so that no task gets it.
    pub is_marked: bool,
    /// The space that an import may take from its disk.
    pub free_bytes: u64,
    /// The free inodes of its disk, if their number is limited.
    pub free_inodes: Option<u64>,
}

/// A step of an import.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FolderChange {
    /// Creates the folder of a volume again, after it was lost.
    Create {
        /// Whether it is the root of a `MOUNT` disk, which must be mounted.
        is_mount_point: bool,
    },
    /// Deletes the files that were unpacked, if there are any.
    RemoveStaging,
    /// Keeps tasks away from the volume.
    Mark,
    /// Lets tasks have it again.
    Unmark,
    /// Replaces the files of a marked volume by the unpacked ones, and removes the mark.
    Exchange,
}

/// The connection over which a packer sends or takes an archive.
pub trait ArchiveStream: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> ArchiveStream for T {}

/// The work on an [`Order`]. Dropping it ends the work.
pub trait Packer {
    /// Returns the connection for the archive.
    fn archive(&mut self) -> &mut dyn ArchiveStream;

    /// Waits for the end of the work, and returns the order's result as JSON.
    fn report(&mut self) -> LocalBoxFuture<'_, io::Result<Vec<u8>>>;

    /// Ends the work, and waits until it changes no file any more.
    fn kill(self: Box<Self>) -> LocalBoxFuture<'static, ()>;
}

/// The volumes on this machine's disks. `mesos-fetcher` packs and unpacks them.
#[derive(Debug)]
pub(crate) struct RealVolumeFiles {
    pub(crate) config: Arc<Config>,
    /// Whether this agent can mount volumes.
    pub(crate) mounts_volumes: bool,
}

impl VolumeFiles for RealVolumeFiles {
    fn inspect(&self, folder: PathBuf) -> Answer<Option<FolderState>> {
        let config = Arc::clone(&self.config);
        on_disk(move || {
            if !folder.is_dir() {
                return Ok(None);
            }
            Ok(Some(FolderState {
                has_data: install::has_data(&folder)?,
                is_marked: install::is_marked(&folder)?,
                free_bytes: install::free_bytes(&folder, &config)?,
                free_inodes: install::free_inodes(&folder)?,
            }))
        })
    }

    fn compare(&self, folder: PathBuf, upload: ListedUpload) -> Answer<Option<LeftFiles>> {
        on_disk(move || launch::compare_upload(&folder, &upload))
    }

    fn change(&self, folder: PathBuf, change: FolderChange) -> Answer<()> {
        let is_mounted = self.mounts_volumes;
        on_disk(move || match change {
            FolderChange::Create { is_mount_point } => {
                let folder = VolumeFolder {
                    path: folder,
                    is_mount_point,
                };
                create_volume(&folder, is_mounted).map_err(io::Error::other)
            }
            FolderChange::RemoveStaging => install::remove_staging(&folder),
            FolderChange::Mark => install::mark(&folder),
            FolderChange::Unmark => install::unmark(&folder),
            FolderChange::Exchange => install::exchange(&folder),
        })
    }

    fn start(&self, order: &Order) -> io::Result<Box<dyn Packer>> {
        Ok(Box::new(Fetcher::start(&self.config.launcher_dir, order)?))
    }

    fn read_descriptions(&self) -> Answer<Option<Vec<u8>>> {
        let path = self.config.work_dir.join(DESCRIPTIONS_FILE);
        on_disk(move || match fs::read(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some),
        })
    }

    fn write_descriptions(&self, text: Vec<u8>) -> Answer<()> {
        let path = self.config.work_dir.join(DESCRIPTIONS_FILE);
        on_disk(move || {
            path.parent().map_or(Ok(()), create_durably)?;
            replace_file(&path, &text)
        })
    }
}

fn on_disk<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Answer<T> {
    aside(|| work().map_err(|error| error.to_string()))
}
