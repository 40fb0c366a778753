//! Validation of launch requests, and status updates for the tasks that are refused.

use extensions::ends::Details;
use messages::v1;
use model::ids::{ExecutorId, FrameworkId, TaskId};
use model::resources::Resources;

use crate::agent::Agent;
use crate::docker_executor::is_docker;
use crate::handle::run_task::Request;
use crate::handle::status::NewStatus;
use crate::operation;
use crate::state::Work;
use crate::support::{self, Unsupported};
use crate::task;
use crate::turn::Turn;

/// The reason why tasks are not run, as their status updates state it.
#[derive(Debug)]
pub(crate) struct Refusal {
    kind: RefusalKind,
    reason: v1::task_status::Reason,
    message: String,
    details: Details,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RefusalKind {
    /// Tasks that might run elsewhere, or later.
    Dropped,
    /// Tasks that can never run.
    Error,
    /// Tasks that need something which this agent lacks.
    Failed,
}

impl Refusal {
    /// Creates a refusal that sets the tasks to `TASK_DROPPED`, or to `TASK_LOST` for frameworks
    /// that are not partition-aware.
    pub(crate) fn dropped(reason: v1::task_status::Reason, message: impl Into<String>) -> Self {
        Self {
            kind: RefusalKind::Dropped,
            reason,
            message: message.into(),
            details: Details::default(),
        }
    }

    /// Adds the facts for which a status has no field.
    pub(crate) fn with(self, details: Details) -> Self {
        Self { details, ..self }
    }

    /// Creates a refusal that sets the tasks to `TASK_ERROR`.
    pub(crate) fn error(reason: v1::task_status::Reason, message: impl Into<String>) -> Self {
        Self {
            kind: RefusalKind::Error,
            reason,
            message: message.into(),
            details: Details::default(),
        }
    }
}

impl From<Unsupported> for Refusal {
    /// Creates a refusal with the state and reason of a container that could not be launched.
    fn from(unsupported: Unsupported) -> Self {
        Self {
            kind: RefusalKind::Failed,
            reason: v1::task_status::Reason::ContainerLaunchFailed,
            message: format!("Failed to launch container: {unsupported}"),
            details: Details::default(),
        }
    }
}

impl Agent {
    /// Checks whether this agent can run the requested tasks.
    pub(crate) fn check(&self, request: &Request) -> Result<(), Refusal> {
        use v1::task_status::Reason;
        if self.state.drain.is_some() {
            let message = "Task was received while agent was already draining";
            return Err(Refusal::dropped(Reason::AgentDraining, message));
        }
        let tasks = request.work.tasks();
        let is_group = matches!(request.work, Work::Group(_));
        if !is_group
            && tasks
                .iter()
                .any(|task| task.executor.is_some() == task.command.is_some())
        {
            return Err(Refusal::error(
                Reason::TaskInvalid,
                "Task should have at least one (but not both) of CommandInfo or ExecutorInfo present",
            ));
        }
        for resources in tasks
            .iter()
            .map(|task| &task.resources)
            .chain([&request.executor.resources])
        {
            let invalid = |message| Refusal::error(Reason::TaskInvalid, message);
            let resources =
                Resources::from_proto(resources).map_err(|it| invalid(it.to_string()))?;
            for volume in operation::volumes(&resources) {
                operation::check_volume(&self.config.work_dir, volume).map_err(invalid)?;
            }
        }
        for task in tasks {
            self.check_limits(task)?;
        }
        support::check_launch(&self.config, &request.executor, request.generated, tasks)?;
        self.check_reservations(tasks, &request.executor)?;
        self.check_room(tasks)
    }

    /// Checks that the agent has all dynamic reservations and volumes that the tasks use. If it has
    /// not, the framework was offered resources that have changed since.
    pub(crate) fn check_reservations(
        &self,
        tasks: &[v1::TaskInfo],
        executor: &v1::ExecutorInfo,
    ) -> Result<(), Refusal> {
        let of_task = tasks.iter().find_map(|task| self.missing(&task.resources));
        let (user, missing) = match (of_task, self.missing(&executor.resources)) {
            (Some(missing), _) => ("task or task group", missing),
            (None, Some(missing)) => ("executor", missing),
            (None, None) => return Ok(()),
        };
        let message = format!(
            "The checkpointed resources being used by the {user} are unknown to the agent: it has \
             no {missing}"
        );
        Err(Refusal::dropped(
            v1::task_status::Reason::ResourcesUnknown,
            message,
        ))
    }

