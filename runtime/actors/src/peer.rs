//! Outgoing connections to other nodes: one for each, on which messages are pipelined.
//!
//! A connection is *persistent* while a living actor is linked over it. Otherwise it is closed
//! when nothing has been sent for a while.
//!
//! Messages name their own senders, so anybody can make a node connect to any address by asking for
//! a response. Therefore all connections share one client's [`Places`], until they are linked.

mod connection;
mod queue;
mod view;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use runtime_wire::{Codec, Pid, libprocess};
use tracing::{info, warn};

use self::connection::{Peer, State};
pub use self::view::PeerView;
use crate::config::NodeConfig;
use crate::flows::{Flows, Place};
use crate::mailbox::Mailbox;
use crate::mark::Mark;
use crate::metrics::{Counter, Registry};
use crate::open_files;
use crate::places::Places;
use crate::sync::lock;

type ByAddress = HashMap<SocketAddr, Arc<Peer>>;

/// The connections of a node.
pub struct Peers {
    config: NodeConfig,
    /// The event loop of the thread that created the node.
    home: tokio::runtime::Handle,
    by_address: Arc<Mutex<ByAddress>>,
    totals: Arc<Totals>,
    places: Arc<Places>,
    /// Messages that have left this node, by sender and receiver.
    flows: Mutex<Flows>,
}

/// Counters of all connections of a node together.
#[derive(Default)]
struct Totals {
    /// Bytes that wait for peers or are being written.
    waiting: AtomicUsize,
    sent: Counter,
    /// Messages that were dropped because too much waits.
    dropped: Counter,
    /// Messages that waited when their connection ended.
    lost: Counter,
    writes: Counter,
    broken: Counter,
}

impl Peers {
    pub(crate) fn new(config: NodeConfig, metrics: &dyn Registry) -> Arc<Self> {
        let limits = &config.limits;
        let limit = match config.platform.has_threads() {
            true => limits.connections.min(open_files::max_peer_connections()),
            false => limits.connections,
        };
        let totals = Arc::new(Totals {
            sent: metrics.counter("runtime/messages_sent"),
            dropped: metrics.counter("runtime/messages_dropped_peer_full"),
            lost: metrics.counter("runtime/messages_lost_with_connection"),
            writes: metrics.counter("runtime/peer_writes"),
            broken: metrics.counter("runtime/peer_connections_broken"),
            ..Totals::default()
        });
        let read = Arc::clone(&totals);
        metrics.gauge(
            "runtime/peer_bytes_waiting",
            Box::new(move || read.waiting.load(Ordering::Relaxed) as f64),
        );
        let by_address = Arc::<Mutex<ByAddress>>::default();
        let read = Arc::clone(&by_address);
        let count = move || lock(&read).len() as f64;
        metrics.gauge("runtime/peer_connections", Box::new(count));
        Arc::new(Self {
            config,
            home: tokio::runtime::Handle::current(),
            by_address,
            totals,
            places: Places::outgoing(limit, metrics),
            flows: Mutex::default(),
        })
    }

    /// Queues a message. It is dropped if too much waits for the peer.
    pub(crate) fn send(
        self: &Arc<Self>,
        mark: Option<Mark>,
        from: &Pid,
        to: &Pid,
        name: &str,
        codec: Codec,
        body: &[u8],
    ) {
        lock(&self.flows).count(from.id.as_str(), to.id.as_str(), Place::Node(to.address));
        let traceparent = mark.map(|mark| mark.to_string());
        let limits = &self.config.limits;
        self.change(to.address, |State { queue, .. }| {
            let all = self.totals.waiting.load(Ordering::Relaxed);
            if !queue.has_room(body.len(), limits.peer, all, limits.peers) {
                self.totals.dropped.increment();
                if queue.drop_message() {
                    let (peer, waiting) = (to.address, queue.bytes());
                    warn!(%peer, waiting, name, "a peer reads too slowly: dropping messages to it");
                }
                return;
            }
            if let Some(dropped) = queue.recover() {
                info!(peer = %to.address, dropped, "a peer reads again");
            }
            let added = queue.push(|out| {
                let traceparent = traceparent.as_deref();
                libprocess::encode_traced(traceparent, from, to, name, codec, body, out);
            });
            self.totals.waiting.fetch_add(added, Ordering::Relaxed);
            self.totals.sent.increment();
        });
    }

