//! The scheduler's workloads, instances and deployments. Cloning a [`State`] is cheap, so a clone serves as the snapshot for reads.

mod addresses;
mod availability;
mod balance;
mod container_files;
mod deployment;
mod doubt;
mod finished;
mod gates;
mod image;
mod instance;
mod kept_uploads;
mod network;
mod registry_login;
mod restored;
mod runs;
mod segments;
mod tags;
mod uptime;
mod versions;
mod volume;
mod volume_consumers;
mod volume_move;
mod workload;

use std::fmt;
use std::sync::Arc;

use extensions::launches::Lineage;
use imbl::{OrdMap, Vector};
use model::{AgentId, FrameworkId, TaskId};
use serde::{Deserialize, Serialize};

pub(crate) use addresses::authority;
pub use addresses::{FormerPort, PortFault};
pub use availability::Availability;
pub use balance::{Move, Rebalance};
pub use container_files::{ContainerFiles, Shutdown};
pub use deployment::{Action, ActionKind, Deployment, Outcome};
pub use doubt::{Doubt, RunDoubt, UnheardAgent};
pub use finished::FinishedInstance;
pub use gates::{Gates, ImageGate};
pub use image::{ExposedPort, ImageDeclarations};
pub use instance::{Acknowledgement, Agent, ContainerTask, Goal, Health, Instance, Phase};
pub(crate) use network::Contents;
pub use network::{GroupNetwork, NetworkFault, NetworkSupport};
pub use registry_login::REGISTRY_LOGIN;
pub(crate) use registry_login::registry_login;
pub use restored::{Restored, UnknownVolume};
pub(crate) use restored::{instance_of, instance_prefix};
pub use runs::{Cause, FinishedRun, JobTrouble, Run, RunResult, Runs};
pub use uptime::Uptime;
pub use volume::{CopyState, Disk, Owner, Successor, Volume, VolumeCopy, VolumeName};
pub(crate) use volume_consumers::connected_parts;
pub use volume_move::{MoveStage, VolumeMove};
pub use workload::{
    Counts, Delay, Failure, Obstacle, Revision, Shortage, Stage, Waiting, Workload,
};

pub use crate::DeploymentId;
use crate::records::Migration;
use crate::{Name, Timestamp, Version, VolumeId};

/// Everything that the scheduler knows.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct State {
    /// The framework's ID, once a master has accepted it.
    pub framework_id: Option<FrameworkId>,
    /// The version of the latest change.
    pub version: Version,
    /// The latest time that a task's ID may have.
    pub launched: Timestamp,
    /// The launches that it knows.
    pub lineage: Lineage,
    /// The time that counts for timeouts.
    pub uptime: Uptime,
    /// Services and jobs, also removed ones that still have tasks or volumes. See [`Self::workload`].
    pub workloads: OrdMap<Name, Arc<Workload>>,
    /// The groups that were created explicitly. Others exist only as prefixes of names.
    pub groups: OrdMap<Name, Group>,
    /// The private networks, by their groups.
    pub networks: OrdMap<Name, GroupNetwork>,
    /// The deployments in progress.
    pub deployments: OrdMap<DeploymentId, Arc<Deployment>>,
    /// The latest deployments that have ended, oldest first.
    pub past_deployments: Vector<Arc<Deployment>>,
    /// The secrets. Only this crate can read their values.
    pub secrets: OrdMap<Name, Secret>,
    /// The uploads that detached batches had when the records were read.
    pub batch_uploads: imbl::OrdSet<model::uploads::Upload>,
    /// The persistent volumes of instances and groups.
    pub volumes: OrdMap<VolumeName, Arc<Volume>>,
    /// The copies that are yet to be destroyed, by their IDs.
    pub discarded_volumes: OrdMap<VolumeId, DiscardedVolume>,
    /// The tasks that count as ended without a word from their agents, each with the time. They are killed if they return.
    pub given_up: OrdMap<TaskId, Timestamp>,
    /// Set by a restore, until no task or volume from after the export is left or expected.
    pub restored: Option<Arc<Restored>>,
    /// The writes that bring the records from which it was read to the present format. They go with its first change.
    pub migration: Migration,
}

/// A copy that no volume has any more. No other copy is ever destroyed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiscardedVolume {
    /// The host that has it.
    pub host: String,
    /// The ID of the agent that had it last. Empty if an earlier release has discarded it.
    #[serde(default)]
    pub agent: AgentId,
    /// Time when it was discarded, or was last seen on its agent.
    pub since: Timestamp,
    /// Whether the master was asked to destroy it.
    pub is_requested: bool,
}

/// A folder of services.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// Dependencies of all services in it.
    pub dependencies: Vec<Name>,
    /// The version of its latest change.
    pub version: Version,
}

/// A stored secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Secret {
    /// Its value.
    pub value: SecretValue,
    /// Time of its latest change.
    pub changed: Timestamp,
}

/// The bytes of a secret. They can't be printed or serialized.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretValue(pub(crate) Arc<[u8]>);

impl From<Vec<u8>> for SecretValue {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes.into())
    }
}

impl fmt::Debug for SecretValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<secret>")
    }
}

impl State {
    /// Returns a workload, unless it was removed.
    pub fn workload(&self, name: &Name) -> Option<&Workload> {
        let workload = self.workloads.get(name)?;
        (!workload.is_removed).then_some(workload)
    }

    /// Iterates over the users' services that were not removed.
    pub fn services(&self) -> impl Iterator<Item = &Workload> {
        (self.present()).filter(|it| it.spec().service().is_some() && !it.is_proxy())
    }

    /// Iterates over the jobs that were not removed.
    pub fn jobs(&self) -> impl Iterator<Item = &Workload> {
        self.present().filter(|it| it.spec().job().is_some())
    }

    /// Returns a deployment that is in progress or has ended lately.
    pub fn deployment(&self, id: &DeploymentId) -> Option<&Arc<Deployment>> {
        let past = || self.past_deployments.iter().rfind(|it| it.id == *id);
        self.deployments.get(id).or_else(past)
    }

    fn present(&self) -> impl Iterator<Item = &Workload> {
        let all = self.workloads.values().map(Arc::as_ref);
        all.filter(|workload| !workload.is_removed)
    }
}
