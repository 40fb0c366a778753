//! Tasks.

pub(crate) mod encoding;
mod preemption;
mod statuses;

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use messages::binary::{encoded_size, size_in_memory};
use messages::v1;
use model::Resources;
use model::ids::{AgentId, ExecutorId, FrameworkId, TaskId};
use model::secrets::Secrets as _;
use model::task_state::TaskStateExt as _;
use model::values::Values as _;
use uuid::Uuid;

use self::preemption::Preempted;
pub(crate) use self::preemption::URGENT_TASK;
use self::statuses::Statuses;
use crate::limits::{FREE_TASK_BYTES, RECORD_BYTES};

/// Maximum length of the command line that is kept for a task.
const MAX_COMMAND_BYTES: usize = 1024;

/// A task of a framework.
#[derive(Debug, Clone)]
pub struct Task {
    id: TaskId,
    name: Arc<str>,
    framework: FrameworkId,
    agent: AgentId,
    executor: Option<ExecutorId>,
    state: v1::TaskState,
    unacknowledged: Option<(v1::TaskState, Uuid)>,
    /// Timestamp of the latest update that this master has passed on, or 0.
    passed_on: f64,
    is_acknowledged: bool,
    /// Whether its agent has reregistered without it, and has sent no update of it since.
    is_missing: bool,
    preempted: Preempted,
    /// Its `max_completion_time`. Agents don't report that.
    max_seconds: Option<NonZeroU32>,
    resources: Arc<Resources>,
    statuses: Statuses,
    /// Time of the latest status, so that lists can be sorted without decoding statuses.
    changed: Option<f64>,
    command: Option<Arc<str>>,
    details: Arc<TaskDetails>,
    /// Approximate memory of `details`.
    detail_bytes: u32,
}

/// The parts of a framework's latest task. The next task shares those that it has, too, as the
/// instances of a service and the tasks of a batch do.
#[derive(Debug, Clone, Default)]
pub(crate) struct LatestParts {
    resources: Arc<Resources>,
    details: Arc<TaskDetails>,
}

/// Properties of a task that the master mainly keeps for output.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TaskDetails {
    /// The user that runs the task's command, if given.
    pub user: Option<String>,
    /// Labels.
    pub labels: Option<v1::Labels>,
    /// Service discovery info.
    pub discovery: Option<Box<v1::DiscoveryInfo>>,
    /// The task's container.
    pub container: Option<Box<v1::ContainerInfo>>,
    /// The task's health check.
    pub health_check: Option<Box<v1::HealthCheck>>,
    /// The task's kill policy.
    pub kill_policy: Option<v1::KillPolicy>,
    /// Maximum amounts by resource, which may exceed the task's resources.
    pub limits: BTreeMap<String, v1::value::Scalar>,
}

impl TaskDetails {
    fn bytes(&self) -> u32 {
        let messages = [
            self.labels.as_ref().map(size_in_memory),
            self.discovery.as_deref().map(size_in_memory),
            self.container.as_deref().map(size_in_memory),
            self.health_check.as_deref().map(size_in_memory),
        ];
        let names = self.user.iter().chain(self.limits.keys());
        let sizes = messages.into_iter().flatten().chain(names.map(String::len));
        u32::try_from(sizes.sum::<usize>()).unwrap_or(u32::MAX)
    }
}

/// Details that several tasks can have, with their approximate memory.
#[derive(Debug, Clone)]
pub(crate) struct SharedDetails {
    details: Arc<TaskDetails>,
    bytes: u32,
}

impl SharedDetails {
    /// Takes the details out of a task that an agent reports.
    pub(crate) fn take_from(task: &mut v1::Task) -> Self {
        let details = TaskDetails {
            user: task.user.take(),
            labels: task.labels.take(),
            discovery: task.discovery.take().map(Box::new),
            container: task.container.without_secrets().map(Box::new),
            health_check: task.health_check.without_secrets().map(Box::new),
            kill_policy: task.kill_policy,
            limits: std::mem::take(&mut task.limits),
        };
        Self {
            bytes: details.bytes(),
            details: Arc::new(details),
        }
    }

    /// Returns whether [`Self::take_from`] has left secrets in the task.
    pub(crate) fn lacks_secrets_of(&self, task: &v1::Task) -> bool {
        self.details.container.as_deref() != task.container.as_ref()
            || self.details.health_check.as_deref() != task.health_check.as_ref()
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes as usize
    }
}

