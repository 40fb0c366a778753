//! The order of rollouts. A service waits for its own dependencies, and for nothing else.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use super::Scheduler;
use super::deploy::Edits;
use crate::plan::Wait;
use crate::state::{Outcome, Stage, Workload};
use crate::{Name, Timestamp, Version};

/// The services that wait, and what for.
#[derive(Debug, Clone, Default)]
pub(super) struct Waits {
    /// The services that wait for each service's rollout, or for a job's run.
    dependents: BTreeMap<Name, BTreeSet<Name>>,
    /// The latest result of [`Scheduler::unfinished_within`] for each group and change. Many services
    /// may wait for the same large group.
    found: BTreeMap<(Name, Version), Option<Name>>,
}

impl Waits {
    /// Records that `service` waits for `other`.
    pub(super) fn add(&mut self, other: &Name, service: &Name) {
        let dependents = self.dependents.entry(other.clone()).or_default();
        dependents.insert(service.clone());
    }
}

impl Scheduler {
    /// Returns the dependencies of a service and of the groups above it, and what it uses, after the edits.
    pub(super) fn dependencies(&self, edits: &Edits, name: &Name) -> Vec<Name> {
        let Some(service) = self.spec_after(edits, name).and_then(|it| it.service()) else {
            return Vec::new();
        };
        let mut all = service.dependencies.clone();
        all.extend(self.used_services(edits, name));
        for group in name.groups() {
            match edits.groups.get(&group) {
                Some(next) => all.extend(next.iter().flatten().cloned()),
                None => all.extend(
                    self.state
                        .groups
                        .get(&group)
                        .into_iter()
                        .flat_map(|it| it.dependencies.clone()),
                ),
            }
        }
        all
    }

    /// Begins the rollout of a service that waits, or returns why it can't begin.
    pub(super) fn start_unless_waiting(&mut self, name: &Name, now: Timestamp) -> Option<Wait> {
        let Stage::Waiting { since, .. } = self.state.workloads.get(name)?.stage else {
            return None;
        };
        // Another service may have started the runs, and their results are not kept for ever.
        if let Some(failed @ Wait::Failed(_)) = self.review_runs(name) {
            return Some(failed);
        }
        let dependencies = self.dependencies(&Edits::default(), name);
        let mut unfinished = dependencies.iter();
        if let Some(other) = unfinished.find_map(|it| self.unfinished_within(it, name, since)) {
            self.waits.add(&other, name);
            return Some(Wait::For(other));
        }
        let workload = self.state.workloads.get(name).cloned()?;
        if let Some(wait) = self.start_jobs(&workload, now) {
            return Some(wait);
        }
        self.end_wait(name, now);
        None
    }

    /// Returns a service that a job uses, and that is deployed for the first time.
    pub(super) fn await_used_service(&mut self, job: &Workload) -> Option<Wait> {
        let is_new = |it: &Workload| {
            it.stable.is_none() && it.deployment.is_some() && it.stage != Stage::Done
        };
        let mut used = job.spec().uses().filter(|_| job.spec().job().is_some());
        let service = used.find(|it| self.state.workload(it).is_some_and(is_new))?;
        self.waits.add(service, &job.name);
        Some(Wait::For(service.clone()))
    }

    /// Returns a service in `group`, other than `own`, that has changed at or after `since` and is not
    /// rolled out yet. A forced change may have moved it to another deployment.
    fn unfinished_within(&mut self, group: &Name, own: &Name, since: Version) -> Option<Name> {
        let key = (!own.is_within(group)).then(|| (group.clone(), since));
        let first = match key.as_ref().and_then(|key| self.waits.found.get(key)) {
            Some(found) => found.as_ref()?,
            None => group,
        };
        // Names with the same beginning are neighbours, so the others are not visited.
        let range = (Bound::Included(first), Bound::Unbounded);
        let near = self.state.workloads.range::<_, Name>(range);
        let near = near.take_while(|(name, _)| name.as_str().starts_with(group.as_str()));
        let is_unfinished = |it: &Workload| it.stage != Stage::Done && it.current.version >= since;
        let mut members = near.filter(|(name, _)| name.is_within(group) && *name != own);
        let found = members.find(|(_, it)| !it.is_removed && is_unfinished(it));
        let found = found.map(|(name, _)| name.clone());
        self.waits.found.extend(key.map(|key| (key, found.clone())));
        found
    }

    /// Records that a workload has all that its stage asks for.
    pub(super) fn rolled_out(&mut self, name: &Name) {
        let next = match self.state.workloads.get(name).map(|it| it.stage) {
            Some(Stage::Started(_)) => Stage::Done,
            Some(Stage::Canary {
                before,
                since,
                is_proven: false,
            }) => Stage::Canary {
                before,
                since,
                is_proven: true,
            },
            _ => return,
        };
        if let Some(workload) = self.edit_quietly(name) {
            workload.stage = next;
            if next == Stage::Done {
                let version = Some(workload.current.version).filter(|_| !workload.is_removed);
                if version.is_none() || !workload.only_stops_a_failure(&workload.current) {
                    workload.stable = version;
                }
                // A version that has missed its deadline, and was not reverted, may still arrive.
                workload
                    .outcomes
                    .extend(version.map(|it| (it, Outcome::Succeeded)));
            }
        }
        self.wake_dependents_of(name);
    }

    /// Has the services that wait for this service or job look at it again.
    pub(super) fn wake_dependents_of(&mut self, name: &Name) {
        let dependents = self.waits.dependents.remove(name);
        self.unplanned.extend(dependents.into_iter().flatten());
    }

    /// Has all services that wait look at their dependencies again.
    pub(super) fn wake_dependents(&mut self) {
        let all = std::mem::take(&mut self.waits).dependents;
        self.unplanned.extend(all.into_values().flatten());
    }
}
