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

use runtime_core::{ActorId, Codec, Message, Pid, libprocess};
use tracing::{info, warn};

use self::connection::{Peer, State};
pub use self::view::PeerView;
use crate::limits::{FAIR_SHARE, Limits};
use crate::links::remote::{LINKS, Link, LinkingNodes};
use crate::links::{ExitReason, LinkScope};
use crate::mailbox::Mailbox;
use crate::metrics::Counter;
use crate::node::{Ports, Threads};
use crate::observe::inspect::drops::{Drops, Reason};
use crate::observe::inspect::flows::{Flows, Place};
use crate::observe::mark::Mark;
use crate::open_files;
use crate::platform::Platform;
use crate::server::places::Places;
use crate::sync::lock;

type ByAddress = HashMap<SocketAddr, Arc<Peer>>;

/// The connections of a node.
pub struct Peers {
    /// The sender of the node's own messages.
    me: Pid,
    limits: Limits,
    platform: Arc<dyn Platform>,
    connections_setting: &'static str,
    threads: Arc<Threads>,
    drops: Arc<Drops>,
    by_address: Arc<Mutex<ByAddress>>,
    totals: Arc<Totals>,
    places: Arc<Places>,
    /// Messages that have left this node, by sender and receiver.
    flows: Mutex<Flows>,
    pub(crate) linking_nodes: LinkingNodes,
}

/// Counters of all connections of a node together.
#[derive(Default)]
struct Totals {
    /// Bytes that wait for peers or are being written.
    waiting: AtomicUsize,
    sent: Counter,
    writes: Counter,
    broken: Counter,
}

impl Peers {
    pub(crate) fn new(
        address: SocketAddr,
        limits: &Limits,
        ports: &Ports<'_>,
        threads: &Arc<Threads>,
        drops: &Arc<Drops>,
    ) -> Arc<Self> {
        let metrics = ports.metrics;
        let limit = match ports.platform.has_threads() {
            true => limits.connections.min(open_files::max_peer_connections()),
            false => limits.connections,
        };
        let totals = Arc::new(Totals {
            sent: metrics.counter("runtime/messages_sent"),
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
            me: Pid::new(LINKS, address),
            limits: limits.clone(),
            platform: Arc::clone(&ports.platform),
            connections_setting: ports.connections_setting,
            threads: Arc::clone(threads),
            drops: Arc::clone(drops),
            by_address,
            totals,
            places: Places::outgoing(limit, metrics),
            flows: Mutex::default(),
            linking_nodes: LinkingNodes::default(),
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
        let limits = &self.limits;
        self.change(to.address, |state| {
            let (queue, all) = (
                &mut state.queue,
                self.totals.waiting.load(Ordering::Relaxed),
            );
            if !queue.has_room(body.len(), limits.peer, all, limits.peers) {
                if queue.drop_message() {
                    let (peer, waiting) = (to.address, queue.bytes());
                    warn!(%peer, waiting, name, "a peer reads too slowly: dropping messages to it");
                }
                self.note_drop(from, to, name, Reason::PeerFull);
                // The receiver may be linked to the sender, or wait for this message as a response.
                if let Some(exit) = self.linking_nodes.gap(to.address) {
                    self.push_own(state, from, &Pid::new(LINKS, to.address), &exit);
                }
                return state.end_links(to, &ExitReason::ConnectionLost);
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

    /// Queues a message of the node itself.
    pub(crate) fn send_own(self: &Arc<Self>, from: &Pid, to: &Pid, message: &impl Message) {
        self.change(to.address, |state| {
            _ = self.push_own(state, from, to, message)
        });
    }

    /// Adds a message of the node itself to a queue, and returns whether it fits. These small messages have some room
    /// beyond the limit, so that links work while a peer is behind.
    fn push_own<M: Message>(&self, state: &mut State, from: &Pid, to: &Pid, message: &M) -> bool {
        let mut body = Vec::new();
        let fits = state.queue.bytes() <= self.limits.peer.saturating_add(FAIR_SHARE)
            && message.encode(M::CODEC, &mut body).is_ok();
        if fits {
            let write = |out: &mut _| libprocess::encode(from, to, M::NAME, M::CODEC, &body, out);
            (self.totals.waiting).fetch_add(state.queue.push(write), Ordering::Relaxed);
        } else {
            self.note_drop(from, to, M::NAME, Reason::PeerFull);
        }
        fits
    }

    /// Records a message that can't be sent, and ends the links that would have a gap.
    pub(crate) fn drop_message(&self, from: &Pid, to: &Pid, name: &str, reason: Reason) {
        self.note_drop(from, to, name, reason);
        self.end_links(to, &ExitReason::ConnectionLost);
    }

    fn note_drop(&self, from: &Pid, to: &Pid, name: &str, reason: Reason) {
        let now = self.platform.wall_time();
        self.drops.note(now, &to.to_string(), name, from, reason);
    }

    /// Returns whether the queue for a node is at most half full.
    pub(crate) fn has_room(&self, address: SocketAddr) -> bool {
        let (own, all) = (
            self.waiting_bytes(address),
            self.totals.waiting.load(Ordering::Relaxed),
        );
        // After a drop, the queue's limit is halved until it accepts another message.
        let is_dropping = || {
            lock(&self.by_address)
                .get(&address)
                .is_some_and(|it| it.is_dropping())
        };
        own == 0 || (own <= self.limits.peer / 2 && all <= self.limits.peers / 2 && !is_dropping())
    }

    /// Counts a message to a party that is no actor.
    pub fn count_outside(&self, from: &Pid, party: &str) {
        lock(&self.flows).count(from.id.as_str(), party, Place::Outside);
    }

    /// Returns the counts of the messages that have left this node.
    pub fn flows(&self) -> Flows {
        lock(&self.flows).clone()
    }

    /// Links `linker` to an actor of another node.
    pub(crate) fn link(self: &Arc<Self>, linker: &Arc<Mailbox>, peer: &Pid, scope: LinkScope) {
        self.change(peer.address, |state| {
            if state.link(linker, peer, scope) {
                self.ask_for_exit(state, peer.id.clone(), peer.address);
            }
        });
    }

    /// Asks a node to report the end of an actor.
    fn ask_for_exit(&self, state: &mut State, id: ActorId, node: SocketAddr) {
        let (actor, has_port) = (Pid::new(id, node), self.me.address.port() != 0);
        if has_port && !self.push_own(state, &self.me, &actor, &Link { node }) {
            state.end_links(&actor, &ExitReason::ConnectionLost);
        }
    }

    /// Ends the links of [`LinkScope::Actor`] to an actor.
    pub(crate) fn end_links(&self, actor: &Pid, reason: &ExitReason) {
        if let Some(peer) = lock(&self.by_address).get(&actor.address) {
            peer.change(|state| state.end_links(actor, reason));
        }
    }

    /// Replaces the connection to a node. Links and waiting messages move to the new one. The end
    /// of the old one is not reported.
    pub(crate) fn reconnect(self: &Arc<Self>, address: SocketAddr) {
        let mut peers = lock(&self.by_address);
        if let Some(old) = peers.remove(&address) {
            let mut fresh = old.replace();
            for id in fresh.linked_actors() {
                self.ask_for_exit(&mut fresh, id, address);
            }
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

    /// Waits until all messages for one node have been written or lost.
    pub(crate) async fn flush_one(&self, address: SocketAddr) {
        let peer = lock(&self.by_address).get(&address).cloned();
        if let Some(peer) = peer {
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
