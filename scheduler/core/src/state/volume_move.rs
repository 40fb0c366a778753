//! The move of an instance's volumes to another agent.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::AgentId;
use serde::{Deserialize, Serialize};

use super::{Agent, Disk, Instance, Workload};
use crate::placement::Constraints;
use crate::spec::{Resources, Task};
use crate::{MoveId, Timestamp, VolumeId};

/// A move that a user has begun. The user's command copies the data, while the scheduler keeps the instance stopped.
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
