//! The volumes in the store, and their indexes.
//!
//! An idle instance refers to the current copies of its volumes, and is on their agent. [`Store::settle`] sees to that.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;

use crate::request::Refusal;
use crate::scheduler::Changed;
use crate::scheduler::parts::{Store, set_member};
use crate::state::{CopyState, Instance, Owner, Phase, Volume, VolumeCopy, VolumeName};
use crate::{MoveId, Timestamp, VolumeId};

/// Finds volumes without visiting all of them.
#[derive(Debug, Clone, Default)]
pub(super) struct VolumeIndex {
    by_copy: BTreeMap<VolumeId, VolumeName>,
    /// The volumes with an unfinished move or import.
    moving: BTreeSet<VolumeName>,
    /// Those with a copy that is destroyed once no task has it.
    discarding: BTreeSet<VolumeName>,
    /// Those that have changed since their descriptions were last sent.
    edited: BTreeSet<VolumeName>,
    /// The copies on which this leader has launched or seen a task.
    trusted: BTreeSet<VolumeId>,
    /// The copies on which a task could not start, until their agents are asked about their folders.
    suspects: BTreeSet<VolumeId>,
}

impl VolumeIndex {
    pub(super) fn update(&mut self, old: Option<&Volume>, new: &Volume) {
        for copy in old.iter().flat_map(|it| &it.copies) {
            self.by_copy.remove(&copy.id);
            if new.current().is_none_or(|it| it.id != copy.id) {
                self.trusted.remove(&copy.id);
            }
        }
        let ids = new.copies.iter().map(|it| it.id.clone());
        self.by_copy.extend(ids.map(|id| (id, new.name.clone())));
        self.edited.insert(new.name.clone());
        let has_discarded = new.copies.iter().any(|it| it.state == CopyState::Discarded);
        set_member(&mut self.moving, &new.name, new.moving.is_some());
        set_member(&mut self.discarding, &new.name, has_discarded);
    }
}

impl Store {
    /// Returns the copy with this ID, and its volume.
    pub(crate) fn copy(&self, id: &str) -> Option<(Arc<Volume>, VolumeCopy)> {
        let volume = self.volumes.get(self.volume_index.by_copy.get(id)?)?;
        let copy = volume.copies.iter().find(|it| it.id.as_str() == id)?;
        Some((Arc::clone(volume), copy.clone()))
    }

    /// Returns whether a volume has this copy, or it is to be destroyed.
    pub(crate) fn knows_copy(&self, id: &str) -> bool {
        self.volume_index.by_copy.contains_key(id) || self.discarded_volumes.contains_key(id)
    }

    pub(super) fn trust(&mut self, id: &VolumeId) {
        if self
            .copy(id.as_str())
            .is_some_and(|(_, it)| it.is_current())
        {
            self.volume_index.trusted.insert(id.clone());
        }
    }

    /// Returns whether this leader has launched or seen a task on a current copy.
    pub(crate) fn is_trusted(&self, id: &VolumeId) -> bool {
        self.volume_index.trusted.contains(id)
    }

    /// Records that a task could not start, perhaps because the folder of a copy with data is gone.
    pub(crate) fn suspect_folders(&mut self, instance: &Instance) {
        for id in instance.copies() {
            if self
                .copy(id.as_str())
                .is_some_and(|(_, copy)| copy.state == CopyState::Current)
            {
                self.volume_index.suspects.insert(id.clone());
            }
        }
    }

    pub(crate) fn take_suspects(&mut self) -> BTreeSet<VolumeId> {
        mem::take(&mut self.volume_index.suspects)
    }

    pub(crate) fn take_edited_volumes(&mut self) -> BTreeSet<VolumeName> {
        mem::take(&mut self.volume_index.edited)
    }

    /// Returns a copy that a request names.
    pub(crate) fn existing_copy(
        &self,
        id: &VolumeId,
    ) -> Result<(Arc<Volume>, VolumeCopy), Refusal> {
        let found = self.copy(id.as_str());
        let found = found.filter(|(_, it)| it.state != CopyState::Discarded);
        found.ok_or_else(|| Refusal::UnknownVolume(id.clone()))
    }

    /// Returns the volumes with an unfinished move or import.
    pub(crate) fn moving_volumes(&self) -> Vec<Arc<Volume>> {
        self.look_up(&self.volume_index.moving)
    }

    /// Returns the volumes of one move.
    pub(crate) fn volumes_of_move(&self, id: &MoveId) -> Vec<Arc<Volume>> {
        let mut all = self.moving_volumes();
        all.retain(|it| it.moving.as_ref().is_some_and(|it| it.id == *id));
        all
    }

