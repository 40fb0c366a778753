//! The actor that fetches each upload once, however many tasks wait for it. It doesn't look into an archive: the
//! fetcher unpacks that.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::time::Duration;

use model::Role;
use model::uploads::Upload;
use rand::seq::SliceRandom as _;
use runtime::metrics::Counter;
use runtime::{Actor, Context, Declaration, Instant, LocalMessage, Node, Pid};
use tokio::sync::oneshot;
use uploads::{DownloadError, FindStores, READ_TIMEOUT, ReadRefusal, Stores, download};

/// The name of the actor.
pub const ACTOR: &str = "upload-downloads";

const DOWNLOADED: &str = "containerizer/fetcher/uploads_downloaded";

/// Maximum number of downloads at a time. Further ones wait.
const MAX_DOWNLOADS: usize = 4;

/// Delay before all stores are tried again.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Time for which failed downloads are repeated. It ends well before the usual `--executor_registration_timeout`,
/// which would fail the task without the stores' reasons.
const RETRY_TIMEOUT: Duration = Duration::from_secs(25);

/// The actor's port to the disk. Its calls may block.
pub trait Cache: Send + 'static {
    /// A complete entry. It stays readable when the cache removes it.
    type Archive: Clone + Send + 'static;
    /// The destination of a download. Dropping it discards the content.
    type Partial: Write + Send + 'static;

    /// Opens an entry of this size.
    fn open(&self, name: &str, bytes: u64) -> Option<Self::Archive>;

    /// Creates the destination of a download.
    ///
    /// # Errors
    ///
    /// If the disk fails.
    fn create(&self) -> io::Result<Self::Partial>;

    /// Makes a download an entry.
    ///
    /// # Errors
    ///
    /// If the disk fails.
    fn insert(&self, name: &str, download: Self::Partial) -> io::Result<Self::Archive>;
}

/// Receives an archive, or a message for users.
type Reply<A> = oneshot::Sender<Result<A, String>>;

/// A container's request for an upload, with its role.
struct Open<A>(Upload, Role, Reply<A>);

impl<A: Send + 'static> LocalMessage for Open<A> {
    const NAME: &'static str = "agent.OpenUpload";
}

/// The actor [`ACTOR`].
pub struct UploadDownloads<C: Cache> {
    cache: C,
    /// Returns the agent's master, which knows the stores.
    master: Box<dyn Fn() -> Option<Pid> + Send>,
    /// The containers that wait for each download, by the name of its entry in the cache.
    waiting: BTreeMap<String, Vec<Reply<C::Archive>>>,
    /// The downloads that wait for their turn to read from a store.
    queued: VecDeque<Download>,
    /// The number of those that read.
    reading: usize,
    downloaded: Counter,
}

/// The progress of one download. It goes round the stores, while servers restart or copy the upload.
struct Download {
    name: String,
    upload: Upload,
    role: Role,
    deadline: Instant,
    /// The stores that this round has yet to try.
    stores: Vec<SocketAddr>,
    failures: Vec<(SocketAddr, DownloadError)>,
}

/// Asks the actor of a node for the verified archive of an upload.
///
/// # Errors
///
/// The text has the reason of each store.
pub async fn open<C: Cache>(node: Node, upload: Upload, role: Role) -> Result<C::Archive, String> {
    let ((reply, opened), actor) = (oneshot::channel(), node.pid(ACTOR));
    node.send_local(&actor, &actor, Open::<C::Archive>(upload, role, reply));
    opened
        .await
        .map_err(|_| "the agent is shutting down".to_owned())?
}

impl<C: Cache> UploadDownloads<C> {
    /// Creates the actor. `master` returns the agent's present master.
    pub fn new(cache: C, master: impl Fn() -> Option<Pid> + Send + 'static) -> Self {
        Self {
            cache,
            master: Box::new(master),
            waiting: BTreeMap::new(),
            queued: VecDeque::new(),
            reading: 0,
            downloaded: Counter::default(),
        }
    }

