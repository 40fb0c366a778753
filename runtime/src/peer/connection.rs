//! One connection to a peer, from connecting to its end.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use indexmap::IndexMap;
use runtime_core::{ActorId, Message as _, Pid};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, ReadHalf, WriteHalf};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{debug, warn};

use super::queue::Queue;
use super::view::PeerView;
use super::{Peers, Totals};
use crate::limits::Limits;
use crate::links::remote::Link;
use crate::links::{ExitReason, LinkScope, Links};
use crate::mailbox::Mailbox;
use crate::observe::inspect::drops::Reason;
use crate::platform::Transport;
use crate::server::places::{Place, Use};
use crate::sync::lock;

/// A connection to another node, and the messages that wait for it.
pub(super) struct Peer {
    pub(super) address: SocketAddr,
    created: Instant,
    totals: Arc<Totals>,
    state: Mutex<State>,
    /// Wakes the writer: messages wait, or the connection was replaced.
    news: Notify,
    /// Wakes the timer: the connection was replaced.
    replaced: Notify,
    /// Signals that nothing waits any more.
    flushed: Notify,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) queue: Queue,
    /// The links of [`LinkScope::Node`].
    links: Links,
    /// The links of [`LinkScope::Actor`], by the actors whose end the peer was asked to report.
    actor_links: IndexMap<ActorId, Links>,
    /// Number of those actors at which the ones without living linkers are removed.
    prune_at: usize,
    /// Whether an actor has ever linked over this connection, or one that it replaces.
    was_linked: bool,
    place: Option<Place>,
    is_connected: bool,
    /// Time of the last write.
    used: Option<Instant>,
    /// Time of the first write that the peer has not responded to.
    unanswered: Option<Instant>,
    /// Time at which another connection took the place of this one.
    replaced: Option<Instant>,
}

