//! Nodes: the actors behind one `host:port`, and what they share.

// Rustdoc lists the methods in the order of their modules.
mod naming;
mod shutdown;

mod event_loop;
mod sending;
mod threads;

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, RwLock, Weak};

use rand::rngs::StdRng;
use runtime_core::{ActorId, Pid};
use thiserror::Error;
use uuid::Uuid;

pub use self::event_loop::run;
pub(crate) use self::sending::Delivery;
use self::shutdown::Shutdown;
pub(crate) use self::threads::Threads;
use crate::actors::filter::MessageFilter;
use crate::actors::hooks::{Attach as _, Marker, NodeAttachments, Recorder, Sampler};
use crate::actors::links::{ExitReason, LinkScope, Linker};
use crate::actors::mailbox::{Mailbox, Queued};
use crate::actors::open_requests::OpenRequests;
use crate::actors::records::Drops;
use crate::actors::records::exits::{Exit, Exits};
use crate::machine::limits::Limits;
use crate::machine::metrics::registry::Registry;
use crate::machine::metrics::{Counter, Metrics};
use crate::machine::platform::Platform;
use crate::machine::sync::{lock, read, write};
use crate::remote::bodies::Bodies;
use crate::remote::{Admission, Identity, Peers};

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
    /// The current thread, inside [`run`] or an actor. Elsewhere, as in `#[tokio::main]`, the node's own thread.
    #[default]
    Here,
    /// A new thread, for busy actors. It runs until the actors that are placed [`Here`](Self::Here) on it have ended, too.
    /// In a simulation, the current thread.
    OwnThread,
}

/// The parts from which a node is [assembled](Node::assemble).
pub(crate) struct Parts {
    pub(crate) platform: Arc<dyn Platform>,
    pub(crate) recorder: Option<Arc<dyn Recorder>>,
    /// With the port 0, the address follows from the identity.
    pub(crate) address: SocketAddr,
    pub(crate) identity: Identity,
    pub(crate) admission: Admission,
    pub(crate) limits: Limits,
    pub(crate) filter: Option<Arc<dyn MessageFilter>>,
    pub(crate) metrics: Metrics,
    pub(crate) attached: NodeAttachments,
}

pub(super) struct Inner {
    address: SocketAddr,
    limits: Limits,
    platform: Arc<dyn Platform>,
    pub(super) threads: Arc<Threads>,
    shutdown: Shutdown,
    actors: RwLock<HashMap<ActorId, Arc<Mailbox>>>,
    /// Numbers given out by [`Node::next_id`], by prefix.
    last_ids: Mutex<HashMap<String, u64>>,
    peers: Arc<Peers>,
    bodies: Arc<Bodies>,
    drops: Arc<Drops>,
    pub(super) exits: Exits,
    pub(super) requests: Arc<OpenRequests>,
    filter: Option<Arc<dyn MessageFilter>>,
    pub(super) marker: Marker,
    pub(super) recorder: Option<Arc<dyn Recorder>>,
    metrics: Metrics,
    pub(super) slow_handlers: Counter,
    pub(super) requests_forgotten: Counter,
    attached: NodeAttachments,
}

/// The actors behind one `host:port`. Clones refer to the same node.
///
/// An author of actors needs a dozen methods:
///
/// | to | call |
/// | --- | --- |
/// | create a node, with a port or without | [`start`](Self::start), [`offline`](Self::offline) |
/// | add an actor | [`spawn`](Self::spawn), [`supervise`](Self::supervise) |
/// | find an actor | [`pid`](Self::pid), [`resolve`](Self::resolve) |
/// | reach an actor from other code | [`ask`](Self::ask), [`send`](Self::send), [`room`](Self::room) |
/// | finish | [`wait`](Self::wait), [`flush`](Self::flush), [`shutdown`](Self::shutdown) |
///
/// The methods under the headings "Plumbing" are for daemons, adapters and tests.
#[derive(Clone)]
pub struct Node {
    pub(super) inner: Arc<Inner>,
}

