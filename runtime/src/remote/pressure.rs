//! Slowing the senders of a full mailbox down, without holding up the rest of their connection.
//!
//! The reader of a two-way connection reports a full mailbox, and goes on reading. So responses and exits pass. The
//! other node then has [no room](crate::Node::has_room) for that actor. The reader stops only if the mailbox overflows.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use runtime_core::{ActorId, Pid};
use tokio::task::JoinSet;

use super::Peers;
use super::control::Signal;
use super::state::Peer;
use crate::actors::mailbox::{MAILBOX_POLL_INTERVAL, Mailbox};
use crate::actors::node::Node;
use crate::actors::records::clip;
use crate::machine::sync::lock;

/// Maximum number of full actors that are remembered for a connection. Further ones seem to have room.
const MAX_FULL_ACTORS: usize = 256;

/// The full mailboxes that a reader has reported.
#[derive(Default)]
pub(super) struct FullMailboxes {
    reported: HashSet<ActorId>,
    /// A task for each, which returns the actor's name after reporting that it has room.
    watchers: JoinSet<ActorId>,
}

impl FullMailboxes {
    /// Reports a full mailbox to the peer that has just added to it. Waits while the mailbox overflows.
    pub(super) async fn report(&mut self, node: &Node, peer: &Arc<Peer>, mailbox: &Mailbox) {
        while let Some(Ok(id)) = self.watchers.try_join_next() {
            self.reported.remove(&id);
        }
        if self.reported.insert(mailbox.pid.id.clone()) {
            let (node, peer, pid) = (node.clone(), Arc::clone(peer), mailbox.pid.clone());
            let full = Signal::Full(pid.id.to_string());
            node.peers().signal(&peer, &mut lock(&peer.state), &full);
            self.watchers.spawn_local(async move {
                node.room(&pid).await;
                let room = Signal::Room(pid.id.to_string());
                node.peers().signal(&peer, &mut lock(&peer.state), &room);
                pid.id
            });
        }
        if mailbox.overflows(node.limits()) {
            node.peers().totals.held_back.increment();
            peer.hold_back(async {
                while mailbox.overflows(node.limits()) {
                    tokio::time::sleep(MAILBOX_POLL_INTERVAL).await;
                }
            })
            .await;
        }
    }
}

/// The actors that a peer has reported as full.
#[derive(Default)]
pub(super) struct FullActors(Vec<String>);

impl FullActors {
    pub(super) fn add(&mut self, id: &str) {
        if self.0.len() < MAX_FULL_ACTORS {
            self.0.push(clip(id).to_owned());
        }
    }

    pub(super) fn remove(&mut self, id: &str) {
        self.0.retain(|it| it != clip(id));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn contains(&self, id: &ActorId) -> bool {
        self.0.iter().any(|it| it == clip(id.as_str()))
    }
}

impl Peers {
    /// Returns whether the queue for an actor's node is at most half full, and its mailbox is not known to be full.
    pub(crate) fn has_room(&self, to: &Pid) -> bool {
        let Some(route) = self.existing_route(to.address) else {
            return true;
        };
        let state = lock(&route.state);
        let (own, all) = (
            state.queue.bytes(),
            self.totals.waiting.load(Ordering::Relaxed),
        );
        // After a drop, the queue's limit is halved until it accepts another message.
        let is_short =
            own <= self.limits.peer / 2 && all <= self.limits.peers / 2 && !state.queue.is_full();
        (own == 0 || is_short) && !state.full_actors.contains(&to.id)
    }

    /// Waits until an actor may [have room](Self::has_room) again.
    pub(crate) async fn wait_for_relief(&self, to: &Pid) {
        if let Some(route) = self.existing_route(to.address) {
            route.wait(|it| !it.full_actors.contains(&to.id)).await;
            if !self.has_room(to) {
                route.flushed().await;
            }
        }
    }
}
