//! The allocator's part of claims. The master decides where a claim gets room. The allocator keeps that room out of
//! the offers to other frameworks, and gives the claimant the first turn.

use std::collections::BTreeMap;

use model::claims::is_claimable;
use model::resources::{Value, ValueRef};
use model::{AgentId, FrameworkId, Quantities, Resource, Resources, Role, Scalar};

use super::Allocator;
use super::agents::Agent;
use super::kept_quota::KeptQuota;
use super::marks::Clients;
use super::messages::{Earmark, UpdateEarmarks, UpdateUrgentNeeds};
use super::offering::Offering;
use super::roles::ClientKey;
use super::slots::Slot;

#[derive(Debug, Clone, Default)]
pub(super) struct Earmarks {
    by_agent: BTreeMap<AgentId, Vec<Entry>>,
    urgent: BTreeMap<FrameworkId, BTreeMap<Role, Quantities>>,
    quota: KeptQuota,
}

#[derive(Debug, Clone)]
struct Entry {
    earmark: Earmark,
    /// The framework's allocation on the agent when its first earmark arrived, plus its launches since. All beyond this
    /// is offered.
    allocated: Quantities,
}

impl Earmarks {
    pub(super) fn set_urgent(&mut self, message: UpdateUrgentNeeds) {
        if message.needs.is_empty() {
            self.urgent.remove(&message.framework_id);
        } else {
            self.urgent.insert(message.framework_id, message.needs);
        }
    }
}

/// Returns each owner's former `allocated`, plus its launches since. The master deducts those from the earmarks.
fn allocated_after_launches<'a>(
    former: &'a [Entry],
    current: &'a [Earmark],
) -> BTreeMap<(&'a FrameworkId, &'a Role), Quantities> {
    let mut launched = BTreeMap::<_, Quantities>::new();
    for old in former {
        *launched.entry(old.earmark.owner()).or_default() += &old.earmark.amounts;
    }
    for new in current {
        *launched.entry(new.owner()).or_default() -= &new.amounts;
    }
    let with_launches = |old: &'a Entry| {
        let owner = old.earmark.owner();
        Some((owner, old.allocated.clone() + launched.get(&owner)?))
    };
    former.iter().filter_map(with_launches).collect()
}

/// Returns up to `amount` of a resource. Of ranges, these are the first numbers. A set has no parts.
fn part_of(resource: &Resource, amount: Scalar) -> Option<Resource> {
    match resource.value() {
        _ if amount.is_zero() => None,
        ValueRef::Scalar(all) => Some(resource.with_amount(all.min(amount))),
        ValueRef::Ranges(ranges) => {
            let mut missing = amount.to_f64().ceil() as u64;
            let parts = ranges.as_slice().iter().map_while(|&(first, last)| {
                let further = (last - first).min(missing.checked_sub(1)?);
                missing -= further + 1;
                Some((first, first + further))
            });
            let mut part = Resource::new(resource.name(), Value::Ranges(parts.collect()));
            part.set_reservations(resource.reservations().to_vec());
            Some(part)
        }
        ValueRef::Set(_) => Some(resource.clone()),
    }
}

impl Allocator {
    pub(super) fn update_earmarks(
        &mut self,
        UpdateEarmarks { agent_id, earmarks }: UpdateEarmarks,
    ) {
        if let Some(slot) = self.agents.slot(&agent_id) {
            self.marks.agent(slot);
        }
        let former = self.earmarks.by_agent.remove(&agent_id).unwrap_or_default();
        for old in &former {
            self.earmarks.quota.remove(&old.earmark);
        }
        for new in &earmarks {
            self.earmarks.quota.add(new);
        }
        if !earmarks.is_empty() {
            let known = allocated_after_launches(&former, &earmarks);
            let entry = |earmark: &Earmark| {
                let mut allocated = self.allocation_for(earmark, &agent_id);
                if let Some(known) = known.get(&earmark.owner()) {
                    allocated = super::smaller(allocated, known);
                }
                let earmark = earmark.clone();
                Entry { earmark, allocated }
            };
            let entries = earmarks.iter().map(entry).collect();
            self.earmarks.by_agent.insert(agent_id, entries);
        }
        self.held_back.earmarks_changed();
    }

    fn allocation_for(&self, earmark: &Earmark, agent: &AgentId) -> Quantities {
        let resources = || {
            let key = ClientKey {
                role: self.roles.entries.slot(&earmark.role)?,
                framework: self.frameworks.slot(&earmark.framework_id)?,
            };
            self.agents.get(self.agents.slot(agent)?)?.held(key)
        };
        resources().map(Resources::quantities).unwrap_or_default()
    }

