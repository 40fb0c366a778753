//! The agents on which tasks have failed lately. A broken agent is the emptiest one, so it would
//! otherwise attract every launch.

use std::time::Duration;

use imbl::OrdMap;
use model::AgentId;

use crate::placement::Reputation;
use crate::{Name, Timestamp, Version};

/// Time for which a failure counts against an agent, at least.
const FAILURE_MEMORY: Duration = Duration::from_secs(600);

/// Recent failures. Cloning is cheap.
#[derive(Debug, Clone, Default)]
pub(super) struct Failures {
    /// The failures of each workload's latest failing configuration, by workload and agent.
    of_workloads: OrdMap<(Name, AgentId), Streak>,
    /// Time of the latest task of any workload that could not start, by agent.
    of_launches: OrdMap<AgentId, Timestamp>,
}

/// Consecutive failures of a workload on an agent.
#[derive(Debug, Clone, Copy)]
struct Streak {
    config: Version,
    latest: Timestamp,
    /// Number of those whose likely cause is the agent. One crash of a task that has started proves
    /// nothing.
    blamed: u32,
}

impl Failures {
    /// Records an early end of a task. Returns whether the workload had failed there before.
    pub(super) fn add(
        &mut self,
        (name, config): (&Name, Version),
        agent: &AgentId,
        has_started: bool,
        now: Timestamp,
    ) -> bool {
        let key = (name.clone(), agent.clone());
        let before = self.of_workloads.get(&key).filter(|it| it.config == config);
        let (is_repeated, blamed) = (before.is_some(), before.map_or(0, |it| it.blamed));
        let streak = Streak {
            config,
            latest: now,
            blamed: blamed.saturating_add(u32::from(is_repeated || !has_started)),
        };
        self.of_workloads.insert(key, streak);
        if !has_started {
            self.of_launches.insert(agent.clone(), now);
        }
        is_repeated
    }

    /// Records that a task has started on an agent.
    pub(super) fn started(&mut self, agent: &AgentId) {
        self.of_launches.remove(agent);
    }

    /// Records that a workload's task has worked on an agent.
    pub(super) fn clear(&mut self, name: &Name, agent: &AgentId) {
        self.of_workloads.remove(&(name.clone(), agent.clone()));
    }

    pub(super) fn reputation(
        &self,
        (name, config): (&Name, Version),
        agent: &AgentId,
    ) -> Reputation {
        let streak = match self.of_workloads.is_empty() {
            true => None,
            false => self.of_workloads.get(&(name.clone(), agent.clone())),
        };
        Reputation {
            failures: streak
                .filter(|it| it.config == config)
                .map_or(0, |it| it.blamed),
            is_suspect: self.of_launches.contains_key(agent),
        }
    }

    /// Forgets the failures that are older than [`FAILURE_MEMORY`].
    pub(super) fn expire(&mut self, now: Timestamp) {
        let is_recent = |time: Timestamp| now.since(time) < FAILURE_MEMORY;
        let streaks = std::mem::take(&mut self.of_workloads).into_iter();
        self.of_workloads = streaks.filter(|(_, it)| is_recent(it.latest)).collect();
        let launches = std::mem::take(&mut self.of_launches).into_iter();
        self.of_launches = launches.filter(|(_, time)| is_recent(*time)).collect();
    }

    pub(super) fn shift(&mut self, shift: impl Fn(Timestamp) -> Timestamp) {
        for (key, streak) in self.of_workloads.clone() {
            let latest = shift(streak.latest);
            self.of_workloads.insert(key, Streak { latest, ..streak });
        }
        for (agent, time) in self.of_launches.clone() {
            self.of_launches.insert(agent, shift(time));
        }
    }
}
