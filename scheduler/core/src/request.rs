//! Requests that change the state, and their answers.

use std::collections::BTreeMap;
use std::sync::Arc;

use messages::v1::{self, DiscoveryInfo, Label, Resource};
use model::{AgentId, TaskId};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::spec::{Problem, Spec};
use crate::state::{Deployment, DeploymentId, SecretValue};
use crate::{InstanceId, MoveId, Name, Version, VolumeId};

/// A request of a user. It takes effect as a whole or not at all.
#[derive(Debug, Clone, PartialEq)]
pub enum Request {
    /// Changes workloads. Changes of services and of jobs that run on deployment become one deployment. Others apply at once.
    Deploy {
        /// The changes, at most one for each workload.
        changes: Vec<Change>,
        /// Whether to cancel deployments that lock the same services.
        force: bool,
        /// Whether to only check the request and return its deployment.
        dry_run: bool,
    },
    /// Ends a deployment that is in progress.
    CancelDeployment {
        /// The deployment.
        id: DeploymentId,
        /// Whether to start another one that undoes it.
        revert: bool,
    },
    /// Kills tasks of services.
    Kill {
        /// IDs of tasks or of instances.
        ids: Vec<String>,
        /// The next step for each killed instance.
        then: AfterKill,
        /// Whether scaling cancels deployments that lock the same services.
        force: bool,
    },
    /// Moves the services' instances away from the agent with this ID, each after its replacement is
    /// available. Holds for a minute, so a client repeats it until the agent is empty. Instances with
    /// persistent volumes and those of per-agent services stay.
    Evacuate(AgentId),
    /// Ends the evacuation of the agent with this ID at once.
    EndEvacuation(AgentId),
    /// Gives up the instances of a service that wait for their agents, so that others start. Their
    /// volumes stay listed.
    Abandon(Name),
    /// Moves instances of a service, one at a time, until it is evenly spread.
    Rebalance(Name),
    /// Gives a service tasks or volumes that a restored state doesn't know.
    Adopt(Name, Adoption),
    /// Destroys the persistent volume with this ID, and the others of its instance. The instance must
    /// not run.
    DestroyVolume(VolumeId),
    /// Takes a step in moving the instance that has this volume to another agent.
    MoveVolumes(VolumeId, MoveStep),
    /// Begins an import into volumes that have no copy within reach. Its further steps are those of a move.
    Import(Import),
    /// Asks which copies [`Self::Abandon`] would go on without. Changes nothing.
    PreviewAbandon(Name),
    /// The same as [`Self::Abandon`], unless that would go on without other copies than these.
    AbandonOnly(Name, Vec<VolumeId>),
    /// Lets the versions of the canaries of a service or group replace the old ones.
    Promote(Name),
    /// Ends the backoff of a service.
    ResetDelay(Name),
    /// Makes a run of a job due now.
    Trigger {
        /// The job.
        name: Name,
        /// Words to append to its command, as [`join_arguments`](crate::join_arguments) writes them.
        arguments: Option<String>,
        /// Variables for this run.
        env: BTreeMap<String, String>,
    },
    /// Counts a success of a job without running it, which starts the jobs after it.
    MarkSuccess(Name),
    /// Ends the due and running runs of a job, without retries.
    KillRuns(Name),
    /// Creates or changes a secret. Running tasks keep the old value.
    PutSecret(Name, SecretValue),
    /// Removes a secret that no workload uses.
    RemoveSecret(Name),
}

/// The wish for new copies, which the client then fills.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Import {
    /// The volumes that get them.
    pub target: ImportTarget,
    /// The ID of their agent, unless the scheduler may choose.
    #[serde(default)]
    pub to: Option<AgentId>,
    /// The size of a group's volume that no definition gives one.
    #[serde(default)]
    pub megabytes: Option<u64>,
}

/// The volumes of an import.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ImportTarget {
    /// A volume of a group. No definition needs to name it yet.
    Group {
        /// The group.
        group: Name,
        /// The volume's name in it.
        name: String,
    },
    /// All own volumes of an instance.
    Instance {
        /// Its service or job.
        workload: Name,
        /// Its ID. `None` adds an instance.
        id: Option<InstanceId>,
    },
}

impl ImportTarget {
    /// Returns the name of the group, service or job.
    pub fn owner(&self) -> &Name {
        let (Self::Group { group: name, .. } | Self::Instance { workload: name, .. }) = self;
        name
    }
}

/// A step of a move of volumes. Each but the last two renews the move's lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MoveStep {
    /// Cancels an earlier move, and creates empty volumes on the agent with this ID.
    Begin(AgentId),
    /// Only renews the lease.
    Renew(MoveId),
    /// Stops the instance, so that its data can be copied.
    Stop(MoveId),
    /// Gives the instance the new volumes. The client vouches that they have all data.
    Finish(MoveId),
    /// Destroys the new volumes of this move, or of any. The instance runs on its old ones.
    Cancel(Option<MoveId>),
}