impl Task {
    /// Returns whether [`Self::without_values`] would hide anything.
    pub(crate) fn has_values(&self) -> bool {
        let docker = self
            .details
            .container
            .as_ref()
            .and_then(|own| own.docker.as_ref());
        let check = self.details.health_check.as_ref();
        check.is_some_and(|check| check.command.is_some() || check.http.is_some())
            || docker.is_some_and(|docker| !docker.parameters.is_empty())
    }

    /// Returns it for a client that may not read its values. The command line has a right of its own.
    pub(crate) fn without_values(&self) -> Arc<Self> {
        let mut shown = self.clone();
        let details = Arc::make_mut(&mut shown.details);
        details.container.hide_values();
        details.health_check.hide_values();
        Arc::new(shown)
    }

    /// Creates the record of a task that is about to be sent to its agent.
    pub(crate) fn launched(
        info: &v1::TaskInfo,
        framework: &FrameworkId,
        agent: &AgentId,
        resources: Resources,
    ) -> Self {
        let executor = info.executor.as_ref();
        let commands = [
            info.command.as_ref(),
            executor.and_then(|executor| executor.command.as_ref()),
        ];
        let details = TaskDetails {
            user: commands
                .into_iter()
                .flatten()
                .find_map(|command| command.user.clone()),
            labels: info.labels.clone(),
            discovery: info.discovery.clone().map(Box::new),
            container: info.container.without_secrets().map(Box::new),
            health_check: info.health_check.without_secrets().map(Box::new),
            kill_policy: info.kill_policy,
            limits: info.limits.clone(),
        };
        let (id, name) = id_and_name(&info.task_id, &info.name);
        Self {
            id,
            name,
            framework: framework.clone(),
            agent: agent.clone(),
            executor: executor.map(|executor| ExecutorId::from(&executor.executor_id)),
            state: v1::TaskState::TaskStaging,
            unacknowledged: None,
            passed_on: 0.0,
            is_acknowledged: false,
            is_missing: false,
            preempted: Preempted::No,
            max_seconds: info.max_completion_time.and_then(|it| {
                let seconds = u64::try_from(it.nanoseconds).ok()?.div_ceil(1_000_000_000);
                NonZeroU32::new(seconds.try_into().ok()?)
            }),
            resources: Arc::new(resources),
            statuses: Statuses::default(),
            detail_bytes: details.bytes(),
            changed: None,
            command: commands.into_iter().flatten().next().and_then(command_line),
            details: Arc::new(details),
        }
    }

    /// Creates the record of a task that an agent reports. The resources and details in `task` are ignored.
    pub(crate) fn reported(
        task: &v1::Task,
        framework: FrameworkId,
        agent: AgentId,
        resources: Arc<Resources>,
        SharedDetails { details, bytes }: SharedDetails,
    ) -> Self {
        let state = |state| v1::TaskState::try_from(state).ok();
        let unacknowledged = task
            .status_update_uuid
            .as_deref()
            .and_then(|it| Uuid::from_slice(it).ok())
            .and_then(|uuid| Some((task.status_update_state.and_then(state)?, uuid)));
        let changed = task.statuses.last().and_then(|status| status.timestamp);
        let (id, name) = id_and_name(&task.task_id, &task.name);
        Self {
            id,
            name,
            framework,
            agent,
            executor: task
                .executor_id
                .as_ref()
                .filter(|executor| !executor.value.is_empty())
                .map(ExecutorId::from),
            state: state(task.state).unwrap_or(v1::TaskState::TaskUnknown),
            unacknowledged,
            passed_on: 0.0,
            is_acknowledged: false,
            is_missing: false,
            preempted: Preempted::Unknown,
            max_seconds: None,
            resources,
            statuses: Statuses::new(&task.statuses),
            details,
            detail_bytes: bytes,
            changed,
            command: None,
        }
    }

    /// Replaces parts of a new record by equal ones that its framework has already, to save memory.
    pub(crate) fn share(&mut self, framework: &FrameworkId, latest: &mut LatestParts) {
        self.framework = framework.clone();
        share(&mut self.resources, &mut latest.resources);
        share(&mut self.details, &mut latest.details);
    }

    /// Returns the approximate memory of the record. Statuses of a usual size don't change it.
    pub(crate) fn bytes(&self) -> usize {
        let texts = self.id.as_str().len() + self.name.len() + self.command().map_or(0, str::len);
        let executor = self.executor.as_ref().map_or(0, |it| it.as_str().len());
        let rest = self.statuses.as_bytes().len() + executor;
        RECORD_BYTES + texts + self.detail_bytes as usize + rest.saturating_sub(FREE_TASK_BYTES)
    }

