//! Validation of tasks that frameworks launch.

use messages::v1::{self, executor_info::Type as ExecutorType};
use runtime_core::units::Bytes;

use super::{
    check::{self, CheckError},
    command::{self, CommandError},
    container::{self, ContainerError, says_share_cgroups},
    executor::{self, ExecutorError, RunningExecutor},
    resources::{self, MixError, ResourcesError},
};
use crate::{
    Resources, Scalar,
    ids::{self, IdError},
};

/// Minimum number of CPUs that an executor should have.
pub const MIN_CPUS: Scalar = Scalar::from_thousandths(10);

/// Minimum memory that an executor should have, in megabytes.
pub const MIN_MEM_MB: u64 = 32;

/// Maximum size of an encoded `TaskInfo` without `data`. Masters and agents keep most of it, also
/// after the task has ended.
const MAX_INFO_BYTES: usize = 1 << 20;

/// Reason for rejecting a task.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TaskError {
    /// `TaskInfo` is larger than `MAX_INFO_BYTES`.
    #[error("TaskInfo takes {0} bytes without 'data', and may take {MAX_INFO_BYTES}")]
    TooLarge(usize),
    /// The id is invalid.
    #[error(transparent)]
    Id(#[from] IdError),
    /// A task with the same id exists.
    #[error("Task has duplicate ID: {0}")]
    Duplicate(String),
    /// A task with the same id may be running on an unreachable agent.
    #[error("Task reuses the ID of an unreachable task: {0}")]
    Unreachable(String),
    /// The task is for another agent than the offer.
    #[error("Task uses invalid agent {actual} while agent {expected} is expected")]
    Agent {
        /// Agent id of the task.
        actual: String,
        /// Agent id of the offer.
        expected: String,
    },
    /// The grace period of the kill policy is negative.
    #[error("Task's 'kill_policy.grace_period' must be non-negative")]
    GracePeriod,
    /// The maximum completion time is negative.
    #[error("Task's `max_completion_time` must be non-negative")]
    MaxCompletionTime,
    /// The check is invalid.
    #[error("Task uses invalid check: {0}")]
    Check(CheckError),
    /// The health check is invalid.
    #[error("Task uses invalid health check: {0}")]
    HealthCheck(CheckError),
    /// The task has no resources.
    #[error("Task uses no resources")]
    NoResources,
    /// The resources are invalid.
    #[error("Task uses invalid resources: {0}")]
    Resources(#[from] ResourcesError),
    /// Two volumes have the same persistence id.
    #[error("Task uses duplicate persistence ID: {0}")]
    PersistenceId(MixError),
    /// The resources are not allocated to exactly one role.
    #[error("Invalid task resources: {0}")]
    Allocation(MixError),
    /// Resources of one name are partly revocable.
    #[error("Task mixes revocable and non-revocable resources: {0}")]
    Revocable(MixError),
    /// The command is invalid.
    #[error("Task's `CommandInfo` is invalid: {0}")]
    Command(#[from] CommandError),
    /// The container is invalid.
    #[error("Task's `ContainerInfo` is invalid: {0}")]
    Container(#[from] ContainerError),
    /// The resource limits are invalid.
    #[error(transparent)]
    Limits(#[from] LimitsError),
    /// The task has neither a command nor an executor, or both.
    #[error("Task should have at least one (but not both) of CommandInfo or ExecutorInfo present")]
    CommandOrExecutor,
    /// The executor is invalid.
    #[error(transparent)]
    Executor(#[from] ExecutorError),
    /// The executor is not custom. Default executors are only for task groups.
    #[error("'ExecutorInfo.type' must be 'CUSTOM'")]
    ExecutorType,
    /// The executor has no command.
    #[error("'ExecutorInfo.command' must be set")]
    ExecutorCommand,
    /// The executor uses shared resources.
    #[error("Executor resources {0} should not contain any shared resources")]
    ExecutorShared(String),
    /// The executor's container has `share_cgroups` set.
    #[error("The 'share_cgroups' field cannot be set to 'true' on executor containers")]
    ExecutorSharesCgroups,
    /// The sum of the task's and the executor's resources is invalid.
    #[error("Task and its executor use invalid resources: {0}")]
    TotalResources(ResourcesError),
    /// Task and executor use the same port or other item.
    #[error(
        "There are overlapping resources in the task resources {task} and executor resources \
         {executor}"
    )]
    Overlap {
        /// Resources of the task.
        task: String,
        /// Resources of the executor.
        executor: String,
    },
    /// Task and executor use volumes with the same persistence id.
    #[error("Task and its executor use duplicate persistence ID: {0}")]
    TotalPersistenceId(MixError),
    /// Resources of one name are revocable for only one of task and executor.
    #[error("Task and its executor mix revocable and non-revocable resources: {0}")]
    TotalRevocable(MixError),
    /// The offers don't contain the resources of task and executor.
    #[error(
        "Total resources {total} required by task and its executor is more than available \
         {offered}"
    )]
    NotOffered {
        /// Required resources.
        total: String,
        /// Offered resources.
        offered: String,
    },
    /// The task has its own cgroups, which only tasks of a group can.
    #[error("Only tasks in a task group may have 'share_cgroups' set to 'false'")]
    OwnCgroups,
}

/// Reason for rejecting a task's resource limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LimitsError {
    /// The agent does not support limits.
    #[error("Agent is not capable of handling task resource limits")]
    AgentIncapable,
    /// There is a limit for something else than `cpus` and `mem`.
    #[error("Only cpus and mem may be included in a task's resource limits")]
    OtherName,
    /// There is a CPU limit, but no CPU request.
    #[error("When a CPU limit is specified, a CPU request must also be specified")]
    CpusWithoutRequest,
    /// The CPU limit is lower than the request.
    #[error("The cpu limit must be greater than or equal to the cpu request")]
    CpusBelowRequest,
    /// There is a memory limit, but no memory request.
    #[error("When a memory limit is specified, a memory request must also be specified")]
    MemWithoutRequest,
    /// The memory limit is lower than the request.
    #[error("The memory limit must be greater than or equal to the memory request")]
    MemBelowRequest,
}

