//! The index of a node's connections.

use std::collections::{BTreeMap, HashMap};
use std::mem::take;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use runtime_core::libprocess::{Envelope, RequestNumber};

use super::state::Peer;

/// Number of open requests in each of the two generations of [`Table::requests`]. When the later one is full, the
/// earlier one is forgotten, and its responses go to their askers' addresses.
const MAX_OPEN_REQUESTS: usize = 100_000;

/// The connections of a node. Locked before the state of any of them.
#[derive(Default)]
pub(super) struct Table {
    /// The connection on which the messages for an address leave. It was dialled, or has proved the address.
    pub(super) routes: HashMap<SocketAddr, Arc<Peer>>,
    /// Accepted connections that serve both ways or have brought links, by the address that they claim and their
    /// number.
    accepted: BTreeMap<(SocketAddr, u64), Arc<Peer>>,
    /// The connections of the requests that have no response yet: the later ones, and the earlier ones.
    requests: [HashMap<(RequestNumber, SocketAddr), Weak<Peer>>; 2],
    last_number: u64,
    /// Whether the node is closed, so that no connection may start.
    pub(super) is_closed: bool,
}

impl Table {
    pub(super) fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub(super) fn add_accepted(&mut self, peer: &Arc<Peer>) {
        let key = (peer.address, peer.number);
        self.accepted.insert(key, Arc::clone(peer));
    }

    /// Returns the accepted connections that claim an address, the oldest first.
    pub(super) fn claims(
        &self,
        address: SocketAddr,
    ) -> impl DoubleEndedIterator<Item = &Arc<Peer>> {
        let claims = self.accepted.range((address, 0)..=(address, u64::MAX));
        claims.map(|(_, peer)| peer)
    }

    pub(super) fn is_route(&self, peer: &Arc<Peer>) -> bool {
        let route = self.routes.get(&peer.address);
        route.is_some_and(|it| Arc::ptr_eq(it, peer))
    }

    /// Removes a connection. Returns whether it was a route.
    pub(super) fn remove(&mut self, peer: &Arc<Peer>) -> bool {
        self.accepted.remove(&(peer.address, peer.number));
        self.is_route(peer) && self.routes.remove(&peer.address).is_some()
    }

    /// Returns each connection once, in no order.
    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<Peer>> {
        let dialled = self.routes.values().filter(|it| it.is_dialled);
        dialled.chain(self.accepted.values())
    }

    /// Notes the connection of a request. The first one stays, since the request may have been passed on.
    pub(super) fn add_request(
        &mut self,
        number: RequestNumber,
        asker: SocketAddr,
        peer: &Arc<Peer>,
    ) {
        let [later, earlier] = &mut self.requests;
        if later.len() >= MAX_OPEN_REQUESTS {
            *earlier = take(later);
        }
        if !earlier.contains_key(&(number, asker)) {
            later.entry((number, asker)).or_insert(Arc::downgrade(peer));
        }
    }

    pub(super) fn has_request(&self, number: RequestNumber, asker: SocketAddr) -> bool {
        (self.requests.iter()).any(|requests| requests.contains_key(&(number, asker)))
    }

    /// Forgets the request that a message responds to. Returns its connection.
    pub(super) fn remove_request(&mut self, response: &Envelope) -> Option<Weak<Peer>> {
        let key = (response.response()?, response.to.address);
        self.requests
            .iter_mut()
            .find_map(|requests| requests.remove(&key))
    }
}
