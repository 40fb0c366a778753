//! The state of one connection, which senders share with its task.

use std::mem::take;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use indexmap::{IndexMap, IndexSet};
use runtime_core::libprocess::Handshake;
use runtime_core::{ActorId, Pid};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::pressure::FullActors;
use super::queue::Queue;
use super::view::PeerView;
use crate::actors::links::{ExitReason, LinkScope, Linker, Links};
use crate::machine::sync::lock;
use crate::remote::places::{Place, Use};

/// A connection with another node, and the messages that wait for it.
pub(crate) struct Peer {
    /// The address that was dialled, or the one that the other node claims.
    pub(super) address: SocketAddr,
    /// Unique within the node, and higher for later connections.
    pub(super) number: u64,
    pub(super) is_dialled: bool,
    /// The handshake of the node that has dialled, if it has one.
    pub(super) handshake: Option<Handshake>,
    pub(super) state: Mutex<State>,
    pub(super) wake_writer: Notify,
    /// Wakes the task when the connection is aborted or replaced.
    pub(super) interrupt: Notify,
    /// Wakes those who [wait](Self::wait).
    pub(super) changed: Notify,
    created: Instant,
}

/// The use of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// As in libprocess: the node that has dialled writes messages, and the other responds to each.
    OneWay,
    /// This node has dialled with a handshake, and the first response has not arrived.
    Proposed,
    /// Both nodes write messages.
    TwoWay,
    /// It serves both ways, but this node has asked to close it for idleness, and holds its messages until the answer.
    Paused,
    /// It takes no further messages.
    Closed,
}

/// The reason why a connection ended that did not break.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    Idle,
    /// Another connection has taken its messages and links.
    Replaced,
    /// The other node has made a later connection.
    Superseded,
    Evicted,
    /// Not even the node's own messages had room.
    Overflowed,
    NodeClosed,
}

pub(super) struct State {
    pub(super) mode: Mode,
    pub(super) queue: Queue,
    /// The links of [`LinkScope::Node`].
    pub(super) node_links: Links,
    /// The links of [`LinkScope::Actor`], by the actors whose end the peer was asked to report.
    pub(super) actor_links: IndexMap<ActorId, Links>,
    /// Number of those actors at which the ones without living linkers are removed.
    prune_at: usize,
    /// Whether an actor has ever linked over this connection, or one that it replaces.
    was_linked: bool,
    /// Whether such a link was of [`LinkScope::Node`].
    pub(super) had_node_links: bool,
    /// The actors whose end the peer has asked for, each with the address by which it knows this node.
    pub(super) remote_links: IndexMap<ActorId, SocketAddr>,
    /// The actors whose dropped messages have been reported since the queue last took a message.
    pub(super) gaps: IndexSet<ActorId>,
    /// The peer's actors whose mailboxes it has reported as full.
    pub(super) full_actors: FullActors,
    /// Set on a dialled connection. The server keeps the place of an accepted one.
    pub(super) place: Option<Place>,
    pub(super) is_connected: bool,
    /// The accepted connection that takes the place of this route if it is confirmed, and whose responses wait here.
    pub(super) confirming: Option<Arc<Peer>>,
    /// Whether this accepted connection has failed a confirmation.
    pub(super) is_unconfirmed: bool,
    /// Whether the reader has handled what came together with the handshake.
    pub(super) is_greeted: bool,
    /// The digest of the token with which the peer dials this node, if it has told that.
    pub(super) token_digest: Option<u128>,
    /// Time at which a message of an actor last passed, in either direction.
    pub(super) used: Instant,
    /// Whether such a message waits. The writer then sets `used`, which saves a reading of the clock for each.
    pub(super) has_fresh_messages: bool,
    /// Time at which the socket last took bytes.
    pub(super) written: Instant,
    /// Time of the first write that calls for a response, if nothing has arrived since.
    pub(super) unanswered: Option<Instant>,
    pub(super) heartbeats: Heartbeats,
    /// The connection that has taken the place of this one, and the time of that.
    pub(super) successor: Option<(Arc<Peer>, Instant)>,
    /// The reason why the connection must end now.
    pub(super) aborted: Option<End>,
}

