//! A service or job, with its versions and instances.

use std::collections::BTreeMap;
use std::sync::Arc;

use extensions::ends::Details;
use extensions::image_settings::Undo;
use extensions::images::FilesId;
use imbl::OrdMap;
use messages::v1::TaskState;
use model::abilities::Ability;
use model::claims::ClaimStatus;
use model::{AgentId, TaskId};
use serde::{Deserialize, Serialize};

use super::{
    ContainerFiles, DeploymentId, FinishedInstance, FormerPort, Gates, Instance, Outcome, Phase,
    PortFault, Runs, VolumeName,
};
use crate::plan::STABLE_UPTIME;
use crate::spec::{Count, Service, Spec, Task};
use crate::{InstanceId, Name, Timestamp, Version, VolumeId};

/// Number of consecutive early ends that make a crash loop.
const CRASH_LOOP_FAILURES: u32 = 3;

/// A service or a job.
#[derive(Debug, Clone, PartialEq)]
pub struct Workload {
    /// Its name.
    pub name: Name,
    /// The version that should run.
    pub current: Arc<Revision>,
    /// The latest versions, including the current one and all that have instances.
    pub revisions: OrdMap<Version, Arc<Revision>>,
    /// Its instances by their IDs. Those of a job are the attempts in progress, and idle ones that keep its volumes.
    pub instances: OrdMap<InstanceId, Arc<Instance>>,
    /// The instances that keep their volumes and don't run, because fewer are wanted. The last one
    /// starts first.
    pub spares: Vec<InstanceId>,
    /// The instances that have finished. Those with volumes are also among the idle [`Self::instances`].
    pub finished: OrdMap<InstanceId, FinishedInstance>,
    /// The changes to their image that its containers keep on their agents.
    pub container_files: OrdMap<FilesId, ContainerFiles>,
    /// The published port numbers that were given to the workloads which use this service, by the keys of its ports.
    pub used_ports: BTreeMap<String, u16>,
    /// The port numbers that only earlier tasks of those workloads have.
    pub former_ports: BTreeMap<u16, FormerPort>,
    /// Whether it was removed. It stays until its tasks have ended and its volumes are destroyed.
    pub is_removed: bool,
    /// The deployment that locks it.
    pub deployment: Option<DeploymentId>,
    /// The progress of its current version.
    pub stage: Stage,
    /// Whether tasks of its current version have begun to run during its rollout. It stays set if they end.
    pub has_started: bool,
    /// The conditions for the rollout of its current version.
    pub gates: Gates,
    /// The outcome of each version whose deployment has succeeded, failed or been cancelled.
    pub outcomes: OrdMap<Version, Outcome>,
    /// The latest version that has succeeded.
    pub stable: Option<Version>,
    /// The version of the latest task that was launched with uploads for its volumes.
    pub uploaded: Option<Version>,
    /// Number of instances of the current version that have failed since its deployment began.
    pub rollout_failures: u32,
    /// The backoff of a service whose instances keep ending.
    pub delay: Option<Delay>,
    /// The latest task that ended unasked.
    pub last_failure: Option<Failure>,
    /// Number of times that an instance of a service has ended unasked.
    pub restarts: u64,
    /// The runs of a job. Empty for a service.
    pub runs: Runs,
    /// The number of instances that should run. For a job, that of its due runs.
    pub wanted: u32,
    /// The launches that wait for an offer or for the end of the delay.
    pub waiting: Option<Waiting>,
    /// The reason why it makes no progress, other than a lack of offers.
    pub obstacle: Option<Obstacle>,
    /// The reason why requests to it, or its own to the services that it uses, may fail.
    pub port_fault: Option<PortFault>,
    /// The way in which a service is unevenly spread, as of the latest list of agents.
    pub imbalance: Option<String>,
    /// Set from a user's request until the spread is even, or a move fails.
    pub rebalance: Option<super::Rebalance>,
}

/// The progress of a workload's current version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// It waits for its dependencies and jobs.
    Waiting {
        /// The version that runs meanwhile. `None` for a new service. A job's runs always use its current version.
        before: Option<Version>,
        /// The change that began the wait. Changes of dependencies count from this one on.
        since: Version,
    },
    /// Its canaries run beside an earlier version, until a user promotes it.
    Canary {
        /// The version that serves meanwhile.
        before: Version,
        /// Time when this stage began.
        since: Timestamp,
        /// Whether all canaries have been available.
        is_proven: bool,
    },
    /// Its rollout began at this time, and has not been completed.
    Started(Timestamp),
    /// All its instances have been available.
    Done,
}

