//! The agent's state.
//!
//! [`State`] contains everything that readers may see. Clones are cheap, because they share its
//! parts, and never change.

mod container_limits;
mod executor;
mod framework;

use std::sync::Arc;
use std::time::Duration;

use imbl::{OrdMap, Vector};
use messages::v1;
use model::ids::{AgentId, ContainerId, ExecutorId, FrameworkId};
use model::resources::Resources;
use runtime_core::Time;

pub use container_limits::{TaskDemand, container_limits};
pub use executor::{
    Driver, Executor, ExecutorConnection, ExecutorPhase, PendingTermination, Queued, Work,
};
pub use framework::{Framework, FrameworkPhase, PendingLaunch};

use crate::input::Master;
use crate::metrics::Counters;
use crate::nested::{NestedContainer, NestedKind};

/// The agent's registration phase.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Not registered.
    Disconnected,
    /// Registered.
    Running,
    /// Shutting down all executors, and then the agent.
    Terminating,
}

/// A request to empty the agent.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Drain {
    /// The operator's options.
    pub config: v1::DrainConfig,
    /// Time at which this process began to drain.
    pub start_time: Time,
}

/// The state that readers see: `/state`, `GET_STATE` and metrics.
#[derive(Debug, Clone)]
pub struct State {
    /// The registration phase.
    pub phase: Phase,
    /// The agent's id, assigned by the master at the first registration.
    pub id: Option<AgentId>,
    /// The agent's information for masters, executors and readers. It contains the id.
    pub info: Arc<v1::AgentInfo>,
    /// The leading master, if one is known.
    pub master: Option<Arc<Master>>,
    /// Start time of the agent, as wall-clock time since the Unix epoch.
    pub start_time: Time,
    /// Time from the start until all executors were back or given up. `None` until then.
    pub recovery_time: Option<Duration>,
    /// All resources of the agent with their dynamic reservations and volumes, as they will be after the
    /// pending operations.
    pub total: Resources,
    /// The revocable resources that the agent offers on top of `total`.
    pub oversubscribed: Resources,
    /// Operations that are pending, or whose status is not acknowledged.
    pub operations: OrdMap<uuid::Uuid, Arc<v1::Operation>>,
    /// The drain that is in progress.
    pub drain: Option<Drain>,
    /// Version of the agent's resources and tasks. Changes with each re-registration message.
    pub resource_version: uuid::Uuid,
    /// Frameworks with executors or pending launches.
    pub frameworks: OrdMap<FrameworkId, Arc<Framework>>,
    /// Containers within those of executors.
    pub nested: OrdMap<ContainerId, NestedContainer>,
    /// Completed frameworks, oldest first.
    pub completed_frameworks: Vector<Arc<Framework>>,
    /// The latest tasks that have ended under earlier processes of this agent.
    pub earlier_tasks: Vector<Arc<v1::Task>>,
    /// Maximum age of sandboxes. Older ones are removed.
    pub sandbox_max_age: Duration,
    /// Whether less disk space is free than the reserve, so that launches are refused.
    pub has_disk_pressure: bool,
    /// Counters for metrics.
    pub counters: Counters,
}

impl State {
    /// Returns an executor that is not completed.
    pub fn executor(&self, framework: &FrameworkId, executor: &ExecutorId) -> Option<&Executor> {
        self.frameworks
            .get(framework)?
            .executors
            .get(executor)
            .map(|executor| &**executor)
    }

    /// Returns all executors that are not completed.
    pub fn executors(&self) -> impl Iterator<Item = &Executor> {
        self.frameworks
            .values()
            .flat_map(|framework| framework.executors.values().map(|executor| &**executor))
    }

    /// Returns the containers that are nested in one, at any depth.
    pub(crate) fn nested_in(
        &self,
        parent: &ContainerId,
    ) -> impl Iterator<Item = (&ContainerId, &NestedContainer)> {
        let prefix = format!("{parent}.");
        let later = self.nested.range(ContainerId::from(prefix.as_str())..);
        later.take_while(move |(id, _)| id.as_str().starts_with(&prefix))
    }

    /// Returns the number of nested containers of a kind.
    pub(crate) fn count_nested(&self, kind: NestedKind) -> usize {
        self.nested.values().filter(|it| it.kind == kind).count()
    }

    /// Returns the resources of all executors, tasks and pending launches.
    pub fn used(&self) -> Resources {
        let mut used = Resources::default();
        for framework in self.frameworks.values() {
            used += &framework.allocated();
        }
        used
    }
}
