//! The summary of a persistent volume.

use model::AgentId;
use scheduler_core::spec::DiskChoice;
use scheduler_core::state::{Instance, State, Workload};
use scheduler_core::{InstanceId, VolumeId};
use serde::{Deserialize, Serialize};

/// A persistent volume of a service, job or group, or one that a removal has left.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct VolumeStatus {
    /// Its ID.
    pub id: VolumeId,
    /// The service or job that it belongs to, or the full name of a group's volume.
    pub service: String,
    /// For a volume of a group, the services and jobs that name it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sharers: Option<Vec<String>>,
    /// Whether it is the copy of a group's volume that tasks get.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_current: bool,
    /// A service or job that runs on it, or is meant to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The ID of its instance. The volumes of an instance are destroyed together.
    pub instance: InstanceId,
    /// Its path in the task's sandbox.
    pub path: String,
    /// Its size, if it has one.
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
    /// Returns the name of its instance, such as `shop/db@1a2b3c4d`, or that of a group's volume.
    pub fn instance_name(&self) -> String {
        match self.sharers {
            Some(_) => self.service.clone(),
            None => task_names::shown_in(&self.service, self.instance.as_str()),
        }
    }

    /// Describes all volumes.
    pub fn all(state: &State) -> impl Iterator<Item = Self> {
        (state.workloads.values()).flat_map(|it| Self::kept_by(it, state))
    }

    /// Describes the volumes of a workload, and those of its group that it names.
    pub fn of(workload: &Workload, state: &State) -> Vec<Self> {
        let names = workload
            .volume_names()
            .into_iter()
            .filter(|_| !workload.is_keeper());
        let keepers = names.filter_map(|it| state.keeper(&workload.name, it));
        let owners = [workload].into_iter().chain(keepers.map(|it| &**it));
        owners.flat_map(|it| Self::kept_by(it, state)).collect()
    }

    fn kept_by(workload: &Workload, state: &State) -> Vec<Self> {
        let shared = workload.name.kept_volume().filter(|_| workload.is_keeper());
        let sharers: Option<Vec<_>> = shared.map(|_| {
            state
                .sharers(workload)
                .map(|it| it.name.to_string())
                .collect()
        });
        let mut all = Vec::new();
        for instance in workload.data_holders() {
            let user = state.user_of(workload, instance);
            let is_current = workload
                .current_copy()
                .is_some_and(|it| it.id == instance.id);
            let word = match &sharers {
                _ if user.is_some() => "in use",
                _ if instance.is_old_copy => "old copy",
                _ if instance.is_abandoned => "abandoned",
                Some(_) if !is_current => "spare",
                Some(sharers) if sharers.is_empty() => "left",
                Some(_) => "idle",
                None => unused_state(workload, instance),
            };
            let disks = &workload.spec_of(instance).task.disks;
            let has_size = |path| disks.get(path).is_none_or(|it: &DiskChoice| !it.is_unsized);
            all.extend(instance.volumes.iter().map(|(path, id)| {
                Self {
                    id: id.clone(),
                    service: shared.unwrap_or(workload.name.as_str()).to_owned(),
                    sharers: sharers.clone(),
                    is_current,
                    user: user.map(|it| it.name.to_string()),
                    instance: instance.id.clone(),
                    path: path.clone(),
                    megabytes: workload
                        .volume_size(instance, path)
                        .filter(|_| has_size(path)),
                    host: instance.agent.host.clone(),
                    agent_id: instance.agent.id.clone(),
                    folder: instance.disks.get(id).map(|disk| disk.folder.clone()),
                    state: word.to_owned(),
                    is_in_use: user.is_some(),
                    is_old_copy: instance.is_old_copy,
                    copy: (instance.unfinished_copy()).and_then(|it| it.volumes.get(path).cloned()),
                }
            }));
        }
        all
    }
}

/// Returns the state of an instance's own volumes while it is not meant to run.
fn unused_state(workload: &Workload, instance: &Instance) -> &'static str {
    if workload.is_removed || !workload.spec().task.has_persistent_volumes() {
        "left"
    } else if workload.spec().job().is_some() && !workload.spares.contains(&instance.id) {
        "idle"
    } else {
        "spare"
    }
}