    /// Returns by how much a further status would at most increase [`Self::bytes`].
    pub(crate) fn growth(&self, status: &v1::TaskStatus) -> usize {
        let bytes = encoded_size(status) - status.data().len();
        bytes.min((self.statuses.as_bytes().len() + bytes).saturating_sub(FREE_TASK_BYTES))
    }

    /// Reduces the statuses to the essentials of the last one, to save memory.
    pub(crate) fn shorten_statuses(&mut self) {
        let last = self.statuses.last().map(|it| v1::TaskStatus {
            task_id: self.id.to_proto(),
            agent_id: Some(self.agent.to_proto()),
            state: it.state,
            source: it.source,
            reason: it.reason,
            timestamp: it.timestamp,
            healthy: it.healthy,
            ..Default::default()
        });
        self.statuses = Statuses::new(last.as_slice());
    }

    /// Returns the task's ID, which is unique among the framework's live tasks.
    pub const fn id(&self) -> &TaskId {
        &self.id
    }

    /// Returns the task's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the framework that launched the task.
    pub const fn framework(&self) -> &FrameworkId {
        &self.framework
    }

    /// Returns the agent that the task was sent to.
    pub const fn agent(&self) -> &AgentId {
        &self.agent
    }

    /// Returns the task's executor, or `None` for a command task.
    pub const fn executor(&self) -> Option<&ExecutorId> {
        self.executor.as_ref()
    }

    /// Returns the latest state, which the framework may not have been told yet.
    pub const fn state(&self) -> v1::TaskState {
        self.state
    }

    /// Returns the state and UUID of the update that the framework must acknowledge next. If it has
    /// [acknowledged the task's end](Self::is_acknowledged), returns those of the last update.
    pub const fn unacknowledged(&self) -> Option<(v1::TaskState, Uuid)> {
        self.unacknowledged
    }

    /// Returns whether the framework has acknowledged the end of the task.
    pub const fn is_acknowledged(&self) -> bool {
        self.is_acknowledged
    }

    /// Returns the last state that was sent to the framework. RECONCILE responds with it.
    pub fn reported_state(&self) -> v1::TaskState {
        self.unacknowledged.map_or(self.state, |(state, _)| state)
    }

    /// Returns whether the framework was told that the task ended, other than as TASK_LOST. A lost
    /// task may return with its agent.
    pub fn has_reported_end(&self) -> bool {
        let told = self.reported_state();
        told.is_terminal() && told != v1::TaskState::TaskLost
    }

    /// Returns the task's resources, allocated to a role, without those of its executor.
    pub fn resources(&self) -> &Resources {
        &self.resources
    }

    pub(crate) fn resources_shared(&self) -> Arc<Resources> {
        Arc::clone(&self.resources)
    }

    /// Returns the role that the task's resources are allocated to.
    pub fn role(&self) -> Option<&model::Role> {
        let first = self.resources.iter().next();
        first.and_then(model::Resource::allocation)
    }

    /// Returns whether the task holds resources: it has not ended and is not unreachable.
    pub fn is_live(&self) -> bool {
        !self.state.is_terminal() && self.state != v1::TaskState::TaskUnreachable
    }

    /// Returns the task's statuses, oldest first. Of consecutive statuses with the same state, only
    /// the latest is kept.
    pub fn statuses(&self) -> impl Iterator<Item = v1::TaskStatus> {
        self.statuses.iter()
    }

    /// Returns the time of the first status, in seconds since 1970.
    pub(crate) fn started(&self) -> Option<f64> {
        self.statuses.first_time()
    }

    /// Returns the first status.
    pub fn first_status(&self) -> Option<v1::TaskStatus> {
        self.statuses.iter().next()
    }

    /// Returns the latest status.
    pub fn last_status(&self) -> Option<v1::TaskStatus> {
        self.statuses.last()
    }

    /// Returns the time of the latest status, in seconds since 1970.
    pub const fn changed(&self) -> Option<f64> {
        self.changed
    }

    /// Returns the command line of the task or its executor, shortened if it is long. Agents don't
    /// report it, so only the master that launched the task knows it.
    pub fn command(&self) -> Option<&str> {
        self.command.as_deref()
    }

    /// Returns labels, container and other properties.
    pub fn details(&self) -> &TaskDetails {
        &self.details
    }

