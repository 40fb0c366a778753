//! Links, which tell an actor when another actor, or the connection to its node, ends.

use std::any::Any;
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use indexmap::IndexMap;
use runtime_core::{ActorId, Pid};
use serde::{Deserialize, Serialize};

use crate::actors::mailbox::{Event, Mailbox};
use crate::actors::request::is_request;

/// Maximum length of a panic's message in an [`ExitReason`].
const MAX_PANIC_BYTES: usize = 1000;

/// The reason why an actor, or a link to it, has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ExitReason {
    /// It has stopped itself, or was terminated.
    Stopped,
    /// It has panicked with this message.
    Panicked(String),
    /// Its node has no actor of that name. It may have ended earlier.
    Unknown,
    /// The connection to its node has failed, or a message to or from it was dropped on the way. It may still run.
    ConnectionLost,
}

impl ExitReason {
    pub(crate) fn of_panic(panic: &dyn Any) -> Self {
        let formatted = panic.downcast_ref::<String>().map(String::as_str);
        let text = formatted.or_else(|| panic.downcast_ref().copied());
        let mut text = text.unwrap_or("no message").to_owned();
        text.truncate(text.floor_char_boundary(MAX_PANIC_BYTES));
        Self::Panicked(text)
    }
}

/// Writes the rest of a sentence that begins with the actor.
impl fmt::Display for ExitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stopped => f.write_str("has stopped"),
            Self::Panicked(message) => write!(f, "has panicked: {message}"),
            Self::Unknown => f.write_str("does not exist"),
            Self::ConnectionLost => f.write_str("can't be reached"),
        }
    }
}

/// The failures that end a link to an actor of another node.
#[derive(Clone, Copy)]
pub(crate) enum LinkScope {
    /// The link ends when the connection breaks, as in libprocess.
    Node,
    /// The link also ends when the actor ends, or a message to it is dropped.
    Actor,
}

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

    pub(crate) fn remove(&mut self, linker: &ActorId, linked: &ActorId) {
        self.linkers.swap_remove(&(linker.clone(), linked.clone()));
    }

    /// Removes and returns the links of pending requests, which outlast a restart.
    pub(crate) fn take_requests(&mut self) -> Self {
        let all = std::mem::take(&mut self.linkers).into_iter();
        let (linkers, others) = all.partition(|((linker, _), _)| is_request(linker.as_str()));
        self.linkers = others;
        Self { linkers, ..*self }
    }

    /// Returns whether no living actor is linked.
    pub(crate) fn is_empty(&mut self) -> bool {
        self.prune();
        self.linkers.is_empty()
    }

    /// Tells every living linker that the actor at `address` that it linked to has exited.
    pub(crate) fn tell_exited(self, address: SocketAddr, reason: &ExitReason) {
        for ((_, id), linker) in self.linkers {
            if let Some(linker) = linker.upgrade() {
                linker.push("exited", Event::Exited(Pid { id, address }, reason.clone()));
            }
        }
    }

    /// Returns the ids of the linkers.
    pub(crate) fn linkers(&self) -> impl Iterator<Item = ActorId> {
        self.linkers.keys().map(|(linker, _)| linker.clone())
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
