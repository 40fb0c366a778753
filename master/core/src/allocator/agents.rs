//! Agents in the allocator: their totals, allocations and free resources.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use messages::v1;
use model::{AgentId, Quantities, Resource, Resources};

use super::config::Config;
use super::facts::AgentFacts;
use super::filters::AgentFilters;
use super::messages::{
    ActivateAgent, AddAgent, DeactivateAgent, RemoveAgent, UpdateAgent, UpdateMaintenance,
    Withdrawal,
};
use super::quota;
use super::roles::ClientKey;
use super::slots::{HasId, Slot};
use super::{Allocator, AllocatorError};

/// Resources that one framework holds for one role.
#[derive(Debug, Clone)]
struct Holding {
    key: ClientKey,
    /// Without allocation info, since `key` has the role.
    resources: Resources,
}

/// An agent. Kept small, since clusters have many agents that nobody uses.
#[derive(Debug, Clone)]
pub(super) struct Agent {
    pub(super) id: AgentId,
    pub(super) facts: AgentFacts,
    /// Whether the master allows offers of the agent.
    pub(super) active: bool,
    pub(super) withdrawal: Option<Withdrawal>,
    pub(super) unavailability: Option<Box<v1::Unavailability>>,
    /// The agent's part of the free resources that can meet guarantees.
    headroom: Quantities,
    /// Shared with the master.
    total: Arc<Resources>,
    has_gpus: bool,
    /// Shared with `total` while nobody holds anything.
    available: Arc<Resources>,
    /// A list, since an agent is usually held by only a few frameworks.
    holdings: Vec<Holding>,
    /// Whether more is held than the total, because the total shrank.
    overcommitted: bool,
    pub(super) filters: AgentFilters,
}

impl HasId for Box<Agent> {
    type Id = AgentId;

    fn id(&self) -> &AgentId {
        &self.id
    }
}

impl Agent {
    fn new(id: AgentId, facts: AgentFacts, total: Arc<Resources>) -> Self {
        Self {
            id,
            facts,
            active: true,
            withdrawal: None,
            unavailability: None,
            headroom: Quantities::new(),
            has_gpus: !total.gpus().is_zero(),
            available: Arc::clone(&total),
            total,
            holdings: Vec::new(),
            overcommitted: false,
            filters: AgentFilters::default(),
        }
    }

    /// Returns whether the agent's free resources may be offered.
    pub(super) fn is_offered(&self, config: &Config) -> bool {
        self.active && self.withdrawal.is_none() && config.allows_host(self.facts.hostname())
    }

    pub(super) fn total(&self) -> &Resources {
        &self.total
    }

    pub(super) fn headroom(&self) -> &Quantities {
        &self.headroom
    }

    pub(super) fn has_gpus(&self) -> bool {
        self.has_gpus
    }

    /// Returns the resources that nobody holds. Shared resources are always included.
    pub(super) fn available(&self) -> &Resources {
        &self.available
    }

    /// Returns a client's resources, without allocation info.
    pub(super) fn held(&self, key: ClientKey) -> Option<&Resources> {
        self.holdings
            .iter()
            .find(|holding| holding.key == key)
            .map(|holding| &holding.resources)
    }

    /// Returns the amounts that count towards a client's share. A shared resource counts once,
    /// however many copies the client holds.
    pub(super) fn amounts(&self, key: ClientKey) -> Quantities {
        let held = self.held(key);
        held.map(Resources::scalar_quantities).unwrap_or_default()
    }