    /// Iterates over the earmarks that keep room on an agent. That of a batch rests while its room is offered, or a batch
    /// that answers slowly would get all that becomes free meanwhile.
    fn open_earmarks<'a>(
        &'a self,
        agent: &'a AgentId,
    ) -> impl Iterator<Item = &'a Earmark> + Clone {
        let is_open = move |entry: &&Entry| {
            let earmark = &entry.earmark;
            let offered = || self.allocation_for(earmark, agent) - &entry.allocated;
            !earmark.is_quota_only && (earmark.is_urgent || !offered().contains(&earmark.amounts))
        };
        let entries = self.earmarks.by_agent.get(agent).into_iter().flatten();
        entries.filter(is_open).map(|entry| &entry.earmark)
    }

    /// Returns the free resources that the earmarks of others keep from a framework, or `None` if the agent has none.
    /// The amounts in `spared` stay free in any case.
    ///
    /// A later urgent earmark keeps nothing from a claimant, who may need one of its ports.
    pub(super) fn withheld_from(
        &self,
        framework: Option<&FrameworkId>,
        agent: &Agent,
        spared: &Quantities,
    ) -> Option<Resources> {
        let mut earmarks = self.open_earmarks(&agent.id).peekable();
        earmarks.peek()?;
        let mut rest = agent.available().clone();
        let (mut withheld, mut is_later) = (Resources::new(), false);
        for earmark in earmarks {
            let is_own = Some(&earmark.framework_id) == framework;
            is_later |= is_own;
            let binds = !(is_own || is_later && earmark.is_urgent);
            let mut missing = super::smaller(rest.quantities() - spared, &earmark.amounts);
            for resource in &rest.filter(|part| is_claimable(part, &earmark.role)) {
                let part = Resources::from_iter(part_of(resource, missing.get(resource.name())));
                missing -= &part.quantities();
                if binds {
                    withheld += &part;
                }
                rest -= part;
            }
        }
        Some(withheld)
    }

    /// Returns the part of an offering that leaves claimants their quota, and the amounts that this removes. Returns
    /// `None` if the client may have all of it.
    pub(super) fn leave_claimed<'a>(
        &self,
        offering: &Offering<'a>,
        key: ClientKey,
        rotation: usize,
    ) -> Option<(Offering<'a>, Quantities)> {
        if self.earmarks.quota.is_empty() || !self.accounts.has_quota() {
            return None;
        }
        let framework = &self.frameworks.get(key.framework)?.id;
        let role = &self.roles.entries.get(key.role)?.role;
        let kept = |owner: &str| self.earmarks.quota.kept_from(framework, owner);
        offering.restricted(
            |whole| self.accounts.fit_beside(role, whole, kept),
            rotation,
        )
    }

    /// Returns what guarantees lack beyond the earmarks of their own roles.
    pub(super) fn unmet_beside_earmarks(&self) -> Quantities {
        let mut unmet = self.accounts.unmet().clone();
        for (role, earmarked) in self.earmarks.quota.by_role() {
            unmet -= &super::smaller(
                earmarked,
                &self.accounts.allowance(role, &self.free).guaranteed,
            );
        }
        unmet
    }

    /// Returns the sum of the earmarked amounts that are free.
    pub(super) fn free_earmarked(&self) -> Quantities {
        let mut sum = Quantities::new();
        for (id, earmarks) in &self.earmarks.by_agent {
            if let Some(agent) = self.agents.slot(id).and_then(|it| self.agents.get(it)) {
                let wanted = earmarks
                    .iter()
                    .fold(Quantities::new(), |sum, entry| sum + &entry.earmark.amounts);
                sum += &super::smaller(wanted, agent.headroom());
            }
        }
        sum
    }

    /// Returns the clients that get a turn on an agent before all others, in their order.
    pub(super) fn claimants_of(&self, agent: Slot) -> Clients {
        let mut clients = Clients::new();
        let Some(agent) = self.agents.get(agent) else {
            return clients;
        };
        let mut add = |framework: &FrameworkId, role: Option<Slot>| {
            let slots = self.frameworks.slot(framework).zip(role);
            let key = slots.map(|(framework, role)| ClientKey { role, framework });
            clients.extend(key.filter(|it| !clients.contains(it)));
        };
        let earmarks = self.open_earmarks(&agent.id);
        for earmark in earmarks.clone() {
            add(
                &earmark.framework_id,
                self.roles.entries.slot(&earmark.role),
            );
        }
        for (framework, needs) in &self.earmarks.urgent {
            let free = agent.available().quantities();
            for (role, _) in needs.iter().filter(|(_, it)| free.contains(it)) {
                add(framework, self.roles.entries.slot(role));
            }
        }
        // A framework may also use its room for its other roles.
        for Earmark { framework_id, .. } in earmarks {
            let framework = self
                .frameworks
                .slot(framework_id)
                .and_then(|it| self.frameworks.get(it));
            let roles = framework
                .iter()
                .flat_map(|it| it.clients.keys().filter(|role| it.may_be_offered(**role)));
            roles.for_each(|role| add(framework_id, Some(*role)));
        }
        clients
    }
}
