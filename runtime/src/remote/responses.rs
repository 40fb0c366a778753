//! Choosing the connection of a response.
//!
//! A response must reach its asker, even if the asker's address leads elsewhere. So it returns on its request's connection.
//! It must also keep its place among the responder's other messages, which take the route. So it takes the route
//! instead whenever that may lead to the same node:
//!
//! | the route | the response |
//! | --- | --- |
//! | waits for the confirmation of the request's connection | waits in the route's queue, and returns to that connection if it isn't confirmed |
//! | is a second connection to the same node, since both have dialled at once | takes the route |

use std::sync::Arc;

use runtime_core::libprocess::Handshake;

use super::control::Signal;
use super::identity::digest;
use super::state::Peer;
use super::table::Table;
use crate::machine::sync::lock;

/// The connection that takes a message.
pub(super) struct Way {
    pub(super) peer: Arc<Peer>,
    /// Whether the message is a response that waits there only for a confirmation.
    pub(super) is_provisional: bool,
}

impl Way {
    pub(super) fn by(peer: Arc<Peer>) -> Self {
        Self {
            peer,
            is_provisional: false,
        }
    }

    /// Returns the way of the response to a request that has come on `origin`.
    pub(super) fn back(table: &Table, origin: Arc<Peer>) -> Self {
        let route = table.routes.get(&origin.address);
        let Some(route) = route.filter(|route| !origin.is_dialled && !Arc::ptr_eq(route, &origin))
        else {
            return Self::by(origin);
        };
        let state = lock(&route.state);
        let is_provisional =
            (state.confirming.as_ref()).is_some_and(|claim| Arc::ptr_eq(claim, &origin));
        let is_token = |known| {
            origin
                .handshake
                .is_some_and(|claimed| digest(claimed.token) == known)
        };
        let takes_route = is_provisional || state.token_digest.is_some_and(is_token);
        Self {
            peer: if takes_route {
                Arc::clone(route)
            } else {
                origin
            },
            is_provisional,
        }
    }
}

impl Signal {
    /// Returns the signal by which a node says that connections with this handshake are its own.
    pub(super) fn token_of(handshake: Handshake) -> Self {
        Self::Token(digest(handshake.token).to_le_bytes())
    }
}

impl Peer {
    /// Gives the responses that have waited in this route back to the connection that is not confirmed. Later ones don't
    /// wait for it again, or a client behind a firewall would get each only after the time for connecting.
    pub(super) fn fail_confirmation(&self, _locked: &mut Table) {
        let mut route = lock(&self.state);
        if let Some(claim) = route.confirming.take().filter(|claim| claim.is_two_way()) {
            claim.change(|claim| {
                claim.is_unconfirmed = true;
                route.queue.move_provisional(&mut claim.queue);
            });
        }
    }
}
