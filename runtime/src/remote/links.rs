//! Links to actors of other nodes, by two messages that the nodes handle themselves.
//!
//! The linking node sends [`Link`] to the actor, once for each connection. The actor's node responds with [`Exit`]
//! when the actor ends, behind the actor's last messages.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use runtime_core::libprocess::{Envelope, Incoming};
use runtime_core::{ActorId, Message, Pid};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use super::Peer;
use crate::actors::links::ExitReason;
use crate::actors::mailbox::Mailbox;
use crate::actors::node::Node;
use crate::actors::records::Reason;
use crate::actors::refusal::Refused;

/// The actor ID that a node uses as the sender and receiver of its own messages.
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
    /// Whether a supervisor keeps the sender's mailbox, so that requests go on waiting. Absent up to release 1.12.
    #[serde(default)]
    pub(crate) restarts: bool,
}

runtime_core::message!(Link = "runtime.Link", Exit = "runtime.Exit");

/// The links that one connection has brought. They end with it.
#[derive(Default)]
pub(crate) struct RemoteLinks {
    linked: HashMap<ActorId, Weak<Mailbox>>,
    /// A task for each linked actor, which returns its name after reporting its end.
    reports: JoinSet<(ActorId, Weak<Mailbox>)>,
}

impl RemoteLinks {
    /// Handles a [`Link`], an [`Exit`] or a [`Refused`] that came on the connection `peer`.
    pub(crate) fn handle(&mut self, node: &Node, peer: &Arc<Peer>, from: &Pid, message: &Incoming) {
        let (codec, body, to) = (message.codec, &message.body, &message.to);
        let handled = match message.name.as_str() {
            Link::NAME => Link::decode(codec, body).map(|it| self.add(node, peer, to, it.node)),
            Exit::NAME => Exit::decode(codec, body).map(|it| {
                // A node without a port may have an alias, which it doesn't know.
                let address = if it.node.port() == 0 {
                    peer.address
                } else {
                    it.node
                };
                if node.peers().admission.senders.checks_senders()
                    && address.ip() != peer.address.ip()
                {
                    // The certificate was checked for another machine.
                    return node.dropped(to.as_str(), Exit::NAME, from, Reason::BadSender);
                }
                let actor = Pid::new(from.id.clone(), address);
                node.peers().end_links(&actor, &it.reason, it.restarts);
            }),
            Refused::NAME => Refused::decode(codec, body).map(|refused| {
                node.take_refusal(Envelope::read(from.clone(), node.pid(to.clone())), refused);
            }),
            _ => Ok(()),
        };
        if let Err(error) = handled {
            let reason = Reason::Undecodable(error.to_string());
            node.dropped(to.as_str(), &message.name, from, reason);
        }
    }

    fn add(&mut self, node: &Node, peer: &Arc<Peer>, id: &ActorId, known_as: SocketAddr) {
        while let Some(Ok((id, ended))) = self.reports.try_join_next() {
            if self.linked.get(&id).is_some_and(|it| it.ptr_eq(&ended)) {
                self.linked.remove(&id);
            }
        }
        let peers = node.shared_peers();
        peers.add_remote_link(peer, id, known_as);
        let Some(mailbox) = node.find(id.as_str()) else {
            // The report of an actor that has just ended is on its way, with the better reason.
            if !self.linked.contains_key(id) {
                peers.report_exit(peer, id, ExitReason::Unknown, false);
            }
            return;
        };
        let (id, weak) = (id.clone(), Arc::downgrade(&mailbox));
        let before = self.linked.insert(id.clone(), weak.clone());
        if before.is_none_or(|it| !it.ptr_eq(&weak)) {
            let (peers, peer) = (Arc::clone(peers), Arc::clone(peer));
            self.reports.spawn_local(async move {
                let reason = mailbox.ended().await;
                peers.drain_route(&peer).await;
                peers.report_exit(&peer, &id, reason, mailbox.has_handed_over());
                (id, weak)
            });
        }
    }
}