/// The state of the framework and agent that checks of a task depend on.
#[derive(Clone, Copy)]
pub struct LaunchContext<'a> {
    /// Id of the framework.
    pub framework: &'a str,
    /// Id of the agent.
    pub agent: &'a str,
    /// Whether the agent has TASK_RESOURCE_LIMITS.
    pub handles_limits: bool,
    /// Returns whether the framework has a task with this id that has not ended.
    pub is_active: &'a dyn Fn(&str) -> bool,
    /// Returns whether the framework has a task with this id on an unreachable agent.
    pub is_unreachable: &'a dyn Fn(&str) -> bool,
    /// Returns the framework's executor with this id on the agent.
    pub executor: &'a dyn Fn(&str) -> Option<RunningExecutor<'a>>,
    /// Returns whether the tasks of the framework's executor with this id on the agent share its
    /// cgroups: see [`super::container::shares_cgroups`]. All of them do, or none. `None` if it has
    /// no tasks.
    pub sharing: &'a dyn Fn(&str) -> Option<bool>,
}

impl std::fmt::Debug for LaunchContext<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LaunchContext")
            .field("framework", &self.framework)
            .field("agent", &self.agent)
            .field("handles_limits", &self.handles_limits)
            .finish_non_exhaustive()
    }
}

/// The result of validating a task.
#[derive(Debug, Clone, PartialEq)]
pub struct Launch {
    /// Resources of the task, plus those of its executor unless it is running already.
    pub total: Resources,
    /// Warnings to log if the executor has less than the minimum resources. The task is launched
    /// anyway.
    pub warnings: Vec<String>,
}