impl Stage {
    /// Returns whether the stage ends when its instances are available.
    pub(crate) fn is_rolling_out(self) -> bool {
        matches!(self, Self::Started(_))
            || matches!(self, Self::Canary { is_proven, .. } if !is_proven)
    }
}

/// The reason why a workload makes no progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// This service has to be rolled out first, or this job has to succeed.
    Dependency(Name),
    /// An earlier deployment has started the run of this job with this number, which has to end first.
    EarlierRun(Name, u64),
    /// Agents look for its image, or for another one of its deployment. The text says how far its own is.
    Image(String),
    /// Its canaries are available, and wait for a user's decision.
    Promotion,
    /// The master has not confirmed all tasks since the scheduler has subscribed.
    Unconfirmed,
    /// An instance can't be replaced while the agent on this host is away.
    AgentAway(String),
    /// An instance's volumes are on this host, whose agent is deactivated or drained.
    AgentDeactivated(String),
    /// A job's volumes are on this host, which is being emptied for a drain or a maintenance.
    AgentDraining(String),
    /// The agent on this host does not have an instance's volumes.
    VolumeMissing(String),
    /// A later copy of a volume is on this host, which is not within reach. The name is empty if it is unknown.
    CopyReplaced(String),
    /// The agent on this host does not answer whether its copy of a volume is the latest.
    CopyUnchecked(String),
    /// An instance's volumes are being copied to this host.
    VolumesMoving(String),
    /// This external volume has not been imported.
    AwaitingImport(VolumeName),
    /// The volumes that a task needs together are on these two hosts.
    VolumesApart(String, String),
    /// A task of this service or job has to end before another one gets its group's volume.
    VolumeBusy(Name),
    /// A singleton's task on this host has to end before the next one starts.
    Ending(String),
    /// The agent on this host has not confirmed the latest list of the private network, or its tunnel to the listed
    /// instances is not up.
    NetworkBehind(String),
    /// The time of a job's retry has come, but an outage of the scheduler has paused its delay.
    RetryDelay,
    /// Most instances fail their health checks, so they are replaced one at a time.
    MostFailing,
    /// This task was launched after the export from which the state was restored.
    UnknownTask(TaskId),
    /// This volume was created after that export, and may have the service's data.
    UnknownVolume(VolumeId),
    /// A new leader asks the agents which runs they have had.
    AskingAgents,
    /// The run with this number may have started before a restore. The agent on this host could tell, if any can.
    RunInDoubt(u64, Option<String>),
    /// This version was deployed after the export, and has run another program on the service's volumes.
    NewerData(Version),
}

/// An immutable version of a workload.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Revision {
    /// Time of the change that created it.
    pub version: Version,
    /// The version that introduced its configuration. Scaling keeps it. Instances with another one
    /// are outdated.
    pub config: Version,
    /// Its place among its workload's versions, from 1. Earlier releases have stored none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u32>,
    /// The definition.
    pub spec: Spec,
    /// The user who has asked for it, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// Whether it has limits above its requests, and asks the master to lower them to its team's quota. Limits that
    /// release 1.12 has stored stay unbounded, since deploying them needed the right to exceed the quota.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_bounded_limits: bool,
    /// The reason why no agent could resolve its image, if a user can change that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unresolved: Option<String>,
    /// Set if a rollback has introduced its configuration, and later versions had other uploads for its volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<Undo>,
}

impl Revision {
    pub(crate) fn new(version: Version, config: Version, spec: Spec) -> Self {
        Self {
            version,
            config,
            number: None,
            has_bounded_limits: spec.task.may_exceed_requests(),
            spec,
            author: None,
            unresolved: None,
            undo: None,
        }
    }
}

/// The backoff of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delay {
    /// Number of consecutive early ends.
    pub failures: u32,
    /// Earliest time of the next launch. May have passed.
    pub until: Timestamp,
}

impl Delay {
    /// Returns whether instances keep ending early, and the latest one has not run long enough to disprove that.
    pub fn is_crash_loop(self, now: Timestamp) -> bool {
        self.failures >= CRASH_LOOP_FAILURES && now < self.until + STABLE_UPTIME
    }
}

/// The end of a task that should have kept running, or have succeeded.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// The Mesos task.
    pub task_id: TaskId,
    /// ID of its agent.
    pub agent_id: AgentId,
    /// Host name of its agent.
    pub host: String,
    /// Its last state.
    #[serde(with = "state_name")]
    pub state: Option<TaskState>,
    /// The reason.
    pub message: String,
    /// Time of the end.
    pub time: Timestamp,
    /// The version that it ran.
    pub version: Version,
    /// Its exit status, and the limit that it has run into.
    #[serde(default)]
    pub details: Details,
}

