//! The differences between a restored state and its cluster.

use std::collections::{BTreeMap, BTreeSet};

use extensions::descriptions::Birth;
use model::resources::Resource;
use model::{AgentId, TaskId};
use serde::{Deserialize, Serialize};

use super::{Doubt, Owner, State, VolumeName, Workload};
use crate::spec::PLACEHOLDER_PATH;
use crate::{InstanceId, Name, Timestamp, Version, VolumeId, earlier_releases};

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
    /// The services that may start instances beside unknown tasks and volumes.
    pub abandoned: BTreeSet<Name>,
    /// The copies that were adopted since the restore.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub adopted_copies: BTreeSet<VolumeId>,
    /// The doubt about runs. `None` until a leader has read the restored state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<Doubt>,
    /// The services on whose volumes a lost version has run another program, each with that version.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub newer_data: BTreeMap<Name, Version>,
    /// The hash of the program that each of those versions has run.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub newer_programs: BTreeMap<Name, u64>,
    /// Whether the records are from release 1.14 or earlier.
    #[serde(skip)]
    pub lacks_notes: bool,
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
    /// The role for which it is reserved. Release 1.13 did not store that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The volume that it says it is a copy of. Its service is missing, or another copy has the same claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeName>,
    /// The label that it got at its creation. Earlier releases gave none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub birth: Option<Birth>,
    /// Whether a move or an import was filling it, and nothing says that this has finished. Nothing waits for such a copy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unfinished: bool,
}

impl Restored {
    /// Returns whether further unknown tasks and volumes are expected.
    pub fn is_looking(&self, now: Timestamp) -> bool {
        self.until.is_none_or(|until| now < until)
    }

    /// Returns whether the absent agents are known.
    pub(crate) fn has_listed_agents(&self) -> bool {
        self.doubt
            .as_ref()
            .is_some_and(|doubt| doubt.unheard.is_some())
    }

    /// Iterates over the agents that have not been seen since the restore, with their hosts.
    pub fn absent_agents(&self) -> impl Iterator<Item = (&AgentId, &String)> {
        let unheard = self.doubt.iter().flat_map(Doubt::unheard_agents);
        unheard.filter_map(|(id, agent)| agent.is_absent.then_some((id, &agent.host)))
    }

    /// Iterates over the hosts of those agents.
    pub fn absent_hosts(&self) -> impl Iterator<Item = &String> {
        self.absent_agents().map(|(_, host)| host)
    }

    /// Iterates over the unknown copies that a volume could use.
    fn usable_copies(&self) -> impl Iterator<Item = (&VolumeId, &UnknownVolume)> {
        let all = self.volumes.iter();
        all.filter(|(_, copy)| !copy.is_unfinished && !copy.is_placeholder())
    }

    /// Returns an unknown copy of a group's volume.
    pub(crate) fn copy_for(&self, volume: &VolumeName) -> Option<&VolumeId> {
        let is_own = |(id, copy): &(&VolumeId, &UnknownVolume)| match &copy.volume {
            Some(named) => named == volume,
            None => earlier_releases::may_be_copy_of(id, volume),
        };
        self.usable_copies().find(is_own).map(|(id, _)| id)
    }

    /// Returns an unknown copy that may hold data of a workload's instances, or of one of them.
    pub(crate) fn own_copy_for(
        &self,
        workload: &Workload,
        instance: Option<&InstanceId>,
        role: &str,
    ) -> Option<&VolumeId> {
        let is_own = |(_, copy): &(&VolumeId, &UnknownVolume)| {
            let volume = match (&copy.volume, &copy.birth) {
                (Some(volume), _) => Some(volume.clone()),
                (None, Some(birth)) => VolumeName::of_birth(birth, &workload.name),
                (None, None) => return earlier_releases::may_belong_to(copy, workload, role),
            };
            matches!(volume.map(|volume| volume.owner), Some(Owner::Instance(name, id))
                if name == workload.name && instance.is_none_or(|wanted| *wanted == id))
        };
        self.usable_copies().find(is_own).map(|(id, _)| id)
    }

    /// Returns the lost version that has written to a service's volumes, while the service has a restored version with
    /// another program.
    pub(crate) fn newer_writer(&self, service: &Workload) -> Option<Version> {
        let (writer, serving) = (self.newer_data.get(&service.name)?, service.serving());
        let is_restored = serving.config <= self.doubt.as_ref()?.version;
        let program = self.newer_programs.get(&service.name);
        (is_restored && program != Some(&serving.spec.task.program_hash())).then_some(*writer)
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
            role: resource.reservation_role().map(ToString::to_string),
            volume: None,
            birth: Birth::of(resource),
            is_unfinished: false,
        };
        Some((resource.persistence_id()?.into(), volume))
    }

    /// Returns whether it has no data, and only held an instance's place.
    pub(crate) fn is_placeholder(&self) -> bool {
        self.path == PLACEHOLDER_PATH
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
fn job_and_run_of(task: &TaskId) -> Option<(&str, &str)> {
    task.as_str().splitn(4, ':').nth(3)?.rsplit_once(':')
}

/// Returns the instance of a service's task, and the number of the task in it.
pub(crate) fn instance_of(task: &TaskId) -> Option<(InstanceId, u32)> {
    const SEPARATOR: &str = ".instance-";
    let text = task.as_str();
    let id = text.get(..text.find(SEPARATOR)? + SEPARATOR.len() + UUID_BYTES)?;
    Some((id.into(), text.rsplit_once('.')?.1.parse().ok()?))
}