/// The state of a connection's heartbeats.
#[derive(Default)]
pub(super) struct Heartbeats {
    /// Number of this node's last ping.
    pub(super) pinged: u64,
    /// Number of the last ping that the peer has answered.
    pub(super) answered: u64,
    /// Number of the peer's last ping.
    pub(super) received: u64,
    /// Whether anything has arrived since the last beat.
    pub(super) has_heard: bool,
    /// Whether messages have arrived since the last beat. The peer's ping may wait behind many more.
    pub(super) is_reading: bool,
    /// Whether this node doesn't read, so that the peer's silence says nothing.
    pub(super) is_held_back: bool,
}

impl Peer {
    pub(super) fn new(
        address: SocketAddr,
        number: u64,
        is_dialled: bool,
        handshake: Option<Handshake>,
    ) -> Arc<Self> {
        let now = Instant::now();
        let mode = match handshake {
            None => Mode::OneWay,
            Some(_) if is_dialled => Mode::Proposed,
            Some(_) => Mode::TwoWay,
        };
        let state = State {
            mode,
            queue: Queue::default(),
            node_links: Links::default(),
            actor_links: IndexMap::new(),
            prune_at: 0,
            was_linked: false,
            had_node_links: false,
            remote_links: IndexMap::new(),
            gaps: IndexSet::new(),
            full_actors: FullActors::default(),
            place: None,
            is_connected: !is_dialled,
            confirming: None,
            is_unconfirmed: false,
            is_greeted: false,
            token_digest: None,
            used: now,
            has_fresh_messages: false,
            written: now,
            unanswered: None,
            heartbeats: Heartbeats::default(),
            successor: None,
            aborted: None,
        };
        Arc::new(Self {
            address,
            number,
            is_dialled,
            handshake,
            state: Mutex::new(state),
            wake_writer: Notify::new(),
            interrupt: Notify::new(),
            changed: Notify::new(),
            created: now,
        })
    }

    /// Changes the state in a way that may give the writer work.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let result = change(&mut lock(&self.state));
        self.wake_writer.notify_one();
        result
    }

    /// Returns whether this node writes messages on the connection.
    pub(super) fn is_writable(&self) -> bool {
        self.is_dialled || self.handshake.is_some()
    }

    pub(super) fn mode(&self) -> Mode {
        lock(&self.state).mode
    }

    /// Returns whether both nodes have agreed to write messages, and the connection still takes them.
    pub(super) fn is_two_way(&self) -> bool {
        matches!(self.mode(), Mode::TwoWay | Mode::Paused)
    }

    /// Ends the connection without writing what waits.
    pub(super) fn abort(&self, end: End) {
        lock(&self.state).aborted.get_or_insert(end);
        self.interrupt.notify_one();
    }

    /// Gives the waiting messages and the links to another connection, and ends this one.
    pub(super) fn hand_over(&self, successor: &Arc<Self>) {
        let mut old = lock(&self.state);
        successor.change(|new| {
            new.queue.inherit(&mut old.queue);
            new.has_fresh_messages = true;
            new.node_links = take(&mut old.node_links);
            new.actor_links = take(&mut old.actor_links);
            (new.was_linked, new.had_node_links) = (old.was_linked, old.had_node_links);
            new.update_place(successor.address);
        });
        old.successor = Some((Arc::clone(successor), Instant::now()));
        // Otherwise, many replaced connections that have not ended yet could push out the new one.
        if let Some(place) = &mut old.place {
            place.demote();
        }
        // A one-way connection may finish its write. Another must not deliver messages beside its successor.
        if old.mode != Mode::OneWay || !old.is_connected {
            old.aborted.get_or_insert(End::Replaced);
        }
        self.wake_writer.notify_one();
        self.interrupt.notify_one();
    }

    pub(super) fn successor(&self) -> Option<Arc<Self>> {
        let state = lock(&self.state);
        state.successor.as_ref().map(|(it, _)| Arc::clone(it))
    }

    /// Waits until a condition holds, or the connection is closed.
    pub(super) async fn wait(&self, holds: impl Fn(&State) -> bool) {
        loop {
            let changed = self.changed.notified();
            {
                let state = lock(&self.state);
                if state.mode == Mode::Closed || holds(&state) {
                    return;
                }
            }
            changed.await;
        }
    }

    /// Waits until nothing waits to be written, also by a successor.
    pub(super) async fn flushed(self: Arc<Self>) {
        let mut next = Some(self);
        while let Some(peer) = next {
            peer.wait(|state| state.queue.bytes() == 0).await;
            next = peer.successor();
        }
    }

    pub(super) fn waiting_bytes(&self) -> usize {
        lock(&self.state).queue.bytes()
    }

    /// Ranks the connection: by whether it is not made yet, by whole seconds without a response, and by the bytes
    /// that wait.
    pub(super) fn trouble(&self) -> (bool, u64, usize) {
        let state = lock(&self.state);
        let silence = state.unanswered.map_or(0, |it| it.elapsed().as_secs());
        (!state.is_connected, silence, state.queue.bytes())
    }

    pub(super) fn view(&self) -> PeerView {
        let state = lock(&self.state);
        let all = std::iter::once(&state.node_links).chain(state.actor_links.values());
        let links: Vec<_> = all.flat_map(|it| it.describe(self.address)).collect();
        let millis = |since: Instant| since.elapsed().as_secs_f64() * 1e3;
        PeerView {
            address: self.address,
            is_connected: state.is_connected,
            is_persistent: !links.is_empty(),
            links,
            age_ms: millis(self.created),
            messages_sent: state.queue.sent(),
            messages_dropped: state.queue.dropped(),
            waiting_messages: state.queue.messages(),
            waiting_bytes: state.queue.bytes(),
            is_full: state.queue.is_full(),
            unanswered_ms: state.unanswered.map(millis),
        }
    }
}

