//! A registered agent.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use messages::v1;
use messages::v1::agent_info::capability::Type;
use model::Resources;
use model::ids::{AgentId, ExecutorId, FrameworkId, TaskId};
use runtime_core::{Pid, Time};
use uuid::Uuid;

use super::{AgentCapabilities, AwaitedTasks, Deactivation};
use crate::allocator::{self, AgentFacts};
use crate::description::Description;

/// An agent that has registered with this master, with its resources, tasks and executors.
#[derive(Debug, Clone)]
pub struct Agent {
    pub(super) id: AgentId,
    /// Shared with the allocator.
    pub(super) info: Arc<Description>,
    pub(super) own: Arc<Resources>,
    pub(super) pid: Pid,
    pub(super) version: Arc<str>,
    pub(super) capabilities: AgentCapabilities,
    pub(super) connection: AgentConnection,
    pub(super) registered: Time,
    pub(super) reregistered: Option<Time>,
    /// Shared with `own` while both are equal.
    pub(super) total: Arc<Resources>,
    /// Whether `total` has ever changed.
    pub(super) has_total_changed: bool,
    used: OrdMap<FrameworkId, Arc<Resources>>,
    tasks: OrdSet<(FrameworkId, TaskId)>,
    executors: OrdSet<(FrameworkId, ExecutorId)>,
    /// Tasks that will show whether some of `executors` still run.
    awaited_tasks: AwaitedTasks,
    killed: OrdSet<(FrameworkId, TaskId)>,
    pub(super) resource_version: Option<Uuid>,
    /// Whether the agent has listed its operations since it last registered.
    pub(crate) has_listed_operations: bool,
    /// Whether its latest update has said that its machine shuts down. It sends one after each registration.
    pub(crate) is_shutting_down: bool,
    pub(super) deactivation: Option<Deactivation>,
    pub(super) drain_started: Option<Time>,
    pub(super) unavailability: Option<v1::Unavailability>,
    /// Incremented when the agent reregisters or disconnects, to detect outdated timers.
    pub(super) epoch: u64,
}

/// The state of an agent's connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AgentConnection {
    /// Connected. Its resources are offered, unless it is deactivated.
    Active,
    /// Disconnected. It is marked unreachable if it does not reregister in time.
    Disconnected,
}

impl Agent {
    /// Returns the ID that a master assigned to the agent.
    pub const fn id(&self) -> &AgentId {
        &self.id
    }

    /// Returns the agent's description without its resources. [`Self::to_info`] includes them.
    pub fn info(&self) -> &Description {
        &self.info
    }

    /// Returns the agent's full description, as it sent it.
    pub fn to_info(&self) -> v1::AgentInfo {
        v1::AgentInfo {
            id: Some(self.id.to_proto()),
            resources: self.own.to_proto(),
            ..self.info.to_proto()
        }
    }

    /// Returns the agent's address.
    pub const fn pid(&self) -> &Pid {
        &self.pid
    }

    /// Returns the agent's host name.
    pub fn hostname(&self) -> &str {
        self.info.hostname()
    }

    /// Returns the version of the agent's software.
    pub fn version(&self) -> &str {
        &self.version
    }

    /// Returns the agent's capabilities.
    pub const fn capabilities(&self) -> AgentCapabilities {
        self.capabilities
    }

    /// Returns whether the agent is connected.
    pub const fn is_connected(&self) -> bool {
        matches!(self.connection, AgentConnection::Active)
    }

    /// Returns whether the agent's resources are offered.
    pub const fn is_active(&self) -> bool {
        self.is_connected() && self.deactivation.is_none() && !self.is_shutting_down
    }

    /// Returns the time when the agent first registered with this master.
    pub const fn registered(&self) -> Time {
        self.registered
    }

    /// Returns the time when the agent last reregistered with this master, if it did.
    pub const fn reregistered(&self) -> Option<Time> {
        self.reregistered
    }

    /// Returns the agent's total resources.
    pub fn total(&self) -> &Resources {
        &self.total
    }

    pub(crate) const fn total_shared(&self) -> &Arc<Resources> {
        &self.total
    }

    /// Returns the resources that live tasks and executors use, by framework. Frameworks that use
    /// nothing are absent.
    pub const fn used(&self) -> &OrdMap<FrameworkId, Arc<Resources>> {
        &self.used
    }

    /// Returns the resources that live tasks and executors of all frameworks use.
    pub fn total_used(&self) -> Resources {
        let mut sum = Resources::default();
        for used in self.used.values() {
            sum += &**used;
        }
        sum
    }

    /// Returns the agent's tasks, including ended ones that are not acknowledged yet.
    pub const fn tasks(&self) -> &OrdSet<(FrameworkId, TaskId)> {
        &self.tasks
    }

