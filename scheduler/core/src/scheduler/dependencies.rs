//! The order of rollouts. A service waits for its own dependencies, and for nothing else.

use std::ops::Bound;

use super::Scheduler;
use super::deploy::Edits;
use crate::state::{Stage, Workload};
use crate::{Name, Timestamp, Version};

impl Scheduler {
    /// Returns the dependencies of a service and of the groups above it, after the edits.
    pub(super) fn dependencies(&self, edits: &Edits, name: &Name) -> Vec<Name> {
        let Some(service) = self.spec_after(edits, name).and_then(|it| it.service()) else {
            return Vec::new();
        };
        let mut all = service.dependencies.clone();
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

    /// Begins the rollout of a service that waits, or returns a service that it still waits for.
    pub(super) fn start_unless_waiting(&mut self, name: &Name, now: Timestamp) -> Option<Name> {
        let Stage::Waiting { since, .. } = self.state.workloads.get(name)?.stage else {
            return None;
        };
        let dependencies = self.dependencies(&Edits::default(), name);
        let mut unfinished = dependencies.iter();
        let Some(other) = unfinished.find_map(|it| self.unfinished_within(it, name, since)) else {
            self.edit_quietly(name)?.stage = Stage::Started(now);
            return None;
        };
        let dependents = self.dependents.entry(other.clone()).or_default();
        dependents.insert(name.clone());
        Some(other)
    }

    /// Returns a service other than `own` that is `group` or within it, and has a change from `since`
    /// or later that is not rolled out. That may be a forced change, in a deployment of its own.
    fn unfinished_within(&self, group: &Name, own: &Name, since: Version) -> Option<Name> {
        // Names with the same beginning are neighbours, so the others are not visited.
        let range = (Bound::Included(group), Bound::Unbounded);
        let near = self.state.workloads.range::<_, Name>(range);
        let near = near.take_while(|(name, _)| name.as_str().starts_with(group.as_str()));
        let is_unfinished = |it: &Workload| it.stage != Stage::Done && it.current.version >= since;
        let mut members = near.filter(|(name, _)| name.is_within(group) && *name != own);
        let (name, _) = members.find(|(_, it)| !it.is_removed && is_unfinished(it))?;
        Some(name.clone())
    }

    /// Records that a workload has all that its target asks for.
    pub(super) fn rolled_out(&mut self, name: &Name) {
        let stage = self.state.workloads.get(name).map(|it| it.stage);
        if matches!(stage, Some(Stage::Started(_)))
            && let Some(workload) = self.edit_quietly(name)
        {
            workload.stage = Stage::Done;
            let dependents = self.dependents.remove(name);
            self.unplanned.extend(dependents.into_iter().flatten());
        }
    }

    /// Has all services that wait look at their dependencies again.
    pub(super) fn wake_dependents(&mut self) {
        let all = std::mem::take(&mut self.dependents);
        self.unplanned.extend(all.into_values().flatten());
    }
}
