//! Allocation and release of resources. All changes pass through here, which keeps agents, shares,
//! accounts and totals consistent.

use std::sync::Arc;
use std::time::Duration;

use model::{AgentId, FrameworkId, Resources, Role};
use smallvec::SmallVec;

use super::messages::{Conversion, RecoverResources, UpdateAllocation};
use super::roles::ClientKey;
use super::slots::Slot;
use super::{Allocator, AllocatorError};

impl Allocator {
    /// Allocates an agent's resources to a client. `resources` must have no allocation info.
    pub(super) fn take(&mut self, agent_slot: Slot, key: ClientKey, resources: Resources) {
        if let Some(entry) = self.roles.entries.get(key.role) {
            self.accounts.charge(&entry.role, &resources);
        }
        self.hold(agent_slot, key, resources);
    }

    /// Like [`Allocator::take`], for resources that were already charged to the role's account.
    pub(super) fn hold(&mut self, agent_slot: Slot, key: ClientKey, resources: Resources) {
        if resources.is_empty() {
            return;
        }
        let Some(leaf) = self.ensure_client(key) else {
            return;
        };
        let Some(agent) = self.agents.get_mut(agent_slot) else {
            return;
        };
        let before = agent.amounts(key);
        let new = agent.take(key, resources);
        let amounts = agent.amounts(key) - &before;
        self.roles.allocated(key.role, leaf, &amounts);
        self.held += &amounts;
        if new
            && let Some(framework) = self.frameworks.get_mut(key.framework)
            && framework.holdings.insert((key.role, agent_slot))
            && let Some(client) = framework.clients.get_mut(&key.role)
        {
            client.holdings += 1;
        }
        self.refresh_free(agent_slot);
    }

    /// Frees resources and marks their agent for the next run. Returns false and changes nothing if
    /// the client does not hold them.
    fn release(&mut self, agent_slot: Slot, key: ClientKey, resources: &Resources) -> bool {
        let Some(leaf) = self.client(key).map(|client| client.leaf) else {
            return false;
        };
        let Some(agent) = self.agents.get_mut(agent_slot) else {
            return false;
        };
        let before = agent.amounts(key);
        let Some(gone) = agent.release(key, resources) else {
            return false;
        };
        let amounts = before - &agent.amounts(key);
        if let Some(entry) = self.roles.entries.get(key.role) {
            self.accounts.refund(&entry.role, resources);
        }
        self.roles.unallocated(key.role, leaf, &amounts);
        self.held -= &amounts;
        if gone
            && let Some(framework) = self.frameworks.get_mut(key.framework)
            && framework.holdings.remove(&(key.role, agent_slot))
            && let Some(client) = framework.clients.get_mut(&key.role)
        {
            client.holdings = client.holdings.saturating_sub(1);
            self.drop_client_if_unused(key);
            self.drop_framework_if_unused(key.framework);
        }
        self.refresh_free(agent_slot);
        self.marks.agent(agent_slot);
        true
    }

    /// Frees all resources that a client holds on an agent.
    pub(super) fn release_all(&mut self, agent: Slot, key: ClientKey) {
        if let Some(all) = self
            .agents
            .get(agent)
            .and_then(|agent| agent.held(key))
            .cloned()
        {
            self.release(agent, key, &all);
        }
    }

    pub(super) fn recover_resources(
        &mut self,
        message: RecoverResources,
        now: Duration,
    ) -> Result<(), AllocatorError> {
        let RecoverResources {
            framework_id,
            agent_id,
            resources,
            refuse,
        } = message;
        let agent = self.agent_slot(&agent_id)?;
        let refuse = refuse.filter(|refuse| !refuse.is_zero());
        for (key, _, resources) in self.parts(&framework_id, agent, resources)? {
            self.release(agent, key, &resources);
            if let Some(refuse) = refuse
                && self
                    .frameworks
                    .get(key.framework)
                    .is_some_and(|f| f.is_subscribed(key.role))
            {
                let lasts = refuse.max(self.config.allocation_interval);
                self.add_filter(agent, key, resources, now.saturating_add(lasts));
            }
        }
        Ok(())
    }

