//! Logins of frameworks and agents that use libprocess.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use runtime_core::Pid;

use crate::limits::{MAX_LOGINS, MAX_LOGINS_PER_ADDRESS};

/// An unfinished login.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    /// The actor that logs in for the client.
    pub actor: Pid,
    /// The agent or the framework's driver.
    pub client: Pid,
    /// The text that the client signs with its secret.
    pub challenge: String,
    /// The address of the connection. The one in `actor` is only claimed.
    pub(crate) peer: IpAddr,
    /// Time on the monotonic clock at which the login is dropped.
    pub(crate) deadline: Duration,
}

/// The kind of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientKind {
    Framework,
    Agent,
}

/// A client that has logged in.
#[derive(Debug)]
struct Client {
    principal: String,
    /// The address from which it did. Others that know its pid could send messages in its name.
    peer: Option<IpAddr>,
    /// The kind that it had in its first message, and keeps.
    kind: Option<ClientKind>,
}

/// Unfinished logins, and the clients that have logged in.
#[derive(Debug, Default)]
pub(crate) struct Logins {
    /// Oldest first.
    unfinished: VecDeque<Login>,
    clients: BTreeMap<Pid, Client>,
}

impl Logins {
    /// Starts a login. Drops an old one if there are too many, of the same address if possible: a
    /// flood from there must not keep others out. Returns whether it dropped one.
    pub(crate) fn start(&mut self, login: Login) -> bool {
        self.take(&login.actor);
        let before = self.unfinished.len();
        let is_near = |other: &Login| other.peer == login.peer;
        if self.unfinished.iter().filter(|it| is_near(it)).count() >= MAX_LOGINS_PER_ADDRESS {
            let oldest = self.unfinished.iter().position(is_near);
            oldest.map(|index| self.unfinished.remove(index));
        } else if self.unfinished.len() >= MAX_LOGINS {
            self.unfinished.pop_front();
        }
        self.unfinished.push_back(login);
        self.unfinished.len() == before
    }

    /// Drops the logins whose time is over.
    pub(crate) fn expire(&mut self, now: Duration) {
        self.unfinished.retain(|login| login.deadline > now);
    }

    pub(crate) fn get(&self, actor: &Pid) -> Option<&Login> {
        self.unfinished.iter().find(|it| it.actor == *actor)
    }

    pub(crate) fn take(&mut self, actor: &Pid) -> Option<Login> {
        let index = self.unfinished.iter().position(|it| it.actor == *actor);
        self.unfinished.remove(index?)
    }

    pub(crate) fn add_client(&mut self, pid: Pid, principal: String, peer: Option<IpAddr>) {
        let client = Client {
            principal,
            peer,
            kind: None,
        };
        self.clients.insert(pid, client);
    }

    pub(crate) fn remove_client(&mut self, pid: &Pid) {
        self.clients.remove(pid);
    }

    /// Returns whether a client has logged in from `peer`, and has never acted as another kind.
    /// Returns `None` if it has not logged in.
    pub(crate) fn confirms(
        &mut self,
        pid: &Pid,
        peer: Option<IpAddr>,
        kind: ClientKind,
    ) -> Option<bool> {
        let client = self.clients.get_mut(pid)?;
        Some(client.peer == peer && *client.kind.get_or_insert(kind) == kind)
    }

    /// Returns the principal of a client that has logged in.
    pub(crate) fn principal(&self, pid: &Pid) -> Option<&str> {
        Some(&self.clients.get(pid)?.principal)
    }
}