/// A reference that doesn't keep a node.
pub(crate) struct WeakNode(Weak<Inner>);

impl WeakNode {
    pub(crate) fn upgrade(&self) -> Option<Node> {
        self.0.upgrade().map(|inner| Node { inner })
    }
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Node({})", self.address())
    }
}

/// # Plumbing: names, limits and queues
impl Node {
    /// Creates a node that doesn't listen yet.
    pub(crate) fn assemble(parts: Parts) -> Self {
        let address = match parts.address.port() {
            0 => parts.identity.address(),
            _ => parts.address,
        };
        let threads = Arc::new(Threads::new(parts.platform.has_threads()));
        let drops = Arc::new(Drops::new(&parts.metrics));
        let limits = parts.limits;
        let inner = Inner {
            address,
            actors: RwLock::default(),
            last_ids: Mutex::default(),
            requests: Arc::default(),
            exits: Exits::default(),
            shutdown: Shutdown::default(),
            peers: Peers::new(
                address,
                parts.identity,
                parts.admission,
                &limits,
                &parts.platform,
                &parts.metrics,
                &threads,
                &drops,
            ),
            bodies: Bodies::new(&limits, &parts.metrics),
            marker: Marker::new(
                parts
                    .recorder
                    .clone()
                    .map(|recorder| recorder as Arc<dyn Sampler>),
            ),
            slow_handlers: Registry::counter(&parts.metrics, "runtime/slow_handlers"),
            requests_forgotten: Registry::counter(
                &parts.metrics,
                "runtime/open_requests_forgotten",
            ),
            recorder: parts.recorder,
            platform: parts.platform,
            metrics: parts.metrics,
            filter: parts.filter,
            attached: parts.attached,
            limits,
            threads,
            drops,
        };
        let node = Self {
            inner: Arc::new(inner),
        };
        node.inner
            .peers
            .attach(WeakNode(Arc::downgrade(&node.inner)));
        node
    }

    /// Returns a name that no actor of this node had before, such as `slave(1)`.
    pub fn next_id(&self, prefix: &str) -> ActorId {
        let mut last_ids = lock(&self.inner.last_ids);
        let last = last_ids.entry(prefix.to_owned()).or_default();
        *last += 1;
        ActorId::new(format!("{prefix}({last})"))
    }

    /// Returns a random (version 4) UUID, for code that is no actor.
    pub fn uuid(&self) -> Uuid {
        random_uuid(&mut self.platform().rng())
    }

    /// Returns the node's metrics.
    pub fn metrics(&self) -> &Metrics {
        &self.inner.metrics
    }

    /// Returns the node's surroundings. For adapters, never for actors.
    #[doc(hidden)]
    pub fn platform(&self) -> &dyn Platform {
        &*self.inner.platform
    }

    /// Returns the node's limits.
    pub fn limits(&self) -> &Limits {
        &self.inner.limits
    }

    /// Returns the number of connections that the node accepts. The limit on open files can make it
    /// lower than that in [`Self::limits`].
    pub fn max_connections(&self) -> usize {
        self.inner.peers.accepted_places.limit()
    }

    /// Returns the connections to other nodes.
    #[doc(hidden)]
    pub fn peers(&self) -> &Peers {
        &self.inner.peers
    }

    pub(crate) fn shared_peers(&self) -> &Arc<Peers> {
        &self.inner.peers
    }

    pub(crate) fn threads(&self) -> &Threads {
        &self.inner.threads
    }

    /// Returns the state of the layers above the core.
    pub(crate) fn attached(&self) -> &NodeAttachments {
        &self.inner.attached
    }

    /// Returns the messages that were dropped.
    #[doc(hidden)]
    pub fn drops(&self) -> &Drops {
        &self.inner.drops
    }

