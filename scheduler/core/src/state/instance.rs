//! An instance of a service, or an attempt of a job.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use messages::v1::TaskState;
use model::{AgentId, TaskId};
use serde::{Deserialize, Serialize};

use super::{ImageDeclarations, NetworkSupport, Revision};
use crate::spec::Resources;
use crate::{InstanceId, Timestamp, Version, VolumeId};

/// A task of a workload. An instance with persistent volumes outlives its tasks; any other has
/// exactly one.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Instance {
    /// Its ID.
    pub id: InstanceId,
    /// The ID of its latest task: `shop_web.instance-UUID._app.1`, or `ct:DUE:ATTEMPT:NAME:N`.
    pub task_id: TaskId,
    /// Number of tasks that it has had.
    pub launches: u32,
    /// The version that its task runs.
    pub version: Version,
    /// The latest version up to that one that needed new instances. Scaling does not change it.
    pub config: Version,
    /// Its agent.
    pub agent: Arc<Agent>,
    /// The agent's port for each port of the definition, if it has one.
    pub ports: Vec<Option<u16>>,
    /// The IP addresses of its container.
    pub addresses: Vec<String>,
    /// The paths and ports that its image declares, once its task runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<Arc<ImageDeclarations>>,
    /// The copy of each of its own volumes, by the volume's path. Without a task, these are the current copies.
    pub volumes: BTreeMap<String, VolumeId>,
    /// The copies of its group's volumes that its latest task has.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub group_volumes: BTreeSet<VolumeId>,
    /// The resources that are reserved for it beside its volumes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reserved: Option<Resources>,
    /// Whether one of its tasks is known to have started.
    pub has_data: bool,
    /// Whether a job's attempt on existing volumes has shown no sign of its start. `has_data` can't tell that.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub awaits_start: bool,
    /// Time of its first launch.
    pub created: Timestamp,
    /// The state of its task.
    pub phase: Phase,
    /// The state that the scheduler works toward.
    pub goal: Goal,
    /// Earliest time of the kill, unless the goal is to run.
    pub kill_at: Timestamp,
    /// Time of the launch.
    pub staged: Timestamp,
    /// Time when it began to run.
    pub started: Option<Timestamp>,
    /// Whether its agent may report what has followed its start. Only this leader knows that.
    #[serde(skip)]
    pub acknowledgement: Acknowledgement,
    /// Time when its agent became unreachable, while it is.
    pub unreachable_since: Option<Timestamp>,
    /// The results of each health check of its version.
    pub health: Vec<Health>,
    /// Whether it has passed each readiness check of its version.
    pub ready: Vec<bool>,
    /// For a job, the number of the run that it attempts.
    pub run: Option<u64>,
    /// For a pod, the task of each container. [`Self::task_id`] is the first one's ID. Once the pod has
    /// ended, it names the container that caused the end.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub containers: Vec<ContainerTask>,
}

/// The acknowledgement of a task's `TASK_RUNNING`. Until an agent has it, the agent holds back the task's later updates,
/// also that of a crash.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Acknowledgement {
    /// The instance has no `min_uptime` to reach, or this leader has not seen its start.
    #[default]
    Untracked,
    /// That for this task waits behind other calls to the master.
    Pending(TaskId),
    /// The master has had it since this time.
    Delivered(Timestamp),
}

/// The task of a pod's container.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ContainerTask {
    /// The container's name.
    pub name: String,
    /// The task's ID: `shop_web.instance-UUID.NAME.1`.
    pub task_id: TaskId,
    /// Its state as Mesos has reported it. [`Phase::Idle`] once it has ended.
    pub phase: Phase,
    /// Time when it entered that state.
    pub since: Timestamp,
    /// Its last state, once it has ended.
    pub end: Option<TaskState>,
    /// The reason of its end.
    pub message: String,
}

impl ContainerTask {
    /// Returns its state in Mesos' terms.
    pub fn task_state(&self) -> TaskState {
        self.end.unwrap_or(self.phase.task_state())
    }

    /// Returns whether it has ended in a way that ends its whole instance.
    pub fn is_broken(&self) -> bool {
        self.end.is_some() && self.task_state() != TaskState::TaskFinished
    }
}

/// The properties of an agent that placement needs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Agent {
    /// Its ID.
    pub id: AgentId,
    /// Its host name.
    pub host: String,
    /// Its attributes as text, with `@region` and `@zone` if it has a domain.
    pub attributes: BTreeMap<String, String>,
    /// The port of its daemon, if an offer has named it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The IP address of its daemon, if an offer has named it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ip: Option<String>,
    /// Whether it can have private networks. Only this leader knows, and only of the agents in the master's list.
    #[serde(skip)]
    pub network_support: NetworkSupport,
    /// The release that it has announced to the master. Only the agents in the master's list have it.
    #[serde(skip)]
    pub release: Option<String>,
}