/// The unknown tasks or volumes that a service gets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Adoption {
    /// Each task becomes an instance of the version that it runs, and keeps running.
    Tasks(Vec<AdoptedTask>),
    /// The volumes become those of one instance.
    Volumes(Vec<VolumeId>),
}

/// The facts about a task that only the master has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdoptedTask {
    /// Its ID.
    pub id: TaskId,
    /// The ports in its `DiscoveryInfo`.
    pub ports: Vec<u32>,
    /// Its persistent volumes, by their paths.
    pub volumes: BTreeMap<String, VolumeId>,
    /// The [fingerprint](crate::spec::Task::fingerprint) of its definition. Tasks of earlier releases have none.
    #[serde(default)]
    pub fingerprint: Option<String>,
    /// The numbers that it was given for the services that it uses.
    #[serde(default)]
    pub used_ports: Vec<UsedPort>,
    /// The IP addresses of its container.
    #[serde(default)]
    pub addresses: Vec<String>,
}

/// The number at which a task reaches a port of a service that it uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsedPort {
    /// The service.
    pub service: Name,
    /// The key of its port.
    pub key: String,
    /// The published number.
    pub number: u16,
}

impl UsedPort {
    /// Returns its label in the task's `DiscoveryInfo`, such as `uses:shop/db:main=5432`.
    pub(crate) fn label(&self) -> Label {
        Label {
            key: format!("uses:{}:{}", self.service, self.key),
            value: Some(self.number.to_string()),
        }
    }

    fn of(label: &Label) -> Option<Self> {
        let (service, key) = label.key.strip_prefix("uses:")?.split_once(':')?;
        Some(Self {
            service: service.parse().ok()?,
            key: key.to_owned(),
            number: label.value().parse().ok()?,
        })
    }
}

impl AdoptedTask {
    /// Describes a task as the master lists it.
    pub fn of(task: &v1::Task) -> Self {
        let container = task
            .statuses
            .iter()
            .rev()
            .find_map(|it| it.container_status.as_ref());
        let networks = container.into_iter().flat_map(|it| &it.network_infos);
        let addresses = networks.flat_map(|it| &it.ip_addresses);
        Self {
            addresses: addresses.filter_map(|it| it.ip_address.clone()).collect(),
            ..Self::new(
                (&task.task_id).into(),
                task.discovery.as_ref(),
                &task.resources,
            )
        }
    }

    /// Describes a task with these fields.
    pub fn new(id: TaskId, discovery: Option<&DiscoveryInfo>, resources: &[Resource]) -> Self {
        let ports = discovery.and_then(|it| it.ports.as_ref());
        let labels = discovery.into_iter().flat_map(|it| &it.labels);
        let version = discovery.and_then(|it| it.version.clone());
        let volume = |resource: &Resource| {
            let disk = resource.disk.as_ref()?;
            let id = disk.persistence.as_ref()?.id.as_str().into();
            Some((disk.volume.as_ref()?.container_path.clone(), id))
        };
        Self {
            id,
            ports: Vec::from_iter(ports.iter().flat_map(|it| &it.ports).map(|it| it.number)),
            volumes: resources.iter().filter_map(volume).collect(),
            used_ports: labels
                .flat_map(|it| &it.labels)
                .filter_map(UsedPort::of)
                .collect(),
            addresses: Vec::new(),
            fingerprint: version.filter(|it| crate::spec::is_fingerprint(it)),
        }
    }
}

/// A change of one workload or group.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// Creates or replaces a workload. An equal definition creates no version.
    Put {
        /// The workload.
        name: Name,
        /// Its new definition.
        spec: Box<Spec>,
        /// The condition on its present state.
        expect: Expect,
    },
    /// Sets the number of instances of a service.
    Scale(Name, u32),
    /// Replaces all instances of a service.
    Restart(Name),
    /// Ends all instances of a service, which keeps its data and remembers its count. Ends and disables the runs of a job.
    Stop(Name),
    /// Undoes [`Self::Stop`].
    Start(Name),
    /// Lets the definitions and restarts of this request look for newer images.
    PullImages,
    /// The same, for those with this tag.
    PullTag(String),
    /// Restores a whole version, by default the latest one that differs in more than its scale.
    Rollback(Name, Option<Version>),
    /// The same, but keeps the number of instances of a service, and whether a job is disabled.
    Revert(Name, Option<Version>),
    /// Removes a workload, kills its tasks and destroys its persistent volumes. The children of a
    /// job inherit its parents or its schedule.
    Remove(Name),
    /// The same, but leaves the volumes. A service of this name gets them back.
    Retire(Name),
    /// Creates a group or sets its dependencies.
    PutGroup(Name, Vec<Name>),
    /// Removes a group and those below it. Their services need changes of their own.
    RemoveGroup(Name),
    /// Destroys the volumes of a group and of those below it. No definition may name them any more.
    DestroyVolumes(Name),
}

impl Change {
    pub(crate) fn pulled_tag(&self) -> Option<String> {
        match self {
            Self::PullTag(tag) => Some(tag.clone()),
            _ => None,
        }
    }
}

