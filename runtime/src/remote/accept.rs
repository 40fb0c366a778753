//! Accepted connections that serve both ways, and the order between them and earlier ones of the same node.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::BytesMut;
use runtime_core::libprocess::{Handshake, Incoming, MessageReader, SWITCHED};
use runtime_core::pid::Alias;
use runtime_core::{Message as _, Pid};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};

use super::Peers;
use super::control::{Confirm, Signal};
use super::identity::{address_of, alias_key, digest, is_proved};
use super::reader::{MessageCheck, Reader};
use super::state::{End, Mode, Peer, State};
use super::table::Table;
use crate::machine::sync::lock;

/// An accepted connection that the node knows. Dropping it ends the connection's links, since the server drops the
/// task of one that it evicts.
pub(crate) struct Accepted {
    peers: Arc<Peers>,
    pub(crate) peer: Arc<Peer>,
    /// The earlier connections of the same node, which must end before this one delivers messages.
    superseded: Vec<Arc<Peer>>,
    /// The route to that node, with its mode when this connection arrived.
    route: Option<(Arc<Peer>, Mode)>,
    /// The messages that are being written.
    batch: Vec<u8>,
    end: io::Result<End>,
}

impl Drop for Accepted {
    fn drop(&mut self) {
        self.peers.finish(&self.peer, &self.batch, &self.end);
    }
}

impl Peers {
    /// Returns whether this node accepts the handshake of a message.
    pub(crate) fn accepts(&self, handshake: &Handshake, message: &Incoming) -> bool {
        let is_fitting = |from: &Pid| match handshake.key {
            Some(key) => {
                from.address.port() == 0
                    && !self.requires_ports.load(Ordering::Relaxed)
                    && is_proved(key, handshake.proof.as_ref())
            }
            None => from.address.port() != 0,
        };
        !self.is_one_way.load(Ordering::Relaxed) && message.from.pid().is_some_and(is_fitting)
    }

    /// Returns a separate address for a client without a port that has dialled neither this node's address nor the
    /// socket's `local` one. It may come through a forwarded port, but a third node may also have replayed its handshake.
    pub(super) fn alias(&self, handshake: &Handshake, local: Option<SocketAddr>) -> Option<Alias> {
        let (key, dialled) = (handshake.key?, handshake.proof?.dialled);
        let canonical = |it: SocketAddr| (it.ip().to_canonical(), it.port());
        let mut own = local.into_iter().chain([self.me.address]).map(canonical);
        (!own.any(|it| it == canonical(dialled))).then(|| Alias {
            own: address_of(key),
            known_as: address_of(alias_key(key, dialled)),
        })
    }

    /// Adds a connection with the node that is known by `address`.
    pub(crate) fn accept(
        self: &Arc<Self>,
        address: SocketAddr,
        handshake: Option<Handshake>,
    ) -> Accepted {
        let mut table = lock(&self.table);
        let peer = Peer::new(address, table.next_number(), false, handshake);
        table.add_accepted(&peer);
        let (mut superseded, mut route) = (Vec::new(), None);
        if table.is_closed {
            peer.abort(End::NodeClosed);
        } else if let Some(handshake) = handshake {
            let serials = same_node(&table, address, handshake.token).map(|(_, serial)| serial);
            let latest = serials.max().unwrap_or(handshake.serial);
            superseded = supersede(&table, address, handshake.token, latest);
            route = (table.routes.get(&address)).map(|it| (Arc::clone(it), it.mode()));
        }
        Accepted {
            peers: Arc::clone(self),
            peer,
            superseded,
            route,
            batch: Vec::new(),
            end: Ok(End::Evicted),
        }
    }

    /// Handles a [`Confirm`]. Returns whether the connection that it describes is this node's route to the sender.
    pub(crate) async fn confirm(&self, from: &Pid, message: &Incoming) -> bool {
        let Ok(confirm) = Confirm::decode(message.codec, &message.body) else {
            return false;
        };
        let is_it = |own: Handshake| {
            digest(own.token).to_le_bytes() == confirm.digest && own.serial == confirm.serial
        };
        let route = self.existing_route(from.address);
        let Some(route) = route.filter(|it| it.is_dialled && it.handshake.is_some_and(is_it))
        else {
            return false;
        };
        route.wait(|it| it.mode != Mode::Proposed).await;
        let (token, serial) = confirm.instead_of;
        let token = u128::from_le_bytes(token);
        let superseded = supersede(&lock(&self.table), from.address, token, serial);
        for earlier in superseded {
            earlier.wait(|_| false).await;
        }
        route.is_two_way()
    }

