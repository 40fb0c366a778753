//! A framework.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use imbl::{OrdMap, Vector};
use messages::internal::UpdateFrameworkMessage;
use messages::{binary, v1};
use model::ids::{AgentId, ExecutorId, FrameworkId, TaskId};
use model::{Resources, Role};
use runtime_core::{Pid, Time};

use super::{Client, FrameworkCapabilities, FrameworkMetrics};
use crate::amounts::{amounts, are_amounts};
use crate::bounded::Bounded;
use crate::config::Config;
use crate::connection::Connection;
use crate::counts::TaskCounts;
use crate::executor::Executor;
use crate::limits::{MAX_COMPLETED_BYTES, MAX_UNLISTED_ENDS};
use crate::task::{LatestParts, Task};

/// A framework, with its description, connection, tasks and executors.
#[derive(Debug, Clone)]
pub struct Framework {
    pub(super) id: FrameworkId,
    pub(super) info: Arc<v1::FrameworkInfo>,
    pub(super) roles: Arc<BTreeSet<Role>>,
    pub(super) suppressed: Arc<BTreeSet<Role>>,
    pub(super) offer_constraints: Option<Arc<v1::scheduler::OfferConstraints>>,
    pub(super) capabilities: FrameworkCapabilities,
    pub(super) state: FrameworkState,
    pub(super) connection: Option<Connection>,
    pub(super) client: Client,
    pub(super) memory: Memory,
    pub(super) epoch: u64,
    pub(super) registered: Time,
    pub(super) reregistered: Time,
    pub(super) unregistered: Option<Time>,
    pub(super) tasks: OrdMap<TaskId, Arc<Task>>,
    pub(super) unreachable_tasks: Bounded<TaskId, Arc<Task>>,
    pub(super) completed_tasks: Vector<Arc<Task>>,
    /// Number of completed tasks by ID.
    pub(super) completed_ids: OrdMap<TaskId, u32>,
    pub(super) completed_limit: usize,
    /// The final states of the latest tasks that have ended without a record: invalid ones, and those that the master
    /// had given up when their agent ended them.
    pub(super) unlisted_ends: Bounded<TaskId, v1::TaskState>,
    pub(super) executors: OrdMap<(AgentId, ExecutorId), Arc<Executor>>,
    pub(super) presence: OrdMap<AgentId, u32>,
    pub(super) offer_count: usize,
    pub(super) used: Resources,
    /// Number of live tasks and executors whose resources `used` does not show in full.
    pub(super) beyond_amounts: u32,
    pub(super) offered: Resources,
    pub(super) counts: TaskCounts,
    pub(super) metrics: Arc<FrameworkMetrics>,
    pub(super) latest_parts: LatestParts,
    /// Whether the scheduler has ever sent the framework's ID, and so knows it.
    pub(super) has_said_id: bool,
    /// Cached message that describes the framework to agents. It is sent to each agent that
    /// reregisters.
    pub(super) update: OnceLock<Arc<UpdateFrameworkMessage>>,
}

/// Approximate sizes of a framework's parts, in bytes.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Memory {
    description: usize,
    /// Executors, and tasks that are neither completed nor unreachable.
    current: usize,
    completed: usize,
}

/// Returns the approximate memory of what a framework subscribes with.
pub(crate) fn description_bytes(
    info: &v1::FrameworkInfo,
    offer_constraints: Option<&v1::scheduler::OfferConstraints>,
) -> usize {
    binary::size_in_memory(info) + offer_constraints.map_or(0, binary::size_in_memory)
}

/// The state of a framework's connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameworkState {
    /// Known only from agents. It has not subscribed since this master was elected.
    Recovered,
    /// Disconnected. It is removed if it does not resubscribe within its failover timeout.
    Disconnected,
    /// Connected, but gets no offers because its driver was aborted.
    Inactive,
    /// Connected, and gets offers.
    Active,
}

