//! Connections with other nodes, on which messages are pipelined.
//!
//! Each address has at most one *route*: the connection on which its messages leave. Two of our nodes agree in the first
//! message that a connection serves both ways. Responses, refusals and exits then return on it. It becomes the route back
//! only when the other node has proved its address. A node without a port proves it by a signature. Any other node is asked at
//! its port whether the connection is its own.
//!
//! | file | job |
//! | --- | --- |
//! | `sending.rs` | queues messages and links, and reports gaps |
//! | `responses.rs` | chooses the connection of a response |
//! | `listener.rs`, `incoming.rs` | accept a connection, and read it while it serves one way |
//! | `dial.rs`, `accept.rs` | start a connection that may serve both ways |
//! | `connection.rs`, `reader.rs`, `watch.rs` | write, read and watch it, whoever has started it |
//! | `pressure.rs` | tells senders of full mailboxes |
//!
//! Messages name their own senders, so anybody can make a node connect to any address by asking for
//! a response. Therefore all dialled connections share one client's [`Places`], until they are linked.

mod accept;
mod arrival;
pub(crate) mod bodies;
mod connection;
pub(crate) mod control;
mod dial;
mod identity;
pub(crate) mod incoming;
pub(crate) mod links;
pub(crate) mod listener;
pub(crate) mod places;
mod pressure;
mod queue;
mod reader;
mod responses;
mod sending;
mod state;
mod table;
mod view;
mod watch;

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};

use runtime_core::libprocess::Envelope;
use runtime_core::pid::Alias;
use runtime_core::{ActorId, Pid};

pub(crate) use self::accept::Accepted;
pub(crate) use self::identity::Identity;
use self::links::LINKS;
pub(crate) use self::reader::Reader;
use self::state::End;
pub(crate) use self::state::Peer;
use self::table::Table;
pub use self::view::PeerView;
use crate::actors::hooks::CheckSenders;
use crate::actors::node::{Node, Threads, WeakNode};
use crate::actors::records::{Drops, Flows, Place};
use crate::machine::limits::Limits;
use crate::machine::metrics::Counter;
use crate::machine::metrics::registry::Registry;
use crate::machine::open_files;
use crate::machine::platform::Platform;
use crate::machine::sync::lock;
use crate::remote::places::Places;

/// The connections of a node.
pub struct Peers {
    /// The sender of the node's own messages.
    me: Pid,
    identity: Identity,
    /// Weak, so that connections don't keep a node that nobody uses.
    node: OnceLock<WeakNode>,
    /// Whether the node makes and accepts no handshakes, as libprocess.
    is_one_way: AtomicBool,
    /// Whether the node accepts no handshakes of nodes without a port.
    requires_ports: AtomicBool,
    admission: Admission,
    limits: Limits,
    platform: Arc<dyn Platform>,
    threads: Arc<Threads>,
    drops: Arc<Drops>,
    table: Arc<Mutex<Table>>,
    totals: Arc<Totals>,
    dialled_places: Arc<Places>,
    pub(crate) accepted_places: Arc<Places>,
    /// Messages that have left this node, by sender and receiver.
    flows: Mutex<Flows>,
}

/// The rules about who may send messages to a node.
pub(crate) struct Admission {
    /// Whether a sender's address must be that of its connection.
    pub(crate) requires_address_match: bool,
    pub(crate) senders: Arc<dyn CheckSenders>,
}

/// Counters of all connections of a node together.
#[derive(Default)]
struct Totals {
    /// Bytes that wait for peers or are being written.
    waiting: AtomicUsize,
    sent: Counter,
    writes: Counter,
    broken: Counter,
    /// Times that a connection was not read because an actor's mailbox was full.
    held_back: Counter,
}

/// The connection by which a message came.
#[derive(Clone)]
pub(crate) struct Origin {
    /// The address of its other end.
    pub(crate) ip: IpAddr,
    /// The way back for refusals. It leads nowhere unless the connection serves both ways.
    peer: Weak<Peer>,
    /// Set if its node is not known by its own address.
    pub(crate) alias: Option<Arc<Alias>>,
}

impl Origin {
    pub(crate) fn one_way(ip: IpAddr) -> Self {
        let (peer, alias) = (Weak::new(), None);
        Self { ip, peer, alias }
    }
}

impl Peers {
    #[expect(clippy::too_many_arguments, reason = "the parts of a node")]
    pub(crate) fn new(
        address: SocketAddr,
        identity: Identity,
        admission: Admission,
        limits: &Limits,
        platform: &Arc<dyn Platform>,
        metrics: &dyn Registry,
        threads: &Arc<Threads>,
        drops: &Arc<Drops>,
    ) -> Arc<Self> {
        let limit = |by_open_files: fn() -> usize| {
            let by_machine = platform.has_threads().then(by_open_files);
            limits.connections.min(by_machine.unwrap_or(usize::MAX))
        };
        let totals = Arc::new(Totals {
            sent: metrics.counter("runtime/messages_sent"),
            writes: metrics.counter("runtime/peer_writes"),
            broken: metrics.counter("runtime/peer_connections_broken"),
            held_back: metrics.counter("runtime/connections_held_back"),
            ..Totals::default()
        });
        let read = Arc::clone(&totals);
        metrics.gauge(
            "runtime/peer_bytes_waiting",
            Box::new(move || read.waiting.load(Ordering::Relaxed) as f64),
        );
        let table = Arc::<Mutex<Table>>::default();
        let read = Arc::clone(&table);
        let count = move || lock(&read).routes.len() as f64;
        metrics.gauge("runtime/peer_connections", Box::new(count));
        Arc::new(Self {
            me: Pid::new(LINKS, address),
            identity,
            node: OnceLock::new(),
            is_one_way: AtomicBool::new(false),
            requires_ports: AtomicBool::new(false),
            limits: limits.clone(),
            platform: Arc::clone(platform),
            threads: Arc::clone(threads),
            drops: Arc::clone(drops),
            table,
            totals,
            dialled_places: Places::outgoing(limit(open_files::max_peer_connections), metrics),
            accepted_places: Places::new(limit(open_files::max_connections), metrics),
            admission,
            flows: Mutex::default(),
        })
    }

