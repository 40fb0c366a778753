//! The summary of a persistent volume.

use model::AgentId;
use scheduler_core::state::{Instance, Workload};
use scheduler_core::{InstanceId, VolumeId};
use serde::{Deserialize, Serialize};

/// A persistent volume of a service or job, or one that a removal has left.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct VolumeStatus {
    /// Its ID.
    pub id: VolumeId,
    /// The service or job that it belongs to.
    pub service: String,
    /// The ID of its instance. The volumes of an instance are destroyed together.
    pub instance: InstanceId,
    /// Its path in the task's sandbox.
    pub path: String,
    /// Its size.
    pub megabytes: Option<u64>,
    /// The host name of its agent.
    pub host: String,
    /// The ID of its agent.
    pub agent_id: AgentId,
    /// Its folder on the agent. A relative one is in the agent's `--work_dir`. `None` for a
    /// volume of an earlier release until the master has listed it.
    pub folder: Option<String>,
    /// `in use`; `idle` between a job's runs; `spare` after scaling down; `left` by a removal; `abandoned` with its agent;
    /// or the `old copy` that a move has left.
    pub state: String,
    /// Whether its instance runs, or is meant to.
    #[serde(default)]
    pub is_in_use: bool,
    /// Whether a move has left it.
    #[serde(default)]
    pub is_old_copy: bool,
    /// The new volume of its unfinished move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<VolumeId>,
}

impl VolumeStatus {
    /// Returns the name of its instance, such as `shop/db@1a2b3c4d`.
    pub fn instance_name(&self) -> String {
        task_names::shown_in(&self.service, self.instance.as_str())
    }

    /// Describes the volumes of a workload.
    pub fn of(workload: &Workload) -> impl Iterator<Item = Self> {
        workload.volume_holders().flat_map(move |instance| {
            instance.volumes.iter().map(move |(path, id)| Self {
                id: id.clone(),
                service: workload.name.to_string(),
                instance: instance.id.clone(),
                path: path.clone(),
                megabytes: workload.volume_size(instance, path),
                host: instance.agent.host.clone(),
                agent_id: instance.agent.id.clone(),
                folder: instance.disks.get(id).map(|disk| disk.folder.clone()),
                state: state(workload, instance).to_owned(),
                is_in_use: workload.uses_volumes_of(instance),
                is_old_copy: instance.is_old_copy,
                copy: instance
                    .unfinished_copy()
                    .and_then(|it| it.volumes.get(path).cloned()),
            })
        })
    }
}

fn state(workload: &Workload, instance: &Instance) -> &'static str {
    if workload.uses_volumes_of(instance) {
        "in use"
    } else if instance.is_old_copy {
        "old copy"
    } else if instance.is_abandoned {
        "abandoned"
    } else if workload.is_removed || !workload.spec().task.has_persistent_volumes() {
        "left"
    } else if workload.spec().job().is_some() && !workload.spares.contains(&instance.id) {
        "idle"
    } else {
        "spare"
    }
}