impl Framework {
    /// Creates a framework that is not connected yet.
    pub(crate) fn new(
        id: FrameworkId,
        info: Arc<v1::FrameworkInfo>,
        config: &Config,
        now: Time,
    ) -> Self {
        Self {
            id,
            roles: Arc::new(roles_of(&info)),
            suppressed: Arc::default(),
            offer_constraints: None,
            capabilities: FrameworkCapabilities::from_proto(&info.capabilities),
            info,
            state: FrameworkState::Recovered,
            connection: None,
            client: None,
            memory: Memory::default(),
            epoch: 0,
            registered: now,
            reregistered: now,
            unregistered: None,
            tasks: OrdMap::new(),
            unreachable_tasks: Bounded::new(config.max_unreachable_tasks_per_framework),
            completed_tasks: Vector::new(),
            unlisted_ends: Bounded::new(MAX_UNLISTED_ENDS),
            completed_ids: OrdMap::new(),
            completed_limit: config.max_completed_tasks_per_framework,
            executors: OrdMap::new(),
            presence: OrdMap::new(),
            offer_count: 0,
            used: Resources::default(),
            beyond_amounts: 0,
            offered: Resources::default(),
            counts: TaskCounts::default(),
            metrics: Arc::default(),
            latest_parts: LatestParts::default(),
            has_said_id: false,
            update: OnceLock::new(),
        }
    }

    /// Returns the ID that a master assigned to the framework.
    pub const fn id(&self) -> &FrameworkId {
        &self.id
    }

    /// Returns the framework's description, with its ID.
    pub fn info(&self) -> &v1::FrameworkInfo {
        &self.info
    }

    /// Returns the roles that the framework is subscribed to.
    pub fn roles(&self) -> &BTreeSet<Role> {
        &self.roles
    }

    /// Returns the roles for which the framework suppressed offers.
    pub fn suppressed(&self) -> &BTreeSet<Role> {
        &self.suppressed
    }

    /// Returns the offer constraints that the framework subscribed with.
    pub fn offer_constraints(&self) -> Option<&v1::scheduler::OfferConstraints> {
        self.offer_constraints.as_deref()
    }

    /// Returns the framework's capabilities.
    pub const fn capabilities(&self) -> FrameworkCapabilities {
        self.capabilities
    }

    /// Returns the state of the framework's connection.
    pub const fn state(&self) -> FrameworkState {
        self.state
    }

    /// Returns whether the framework is connected.
    pub const fn is_connected(&self) -> bool {
        matches!(
            self.state,
            FrameworkState::Active | FrameworkState::Inactive
        )
    }

    /// Returns whether the framework gets offers.
    pub const fn is_active(&self) -> bool {
        matches!(self.state, FrameworkState::Active)
    }

    /// Returns whether the framework is known only from agents.
    pub const fn is_recovered(&self) -> bool {
        matches!(self.state, FrameworkState::Recovered)
    }

    /// Returns the current or last connection.
    pub const fn connection(&self) -> Option<&Connection> {
        self.connection.as_ref()
    }

    /// Returns the time when the framework first subscribed with this master.
    pub const fn registered(&self) -> Time {
        self.registered
    }

    /// Returns the time when the framework last subscribed. Equals [`Self::registered`] if it did
    /// so once.
    pub const fn reregistered(&self) -> Time {
        self.reregistered
    }

    /// Returns the time when the framework was removed. Set only for completed frameworks.
    pub const fn unregistered(&self) -> Option<Time> {
        self.unregistered
    }

    /// Returns the framework's tasks, including ended ones that are not acknowledged yet.
    pub const fn tasks(&self) -> &OrdMap<TaskId, Arc<Task>> {
        &self.tasks
    }

    /// Returns a task.
    pub fn task(&self, id: &TaskId) -> Option<&Arc<Task>> {
        #[cfg(test)]
        TASK_LOOKUPS.with(|count| count.set(count.get() + 1));
        self.tasks.get(id)
    }

    /// Returns tasks on unreachable agents. Their number is limited.
    pub const fn unreachable_tasks(&self) -> &Bounded<TaskId, Arc<Task>> {
        &self.unreachable_tasks
    }

    /// Returns ended tasks, oldest first. Their number is limited.
    pub const fn completed_tasks(&self) -> &Vector<Arc<Task>> {
        &self.completed_tasks
    }

    /// Returns all tasks: the current ones, then unreachable and completed ones.
    pub fn all_tasks(&self) -> impl Iterator<Item = &Task> {
        let (tasks, unreachable) = (self.tasks.values(), self.unreachable_tasks.values());
        tasks
            .chain(unreachable)
            .chain(&self.completed_tasks)
            .map(AsRef::as_ref)
    }

    /// Returns the framework's custom and default executors.
    pub const fn executors(&self) -> &OrdMap<(AgentId, ExecutorId), Arc<Executor>> {
        &self.executors
    }

