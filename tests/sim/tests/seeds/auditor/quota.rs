//! Checks that no role is offered more than its limits allow.
//!
//! A role may exceed a limit for other reasons: an operator lowers it or reserves resources, or an
//! agent returns with tasks. Its consumption must only not grow while none of this happens.

use std::collections::BTreeMap;
use std::time::Duration;

use master_core::Snapshot;
use master_core::allocator::Limits;
use model::{AgentId, Quantities, Resources, Role};
use runtime::Time;

use super::{Findings, Invariant};

/// Time in which offers may still arrive that the allocator made before a change.
pub(super) const SLACK: Duration = Duration::from_millis(200);

#[derive(Default)]
pub struct Quota {
    basis: Basis,
    changed: Duration,
    /// Consumption of the roles with limits in the last snapshot.
    consumed: BTreeMap<Role, Quantities>,
}

/// All that can take a role beyond its limit without an offer.
#[derive(Default, PartialEq)]
pub(super) struct Basis {
    master: String,
    limits: BTreeMap<Role, Limits>,
    /// The agents, with their last registration and their reservations.
    agents: Vec<(AgentId, Option<Time>, Resources)>,
}

impl Basis {
    pub(super) fn of(snapshot: &Snapshot) -> Self {
        let agents = snapshot.agents.registered().values().map(|it| {
            let reserved = it.total().filter(|it| !it.is_unreserved());
            (it.id().clone(), it.reregistered(), reserved)
        });
        let quotas = snapshot.quotas.iter();
        Self {
            master: snapshot.info.id.clone(),
            limits: quotas
                .map(|(role, it)| (role.clone(), it.limits.clone()))
                .collect(),
            agents: agents.collect(),
        }
    }
}

/// Returns the reservations of a role and its descendants, and the other resources that they hold.
pub(super) fn consumption(snapshot: &Snapshot, role: &Role) -> Quantities {
    let is_own = |owner: Option<&Role>| owner.is_some_and(|it| it.is_within(role));
    let mut sum = Quantities::new();
    for agent in snapshot.agents.registered().values() {
        let reserved = agent.total().filter(|it| is_own(it.reservation_role()));
        let held = agent.total_used() + snapshot.offered_on(agent);
        let held = held
            .non_shared()
            .filter(|it| !is_own(it.reservation_role()));
        sum += &(reserved + held.filter(|it| is_own(it.allocation()))).scalar_quantities();
    }
    sum
}

impl Invariant for Quota {
    const NAME: &'static str = "quota";

    fn snapshot(&mut self, at: Duration, snapshot: &Snapshot, found: &mut Findings) {
        if snapshot.quotas.is_empty() {
            return self.consumed.clear();
        }
        let basis = Basis::of(snapshot);
        if basis != self.basis || self.consumed.is_empty() {
            (self.basis, self.changed) = (basis, at);
        }
        for (role, limits) in &self.basis.limits {
            let now = consumption(snapshot, role);
            let before = self
                .consumed
                .insert(role.clone(), now.clone())
                .unwrap_or_default();
            for (name, limit) in limits {
                if at > self.changed + SLACK && now.get(name) > before.get(name).max(*limit) {
                    found.say(format!(
                        "role {role} went from {before} to {now}; its limit is {name}:{limit}"
                    ));
                }
            }
        }
    }
}