    /// Waits until the node at the other end of `peer` has all messages that were sent to it on another connection.
    pub(crate) async fn drain_route(&self, peer: &Arc<Peer>) {
        // Without a handshake, the way back is the route itself.
        let mut next = (peer.handshake).and_then(|_| self.existing_route(peer.address));
        while let Some(route) = next.filter(|it| !Arc::ptr_eq(it, peer)) {
            route.wait(|it| it.mode != Mode::Proposed).await;
            self.round_trip(&route).await;
            next = route.successor();
        }
    }
}

/// Returns the accepted connections that claim an address with a token, and their serial numbers.
fn same_node(
    table: &Table,
    address: SocketAddr,
    token: u128,
) -> impl Iterator<Item = (&Arc<Peer>, u64)> {
    table.claims(address).filter_map(move |peer| {
        let handshake = peer.handshake.filter(|it| it.token == token)?;
        Some((peer, handshake.serial))
    })
}

/// Aborts the connections that a node has made before the one with a serial number, and returns them. That node has
/// given them up, and their messages would arrive out of order.
fn supersede(table: &Table, address: SocketAddr, token: u128, serial: u64) -> Vec<Arc<Peer>> {
    let earlier = same_node(table, address, token).filter(|(_, it)| *it < serial);
    let earlier = earlier.map(|(peer, _)| Arc::clone(peer));
    earlier.inspect(|it| it.abort(End::Superseded)).collect()
}

impl Accepted {
    /// Accepts the handshake of the `first` message, and serves the connection from `remote` until it ends.
    pub(crate) async fn serve(
        mut self,
        first: Incoming,
        socket: impl AsyncRead + AsyncWrite,
        (buffer, parser): (&mut BytesMut, &mut MessageReader),
        (remote, alias): (SocketAddr, Option<Alias>),
        check: MessageCheck<'_>,
    ) {
        let (peers, peer) = (&self.peers, &self.peer);
        if let Some(end) = lock(&peer.state).aborted {
            self.end = Ok(end);
            return;
        }
        let (input, mut output) = tokio::io::split(socket);
        let mut response = SWITCHED.to_vec();
        // In the same write, so that the peer knows both connections as this node's before it responds to a request.
        if let Some((route, _)) = &self.route
            && let Some(own) = route.handshake.filter(|_| route.is_dialled)
        {
            peers.encode(&peers.me, &peers.me, &Signal::token_of(own), &mut response);
        }
        // A new socket has room. If the peer has gone, its messages may still be unread.
        if output.write_all(&response).await.is_ok() {
            let _ = output.flush().await;
        }
        let (superseded, route) = (std::mem::take(&mut self.superseded), self.route.take());
        let read = async {
            peer.hold_back(catch_up(peers, superseded, route)).await;
            let reader = Reader::new(peers, peer, remote, check).with_alias(alias);
            reader.run(Some(first), input, buffer, parser).await
        };
        self.end = peers.drive(peer, read, output, &mut self.batch).await;
    }
}

/// Waits until all that a node has sent before its new connection is delivered, or known to be lost. So its messages
/// keep their order, and a link ends before a message from behind a gap or a reboot arrives.
async fn catch_up(peers: &Peers, superseded: Vec<Arc<Peer>>, route: Option<(Arc<Peer>, Mode)>) {
    for earlier in superseded {
        earlier.wait(|_| false).await;
    }
    match route {
        Some((route, Mode::TwoWay | Mode::Paused)) => peers.round_trip(&route).await,
        // Both nodes may have dialled at once. Neither would answer a ping while it waits here.
        Some((route, Mode::Proposed)) => {
            let is_settled = |state: &State| match state.mode {
                // Without a message, the handshake is never written.
                Mode::Proposed => state.queue.bytes() == 0 && state.unanswered.is_none(),
                Mode::TwoWay => state.is_greeted,
                _ => true,
            };
            route.wait(is_settled).await;
        }
        _ => {}
    }
}
