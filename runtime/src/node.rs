//! Nodes: the actors behind one `host:port`, and what they share.

mod config;
mod sending;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock, RwLock};

use actix::dev::channel::channel;
use actix::{Addr, Arbiter, ArbiterHandle};
use runtime_core::{ActorId, Pid};
use thiserror::Error;

pub use self::config::{NodeConfig, NodeError};
use crate::actor::{Actor, Declaration};
use crate::drops::Drops;
use crate::filter::MessageFilter;
use crate::handle::Handle;
use crate::host::Host;
use crate::http::{
    Access, Answers, Bodies, Readers, Request, Response, Settings, Site, SlowClients, Streams,
    connection_limit,
};
use crate::limits::Limits;
use crate::mailbox::{Event, Mailbox, Queued};
use crate::metrics::{Counter, Metrics};
use crate::peer::Peers;
use crate::places::Places;
use crate::sync::{lock, read, write};
use crate::tls::{Tls, TlsError};
use crate::trace::tracer::Tracer;
use crate::world::World;

/// Events that actix's own mailbox takes before `try_send` fails. We never use that.
const ACTIX_CAPACITY: usize = 0;

/// The reason why an actor was not spawned.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum SpawnError {
    /// Another actor of the node has the name.
    #[error("an actor named '{0}' exists already")]
    NameTaken(ActorId),
}

/// The thread that hosts an actor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Placement {
    /// The current thread.
    #[default]
    Here,
    /// A new thread, for busy actors. In a simulation, the current thread.
    OwnThread,
}

pub(crate) struct Inner {
    pub(crate) address: SocketAddr,
    /// The actor that paths without an actor's name belong to.
    pub(crate) delegate: Option<ActorId>,
    pub(crate) limits: Limits,
    pub(crate) world: World,
    pub(crate) hostname: Option<String>,
    pub(crate) require_peer_address_match: bool,
    actors: RwLock<HashMap<ActorId, Arc<Mailbox>>>,
    /// Numbers given out by [`Node::next_id`], by prefix.
    last_ids: Mutex<HashMap<String, u64>>,
    pub(crate) site: Site,
    pub(crate) http_settings: RwLock<Settings>,
    pub(crate) tracer: Arc<Tracer>,
    pub(crate) filter: Option<Arc<dyn MessageFilter>>,
    pub(crate) drops: Drops,
    pub(crate) slow_handlers: Counter,
    pub(crate) peers: Peers,
    pub(crate) streams: Arc<Streams>,
    pub(crate) bodies: Arc<Bodies>,
    pub(crate) answers: Arc<Answers>,
    pub(crate) slow_clients: SlowClients,
    pub(crate) places: Arc<Places>,
    pub(crate) readers: Arc<Readers>,
    /// The encryption of connections, if there is any.
    pub(crate) tls: Result<Option<Arc<Tls>>, TlsError>,
    /// The encryption that a server has asked for although the process's environment does not.
    pub(crate) requested_tls: OnceLock<Arc<Tls>>,
    metrics: Metrics,
    /// The event loop of the thread that started the node.
    home: tokio::runtime::Handle,
    /// Threads of the HTTP server, and of actors, which end with them.
    threads: Mutex<Vec<Arbiter>>,
}

/// The actors behind one `host:port`. Clones refer to the same node.
#[derive(Clone)]
pub struct Node {
    pub(crate) inner: Arc<Inner>,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Node({})", self.inner.address)
    }
}

impl Node {
    /// Starts a node that listens on a port, inside [`crate::run`] or a simulated host.
    ///
    /// # Errors
    ///
    /// If the address can't be listened on.
    pub async fn start(config: NodeConfig) -> Result<Self, NodeError> {
        let listen = config.listen;
        let listen_error = |source| NodeError::Listen {
            address: listen,
            source,
        };
        let listener = config.world.listen(listen).await.map_err(listen_error)?;
        let bound = listener.local_addr().map_err(listen_error)?;
        // Port 0 was asked for, or the simulator's any-address.
        let mut address = config.advertise.unwrap_or(config.listen);
        if address.port() == 0 || config.advertise.is_none() {
            address.set_port(bound.port());
        }
        let http_threads = config.http_threads;
        let node = Self::new(config, address);
        if let Some(tls) = node.inner.tls.clone()? {
            tls.check_server()?;
        }
        crate::introspection::install(&node);
        crate::page::install(&node);
        crate::http::serve(&node, listener, http_threads).map_err(listen_error)?;
        Ok(node)
    }

    /// Creates a node without a port. Its actors receive no messages from other nodes. For small
    /// processes that only call others, such as executors.
    pub fn offline(world: World) -> Self {
        let nowhere = SocketAddr::from(([0, 0, 0, 0], 0));
        let config = NodeConfig {
            world,
            ..NodeConfig::new(nowhere)
        };
        Self::new(config, nowhere)
    }

