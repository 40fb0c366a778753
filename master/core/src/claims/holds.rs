//! The room that is held on each agent. Each change goes to the allocator at once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::claims::ClaimState;
use model::{AgentId, FrameworkId, Quantities, TaskId};
use runtime_core::Time;

use crate::allocator::{Earmark, UpdateEarmarks};
use crate::turn::Turn;

/// The room of one task.
#[derive(Debug, Clone)]
pub(crate) struct Hold {
    pub(crate) earmark: Earmark,
    pub(crate) purpose: Purpose,
    /// Time when the place was left, an urgent claim was first made, or another claim began to hold room here.
    pub(crate) since: Duration,
}

#[derive(Debug, Clone)]
pub(crate) enum Purpose {
    /// Resources that are kept after a task has ended, or on a new agent if `task` is `None`.
    Place {
        task: Option<TaskId>,
        until: Duration,
    },
    Claim {
        name: String,
        state: ClaimState,
        /// Time since which the framework could have launched the task.
        ready: Option<Duration>,
        timing: Timing,
    },
}

/// Whether a hold lends its room to shorter tasks, or borrows room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Timing {
    /// Nobody may borrow its room.
    Unknown,
    /// The tasks in its way reach their time limits by this time. Until then, shorter tasks may borrow its room.
    StartsBy(Time),
    /// It borrows such room.
    Backfill,
}

/// The order in which holds get what is free. Among equals, the oldest comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Precedence {
    Place,
    Urgent,
    Backfill,
    Fair,
}

/// The holds of each agent that has any, in their order.
#[derive(Debug, Default)]
pub(crate) struct Holds(BTreeMap<AgentId, Vec<Hold>>);

impl Precedence {
    pub(super) fn of_claim(is_urgent: bool) -> Self {
        if is_urgent { Self::Urgent } else { Self::Fair }
    }
}

impl Hold {
    pub(super) fn rank(&self) -> (Precedence, Duration) {
        match self.purpose {
            Purpose::Place { .. } => (Precedence::Place, self.since),
            Purpose::Claim { .. } if self.timing() == Timing::Backfill => {
                (Precedence::Backfill, self.since)
            }
            Purpose::Claim { .. } => (Precedence::of_claim(self.earmark.is_urgent), self.since),
        }
    }

    pub(super) const fn timing(&self) -> Timing {
        match self.purpose {
            Purpose::Place { .. } => Timing::Unknown,
            Purpose::Claim { timing, .. } => timing,
        }
    }

    pub(super) const fn ready(&self) -> Option<Duration> {
        match self.purpose {
            Purpose::Place { .. } => None,
            Purpose::Claim { ready, .. } => ready,
        }
    }

    pub(super) fn is_place_of(&self, framework: &FrameworkId) -> bool {
        self.earmark.framework_id == *framework && matches!(self.purpose, Purpose::Place { .. })
    }

    pub(super) fn is_urgent_claim_of(&self, framework: &FrameworkId) -> bool {
        self.earmark.is_urgent && self.is_claim_of(framework)
    }

    fn is_claim_of(&self, framework: &FrameworkId) -> bool {
        self.earmark.framework_id == *framework && matches!(self.purpose, Purpose::Claim { .. })
    }
}

impl Holds {
    pub(crate) fn on(&self, agent: &AgentId) -> &[Hold] {
        self.0.get(agent).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&AgentId, &Hold)> {
        self.0
            .iter()
            .flat_map(|(agent, holds)| holds.iter().map(move |it| (agent, it)))
    }

    pub(crate) fn add(&mut self, turn: &mut Turn<'_, '_>, agent: &AgentId, hold: Hold) {
        self.edit(turn, agent, |holds| holds.push(hold));
    }

    /// Replaces the holds of a framework's claims.
    pub(crate) fn replace(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        mut new: BTreeMap<AgentId, Vec<Hold>>,
    ) {
        let old = self.iter().filter(|(_, it)| it.is_claim_of(framework));
        let agents: BTreeSet<_> = old.map(|it| it.0).chain(new.keys()).cloned().collect();
        for agent in &agents {
            self.edit(turn, agent, |holds| {
                holds.retain(|it| !it.is_claim_of(framework));
                holds.extend(new.remove(agent).unwrap_or_default());
            });
        }
    }

    pub(crate) fn retain(
        &mut self,
        turn: &mut Turn<'_, '_>,
        mut keeps: impl FnMut(&mut Hold) -> bool,
    ) {
        for agent in &self.0.keys().cloned().collect::<Vec<_>>() {
            self.edit(turn, agent, |holds| holds.retain_mut(&mut keeps));
        }
    }

    /// Deducts a launch from its framework's holds.
    pub(crate) fn consume(
        &mut self,
        turn: &mut Turn<'_, '_>,
        agent: &AgentId,
        framework: &FrameworkId,
        mut used: Quantities,
    ) {
        self.edit(turn, agent, |holds| {
            for hold in holds
                .iter_mut()
                .filter(|it| it.earmark.framework_id == *framework)
            {
                let held = hold.earmark.amounts.clone();
                hold.earmark.amounts -= &used;
                used -= &held;
            }
        });
    }

    fn edit(
        &mut self,
        turn: &mut Turn<'_, '_>,
        agent: &AgentId,
        change: impl FnOnce(&mut Vec<Hold>),
    ) {
        let mut holds = self.0.remove(agent).unwrap_or_default();
        let before = earmarks(&holds);
        change(&mut holds);
        holds.retain(|it| !it.earmark.amounts.is_empty());
        holds.sort_by_key(Hold::rank);
        let (agent_id, earmarks) = (agent.clone(), earmarks(&holds));
        if earmarks != before {
            turn.allocator(UpdateEarmarks { agent_id, earmarks });
        }
        if !holds.is_empty() {
            self.0.insert(agent.clone(), holds);
        }
    }
}

/// Adds up neighbouring holds of one framework and role, so that the allocator's work doesn't grow with their number.
fn earmarks(holds: &[Hold]) -> Vec<Earmark> {
    let mut all = Vec::<Earmark>::new();
    for Hold { earmark, .. } in holds {
        match all.last_mut() {
            Some(last)
                if last.owner() == earmark.owner()
                    && (last.is_urgent, last.is_quota_only)
                        == (earmark.is_urgent, earmark.is_quota_only) =>
            {
                last.amounts += &earmark.amounts
            }
            _ => all.push(earmark.clone()),
        }
    }
    all
}