    /// Sets the node whose actors get the messages that arrive.
    pub(crate) fn attach(&self, node: WeakNode) {
        self.node.get_or_init(|| node);
    }

    /// Returns the node, unless it has been dropped.
    fn node(&self) -> Option<Node> {
        self.node.get()?.upgrade()
    }

    fn has_port(&self) -> bool {
        self.me.address.port() != 0
    }

    fn existing_route(&self, address: SocketAddr) -> Option<Arc<Peer>> {
        lock(&self.table).routes.get(&address).cloned()
    }

    /// Returns whether a message responds to a request that has come on a connection, and has no response yet.
    pub(crate) fn has_request(&self, response: &Envelope) -> bool {
        let is_known = |number| lock(&self.table).has_request(number, response.to.address);
        response.response().is_some_and(is_known)
    }

    /// Counts a message to a party that is no actor.
    pub fn count_outside(&self, from: &Pid, party: &str) {
        lock(&self.flows).count(from.id.as_str(), party, Place::Outside);
    }

    /// Returns the counts of the messages that have left this node.
    pub fn flows(&self) -> Flows {
        lock(&self.flows).clone()
    }

    /// Waits until all messages that wait now, and the exits of the actors that have ended, are written or lost.
    pub(crate) async fn flush(&self) {
        if let Some(node) = self.node() {
            let is_alive = |id: &ActorId| node.find(id.as_str()).is_some();
            for peer in ordered(&self.table, |_| true) {
                peer.wait(|it| it.remote_links.keys().all(is_alive)).await;
            }
        }
        for peer in ordered(&self.table, Peer::is_writable) {
            peer.flushed().await;
        }
    }

    /// Ends the connections on which this node writes messages, and lets no further one start.
    pub(crate) async fn close(&self) {
        lock(&self.table).is_closed = true;
        let peers = ordered(&self.table, Peer::is_writable);
        peers.iter().for_each(|it| it.abort(End::NodeClosed));
        for peer in peers {
            peer.wait(|_| false).await;
        }
    }

    /// Returns the number of bytes that wait for a peer.
    pub fn waiting_bytes(&self, address: SocketAddr) -> usize {
        let table = lock(&self.table);
        table
            .routes
            .get(&address)
            .map_or(0, |it| it.waiting_bytes())
    }

    /// Returns the peer for which the most bytes wait, and their number.
    pub fn slowest(&self) -> Option<(SocketAddr, usize)> {
        let table = lock(&self.table);
        let waiting = table.all().filter(|it| it.is_writable());
        let waiting = waiting.map(|it| (it.waiting_bytes(), it.address));
        waiting.max().map(|(bytes, address)| (address, bytes))
    }

    /// Describes all connections, ordered by address.
    pub fn view(&self) -> Vec<PeerView> {
        let peers = ordered(&self.table, Peer::is_writable);
        peers.iter().map(|peer| peer.view()).collect()
    }

    /// Describes the `limit` connections that are in the worst state. Also returns the number of all.
    pub fn worst(&self, limit: usize) -> (Vec<PeerView>, usize) {
        let mut peers = ordered(&self.table, Peer::is_writable);
        peers.sort_by_cached_key(|peer| std::cmp::Reverse(peer.trouble()));
        let views = peers.iter().take(limit).map(|peer| peer.view());
        (views.collect(), peers.len())
    }
}

/// Returns some connections, ordered by address and age.
fn ordered(table: &Mutex<Table>, keep: fn(&Peer) -> bool) -> Vec<Arc<Peer>> {
    let mut peers: Vec<_> = lock(table).all().filter(|it| keep(it)).cloned().collect();
    peers.sort_by_key(|peer| (peer.address, peer.number));
    peers
}

/// # Plumbing: peers
impl Node {
    /// Accepts no two-way connections of nodes without a port, for a server whose rules rely on its senders' addresses.
    /// Their messages are then refused if senders need certificates, and otherwise get no responses.
    pub fn require_sender_ports(&self) {
        (self.peers().requires_ports).store(true, Ordering::Relaxed);
    }

    /// Keeps a connection for each direction from now on, as Apache Mesos does. For tests.
    #[doc(hidden)]
    pub fn use_one_way_connections(&self) {
        self.peers().is_one_way.store(true, Ordering::Relaxed);
    }
}