impl State {
    /// Adds a link. Returns whether the peer must be asked to report the actor's end.
    pub(super) fn link(&mut self, linker: Linker<'_>, peer: &Pid, scope: LinkScope) -> bool {
        self.was_linked = true;
        self.update_place(peer.address);
        if let LinkScope::Node = scope {
            self.had_node_links = true;
            self.node_links.add(linker, &peer.id);
            return false;
        }
        let is_new = !self.actor_links.contains_key(&peer.id);
        if is_new && self.actor_links.len() >= self.prune_at {
            self.prune_at = 2 * self.linked_actors().len() + 64;
        }
        let links = self.actor_links.entry(peer.id.clone()).or_default();
        links.add(linker, &peer.id);
        is_new
    }

    /// Removes the links of either scope from one actor to another.
    pub(super) fn unlink(&mut self, linker: &ActorId, linked: &ActorId) {
        self.node_links.remove(linker, linked);
        if let Some(links) = self.actor_links.get_mut(linked) {
            links.remove(linker, linked);
        }
    }

    /// Returns the actors with links of [`LinkScope::Actor`], and forgets those whose linkers have ended.
    pub(super) fn linked_actors(&mut self) -> Vec<ActorId> {
        self.actor_links.retain(|_, links| !links.is_empty());
        self.actor_links.keys().cloned().collect()
    }

    /// Ends the links of [`LinkScope::Actor`] to an actor.
    pub(super) fn end_links(&mut self, actor: &Pid, reason: &ExitReason) {
        if let Some(links) = self.actor_links.swap_remove(&actor.id) {
            links.tell_exited(actor.address, reason);
        }
    }

    /// Returns whether no message or sender waits, and no living actor of this node is linked.
    pub(super) fn is_unused(&mut self) -> bool {
        self.queue.bytes() == 0
            && self.full_actors.is_empty()
            && self.node_links.is_empty()
            && self.linked_actors().is_empty()
    }

    /// Notes that bytes have arrived, which shows that the peer is alive.
    pub(super) fn hear(&mut self) {
        self.unanswered = None;
        self.heartbeats.has_heard = true;
    }

    /// Notes that the socket has taken a part of a large write. Without heartbeats, only that shows that the peer is
    /// alive, since it responds when it has the whole message.
    pub(super) fn note_partial_write(&mut self) {
        self.written = Instant::now();
        if matches!(self.mode, Mode::OneWay | Mode::Proposed) {
            self.unanswered = Some(self.written);
        }
    }

    /// Counts a linked connection for its peer's address, so that a flood of other connections can't evict it. This
    /// applies while it is still connecting, because after a failover, a master connects to all its agents at once.
    fn update_place(&mut self, address: SocketAddr) {
        if self.was_linked
            && let Some(place) = &mut self.place
        {
            place.assign(Some(address.ip()), Use::Calls);
        }
    }
}