    /// Counts a message to a party that is no actor.
    pub fn count_outside(&self, from: &Pid, party: &str) {
        lock(&self.flows).count(from.id.as_str(), party, Place::Outside);
    }

    /// Returns the counts of the messages that have left this node.
    pub fn flows(&self) -> Flows {
        lock(&self.flows).clone()
    }

    /// Has `linker` told when the connection to `peer`'s node breaks.
    pub(crate) fn link(self: &Arc<Self>, linker: &Arc<Mailbox>, peer: &Pid) {
        self.change(peer.address, |state| state.link(linker, peer));
    }

    /// Replaces the connection to a node. Links and waiting messages move to the new one. The end
    /// of the old one is not reported.
    pub(crate) fn reconnect(self: &Arc<Self>, address: SocketAddr) {
        let mut peers = lock(&self.by_address);
        if let Some(old) = peers.remove(&address) {
            let fresh = old.replace();
            peers.insert(address, Peer::start(self, address, fresh));
        }
    }

    /// Changes the state of a connection, which is made if there is none.
    fn change(self: &Arc<Self>, address: SocketAddr, change: impl FnOnce(&mut State)) {
        let mut peers = lock(&self.by_address);
        let start = || Peer::start(self, address, State::default());
        peers.entry(address).or_insert_with(start).change(change);
    }

    /// Waits until all messages that wait now have been written or lost.
    pub(crate) async fn flush(&self) {
        let peers: Vec<_> = lock(&self.by_address).values().cloned().collect();
        for peer in peers {
            peer.flushed().await;
        }
    }

    /// Returns the number of bytes that wait for a peer.
    pub fn waiting_bytes(&self, address: SocketAddr) -> usize {
        let peers = lock(&self.by_address);
        peers.get(&address).map_or(0, |peer| peer.waiting_bytes())
    }

    /// Returns the peer for which the most bytes wait, and their number.
    pub fn slowest(&self) -> Option<(SocketAddr, usize)> {
        let peers = lock(&self.by_address);
        let waiting = |(address, peer): (&SocketAddr, &Arc<Peer>)| (peer.waiting_bytes(), *address);
        let (bytes, address) = peers.iter().map(waiting).max()?;
        Some((address, bytes))
    }

    /// Describes all connections, ordered by address.
    pub fn view(&self) -> Vec<PeerView> {
        let mut peers: Vec<_> = lock(&self.by_address).values().cloned().collect();
        peers.sort_by_key(|peer| peer.address);
        peers.iter().map(|peer| peer.view()).collect()
    }

    /// Describes the `limit` connections that are in the worst state. Also returns the number of all.
    pub fn worst(&self, limit: usize) -> (Vec<PeerView>, usize) {
        let mut peers: Vec<_> = lock(&self.by_address).values().cloned().collect();
        peers.sort_by_cached_key(|peer| (std::cmp::Reverse(peer.trouble()), peer.address));
        let views = peers.iter().take(limit).map(|peer| peer.view());
        (views.collect(), peers.len())
    }

    /// Runs a task on the thread that created the node.
    fn run_at_home(&self, task: impl Future<Output = ()> + Send + 'static) {
        if self.config.platform.has_threads() {
            self.home.spawn(task);
        } else {
            // Tasks of a local set are dropped in a repeatable order when a simulated host
            // crashes.
            tokio::task::spawn_local(task);
        }
    }

    /// Removes a connection that is idle. Returns false if it is used again.
    fn retire(&self, peer: &Arc<Peer>) -> bool {
        let mut peers = lock(&self.by_address);
        let is_idle = peer.is_idle();
        if is_idle {
            remove(&mut peers, peer);
        }
        is_idle
    }

    /// Removes a connection that has ended. Returns its state.
    fn forget(&self, peer: &Arc<Peer>) -> State {
        let mut peers = lock(&self.by_address);
        remove(&mut peers, peer);
        peer.close()
    }
}

/// Removes a connection, unless another one has taken its place.
fn remove(peers: &mut ByAddress, peer: &Arc<Peer>) {
    let is_it = |known: &Arc<Peer>| Arc::ptr_eq(known, peer);
    if peers.get(&peer.address).is_some_and(is_it) {
        peers.remove(&peer.address);
    }
}
