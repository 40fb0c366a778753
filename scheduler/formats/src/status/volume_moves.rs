//! The move of an instance's volumes, and the volumes that should move.

use std::collections::BTreeMap;

use model::AgentId;
use scheduler_core::spec::Task;
use scheduler_core::state::{CopyState, MoveStage, State, VolumeName, Workload};
use scheduler_core::{MoveId, VolumeId, shell_word};
use serde::{Deserialize, Serialize};

/// An unfinished move of an instance's volumes, with those that they are connected with.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MoveStatus {
    /// The ID that its further steps must name.
    pub id: MoveId,
    /// The ID of the destination.
    pub to: AgentId,
    /// Its progress.
    pub stage: MoveStage,
    /// Whether no task has the volumes.
    pub is_stopped: bool,
    /// The ID of each new volume, by the ID of the present one. Empty until the destination has offered room.
    pub copies: BTreeMap<VolumeId, VolumeId>,
    /// For an import, the ID of each new copy by its path. Empty until the destination has offered room.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub imported: BTreeMap<String, VolumeId>,
}

impl MoveStatus {
    /// Describes the move of the volume with this ID, if it has one.
    pub fn of(state: &State, volume: &VolumeId) -> Option<Self> {
        let (volume, copy) = state.find_copy(volume)?;
        let takes_part = copy.is_current() || copy.state == CopyState::Incoming;
        let own = volume.moving.as_ref().filter(|_| takes_part)?;
        Self::with_id(state, &own.id)
    }

    /// Describes a move or an import, unless it has ended.
    pub fn with_id(state: &State, id: &MoveId) -> Option<Self> {
        let moving: Vec<_> = state.moving(id).collect();
        let own = moving.first()?.moving.as_ref()?;
        let mut stages = moving
            .iter()
            .filter_map(|it| Some(&it.moving.as_ref()?.stage));
        let refusal = stages.find(|it| matches!(it, MoveStage::Refused(_)));
        let has_room = moving.iter().all(|it| it.incoming().is_some());
        let with_data = moving
            .iter()
            .filter(|it| has_room && !it.name.is_placeholder());
        let incoming = with_data
            .clone()
            .filter_map(|it| Some((it.name.path(), it.incoming()?.id.clone())));
        let copies =
            with_data.filter_map(|it| Some((it.current()?.id.clone(), it.incoming()?.id.clone())));
        Some(Self {
            id: own.id.clone(),
            to: own.to.clone(),
            stage: refusal.unwrap_or(&own.stage).clone(),
            imported: incoming.filter(|_| own.is_import).collect(),
            is_stopped: own.is_import || moving.iter().all(|it| state.is_at_rest(it)),
            copies: copies.collect(),
        })
    }
}

/// Returns the commands that end a move whose command has fallen silent.
pub(super) fn interrupted(workload: &Workload, state: &State) -> Option<String> {
    let shared = workload
        .volume_names()
        .into_iter()
        .filter_map(|it| state.group_volume(&workload.name, it));
    state.own_volumes(&workload.name).chain(shared).find_map(|volume| {
        let own = volume.moving.as_ref()?;
        let copy = volume.incoming().filter(|_| own.stage == MoveStage::Interrupted)?;
        let (name, host) = (word(&volume.name), &copy.agent.host);
        Some(format!(
            "Its move to {host} was interrupted. `mesos volumes move {name} {host}` begins it again, and \
             `mesos volumes move {name} --cancel` frees its disk space there."
        ))
    })
}

/// Returns the way in which a task's constraints contradict the place of a workload's volumes, to follow the word
/// "constraints".
pub(crate) fn contradiction(workload: &Workload, task: &Task) -> Option<String> {
    let instance = *workload.misplaced(task).first()?;
    let volume = VolumeName::of_instance(
        &workload.name,
        &instance.id,
        instance.volumes.keys().next_back()?,
    );
    let (name, host) = (word(&volume), &instance.agent.host);
    Some(format!(
        "rule out {host}, but {name} stays there with its volume. `mesos volumes move {name} HOST` moves both"
    ))
}

fn word(volume: &VolumeName) -> String {
    shell_word(&volume.to_string()).to_string()
}
