//! Nodes: the actors behind one `host:port`, and what they share.

mod sending;

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, RwLock};

use actix::{Arbiter, ArbiterHandle};
use runtime_wire::{ActorId, Pid};
use thiserror::Error;

use crate::bodies::Bodies;
use crate::config::NodeConfig;
use crate::drops::Drops;
use crate::limits::Limits;
use crate::mailbox::{Event, Mailbox};
use crate::mark::{Marker, Sampler};
use crate::metrics::{Counter, Registry};
use crate::open_files;
use crate::peer::Peers;
use crate::places::Places;
use crate::platform::Platform;
use crate::sync::{lock, read, write};
use crate::trace::Recorder;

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
    pub(crate) config: NodeConfig,
    actors: RwLock<HashMap<ActorId, Arc<Mailbox>>>,
    peers: Arc<Peers>,
    /// The places of accepted connections.
    pub(crate) places: Arc<Places>,
    bodies: Arc<Bodies>,
    drops: Drops,
    pub(crate) marker: Marker,
    pub(crate) recorder: Option<Arc<dyn Recorder>>,
    pub(crate) slow_handlers: Counter,
    /// Times that a connection was not read because an actor's mailbox was full.
    pub(crate) held_back: Counter,
    /// Threads of servers, and of actors, which end with them.
    threads: Mutex<Vec<Arbiter>>,
}

/// The actors behind one `host:port`. Clones refer to the same node.
#[derive(Clone)]
pub struct Node {
    pub(crate) inner: Arc<Inner>,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Node({})", self.address())
    }
}

impl Node {
    /// Creates a node that doesn't listen. Unlike with [`Self::start`], the caller
    /// [accepts](crate::server::accept) its connections, if it needs any.
    pub fn new(
        config: NodeConfig,
        metrics: &dyn Registry,
        recorder: Option<Arc<dyn Recorder>>,
    ) -> Self {
        let connections = match config.platform.has_threads() {
            true => config.limits.connections.min(open_files::max_connections()),
            false => config.limits.connections,
        };
        let inner = Inner {
            actors: RwLock::default(),
            peers: Peers::new(config.clone(), metrics),
            places: Places::new(connections, metrics),
            bodies: Bodies::new(&config.limits, metrics),
            drops: Drops::new(metrics),
            marker: Marker::new(recorder.clone().map(|it| it as Arc<dyn Sampler>)),
            recorder,
            slow_handlers: metrics.counter("runtime/slow_handlers"),
            held_back: metrics.counter("runtime/connections_held_back"),
            threads: Mutex::default(),
            config,
        };
        Self {
            inner: Arc::new(inner),
        }
    }

    /// Returns the address in the pids of this node's actors.
    pub fn address(&self) -> SocketAddr {
        self.inner.config.address
    }

    /// Returns the pid of an actor of this node, whether it exists or not.
    pub fn pid(&self, id: impl Into<ActorId>) -> Pid {
        Pid::new(id, self.address())
    }

    /// Returns the node's surroundings. For adapters, never for actors.
    pub fn platform(&self) -> &dyn Platform {
        &*self.inner.config.platform
    }

    /// Returns the node's limits.
    pub fn limits(&self) -> &Limits {
        &self.inner.config.limits
    }

    /// Returns the number of connections that the node accepts. The limit on open files can make it
    /// lower than that in [`Self::limits`].
    pub fn max_connections(&self) -> usize {
        self.inner.places.limit()
    }

    /// Returns the connections to other nodes.
    pub fn peers(&self) -> &Peers {
        &self.inner.peers
    }

    /// Returns the messages that were dropped.
    pub fn drops(&self) -> &Drops {
        &self.inner.drops
    }

    /// Returns the account of the memory that requests take.
    pub fn bodies(&self) -> &Arc<Bodies> {
        &self.inner.bodies
    }

    /// Runs `work` on a new thread with an event loop.
    pub fn run_on_thread(&self, work: impl FnOnce() + Send + 'static) {
        self.start_thread().spawn_fn(work);
    }

    /// Starts a thread with an event loop.
    pub fn start_thread(&self) -> ArbiterHandle {
        let thread = Arbiter::new();
        let handle = thread.handle();
        let mut threads = lock(&self.inner.threads);
        // Threads that have ended take no work.
        threads.retain(|thread| thread.spawn_fn(|| {}));
        threads.push(thread);
        handle
    }

    /// Ends an actor before it handles further events. Does nothing if it does not exist.
    pub fn terminate(&self, pid: &Pid) {
        if pid.address == self.address()
            && let Some(mailbox) = self.find(pid.id.as_str())
        {
            mailbox.terminate();
        }
    }

    /// Returns the mailbox of an actor.
    pub fn find(&self, id: &str) -> Option<Arc<Mailbox>> {
        read(&self.inner.actors).get(id).cloned()
    }

    /// Returns the mailboxes of all actors, ordered by name.
    pub fn mailboxes(&self) -> Vec<Arc<Mailbox>> {
        let mut all: Vec<_> = read(&self.inner.actors).values().cloned().collect();
        all.sort_by(|a, b| a.pid.cmp(&b.pid));
        all
    }

    /// Adds the mailbox of a new actor, unless its name is taken.
    pub(crate) fn register(&self, mailbox: &Arc<Mailbox>) -> Result<(), SpawnError> {
        match write(&self.inner.actors).entry(mailbox.pid.id.clone()) {
            Entry::Occupied(taken) => Err(SpawnError::NameTaken(taken.key().clone())),
            Entry::Vacant(free) => {
                free.insert(Arc::clone(mailbox));
                Ok(())
            }
        }
    }

    /// Removes an ended actor, so that its name is free again.
    pub(crate) fn forget(&self, mailbox: &Arc<Mailbox>) {
        let mut actors = write(&self.inner.actors);
        let is_it = |known: &Arc<Mailbox>| Arc::ptr_eq(known, mailbox);
        if actors.get(&mailbox.pid.id).is_some_and(is_it) {
            actors.remove(&mailbox.pid.id);
        }
    }

    /// Closes all mailboxes without telling anybody, as when the machine crashes.
    pub fn close(&self) {
        for mailbox in self.mailboxes() {
            drop(mailbox.close());
        }
    }

    pub(crate) fn link(&self, linker: &Arc<Mailbox>, peer: &Pid) {
        if peer.address != self.address() {
            self.inner.peers.link(linker, peer);
            return;
        }
        let linked = self.find(peer.id.as_str());
        if !linked.is_some_and(|linked| linked.link(linker)) {
            linker.push("exited", Event::Exited(peer.clone()));
        }
    }

    pub(crate) fn relink(&self, linker: &Arc<Mailbox>, peer: &Pid) {
        if peer.address != self.address() {
            self.inner.peers.reconnect(peer.address);
        }
        self.link(linker, peer);
    }
}