    pub(super) fn update_allocation(
        &mut self,
        message: UpdateAllocation,
    ) -> Result<(), AllocatorError> {
        let UpdateAllocation {
            framework_id,
            agent_id,
            offered,
            conversions,
        } = message;
        let agent_slot = self.agent_slot(&agent_id)?;
        let Some(agent) = self.agents.get(agent_slot) else {
            return Ok(());
        };
        let converted = apply(offered.clone(), &conversions)?;
        let unallocated: Vec<_> = conversions
            .iter()
            .filter(|conversion| !conversion.consumed.is_empty())
            .map(|conversion| Conversion {
                consumed: conversion.consumed.unallocated(),
                converted: conversion.converted.unallocated(),
            })
            .collect();
        let total = apply(agent.total().clone(), &unallocated)?;

        let new = converted.allocations();
        for (key, role, old) in self.parts(&framework_id, agent_slot, offered)? {
            let new = new
                .get(&role)
                .map(Resources::unallocated)
                .unwrap_or_default();
            self.convert(agent_slot, key, &old, new);
        }
        if self.set_agent_total(agent_slot, Arc::new(total)) {
            self.marks.agent(agent_slot);
        }
        self.refresh_free(agent_slot);
        Ok(())
    }

    /// Replaces a part of a client's resources. Does not count as another allocation when the
    /// sorter breaks ties.
    fn convert(&mut self, agent_slot: Slot, key: ClientKey, old: &Resources, new: Resources) {
        if new.is_empty() {
            self.release(agent_slot, key, old);
            return;
        }
        let Some(leaf) = self.client(key).map(|client| client.leaf) else {
            return;
        };
        let Some(agent) = self.agents.get_mut(agent_slot) else {
            return;
        };
        let before = agent.amounts(key);
        if agent.convert(key, old, new.clone()).is_none() {
            return;
        }
        let after = agent.amounts(key);
        self.roles.updated(key.role, leaf, &before, &after);
        self.held -= &before;
        self.held += &after;
        if let Some(entry) = self.roles.entries.get(key.role) {
            self.accounts.refund(&entry.role, old);
            self.accounts.charge(&entry.role, &new);
        }
    }

    /// Splits resources by role and removes their allocation info. Fails if the framework does not
    /// hold all of them.
    fn parts(
        &self,
        framework_id: &FrameworkId,
        agent_slot: Slot,
        resources: Resources,
    ) -> Result<Parts, AllocatorError> {
        let mut parts = Parts::new();
        for (role, resources) in by_role(resources) {
            let key = self.key(framework_id, &role)?;
            let resources = resources.unallocated();
            let agent = self.agents.get(agent_slot);
            let held = agent.and_then(|agent| agent.held(key));
            if !held.is_some_and(|held| held.contains(&resources)) {
                return Err(AllocatorError::NotHeld(Box::new(NotHeld {
                    framework_id: framework_id.clone(),
                    agent_id: agent.map_or_else(|| "".into(), |agent| agent.id.clone()),
                    role,
                    resources,
                })));
            }
            parts.push((key, role, resources));
        }
        Ok(parts)
    }

    /// Returns the framework's key in a role.
    fn key(&self, framework_id: &FrameworkId, role: &Role) -> Result<ClientKey, AllocatorError> {
        let framework = self
            .frameworks
            .slot(framework_id)
            .ok_or_else(|| AllocatorError::UnknownFramework(framework_id.clone()))?;
        let role = self
            .roles
            .entries
            .slot(role)
            .ok_or_else(|| AllocatorError::UnknownRole(role.clone()))?;
        Ok(ClientKey { role, framework })
    }
}

type Parts = SmallVec<(ClientKey, Role, Resources), 1>;

/// Resources that a framework does not hold, although the master says so.
#[derive(Debug, Clone, PartialEq)]
pub struct NotHeld {
    /// The framework.
    pub framework_id: FrameworkId,
    /// The agent that the resources belong to.
    pub agent_id: AgentId,
    /// The role that the resources were allocated to.
    pub role: Role,
    /// The resources.
    pub resources: Resources,
}

/// Groups resources by the role they are allocated to. Avoids a copy in the usual case of a single
/// role.
fn by_role(resources: Resources) -> impl Iterator<Item = (Role, Resources)> {
    let mut allocations = resources.iter().map(|resource| resource.allocation());
    let only = allocations.next().flatten().cloned();
    let only = only.filter(|role| allocations.all(|other| other == Some(role)));
    let several = if only.is_some() {
        None
    } else {
        Some(resources.allocations())
    };
    let one = only.map(|role| (role, resources));
    one.into_iter().chain(several.into_iter().flatten())
}

fn apply(
    mut resources: Resources,
    conversions: &[Conversion],
) -> Result<Resources, AllocatorError> {
    for conversion in conversions {
        if !resources.contains(&conversion.consumed) {
            return Err(AllocatorError::NotThere(Box::new(
                conversion.consumed.clone(),
            )));
        }
        resources -= &conversion.consumed;
        resources += &conversion.converted;
    }
    Ok(resources)
}
