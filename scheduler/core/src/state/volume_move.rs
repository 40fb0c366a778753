//! The move of an instance's volumes to another agent.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::AgentId;
use serde::{Deserialize, Serialize};

use super::{Agent, Disk, Instance, Phase, State, Workload};
use crate::placement::Constraints;
use crate::spec::{Resources, Task};
use crate::{MoveId, Timestamp, VolumeId};

/// A move that a user has begun. The user's command copies the data, while the scheduler keeps the instance stopped.
///
/// All instances that move together have one of these, with the same ID.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct VolumeMove {
    /// The ID that later steps must name, so that a command can't finish with data from an earlier move.
    pub id: MoveId,
    /// The ID of the destination.
    pub to: AgentId,
    /// The time of its start.
    pub since: Timestamp,
    /// Its progress.
    pub stage: MoveStage,
    /// The new volumes, once an offer has had room for them. No task gets them before the move is finished.
    pub copy: Option<VolumeCopy>,
}

/// The progress of a move.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MoveStage {
    /// The instance runs on, while its new volumes are created.
    Preparing,
    /// The destination can't take the instance, for this reason.
    Refused(String),
    /// The instance is being stopped or has stopped, and is not launched.
    Copying,
    /// The command has fallen silent, so the instance runs on its old volumes again.
    Interrupted,
}

/// The volumes on a move's destination. The fields become those of the instance.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct VolumeCopy {
    /// The destination.
    pub agent: Arc<Agent>,
    /// The ID of each volume, by its path.
    pub volumes: BTreeMap<String, VolumeId>,
    /// The disk of each volume, by its ID.
    pub disks: BTreeMap<VolumeId, Disk>,
    /// The resources that are reserved beside the volumes.
    pub reserved: Option<Resources>,
}

impl Instance {
    /// Returns the new volumes of its unfinished move.
    pub fn unfinished_copy(&self) -> Option<&VolumeCopy> {
        self.volume_move.as_ref()?.copy.as_ref()
    }

    /// Iterates over the IDs of its volumes, each with that of the new one in its unfinished move.
    pub fn copied_volumes(&self) -> impl Iterator<Item = (&VolumeId, &VolumeId)> {
        let copies = self
            .unfinished_copy()
            .into_iter()
            .flat_map(|it| &it.volumes);
        copies.filter_map(|(path, new)| Some((self.volumes.get(path)?, new)))
    }

    /// Returns whether it must not run, because its volumes are being copied.
    pub fn is_being_copied(&self) -> bool {
        (self.volume_move.as_ref()).is_some_and(|it| it.stage == MoveStage::Copying)
    }

    /// Returns the destination of its move, while that waits for an offer.
    pub(crate) fn awaited_destination(&self) -> Option<&AgentId> {
        let own = self.volume_move.as_ref()?;
        (own.stage == MoveStage::Preparing && own.copy.is_none()).then_some(&own.to)
    }
}

impl State {
    /// Returns the instances that can only move together with this one: the copies and sharers that it is connected with
    /// on its agent, and itself.
    pub(crate) fn bound_to<'a>(
        &'a self,
        workload: &'a Arc<Workload>,
        instance: &'a Instance,
    ) -> Vec<(&'a Arc<Workload>, &'a Instance)> {
        let mut all = vec![(workload, instance)];
        for other in self.connected(workload) {
            let placeholders = other
                .volume_holders()
                .filter(|it| it.has_only_placeholder());
            let holders = other
                .site_holders()
                .chain(placeholders.filter(|it| !it.is_abandoned));
            let near =
                holders.filter(|it| it.agent.id == instance.agent.id && it.id != instance.id);
            all.extend(near.map(|it| (other, it)));
        }
        all
    }

    /// Returns the instances of an instance's move, including itself. Returns none if it has no move.
    pub fn moving_with<'a>(
        &'a self,
        workload: &'a Arc<Workload>,
        instance: &Instance,
    ) -> Vec<(&'a Arc<Workload>, &'a Instance)> {
        let Some(own) = &instance.volume_move else {
            return Vec::new();
        };
        let others = self
            .neighbours(&workload.name)
            .filter(|it| it.name != workload.name);
        let all = [workload].into_iter().chain(others);
        let holders = all.flat_map(|it| it.volume_holders().map(move |holder| (it, holder)));
        holders
            .filter(|(_, it)| it.volume_move.as_ref().is_some_and(|it| it.id == own.id))
            .collect()
    }

    /// Returns whether no task has the volumes of an instance.
    pub fn is_at_rest(&self, workload: &Workload, instance: &Instance) -> bool {
        instance.phase == Phase::Idle && !self.is_mounted(workload, instance)
    }
}

impl Workload {
    /// Returns the instances that a task's constraints would not allow where their volumes are.
    pub fn misplaced(&self, task: &Task) -> Vec<&Instance> {
        if task.constraints.is_empty() || !task.has_persistent_volumes() {
            return Vec::new();
        }
        let (alone, mut together) = (Constraints::of(task), Constraints::of(task));
        let mut misplaced = Vec::new();
        for instance in self.volume_holders().filter(|it| !it.is_abandoned) {
            let is_spare = self.spares.contains(&instance.id);
            let constraints = if is_spare { &alone } else { &together };
            if constraints.rule_out(&instance.agent) {
                misplaced.push(instance);
            } else if !is_spare {
                together.add(&instance.agent);
            }
        }
        misplaced
    }
}
