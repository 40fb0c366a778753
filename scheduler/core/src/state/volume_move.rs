//! The move of volumes to another agent.

use std::sync::Arc;

use model::AgentId;
use serde::{Deserialize, Serialize};

use super::{CopyState, Instance, State, Volume, VolumeCopy, Workload};
use crate::placement::Constraints;
use crate::spec::Task;
use crate::{MoveId, Timestamp};

/// A move that a user has begun. The user's command copies the data, while the scheduler keeps the consumers stopped.
///
/// All volumes that move together have one of these, with the same ID.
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
    /// Whether the data comes from an archive, because the volume has no copy within reach.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_import: bool,
    /// The size that an import gives a group's volume, unless a definition or an earlier copy has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub megabytes: Option<u64>,
}

/// The progress of a move.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MoveStage {
    /// The consumers run on, while the incoming copy is created.
    Preparing,
    /// The destination can't take the volume or its instance, for this reason.
    Refused(String),
    /// The consumers are being stopped or have stopped, and are not launched.
    Copying,
    /// The command has fallen silent, so the consumers run on the current copy again.
    Interrupted,
}

impl Volume {
    /// Returns the incoming copy, while no task may start because that is being filled.
    pub fn being_filled(&self) -> Option<&VolumeCopy> {
        let own = self.moving.as_ref()?;
        self.incoming().filter(|_| own.stage == MoveStage::Copying)
    }

    /// Returns the destination of its move, while that waits for an offer.
    pub(crate) fn awaited_destination(&self) -> Option<&AgentId> {
        let own = self.moving.as_ref()?;
        (own.stage == MoveStage::Preparing && self.incoming().is_none()).then_some(&own.to)
    }

    /// Returns whether a copy will never have a task: it has a successor, or its move was interrupted.
    pub(crate) fn gets_no_task_on(&self, copy: &VolumeCopy) -> bool {
        if copy.state == CopyState::Incoming {
            return (self.moving.as_ref()).is_some_and(|own| own.stage == MoveStage::Interrupted);
        }
        !copy.is_current() && copy.successor().is_some()
    }

    /// Ends its move, and has the incoming copy destroyed.
    pub(crate) fn cancel_move(&mut self) {
        self.moving = None;
        self.discard(|it| it.state == CopyState::Incoming);
    }
}

impl State {
    /// Returns the volumes that can only move together with this one: the connected ones on its agent, and itself.
    pub(crate) fn bound_to(&self, volume: &Volume) -> Vec<&Arc<Volume>> {
        let agent = volume.current().map(|it| &it.agent.id);
        let mut all = self.connected_volumes(&volume.name);
        all.retain(|it| {
            let instance = self.instance_of(&it.name.owner);
            it.current().is_some_and(|it| Some(&it.agent.id) == agent)
                && instance.is_none_or(|(_, it)| it.keeps_volumes())
        });
        all
    }

    /// Iterates over the volumes of a move. It visits all volumes.
    pub fn moving(&self, id: &MoveId) -> impl Iterator<Item = &Arc<Volume>> {
        (self.volumes.values()).filter(|it| it.moving.as_ref().is_some_and(|it| it.id == *id))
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
        for instance in self.volume_holders() {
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