    /// Returns the agent's tasks of one framework.
    pub fn tasks_of<'a>(
        &'a self,
        framework: &'a FrameworkId,
    ) -> impl Iterator<Item = &'a TaskId> + 'a {
        self.tasks
            .range((framework.clone(), TaskId::from(""))..)
            .take_while(move |(owner, _)| owner == framework)
            .map(|(_, task)| task)
    }

    /// Returns the agent's executors.
    pub const fn executors(&self) -> &OrdSet<(FrameworkId, ExecutorId)> {
        &self.executors
    }

    /// Returns the agent's executors of one framework.
    pub fn executors_of<'a>(
        &'a self,
        framework: &'a FrameworkId,
    ) -> impl Iterator<Item = &'a ExecutorId> + 'a {
        self.executors
            .range((framework.clone(), ExecutorId::from(""))..)
            .take_while(move |(owner, _)| owner == framework)
            .map(|(_, executor)| executor)
    }

    /// Returns whether the agent expects `reservations` in resources, rather than `role`.
    pub fn reads_reservations(&self) -> bool {
        self.capabilities.has(Type::ReservationRefinement)
    }

    /// Returns the version of the agent's resources, which operations must contain.
    pub const fn resource_version(&self) -> Option<Uuid> {
        self.resource_version
    }
}

/// Changes, for use by [`super::Agents`] and the input handlers only.
impl Agent {
    /// Returns the description for the allocator.
    pub(crate) fn facts(&self) -> AgentFacts {
        let capabilities = allocator::AgentCapabilities {
            multi_role: self.capabilities.has(Type::MultiRole),
            hierarchical_role: self.capabilities.has(Type::HierarchicalRole),
        };
        AgentFacts {
            info: Arc::clone(&self.info),
            capabilities,
        }
    }

    /// Records the return of an agent that was recovered from the registry or unreachable.
    pub(crate) const fn mark_returned(&mut self, now: Time) {
        self.reregistered = Some(now);
    }

    pub(crate) const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Returns whether the agent's description and resources are unchanged.
    pub(crate) fn is_as(&self, arrival: &Arrival) -> bool {
        *self.info == Description::new(&arrival.info) && self.own == arrival.own
    }

    /// Replaces its resources by those that a client is shown.
    pub(crate) fn map_resources(&mut self, shown: impl Fn(&Resources) -> Resources) {
        self.total = Arc::new(shown(&self.total));
        self.own = Arc::new(shown(&self.own));
        let used = std::mem::take(&mut self.used).into_iter();
        let used = used.map(|(id, used)| (id, Arc::new(shown(&used))));
        self.used = used.collect();
    }

    pub(crate) fn use_resources(&mut self, framework: &FrameworkId, resources: &Arc<Resources>) {
        match self.used.get_mut(framework) {
            Some(used) => *Arc::make_mut(used) += &**resources,
            None if resources.is_empty() => {}
            None => {
                self.used.insert(framework.clone(), Arc::clone(resources));
            }
        }
    }

    pub(crate) fn release(&mut self, framework: &FrameworkId, resources: &Resources) {
        if let Some(used) = self.used.get_mut(framework) {
            *Arc::make_mut(used) -= resources;
            if used.is_empty() {
                self.used.remove(framework);
            }
        }
    }

    pub(crate) fn add_task(&mut self, framework: &FrameworkId, task: &TaskId) {
        self.tasks.insert((framework.clone(), task.clone()));
    }

    pub(crate) fn remove_task(&mut self, framework: &FrameworkId, task: &TaskId) {
        let key = (framework.clone(), task.clone());
        self.tasks.remove(&key);
        self.killed.remove(&key);
    }

    pub(crate) fn add_executor(&mut self, framework: &FrameworkId, executor: &ExecutorId) {
        self.executors.insert((framework.clone(), executor.clone()));
    }

    pub(crate) fn remove_executor(&mut self, framework: &FrameworkId, executor: &ExecutorId) {
        self.executors
            .remove(&(framework.clone(), executor.clone()));
        self.confirm_executor(framework, executor);
    }

    /// Records a task that was sent to an executor that is believed to run.
    pub(crate) fn await_task(
        &mut self,
        framework: &FrameworkId,
        task: &TaskId,
        executor: &ExecutorId,
    ) {
        self.awaited_tasks.add(framework, task, executor);
    }

    /// Replaces the tasks that will show whether their executors run.
    pub(crate) fn await_tasks(&mut self, tasks: AwaitedTasks) {
        self.awaited_tasks = tasks;
    }

