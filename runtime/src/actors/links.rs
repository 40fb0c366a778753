//! Links, which tell an actor when another actor, or the connection to its node, ends.

use std::any::Any;
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use indexmap::IndexMap;
use runtime_core::{ActorId, Pid};
use serde::{Deserialize, Serialize};

use crate::actors::event::Event;
use crate::actors::mailbox::Mailbox;
use crate::actors::open_requests::OpenRequest;
use crate::actors::request::AskError;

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

/// The end of a link that is told of the exit.
#[derive(Clone, Copy)]
pub(crate) enum Linker<'a> {
    Actor(&'a Arc<Mailbox>),
    /// A request, whose link outlasts a restart of its receiver.
    Request(&'a Arc<OpenRequest>),
}

impl Linker<'_> {
    pub(super) fn tell_exited(self, linked: Pid, reason: ExitReason) {
        match self {
            Self::Actor(mailbox) => _ = mailbox.push("exited", Event::Exited(linked, reason)),
            Self::Request(request) => request.fail_by_exit(reason),
        }
    }
}

/// The linkers of one actor or one connection, in the order in which they linked.
#[derive(Default)]
pub(crate) struct Links {
    /// Actors by their own id and the id of the actor that they are linked to.
    actors: IndexMap<(ActorId, ActorId), Weak<Mailbox>>,
    requests: Vec<Weak<OpenRequest>>,
    /// Number of links at which those of ended linkers are removed.
    prune_at: usize,
}

impl Links {
    /// Adds a link from `linker` to `linked`. Linking twice is linking once.
    pub(crate) fn add(&mut self, linker: Linker<'_>, linked: &ActorId) {
        if self.len() >= self.prune_at {
            self.prune();
            self.prune_at = 2 * self.len() + 8;
        }
        match linker {
            Linker::Actor(mailbox) => {
                let pair = (mailbox.pid.id.clone(), linked.clone());
                self.actors.insert(pair, Arc::downgrade(mailbox));
            }
            Linker::Request(request) => self.requests.push(Arc::downgrade(request)),
        }
    }

    pub(crate) fn remove(&mut self, linker: &ActorId, linked: &ActorId) {
        self.actors.swap_remove(&(linker.clone(), linked.clone()));
    }

    /// Removes and returns the links of requests.
    pub(crate) fn take_requests(&mut self) -> Self {
        Self {
            requests: std::mem::take(&mut self.requests),
            ..Self::default()
        }
    }

    /// Returns whether no living linker is left.
    pub(crate) fn is_empty(&mut self) -> bool {
        self.prune();
        self.len() == 0
    }

    /// Tells every living linker that the actor at `address` that it linked to has exited.
    pub(crate) fn tell_exited(self, address: SocketAddr, reason: &ExitReason) {
        for request in self.open_requests() {
            request.fail_by_exit(reason.clone());
        }
        for ((_, id), linker) in self.actors {
            if let Some(mailbox) = linker.upgrade() {
                Linker::Actor(&mailbox).tell_exited(Pid { id, address }, reason.clone());
            }
        }
    }

    pub(crate) fn fail_requests(&self, error: &AskError) {
        self.open_requests()
            .for_each(|request| request.fail(error.clone()));
    }

    /// Returns `linker -> linked` for every living linker.
    pub(crate) fn describe(&self, address: SocketAddr) -> Vec<String> {
        let actors = self
            .actors
            .iter()
            .filter(|(_, linker)| linker.strong_count() > 0);
        let actors = actors.map(|((linker, linked), _)| format!("{linker} -> {linked}@{address}"));
        let requests = self.open_requests();
        let requests = requests.map(|request| format!("{} -> {}", request.asker, request.receiver));
        actors.chain(requests).collect()
    }

    fn open_requests(&self) -> impl Iterator<Item = Arc<OpenRequest>> {
        self.requests.iter().filter_map(Weak::upgrade)
    }

    fn len(&self) -> usize {
        self.actors.len() + self.requests.len()
    }

    fn prune(&mut self) {
        self.actors.retain(|_, linker| linker.strong_count() > 0);
        self.requests.retain(|request| request.strong_count() > 0);
    }
}