/// The condition under which a definition is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expect {
    /// Always.
    Anything,
    /// The workload does not exist.
    Absent,
    /// The workload has this version, from which the new definition was derived.
    Version(Version),
    /// The service has this number of instances, which the new definition has taken over.
    Count(u32),
}

/// The next step after a task was killed on request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AfterKill {
    /// It is launched again.
    Replace,
    /// The service has one instance less.
    Scale,
    /// Its persistent volumes are destroyed, and a new instance is launched.
    Wipe,
}

/// The answer to a request.
pub type Answer = Result<Accepted, Refusal>;

/// The result of a request that was carried out and stored.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Accepted {
    /// The version of the state after it.
    pub version: Version,
    /// The deployment that it has started, as it was then. Each change of a service or group has
    /// one, which has no steps if nothing differs.
    pub deployment: Option<Arc<Deployment>>,
    /// The number of the run that a trigger has made due.
    pub run: Option<u64>,
    /// The ID of the move that an import has begun.
    pub import: Option<MoveId>,
    /// The copies that a preview has found at stake.
    pub copies: Vec<VolumeId>,
}

impl Accepted {
    pub(crate) fn new(version: Version, deployment: Option<Arc<Deployment>>) -> Self {
        Self {
            version,
            deployment,
            ..Self::default()
        }
    }
}

/// The reason why a request has changed nothing.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Refusal {
    /// A definition has mistakes.
    #[error("'{name}' is not valid: {}", join(.problems))]
    Invalid {
        /// The workload or secret.
        name: Name,
        /// At least one mistake.
        problems: Vec<Problem>,
    },
    /// No service or job of the needed kind has this name.
    #[error("'{0}' does not exist")]
    UnknownWorkload(Name),
    /// The version is not kept, or there is none to return to.
    #[error("'{0}' has no such version")]
    UnknownVersion(Name),
    /// No deployment in progress has this ID.
    #[error("deployment '{0}' is not in progress")]
    UnknownDeployment(DeploymentId),
    /// No task or instance has this ID.
    #[error("task '{0}' does not exist")]
    UnknownTask(String),
    /// No instance has a volume with this ID.
    #[error("volume '{0}' does not exist")]
    UnknownVolume(VolumeId),
    /// No secret has this name.
    #[error("secret '{0}' does not exist")]
    UnknownSecret(Name),
    /// The name is taken, against [`Expect::Absent`] or by a workload of the other kind.
    #[error("'{0}' exists already")]
    Exists(Name),
    /// The workload does not have the version of [`Expect::Version`], or the number of
    /// [`Expect::Count`].
    #[error("'{0}' was changed in the meantime: try again")]
    Stale(Name),
    /// Deployments in progress lock a service.
    #[error("locked by deployment {}: wait for it, or force the change", join(.0))]
    Locked(Vec<DeploymentId>),
    /// A workload uses the secret.
    #[error("secret '{secret}' is used by '{user}'")]
    SecretInUse {
        /// The secret.
        secret: Name,
        /// One of the workloads that use it.
        user: Name,
    },
    /// The request does not suit the present state. The text says why.
    #[error("{0}")]
    Conflict(String),
    /// The rules of `--acls` don't allow it. The text says which.
    #[error("{0}")]
    Forbidden(String),
    /// A limit of the scheduler is reached. The text names it.
    #[error("{0}")]
    Limit(String),
    /// The scheduler does not lead or is overloaded. The request can be repeated.
    #[error("{0}")]
    Unavailable(String),
    /// A conflict, a missing right or a limit that one definition causes.
    #[error("{reason}")]
    About {
        /// The service or job.
        name: Name,
        /// The setting, as in a [`Problem`]. Empty for the whole definition.
        path: String,
        /// The refusal itself.
        reason: Box<Self>,
    },
}

impl Refusal {
    /// Names the definition and the setting that cause a refusal, unless it has a name already.
    pub(crate) fn about(self, name: &Name, path: &str) -> Self {
        match self {
            Self::Conflict(_) | Self::Forbidden(_) | Self::Limit(_) => Self::About {
                name: name.clone(),
                path: path.to_owned(),
                reason: Box::new(self),
            },
            other => other,
        }
    }

    /// Returns the refusal without the definition that causes it.
    pub fn reason(&self) -> &Self {
        match self {
            Self::About { reason, .. } => reason,
            other => other,
        }
    }

    /// Returns the service or job of the request that is refused, if it is a single one.
    pub const fn workload(&self) -> Option<&Name> {
        match self {
            Self::Invalid { name, .. }
            | Self::About { name, .. }
            | Self::UnknownWorkload(name)
            | Self::UnknownVersion(name)
            | Self::Exists(name)
            | Self::Stale(name) => Some(name),
            _ => None,
        }
    }
}

fn join(items: &[impl ToString]) -> String {
    let texts: Vec<_> = items.iter().map(ToString::to_string).collect();
    texts.join("; ")
}
