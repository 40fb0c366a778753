//! The move of an instance's volumes, and the volumes that should move.

use std::collections::BTreeMap;

use model::AgentId;
use scheduler_core::spec::Task;
use scheduler_core::state::{Instance, MoveStage, Phase, Workload};
use scheduler_core::{MoveId, VolumeId, shell_word};
use serde::{Deserialize, Serialize};
use task_names::shown_in;

/// An unfinished move of an instance's volumes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MoveStatus {
    /// The ID that its further steps must name.
    pub id: MoveId,
    /// The ID of the destination.
    pub to: AgentId,
    /// Its progress.
    pub stage: MoveStage,
    /// Whether the instance has no task.
    pub is_stopped: bool,
    /// The ID of each new volume, by the ID of the present one. Empty until the destination has offered room.
    pub copies: BTreeMap<VolumeId, VolumeId>,
}

impl MoveStatus {
    /// Describes an instance's move, if it has one.
    pub fn of(instance: &Instance) -> Option<Self> {
        let own = instance.volume_move.as_ref()?;
        let copies = own.copy.iter().flat_map(|it| &it.volumes);
        let copies = copies
            .filter_map(|(path, new)| Some((instance.volumes.get(path)?.clone(), new.clone())));
        Some(Self {
            id: own.id.clone(),
            to: own.to.clone(),
            stage: own.stage.clone(),
            is_stopped: instance.phase == Phase::Idle,
            copies: copies.collect(),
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
    shell_word(&shown_in(workload.name.as_str(), instance.id.as_str())).to_string()
}
