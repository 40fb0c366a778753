//! Marks the agents that the next allocation run must consider, for all clients or only for some.
//!
//! After a run, nobody wants the resources that are still free. A change of the agent can make a
//! difference for every client. An expired filter, or a framework that starts to take offers, can
//! only make a difference for that client, so the run need not consider the others. Quota makes
//! agents depend on each other, which `held_back` accounts for.

use std::collections::BTreeMap;

use smallvec::SmallVec;

use super::roles::ClientKey;
use super::slots::{Slot, SlotSet};

/// Maximum number of clients to consider separately for an agent. With more of them, sorting them
/// costs more than considering all clients.
const MAX_CLIENTS: usize = 16;

/// A few clients, unordered.
pub(super) type Clients = SmallVec<ClientKey, 2>;

/// The clients to consider for an agent.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Look {
    /// All clients.
    Whole,
    /// Only these clients.
    Only(Clients),
}

/// The marks that have been set since the last run.
#[derive(Debug, Clone, Default)]
pub(super) struct Marks {
    /// Agents with free resources.
    leftover: SlotSet,
    /// Agents to consider for all clients.
    agents: SlotSet,
    /// Clients for which all agents with free resources must be considered.
    clients: Clients,
    /// Agents to consider for some clients.
    retries: BTreeMap<Slot, Clients>,
    /// Position in `leftover` at which the next batch continues.
    batch_position: usize,
}

impl Marks {
    /// Sets whether an agent has free resources.
    pub(super) fn set_leftover(&mut self, agent: Slot, leftover: bool) {
        if leftover {
            self.leftover.insert(agent);
        } else {
            self.leftover.remove(agent);
        }
    }

    /// Marks an agent for all clients.
    pub(super) fn agent(&mut self, agent: Slot) {
        self.agents.insert(agent);
    }

    /// Marks all agents with free resources, for all clients.
    pub(super) fn everything(&mut self) {
        self.clients.clear();
        for agent in self.leftover.iter() {
            self.agents.insert(agent);
        }
    }

    /// Marks up to `count` agents with free resources for all clients. Each call continues where
    /// the last one ended.
    pub(super) fn next_agents(&mut self, count: usize) {
        if self.leftover.len() <= count {
            return self.everything();
        }
        if self.batch_position >= self.leftover.len() {
            self.batch_position = 0;
        }
        for agent in self.leftover.iter().skip(self.batch_position).take(count) {
            self.agents.insert(agent);
        }
        self.batch_position += count;
    }

    /// Marks all agents with free resources for a client that started to take offers.
    pub(super) fn client(&mut self, client: ClientKey) {
        if self.clients.contains(&client) {
            return;
        }
        if self.clients.len() < MAX_CLIENTS {
            self.clients.push(client);
        } else {
            self.everything();
        }
    }

    /// Marks an agent for a client whose filter on it expired.
    pub(super) fn client_on(&mut self, agent: Slot, client: ClientKey) {
        if self.agents.contains(agent) || !self.leftover.contains(agent) {
            return;
        }
        let clients = self.retries.entry(agent).or_default();
        if clients.contains(&client) {
            return;
        }
        if clients.len() < MAX_CLIENTS {
            clients.push(client);
        } else {
            self.retries.remove(&agent);
            self.agents.insert(agent);
        }
    }

    /// Removes an agent.
    pub(super) fn forget(&mut self, agent: Slot) {
        self.leftover.remove(agent);
        self.agents.remove(agent);
        self.retries.remove(&agent);
    }

    /// Returns whether the next run has nothing to consider.
    pub(super) fn is_empty(&self) -> bool {
        self.agents.is_empty()
            && self.retries.is_empty()
            && (self.clients.is_empty() || self.leftover.is_empty())
    }

    /// Returns the number of agents to consider.
    pub(super) fn len(&self) -> usize {
        if self.clients.is_empty() {
            self.agents.len() + self.retries.len()
        } else {
            let settled = self
                .agents
                .iter()
                .filter(|&agent| !self.leftover.contains(agent));
            settled.count() + self.leftover.len()
        }
    }