    /// Returns the executor if this task will show whether it runs.
    pub(crate) fn awaited_by(&self, framework: &FrameworkId, task: &TaskId) -> Option<&ExecutorId> {
        self.awaited_tasks.executor(framework, task)
    }

    /// Records that the agent never received a task. Returns whether another task may still show
    /// that the executor runs.
    pub(crate) fn missed_task(
        &mut self,
        framework: &FrameworkId,
        task: &TaskId,
        executor: &ExecutorId,
    ) -> bool {
        self.awaited_tasks.remove(framework, task);
        self.awaited_tasks.has(framework, executor)
    }

    /// Drops the pending tasks of an executor, because it is now known whether it runs.
    pub(crate) fn confirm_executor(&mut self, framework: &FrameworkId, executor: &ExecutorId) {
        self.awaited_tasks.remove_executor(framework, executor);
    }

    /// Records a kill that could not be sent, up to
    /// [`MAX_KILLED_TASKS`](crate::limits::MAX_KILLED_TASKS).
    pub(crate) fn remember_kill(&mut self, framework: &FrameworkId, task: &TaskId) {
        if self.killed.len() < crate::limits::MAX_KILLED_TASKS {
            self.killed.insert((framework.clone(), task.clone()));
        }
    }

    pub(crate) fn killed(&self) -> impl Iterator<Item = &(FrameworkId, TaskId)> {
        self.killed.iter()
    }

    pub(crate) fn was_killed(&self, framework: &FrameworkId, task: &TaskId) -> bool {
        self.killed.contains(&(framework.clone(), task.clone()))
    }

    pub(crate) const fn disconnect(&mut self) {
        self.connection = AgentConnection::Disconnected;
        self.epoch = self.epoch.wrapping_add(1);
    }

    /// Applies the reregistration of the agent, whose description may have changed.
    pub(crate) fn return_as(&mut self, arrival: Arrival, now: Time) {
        self.info = Arc::new(Description::new(&arrival.info));
        self.set_total(arrival.total);
        self.has_listed_operations = false;
        self.own = arrival.own;
        self.version = arrival.version;
        self.capabilities = arrival.capabilities;
        self.resource_version = arrival.resource_version;
        self.connection = AgentConnection::Active;
        self.reregistered = Some(now);
        self.epoch = self.epoch.wrapping_add(1);
    }

    /// Returns whether the master already has a later reregistration of the same process.
    ///
    /// Our agents count their resource version up from a random start, and use a new connection for each
    /// reregistration. Versions of different processes, or of Apache Mesos, are never this close.
    pub(crate) fn has_later_report_than(&self, arrival: &Arrival) -> bool {
        let versions = self.resource_version.zip(arrival.resource_version);
        versions.is_some_and(|(known, other)| {
            let lead = known.as_u128().wrapping_sub(other.as_u128());
            u32::try_from(lead).is_ok_and(|lead| lead > 0)
        })
    }

    pub(crate) fn set_resource_version(&mut self, version: Option<Uuid>) {
        self.resource_version = version.or(self.resource_version);
    }
}

/// The description that an agent sends when it registers or reregisters.
#[derive(Debug, Clone)]
pub(crate) struct Arrival {
    /// Without resources.
    pub(crate) info: v1::AgentInfo,
    pub(crate) own: Arc<Resources>,
    /// `own` with the agent's dynamic reservations and volumes.
    pub(crate) total: Arc<Resources>,
    pub(crate) version: Arc<str>,
    pub(crate) capabilities: AgentCapabilities,
    pub(crate) resource_version: Option<Uuid>,
}

impl Arrival {
    /// Returns the agent's full description, as it sent it.
    pub(crate) fn full_info(&self) -> v1::AgentInfo {
        v1::AgentInfo {
            resources: self.own.to_proto(),
            ..self.info.clone()
        }
    }

    /// Creates the record of a new agent. Copies the description, because keeping parts of a
    /// received message would fragment the heap.
    pub(crate) fn into_agent(self, id: AgentId, pid: Pid, now: Time) -> Agent {
        Agent {
            id,
            info: Arc::new(Description::new(&self.info)),
            total: self.total,
            has_total_changed: false,
            own: self.own,
            pid,
            version: self.version,
            capabilities: self.capabilities,
            connection: AgentConnection::Active,
            registered: now,
            reregistered: None,
            used: OrdMap::new(),
            tasks: OrdSet::new(),
            executors: OrdSet::new(),
            awaited_tasks: AwaitedTasks::default(),
            killed: OrdSet::new(),
            resource_version: self.resource_version,
            has_listed_operations: false,
            is_shutting_down: false,
            deactivation: None,
            drain_started: None,
            unavailability: None,
            epoch: 0,
        }
    }
}