    fn new(config: NodeConfig, address: SocketAddr) -> Self {
        let metrics = Metrics::new();
        if config.world.has_threads() {
            crate::system::publish(&metrics);
            metrics.pull_gauge("runtime/log_lines_dropped", || {
                daemon_logging::dropped_lines() as f64
            });
        }
        let tls = match config.tls {
            Some(tls) => Ok(Some(tls)),
            None if config.world.has_threads() => Tls::of_process(),
            None => Ok(None),
        };
        if let Ok(Some(tls)) = &tls {
            tls.publish(&metrics);
        }
        Self {
            inner: Arc::new(Inner {
                address,
                delegate: config.delegate,
                hostname: config.hostname,
                require_peer_address_match: config.require_peer_address_match,
                actors: RwLock::default(),
                last_ids: Mutex::default(),
                site: Site::default(),
                http_settings: RwLock::default(),
                tracer: Tracer::new(&metrics),
                filter: config.filter.or_else(|| config.world.filter()),
                drops: Drops::new(&metrics),
                slow_handlers: metrics.counter("runtime/slow_handlers"),
                peers: Peers::new(&config.limits, &config.world, &metrics),
                streams: Streams::new(&config.limits, &metrics),
                bodies: Bodies::new(&config.limits, &metrics),
                answers: Answers::new(&metrics),
                slow_clients: SlowClients::new(&metrics),
                places: Places::new(connection_limit(&config.limits, &config.world), &metrics),
                readers: Readers::new(&metrics),
                tls,
                requested_tls: OnceLock::new(),
                metrics,
                home: tokio::runtime::Handle::current(),
                threads: Mutex::default(),
                limits: config.limits,
                world: config.world,
            }),
        }
    }

    /// Returns the address in the pids of this node's actors.
    pub fn address(&self) -> SocketAddr {
        self.inner.address
    }

    /// Returns the pid of an actor of this node, whether it exists or not.
    pub fn pid(&self, id: impl Into<ActorId>) -> Pid {
        Pid::new(id, self.inner.address)
    }

    /// Returns a name that no actor of this node had before, such as `slave(1)`.
    pub fn next_id(&self, prefix: &str) -> ActorId {
        let mut last_ids = lock(&self.inner.last_ids);
        let last = last_ids.entry(prefix.to_owned()).or_default();
        *last += 1;
        ActorId::new(format!("{prefix}({last})"))
    }

    /// Returns a random (version 4) UUID, for code that runs before any actor.
    pub fn uuid(&self) -> uuid::Uuid {
        let mut bytes = [0_u8; 16];
        rand::Rng::fill_bytes(&mut self.inner.world.rng(), &mut bytes);
        uuid::Builder::from_random_bytes(bytes).into_uuid()
    }

    /// Returns the node's metrics.
    pub fn metrics(&self) -> &Metrics {
        &self.inner.metrics
    }

    /// Returns the world that the node lives in. For adapters, never for actors.
    pub fn world(&self) -> &World {
        &self.inner.world
    }

    /// Replaces the settings of the HTTP server.
    pub fn configure_http(&self, settings: Settings) {
        *write(&self.inner.http_settings) = settings;
    }

    /// Calls `interceptor` for each HTTP request except messages. If it returns a response, the
    /// request doesn't reach its endpoint.
    pub fn intercept(
        &self,
        interceptor: impl Fn(&Request) -> Option<Response> + Send + Sync + 'static,
    ) {
        self.inner.site.intercept(Arc::new(interceptor));
    }

    /// Lets `guard` decide about each HTTP request except messages. It gets the name of the endpoint, such as
    /// `/metrics/snapshot`, and returns the principal that makes the request, if it is known, or the refusal.
    pub fn guard(
        &self,
        guard: impl Fn(Access, &str, &Request) -> Result<Option<String>, Response>
        + Send
        + Sync
        + 'static,
    ) {
        self.inner.site.set_guard(Arc::new(guard));
    }

    /// Returns the node's limits.
    pub fn limits(&self) -> &Limits {
        &self.inner.limits
    }

    /// Returns the number of connections that the node accepts. The limit on open files can make it
    /// lower than that in [`Self::limits`].
    pub fn max_connections(&self) -> usize {
        self.inner.places.limit()
    }

    /// Runs a task on the thread that started the node.
    pub(crate) fn run_at_home(&self, task: impl Future<Output = ()> + Send + 'static) {
        if self.world().has_threads() {
            self.inner.home.spawn(task);
        } else {
            // Tasks of a local set are dropped in a repeatable order when a simulated host
            // crashes.
            tokio::task::spawn_local(task);
        }
    }

    /// Runs `work` on a new thread with an event loop.
    pub(crate) fn run_on_thread(&self, work: impl FnOnce() + Send + 'static) {
        self.start_thread().spawn_fn(work);
    }