    fn open(
        &mut self,
        _: &Pid,
        Open(upload, role, reply): Open<C::Archive>,
        context: &mut Context<'_, Self>,
    ) {
        // Each role has its own entry, so the cache gives no role more than a store has given it.
        let name = daemon::host_secret::hash(&format!("{role}\n{upload}"));
        if let Some(waiting) = self.waiting.get_mut(&name) {
            return waiting.push(reply);
        }
        self.waiting.insert(name.clone(), vec![reply]);
        if let Some(archive) = self.cache.open(&name, upload.archive().bytes()) {
            return self.finish(&name, &Ok(archive));
        }
        let download = Download {
            name,
            upload,
            role,
            deadline: context.now() + RETRY_TIMEOUT,
            stores: Vec::new(),
            failures: Vec::new(),
        };
        self.begin_round(download, context);
    }

    /// Asks the master for the stores. Their order is random, to spread the load.
    fn begin_round(&mut self, mut download: Download, context: &mut Context<'_, Self>) {
        download.failures.clear();
        let Some(master) = (self.master)() else {
            return self.go_on(download, context);
        };
        context.ask(
            &master,
            FindStores,
            READ_TIMEOUT,
            |actor, stores, context| {
                download.stores = stores.map(|Stores(it)| it).unwrap_or_default();
                download.stores.shuffle(context.rng());
                actor.go_on(download, context);
            },
        );
    }

    /// Tries the next store, or ends the round.
    fn go_on(&mut self, download: Download, context: &mut Context<'_, Self>) {
        let is_forbidden = |it: &(_, DownloadError)| {
            matches!(it.1, DownloadError::Refused(ReadRefusal::Forbidden))
        };
        if !download.stores.is_empty() {
            self.queued.push_back(download);
            self.read_next(context);
        } else if !download.failures.is_empty() && download.failures.iter().all(is_forbidden) {
            let reason = format!("{}, '{}'", ReadRefusal::Forbidden, download.role);
            self.finish(&download.name, &Err(reason));
        } else if context.now() >= download.deadline {
            self.finish(&download.name, &Err(describe(&download.failures)));
        } else {
            context.after(RETRY_DELAY, |actor, context| {
                actor.begin_round(download, context)
            });
        }
    }

    fn read_next(&mut self, context: &mut Context<'_, Self>) {
        while self.reading < MAX_DOWNLOADS
            && let Some(mut next) = self.queued.pop_front()
            && let Some(store) = next.stores.pop()
        {
            let (node, partial) = (context.node().clone(), self.cache.create());
            let (upload, role) = (next.upload.clone(), next.role.clone());
            let reading = async move {
                let mut partial = partial?;
                download(&node, store, &upload, &role, &mut partial).await?;
                Ok(partial)
            };
            self.reading += 1;
            context.run(
                reading,
                move |actor, read: Result<_, DownloadError>, context| {
                    actor.reading -= 1;
                    match read.and_then(|it| Ok(actor.cache.insert(&next.name, it)?)) {
                        Ok(archive) => {
                            actor.downloaded.increment();
                            actor.finish(&next.name, &Ok(archive));
                        }
                        Err(error @ DownloadError::Write(_)) => {
                            actor.finish(&next.name, &Err(error.to_string()))
                        }
                        Err(error) => {
                            next.failures.push((store, error));
                            actor.go_on(next, context);
                        }
                    }
                    actor.read_next(context);
                },
            );
        }
    }

    fn finish(&mut self, name: &str, result: &Result<C::Archive, String>) {
        for reply in self.waiting.remove(name).unwrap_or_default() {
            // The container may have been destroyed.
            let _ = reply.send(result.clone());
        }
    }
}

impl<C: Cache> Actor for UploadDownloads<C> {
    const KIND: &'static str = ACTOR;

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_local("A container's request for an upload.", Self::open);
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.downloaded = context.metrics().counter(DOWNLOADED);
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
