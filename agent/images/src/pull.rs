//! Pulls. All tasks that need the same image wait for one.

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use tokio::sync::{Semaphore, watch};
use tracing::{info, warn};

use crate::disk::Record;
use crate::fetcher::Fetcher;
use crate::protocol::{Order, PullOrder, Report};
use crate::store::{lock, on_thread};
use crate::{Digest, Error, Lease, Name, Progress, Store};

/// Maximum number of pulls that run at once. Others wait.
const MAX_PULLS: usize = 8;
/// Time for which a pull goes on after its last task has left. A task that timed out on a large image usually
/// returns, and would never get it if each attempt began anew.
const ABANDONED_PULL_GRACE: Duration = Duration::from_secs(600);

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

/// The pulls that are under way.
pub(crate) struct Pulls {
    by_key: Mutex<HashMap<Digest, watch::Sender<PullState>>>,
    turns: Semaphore,
}

impl Default for Pulls {
    fn default() -> Self {
        Self {
            by_key: Mutex::default(),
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
        let key = serde_json::to_vec(&(&self.options().source, &name, &secret));
        let key = Digest::of(&key.map_err(|error| failed(error.to_string()))?);
        if let Some(lease) = pull.cached.then(|| self.find(&key)).flatten() {
            return Ok(lease);
        }
        let mut states = self.join(key, name, secret);
        loop {
            let state = states.borrow_and_update().clone();
            match state {
                PullState::Running(progress) => on_progress(progress),
                PullState::Ended(result) => return result.map_err(failed),
            }
            let changed = states.changed().await;
            changed.map_err(|_| failed("the agent is shutting down".to_owned()))?;
        }
    }

    /// Returns a stored image, if all its layers are there.
    fn find(&self, key: &Digest) -> Option<Lease> {
        // The lease comes first, or a layer could be collected after it was seen.
        let lease = self.lease(self.disk().record(key)?.image);
        let layers = &lease.image().layers;
        let is_complete = layers.iter().all(|layer| self.disk().has_layer(layer));
        is_complete.then_some(lease)
    }

    /// Subscribes to the pull with this key, and starts it if there is none.
    fn join(&self, key: Digest, name: Name, secret: Option<String>) -> watch::Receiver<PullState> {
        let mut pulls = lock(&self.pulls().by_key);
        if let Some(state) = pulls.get(&key) {
            return state.subscribe();
        }
        let (state, states) = watch::channel(PullState::Running(Progress::default()));
        pulls.insert(key.clone(), state.clone());
        self.statistics_mut().pulls_active += 1;
        let job = Job {
            store: self.clone(),
            key,
            name,
            secret,
            state,
        };
        tokio::spawn(job.run());
        states
    }
}

impl Job {
    async fn run(self) {
        let (store, image) = (&self.store, &self.name);
        let _turn = store.pulls().turns.acquire().await;
        if self.leave_if_abandoned() {
            return;
        }
        info!(%image, "pulling an image");
        let job = self.clone();
        let result = on_thread(move || job.fetch()).await;
        lock(&store.pulls().by_key).remove(&self.key);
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

    /// Forgets the pull if its tasks have left while it waited for its turn.
    fn leave_if_abandoned(&self) -> bool {
        let mut pulls = lock(&self.store.pulls().by_key);
        let is_abandoned = self.state.is_closed();
        if is_abandoned {
            pulls.remove(&self.key);
            self.store.statistics_mut().pulls_active -= 1;
        }
        is_abandoned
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
        fetcher.send(&Order::Pull(PullOrder {
            name: self.name.clone(),
            source: options.source.clone(),
            docker_config: options.docker_config.clone(),
            secret: self.secret.clone(),
            stall_timeout: options.stall_timeout,
            staging: staging.0.clone(),
            format: disk.format,
        }));
        let (mut lease, mut last_needed) = (None, Instant::now());
        loop {
            match fetcher.receive()? {
                Report::Progress(progress) => self.publish(progress, &mut last_needed)?,
                Report::Resolved(image) => {
                    let layers = &lease.insert(self.store.lease(*image)).image().layers;
                    let missing = layers.iter().filter(|layer| !disk.has_layer(layer));
                    let missing: BTreeSet<_> = missing.cloned().collect();
                    fetcher.send(&Order::Layers(missing.into_iter().collect()));
                }
                Report::Unpacked(layer) => disk.add_layer(&staging, &layer).map_err(unwritable)?,
                Report::Done | Report::Warning(_) | Report::Failed(_) => break,
            }
        }
        let lease = lease.ok_or_else(|| io::Error::other("mesos-fetcher has found no image"))?;
        let record = Record {
            name: self.name.clone(),
            image: lease.image().clone(),
        };
        let added = disk.add_record(&staging, &self.key, &record);
        added.map_err(unwritable)?;
        Ok(lease)
    }

    /// Shows the progress to the waiting tasks. Fails if there has been none for too long.
    fn publish(&self, progress: Progress, last_needed: &mut Instant) -> io::Result<()> {
        if !self.state.is_closed() {
            *last_needed = Instant::now();
        }
        if last_needed.elapsed() > ABANDONED_PULL_GRACE {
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