/// Stores a state by its name, and an unknown one as an empty text.
mod state_name {
    use messages::v1::TaskState;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(
        state: &Option<TaskState>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(state.map_or("", |state| state.as_str_name()))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<TaskState>, D::Error> {
        String::deserialize(deserializer).map(|name| TaskState::from_str_name(&name))
    }
}

/// Launches that have not happened yet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Waiting {
    /// Their number.
    pub count: u32,
    /// Time since when there have been any.
    pub since: Timestamp,
    /// Number of offers that were tried since then.
    pub offers: u64,
    /// Number of those offers that were of no use, by reason.
    pub declined: BTreeMap<Shortage, u64>,
    /// Time of the latest offer that was of no use.
    pub last_declined: Option<Timestamp>,
    /// Why no agent of the cluster could run the task even if it were idle.
    pub never_fits: Option<String>,
    /// Whether that reason is only a full agent with their volumes, on which a claim may make room.
    pub may_get_room: bool,
    /// The reason why some agent can't have the private network that they need.
    pub network_obstacle: Option<String>,
    /// An agent that suits their constraints but is too old, with the remedy.
    pub old_agent: Option<String>,
    /// The role whose offers they need.
    pub role: String,
    /// Whether they hold out for an agent that spreads the instances better.
    pub is_deferred: bool,
    /// The master's latest answer to their claim for room.
    pub claim: Option<ClaimStatus>,
}

/// The reason why a task does not fit an offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shortage {
    /// The agent does not satisfy a constraint.
    Constraint,
    /// The agent can't run such a container.
    Ability(Ability),
    /// The agent lacks our extensions, as those of Apache Mesos do.
    Extensions,
    /// The agent can't have private networks, or has not said so yet.
    Network,
    /// The group is on other machines, and this one or one of those has no tunnel.
    Tunnel,
    /// The private network has no further address.
    Address,
    /// Too few CPUs.
    Cpus,
    /// Too little memory.
    Mem,
    /// Too little disk space.
    Disk,
    /// Too few GPUs.
    Gpus,
    /// Too few ports, or a fixed one is taken.
    Ports,
    /// The offer lacks the instance's persistent volumes.
    Volume,
    /// The agent's proxy does not serve the services that the task uses.
    Proxy,
    /// The agent has not told this leader which runs it has had.
    Answer,
    /// The agent is scheduled for maintenance.
    Maintenance,
    /// A job's attempts can't start on the agent, so it waits for room on another.
    BrokenAgent,
    /// The launches on the offer are as large as one call to the master may be.
    CallSize,
}

/// Numbers of a workload's tasks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Launched, but not running yet.
    pub staged: u32,
    /// Running.
    pub running: u32,
    /// Running, and passing all of at least one health check.
    pub healthy: u32,
    /// Running, and failing a health check.
    pub unhealthy: u32,
}

impl Workload {
    /// Iterates over the versions with their numbers, the oldest first. Those without a stored one count back from the
    /// first that has one, so they keep theirs when older ones are dropped.
    pub fn numbered_versions(&self) -> impl Iterator<Item = (u32, Version)> {
        let mut indexed = (0..).zip(self.revisions.values());
        let first = indexed.find_map(|(index, it)| Some(it.number?.saturating_sub(index)));
        let counted = (first.unwrap_or(1)..).zip(self.revisions.values());
        counted.map(|(count, it)| (it.number.unwrap_or(count), it.version))
    }

    /// Returns whether `task` has the limits of a version that quota doesn't bound. Later versions keep them unbounded.
    pub(crate) fn has_unbounded_limits(&self, task: &Task) -> bool {
        self.revisions.values().any(|it| {
            let old = &it.spec.task;
            !it.has_bounded_limits && old.may_exceed_requests() && old.has_same_limits(task)
        })
    }

    /// Creates a workload with its first version.
    pub fn new(name: Name, current: Arc<Revision>) -> Self {
        Self {
            name,
            revisions: OrdMap::unit(current.version, Arc::clone(&current)),
            current,
            instances: OrdMap::new(),
            spares: Vec::new(),
            finished: OrdMap::new(),
            container_files: OrdMap::new(),
            used_ports: BTreeMap::new(),
            former_ports: BTreeMap::new(),
            is_removed: false,
            deployment: None,
            stage: Stage::Done,
            has_started: false,
            gates: Gates::default(),
            outcomes: OrdMap::new(),
            stable: None,
            uploaded: None,
            rollout_failures: 0,
            delay: None,
            last_failure: None,
            restarts: 0,
            runs: Runs::default(),
            wanted: 0,
            waiting: None,
            obstacle: None,
            port_fault: None,
            imbalance: None,
            rebalance: None,
        }
    }

    /// Returns the current definition.
    pub fn spec(&self) -> &Spec {
        &self.current.spec
    }

