//! Queuing messages and links for other nodes, and reporting the gaps that dropped messages leave.

use std::borrow::Cow;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use runtime_core::libprocess::{self, Envelope};
use runtime_core::{ActorId, Codec, Message, Pid};
use tracing::info;

use super::control::is_control_message;
use super::dial::Opening;
use super::links::{Exit, LINKS, Link};
use super::responses::Way;
use super::state::{End, Mode, Peer, State};
use super::table::Table;
use super::{Origin, Peers, queue};
use crate::actors::hooks::Mark;
use crate::actors::links::{ExitReason, LinkScope, Linker, Links};
use crate::actors::records::{Place, Reason};
use crate::actors::refusal::Refused;
use crate::machine::limits::FAIR_SHARE;
use crate::machine::log::warn;
use crate::machine::sync::lock;

impl Peers {
    /// Queues a message. It is dropped if too much waits for the peer.
    pub(crate) fn send(
        self: &Arc<Self>,
        mark: Option<Mark>,
        envelope: &Envelope,
        name: &str,
        codec: Codec,
        body: &[u8],
    ) {
        let Envelope { from, to, .. } = envelope;
        lock(&self.flows).count(from.id.as_str(), to.id.as_str(), Place::Node(to.address));
        let traceparent = mark.map(|mark| mark.to_string());
        let limits = &self.limits;
        let mut table = lock(&self.table);
        let way = self.way_of(&mut table, envelope, codec);
        let is_queued = way.peer.change(|state| {
            let (queue, size) = (&mut state.queue, body.len());
            let all = self.totals.waiting.load(Ordering::Relaxed);
            let is_excess = !queue.has_room(size, limits.peer, all, limits.peers);
            // A handler can't wait for room before it responds, so a response may exceed the peer's limit.
            let may_exceed = || {
                envelope.response().is_some()
                    && size <= limits.body
                    && all + size <= limits.peers / 2
            };
            if is_excess && !may_exceed() {
                if queue.drop_message() {
                    let (peer, waiting) = (to.address, queue.bytes());
                    warn!(%peer, waiting, name, "a peer reads too slowly: dropping messages to it");
                }
                return false;
            }
            if let Some(dropped) = queue.admit_message() {
                info!(peer = %to.address, dropped, "a peer reads again");
            }
            let encode = match state.mode {
                Mode::TwoWay => libprocess::encode_short,
                _ => libprocess::encode_traced,
            };
            let added = queue.push(is_excess, |out| {
                let start = out.len();
                let from = envelope.written_sender();
                let to = envelope.written_receiver();
                encode(
                    traceparent.as_deref(),
                    &self.as_written(&from),
                    &to,
                    name,
                    codec,
                    body,
                    out,
                );
                envelope.add_asker(out, start);
            });
            if way.is_provisional {
                queue.mark_provisional(is_excess, added);
            }
            self.totals.waiting.fetch_add(added, Ordering::Relaxed);
            self.totals.sent.increment();
            state.has_fresh_messages = true;
            state.gaps.clear();
            true
        });
        if !is_queued {
            self.note_drop(from, to, name, Reason::PeerFull);
            self.report_gap(&table, &way.peer, envelope);
        }
    }

    /// Records a message that can't be sent, and ends the links that would have a gap.
    pub(crate) fn drop_message(self: &Arc<Self>, envelope: &Envelope, name: &str, reason: Reason) {
        self.note_drop(&envelope.from, &envelope.to, name, reason);
        let mut table = lock(&self.table);
        let way = self.way_of(&mut table, envelope, Codec::MessagePack);
        self.report_gap(&table, &way.peer, envelope);
    }

    /// Returns the way back for a response, or else the route to the receiver.
    fn way_of(self: &Arc<Self>, table: &mut Table, envelope: &Envelope, codec: Codec) -> Way {
        let origin = table.remove_request(envelope);
        let came_one_way = envelope.response().is_some() && origin.is_none();
        let origin = origin.and_then(|origin| origin.upgrade());
        if let Some(origin) = origin.filter(|origin| origin.is_two_way()) {
            return Way::back(table, origin);
        }
        // Mesos' protocols, and askers that came one way, expect a connection for each direction. A late response to any
        // other asker must not make such a route, which would stay for all later messages.
        let opening = if came_one_way || codec == Codec::Protobuf {
            Opening::OneWay
        } else {
            Opening::Any
        };
        Way::by(self.route(table, envelope.to.address, opening))
    }