    /// Checks that an isolator enforces the limits that the task sets. An infinite one needs none.
    fn check_limits(&self, task: &v1::TaskInfo) -> Result<(), Refusal> {
        let of_executor = task.executor.as_ref().and_then(|it| it.container.as_ref());
        let limits = |name: &str| task.limits.get(name).is_some_and(|it| it.value.is_finite());
        let message = if is_docker(of_executor.or(task.container.as_ref())) {
            return Ok(());
        } else if limits("cpus") && !self.config.cpu_limits {
            "CPU limits can only be set on tasks launched in Mesos containers when the agent \
             has loaded the 'cgroups/cpu' isolator"
        } else if limits("mem") && !self.config.mem_limits {
            "Memory limits can only be set on tasks launched in Mesos containers when the agent \
             has loaded the 'cgroups/mem' isolator"
        } else {
            return Ok(());
        };
        let reason = v1::task_status::Reason::ContainerLaunchFailed;
        Err(Refusal::dropped(reason, message))
    }

    /// Sends a status update with the refusal for each task.
    pub(crate) fn refuse(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        executor: &v1::ExecutorInfo,
        work: &Work,
        refusal: Refusal,
    ) {
        let Some(framework) = self.framework(framework_id) else {
            return;
        };
        let state = match refusal.kind {
            RefusalKind::Error => v1::TaskState::TaskError,
            RefusalKind::Failed => v1::TaskState::TaskFailed,
            RefusalKind::Dropped => task::dropped_state(&framework.info),
        };
        let executor_id = ExecutorId::from(&executor.executor_id);
        tracing::warn!(framework = %framework_id, "Not running tasks: {}", refusal.message);
        for task in work.tasks() {
            let task_id = TaskId::from(&task.task_id);
            let new = NewStatus::new(
                state,
                refusal.reason,
                refusal.message.clone(),
                Some(executor_id.clone()),
            )
            .with(refusal.details);
            let update = self.make_update(turn, framework_id, &task_id, new);
            self.state.counters.valid_status_updates += 1;
            self.stream_update(turn, update);
        }
    }
}

#[cfg(test)]
mod tests {
    use messages::internal;
    use messages::protocol::MasterToAgent;

    use super::*;
    use crate::testing::{World, command_task, custom_executor, framework_info, task};

    fn run_message(task: v1::TaskInfo) -> internal::RunTaskMessage {
        internal::RunTaskMessage {
            framework: framework_info(),
            task,
            ..Default::default()
        }
    }

    fn refusal_of(message: internal::RunTaskMessage) -> v1::TaskStatus {
        let mut world = World::registered();
        world.message(MasterToAgent::RunTask(message));
        assert!(world.launches().is_empty());
        world.only_update().status
    }

    #[test]
    fn the_agent_has_a_program_for_task_groups() {
        let mut world = World::registered();
        let mut executor = custom_executor("e");
        executor.r#type = Some(v1::executor_info::Type::Default as i32);
        executor.command = None;
        world.message(MasterToAgent::RunTaskGroup(internal::RunTaskGroupMessage {
            framework: framework_info(),
            executor,
            task_group: v1::TaskGroupInfo {
                tasks: vec![task("a"), task("b")],
            },
            launch_executor: Some(true),
            ..Default::default()
        }));
        let launches = world.launches();
        assert_eq!(launches[0].command.value(), "/l/mesos-default-executor");
    }

    #[test]
    fn limits_need_an_isolator() {
        let mut limited = command_task("t", "true");
        limited
            .limits
            .insert("cpus".into(), v1::value::Scalar { value: 2.0 });
        let status = refusal_of(run_message(limited));
        assert_eq!(status.state(), v1::TaskState::TaskLost);
        assert!(status.message().contains("'cgroups/cpu' isolator"));
    }

    #[test]
    fn infinite_limits_need_no_isolator() {
        let (mut task, value) = (command_task("t", "true"), f64::INFINITY);
        for name in ["cpus", "mem"] {
            task.limits.insert(name.into(), v1::value::Scalar { value });
        }
        let mut world = World::registered();
        world.message(MasterToAgent::RunTask(run_message(task)));
        assert_eq!(world.launches().len(), 1);
    }

    #[test]
    fn bad_tasks_are_errors() {
        let mut odd = command_task("t", "true");
        odd.executor = Some(custom_executor("e"));
        let status = refusal_of(run_message(odd));
        assert_eq!(status.state(), v1::TaskState::TaskError);

        let mut negative = command_task("t", "true");
        negative.resources[0].scalar = Some(v1::value::Scalar { value: -1.0 });
        let status = refusal_of(run_message(negative));
        assert_eq!(status.state(), v1::TaskState::TaskError);
        assert_eq!(status.reason(), v1::task_status::Reason::TaskInvalid);
    }
}
