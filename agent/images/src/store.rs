//! The store and its settings.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, io, thread};

use tokio::sync::oneshot;

use crate::disk::Disk;
use crate::fetcher::Fetcher;
use crate::protocol::Order;
use crate::pull::Pulls;
use crate::whiteouts::Format;
use crate::{Digest, Error, GcConfig, Lease, Registries, Source};

/// Time after its last use, or after the agent's start, in which a disk that runs short keeps an image that was named by
/// its digest. Its service is probably about to start again, and its registry may be down.
const RECENT_USE: Duration = Duration::from_secs(1800);

/// The settings of a store.
#[derive(Clone)]
pub struct Options {
    /// The store's folder: `--docker_store_dir`. Only one agent can use it.
    pub folder: PathBuf,
    /// The origin of images: `--docker_registry`.
    pub source: Source,
    /// The ways to reach registries.
    pub registries: Registries,
    /// The configuration of Docker's client as JSON: `--docker_config`.
    pub docker_config: Option<String>,
    /// The path of `mesos-fetcher`.
    pub fetcher: PathBuf,
    /// The folder in which Hadoop is installed, if the variable must not decide.
    pub hadoop_home: Option<PathBuf>,
    /// The time after which a transfer without progress fails. Zero is no limit.
    pub stall_timeout: Duration,
    /// The rules for collecting layers: `--image_gc_config`.
    pub gc: Option<GcConfig>,
    /// The agent's `--work_dir` and `--disk_reserve`. Pulls to the same disk leave that much free.
    pub reserve: Option<(PathBuf, u64)>,
}

/// The numbers for the agent's metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Pulls that run, or wait for their turn.
    pub pulls_active: u64,
    /// Pulls that have succeeded.
    pub pulls_succeeded: u64,
    /// Pulls that have failed, or were given up.
    pub pulls_failed: u64,
    /// Layers that were collected.
    pub layers_pruned: u64,
}

/// The images of an agent. Clones share them.
#[derive(Clone)]
pub struct Store(Arc<Shared>);

struct Shared {
    options: Options,
    disk: Disk,
    /// The number of leases on each image and layer. A layer only leaves the store under this lock.
    leases: Mutex<HashMap<Digest, usize>>,
    /// The recent ends of the last leases on images, by their IDs.
    last_uses: Mutex<HashMap<Digest, Instant>>,
    opened: Instant,
    pulls: Pulls,
    statistics: Mutex<Statistics>,
}

impl Store {
    /// Opens or creates a store, and removes the remains of interrupted work in the background. Blocks briefly.
    ///
    /// # Errors
    ///
    /// Fails if the folder can't be written, belongs to another user, or is used by another agent.
    pub fn open(options: Options) -> Result<Self, Error> {
        let (disk, left) = Disk::open(&options.folder).map_err(|it| unusable(&options, &it))?;
        if !left.is_empty() {
            // Without a thread, they are dropped here.
            let _ = thread::Builder::new().spawn(|| drop(left));
        }
        Ok(Self(Arc::new(Shared {
            options,
            disk,
            leases: Mutex::default(),
            last_uses: Mutex::default(),
            opened: Instant::now(),
            pulls: Pulls::default(),
            statistics: Mutex::default(),
        })))
    }

    /// Returns whether overlayfs can stack the layers. If not, the store's file system can't hold its whiteouts.
    pub fn supports_overlay(&self) -> bool {
        self.disk().format == Format::Overlay
    }

    /// Merges the layers of an image into the folder `target`, which is created if it is missing. Nobody else may
    /// write to it meanwhile. Dropping the future stops the work. The caller removes the folder in any case.
    ///
    /// # Errors
    ///
    /// Fails if the disk is full, for example.
    pub async fn copy(&self, lease: &Lease, target: &Path) -> Result<(), Error> {
        let failed = |error: io::Error| Error::Copy(error.to_string());
        let mut fetcher = Fetcher::start(self.options()).map_err(failed)?;
        let _guard = fetcher.cancel_guard();
        let order = Order::Copy {
            layers: lease.folders(),
            target: target.to_owned(),
        };
        let copying = on_thread(move || {
            fetcher.send(&order);
            fetcher.receive().map(drop)
        });
        copying.await.map_err(failed)
    }

    /// Returns the numbers for the agent's metrics.
    pub fn statistics(&self) -> Statistics {
        *self.statistics_mut()
    }

    pub(crate) fn options(&self) -> &Options {
        &self.0.options
    }

    pub(crate) fn disk(&self) -> &Disk {
        &self.0.disk
    }

    pub(crate) fn pulls(&self) -> &Pulls {
        &self.0.pulls
    }

    pub(crate) fn leases(&self) -> MutexGuard<'_, HashMap<Digest, usize>> {
        lock(&self.0.leases)
    }

    /// Records that an image has lost its last lease.
    pub(crate) fn note_use(&self, id: &Digest) {
        let mut uses = lock(&self.0.last_uses);
        uses.retain(|_, time| time.elapsed() < RECENT_USE);
        uses.insert(id.clone(), Instant::now());
    }

    /// Returns whether an image has had a lease lately. Just after a reboot, any may have.
    pub(crate) fn was_used_recently(&self, id: &Digest) -> bool {
        let time = lock(&self.0.last_uses).get(id).copied();
        time.unwrap_or(self.0.opened).elapsed() < RECENT_USE
    }

    pub(crate) fn statistics_mut(&self) -> MutexGuard<'_, Statistics> {
        lock(&self.0.statistics)
    }
}

// The options contain passwords.
impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let folder = &self.options().folder;
        f.debug_tuple("Store").field(folder).finish()
    }
}

pub(crate) fn unusable(options: &Options, error: &io::Error) -> Error {
    Error::Folder {
        folder: options.folder.clone(),
        reason: error.to_string(),
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs work that blocks for minutes. One of tokio's threads for blocking work would hold up the agent's exit.
pub(crate) async fn on_thread<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (sender, result) = oneshot::channel();
    let thread = thread::Builder::new().name("images".to_owned());
    thread.spawn(move || drop(sender.send(work())))?;
    result.await.map_err(io::Error::other)?
}
