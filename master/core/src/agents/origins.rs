//! The addresses from which agents came, to limit the share of each client.

use std::collections::BTreeMap;

use model::ids::AgentId;

use crate::frameworks::Client;

/// The client of each agent that is being admitted, is registered, or may return. It is `None` for
/// those of earlier masters, until they return.
#[derive(Debug, Default)]
pub(crate) struct Origins {
    agents: BTreeMap<AgentId, Client>,
    counts: BTreeMap<Client, usize>,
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

    /// Returns whether an agent is from an earlier master, and has not returned.
    pub(crate) fn is_inherited(&self, id: &AgentId) -> bool {
        self.agents.get(id) == Some(&None)
    }

    pub(crate) fn add(&mut self, id: &AgentId, client: Client) {
        self.remove(id);
        self.agents.insert(id.clone(), client);
        *self.counts.entry(client).or_default() += 1;
    }

    pub(crate) fn remove(&mut self, id: &AgentId) {
        let Some(client) = self.agents.remove(id) else {
            return;
        };
        match self.counts.get_mut(&client) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(self.counts.remove(&client)),
        }
    }
}
