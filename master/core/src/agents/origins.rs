//! The addresses from which agents came and the memory that they take, to limit the share of each client.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::agent_name::address_in_id;
use model::ids::AgentId;

use crate::bounded::Bounded;
use crate::frameworks::{Client, Share};
use crate::limits::{FREE_REPORT_BYTES, MAX_REPORTING_CLIENTS};

/// A part of what the master holds for an agent, besides what its frameworks count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Held {
    /// Its attributes, resources and version.
    Description,
    /// Its revocable resources.
    Revocable,
    /// Its operations.
    Operations,
    /// Its report while that waits for the registry, or its tasks while it is unreachable.
    Tasks,
}

/// The client of each agent that is being admitted, is registered, or may return. It is `None` for
/// those of earlier masters, until they return.
#[derive(Debug)]
pub(crate) struct Origins {
    agents: BTreeMap<AgentId, Client>,
    counts: BTreeMap<Client, usize>,
    /// The agents whose IDs contain a certified address.
    by_address: BTreeMap<IpAddr, BTreeSet<AgentId>>,
    /// The memory of each part beyond [`FREE_REPORT_BYTES`]. Most agents have no entry.
    held: BTreeMap<AgentId, BTreeMap<Held, usize>>,
    held_bytes: usize,
    /// All that the reports of each client have ever added. Frameworks outlive the agents that reported them.
    reported: Bounded<Client, Share>,
}

impl Default for Origins {
    fn default() -> Self {
        Self {
            agents: BTreeMap::new(),
            counts: BTreeMap::new(),
            by_address: BTreeMap::new(),
            held: BTreeMap::new(),
            held_bytes: 0,
            reported: Bounded::new(MAX_REPORTING_CLIENTS),
        }
    }
}

impl Origins {
    pub(crate) fn total(&self) -> usize {
        self.agents.len()
    }

    pub(crate) fn of(&self, client: Client) -> usize {
        self.counts.get(&client).copied().unwrap_or_default()
    }

    pub(crate) fn contains(&self, id: &AgentId) -> bool {
        self.agents.contains_key(id)
    }

    /// Returns the agents whose IDs contain this address.
    pub(crate) fn with_address(&self, address: IpAddr) -> impl Iterator<Item = &AgentId> {
        self.by_address.get(&address).into_iter().flatten()
    }

    /// Returns whether an agent is from an earlier master, and has not returned.
    pub(crate) fn is_inherited(&self, id: &AgentId) -> bool {
        self.agents.get(id) == Some(&None)
    }

    pub(crate) fn client(&self, id: &AgentId) -> Client {
        self.agents.get(id).copied().flatten()
    }

    pub(crate) const fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    /// Returns the counted memory of a part.
    pub(crate) fn held(&self, id: &AgentId, part: Held) -> usize {
        let parts = self.held.get(id);
        parts.and_then(|it| it.get(&part)).copied().unwrap_or(0)
    }

    /// Returns by how much the counted memory would grow if a part had this size.
    pub(crate) fn growth(&self, id: &AgentId, part: Held, bytes: usize) -> usize {
        bytes.saturating_sub(FREE_REPORT_BYTES + self.held(id, part))
    }

    /// Records the size of a part, if the agent is known.
    pub(crate) fn hold(&mut self, id: &AgentId, part: Held, bytes: usize) {
        let (before, after) = (self.held(id, part), bytes.saturating_sub(FREE_REPORT_BYTES));
        if before != after && self.contains(id) {
            self.held.entry(id.clone()).or_default().insert(part, after);
            self.held_bytes = self.held_bytes - before + after;
        }
    }

    pub(crate) fn reported_by(&self, client: Client) -> Share {
        self.reported.get(&client).copied().unwrap_or_default()
    }

    pub(crate) fn add_reported(&mut self, client: Client, added: Share) {
        let mut share = self.reported_by(client);
        share.frameworks += added.frameworks;
        share.bytes += added.bytes;
        self.reported.insert(client, share);
    }

    pub(crate) fn add(&mut self, id: &AgentId, client: Client) {
        self.remove(id);
        self.agents.insert(id.clone(), client);
        *self.counts.entry(client).or_default() += 1;
        if let Some(address) = address_in_id(id.as_str()) {
            self.by_address
                .entry(address)
                .or_default()
                .insert(id.clone());
        }
    }

    pub(crate) fn remove(&mut self, id: &AgentId) {
        let Some(client) = self.agents.remove(id) else {
            return;
        };
        if let Some(address) = address_in_id(id.as_str())
            && (self.by_address.get_mut(&address)).is_some_and(|it| it.remove(id) && it.is_empty())
        {
            self.by_address.remove(&address);
        }
        let held = self.held.remove(id).unwrap_or_default();
        self.held_bytes -= held.values().sum::<usize>();
        match self.counts.get_mut(&client) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(self.counts.remove(&client)),
        }
    }
}