    /// Returns the latest ends of actors.
    #[doc(hidden)]
    pub fn exits(&self) -> Vec<Exit> {
        self.inner.exits.list()
    }

    /// Returns the account of the memory that requests take.
    #[doc(hidden)]
    pub fn bodies(&self) -> &Arc<Bodies> {
        &self.inner.bodies
    }

    /// Returns the actor in whose mailbox the most events ever waited, and their number.
    pub fn busiest(&self) -> Option<(Pid, usize)> {
        let mailboxes = self.mailboxes();
        let busiest = mailboxes.iter().max_by_key(|it| it.deepest())?;
        Some((busiest.pid.clone(), busiest.deepest())).filter(|(_, deepest)| *deepest > 0)
    }

    /// Returns the peer for which the most bytes of messages wait, and their number.
    pub fn slowest_peer(&self) -> Option<(SocketAddr, usize)> {
        self.peers().slowest()
    }

    /// Returns the number of bytes of messages that wait for the node at `address`.
    pub fn bytes_waiting_for(&self, address: SocketAddr) -> usize {
        self.peers().waiting_bytes(address)
    }

    /// Returns the number of events that wait for an actor, by kind.
    pub fn queued(&self, id: &ActorId) -> Queued {
        self.find(id.as_str())
            .map_or_else(Queued::default, |mailbox| mailbox.queued())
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
    #[doc(hidden)]
    pub fn find(&self, id: &str) -> Option<Arc<Mailbox>> {
        read(&self.inner.actors).get(id).cloned()
    }

    /// Returns the mailboxes of all actors, ordered by name.
    #[doc(hidden)]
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

    /// Gives the name of a supervised actor to the mailbox of its next start.
    pub(crate) fn register_successor(&self, mailbox: &Arc<Mailbox>) {
        write(&self.inner.actors).insert(mailbox.pid.id.clone(), Arc::clone(mailbox));
    }

    /// Removes an ended actor, so that its name is free again.
    pub(crate) fn forget(&self, mailbox: &Arc<Mailbox>) {
        let mut actors = write(&self.inner.actors);
        let is_it = |known: &Arc<Mailbox>| Arc::ptr_eq(known, mailbox);
        if actors.get(&mailbox.pid.id).is_some_and(is_it) {
            actors.remove(&mailbox.pid.id);
        }
    }

    /// Closes all mailboxes without telling anybody, as when the machine crashes. Drops everything that refers back to
    /// the node, so that a simulated node leaves memory.
    #[doc(hidden)]
    pub fn close(&self) {
        self.detach();
        self.inner.metrics.clear();
        for mailbox in self.mailboxes() {
            drop(mailbox.close(&ExitReason::ConnectionLost));
        }
    }

    pub(crate) fn link(&self, linker: Linker<'_>, peer: &Pid, scope: LinkScope) {
        if peer.address != self.address() {
            return self.inner.peers.link(linker, peer, scope);
        }
        let linked = self.find(peer.id.as_str()).ok_or(ExitReason::Unknown);
        if let Err(reason) = linked.and_then(|it| it.link(linker)) {
            linker.tell_exited(peer.clone(), reason);
        }
    }

    pub(crate) fn unlink(&self, linker: &ActorId, peer: &Pid) {
        if peer.address != self.address() {
            self.inner.peers.unlink(linker, peer);
        } else if let Some(linked) = self.find(peer.id.as_str()) {
            linked.unlink(linker);
        }
    }

    /// Replaces the connection to another node.
    pub(crate) fn reconnect(&self, address: SocketAddr, scope: LinkScope) {
        self.inner.peers.reconnect(address, scope);
    }
}

pub(crate) fn random_uuid(rng: &mut StdRng) -> Uuid {
    let mut bytes = [0_u8; 16];
    rand::Rng::fill_bytes(rng, &mut bytes);
    uuid::Builder::from_random_bytes(bytes).into_uuid()
}