impl State {
    /// Adds a link. Returns whether the peer must be asked to report the actor's end.
    pub(super) fn link(&mut self, linker: &Arc<Mailbox>, peer: &Pid, scope: LinkScope) -> bool {
        self.was_linked = true;
        self.update_place(peer.address);
        if let LinkScope::Node = scope {
            self.links.add(linker, &peer.id);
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

/// The reason why a connection ended that did not break.
#[derive(Debug)]
enum End {
    Idle,
    Replaced,
    Evicted,
}

impl Peer {
    pub(super) fn start(peers: &Arc<Peers>, address: SocketAddr, mut state: State) -> Arc<Self> {
        let (place, evicted) = peers.places.take_anyway(None);
        state.place = Some(place);
        state.update_place(address);
        let peer = Arc::new(Self {
            address,
            created: Instant::now(),
            totals: Arc::clone(&peers.totals),
            state: Mutex::new(state),
            news: Notify::new(),
            replaced: Notify::new(),
            flushed: Notify::new(),
        });
        let (task, home) = (Arc::clone(&peer), Arc::clone(peers));
        peers.threads.spawn_at_home(async move {
            let end = tokio::select! {
                biased;
                _ = evicted => Ok(End::Evicted),
                end = task.run(&home) => end,
            };
            match end {
                Ok(End::Evicted) => warn!(
                    peer = %address,
                    "closing one of too many outgoing connections. If they are all needed, raise \
                     {} and the limit on open files",
                    home.connections_setting
                ),
                Ok(end) => debug!(peer = %address, ?end, "a connection ended"),
                Err(error) => {
                    debug!(peer = %address, %error, "a connection broke");
                    task.totals.broken.increment();
                }
            }
            let left = home.forget(&task);
            let waiting = &task.totals.waiting;
            waiting.fetch_sub(left.queue.bytes(), Ordering::Relaxed);
            // The linkers hear of a lost `Link` below.
            let messages = left.queue.into_messages();
            for message in messages.filter(|it| it.name != Link::NAME) {
                if let Some(from) = message.from.pid() {
                    let to = Pid::new(message.to, address);
                    home.note_drop(from, &to, &message.name, Reason::ConnectionLost);
                }
            }
            for links in [left.links]
                .into_iter()
                .chain(left.actor_links.into_values())
            {
                links.tell_exited(address, &ExitReason::ConnectionLost);
            }
        });
        peer
    }

    pub(super) fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut lock(&self.state));
        self.news.notify_one();
    }

    /// Ends this connection in favour of a new one. Returns the new one's state.
    pub(super) fn replace(&self) -> State {
        let mut state = lock(&self.state);
        state.replaced = Some(Instant::now());
        // Otherwise, many replaced connections that have not ended yet could push out the new one.
        if let Some(place) = &mut state.place {
            place.demote();
        }
        self.news.notify_one();
        self.replaced.notify_one();
        State {
            queue: state.queue.move_waiting(),
            links: std::mem::take(&mut state.links),
            actor_links: std::mem::take(&mut state.actor_links),
            was_linked: state.was_linked,
            ..State::default()
        }
    }

    /// Returns whether nothing waits and no living actor is linked.
    pub(super) fn is_idle(&self) -> bool {
        let mut state = lock(&self.state);
        state.queue.bytes() == 0 && state.links.is_empty() && state.linked_actors().is_empty()
    }

    pub(super) fn is_dropping(&self) -> bool {
        lock(&self.state).queue.is_full()
    }

    /// Ranks the connection: by whether it is not made yet, by whole seconds without a response, and by the bytes
    /// that wait.
    pub(super) fn trouble(&self) -> (bool, u64, usize) {
        let state = lock(&self.state);
        let silence = state.unanswered.map_or(0, |it| it.elapsed().as_secs());
        (!state.is_connected, silence, state.queue.bytes())
    }

    /// Returns the state of an ended connection.
    pub(super) fn close(&self) -> State {
        let state = std::mem::take(&mut *lock(&self.state));
        self.flushed.notify_waiters();
        state
    }

    async fn run(self: &Arc<Self>, peers: &Peers) -> io::Result<End> {
        let limits = &peers.limits;
        let connect = timeout(limits.connect_time, peers.platform.connect(self.address));
        let socket = tokio::select! {
            biased;
            connected = connect => connected.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??,
            () = self.replaced.notified() => return Ok(End::Replaced),
        };
        lock(&self.state).is_connected = true;
        let (reader, writer) = tokio::io::split(socket);
        tokio::select! {
            biased;
            end = self.write(writer) => end,
            end = self.read_responses(reader) => end,
            end = self.watch(peers) => end,
        }
    }

    /// Writes messages as they come, until the connection is replaced.
    async fn write(&self, mut writer: WriteHalf<Box<dyn Transport>>) -> io::Result<End> {
        loop {
            let batch = {
                let mut state = lock(&self.state);
                let batch = state.queue.take();
                if !batch.is_empty() {
                    let now = Instant::now();
                    state.used = Some(now);
                    state.unanswered.get_or_insert(now);
                } else if state.replaced.is_some() {
                    return Ok(End::Replaced);
                }
                batch
            };
            if batch.is_empty() {
                self.flushed.notify_waiters();
                self.news.notified().await;
                continue;
            }
            writer.write_all(&batch).await?;
            writer.flush().await?;
            self.totals.writes.increment();
            let written = lock(&self.state).queue.finish();
            self.totals.waiting.fetch_sub(written, Ordering::Relaxed);
        }
    }

    /// Reads responses, until the peer closes the connection. Their content does not matter: they
    /// show that the peer is alive.
    async fn read_responses(&self, mut reader: ReadHalf<Box<dyn Transport>>) -> io::Result<End> {
        let mut buffer = [0; 512];
        while reader.read(&mut buffer).await? > 0 {
            lock(&self.state).unanswered = None;
        }
        Err(io::ErrorKind::UnexpectedEof.into())
    }

    /// Waits until the peer has not responded for too long, or the connection is idle.
    ///
    /// A peer responds to each message. If it does not, its machine or the network is gone, which
    /// TCP notices only after many minutes.
    async fn watch(self: &Arc<Self>, peers: &Peers) -> io::Result<End> {
        let limits = &peers.limits;
        loop {
            tokio::select! {
                biased;
                () = sleep_until(self.deadline(limits)) => {}
                () = self.replaced.notified() => continue,
            }
            let now = Instant::now();
            let (silent, used, replaced) = {
                let state = lock(&self.state);
                let is_over =
                    |since: Option<Instant>, limit| since.is_some_and(|it| it + limit <= now);
                (
                    is_over(state.unanswered, limits.peer_silence),
                    state.used.unwrap_or(self.created),
                    is_over(state.replaced, limits.connect_time),
                )
            };
            if replaced {
                return Ok(End::Replaced);
            }
            if silent {
                let text = "the peer does not respond";
                return Err(io::Error::new(io::ErrorKind::TimedOut, text));
            }
            if used + limits.peer_idle <= now && peers.retire(self) {
                return Ok(End::Idle);
            }
        }
    }

    /// Returns the time of the next check for silence or idleness.
    fn deadline(&self, limits: &Limits) -> Instant {
        let state = lock(&self.state);
        let now = Instant::now();
        let idle = state.used.unwrap_or(self.created) + limits.peer_idle;
        // A linked connection stays open while idle, so it is checked again later.
        let idle = if idle > now {
            idle
        } else {
            now + limits.peer_idle
        };
        // A message may be written meanwhile.
        let silent = state.unanswered.unwrap_or(now) + limits.peer_silence;
        let replaced = state.replaced.map(|since| since + limits.connect_time);
        replaced.unwrap_or(idle).min(idle).min(silent)
    }

    /// Waits until nothing waits to be written.
    pub(super) async fn flushed(&self) {
        loop {
            let flushed = self.flushed.notified();
            if self.waiting_bytes() == 0 {
                return;
            }
            flushed.await;
        }
    }

    pub(super) fn waiting_bytes(&self) -> usize {
        lock(&self.state).queue.bytes()
    }

    pub(super) fn view(&self) -> PeerView {
        let state = lock(&self.state);
        let all = [&state.links].into_iter().chain(state.actor_links.values());
        let links = Vec::from_iter(all.flat_map(|it| it.describe(self.address)));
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
