//! Links: actors that want to hear when another actor, or the connection to its node, ends.

use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use indexmap::IndexMap;
use runtime_wire::{ActorId, Pid};

use crate::mailbox::{Event, Mailbox};

/// The linked actors of one actor or one connection, in the order in which they linked.
#[derive(Default)]
pub(crate) struct Links {
    /// Linkers by their own id and the id of the actor that they are linked to.
    linkers: IndexMap<(ActorId, ActorId), Weak<Mailbox>>,
    /// Number of links at which those of ended actors are removed.
    prune_at: usize,
}

impl Links {
    /// Adds a link from `linker` to `linked`. Linking twice is linking once.
    pub(crate) fn add(&mut self, linker: &Arc<Mailbox>, linked: &ActorId) {
        if self.linkers.len() >= self.prune_at {
            self.prune();
            self.prune_at = 2 * self.linkers.len() + 8;
        }
        let pair = (linker.pid.id.clone(), linked.clone());
        self.linkers.insert(pair, Arc::downgrade(linker));
    }

    /// Returns whether no living actor is linked.
    pub(crate) fn is_empty(&mut self) -> bool {
        self.prune();
        self.linkers.is_empty()
    }

    /// Tells every living linker that the actor at `address` that it linked to has exited.
    pub(crate) fn tell_exited(self, address: SocketAddr) {
        for ((_, id), linker) in self.linkers {
            if let Some(linker) = linker.upgrade() {
                linker.push("exited", Event::Exited(Pid { id, address }));
            }
        }
    }

    /// Returns `linker -> linked` for every living linker.
    pub(crate) fn describe(&self, address: SocketAddr) -> Vec<String> {
        self.linkers
            .iter()
            .filter(|(_, linker)| linker.strong_count() > 0)
            .map(|((linker, linked), _)| format!("{linker} -> {linked}@{address}"))
            .collect()
    }

    fn prune(&mut self) {
        self.linkers.retain(|_, linker| linker.strong_count() > 0);
    }
}
