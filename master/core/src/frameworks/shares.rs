//! The share that each client has of the master's frameworks and memory.
//!
//! A client is an IP address, since frameworks choose their own names and, without credentials, their principals.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::ids::FrameworkId;

/// The address of a framework's scheduler, or `None` until it has subscribed.
pub(crate) type Client = Option<IpAddr>;

/// A number of frameworks, and their memory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Share {
    pub(crate) frameworks: usize,
    pub(crate) bytes: usize,
}

impl Share {
    pub(crate) const fn of_bytes(bytes: usize) -> Self {
        Self {
            frameworks: 0,
            bytes,
        }
    }

    fn add(&mut self, bytes: usize) {
        self.frameworks += 1;
        self.bytes += bytes;
    }

    fn remove(&mut self, bytes: usize) {
        self.frameworks = self.frameworks.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}

/// The sums over frameworks, for each client and for all.
#[derive(Debug, Default)]
pub(crate) struct Shares {
    frameworks: BTreeMap<FrameworkId, (Client, usize)>,
    clients: BTreeMap<Client, Share>,
    total: Share,
}

impl Shares {
    pub(crate) const fn total(&self) -> Share {
        self.total
    }

    pub(crate) fn of(&self, client: Client) -> Share {
        self.clients.get(&client).copied().unwrap_or_default()
    }

    /// Records a framework's client and memory, in place of its former ones.
    pub(super) fn set(&mut self, id: &FrameworkId, client: Client, bytes: usize) {
        self.clients.entry(client).or_default().add(bytes);
        self.total.add(bytes);
        if let Some(former) = self.frameworks.insert(id.clone(), (client, bytes)) {
            self.release(former);
        }
    }

    pub(super) fn remove(&mut self, id: &FrameworkId) {
        if let Some(former) = self.frameworks.remove(id) {
            self.release(former);
        }
    }

    fn release(&mut self, (client, bytes): (Client, usize)) {
        self.total.remove(bytes);
        let share = self.clients.entry(client).or_default();
        share.remove(bytes);
        if share.frameworks == 0 {
            self.clients.remove(&client);
        }
    }
}
