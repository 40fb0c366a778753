//! Links to actors of other nodes, by two messages that the nodes handle themselves.
//!
//! The linking node sends [`Link`] to the actor, once for each connection. The actor's node responds with [`Exit`]
//! when the actor ends, behind the actor's last messages.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, Weak};

use runtime_core::libprocess::Incoming;
use runtime_core::{ActorId, Message, Pid};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use super::ExitReason;
use crate::mailbox::Mailbox;
use crate::node::Node;
use crate::observe::inspect::drops::Reason;
use crate::sync::lock;

/// The actor ID that a node uses as the sender of [`Link`] messages.
pub(crate) const LINKS: &str = "__links__";

/// Asks for an [`Exit`] when the receiver ends.
#[derive(Serialize, Deserialize)]
pub(crate) struct Link {
    /// The address by which the sender knows the receiver's node.
    pub(crate) node: SocketAddr,
}

/// Reports that the sender has ended or does not exist, or that one of its messages was dropped.
#[derive(Serialize, Deserialize)]
pub(crate) struct Exit {
    /// The address from the [`Link`].
    pub(crate) node: SocketAddr,
    pub(crate) reason: ExitReason,
}

runtime_core::message!(Link = "runtime.Link", Exit = "runtime.Exit");

/// Returns whether nodes handle the messages of this name themselves.
pub(crate) fn is_link_message(name: &str) -> bool {
    name == Link::NAME || name == Exit::NAME
}

/// The nodes that have linked to actors of this one, each with the address by which it knows this node. An entry
/// lasts as long as its [`RemoteLinks`].
#[derive(Default)]
pub(crate) struct LinkingNodes(Mutex<HashMap<SocketAddr, Weak<SocketAddr>>>);

impl LinkingNodes {
    fn add(&self, node: SocketAddr, known_as: SocketAddr) -> Arc<SocketAddr> {
        let (mut nodes, known_as) = (lock(&self.0), Arc::new(known_as));
        if nodes.len() == nodes.capacity() {
            nodes.retain(|_, it| it.strong_count() > 0);
        }
        nodes.insert(node, Arc::downgrade(&known_as));
        known_as
    }

    /// Returns the message that tells a node of a gap in an actor's messages, if that node has links.
    pub(crate) fn gap(&self, node: SocketAddr) -> Option<Exit> {
        Some(Exit {
            node: *lock(&self.0).get(&node)?.upgrade()?,
            reason: ExitReason::ConnectionLost,
        })
    }
}

/// The links that one accepted connection has brought. They end with it.
#[derive(Default)]
pub(crate) struct RemoteLinks {
    linked: HashMap<ActorId, Weak<Mailbox>>,
    /// Keeps the entry in [`LinkingNodes`], from the first link on.
    entry: Option<Arc<SocketAddr>>,
    /// A task for each linked actor, which returns its name after reporting its end.
    reports: JoinSet<(ActorId, Weak<Mailbox>)>,
}

impl RemoteLinks {
    /// Handles a [`Link`] or an [`Exit`].
    pub(crate) fn handle(&mut self, node: &Node, from: &Pid, message: &Incoming) {
        let (codec, body) = (message.codec, &message.body);
        let handled = match message.name == Link::NAME {
            true => Link::decode(codec, body).map(|it| self.add(node, from, &message.to, it.node)),
            false => Exit::decode(codec, body).map(|it| {
                let actor = Pid::new(from.id.clone(), it.node);
                node.peers().end_links(&actor, &it.reason);
            }),
        };
        if let Err(error) = handled {
            let reason = Reason::Undecodable(error.to_string());
            node.dropped(message.to.as_str(), &message.name, from, reason);
        }
    }

    fn add(&mut self, node: &Node, linker: &Pid, id: &ActorId, known_as: SocketAddr) {
        while let Some(Ok((id, ended))) = self.reports.try_join_next() {
            if self.linked.get(&id).is_some_and(|it| it.ptr_eq(&ended)) {
                self.linked.remove(&id);
            }
        }
        let nodes = &node.inner.peers.linking_nodes;
        (self.entry).get_or_insert_with(|| nodes.add(linker.address, known_as));
        let (here, from, to) = (node.clone(), node.pid(id.clone()), linker.clone());
        let report = move |reason| {
            let exit = Exit {
                node: known_as,
                reason,
            };
            here.inner.peers.send_own(&from, &to, &exit);
        };
        let Some(mailbox) = node.find(id.as_str()) else {
            return report(ExitReason::Unknown);
        };
        let (id, weak) = (id.clone(), Arc::downgrade(&mailbox));
        let before = self.linked.insert(id.clone(), weak.clone());
        if before.is_none_or(|it| !it.ptr_eq(&weak)) {
            self.reports.spawn_local(async move {
                report(mailbox.ended().await);
                (id, weak)
            });
        }
    }
}
