//! The simulated disk with an agent's volumes. Changes take a while and may fail, and an agent can
//! die before or after they have an effect.

mod files;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use agent::{Answer, Disk, NoDisk, VolumeFiles};
use agent_core::input::FoundSandbox;
use agent_core::{Config, VolumeFolder};
use model::AgentId;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::sleep;

use self::files::Files;
pub use self::files::archive_of;
use crate::events::Event;
use crate::hosts::Scene;
use crate::observer::{Mode, Observer};
use crate::plan::millis;
use crate::scheduler::Fact;
use crate::seams::{Seam, Seams};

/// Maximum time before a change has an effect, and then until its response, in milliseconds.
const MAX_LATENCY: u64 = 300;
/// Time that a sync of the results of batches takes.
const SYNC_TIME: Duration = Duration::from_millis(40);
/// Probability that a change fails.
const FAILS: f64 = 0.03;

/// The folders of an agent's volumes. Clones share them.
#[derive(Clone)]
pub struct Volumes {
    agent: usize,
    folders: Arc<Mutex<BTreeSet<PathBuf>>>,
    files: Arc<Mutex<Files>>,
    /// Whether the cluster has a scheduler, which alone copies and describes volumes.
    has_scheduler: bool,
    rng: Arc<Mutex<StdRng>>,
    observer: Observer,
    seams: Seams,
}

impl std::fmt::Debug for Volumes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Volumes({})", self.agent)
    }
}

impl Volumes {
    pub fn new(agent: usize, seed: u64, scene: &Scene) -> Self {
        Self {
            agent,
            folders: Arc::default(),
            files: Arc::default(),
            has_scheduler: scene.site.is_some(),
            rng: Arc::new(Mutex::new(StdRng::seed_from_u64(
                seed ^ (agent as u64) << 32,
            ))),
            observer: scene.observer.clone(),
            seams: scene.seams.clone(),
        }
    }

    fn folders(&self) -> MutexGuard<'_, BTreeSet<PathBuf>> {
        self.folders.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn files(&self) -> MutexGuard<'_, Files> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Does some work after a while, or fails.
    fn later<T: Send + 'static>(
        &self,
        may_fail: bool,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Answer<T> {
        let rng = &mut *self.rng.lock().unwrap_or_else(PoisonError::into_inner);
        let (before, after) = (millis(rng, 0, MAX_LATENCY), millis(rng, 0, MAX_LATENCY));
        let fails = self.observer.mode() == Mode::Working && rng.random_bool(FAILS) && may_fail;
        let disk = self.clone();
        Box::pin(async move {
            sleep(before).await;
            if fails {
                return Err("simulated".to_owned());
            }
            let result = work(&disk);
            sleep(after).await;
            Ok(result)
        })
    }

    /// Applies a change to each folder. A change that had its effect before the agent died must not fail when it is
    /// repeated.
    fn change_each(
        &self,
        folders: Vec<VolumeFolder>,
        may_fail: bool,
        change: fn(&Self, PathBuf),
    ) -> Answer<()> {
        self.later(may_fail, move |disk| {
            folders.into_iter().for_each(|it| change(disk, it.path))
        })
    }

    /// Deletes all volumes at or below a path.
    fn delete(&self, path: &Path) {
        let mut folders = self.folders();
        for folder in folders.extract_if(.., |folder| folder.starts_with(path)) {
            self.observer
                .note(Event::VolumeDeleted(self.agent, id(&folder)));
        }
    }
}

/// Returns the ID of the volume in a folder.
fn id(folder: &Path) -> String {
    folder.file_name().unwrap_or_default().display().to_string()
}

impl Disk for Volumes {
    fn volume_files(&self, _: &Arc<Config>) -> Option<Arc<dyn VolumeFiles>> {
        self.has_scheduler.then(|| Arc::new(self.clone()) as _)
    }

    fn usage(&self, path: &Path) -> Answer<f64> {
        NoDisk.usage(path)
    }

    fn create(&self, path: PathBuf) -> Answer<()> {
        NoDisk.create(path)
    }

    fn former(&self, path: PathBuf) -> Answer<Vec<(AgentId, Duration)>> {
        NoDisk.former(path)
    }

    fn sandboxes(&self, path: PathBuf) -> Answer<Vec<FoundSandbox>> {
        NoDisk.sandboxes(path)
    }

    fn remove(&self, path: PathBuf) -> Answer<()> {
        self.delete(&path);
        NoDisk.remove(path)
    }

    fn sync(&self) -> Answer<()> {
        let disk = self.clone();
        Box::pin(async move {
            let began = disk.observer.now();
            if disk.seams.pass(Seam::Sync) {
                sleep(SYNC_TIME).await;
                disk.observer
                    .note(Event::Fact(Fact::Synced(disk.agent, began)));
            }
            Ok(())
        })
    }

    fn create_volumes(&self, folders: Vec<VolumeFolder>) -> Answer<()> {
        let is_new = folders.iter().all(|it| !self.folders().contains(&it.path));
        let made = self.change_each(folders, is_new, |disk, path| {
            let event = Event::VolumeMade(disk.agent, id(&path));
            if disk.folders().insert(path) {
                disk.observer.note(event);
            }
        });
        let disk = self.clone();
        Box::pin(async move {
            made.await
                .inspect_err(|_| disk.observer.note(Event::VolumeFailed(disk.agent)))
        })
    }

    fn erase_volumes(&self, folders: Vec<VolumeFolder>) -> Answer<()> {
        let has_data = folders.iter().all(|it| self.folders().contains(&it.path));
        self.change_each(folders, has_data, |disk, mut path| {
            if disk.seams.pass(Seam::Erase(&mut path)) {
                disk.delete(&path);
            }
        })
    }
}