    /// Returns an executor.
    pub fn executor(&self, agent: &AgentId, id: &ExecutorId) -> Option<&Arc<Executor>> {
        self.executors.get(&(agent.clone(), id.clone()))
    }

    /// Returns the agents on which the framework has tasks or executors, with the number of both.
    pub const fn presence(&self) -> &OrdMap<AgentId, u32> {
        &self.presence
    }

    /// Returns the number of outstanding offers to the framework.
    pub const fn offer_count(&self) -> usize {
        self.offer_count
    }

    /// Returns the resources that live tasks and executors use. Contains scalars only, because
    /// ports and other ranges of different agents can't be added, and shows no dynamic
    /// reservations. [`Snapshot::used_by`](crate::Snapshot::used_by) includes both.
    pub const fn used(&self) -> &Resources {
        &self.used
    }

    /// Returns whether the framework uses scalars only, so that [`Self::used`] is complete.
    pub(crate) const fn uses_amounts_only(&self) -> bool {
        self.beyond_amounts == 0
    }

    /// Returns the resources in outstanding offers. Contains scalars only, see [`Self::used`].
    pub const fn offered(&self) -> &Resources {
        &self.offered
    }

    /// Returns the number of tasks by state, without completed and unreachable tasks.
    pub const fn task_counts(&self) -> &TaskCounts {
        &self.counts
    }
}

/// Returns the roles of a framework, or none if one is invalid. Validation rejects invalid roles
/// before.
fn roles_of(info: &v1::FrameworkInfo) -> BTreeSet<Role> {
    model::capabilities::framework_roles(info).unwrap_or_default()
}

/// Changes, for use by [`super::Frameworks`] and the input handlers only.
impl Framework {
    pub(crate) const fn epoch(&self) -> u64 {
        self.epoch
    }

    pub(crate) const fn client(&self) -> Client {
        self.client
    }

    /// Returns the approximate memory of the framework, with its tasks and executors.
    pub(crate) const fn bytes(&self) -> usize {
        self.memory.description + self.memory.current + self.memory.completed
    }

    pub(crate) const fn description_bytes(&self) -> usize {
        self.memory.description
    }

    /// Returns the message that describes the framework to agents.
    pub(crate) fn update_message(&self) -> Arc<UpdateFrameworkMessage> {
        let make = || UpdateFrameworkMessage {
            framework_id: self.id.to_proto(),
            pid: self
                .connection
                .as_ref()
                .and_then(Connection::pid)
                .map(Pid::to_string),
            framework_info: Some((*self.info).clone()),
        };
        Arc::clone(self.update.get_or_init(|| Arc::new(make())))
    }

    /// Replaces the framework's description. Keeps its tasks and executors.
    pub(crate) fn update(
        &mut self,
        info: v1::FrameworkInfo,
        suppressed: BTreeSet<Role>,
        offer_constraints: Option<v1::scheduler::OfferConstraints>,
    ) {
        self.memory.description = description_bytes(&info, offer_constraints.as_ref());
        self.roles = Arc::new(roles_of(&info));
        self.capabilities = FrameworkCapabilities::from_proto(&info.capabilities);
        self.suppressed = Arc::new(suppressed);
        self.offer_constraints = offer_constraints.map(Arc::new);
        self.info = Arc::new(info);
        self.update = OnceLock::new();
    }

    pub(crate) fn set_suppressed(&mut self, suppressed: BTreeSet<Role>) {
        self.suppressed = Arc::new(suppressed);
    }

    pub(crate) fn connect(&mut self, connection: Connection, now: Time) {
        if self.state == FrameworkState::Recovered {
            self.registered = now;
        }
        self.reregistered = now;
        self.connection = Some(connection);
        self.update = OnceLock::new();
        self.state = FrameworkState::Active;
        self.epoch = self.epoch.wrapping_add(1);
    }

    pub(crate) const fn has_said_id(&self) -> bool {
        self.has_said_id
    }

    pub(crate) const fn hear_id(&mut self) {
        self.has_said_id = true;
    }

    pub(crate) const fn deactivate(&mut self) {
        if self.is_active() {
            self.state = FrameworkState::Inactive;
        }
    }

    pub(crate) fn disconnect(&mut self) {
        self.state = FrameworkState::Disconnected;
        self.epoch = self.epoch.wrapping_add(1);
        if matches!(self.connection, Some(Connection::Http(_))) {
            self.connection = None;
            self.update = OnceLock::new();
        }
    }