    /// Returns a sender as messages name it. The address of a node without a port follows from its handshake, and
    /// libprocess could not read it.
    fn as_written<'p>(&self, from: &'p Pid) -> Cow<'p, Pid> {
        if self.has_port() || from.address != self.me.address {
            return Cow::Borrowed(from);
        }
        Cow::Owned(Pid::new(from.id.clone(), (Ipv4Addr::UNSPECIFIED, 0).into()))
    }

    /// Appends a message of the node itself to `out`.
    pub(super) fn encode<M: Message>(&self, from: &Pid, to: &Pid, message: &M, out: &mut Vec<u8>) {
        let mut body = Vec::new();
        // The node's own messages always have an encoding.
        let _ = message.encode(M::CODEC, &mut body);
        libprocess::encode(&self.as_written(from), to, M::NAME, M::CODEC, &body, out);
    }

    /// Queues a message of the node itself. These small messages have some room beyond the limits, so that links work
    /// while a peer is behind. Beyond that room the connection ends, and so do its links.
    pub(super) fn push_own(
        &self,
        peer: &Peer,
        state: &mut State,
        from: &Pid,
        to: &ActorId,
        message: &impl Message,
    ) {
        if self.is_beyond_limit(state, FAIR_SHARE) {
            state.aborted.get_or_insert(End::Overflowed);
            return peer.interrupt.notify_one();
        }
        let to = Pid::new(to.clone(), peer.address);
        let write = |out: &mut _| self.encode(from, &to, message, out);
        let added = state.queue.push(false, write);
        self.totals.waiting.fetch_add(added, Ordering::Relaxed);
        peer.wake_writer.notify_one();
    }

    /// Queues a notice about an earlier message, if that one's route still exists and has room. Its loss is no gap.
    pub(crate) fn send_notice(&self, envelope: &Envelope, notice: &impl Message) {
        if let Some(route) = self.existing_route(envelope.to.address) {
            let state = &mut *lock(&route.state);
            if !self.is_beyond_limit(state, 0) {
                self.push_own(
                    &route,
                    state,
                    &envelope.written_sender(),
                    &envelope.to.id,
                    notice,
                );
            }
        }
    }

    /// Returns whether a queue exceeds its limit by more than `margin`.
    fn is_beyond_limit(&self, state: &State, margin: usize) -> bool {
        let limit = match self.totals.waiting.load(Ordering::Relaxed) {
            all if all > self.limits.peers.saturating_add(FAIR_SHARE) => FAIR_SHARE,
            _ => self.limits.peer,
        };
        state.queue.limited_bytes() > limit.saturating_add(margin)
    }

    /// Tells a sender of a refusal, if its message came on a connection that serves both ways and has room.
    pub(crate) fn send_refusal(&self, origin: &Origin, envelope: &Envelope, refused: &Refused) {
        let Envelope { from, to, .. } = envelope;
        let Some(peer) = origin.peer.upgrade() else {
            return;
        };
        let mut table = lock(&self.table);
        table.remove_request(envelope);
        if peer.is_two_way() {
            let (limits, mut state) = (&self.limits, lock(&peer.state));
            let all = self.totals.waiting.load(Ordering::Relaxed);
            if state.queue.has_room(0, limits.peer, all, limits.peers) {
                self.push_own(
                    &peer,
                    &mut state,
                    from,
                    &envelope.written_receiver().id,
                    refused,
                );
            } else {
                self.note_drop(from, to, Refused::NAME, Reason::PeerFull);
            }
        }
    }

    pub(super) fn note_drop(&self, from: &Pid, to: &Pid, name: &str, reason: Reason) {
        let now = self.platform.wall_time();
        self.drops.note(now, &to.to_string(), name, from, reason);
    }

    /// Records encoded messages for a node as lost. Returns their receivers.
    pub(super) fn note_lost(&self, address: SocketAddr, encoded: &[u8]) -> Vec<Pid> {
        // Linkers hear of what the node itself has lost by their exits.
        let messages = queue::decode(encoded);
        let messages = messages.filter(|it| !is_control_message(&it.name));
        let mut receivers = Vec::new();
        for message in messages {
            let to = Pid::new(message.to, address);
            if let Some(from) = message.from.pid() {
                let address = Some(from.address).filter(|it| it.port() != 0);
                let from = Pid::new(from.id.clone(), address.unwrap_or(self.me.address));
                let Envelope { from, to, .. } = Envelope::read(from, to.clone());
                self.note_drop(&from, &to, &message.name, Reason::ConnectionLost);
            }
            receivers.push(to);
        }
        receivers
    }

    /// Links `linker` to an actor of another node.
    pub(crate) fn link(self: &Arc<Self>, linker: Linker<'_>, actor: &Pid, scope: LinkScope) {
        let mut table = lock(&self.table);
        let opening = match scope {
            LinkScope::Node => Opening::OneWay,
            LinkScope::Actor => Opening::Any,
        };
        let route = self.route(&mut table, actor.address, opening);
        let mut state = lock(&route.state);
        if state.link(linker, actor, scope) {
            self.ask_for_exit(&route, &mut state, &actor.id);
        }
    }

    /// Removes the link from an actor of this node to one of another.
    pub(crate) fn unlink(&self, linker: &ActorId, actor: &Pid) {
        if let Some(route) = lock(&self.table).routes.get(&actor.address) {
            lock(&route.state).unlink(linker, &actor.id);
        }
    }

    /// Asks a node to report the end of an actor.
    pub(super) fn ask_for_exit(&self, peer: &Peer, state: &mut State, id: &ActorId) {
        let node = peer.address;
        // Requests that keep failing for a full queue must not cost the connection.
        if self.is_beyond_limit(state, FAIR_SHARE / 2) {
            return state.end_links(&Pid::new(id.clone(), node), &ExitReason::ConnectionLost);
        }
        self.push_own(peer, state, &self.me, id, &Link { node });
    }

    /// Ends the links of [`LinkScope::Actor`] to an actor. If it `restarts`, those of requests go to its next start.
    pub(crate) fn end_links(&self, actor: &Pid, reason: &ExitReason, restarts: bool) {
        let table = lock(&self.table);
        let Some(route) = table.routes.get(&actor.address) else {
            return;
        };
        let mut state = lock(&route.state);
        let links = state.actor_links.get_mut(&actor.id).filter(|_| restarts);
        let mut requests = links.map(Links::take_requests).unwrap_or_default();
        state.end_links(actor, reason);
        if !requests.is_empty() {
            state.actor_links.insert(actor.id.clone(), requests);
            self.ask_for_exit(route, &mut state, &actor.id);
        }
    }

    /// Returns whether the node at an address is known to have no way to answer this one.
    pub(crate) fn cannot_answer(&self, address: SocketAddr) -> bool {
        let is_one_way = |route: Arc<Peer>| route.mode() == Mode::OneWay;
        !self.has_port() && self.existing_route(address).is_some_and(is_one_way)
    }

    /// Notes that a connection has brought a link to an actor of this node, which it knows by the address `known_as`.
    pub(crate) fn add_remote_link(&self, peer: &Peer, id: &ActorId, known_as: SocketAddr) {
        lock(&peer.state).remote_links.insert(id.clone(), known_as);
    }

    /// Reports the end of a link that a connection has brought, unless that has been done.
    pub(crate) fn report_exit(
        self: &Arc<Self>,
        peer: &Arc<Peer>,
        id: &ActorId,
        reason: ExitReason,
        restarts: bool,
    ) {
        self.report_exit_in(&mut lock(&self.table), peer, id, reason, restarts);
    }

    fn report_exit_in(
        self: &Arc<Self>,
        table: &mut Table,
        peer: &Arc<Peer>,
        id: &ActorId,
        reason: ExitReason,
        restarts: bool,
    ) {
        let Some(node) = lock(&peer.state).remote_links.swap_remove(id) else {
            return;
        };
        let way_back = match peer.handshake {
            Some(_) => Arc::clone(peer),
            None => self.route(table, peer.address, Opening::OneWay),
        };
        self.push_exit(
            &way_back,
            id,
            Exit {
                node,
                reason,
                restarts,
            },
        );
        peer.changed.notify_waiters();
    }

    fn push_exit(&self, peer: &Peer, id: &ActorId, exit: Exit) {
        let (from, mut state) = (Pid::new(id.clone(), self.me.address), lock(&peer.state));
        if state.mode != Mode::Closed {
            self.push_own(peer, &mut state, &from, &LINKS.into(), &exit);
        }
    }

    /// Ends the links between two actors, in both directions, since a message on this connection was dropped.
    fn report_gap(&self, table: &Table, peer: &Arc<Peer>, envelope: &Envelope) {
        let Envelope { from, to, .. } = envelope;
        let is_response = envelope.response().is_some();
        let is_news = {
            let mut state = lock(&peer.state);
            state.end_links(to, &ExitReason::ConnectionLost);
            state.gaps.insert(from.id.clone()) || is_response
        };
        if !is_news {
            return;
        }
        let exit = |node| Exit {
            node,
            reason: ExitReason::ConnectionLost,
            restarts: false,
        };
        let is_one_way = peer.mode() == Mode::OneWay;
        let mut known_as = (!is_one_way).then_some(self.me.address);
        for claim in table.claims(to.address) {
            let Some(node) = lock(&claim.state).remote_links.get(&from.id).copied() else {
                continue;
            };
            known_as = Some(node);
            // The route may not lead to the linker. A response's connection does, unless that is still in doubt.
            let is_certain = is_response && lock(&peer.state).confirming.is_none();
            if claim.is_two_way() && !Arc::ptr_eq(claim, peer) && !is_certain {
                self.push_exit(claim, &from.id, exit(node));
            }
        }
        // Only on this connection does the exit stand before the messages behind the gap.
        if let Some(node) = known_as {
            self.push_exit(peer, &from.id, exit(node));
        }
    }

    /// Ends all links from a node to actors of this one, since the route to it has lost messages.
    pub(super) fn report_gaps(self: &Arc<Self>, table: &mut Table, address: SocketAddr) {
        let claims: Vec<_> = table.claims(address).cloned().collect();
        for claim in claims {
            let linked: Vec<_> = lock(&claim.state).remote_links.keys().cloned().collect();
            for id in linked {
                self.report_exit_in(table, &claim, &id, ExitReason::ConnectionLost, false);
            }
        }
    }
}
