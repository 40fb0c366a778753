//! LAUNCH: launches tasks independently of each other.

use messages::internal::{ResourceVersionUuid, RunTaskMessage};
use messages::protocol::MasterToAgent;
use messages::v1;
use messages::v1::offer::Operation;
use messages::v1::offer::operation::Type;
use messages::v1::task_status::Reason;
use model::ids::{AgentId, ExecutorId, TaskId};
use model::resources::format::allocate;
use model::{Resources, Role};

use super::accept::{Acceptance, tasks_of};
use crate::agents::Agent;
use crate::checks::{self, LaunchError};
use crate::connection::Connection;
use crate::executor::Executor;
use crate::master::Master;
use crate::operations::uuid_proto;
use crate::status::Verdict;
use crate::task::Task;
use crate::turn::Turn;

impl Master {
    pub(crate) fn launch(
        &mut self,
        turn: &mut Turn<'_, '_>,
        acceptance: &mut Acceptance,
        operation: Operation,
    ) {
        let wrong = if operation.id.is_some() {
            Some("The `id` field cannot be set on LAUNCH operations".to_owned())
        } else {
            checks::resources_of(tasks_of(&operation))
                .err()
                .map(|error| error.to_string())
        };
        let mut tasks = operation
            .launch
            .map_or_else(Vec::new, |launch| launch.task_infos);
        for task in &mut tasks {
            let launched = match &wrong {
                Some(why) => Err(LaunchError::Invalid(why.clone())),
                None => self.launch_task(turn, acceptance, task),
            };
            if let Err(error) = launched.map_err(|it| acceptance.explain(it)) {
                let verdict = Verdict {
                    state: error.state(self.is_partition_aware(&acceptance.framework)),
                    reason: match error {
                        LaunchError::Invalid(_) => Reason::TaskInvalid,
                        _ => Reason::TaskUnauthorized,
                    },
                    message: &error.to_string(),
                };
                let ids = (&task.task_id, &task.agent_id);
                self.refuse_task(turn, &acceptance.framework, ids, verdict);
            }
        }
    }

    /// Sends a task to its agent, leaving `task` empty.
    fn launch_task(
        &mut self,
        turn: &mut Turn<'_, '_>,
        acceptance: &mut Acceptance,
        task: &mut v1::TaskInfo,
    ) -> Result<(), LaunchError> {
        let Acceptance {
            framework: framework_id,
            agent: agent_id,
            sharing,
            role,
            pool,
            copies,
            team_usage,
            ..
        } = acceptance;
        self.check_room_for_tasks(framework_id)
            .map_err(|error| error.to_string())?;
        let (Some(framework), Some(agent)) =
            (self.frameworks.get(framework_id), self.agents.get(agent_id))
        else {
            return Err(LaunchError::Invalid("Agent removed".to_owned()));
        };
        self.authorize_launch(framework.info(), agent, std::slice::from_ref(task), None)?;
        complete_task(task, role, framework_id.as_str());
        let available = pool.available();
        let launch = checks::Launch {
            framework,
            agent,
            sharing,
            available: &available,
        };
        checks::fragments(&available).map_err(|error| error.to_string())?;
        launch.check(task).map_err(|error| error.to_string())?;
        copies.take(0)?;
        self.charge_unpreemptible(team_usage, (framework, role), std::slice::from_ref(task))?;
        self.bound_limits(task, framework_id, role);
        let resources = Resources::from_proto_lossy(&task.resources);
        let is_new = task
            .executor
            .as_ref()
            .is_none_or(|executor| executor_is_new(framework, agent_id, executor));
        let pid = agent.pid().clone();
        let old_form = !agent.reads_reservations();
        let info = framework.info().clone();
        let resource_version_uuids = resource_versions(agent);
        let driver = framework.connection().and_then(Connection::pid);
        let driver = driver.map(ToString::to_string);
        pool.take(&resources);
        if let Some(info) = &task.executor {
            sharing.add(&info.executor_id, task);
            if is_new {
                let used = Resources::from_proto_lossy(&info.resources);
                pool.take(&used);
                self.add_executor(framework_id, Executor::new(info.clone(), agent_id, used));
            } else if let Some(agent) = self.agents.get_mut(agent_id) {
                let task_id = TaskId::from(&task.task_id);
                agent.await_task(framework_id, &task_id, &ExecutorId::from(&info.executor_id));
            }
        }
        if let Some(framework) = self.frameworks.get_mut(framework_id) {
            framework.metrics_mut().operated(Type::Launch);
            let record = Task::launched(task, framework_id, agent_id, resources);
            self.add_task(turn, record);
        }
        if old_form {
            to_old_form(task);
        }
        let message = RunTaskMessage {
            framework_id: None,
            framework: info,
            resource_version_uuids,
            pid: driver,
            launch_executor: Some(is_new),
            task: std::mem::take(task),
        };
        turn.tell_agent(&pid, MasterToAgent::RunTask(message));
        Ok(())
    }
}

/// Sets optional fields that the framework left out: the role that the resources are allocated to,
/// the executor's framework, and the type of the health check.
pub(super) fn complete_task(task: &mut v1::TaskInfo, role: &Role, framework: &str) {
    allocate(&mut task.resources, role);
    if let Some(executor) = &mut task.executor {
        allocate(&mut executor.resources, role);
        executor
            .framework_id
            .get_or_insert_with(|| v1::FrameworkId {
                value: framework.to_owned(),
            });
    }
    if let Some(check) = &mut task.health_check
        && check.r#type.is_none()
    {
        use v1::health_check::Type;
        check.r#type = match (&check.command, &check.http) {
            (Some(_), None) => Some(Type::Command.into()),
            (None, Some(_)) => Some(Type::Http.into()),
            _ => None,
        };
    }
}

/// Returns the resource version that the agent last reported, if any.
pub(super) fn resource_versions(agent: &Agent) -> Vec<ResourceVersionUuid> {
    agent
        .resource_version()
        .map(|version| ResourceVersionUuid {
            resource_provider_id: None,
            uuid: uuid_proto(version),
        })
        .into_iter()
        .collect()
}

/// Converts a task's resources to the format for agents without RESERVATION_REFINEMENT.
pub(super) fn to_old_form(task: &mut v1::TaskInfo) {
    resources_to_old_form(&mut task.resources);
    if let Some(executor) = &mut task.executor {
        resources_to_old_form(&mut executor.resources);
    }
}

/// Converts resources to the format for agents without RESERVATION_REFINEMENT. Refined
/// reservations, which these agents don't have, stay unchanged.
pub(super) fn resources_to_old_form(resources: &mut [v1::Resource]) {
    for resource in resources {
        if model::resources::format::downgrade(resource).is_err() {
            tracing::warn!(
                name = resource.name,
                "a refined reservation for an old agent"
            );
        }
    }
}

/// Returns whether the framework does not have this executor on the agent yet.
pub(super) fn executor_is_new(
    framework: &crate::frameworks::Framework,
    agent: &AgentId,
    executor: &v1::ExecutorInfo,
) -> bool {
    framework
        .executor(agent, &ExecutorId::from(&executor.executor_id))
        .is_none()
}

#[cfg(test)]
mod tests;
