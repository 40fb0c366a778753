//! The differences between a restored state and its cluster.

use std::collections::{BTreeMap, BTreeSet};

use model::resources::Resource;
use model::{AgentId, TaskId};
use serde::{Deserialize, Serialize};

use super::{State, VolumeName};
use crate::{InstanceId, Name, Timestamp, VolumeId};

/// Length of a UUID as text.
const UUID_BYTES: usize = 36;

/// The tasks and volumes that were created after the export from which a state was restored. The
/// scheduler leaves them alone, and starts nothing in their place.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Restored {
    /// End of the time in which they are looked for. `None` before the first subscription.
    pub until: Option<Timestamp>,
    /// The agent of each unknown task.
    pub tasks: BTreeMap<TaskId, AgentId>,
    /// The unknown volumes.
    pub volumes: BTreeMap<VolumeId, UnknownVolume>,
    /// The hosts of the agents that have not been seen since the restore, and may have more. `None` before the
    /// master has listed the agents.
    pub absent: Option<BTreeMap<AgentId, String>>,
    /// The tasks that were given up since the restore. They are killed if they return.
    pub given_up: BTreeSet<TaskId>,
    /// The services that may start instances beside unknown tasks and volumes.
    pub abandoned: BTreeSet<Name>,
    /// The copies of groups' volumes that were adopted since the restore.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub adopted_copies: BTreeSet<VolumeId>,
}

/// A persistent volume that no instance has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnknownVolume {
    /// The ID of its agent.
    pub agent: AgentId,
    /// The host name of its agent.
    pub host: String,
    /// Its path in a task's sandbox.
    pub path: String,
}

impl Restored {
    /// Returns whether further unknown tasks and volumes are expected.
    pub fn is_looking(&self, now: Timestamp) -> bool {
        self.until.is_none_or(|until| now < until)
    }

    /// Iterates over the hosts of the absent agents.
    pub fn absent_hosts(&self) -> impl Iterator<Item = &String> {
        self.absent.iter().flat_map(BTreeMap::values)
    }

    /// Returns an unknown volume whose ID says that it is a copy of a group's volume.
    pub(crate) fn copy_for(&self, volume: &VolumeName) -> Option<&VolumeId> {
        let prefix = volume.copy_prefix();
        let (id, _) = self
            .volumes
            .range(VolumeId::from(prefix.as_str())..)
            .next()?;
        id.as_str().starts_with(&prefix).then_some(id)
    }

    /// Iterates over the unknown tasks whose IDs say that they belong to a service or job.
    pub fn tasks_of(&self, name: &Name) -> impl Iterator<Item = (&TaskId, &AgentId)> + use<'_> {
        let starting_with = |prefix: String| {
            let from = self.tasks.range(TaskId::from(prefix.as_str())..);
            from.take_while(move |(id, _)| id.as_str().starts_with(&prefix))
        };
        let job = name.as_str().replace('/', ":");
        let is_attempt =
            move |(id, _): &(&TaskId, &AgentId)| job_and_run_of(id).is_some_and(|it| it.0 == job);
        let instances = starting_with(instance_prefix(name));
        instances.chain(starting_with("ct:".to_owned()).filter(is_attempt))
    }
}

impl UnknownVolume {
    /// Describes a resource of an agent, if it is a persistent volume.
    pub fn of(resource: &Resource, agent: &AgentId, host: &str) -> Option<(VolumeId, Self)> {
        let volume = Self {
            agent: agent.clone(),
            host: host.to_owned(),
            path: resource.disk()?.volume.as_ref()?.container_path.clone(),
        };
        Some((resource.persistence_id()?.into(), volume))
    }
}

impl State {
    /// Returns the unknown tasks and volumes, unless a user has let this workload ignore them.
    pub(crate) fn restored_for(&self, name: &Name) -> Option<&Restored> {
        let restored = self.restored.as_deref();
        restored.filter(|it| !it.abandoned.contains(name))
    }
}

/// Returns the beginning of the IDs of a service's instances. Task IDs can't have slashes.
pub(crate) fn instance_prefix(name: &Name) -> String {
    format!("{}.instance-", name.as_str().replace('/', "_"))
}

/// Returns the last two parts of an attempt's ID: its job's name with colons for slashes, and the number of its run.
pub(crate) fn job_and_run_of(task: &TaskId) -> Option<(&str, &str)> {
    task.as_str().splitn(4, ':').nth(3)?.rsplit_once(':')
}

/// Returns the instance of a service's task, and the number of the task in it.
pub(crate) fn instance_of(task: &TaskId) -> Option<(InstanceId, u32)> {
    const SEPARATOR: &str = ".instance-";
    let text = task.as_str();
    let id = text.get(..text.find(SEPARATOR)? + SEPARATOR.len() + UUID_BYTES)?;
    Some((id.into(), text.rsplit_once('.')?.1.parse().ok()?))
}