/// Checks a task that is launched outside of a group and uses the `offered` resources.
pub fn validate(
    task: &v1::TaskInfo,
    context: LaunchContext<'_>,
    offered: &Resources,
) -> Result<Launch, TaskError> {
    let resources = validate_task(task, context)?;
    let launch = validate_executor(task, &resources, context, offered)?;
    if says_share_cgroups(task.container.as_ref()) == Some(false) {
        return Err(TaskError::OwnCgroups);
    }
    Ok(launch)
}

/// Checks everything except the executor, and returns the task's resources.
pub(super) fn validate_task(
    task: &v1::TaskInfo,
    context: LaunchContext<'_>,
) -> Result<Resources, TaskError> {
    let id = task.task_id.value.as_str();
    ids::check(id)?;
    if (context.is_active)(id) {
        return Err(TaskError::Duplicate(id.to_owned()));
    }
    if (context.is_unreachable)(id) {
        return Err(TaskError::Unreachable(id.to_owned()));
    }
    if task.agent_id.value != context.agent {
        return Err(TaskError::Agent {
            actual: task.agent_id.value.clone(),
            expected: context.agent.to_owned(),
        });
    }
    check_size(task)?;
    check_times(task)?;
    task.check
        .as_ref()
        .map_or(Ok(()), check::check)
        .map_err(TaskError::Check)?;
    task.health_check
        .as_ref()
        .map_or(Ok(()), check::health_check)
        .map_err(TaskError::HealthCheck)?;
    let resources = check_resources(task)?;
    task.command.iter().try_for_each(command::validate)?;
    task.container.iter().try_for_each(container::validate)?;
    check_limits(task, &resources, context.handles_limits)?;
    Ok(resources)
}

fn check_size(task: &v1::TaskInfo) -> Result<(), TaskError> {
    let executor_data = task.executor.as_ref().map_or(0, |it| it.data().len());
    let data = task.data().len() + executor_data;
    let size = messages::binary::encoded_size(task).saturating_sub(data);
    if size > MAX_INFO_BYTES {
        return Err(TaskError::TooLarge(size));
    }
    Ok(())
}

fn check_times(task: &v1::TaskInfo) -> Result<(), TaskError> {
    let grace = task
        .kill_policy
        .as_ref()
        .and_then(|policy| policy.grace_period.as_ref());
    if grace.is_some_and(|period| period.nanoseconds < 0) {
        return Err(TaskError::GracePeriod);
    }
    if task
        .max_completion_time
        .as_ref()
        .is_some_and(|time| time.nanoseconds < 0)
    {
        return Err(TaskError::MaxCompletionTime);
    }
    Ok(())
}

fn check_resources(task: &v1::TaskInfo) -> Result<Resources, TaskError> {
    if task.resources.is_empty() {
        return Err(TaskError::NoResources);
    }
    let resources = resources::validate(&task.resources)?;
    resources::unique_persistence_ids(&resources).map_err(TaskError::PersistenceId)?;
    resources::allocated_to_single_role(&resources).map_err(TaskError::Allocation)?;
    resources::revocable_apart(&resources).map_err(TaskError::Revocable)?;
    Ok(resources)
}

fn check_limits(
    task: &v1::TaskInfo,
    resources: &Resources,
    handles_limits: bool,
) -> Result<(), LimitsError> {
    if task.limits.is_empty() {
        return Ok(());
    }
    if !handles_limits {
        return Err(LimitsError::AgentIncapable);
    }
    if task
        .limits
        .keys()
        .any(|name| !matches!(name.as_str(), "cpus" | "mem"))
    {
        return Err(LimitsError::OtherName);
    }
    if let Some(limit) = task.limits.get("cpus") {
        let request = resources.cpus();
        if request.is_zero() {
            return Err(LimitsError::CpusWithoutRequest);
        }
        if !is_at_least(limit.value, request.to_f64()) {
            return Err(LimitsError::CpusBelowRequest);
        }
    }
    if let Some(limit) = task.limits.get("mem") {
        let request = resources.mem();
        if request.is_zero() {
            return Err(LimitsError::MemWithoutRequest);
        }
        if !is_at_least(limit.value, request.to_f64().floor()) {
            return Err(LimitsError::MemBelowRequest);
        }
    }
    Ok(())
}

