//! Pulls. All tasks that need the same image wait for one.

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use tokio::sync::{Semaphore, watch};
use tracing::{info, warn};

use crate::disk::{RECORD_VERSION, RUNNABLE_VERSION, Record};
use crate::fetcher::Fetcher;
use crate::protocol::{Order, PullOrder, Report};
use crate::store::{lock, on_thread};
use crate::{Digest, Error, Image, Lease, Name, Progress, Store};

/// Maximum number of pulls that run at once. Others wait.
const MAX_PULLS: usize = 8;
/// Time for which a pull goes on after its last task has left. A task that timed out on a large image usually
/// returns, and would never get it if each attempt began anew.
const ABANDONED_PULL_GRACE: Duration = Duration::from_secs(600);
/// Time between two attempts to update an old record whose source fails. Each delays a task.
const UPDATE_RETRY_INTERVAL: Duration = Duration::from_secs(600);
/// Maximum time for which a request for a description waits for a registry that fails. A person waits for the answer.
const DESCRIPTION_RETRY_TIMEOUT: Duration = Duration::from_secs(10);

/// A request for an image.
#[derive(Clone, Copy)]
pub struct Pull<'a> {
    /// The image's name.
    pub name: &'a str,
    /// Whether a stored image may be used without asking for a newer one.
    pub cached: bool,
    /// The task's own configuration of Docker's client, as JSON.
    pub secret: Option<&'a [u8]>,
}

/// The part of an image that is wanted.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Extent {
    Description,
    Layers,
}

/// The key of a record, the wanted part, and the ID of its image if the pull only updates that record.
type JobKey = (Digest, Extent, Option<Digest>);

/// The pulls that are under way.
pub(crate) struct Pulls {
    by_key: Mutex<HashMap<JobKey, watch::Sender<PullState>>>,
    /// The time of the last failure to update each old record.
    failed_updates: Mutex<HashMap<Digest, Instant>>,
    turns: Semaphore,
}

impl Default for Pulls {
    fn default() -> Self {
        Self {
            by_key: Mutex::default(),
            failed_updates: Mutex::default(),
            turns: Semaphore::new(MAX_PULLS),
        }
    }
}

#[derive(Clone)]
enum PullState {
    Running(Progress),
    Ended(Result<Lease, String>),
}

/// One pull.
#[derive(Clone)]
struct Job {
    store: Store,
    /// The digest of the source, the name and the secret. So a task with other credentials than those of an earlier
    /// pull has to show them to the registry, and wrong ones fail no other task.
    key: Digest,
    name: Name,
    secret: Option<String>,
    extent: Extent,
    /// The image of an old record, whose configuration is to be read again.
    stored: Option<Lease>,
    state: watch::Sender<PullState>,
}

impl Store {
    /// Returns an image, and pulls it if necessary. Calls `on_progress` at most once a second while it waits. Blocks
    /// briefly, and needs a tokio runtime.
    ///
    /// # Errors
    ///
    /// The error says whether the name, the tag, the platform or the credentials are wrong.
    pub async fn pull(
        &self,
        pull: Pull<'_>,
        on_progress: impl FnMut(Progress),
    ) -> Result<Lease, Error> {
        self.get(pull, Extent::Layers, on_progress).await
    }

    /// Returns the image that a name stands for, without pulling its layers.
    ///
    /// # Errors
    ///
    /// As for [`pull`](Self::pull).
    pub async fn describe(
        &self,
        pull: Pull<'_>,
        on_progress: impl FnMut(Progress),
    ) -> Result<Image, Error> {
        let lease = self.get(pull, Extent::Description, on_progress).await?;
        Ok(lease.image().clone())
    }

    /// Returns whether a name without a digest has a stored description. Blocks briefly.
    pub fn has_tag(&self, pull: Pull<'_>) -> bool {
        let secret = pull.secret.map(String::from_utf8_lossy);
        let name = pull
            .name
            .parse::<Name>()
            .ok()
            .filter(|name| name.digest().is_none());
        let key = name.and_then(|name| self.key(&name, secret.as_deref()).ok());
        key.is_some_and(|key| self.disk().record(&key).is_some())
    }