    pub(super) fn holders(&self) -> impl Iterator<Item = ClientKey> + '_ {
        self.holdings.iter().map(|holding| holding.key)
    }

    /// Allocates resources to a client. Returns whether it held nothing here before.
    pub(super) fn take(&mut self, key: ClientKey, resources: Resources) -> bool {
        {
            let alone = alone(&resources);
            self.overcommitted |= !self.available.contains(&alone);
            *Arc::make_mut(&mut self.available) -= alone.as_ref();
        }
        match self.holdings.iter_mut().find(|holding| holding.key == key) {
            Some(holding) => {
                holding.resources += resources;
                false
            }
            None => {
                // Grow slowly to save memory: there are many agents, and a holding is large.
                if self.holdings.len() == self.holdings.capacity() {
                    self.holdings.reserve_exact(1 + self.holdings.len() / 8);
                }
                self.holdings.push(Holding { key, resources });
                true
            }
        }
    }

    /// Frees a client's resources. Returns whether it holds nothing here any more. Returns `None`
    /// and changes nothing if it does not hold `resources`.
    pub(super) fn release(&mut self, key: ClientKey, resources: &Resources) -> Option<bool> {
        let index = self
            .holdings
            .iter()
            .position(|holding| holding.key == key)?;
        let holding = self.holdings.get_mut(index)?;
        if !holding.resources.contains(resources) {
            return None;
        }
        holding.resources -= resources;
        let gone = holding.resources.is_empty();
        if gone {
            self.holdings.swap_remove(index);
        }
        // A task's volume may have another path or mode than the agent's, which offers must show.
        let has_volume = resources.iter().any(Resource::is_persistent_volume);
        if self.overcommitted || self.holdings.is_empty() || has_volume {
            self.recount();
        } else {
            *Arc::make_mut(&mut self.available) += alone(resources).as_ref();
        }
        Some(gone)
    }

    /// Replaces a part of a client's resources. Returns `None` and changes nothing if it does not
    /// hold `old`. The caller must then update the total with [`Agent::set_total`].
    pub(super) fn convert(
        &mut self,
        key: ClientKey,
        old: &Resources,
        new: Resources,
    ) -> Option<()> {
        let holding = self
            .holdings
            .iter_mut()
            .find(|holding| holding.key == key)?;
        if !holding.resources.contains(old) {
            return None;
        }
        holding.resources -= old;
        holding.resources += new;
        self.recount();
        Some(())
    }

    /// Replaces the agent's total resources.
    pub(super) fn set_total(&mut self, total: Arc<Resources>) {
        self.has_gpus = !total.gpus().is_zero();
        self.total = total;
        self.recount();
    }

    /// Computes the free resources from the total and the holdings.
    fn recount(&mut self) {
        if self.holdings.is_empty() {
            self.holdings = Vec::new();
            self.overcommitted = false;
            self.available = Arc::clone(&self.total);
            return;
        }
        let mut held = Resources::new();
        for holding in &self.holdings {
            held += alone(&holding.resources).as_ref();
        }
        self.overcommitted = !self.total.contains(&held);
        self.available = Arc::new(&*self.total - &held);
    }
}

/// Removes shared resources, which stay available however often they are allocated.
fn alone(resources: &Resources) -> Cow<'_, Resources> {
    if resources.iter().any(Resource::is_shared) {
        Cow::Owned(resources.non_shared())
    } else {
        Cow::Borrowed(resources)
    }
}

impl Allocator {
    pub(super) fn add_agent(&mut self, message: AddAgent) -> Result<(), AllocatorError> {
        let AddAgent {
            agent_id,
            facts,
            total,
            used,
        } = message;
        if self.agents.slot(&agent_id).is_some() {
            return Err(AllocatorError::AgentExists(agent_id));
        }
        self.roles.fairness.add(&total.scalar_quantities());
        self.accounts
            .replace_reservations(&Resources::new(), &total);
        let agent = Agent::new(agent_id, facts, total);
        let slot = self.agents.insert(Box::new(agent));
        for (framework_id, resources) in used {
            let framework = self.ensure_framework(&framework_id);
            for (role, resources) in resources.allocations() {
                let role = self.roles.ensure(&role);
                self.take(slot, ClientKey { role, framework }, resources.unallocated());
            }
            self.drop_framework_if_unused(framework);
        }
        self.refresh_free(slot);
        self.marks.agent(slot);
        self.awaited.take_if(|it| self.agents.len() >= it.count);
        Ok(())
    }

    pub(super) fn remove_agent(&mut self, message: RemoveAgent) -> Result<(), AllocatorError> {
        let slot = self.agent_slot(&message.agent_id)?;
        self.drop_agent_filters(slot);
        let Some(agent) = self.agents.get_mut(slot) else {
            return Ok(());
        };
        // Skip recomputing the free resources: the agent is removed below.
        agent.overcommitted = false;
        let total = agent.total().scalar_quantities();
        for key in agent.holders().collect::<Vec<_>>() {
            self.release_all(slot, key);
        }
        self.roles.fairness.subtract(&total);
        self.marks.forget(slot);
        self.held_back.forget(slot);
        if let Some(agent) = self.agents.remove(&message.agent_id) {
            self.free -= &agent.headroom;
            self.accounts
                .replace_reservations(agent.total(), &Resources::new());
        }
        Ok(())
    }