    pub(crate) const fn complete(&mut self, now: Time) {
        self.unregistered = Some(now);
    }

    pub(crate) fn use_resources(&mut self, resources: &Resources) {
        if are_amounts(resources) {
            self.used += resources;
        } else {
            self.used += amounts(resources);
            self.beyond_amounts += 1;
        }
    }

    pub(crate) fn release(&mut self, resources: &Resources) {
        if are_amounts(resources) {
            self.used -= resources;
        } else {
            self.used -= amounts(resources);
            self.beyond_amounts = self.beyond_amounts.saturating_sub(1);
        }
    }

    pub(crate) fn add_task(&mut self, task: Arc<Task>) {
        self.counts.add(task.state());
        self.appear(task.agent());
        self.memory.current += task.bytes();
        if let Some(former) = self.tasks.insert(task.id().clone(), task) {
            self.memory.current -= former.bytes();
        }
    }

    pub(crate) fn task_mut(&mut self, id: &TaskId) -> Option<&mut Task> {
        self.tasks.get_mut(id).map(Arc::make_mut)
    }

    /// Counts the new memory of a task whose statuses have changed.
    pub(crate) const fn resize_task(&mut self, before: usize, after: usize) {
        self.memory.current = self.memory.current - before + after;
    }

    pub(crate) fn remove_task(&mut self, id: &TaskId) -> Option<Arc<Task>> {
        let task = self.tasks.remove(id)?;
        self.memory.current -= task.bytes();
        self.counts.remove(task.state());
        self.disappear(&task.agent().clone());
        Some(task)
    }

    pub(crate) const fn counts_mut(&mut self) -> &mut TaskCounts {
        &mut self.counts
    }

    pub(crate) fn metrics_mut(&mut self) -> &mut FrameworkMetrics {
        Arc::make_mut(&mut self.metrics)
    }

    pub(crate) fn add_completed(&mut self, task: Arc<Task>) {
        increment(&mut self.completed_ids, task.id());
        self.memory.completed += task.bytes();
        self.completed_tasks.push_back(task);
        while (self.completed_tasks.len() > self.completed_limit
            || self.memory.completed > MAX_COMPLETED_BYTES)
            && let Some(oldest) = self.completed_tasks.pop_front()
        {
            self.memory.completed -= oldest.bytes();
            decrement(&mut self.completed_ids, oldest.id());
        }
    }

    pub(crate) fn add_unlisted_end(&mut self, id: TaskId, state: v1::TaskState) {
        if id.as_str().len() <= model::ids::MAX_ID_LENGTH {
            self.unlisted_ends.insert(id, state);
        }
    }

    pub(crate) fn remove_unlisted_end(&mut self, id: &TaskId) {
        self.unlisted_ends.remove(id);
    }

    /// Returns the state in which a task with this ID has lately ended without a record.
    pub(crate) fn unlisted_end(&self, id: &TaskId) -> Option<v1::TaskState> {
        self.unlisted_ends.get(id).copied()
    }

    /// Returns whether the framework has acknowledged the end of `task`, although its agent reports
    /// it. Returns false for tasks that are no longer in the history.
    pub(crate) fn has_acknowledged(&self, task: &Task) -> bool {
        if !self.completed_ids.contains_key(task.id()) {
            return false;
        }
        let last = task.last_status();
        let is_it = |ended: &&Arc<Task>| {
            ended.is_acknowledged() && ended.id() == task.id() && ended.agent() == task.agent()
        };
        self.completed_tasks.iter().filter(is_it).any(|ended| {
            let is_same_end =
                task.has_reported_end() && ended.unacknowledged() == task.unacknowledged();
            // After an outage, a report from before the end may arrive late.
            let is_late = || {
                let statuses = last.as_ref().zip(ended.last_status());
                statuses.is_some_and(|(last, end)| last.timestamp() <= end.timestamp())
            };
            is_same_end || is_late()
        })
    }

    /// Removes a completed task that turned out to be running.
    pub(crate) fn remove_completed(&mut self, id: &TaskId) {
        if self.completed_ids.remove(id).is_some() {
            self.completed_tasks.retain(|task| task.id() != id);
            self.memory.completed = self.completed_tasks.iter().map(|it| it.bytes()).sum();
        }
    }

    pub(crate) fn add_unreachable(&mut self, task: Arc<Task>) {
        self.unreachable_tasks.insert(task.id().clone(), task);
    }

