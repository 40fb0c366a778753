//! The summaries of the copies of persistent volumes.

use model::AgentId;
use scheduler_core::state::{
    CopyState, Instance, Owner, State, Volume, VolumeCopy, VolumeName, Workload,
};
use scheduler_core::{InstanceId, VolumeId};
use serde::{Deserialize, Serialize};

/// A copy of a persistent volume.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct VolumeStatus {
    /// Its ID.
    pub id: VolumeId,
    /// The service or job that it belongs to, or the full name of a group's volume.
    pub service: String,
    /// For a volume of a group, the services and jobs that name it.
    #[serde(rename = "sharers", default, skip_serializing_if = "Option::is_none")]
    pub consumers: Option<Vec<String>>,
    /// Whether it is the copy of a group's volume that tasks get.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_current: bool,
    /// A service or job that runs on it, or is meant to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The ID of its instance, or the full name of a group's volume. The volumes of an instance are destroyed together.
    /// A former copy has its own ID here, since the commands of release 1.13 tell copies apart by this field.
    pub instance: InstanceId,
    /// For a former copy, the `instance` of its volume's current one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_instance: Option<InstanceId>,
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
    /// the `old copy` that a move has left; or `outdated` after a restore, while its later copy is missing.
    pub state: String,
    /// Whether its instance runs, or is meant to.
    #[serde(default)]
    pub is_in_use: bool,
    /// Whether a later copy has replaced it.
    #[serde(default)]
    pub is_old_copy: bool,
    /// Whether tasks no longer get it, because it is replaced or abandoned.
    #[serde(default)]
    pub is_former: bool,
    /// Whether tasks wait, because a later copy exists that is missing.
    #[serde(default)]
    pub is_outdated: bool,
    /// Its rank among the copies of its volume. 0 for one that release 1.13 has left behind.
    #[serde(default)]
    pub generation: u32,
    /// Whether no copy of its volume has later data.
    #[serde(default)]
    pub is_newest: bool,
    /// The end of its latest task, in seconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used: Option<u64>,
    /// The new volume of its unfinished move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<VolumeId>,
}

impl VolumeStatus {
    /// Returns the ID of its instance, or the full name of a group's volume. All copies of a volume have the same.
    pub fn owner(&self) -> &InstanceId {
        self.former_instance.as_ref().unwrap_or(&self.instance)
    }

    /// Returns the name of its instance, such as `shop/db@1a2b3c4d`, or that of a group's volume.
    pub fn instance_name(&self) -> String {
        match self.consumers {
            Some(_) => self.service.clone(),
            None => extensions::task_names::shown_in(&self.service, self.owner().as_str()),
        }
    }

    /// Returns the name of its volume, with the path if that is an instance's.
    pub fn title(&self) -> String {
        match self.consumers {
            Some(_) => self.service.clone(),
            None => format!("'{}' of {}", self.path, self.instance_name()),
        }
    }

    /// Returns whether tasks get it, or wait for it. The answer of release 1.13 needs all of these fields.
    pub fn is_in_force(&self) -> bool {
        !self.is_former && !self.is_old_copy && (self.is_current || self.consumers.is_none())
    }

    /// Describes the copies of all volumes.
    pub fn all(state: &State) -> impl Iterator<Item = Self> {
        (state.volumes.values()).flat_map(|it| Self::copies_of(it, state))
    }

    /// Describes the copies of a workload's volumes, and of those of its group that it names.
    pub fn of(workload: &Workload, state: &State) -> Vec<Self> {
        let names = workload.volume_names().into_iter();
        let shared = names.filter_map(|it| state.group_volume(&workload.name, it));
        let all = state.own_volumes(&workload.name).chain(shared);
        all.flat_map(|it| Self::copies_of(it, state)).collect()
    }

