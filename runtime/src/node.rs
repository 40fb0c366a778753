//! Nodes: the actors behind one `host:port`, and what they share.

mod config;
mod sending;

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock, RwLock};

use runtime_actors::inspect::Queued;
use runtime_actors::sync::{lock, write};
use runtime_actors::{Placement, SpawnError};
use runtime_core::libprocess::Incoming;
use runtime_core::{ActorId, Pid};
use tracing::warn;

pub use self::config::{NodeConfig, NodeError};
use crate::actor::Actor;
use crate::filter::MessageFilter;
use crate::handle::Handle;
use crate::hosted::Hosted;
use crate::http::{
    Access, Answers, Endpoints, Readers, Request, Response, Settings, Site, SlowClients, Streams,
};
use crate::limits::Limits;
use crate::metrics::{Counter, Metrics};
use crate::tls::{MessageGuard, Network, PeerCertificate, Tls, check_sender};
use crate::trace::tracer::Tracer;
use crate::world::{Socket, World};

pub(crate) struct Inner {
    actors: runtime_actors::Node,
    /// The actor that paths without an actor's name belong to.
    pub(crate) delegate: Option<ActorId>,
    limits: Limits,
    pub(crate) network: Arc<Network>,
    pub(crate) hostname: Option<String>,
    /// Numbers given out by [`Node::next_id`], by prefix.
    last_ids: Mutex<HashMap<String, u64>>,
    pub(crate) site: Site,
    message_guard: OnceLock<Box<MessageGuard>>,
    refused_messages: Counter,
    pub(crate) http_settings: RwLock<Settings>,
    pub(crate) tracer: Arc<Tracer>,
    filter: Option<Arc<dyn MessageFilter>>,
    pub(crate) streams: Arc<Streams>,
    pub(crate) answers: Arc<Answers>,
    pub(crate) slow_clients: SlowClients,
    pub(crate) readers: Arc<Readers>,
    metrics: Metrics,
}

/// The actors behind one `host:port`. Clones refer to the same node.
#[derive(Clone)]
pub struct Node {
    pub(crate) inner: Arc<Inner>,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.actors().fmt(f)
    }
}

impl Node {
    /// Creates a node without a port. Its actors receive no messages from other nodes. For small
    /// processes that only call others, such as executors.
    pub fn offline(world: World) -> Self {
        Self::without_port(world, None)
    }

    /// Creates a node without a port, whose encryption is not that of the process.
    pub fn offline_with(tls: Tls) -> Self {
        Self::without_port(World::Real, Some(Arc::new(tls)))
    }

    fn without_port(world: World, tls: Option<Arc<Tls>>) -> Self {
        let nowhere = SocketAddr::from(([0, 0, 0, 0], 0));
        let config = NodeConfig {
            world,
            tls,
            ..NodeConfig::new(nowhere)
        };
        Self::new(config, nowhere)
    }

    pub(crate) fn new(config: NodeConfig, address: SocketAddr) -> Self {
        let metrics = Metrics::new();
        if config.world.has_threads() {
            crate::system::publish(&metrics);
            metrics.pull_gauge("runtime/log_lines_dropped", || {
                daemon_logging::dropped_lines() as f64
            });
        }
        let filter = config.filter.or_else(|| config.world.filter());
        let network = Network::new(config.world, config.tls, &config.limits, &metrics);
        let tracer = Tracer::new(&metrics);
        let actors = runtime_actors::NodeConfig {
            address,
            require_peer_address_match: config.require_peer_address_match,
            limits: config.limits.of_actors(),
            connections_setting: "--max_connections",
            platform: network.clone(),
        };
        Self {
            inner: Arc::new(Inner {
                actors: runtime_actors::Node::new(actors, &metrics, Some(tracer.clone())),
                delegate: config.delegate,
                network,
                hostname: config.hostname,
                last_ids: Mutex::default(),
                site: Site::default(),
                message_guard: OnceLock::new(),
                refused_messages: metrics.counter("runtime/messages_refused"),
                http_settings: RwLock::default(),
                tracer,
                filter,
                streams: Streams::new(&config.limits, &metrics),
                answers: Answers::new(&metrics),
                slow_clients: SlowClients::new(&metrics),
                readers: Readers::new(&metrics),
                metrics,
                limits: config.limits,
            }),
        }
    }

    /// Returns the node of the small runtime that this one builds on.
    pub(crate) fn actors(&self) -> &runtime_actors::Node {
        &self.inner.actors
    }

    /// Returns the address in the pids of this node's actors.
    pub fn address(&self) -> SocketAddr {
        self.actors().address()
    }

    /// Returns the pid of an actor of this node, whether it exists or not.
    pub fn pid(&self, id: impl Into<ActorId>) -> Pid {
        self.actors().pid(id)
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
        rand::Rng::fill_bytes(&mut self.world().rng(), &mut bytes);
        uuid::Builder::from_random_bytes(bytes).into_uuid()
    }