    #[cfg(test)]
    pub(super) fn is_leftover(&self, agent: Slot) -> bool {
        self.leftover.contains(agent)
    }

    /// Takes all marks. Returns each marked agent once, and those of `others` that have free
    /// resources.
    pub(super) fn take(&mut self, others: impl Iterator<Item = Slot>) -> Vec<(Slot, Look)> {
        let mut looks = Vec::with_capacity(self.len());
        let mut retries = std::mem::take(&mut self.retries);
        let clients = std::mem::take(&mut self.clients);
        if clients.is_empty() {
            let others = others.filter(|&agent| {
                self.leftover.contains(agent)
                    && !self.agents.contains(agent)
                    && !retries.contains_key(&agent)
            });
            looks.extend(others.map(|agent| (agent, Look::Only(Clients::new()))));
        } else {
            for agent in self
                .leftover
                .iter()
                .filter(|&agent| !self.agents.contains(agent))
            {
                let mut only = clients.clone();
                only.extend(retries.remove(&agent).into_iter().flatten());
                only.sort_unstable();
                only.dedup();
                looks.push((agent, Look::of(only)));
            }
        }
        for (agent, only) in retries {
            if !self.agents.contains(agent) {
                looks.push((agent, Look::of(only)));
            }
        }
        looks.extend(
            self.agents
                .drain()
                .into_iter()
                .map(|agent| (agent, Look::Whole)),
        );
        looks
    }
}

impl Look {
    fn of(clients: Clients) -> Self {
        if clients.len() > MAX_CLIENTS {
            Self::Whole
        } else {
            Self::Only(clients)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(framework: Slot) -> ClientKey {
        ClientKey { role: 0, framework }
    }

    fn marks() -> Marks {
        let mut marks = Marks::default();
        for agent in 0..3 {
            marks.set_leftover(agent, true);
        }
        marks
    }

    fn only(frameworks: &[Slot]) -> Look {
        Look::Only(
            frameworks
                .iter()
                .map(|&framework| client(framework))
                .collect(),
        )
    }

    fn taken(marks: &mut Marks) -> BTreeMap<Slot, Look> {
        let len = marks.len();
        let looks = marks.take(std::iter::empty());
        assert_eq!(looks.len(), len);
        assert!(marks.is_empty() && marks.take(std::iter::empty()).is_empty());
        looks.into_iter().collect()
    }

    #[test]
    fn marks_of_one_agent_are_merged() {
        let mut marks = marks();
        marks.client_on(1, client(7));
        marks.client_on(2, client(7));
        marks.agent(2);
        marks.client(client(8));
        let expected = [(0, only(&[8])), (1, only(&[7, 8])), (2, Look::Whole)];
        assert_eq!(taken(&mut marks), expected.into());
    }

    #[test]
    fn agents_without_free_resources_are_considered_only_after_changes() {
        let mut marks = marks();
        marks.set_leftover(1, false);
        marks.client(client(8));
        marks.client_on(1, client(8));
        marks.agent(1);
        let expected = [(0, only(&[8])), (1, Look::Whole), (2, only(&[8]))];
        assert_eq!(taken(&mut marks), expected.into());
        for agent in 0..3 {
            marks.forget(agent);
        }
        marks.client(client(8));
        assert!(marks.is_empty());
    }

    #[test]
    fn batches_take_the_agents_in_turn() {
        let mut marks = marks();
        for expected in [&[0, 1][..], &[2], &[0, 1]] {
            marks.next_agents(2);
            assert_eq!(taken(&mut marks).into_keys().collect::<Vec<_>>(), expected);
        }
        marks.next_agents(3);
        assert_eq!(taken(&mut marks).len(), 3);
    }

    #[test]
    fn too_many_clients_become_all_clients() {
        let mut marks = marks();
        for framework in 0..=MAX_CLIENTS as Slot {
            marks.client(client(framework));
        }
        assert!(taken(&mut marks).values().all(|look| *look == Look::Whole));

        for framework in 0..=MAX_CLIENTS as Slot {
            marks.client_on(1, client(framework));
        }
        assert_eq!(taken(&mut marks), [(1, Look::Whole)].into());
    }
}
