//! Allocation runs. A run considers the marked agents in random order, and offers each to roles and
//! frameworks in the sorters' order until no framework takes the rest.

use std::time::Duration;

use rand::Rng;
use rand::seq::SliceRandom;
use smallvec::SmallVec;

use super::Allocator;
use super::agents::Agent;
use super::marks::{Clients, Look};
use super::messages::Offered;
use super::offering::{Grant, Grants, Left};
use super::roles::ClientKey;
use super::slots::Slot;
use super::sorter::{NodeId, SorterKind};

impl Allocator {
    /// Considers the agents and clients for which events or expired filters may have made a
    /// difference since the last run.
    pub fn run(&mut self, now: Duration, rng: &mut impl Rng) -> Vec<Offered> {
        self.expire_filters(now);
        self.runs += 1;
        let mut looks = self.marks.take();
        looks.shuffle(rng);
        let mut offers = Vec::with_capacity(looks.len());
        for (agent, look) in looks {
            for grant in self.grants(agent, look, rng) {
                offers.extend(self.offer(agent, grant));
            }
        }
        offers
    }

    /// Considers all agents with free resources, marked or not. This is the batch allocation of
    /// each allocation interval. It finds no more than [`Allocator::run`] does, and its cost grows
    /// with the number of agents, frameworks and filters.
    pub fn run_all(&mut self, now: Duration, rng: &mut impl Rng) -> Vec<Offered> {
        self.marks.everything();
        self.run(now, rng)
    }

    /// Decides which clients get an agent's resources. Shares are updated only after the whole
    /// agent is decided, so the order is the same for all its resources.
    fn grants(&mut self, slot: Slot, look: Look, rng: &mut impl Rng) -> Grants {
        let Some(agent) = self.agents.get(slot) else {
            return Grants::new();
        };
        let is_allowed = self.config.allows_host(agent.facts.hostname());
        if !agent.active || !is_allowed || agent.available().is_empty() {
            return Grants::new();
        }
        match look {
            Look::Only(clients) if self.can_order(&clients) => self.grants_to(agent, &clients),
            _ => self.grants_to_anyone(slot, rng),
        }
    }

    fn grants_to_anyone(&mut self, slot: Slot, rng: &mut impl Rng) -> Grants {
        let Some(agent) = self.agents.get(slot) else {
            return Grants::new();
        };
        let mut left = Left::new(agent);
        let roles = &mut self.roles;
        let mut role_walk = roles.sorter.walk();
        while !left.is_empty()
            && let Some(role) = roles.sorter.next(&mut role_walk, &roles.fairness, rng)
        {
            let Some(entry) = roles.entries.get_mut(role) else {
                continue;
            };
            let Some(mut offering) = left.offering(&entry.role) else {
                continue;
            };
            let mut walk = entry.frameworks.walk();
            while !offering.is_empty()
                && let Some(framework) = entry.frameworks.next(&mut walk, &roles.fairness, rng)
            {
                let key = ClientKey { role, framework };
                let Some(framework) = self.frameworks.get(framework) else {
                    continue;
                };
                if let Ok(portion) = offering.portion(&self.config, agent, framework, key) {
                    left.grant(key, offering.take(portion));
                }
            }
        }
        left.into_grants()
    }

    /// Like [`Allocator::grants_to_anyone`], but considers only the given clients.
    fn grants_to(&self, agent: &Agent, clients: &Clients) -> Grants {
        let leaf = |key: ClientKey| {
            let framework = self.frameworks.get(key.framework)?;
            let client = framework.clients.get(&key.role)?;
            framework
                .may_be_offered(key.role)
                .then_some((key, client.leaf))
        };
        let mut clients: SmallVec<[(ClientKey, NodeId); 2]> =
            clients.iter().filter_map(|&key| leaf(key)).collect();
        clients.sort_unstable_by(|&a, &b| self.roles.compare(a, b));

        let mut left = Left::new(agent);
        for (key, _) in clients {
            let Some(entry) = self.roles.entries.get(key.role) else {
                continue;
            };
            let Some(framework) = self.frameworks.get(key.framework) else {
                continue;
            };
            let Some(mut offering) = left.offering(&entry.role) else {
                continue;
            };
            if let Ok(portion) = offering.portion(&self.config, agent, framework, key) {
                left.grant(key, offering.take(portion));
            }
        }
        left.into_grants()
    }

    /// Returns whether some clients can be sorted without the others. A random sorter can't do
    /// that.
    fn can_order(&self, clients: &Clients) -> bool {
        clients.len() <= 1
            || (self.config.role_sorter == SorterKind::Drf
                && self.config.framework_sorter == SorterKind::Drf)
    }

    fn offer(&mut self, agent: Slot, grant: Grant) -> Option<Offered> {
        let Grant { key, resources } = grant;
        let role = self.roles.entries.get(key.role)?.role.clone();
        let offered = Offered {
            framework_id: self.frameworks.get(key.framework)?.id.clone(),
            agent_id: self.agents.get(agent)?.id.clone(),
            resources: resources.allocated(&role),
            role,
        };
        self.take(agent, key, resources);
        Some(offered)
    }
}