/// Returns whether a limit, which may be infinite, is at least the request. False if either is NaN.
fn is_at_least(limit: f64, request: f64) -> bool {
    limit >= request
}

fn validate_executor(
    task: &v1::TaskInfo,
    resources: &Resources,
    context: LaunchContext<'_>,
    offered: &Resources,
) -> Result<Launch, TaskError> {
    if task.executor.is_some() == task.command.is_some() {
        return Err(TaskError::CommandOrExecutor);
    }
    let mut total = resources.clone();
    let mut warnings = Vec::new();
    if let Some(executor) = &task.executor {
        let running = (context.executor)(&executor.executor_id.value);
        let needed = executor::validate_launch(executor, context.framework, running)?;
        if executor.r#type.is_some() && executor.r#type() != ExecutorType::Custom {
            return Err(TaskError::ExecutorType);
        }
        if executor.command.is_none() {
            return Err(TaskError::ExecutorCommand);
        }
        if !needed.shared().is_empty() {
            return Err(TaskError::ExecutorShared(needed.to_string()));
        }
        warnings = executor_warnings(task, executor, &needed);
        if says_share_cgroups(executor.container.as_ref()) == Some(true) {
            return Err(TaskError::ExecutorSharesCgroups);
        }
        check_together(resources, &needed)?;
        if running.is_none() {
            total += &needed;
        }
    }
    if !offered.contains(&total) {
        return Err(TaskError::NotOffered {
            total: total.to_string(),
            offered: offered.to_string(),
        });
    }
    Ok(Launch { total, warnings })
}

fn check_together(task: &Resources, executor: &Resources) -> Result<(), TaskError> {
    let both = task + executor;
    resources::validate_known(&both).map_err(TaskError::TotalResources)?;
    if resources::overlap([task, executor], &both) {
        return Err(TaskError::Overlap {
            task: task.to_string(),
            executor: executor.to_string(),
        });
    }
    resources::unique_persistence_ids(&both).map_err(TaskError::TotalPersistenceId)?;
    resources::revocable_apart(&both).map_err(TaskError::TotalRevocable)
}

fn executor_warnings(
    task: &v1::TaskInfo,
    executor: &v1::ExecutorInfo,
    resources: &Resources,
) -> Vec<String> {
    let mut warnings = Vec::new();
    let mut warn = |what: &str, has: Option<String>, least: String| {
        warnings.push(format!(
            "Executor '{}' for task '{}' uses less {what} ({}) than the minimum required ({least}). \
             Please update your executor, as this will be mandatory in future releases.",
            executor.executor_id.value,
            task.task_id.value,
            has.unwrap_or_else(|| "None".to_owned()),
        ));
    };
    if let Err(has) = enough_cpus(resources) {
        warn("CPUs", has, MIN_CPUS.to_string());
    }
    if let Err(has) = enough_mem(resources) {
        warn("memory", has, Bytes::megabytes(MIN_MEM_MB).to_string());
    }
    warnings
}

/// Checks that an executor has the minimum number of CPUs. Otherwise returns its number, or `None`
/// if it is zero.
pub(super) fn enough_cpus(resources: &Resources) -> Result<(), Option<String>> {
    let cpus = resources.cpus();
    if cpus >= MIN_CPUS {
        return Ok(());
    }
    Err((!cpus.is_zero()).then(|| cpus.to_string()))
}

/// Checks that an executor has the minimum memory. Otherwise returns its amount, or `None` if it is
/// zero.
pub(super) fn enough_mem(resources: &Resources) -> Result<(), Option<String>> {
    let mem = resources.mem();
    let whole = u64::try_from(mem.thousandths() / 1000).unwrap_or(0);
    if whole >= MIN_MEM_MB {
        return Ok(());
    }
    Err((!mem.is_zero()).then(|| Bytes::megabytes(whole).to_string()))
}

#[cfg(test)]
mod tests;