    /// Returns the version that should run now: the current one, or an earlier one while it waits for
    /// its dependencies or its promotion. `None` if nothing should run.
    pub fn target(&self) -> Option<&Arc<Revision>> {
        match self.stage {
            Stage::Waiting { before, .. } => self.revisions.get(&before?),
            Stage::Canary { before, .. } => self.revisions.get(&before),
            _ => (!self.is_removed).then_some(&self.current),
        }
    }

    /// Returns its [target](Self::target), or else its current version.
    pub fn serving(&self) -> &Arc<Revision> {
        self.target().unwrap_or(&self.current)
    }

    /// Returns the version of its canaries, while it has any.
    pub fn canary(&self) -> Option<&Arc<Revision>> {
        matches!(self.stage, Stage::Canary { .. }).then_some(&self.current)
    }

    /// Returns the time when a deployment began to roll its target or its canaries out, while it does.
    pub(crate) fn rollout_started(&self) -> Option<Timestamp> {
        match self.stage {
            Stage::Started(since) | Stage::Canary { since, .. } => Some(since),
            _ => None,
        }
        .filter(|_| self.deployment.is_some())
    }

    /// Gives its rollout the full time again, after a wait that was no fault of its version.
    pub(crate) fn restart_rollout_clock(&mut self, now: Timestamp) {
        if let Stage::Started(since) | Stage::Canary { since, .. } = &mut self.stage {
            *since = now;
        }
    }

    /// Returns the number of instances in its definition, or else the number that should run now.
    pub fn count(&self) -> u32 {
        match self.spec().service().map(|service| service.count) {
            Some(Count::Fixed(count)) => count,
            _ => self.wanted,
        }
    }

    /// Returns whether another program than the stable version's may have changed the data in its volumes.
    pub fn has_unproven_data(&self) -> bool {
        let stable = self.stable.and_then(|it| self.revisions.get(&it));
        let proven = stable.map(|stable| stable.spec.task.program_hash());
        self.volume_holders().any(|instance| {
            let task = &self.spec_of(instance).task;
            task.writes_to_volumes() && Some(task.program_hash()) != proven
        })
    }

    /// Returns whether the instances of `target` start beside the outdated ones, on the same volumes of the group.
    pub(crate) fn overlaps_on_volumes(&self, target: &Revision) -> bool {
        target.spec.starts_first()
            && target.spec.task.needs_placeholder()
            && !self.restarts_in_place(target)
    }

    /// Returns whether the version that should run has an instance on each agent.
    pub(crate) fn is_per_agent(&self) -> bool {
        let service = self.target().and_then(|it| it.spec.service());
        service.is_some_and(|it| it.count == Count::PerAgent)
    }

    /// Returns the definition that an instance was launched with.
    pub fn spec_of(&self, instance: &Instance) -> &Spec {
        let revision = self.revisions.get(&instance.version);
        &revision.unwrap_or(&self.current).spec
    }

    /// Iterates over the instances that have a task.
    pub fn tasks(&self) -> impl Iterator<Item = &Instance> {
        let all = self.instances.values().map(Arc::as_ref);
        all.filter(|instance| instance.phase != Phase::Idle)
    }

    /// Iterates over the instances that keep persistent volumes, also those that don't run.
    pub fn volume_holders(&self) -> impl Iterator<Item = &Instance> {
        let all = self.instances.values().map(Arc::as_ref);
        all.filter(|instance| instance.keeps_volumes())
    }

    /// Returns whether an instance with volumes is meant to run, now or for a job's due run.
    pub(crate) fn wants(&self, instance: &Instance) -> bool {
        !self.is_removed
            && self.spec().task.has_persistent_volumes()
            && (self.spec().job().is_none() || !self.runs.active.is_empty())
            && !self.spares.contains(&instance.id)
    }

    /// Returns whether an instance must have ended for certain before another takes its place.
    pub fn needs_proof_of_end(&self, instance: &Instance) -> bool {
        instance.keeps_volumes()
            || !instance.group_volumes.is_empty()
            || self.spec().service().is_some_and(Service::is_singleton)
    }

    /// Counts the tasks.
    pub fn counts(&self) -> Counts {
        let mut counts = Counts::default();
        for instance in self.tasks() {
            match instance.phase {
                Phase::Staging | Phase::Starting => counts.staged += 1,
                Phase::Running => {
                    counts.running += 1;
                    counts.healthy += u32::from(instance.is_healthy() == Some(true));
                    counts.unhealthy += u32::from(instance.is_healthy() == Some(false));
                }
                Phase::Killing | Phase::Unreachable | Phase::Idle => {}
            }
        }
        counts
    }
}