    /// Returns the node's metrics.
    pub fn metrics(&self) -> &Metrics {
        &self.inner.metrics
    }

    /// Returns the world that the node lives in. For adapters, never for actors.
    pub fn world(&self) -> &World {
        &self.inner.network.world
    }

    /// Connects to another node or to an HTTP server, with encryption if the process's environment asks for it.
    /// `host` is the server's name, if it was found by name.
    ///
    /// # Errors
    ///
    /// If there is no connection, or the server's certificate is not acceptable.
    pub async fn connect(&self, address: SocketAddr, host: Option<&str>) -> io::Result<Socket> {
        self.inner.network.open(address, host).await
    }

    /// Encrypts further connections because a server asks for it, without checks of certificates. Returns false if the
    /// process's environment decides.
    ///
    /// So executors that were started before encryption was turned on don't lose their agent.
    pub fn encrypt_on_request(&self) -> bool {
        self.inner.network.encrypt_on_request()
    }

    /// Returns whether connections are encrypted.
    pub fn is_encrypted(&self) -> bool {
        matches!(self.inner.network.tls, Ok(Some(_)))
    }

    /// Returns whether only clients with a certificate can connect.
    pub fn requires_certificates(&self) -> bool {
        matches!(&self.inner.network.tls, Ok(Some(tls)) if tls.requires_certificates())
    }

    /// Returns whether a message needs a certificate for its sender's address.
    pub fn requires_sender_certificates(&self) -> bool {
        matches!(&self.inner.network.tls, Ok(Some(tls)) if tls.requires_sender_certificates())
    }

    /// Makes all messages of other nodes need a certificate for their sender's address, and lets `guard` decide about
    /// them. It gets the certificate and the message's name, and returns the reason for a refusal. Only the first
    /// guard counts.
    pub fn guard_messages(
        &self,
        guard: impl Fn(&PeerCertificate, &str) -> Result<(), String> + Send + Sync + 'static,
    ) {
        self.inner.message_guard.get_or_init(|| Box::new(guard));
    }

    /// Decides whether a message may be delivered. Returns the reason if not.
    pub(crate) fn check_message(
        &self,
        certificate: Option<&PeerCertificate>,
        message: &Incoming,
    ) -> Result<(), String> {
        let guard = self.inner.message_guard.get();
        if guard.is_none() && !self.requires_sender_certificates() {
            return Ok(());
        }
        check_sender(certificate, message, guard.map(Box::as_ref)).inspect_err(|reason| {
            self.inner.refused_messages.increment();
            let (from, name) = (message.from.to_string(), &message.name);
            warn!(from, name, reason, "audit: refused a message");
        })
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

    /// Calls `prepare` with the name of the endpoint of each admitted HTTP request. If it returns a future, the request
    /// waits for that.
    pub fn before_endpoints<F>(&self, prepare: impl Fn(&str) -> Option<F> + Send + Sync + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let boxed = move |endpoint: &str| prepare(endpoint).map(|it| Box::pin(it) as _);
        self.inner.site.set_preparation(Arc::new(boxed));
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
        self.actors().max_connections()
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
        let node = self.clone();
        let hosted = Hosted { actor, node };
        self.actors().spawn(id, hosted, placement).map(Handle)
    }

    /// Ends an actor before it handles further events. Does nothing if it does not exist.
    pub fn terminate(&self, pid: &Pid) {
        self.actors().terminate(pid);
    }

    /// Returns the actor in whose mailbox the most events ever waited, and their number.
    pub fn busiest(&self) -> Option<(Pid, usize)> {
        let mailboxes = self.actors().mailboxes();
        let busiest = mailboxes.iter().max_by_key(|it| it.deepest())?;
        Some((busiest.pid.clone(), busiest.deepest())).filter(|(_, deepest)| *deepest > 0)
    }

    /// Returns the peer for which the most bytes of messages wait, and their number.
    pub fn slowest_peer(&self) -> Option<(SocketAddr, usize)> {
        self.actors().peers().slowest()
    }

    /// Returns the number of bytes of messages that wait for the node at `address`.
    pub fn bytes_waiting_for(&self, address: SocketAddr) -> usize {
        self.actors().peers().waiting_bytes(address)
    }

    /// Returns the number of events that wait for an actor, by kind.
    pub fn queued(&self, id: &ActorId) -> Queued {
        self.actors()
            .find(id.as_str())
            .map_or_else(Queued::default, |mailbox| mailbox.queued())
    }

    /// Drops everything that refers back to the node, so that a simulated node leaves memory when
    /// it has crashed.
    pub(crate) fn release(&self) {
        self.inner.site.clear();
        self.inner.metrics.clear();
        for mailbox in self.actors().mailboxes() {
            if let Some(endpoints) = Endpoints::of(&mailbox) {
                write(&endpoints.published).clear();
            }
        }
        self.actors().close();
    }
}