    async fn get(
        &self,
        pull: Pull<'_>,
        extent: Extent,
        mut on_progress: impl FnMut(Progress),
    ) -> Result<Lease, Error> {
        let name: Name = pull.name.parse()?;
        let failed = |reason: String| Error::Pull {
            name: pull.name.to_owned(),
            reason,
        };
        let secret = pull
            .secret
            .map(|it| String::from_utf8_lossy(it).into_owned());
        let key = self.key(&name, secret.as_deref());
        let key = key.map_err(|error| failed(error.to_string()))?;
        let found = pull.cached.then(|| {
            let own = self.find(&key, extent);
            own.or_else(|| self.find_by_tag(&key, &name, secret.as_deref()))
        });
        let stored = match found.flatten() {
            Some((lease, version)) if !self.needs_update(&key, version, extent) => {
                return Ok(lease);
            }
            found => found.map(|(lease, _)| lease),
        };
        let mut states = self.join(Job {
            store: self.clone(),
            key: key.clone(),
            name,
            secret,
            extent,
            stored: stored.clone(),
            state: watch::Sender::new(PullState::Running(Progress::default())),
        });
        let result = loop {
            let state = states.borrow_and_update().clone();
            match state {
                PullState::Running(progress) => on_progress(progress),
                PullState::Ended(result) => break result,
            }
            let changed = states.changed().await;
            changed.map_err(|_| failed("the agent is shutting down".to_owned()))?;
        };
        match (result, stored) {
            (Err(_), Some(lease)) => {
                warn!(
                    image = pull.name,
                    "using an image as an earlier release stored it, since its source can't be read: the \
                     settings which that release has left out have no effect until it can"
                );
                lock(&self.pulls().failed_updates).insert(key, Instant::now());
                Ok(lease)
            }
            (result, _) => result.map_err(failed),
        }
    }

    fn key(&self, name: &Name, secret: Option<&str>) -> serde_json::Result<Digest> {
        let parts = serde_json::to_vec(&(&self.options().source, name, secret))?;
        Ok(Digest::of(&parts))
    }

    /// Returns a stored image and the version of its record, if the store has as much of it as is wanted.
    fn find(&self, key: &Digest, extent: Extent) -> Option<(Lease, u32)> {
        let record = self.disk().record(key)?;
        // The lease comes first, or a layer could be collected after it was seen.
        let lease = self.lease(record.image);
        let has_layers = || {
            lease
                .image()
                .layers
                .iter()
                .all(|it| self.disk().has_layer(it))
        };
        (extent == Extent::Description || has_layers()).then_some((lease, record.version))
    }

    /// Finds an image with a digest under its tag, and gives it a record of its own, since the tag may move on.
    fn find_by_tag(&self, key: &Digest, name: &Name, secret: Option<&str>) -> Option<(Lease, u32)> {
        let (tag, digest) = (self.key(&name.unpinned()?, secret).ok()?, name.digest()?);
        let (lease, version) = self.find(&tag, Extent::Layers)?;
        let record = Record {
            version,
            name: name.clone(),
            image: Some(lease.image())
                .filter(|it| it.has_digest(digest))?
                .clone(),
        };
        let staging = self.disk().create_staging();
        if let Err(error) = staging.and_then(|it| self.disk().add_record(&it, key, &record)) {
            warn!(image = %name, %error, "cannot record an image under its digest");
        }
        Some((lease, version))
    }

    /// Returns whether the configuration of a record with this version is to be read again now.
    fn needs_update(&self, key: &Digest, version: u32, extent: Extent) -> bool {
        let mut failures = lock(&self.pulls().failed_updates);
        failures.retain(|_, time| time.elapsed() < UPDATE_RETRY_INTERVAL);
        let needed = match extent {
            Extent::Description => RECORD_VERSION,
            Extent::Layers => RUNNABLE_VERSION,
        };
        version < needed && !failures.contains_key(key)
    }

    /// Subscribes to an equal pull, or else starts this one.
    fn join(&self, job: Job) -> watch::Receiver<PullState> {
        let states = job.state.subscribe();
        let mut pulls = lock(&self.pulls().by_key);
        if let Some(state) = pulls.get(&job.job_key()) {
            return state.subscribe();
        }
        pulls.insert(job.job_key(), job.state.clone());
        self.statistics_mut().pulls_active += 1;
        tokio::spawn(job.run());
        states
    }
}

impl Job {
    async fn run(self) {
        let (store, image) = (&self.store, &self.name);
        let _turn = store.pulls().turns.acquire().await;
        if self.leave_if_abandoned() {
            store.statistics_mut().pulls_active -= 1;
            return;
        }
        info!(%image, "pulling an image");
        let job = self.clone();
        let result = on_thread(move || job.fetch()).await;
        self.forget(&mut lock(&store.pulls().by_key));
        let mut statistics = store.statistics_mut();
        statistics.pulls_active -= 1;
        match &result {
            Ok(lease) => {
                statistics.pulls_succeeded += 1;
                info!(%image, id = %lease.image().id, "pulled an image");
            }
            Err(error) => {
                statistics.pulls_failed += 1;
                warn!(%image, %error, "cannot pull an image");
            }
        }
        drop(statistics);
        let result = result.map_err(|error| error.to_string());
        self.state.send_replace(PullState::Ended(result));
    }

