//! Checks that guarantees are met while quota is set: what a role lacks of its guarantee is never
//! offered to roles without one, so it is free when the role wants it.
//!
//! Too little may be free for other reasons: the tasks of others are older than the quota, an agent
//! leaves, or resources get reserved. The others must then get no more.

use std::collections::BTreeSet;
use std::time::Duration;

use master_core::Snapshot;
use model::{Quantities, Resource, Role};

use super::quota::{Basis, SLACK, consumption};
use super::{Findings, Invariant};

#[derive(Default)]
pub struct Guarantees {
    basis: Basis,
    /// The guarantees, and the agents that are offered.
    terms: (Vec<Quantities>, Vec<bool>),
    /// Time of the last change that was not the allocator's.
    changed: Duration,
    last: Option<Amounts>,
}

/// Amounts of the unreserved resources on the agents that can be offered.
#[derive(Default)]
struct Amounts {
    free: Quantities,
    /// Resources of roles that have no guarantee, not even through an ancestor.
    of_others: Quantities,
    /// Resources that the guarantees lack.
    unmet: Quantities,
}

impl Amounts {
    /// Returns `None` if there are no guarantees.
    fn of(snapshot: &Snapshot) -> Option<Self> {
        let quotas = snapshot.quotas.iter();
        let guaranteed = quotas.filter(|(_, quota)| !quota.guarantees.is_empty());
        let guaranteed: Vec<_> = guaranteed.map(|(role, _)| role).collect();
        if guaranteed.is_empty() {
            return None;
        }
        let is_of_others = |resource: &Resource| {
            let role = resource.allocation();
            !role.is_some_and(|role| guaranteed.iter().any(|it| role.is_within(it)))
        };
        let mut amounts = Self::default();
        let agents = snapshot.agents.registered().values();
        for agent in agents.filter(|it| it.is_active()) {
            let held =
                (agent.total_used() + snapshot.offered_on(agent)).filter(Resource::is_unreserved);
            let total = agent.total().filter(Resource::is_unreserved);
            amounts.free += &(total.scalar_quantities() - &held.scalar_quantities());
            amounts.of_others += &held.filter(is_of_others).scalar_quantities();
        }
        amounts.unmet = unmet(snapshot, &guaranteed.into_iter().collect());
        Some(amounts)
    }

    fn shortage(&self) -> Quantities {
        self.unmet.clone() - &self.free
    }
}

/// Returns what these roles lack together. A role's guarantee includes those of its descendants.
fn unmet(snapshot: &Snapshot, roles: &BTreeSet<&Role>) -> Quantities {
    let is_below = |role: &Role, other: &Role| role != other && role.is_within(other);
    let mut sum = Quantities::new();
    for role in roles {
        if !roles.iter().any(|other| is_below(role, other)) {
            let descendants = roles.iter().copied().filter(|it| is_below(it, role));
            let below = unmet(snapshot, &descendants.collect());
            let own = snapshot.quotas[*role].guarantees.clone() - &consumption(snapshot, role);
            // The larger of both, since differences stop at zero.
            sum += &(own - &below + &below);
        }
    }
    sum
}

impl Invariant for Guarantees {
    const NAME: &'static str = "guarantees";

    fn snapshot(&mut self, at: Duration, snapshot: &Snapshot, found: &mut Findings) {
        let before = std::mem::replace(&mut self.last, Amounts::of(snapshot));
        let Some(now) = &self.last else {
            return;
        };
        let basis = Basis::of(snapshot);
        let (quotas, agents) = (snapshot.quotas.values(), snapshot.agents.registered());
        let terms = (
            quotas.map(|it| it.guarantees.clone()).collect(),
            agents.values().map(|it| it.is_active()).collect(),
        );
        let Some(before) = before.filter(|_| basis == self.basis && terms == self.terms) else {
            (self.basis, self.terms, self.changed) = (basis, terms, at);
            return;
        };
        for (name, shortage) in now.shortage().iter() {
            let (unmet, free) = (now.unmet.get(name), now.free.get(name));
            let have_grown = now.of_others.get(name) > before.of_others.get(name);
            if have_grown && at > self.changed + SLACK && before.unmet.get(name) > free {
                found.say(format!(
                    "guarantees lack {name}:{unmet}, of which {free} is free, but other roles went \
                     from {} to {}",
                    before.of_others, now.of_others
                ));
            } else if shortage > before.shortage().get(name) {
                // A role has given back what can't be offered, such as a part of a draining agent.
                self.changed = at;
            }
        }
    }
}
