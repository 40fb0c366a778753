//! The workloads that must be planned again, and the outside facts that the others' plans wait for.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use super::set_member;
use crate::Name;
use crate::plan::{Plan, Wait};
use crate::state::Workload;

#[derive(Debug, Clone, Default)]
pub(crate) struct PlanQueue {
    due: BTreeSet<Name>,
    /// The workloads whose plans depend on agents, quota or proxies.
    cluster_watchers: BTreeSet<Name>,
    /// The workloads that wait for each service or job. An entry is used once, and the next plan adds it again.
    dependents: BTreeMap<Name, BTreeSet<Name>>,
}

impl PlanQueue {
    /// Records what a workload's new plan waits for.
    pub(crate) fn watch(&mut self, workload: &Workload, wait: Option<&Wait>, plan: &Plan) {
        let name = &workload.name;
        set_member(&mut self.cluster_watchers, name, plan.watches_cluster);
        let first = match wait {
            Some(Wait::For(first) | Wait::EarlierRun(first, _)) => first,
            // Any entry has it planned again after a new definition, which may give it a dependency to wait for.
            Some(Wait::Agents) => name,
            _ => return,
        };
        // The failure of any of its jobs ends the wait, too.
        for awaited in workload.gates.jobs.keys().chain([first]) {
            let dependents = self.dependents.entry(awaited.clone()).or_default();
            dependents.insert(name.clone());
        }
    }

    pub(crate) fn forget(&mut self, name: &Name) {
        self.cluster_watchers.remove(name);
    }

    pub(crate) fn watches_cluster(&self) -> bool {
        !self.cluster_watchers.is_empty()
    }

    pub(crate) fn add<'a>(&mut self, names: impl IntoIterator<Item = &'a Name>) {
        self.due.extend(names.into_iter().cloned());
    }

    pub(crate) fn add_cluster_watchers(&mut self) {
        self.due.extend(self.cluster_watchers.iter().cloned());
    }

    pub(crate) fn add_cluster_watchers_in(&mut self, group: &Name) {
        // Names with the same beginning are neighbours, so the others are not visited.
        let near = self.cluster_watchers.range::<Name, _>(group..);
        let near = near.take_while(|it| it.as_str().starts_with(group.as_str()));
        self.due
            .extend(near.filter(|it| it.is_within(group)).cloned());
    }

    pub(crate) fn add_cluster_watchers_among<'a>(&mut self, names: impl Iterator<Item = &'a Name>) {
        let watchers = names.filter(|it| self.cluster_watchers.contains(*it));
        self.due.extend(watchers.cloned());
    }

    pub(crate) fn add_dependents_of(&mut self, name: &Name) {
        let dependents = self.dependents.remove(name);
        self.due.extend(dependents.unwrap_or_default());
    }

    pub(crate) fn add_all_dependents(&mut self) {
        let all = mem::take(&mut self.dependents);
        self.due.extend(all.into_values().flatten());
    }

    pub(crate) fn take_due(&mut self) -> BTreeSet<Name> {
        mem::take(&mut self.due)
    }
}