    fn job_key(&self) -> JobKey {
        let stored = self.stored.as_ref().map(|it| it.image().id.clone());
        (self.key.clone(), self.extent, stored)
    }

    /// Forgets the pull if its tasks have left, so that no other task joins it.
    fn leave_if_abandoned(&self) -> bool {
        let mut pulls = lock(&self.store.pulls().by_key);
        let is_abandoned = self.state.is_closed();
        if is_abandoned {
            self.forget(&mut pulls);
        }
        is_abandoned
    }

    /// Removes this pull from those under way. A later one may have its key already.
    fn forget(&self, pulls: &mut HashMap<JobKey, watch::Sender<PullState>>) {
        pulls.retain(|_, state| !state.same_channel(&self.state));
    }

    /// Runs the fetcher, and moves its results into the store. Blocks.
    fn fetch(&self) -> io::Result<Lease> {
        let (options, disk) = (self.store.options(), self.store.disk());
        let unwritable = |error| {
            io::Error::other(format!(
                "cannot write to the image store (--docker_store_dir): {error}"
            ))
        };
        // Declared first, so that it is removed after the fetcher has ended.
        let staging = disk.create_staging().map_err(unwritable)?;
        let mut fetcher = Fetcher::start(options)?;
        let mut registries = options.registries.clone();
        if self.extent == Extent::Description {
            registries.retry_timeout = registries.retry_timeout.min(DESCRIPTION_RETRY_TIMEOUT);
        }
        fetcher.send(&Order::Pull(Box::new(PullOrder {
            name: self.name.clone(),
            source: options.source.clone(),
            registries,
            stored: self.stored.as_ref().map(|it| it.image().id.clone()),
            known: (disk.record(&self.key))
                .filter(|record| {
                    self.extent == Extent::Description && record.version >= RECORD_VERSION
                })
                .map(|record| record.image),
            docker_config: options.docker_config.clone(),
            secret: self.secret.clone(),
            stall_timeout: options.stall_timeout,
            staging: staging.0.clone(),
            format: disk.format,
        })));
        let (mut lease, mut last_needed) = (None::<Lease>, Instant::now());
        loop {
            let report = fetcher.receive()?;
            if let Some((work_dir, wanted)) = &options.reserve
                && self.extent == Extent::Layers
                && matches!(report, Report::Progress(_) | Report::Unpacked(_))
                && lease.is_some()
            {
                disk.check_reserve(work_dir, *wanted)?;
            }
            match report {
                Report::Progress(progress) => self.publish(progress, &mut last_needed)?,
                Report::Resolved(image) => {
                    let layers = &lease.insert(self.store.lease(*image)).image().layers;
                    let wanted = layers.iter().filter(|_| self.extent == Extent::Layers);
                    let missing = wanted.filter(|layer| !disk.has_layer(layer));
                    let missing: BTreeSet<_> = missing.cloned().collect();
                    fetcher.send(&Order::Layers(missing.into_iter().collect()));
                }
                Report::Unpacked(layer) => disk.add_layer(&staging, &layer).map_err(unwritable)?,
                Report::Done | Report::Warning(_) | Report::Failed(_) => break,
            }
        }
        let lease = lease.ok_or_else(|| io::Error::other("mesos-fetcher has found no image"))?;
        let is_current = |record: Record| record.version >= RECORD_VERSION;
        if self.stored.is_some() && disk.record(&self.key).is_some_and(is_current) {
            // Another pull has stored a newer image meanwhile.
            return Ok(lease);
        }
        let record = Record {
            version: RECORD_VERSION,
            name: self.name.clone(),
            image: lease.image().clone(),
        };
        let added = disk.add_record(&staging, &self.key, &record);
        added.map_err(unwritable)?;
        Ok(lease)
    }

    /// Shows the progress to the waiting tasks. Fails if there has been none for too long, or if there is none
    /// and the pull only waits.
    fn publish(&self, progress: Progress, last_needed: &mut Instant) -> io::Result<()> {
        if !self.state.is_closed() {
            *last_needed = Instant::now();
        }
        let is_useless = progress.wait.is_some() || last_needed.elapsed() > ABANDONED_PULL_GRACE;
        if is_useless && self.leave_if_abandoned() {
            return Err(io::Error::other("no task needs it any more"));
        }
        self.state.send_if_modified(|state| {
            let is_new = !matches!(state, PullState::Running(old) if *old == progress);
            *state = PullState::Running(progress);
            is_new
        });
        Ok(())
    }
}