    pub(super) fn update_agent(&mut self, message: UpdateAgent) -> Result<(), AllocatorError> {
        let slot = self.agent_slot(&message.agent_id)?;
        let Some(agent) = self.agents.get_mut(slot) else {
            return Ok(());
        };
        let mut changed = false;
        if let Some(facts) = message.facts
            && facts != agent.facts
        {
            changed = true;
            let attributes_changed = facts.attributes() != agent.facts.attributes();
            agent.facts = facts;
            if attributes_changed {
                self.drop_agent_filters(slot);
            }
        }
        if let Some(total) = message.total {
            changed |= self.set_agent_total(slot, total);
        }
        if changed {
            self.refresh_free(slot);
            self.marks.agent(slot);
        }
        Ok(())
    }

    /// Replaces an agent's total resources. Returns whether they changed.
    pub(super) fn set_agent_total(&mut self, slot: Slot, total: Arc<Resources>) -> bool {
        let Some(agent) = self.agents.get_mut(slot) else {
            return false;
        };
        if *agent.total() == *total {
            return false;
        }
        let (old, new) = (agent.total().scalar_quantities(), total.scalar_quantities());
        self.accounts.replace_reservations(agent.total(), &total);
        agent.set_total(total);
        if old != new {
            self.roles.fairness.replace(&old, &new);
        }
        self.refresh_free(slot);
        true
    }

    pub(super) fn activate_agent(&mut self, message: ActivateAgent) -> Result<(), AllocatorError> {
        let slot = self.agent_slot(&message.agent_id)?;
        if let Some(agent) = self.agents.get_mut(slot) {
            agent.active = true;
        }
        self.refresh_free(slot);
        self.marks.agent(slot);
        Ok(())
    }

    pub(super) fn deactivate_agent(
        &mut self,
        message: DeactivateAgent,
    ) -> Result<(), AllocatorError> {
        let slot = self.agent_slot(&message.agent_id)?;
        if let Some(agent) = self.agents.get_mut(slot) {
            agent.active = false;
        }
        self.refresh_free(slot);
        Ok(())
    }

    pub(super) fn update_maintenance(
        &mut self,
        message: UpdateMaintenance,
    ) -> Result<(), AllocatorError> {
        let slot = self.agent_slot(&message.agent_id)?;
        let Some(agent) = self.agents.get_mut(slot) else {
            return Ok(());
        };
        agent.withdrawal = message.withdrawal;
        if agent.unavailability.as_deref() != message.unavailability.as_ref() {
            agent.unavailability = message.unavailability.map(Box::new);
            self.drop_agent_filters(slot);
        }
        self.refresh_free(slot);
        self.marks.agent(slot);
        Ok(())
    }

    pub(super) fn update_whitelist(&mut self, hosts: BTreeSet<String>) {
        self.config.whitelist = Some(hosts);
        let slots: Vec<_> = self.agents.iter().map(|(slot, _)| slot).collect();
        for slot in slots {
            self.refresh_free(slot);
        }
        self.marks.everything();
    }

    pub(super) fn agent_slot(&self, id: &AgentId) -> Result<Slot, AllocatorError> {
        self.agents
            .slot(id)
            .ok_or_else(|| AllocatorError::UnknownAgent(id.clone()))
    }

    /// Updates what the allocator knows of an agent's free resources. Must be called after every
    /// change of the agent.
    pub(super) fn refresh_free(&mut self, slot: Slot) {
        let Some(agent) = self.agents.get_mut(slot) else {
            return;
        };
        self.marks.set_leftover(slot, !agent.available.is_empty());
        self.free -= &agent.headroom;
        // Unlike Apache Mesos, don't count on agents that are not offered: a guarantee would not
        // be met while one of them is drained.
        agent.headroom = match agent.is_offered(&self.config) {
            true => quota::consumption(&agent.available),
            false => Quantities::new(),
        };
        self.free += &agent.headroom;
    }
}
