//! The agents on which tasks have failed lately. A broken agent is the emptiest one, so it would
//! otherwise attract every launch.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use model::AgentId;

use crate::placement::Reputation;
use crate::scheduler::Changed;
use crate::scheduler::ClockStep;
use crate::state::Instance;
use crate::{Name, Timestamp, Version};

/// Time for which a failure counts against an agent, at least.
const FAILURE_MEMORY: Duration = Duration::from_secs(600);

/// Number of a job's consecutive attempts that fail to start on an agent before the job avoids it.
const MAX_FAILED_STARTS: u32 = 2;

#[derive(Debug, Clone, Default)]
pub(crate) struct Failures {
    /// The failures of each workload's latest failing configuration, by workload and agent.
    of_workloads: BTreeMap<Name, BTreeMap<AgentId, Streak>>,
    /// Time of the latest task of any workload that could not start, by agent.
    of_launches: BTreeMap<AgentId, Timestamp>,
    changes: BTreeSet<Changed>,
}

/// Consecutive failures of a workload on an agent.
#[derive(Debug, Clone, Copy)]
struct Streak {
    config: Version,
    latest: Timestamp,
    /// Number of those whose likely cause is the agent. One crash of a task that has started proves
    /// nothing.
    blamed: u32,
    /// Number of a job's attempts that could not start, of any version. A job before a rollout has one run for each.
    failed_starts: u32,
}

impl Failures {
    /// Records an early end of a task. Returns whether the workload had failed on that agent before.
    pub(crate) fn add(&mut self, name: &Name, instance: &Instance, now: Timestamp) -> bool {
        let (agent, config) = (&instance.agent.id, instance.config);
        let streaks = self.of_workloads.entry(name.clone()).or_default();
        let before = streaks.get(agent);
        // The end of an outdated task must not replace the failures of its successors.
        if before.is_some_and(|it| it.config > config && it.latest > instance.staged) {
            return false;
        }
        let failed_starts = if instance.run.is_some() && instance.started.is_none() {
            before.map_or(0, |it| it.failed_starts).saturating_add(1)
        } else {
            0
        };
        let before = before.filter(|it| it.config == config);
        let (is_repeated, blamed) = (before.is_some(), before.map_or(0, |it| it.blamed));
        let streak = Streak {
            config,
            latest: now,
            failed_starts,
            blamed: blamed.saturating_add(u32::from(is_repeated || instance.started.is_none())),
        };
        streaks.insert(agent.clone(), streak);
        if instance.started.is_none() && self.of_launches.insert(agent.clone(), now).is_none() {
            self.changes.insert(Changed::Failures);
        }
        is_repeated
    }

    /// Records that a task has started on an agent.
    pub(crate) fn started(&mut self, agent: &AgentId) {
        if self.of_launches.remove(agent).is_some() {
            self.changes.insert(Changed::Failures);
        }
    }

    /// Records that a workload's task has worked on its agent. That says nothing about failures since its launch.
    pub(crate) fn clear(&mut self, name: &Name, instance: &Instance) {
        let agent = &instance.agent.id;
        if let Some(streaks) = self.of_workloads.get_mut(name)
            && streaks
                .get(agent)
                .is_some_and(|it| it.latest <= instance.staged)
        {
            streaks.remove(agent);
        }
    }

    /// Returns whether a job's attempts keep failing to start on an agent, and no other task has started there since.
    pub(crate) fn is_broken_for(&self, job: &Name, agent: &AgentId) -> bool {
        let streak = self.of_workloads.get(job).and_then(|it| it.get(agent));
        streak.is_some_and(|it| it.failed_starts >= MAX_FAILED_STARTS)
            && self.of_launches.contains_key(agent)
    }

    pub(crate) fn reputation(&self, name: &Name, config: Version, agent: &AgentId) -> Reputation {
        let streak = self.of_workloads.get(name).and_then(|it| it.get(agent));
        let streak = streak.filter(|it| it.config == config);
        Reputation {
            failures: streak
                .map_or(0, |it| it.blamed)
                .max(self.is_broken_for(name, agent).into()),
            is_suspect: self.of_launches.contains_key(agent),
        }
    }

    /// Forgets the failures that are older than [`FAILURE_MEMORY`].
    pub(crate) fn expire(&mut self, now: Timestamp) {
        let is_recent = |time: Timestamp| now.since(time) < FAILURE_MEMORY;
        self.of_launches.retain(|_, time| is_recent(*time));
        // A crash loop must not forget the agents that it has left, or it would preempt tasks on them again.
        self.of_workloads
            .retain(|_, streaks| streaks.values().any(|it| is_recent(it.latest)));
        self.changes.insert(Changed::Failures);
    }

    pub(crate) fn shift(&mut self, step: ClockStep) {
        let streaks = self.of_workloads.values_mut().flatten();
        let times = streaks.map(|(_, it)| &mut it.latest);
        for time in times.chain(self.of_launches.values_mut()) {
            *time = step.apply(*time);
        }
    }

    pub(crate) fn take_changes(&mut self) -> BTreeSet<Changed> {
        mem::take(&mut self.changes)
    }
}