    /// Returns whether a move waits for an offer of its destination.
    pub(crate) fn awaits_destination(&self) -> bool {
        let mut moving = self.moving_volumes().into_iter();
        moving.any(|it| it.awaited_destination().is_some())
    }

    pub(crate) fn volumes_with_discarded_copies(&self) -> Vec<Arc<Volume>> {
        self.look_up(&self.volume_index.discarding)
    }

    fn look_up(&self, names: &BTreeSet<VolumeName>) -> Vec<Arc<Volume>> {
        let found = names.iter().filter_map(|it| self.volumes.get(it));
        found.cloned().collect()
    }

    /// Changes a volume. It exists from its first copy or move on, and until it has neither.
    pub(crate) fn edit_volume(&mut self, name: &VolumeName, change: impl FnOnce(&mut Volume)) {
        let old = self.volumes.get(name).cloned();
        let mut new = (old.as_deref().cloned()).unwrap_or_else(|| Volume::new(name.clone()));
        change(&mut new);
        // A move ends when its volume loses or changes the copy that it was to replace.
        let current = |it: &Volume| it.current().map(|it| it.id.clone());
        if old
            .as_deref()
            .is_some_and(|old| old.moving.is_some() && current(old) != current(&new))
        {
            new.cancel_move();
        }
        if old.as_deref() == Some(&new) {
            return;
        }
        self.volume_index.update(old.as_deref(), &new);
        if new.copies.is_empty() && new.moving.is_none() {
            self.state.volumes.remove(name);
        } else {
            self.state.volumes.insert(name.clone(), new.into());
        }
        let group = match &name.owner {
            Owner::Group(group) => Some(group.clone()),
            Owner::Instance(workload, _) => {
                self.edit(workload);
                None
            }
        };
        self.changes.extend(group.map(Changed::GroupVolumes));
    }

    /// Changes the copy with this ID, if there is one.
    pub(crate) fn edit_copy(&mut self, id: &VolumeId, change: impl FnOnce(&mut VolumeCopy)) {
        if let Some(name) = self.volume_index.by_copy.get(id).cloned() {
            self.edit_volume(&name, |it| it.copy_mut(id).map_or((), change));
        }
    }

    /// Adds a copy as the volume's next generation.
    pub(crate) fn add_copy(&mut self, name: &VolumeName, mut copy: VolumeCopy) {
        self.edit_volume(name, |volume| {
            copy.generation = volume.next_generation();
            volume.copies.push(copy);
        });
    }

    /// Brings an instance without a task to the current copies of its volumes. Removes it if there are none, and adds it
    /// if it has got some. Returns whether it was added.
    pub(crate) fn settle(&mut self, owner: &Owner, now: Timestamp) -> bool {
        let Owner::Instance(name, id) = owner else {
            return false;
        };
        let Some(workload) = self.workloads.get(name).cloned() else {
            return false;
        };
        let old = workload.instances.get(id);
        if old.is_some_and(|it| it.phase != Phase::Idle) {
            return false;
        }
        let volumes: Vec<_> = self.owned_by(owner.clone()).cloned().collect();
        let current = || {
            volumes
                .iter()
                .filter_map(|it| Some((&it.name.name, it.current()?)))
        };
        let Some((_, first)) = current().next() else {
            if let Some(old) = old {
                self.remove_instance(name, old);
                for volume in &volumes {
                    self.edit_volume(&volume.name, |it| it.launches = old.launches);
                }
            }
            return false;
        };
        let mut new = old.map(|it| Instance::clone(it)).unwrap_or_else(|| {
            let launches = volumes.iter().map(|it| it.launches).fold(1, u32::max);
            Instance::idle(id, workload.serving(), launches, now)
        });
        new.agent = Arc::clone(&first.agent);
        new.volumes = current()
            .map(|(path, it)| (path.clone(), it.id.clone()))
            .collect();
        if old.is_none_or(|old| **old != new) {
            self.put_instance(name, new);
        }
        old.is_none()
    }

    /// Does the same. An instance that is added becomes the spare that starts last, since another may have taken its part.
    pub(crate) fn settle_as_spare(&mut self, owner: &Owner, now: Timestamp) {
        if self.settle(owner, now)
            && let Owner::Instance(name, id) = owner
            && let Some(workload) = self.edit(name)
        {
            workload.spares.retain(|it| it != id);
            workload.spares.insert(0, id.clone());
        }
    }
}