    /// Returns the task for the operator API, for example for GET_TASKS.
    pub fn to_proto(&self) -> v1::Task {
        let details = TaskDetails::clone(&self.details);
        v1::Task {
            name: self.name.to_string(),
            task_id: self.id.to_proto(),
            framework_id: self.framework.to_proto(),
            executor_id: self.executor.as_ref().map(ExecutorId::to_proto),
            agent_id: self.agent.to_proto(),
            state: self.state.into(),
            resources: self.resources.to_proto(),
            statuses: self.statuses().collect(),
            status_update_state: self.unacknowledged.map(|(state, _)| state.into()),
            status_update_uuid: self
                .unacknowledged
                .map(|(_, uuid)| uuid.as_bytes().to_vec().into()),
            labels: details.labels,
            discovery: details.discovery.map(|it| *it),
            container: details.container.map(|it| *it),
            user: details.user,
            health_check: details.health_check.map(|it| *it),
            kill_policy: details.kill_policy,
            limits: details.limits,
        }
    }

    /// Adds a status. Returns whether its state differs from the previous one. The task's state
    /// never changes after it has ended.
    pub(crate) fn push_status(&mut self, status: &v1::TaskStatus, latest: v1::TaskState) -> bool {
        if !self.state.is_terminal() {
            self.state = latest;
        }
        self.changed = status.timestamp;
        self.statuses.push(status)
    }

    /// Sets the update that the framework must acknowledge next.
    pub(crate) const fn set_unacknowledged(
        &mut self,
        state: v1::TaskState,
        uuid: Uuid,
        timestamp: f64,
    ) {
        self.unacknowledged = Some((state, uuid));
        self.passed_on = timestamp;
        self.is_missing = false;
    }

    /// Records that its agent has not reported it, and is asked for it.
    pub(crate) const fn mark_missing(&mut self) {
        self.is_missing = true;
    }

    /// Returns whether its agent was asked for it, and has not answered.
    pub(crate) const fn is_missing(&self) -> bool {
        self.is_missing
    }

    /// Returns whether an update with a later timestamp has been passed on.
    pub(crate) fn has_passed_on_later(&self, timestamp: f64) -> bool {
        timestamp < self.passed_on
    }

    /// Records that the framework acknowledged the end of the task.
    pub(crate) const fn acknowledge_end(&mut self) {
        self.is_acknowledged = true;
    }
}

/// Returns a command as text, or `None` if it is the default of an image.
fn command_line(command: &v1::CommandInfo) -> Option<Arc<str>> {
    let mut line = command.value().to_owned();
    if !command.shell() {
        // The first argument is usually the program's name.
        let repeats = |first: &String| line.rsplit('/').next() == first.rsplit('/').next();
        let skipped = usize::from(command.arguments.first().is_some_and(repeats));
        for argument in command.arguments.iter().skip(skipped) {
            let needs_quotes = argument.is_empty() || argument.contains(char::is_whitespace);
            let quote = if needs_quotes { "'" } else { "" };
            line.extend([" ", quote, argument, quote]);
        }
    }
    if line.len() > MAX_COMMAND_BYTES {
        line.truncate(line.floor_char_boundary(MAX_COMMAND_BYTES));
        line.push('…');
    }
    (!line.is_empty()).then(|| line.trim_start().into())
}

/// Converts the ID and the name of a task. They share their memory if they are equal.
fn id_and_name(id: &v1::TaskId, name: &str) -> (TaskId, Arc<str>) {
    let name = Arc::<str>::from(name);
    match *name == id.value {
        true => (TaskId::new(Arc::clone(&name)), name),
        false => (TaskId::from(id), name),
    }
}

/// Replaces `new` by `latest` if they are equal. Otherwise `new` becomes the latest.
fn share<T: PartialEq>(new: &mut Arc<T>, latest: &mut Arc<T>) {
    match Arc::ptr_eq(new, latest) || new == latest {
        true => *new = Arc::clone(latest),
        false => *latest = Arc::clone(new),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_lines_are_readable_and_short() {
        let line = |shell, value: Option<&str>, arguments: &[&str]| {
            let line = command_line(&v1::CommandInfo {
                shell: Some(shell),
                value: value.map(str::to_owned),
                arguments: arguments.iter().map(ToString::to_string).collect(),
                ..Default::default()
            });
            line.map(|line| line.to_string())
        };
        assert_eq!(line(true, Some("a; b"), &["x"]).unwrap(), "a; b");
        let program = line(false, Some("/bin/sh"), &["sh", "-c", "a b"]);
        assert_eq!(program.unwrap(), "/bin/sh -c 'a b'");
        assert_eq!(line(false, None, &["--port", "1"]).unwrap(), "--port 1");
        assert_eq!(line(false, None, &[]), None);
        let long = line(true, Some(&"€".repeat(1000)), &[]).unwrap();
        assert_eq!(long, "€".repeat(341) + "…");
    }
}