/// The state of an instance's task.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// Launched.
    #[default]
    Staging,
    /// The executor is starting it.
    Starting,
    /// Running.
    Running,
    /// Being killed. Set before the kill is sent, so that load balancers drop the task first.
    Killing,
    /// Its agent is unreachable.
    Unreachable,
    /// It has no task, but keeps its persistent volumes.
    Idle,
}

/// The scheduler's intention for an instance.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Goal {
    /// The task should run.
    #[default]
    Run,
    /// The task should end. Its volumes stay.
    Stop,
    /// The task should end, which counts as a failure for this reason.
    Fail(String),
    /// The task should end, and its volumes be destroyed.
    Wipe,
    /// A job's attempt should end, and its run go on later.
    Resume,
}

/// The results of one health check of an instance.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Health {
    /// Whether the latest check that counts has passed. `None` before the first.
    pub alive: Option<bool>,
    /// Number of failures since the latest success.
    pub failures: u32,
    /// Time of the first success.
    pub first_success: Option<Timestamp>,
    /// Time of the latest success.
    pub last_success: Option<Timestamp>,
    /// Time of the latest failure.
    pub last_failure: Option<Timestamp>,
    /// Reason of the latest failure, also of one within the grace period.
    pub last_failure_cause: Option<String>,
}

impl Instance {
    /// Returns an instance without a task, for volumes that have data.
    pub(crate) fn idle(
        id: &InstanceId,
        revision: &Revision,
        launches: u32,
        now: Timestamp,
    ) -> Self {
        Self {
            id: id.clone(),
            task_id: format!("{id}._app.{launches}").into(),
            launches,
            version: revision.version,
            config: revision.config,
            has_data: true,
            created: now,
            staged: now,
            phase: Phase::Idle,
            ..Self::default()
        }
    }

    /// Iterates over the copies that its latest task has.
    pub(crate) fn copies(&self) -> impl Iterator<Item = &VolumeId> {
        self.volumes.values().chain(&self.group_volumes)
    }

    /// Iterates over the IDs of its latest tasks: one, or one for each container of a pod.
    pub fn task_ids(&self) -> impl Iterator<Item = &TaskId> {
        let single = self.containers.is_empty().then_some(&self.task_id);
        let containers = self.containers.iter().map(|it| &it.task_id);
        single.into_iter().chain(containers)
    }

    /// Returns whether it has persistent volumes that are not about to be destroyed.
    pub fn keeps_volumes(&self) -> bool {
        !self.volumes.is_empty() && self.goal != Goal::Wipe
    }

    /// Returns whether its tasks should be killed: it was stopped, or it is a pod with a failed container.
    pub(crate) fn is_unwanted(&self) -> bool {
        self.goal != Goal::Run || self.containers.iter().any(ContainerTask::is_broken)
    }

    /// Records that its latest task has started, or probably has.
    pub(crate) fn mark_started(&mut self) {
        (self.has_data, self.awaits_start) = (true, false);
    }

    /// Returns whether its latest task is known to have started. A service records that only for an instance's first.
    pub(crate) fn is_known_to_have_started(&self) -> bool {
        self.has_data && !self.awaits_start && (self.launches <= 1 || self.run.is_some())
    }

    /// Returns whether its task ran already when it was recorded.
    pub(crate) fn was_adopted(&self) -> bool {
        self.started == Some(self.staged)
    }

    /// Returns whether its task is launched, and does not run yet.
    pub fn is_starting(&self) -> bool {
        matches!(self.phase, Phase::Staging | Phase::Starting)
    }

    /// Returns whether it passes all health checks. `None` if it has none, or results are missing.
    pub fn is_healthy(&self) -> Option<bool> {
        let results = || self.health.iter().map(|health| health.alive);
        if results().any(|alive| alive == Some(false)) {
            return Some(false);
        }
        (!self.health.is_empty() && results().all(|alive| alive.is_some())).then_some(true)
    }
}

impl Phase {
    /// Returns the state in Mesos' terms.
    pub fn task_state(self) -> TaskState {
        match self {
            Self::Staging => TaskState::TaskStaging,
            Self::Starting => TaskState::TaskStarting,
            Self::Running => TaskState::TaskRunning,
            Self::Killing => TaskState::TaskKilling,
            Self::Unreachable => TaskState::TaskUnreachable,
            Self::Idle => TaskState::TaskKilled,
        }
    }
}
