//! Links to actors of other nodes, by two messages that the nodes handle themselves.
//!
//! The linking node sends [`Link`] to the actor, once for each connection. The actor's node responds with [`Exit`]
//! when the actor ends, behind the actor's last messages.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use runtime_core::libprocess::Incoming;
use runtime_core::{ActorId, Message, Pid};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use super::ExitReason;
use crate::inspect::drops::Reason;
use crate::mailbox::Mailbox;
use crate::node::Node;

/// The name in which a node links.
pub(crate) const LINKS: &str = "__links__";

/// Asks for an [`Exit`] when the receiver ends.
#[derive(Serialize, Deserialize)]
pub(crate) struct Link {
    /// The address by which the sender knows the receiver's node.
    pub(crate) node: SocketAddr,
}

/// Reports that the sender has ended, or does not exist.
#[derive(Serialize, Deserialize)]
struct Exit {
    /// The address from the [`Link`].
    node: SocketAddr,
    reason: ExitReason,
}

runtime_core::message!(Link = "runtime.Link", Exit = "runtime.Exit");

/// Returns whether nodes handle the messages of this name themselves.
pub(crate) fn is_link_message(name: &str) -> bool {
    name == Link::NAME || name == Exit::NAME
}

/// The links that one accepted connection has brought. They end with it.
#[derive(Default)]
pub(crate) struct RemoteLinks {
    linked: HashMap<ActorId, Weak<Mailbox>>,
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
