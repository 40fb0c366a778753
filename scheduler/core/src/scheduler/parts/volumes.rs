//! The work on volumes that only this leader knows of, so that an offer need not visit all instances.

use std::collections::BTreeSet;
use std::mem;

use super::set_member;
use crate::scheduler::Changed;
use crate::spec::Resources;
use crate::state::{Instance, Phase, Workload};
use crate::{Name, VolumeId};

#[derive(Debug, Clone, Default)]
pub(crate) struct Volumes {
    /// The workloads with an unreachable task on its volumes.
    unreachable: BTreeSet<Name>,
    /// The services for which more is reserved than their tasks use.
    oversized: BTreeSet<Name>,
    /// The copies that must be offered before they can be destroyed, or their reservations released.
    sought: BTreeSet<VolumeId>,
    changes: BTreeSet<Changed>,
}

impl Volumes {
    /// Updates the entries of a workload.
    pub(crate) fn index(&mut self, workload: &Workload) {
        let update = |set: &mut BTreeSet<Name>, test: &dyn Fn(&Instance) -> bool| {
            set_member(set, &workload.name, workload.volume_holders().any(test));
        };
        update(&mut self.unreachable, &|it| it.phase == Phase::Unreachable);
        update(&mut self.oversized, &|it| excess(workload, it).is_some());
    }

    pub(crate) fn has_unreachable(&self) -> bool {
        !self.unreachable.is_empty()
    }

    pub(crate) fn oversized(&self) -> &BTreeSet<Name> {
        &self.oversized
    }

    pub(crate) fn need_offers(&self) -> bool {
        !self.oversized.is_empty() || !self.sought.is_empty()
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

    pub(crate) fn take_changes(&mut self) -> BTreeSet<Changed> {
        mem::take(&mut self.changes)
    }
}

/// Returns the reserved resources that an instance does not use. During a deployment, a revert may
/// need them.
pub(crate) fn excess(workload: &Workload, instance: &Instance) -> Option<Resources> {
    let is_settled = workload.deployment.is_none() && instance.phase == Phase::Running;
    let reserved = instance.reserved.filter(|_| is_settled)?;
    let excess = reserved.beyond(workload.spec_of(instance).task.total_resources());
    (excess != Resources::NONE).then_some(excess)
}