    fn copies_of(volume: &Volume, state: &State) -> Vec<Self> {
        let name = &volume.name;
        let own = state.instance_of(&name.owner);
        let is_wiped =
            |copy: &VolumeCopy| copy.is_current() && own.is_some_and(|(_, it)| !it.keeps_volumes());
        let copies = volume
            .kept()
            .filter(|it| !name.is_placeholder() && !is_wiped(it));
        let describe = |copy: &VolumeCopy| {
            let (service, instance, consumers) = match &name.owner {
                Owner::Instance(workload, id) => (workload.to_string(), id.clone(), None),
                Owner::Group(_) => {
                    let consumers = state.consumers(name).into_iter();
                    let consumers: Vec<_> = consumers.map(|it| it.name.to_string()).collect();
                    (name.to_string(), name.to_string().into(), Some(consumers))
                }
            };
            let user = state.user_of(name, copy);
            let word = match (&copy.state, &consumers, own) {
                (CopyState::Outdated(_), ..) => "outdated",
                _ if user.is_some() => "in use",
                (CopyState::Replaced(_), ..) => "old copy",
                (CopyState::Abandoned(_), ..) => "abandoned",
                (_, Some(consumers), _) if !consumers.is_empty() => "idle",
                (_, _, Some((workload, instance))) => unused_state(workload, instance, name),
                _ => "left",
            };
            let defined = own
                .and_then(|(workload, it)| volume.reserved_megabytes(&workload.spec_of(it).task));
            let (instance, former_instance) = if copy.is_current() {
                (instance, None)
            } else {
                (copy.id.as_str().into(), Some(instance))
            };
            Self {
                id: copy.id.clone(),
                service,
                is_current: copy.is_current() && consumers.is_some(),
                consumers,
                user: user.map(|it| it.name.to_string()),
                instance,
                former_instance,
                path: name.path(),
                megabytes: copy.disk.as_ref().map_or(defined, |_| copy.megabytes()),
                host: copy.agent.host.clone(),
                agent_id: copy.agent.id.clone(),
                folder: copy.disk.as_ref().map(|it| it.folder.clone()),
                state: word.to_owned(),
                is_in_use: user.is_some(),
                is_old_copy: !copy.is_current() && copy.successor().is_some(),
                is_former: !copy.is_current(),
                is_outdated: copy.is_current() && copy.successor().is_some(),
                generation: copy.generation,
                is_newest: volume.newest() == Some(copy),
                last_used: copy.last_used.map(|it| it.0 / 1000),
                copy: (volume.incoming().filter(|_| copy.is_current())).map(|it| it.id.clone()),
            }
        };
        copies.map(describe).collect()
    }
}

/// Returns the state of an instance's own volume while the instance is not meant to run on it.
fn unused_state(workload: &Workload, instance: &Instance, volume: &VolumeName) -> &'static str {
    let mut defined = workload.spec().task.own_volumes();
    if workload.is_removed || !defined.any(|(it, _)| it.path == volume.name) {
        "left"
    } else if workload.spec().job().is_some() && !workload.spares.contains(&instance.id) {
        "idle"
    } else {
        "spare"
    }
}

/// A copy that a service would go on without.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CopyAtStake {
    /// Its ID.
    pub id: VolumeId,
    /// The name of its volume or instance, or its ID if the state doesn't know it.
    pub name: String,
    /// Its path, unless it is a group's.
    pub path: Option<String>,
    /// The host name of its agent.
    pub host: String,
}

impl CopyAtStake {
    /// Describes a known or an unknown copy.
    pub fn of(state: &State, id: &VolumeId) -> Option<Self> {
        let known = state.find_copy(id).map(|(volume, copy)| Self {
            id: id.clone(),
            name: volume.name.to_string(),
            path: matches!(volume.name.owner, Owner::Instance(..)).then(|| volume.name.path()),
            // The data that is at stake for an outdated copy is that of its successor.
            host: copy
                .successor()
                .map_or(&copy.agent.host, |it| &it.host)
                .clone(),
        });
        known.or_else(|| {
            let unknown = state.restored.as_ref()?.volumes.get(id)?;
            Some(Self {
                id: id.clone(),
                name: id.to_string(),
                path: Some(unknown.path.clone()),
                host: unknown.host.clone(),
            })
        })
    }
}