    /// Starts a thread with an event loop.
    pub(crate) fn start_thread(&self) -> ArbiterHandle {
        let thread = Arbiter::new();
        let handle = thread.handle();
        let mut threads = lock(&self.inner.threads);
        // Threads that have ended take no work.
        threads.retain(|thread| thread.spawn_fn(|| {}));
        threads.push(thread);
        handle
    }

    /// Runs work that takes long or blocks on a thread for such work. In a simulation, it runs at
    /// once.
    pub fn run_blocking(&self, work: impl FnOnce() + Send + 'static) {
        if self.world().has_threads() {
            drop(tokio::task::spawn_blocking(work));
        } else {
            work();
        }
    }

    /// Spawns an actor.
    ///
    /// # Errors
    ///
    /// If an actor with this name exists.
    pub fn spawn<A: Actor>(
        &self,
        id: impl Into<ActorId>,
        actor: A,
        placement: Placement,
    ) -> Result<Handle<A>, SpawnError> {
        let (sender, receiver) = channel::<Host<A>>(ACTIX_CAPACITY);
        let declaration = Declaration::new();
        let mailbox = Mailbox::new(
            self.pid(id),
            declaration.clone(),
            Arc::clone(&self.inner.tracer),
            Addr::new(sender).recipient(),
        );
        {
            let mut actors = write(&self.inner.actors);
            if actors.contains_key(&mailbox.pid.id) {
                return Err(SpawnError::NameTaken(mailbox.pid.id.clone()));
            }
            actors.insert(mailbox.pid.id.clone(), Arc::clone(&mailbox));
        }
        let handle = Handle::new(Arc::clone(&mailbox));
        let node = self.clone();
        let owns_thread = placement == Placement::OwnThread && self.world().has_threads();
        let start = move || {
            let host = Host::new(actor, declaration, mailbox, node, owns_thread);
            actix::Context::with_receiver(receiver).run(host);
        };
        if owns_thread {
            self.run_on_thread(start);
        } else {
            start();
        }
        Ok(handle)
    }

    /// Ends an actor before it handles further events. Does nothing if it does not exist.
    pub fn terminate(&self, pid: &Pid) {
        if pid.address == self.inner.address
            && let Some(mailbox) = self.find(pid.id.as_str())
        {
            mailbox.terminate();
        }
    }

    pub(crate) fn find(&self, id: &str) -> Option<Arc<Mailbox>> {
        read(&self.inner.actors).get(id).cloned()
    }

    /// Returns the mailboxes of all actors, ordered by name.
    pub(crate) fn mailboxes(&self) -> Vec<Arc<Mailbox>> {
        let mut all: Vec<_> = read(&self.inner.actors).values().cloned().collect();
        all.sort_by(|a, b| a.pid.cmp(&b.pid));
        all
    }

    /// Returns the actor in whose mailbox the most events ever waited, and their number.
    pub fn busiest(&self) -> Option<(Pid, usize)> {
        let mailboxes = self.mailboxes();
        let busiest = mailboxes.iter().max_by_key(|it| it.deepest())?;
        Some((busiest.pid.clone(), busiest.deepest())).filter(|(_, deepest)| *deepest > 0)
    }

    /// Returns the peer for which the most bytes of messages wait, and their number.
    pub fn slowest_peer(&self) -> Option<(SocketAddr, usize)> {
        self.inner.peers.slowest()
    }

    /// Returns the number of events that wait for an actor, by kind.
    pub fn queued(&self, id: &ActorId) -> Queued {
        self.find(id.as_str())
            .map_or_else(Queued::default, |mailbox| mailbox.queued())
    }

    /// Removes an ended actor, so that its name is free again.
    pub(crate) fn forget(&self, mailbox: &Arc<Mailbox>) {
        let mut actors = write(&self.inner.actors);
        let is_it = |known: &Arc<Mailbox>| Arc::ptr_eq(known, mailbox);
        if actors.get(&mailbox.pid.id).is_some_and(is_it) {
            actors.remove(&mailbox.pid.id);
        }
    }

    /// Drops everything that refers back to the node, so that a simulated node leaves memory when
    /// it has crashed.
    pub(crate) fn release(&self) {
        self.inner.site.clear();
        self.inner.metrics.clear();
        for mailbox in self.mailboxes() {
            write(&mailbox.published).clear();
            drop(mailbox.close());
        }
    }

    pub(crate) fn link(&self, linker: &Arc<Mailbox>, peer: &Pid) {
        if peer.address != self.inner.address {
            self.inner.peers.link(self, linker, peer);
            return;
        }
        let linked = self.find(peer.id.as_str());
        if !linked.is_some_and(|linked| linked.link(linker)) {
            linker.push("exited", Event::Exited(peer.clone()));
        }
    }

    pub(crate) fn relink(&self, linker: &Arc<Mailbox>, peer: &Pid) {
        if peer.address != self.inner.address {
            self.inner.peers.reconnect(self, peer.address);
        }
        self.link(linker, peer);
    }
}