    pub(crate) fn remove_unreachable(&mut self, id: &TaskId) -> Option<Arc<Task>> {
        self.unreachable_tasks.remove(id)
    }

    pub(crate) fn drain_unreachable(&mut self) -> Vec<Arc<Task>> {
        self.unreachable_tasks.drain()
    }

    pub(crate) fn add_executor(&mut self, executor: Arc<Executor>) {
        self.appear(executor.agent());
        self.memory.current += executor.bytes();
        let key = (executor.agent().clone(), executor.id().clone());
        if let Some(former) = self.executors.insert(key, executor) {
            self.memory.current -= former.bytes();
        }
    }

    pub(crate) fn remove_executor(
        &mut self,
        agent: &AgentId,
        id: &ExecutorId,
    ) -> Option<Arc<Executor>> {
        let executor = self.executors.remove(&(agent.clone(), id.clone()))?;
        self.memory.current -= executor.bytes();
        self.disappear(agent);
        Some(executor)
    }

    pub(crate) fn add_offer(&mut self, resources: &Resources) {
        self.offer_count += 1;
        self.offered += amounts(resources);
    }

    pub(crate) fn remove_offer(&mut self, resources: &Resources) {
        self.offer_count = self.offer_count.saturating_sub(1);
        self.offered -= amounts(resources);
    }

    /// Lets a new task share what it has in common with the previous one.
    pub(crate) fn share(&mut self, task: &mut Task) {
        task.share(&self.id, &mut self.latest_parts);
    }

    /// Removes other tasks and executors than those for which the functions return true.
    pub(crate) fn retain(
        &mut self,
        keeps_task: impl Fn(&Task) -> bool,
        keeps_executor: impl Fn(&Executor) -> bool,
    ) {
        let tasks = self.tasks.values().filter(|task| !keeps_task(task));
        for id in tasks.map(|task| task.id().clone()).collect::<Vec<_>>() {
            self.remove_task(&id);
        }
        let unreachable = self.unreachable_tasks.values();
        let unreachable = unreachable.filter(|task| !keeps_task(task));
        for id in unreachable
            .map(|task| task.id().clone())
            .collect::<Vec<_>>()
        {
            self.remove_unreachable(&id);
        }
        self.completed_tasks.retain(|task| keeps_task(task));
        let executors = std::mem::take(&mut self.executors).into_iter();
        self.executors = executors.filter(|(_, it)| keeps_executor(it)).collect();
    }

    /// Takes the values out of the selected tasks and executors.
    pub(crate) fn hide_values(
        &mut self,
        selects_task: impl Fn(&Task) -> bool,
        selects_executor: impl Fn(&Executor) -> bool,
    ) {
        let whole = self.clone();
        for task in whole.tasks.values().filter(|task| selects_task(task)) {
            self.tasks.insert(task.id().clone(), task.without_values());
        }
        for task in whole
            .unreachable_tasks
            .values()
            .filter(|task| selects_task(task))
        {
            self.unreachable_tasks
                .insert(task.id().clone(), task.without_values());
        }
        for task in self
            .completed_tasks
            .iter_mut()
            .filter(|task| selects_task(task))
        {
            *task = task.without_values();
        }
        for (key, executor) in whole
            .executors
            .iter()
            .filter(|(_, it)| selects_executor(it))
        {
            self.executors
                .insert(key.clone(), executor.without_values());
        }
    }

    fn appear(&mut self, agent: &AgentId) {
        increment(&mut self.presence, agent);
    }

    fn disappear(&mut self, agent: &AgentId) {
        decrement(&mut self.presence, agent);
    }
}

#[cfg(test)]
thread_local! {
    /// Number of calls of [`Framework::task`], to test the cost of operations on many tasks.
    pub(crate) static TASK_LOOKUPS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// Increments the count of `key`. Unlike `entry`, it searches a new key only once.
fn increment<K: Ord + Clone>(counts: &mut OrdMap<K, u32>, key: &K) {
    if let Some(count) = counts.insert(key.clone(), 1) {
        counts.insert(key.clone(), count + 1);
    }
}

/// Decrements the count of `key`, and removes it when it reaches zero.
fn decrement<K: Ord + Clone>(counts: &mut OrdMap<K, u32>, key: &K) {
    if let Some(count) = counts.get_mut(key) {
        *count = count.saturating_sub(1);
        if *count == 0 {
            counts.remove(key);
        }
    }
}
