//! The move of an instance's volumes, and the volumes that should move.

use std::collections::BTreeMap;

use model::AgentId;
use scheduler_core::spec::Task;
use scheduler_core::state::{Instance, MoveStage, State, Workload};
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
}

impl MoveStatus {
    /// Describes the move of the volume with this ID, if it has one.
    pub fn of(state: &State, volume: &VolumeId) -> Option<Self> {
        let (workload, instance) = state.holder_of(volume)?;
        let (own, moving) = (
            instance.volume_move.as_ref()?,
            state.moving_with(workload, instance),
        );
        let instances = || moving.iter().map(|it| it.1);
        let mut stages = instances().filter_map(|it| Some(&it.volume_move.as_ref()?.stage));
        let refusal = stages.find(|it| matches!(it, MoveStage::Refused(_)));
        let has_room = instances().all(|it| it.unfinished_copy().is_some());
        let with_data = instances().filter(|it| has_room && !it.has_only_placeholder());
        let copies = with_data.flat_map(Instance::copied_volumes);
        Some(Self {
            id: own.id.clone(),
            to: own.to.clone(),
            stage: refusal.unwrap_or(&own.stage).clone(),
            is_stopped: moving
                .iter()
                .all(|(workload, it)| state.is_at_rest(workload, it)),
            copies: copies
                .map(|(old, new)| (old.clone(), new.clone()))
                .collect(),
        })
    }
}

/// Returns the commands that end a move whose command has fallen silent.
pub(super) fn interrupted(workload: &Workload) -> Option<String> {
    workload.volume_holders().find_map(|instance| {
        let own = instance.volume_move.as_ref()?;
        let copy = own.copy.as_ref().filter(|_| own.stage == MoveStage::Interrupted)?;
        let (name, host) = (name_of(workload, instance), &copy.agent.host);
        Some(format!(
            "Its move to {host} was interrupted. `mesos volumes move {name} {host}` begins it again, and \
             `mesos volumes move {name} --cancel` frees its room there."
        ))
    })
}

/// Returns the way in which a task's constraints contradict the place of a workload's volumes, to follow the word
/// "constraints".
pub(crate) fn contradiction(workload: &Workload, task: &Task) -> Option<String> {
    let instance = *workload.misplaced(task).first()?;
    let (name, host) = (name_of(workload, instance), &instance.agent.host);
    Some(format!(
        "rule out {host}, but {name} stays there with its volume. `mesos volumes move {name} HOST` moves both"
    ))
}

fn name_of(workload: &Workload, instance: &Instance) -> String {
    shell_word(&workload.name_of(instance)).to_string()
}
