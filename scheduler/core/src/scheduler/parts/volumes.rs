//! An index of the persistent volumes that need attention, so that an offer or a list of agents need not visit all.

use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;

use model::AgentId;

use super::{Store, set_member};
use crate::scheduler::Changed;
use crate::spec::Resources;
use crate::state::{Instance, Phase, Workload};
use crate::{Name, VolumeId};

#[derive(Debug, Clone, Default)]
pub(crate) struct Volumes {
    /// The services with volumes that no reachable task uses. Those may appear under a new agent ID.
    unused: BTreeSet<Name>,
    /// The services with an unreachable task on its volumes.
    unreachable: BTreeSet<Name>,
    /// The services with volumes from a release that did not store their disks.
    without_disks: BTreeSet<Name>,
    /// The services for which more is reserved than their tasks use.
    oversized: BTreeSet<Name>,
    /// The workloads with a move that waits for an offer of its destination.
    preparing: BTreeSet<Name>,
    /// The discarded volumes that must be offered before they can be destroyed.
    sought: BTreeSet<VolumeId>,
    /// The agents with unused volumes that an operator has marked as gone since the latest list.
    gone_agents: BTreeSet<AgentId>,
    changes: BTreeSet<Changed>,
}

impl Volumes {
    /// Updates the entries of a workload.
    pub(crate) fn index(&mut self, workload: &Workload) {
        let update = |set: &mut BTreeSet<Name>, test: &dyn Fn(&Instance) -> bool| {
            set_member(set, &workload.name, workload.volume_holders().any(test));
        };
        let lacks_disks = |it: &Instance| it.disks.is_empty() && !it.is_abandoned;
        update(&mut self.unused, &is_unused);
        update(&mut self.unreachable, &|it| it.phase == Phase::Unreachable);
        update(&mut self.without_disks, &lacks_disks);
        update(&mut self.oversized, &|it| excess(workload, it).is_some());
        update(&mut self.preparing, &|it| {
            it.awaited_destination().is_some()
        });
    }

    /// Returns the instances with volumes that have no reachable task.
    pub(crate) fn unused(&self, store: &Store) -> Vec<(Arc<Workload>, Arc<Instance>)> {
        // A workload that has changed in this batch is not indexed yet.
        let names: BTreeSet<_> = self.unused.iter().chain(store.edited()).collect();
        let mut all = store.instances_of(names);
        all.retain(|(_, it)| it.keeps_volumes() && is_unused(it));
        all
    }

    pub(crate) fn has_unreachable(&self) -> bool {
        !self.unreachable.is_empty()
    }

    pub(crate) fn without_disks(&self) -> &BTreeSet<Name> {
        &self.without_disks
    }

    pub(crate) fn oversized(&self) -> &BTreeSet<Name> {
        &self.oversized
    }

    pub(crate) fn preparing(&self) -> &BTreeSet<Name> {
        &self.preparing
    }

    pub(crate) fn need_offers(&self) -> bool {
        !self.oversized.is_empty() || !self.sought.is_empty() || !self.preparing.is_empty()
    }

    /// Asks again for the offers that were declined.
    pub(crate) fn ask_for_offers(&mut self) {
        self.changes.insert(Changed::VolumesNeedOffers);
    }

    pub(crate) fn seek(&mut self, id: VolumeId) {
        if self.sought.insert(id) {
            self.ask_for_offers();
        }
    }

    pub(crate) fn stop_seeking(&mut self, id: &VolumeId) {
        self.sought.remove(id);
    }

    /// Records that an agent is gone. Returns whether that is new, and an instance waits for the agent.
    pub(crate) fn record_gone(&mut self, agent: &AgentId, store: &Store) -> bool {
        let mut unused = self.unused(store).into_iter();
        unused.any(|(_, it)| it.agent.id == *agent && !it.is_abandoned)
            && self.gone_agents.insert(agent.clone())
    }

    pub(crate) fn take_gone_agents(&mut self) -> BTreeSet<AgentId> {
        mem::take(&mut self.gone_agents)
    }

    pub(crate) fn take_changes(&mut self) -> BTreeSet<Changed> {
        mem::take(&mut self.changes)
    }
}

fn is_unused(instance: &Instance) -> bool {
    matches!(instance.phase, Phase::Idle | Phase::Unreachable)
}

/// Returns the reserved resources that an instance does not use. During a deployment, a revert may
/// need them.
pub(crate) fn excess(workload: &Workload, instance: &Instance) -> Option<Resources> {
    let is_settled = workload.deployment.is_none() && instance.phase == Phase::Running;
    let reserved = instance.reserved.filter(|_| is_settled)?;
    let excess = reserved.beyond(workload.spec_of(instance).task.total_resources());
    (excess != Resources::NONE).then_some(excess)
}
