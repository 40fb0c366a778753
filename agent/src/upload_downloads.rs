//! The actor that fetches each upload once, however many tasks wait for it. It has a thread of its own, since it waits
//! for the disk. It doesn't look into an archive: the fetcher unpacks that.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use containerizer::{Answer, UploadSource};
use model::Role;
use model::uploads::Upload;
use rand::seq::SliceRandom as _;
use runtime::metrics::Counter;
use runtime::{Actor, Context, Declaration, Node, Pid, Placement, SpawnError, local_message};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, sleep};
use uploads::{DownloadError, FindStores, READ_TIMEOUT, ReadRefusal, download};

use crate::actor::SharedSnapshot;
use crate::upload_cache::UploadCache;

const ACTOR: &str = "upload-downloads";

/// Maximum number of downloads at a time. Further ones wait.
const MAX_DOWNLOADS: usize = 4;

/// Delay before all stores are tried again.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Time for which failed downloads are repeated. It ends well before the usual `--executor_registration_timeout`,
/// which would fail the task without the stores' reasons.
const RETRY_TIMEOUT: Duration = Duration::from_secs(25);

/// An archive, or a message for users.
type Opened = Result<Arc<File>, String>;

/// A container's request for an upload, with its role.
struct Open(Upload, Role, oneshot::Sender<Opened>);

local_message!(Open = "agent.OpenUpload");

struct UploadDownloads {
    downloader: Arc<Downloader>,
    /// The containers that wait for each download, by the name of its entry in the cache.
    waiting: BTreeMap<String, Vec<oneshot::Sender<Opened>>>,
}

struct Downloader {
    node: Node,
    agent: SharedSnapshot,
    cache: UploadCache,
    permits: Semaphore,
    downloads: Counter,
}

/// The containerizer's way to the actor.
#[derive(Debug)]
struct Source(Node);

/// Starts the actor.
pub(crate) fn start(
    options: &containerizer::Options,
    agent: SharedSnapshot,
    node: &Node,
) -> Result<Box<dyn UploadSource>, SpawnError> {
    let downloader = Arc::new(Downloader {
        node: node.clone(),
        agent,
        cache: UploadCache {
            folder: options.fetcher_cache_dir.join("uploads"),
            max_bytes: options.fetcher_cache_bytes,
        },
        permits: Semaphore::new(MAX_DOWNLOADS),
        downloads: node
            .metrics()
            .counter("containerizer/fetcher/uploads_downloaded"),
    });
    let actor = UploadDownloads {
        downloader,
        waiting: BTreeMap::new(),
    };
    node.spawn(ACTOR, actor, Placement::OwnThread)?;
    Ok(Box::new(Source(node.clone())))
}

impl UploadSource for Source {
    fn open(&self, upload: Upload, role: Role) -> Answer<Opened> {
        let ((reply, opened), actor) = (oneshot::channel(), self.0.pid(ACTOR));
        self.0.send_local(&actor, &actor, Open(upload, role, reply));
        Box::pin(async {
            opened
                .await
                .map_err(|_| "the agent is shutting down".to_owned())?
        })
    }
}

// === impl UploadDownloads ===

impl UploadDownloads {
    fn open(&mut self, _: &Pid, Open(upload, role, reply): Open, context: &mut Context<'_, Self>) {
        // Each role has its own entry, so the cache gives no role more than a store has given it.
        let name = daemon::host_secret::hash(&format!("{role}\n{upload}"));
        if let Some(waiting) = self.waiting.get_mut(&name) {
            return waiting.push(reply);
        }
        self.waiting.insert(name.clone(), vec![reply]);
        let downloader = Arc::clone(&self.downloader);
        let opening = async move {
            (
                downloader.open(&name, &upload, &role).await.map(Arc::new),
                name,
            )
        };
        context.run(opening, |actor, (opened, name), _| {
            for reply in actor.waiting.remove(&name).unwrap_or_default() {
                // The container may have been destroyed.
                let _ = reply.send(opened.clone());
            }
        });
    }
}

impl Actor for UploadDownloads {
    const KIND: &'static str = ACTOR;

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_local("A container's request for an upload.", Self::open);
    }
}

// === impl Downloader ===

impl Downloader {
    /// Opens the cache's entry `name`, or else downloads it. Tries again while servers restart or copy the upload.
    async fn open(&self, name: &str, upload: &Upload, role: &Role) -> Result<File, String> {
        if let Some(file) = self.cache.open(name, upload.archive().bytes()) {
            return Ok(file);
        }
        let deadline = Instant::now() + RETRY_TIMEOUT;
        loop {
            let mut failures = Vec::new();
            for store in self.find_stores().await.unwrap_or_default() {
                match self.download(store, name, upload, role).await {
                    Ok(file) => return Ok(file),
                    Err(error @ DownloadError::Write(_)) => return Err(error.to_string()),
                    Err(error) => failures.push((store, error)),
                }
            }
            let is_forbidden = |it: &(_, DownloadError)| {
                matches!(it.1, DownloadError::Refused(ReadRefusal::Forbidden))
            };
            if !failures.is_empty() && failures.iter().all(is_forbidden) {
                return Err(format!("{}, '{role}'", ReadRefusal::Forbidden));
            }
            if Instant::now() >= deadline {
                return Err(describe(&failures));
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Asks the master for the stores. Their order is random, to spread the load.
    async fn find_stores(&self) -> Option<Vec<SocketAddr>> {
        let master = self.agent.load().state.master.as_ref()?.pid.clone();
        let mut stores = self
            .node
            .ask(&master, FindStores, READ_TIMEOUT)
            .await
            .ok()?
            .0;
        stores.shuffle(&mut rand::rng());
        Some(stores)
    }

    async fn download(
        &self,
        store: SocketAddr,
        name: &str,
        upload: &Upload,
        role: &Role,
    ) -> Result<File, DownloadError> {
        let _permit = self.permits.acquire().await;
        let partial = self.cache.create()?;
        download(&self.node, store, upload, role, &partial.file).await?;
        self.downloads.increment();
        Ok(self.cache.insert(name, &partial)?)
    }
}

fn describe(failures: &[(SocketAddr, DownloadError)]) -> String {
    if failures.is_empty() {
        return "the master names no scheduler that stores uploads".to_owned();
    }
    let reasons = failures
        .iter()
        .map(|(store, error)| format!("The scheduler at {store}: {error}. "));
    reasons.collect::<String>() + "Repeat `mesos deploy` or `mesos run` to send lost files again"
}
