//! LAUNCH_GROUP: launches all tasks of a group, or none.

use messages::internal::RunTaskGroupMessage;
use messages::protocol::MasterToAgent;
use messages::v1::offer::Operation;
use messages::v1::offer::operation::Type;
use messages::v1::task_status::Reason;
use messages::{binary, v1};
use model::Resources;
use model::ids::{ExecutorId, TaskId};
use model::resources::format::allocate;

use super::accept::Acceptance;
use super::launch::{
    complete_task, executor_is_new, resource_versions, resources_to_old_form, to_old_form,
};
use crate::checks::{self, LaunchError};
use crate::executor::Executor;
use crate::master::Master;
use crate::status::Verdict;
use crate::task::Task;
use crate::turn::Turn;

impl Master {
    pub(crate) fn launch_group(
        &mut self,
        turn: &mut Turn<'_, '_>,
        acceptance: &mut Acceptance,
        operation: Operation,
    ) {
        let has_id = operation.id.is_some();
        let Some(group) = operation.launch_group else {
            return;
        };
        let tasks = group.task_group.tasks.iter();
        let ids: Vec<_> = tasks
            .map(|task| (task.task_id.clone(), task.agent_id.clone()))
            .collect();
        let launched = if has_id {
            let why = "The `id` field cannot be set on LAUNCH_GROUP operations";
            Err(LaunchError::Invalid(why.to_owned()))
        } else {
            self.launch_together(turn, acceptance, group.executor, group.task_group)
        };
        if let Err(error) = launched.map_err(|it| acceptance.explain(it)) {
            let verdict = Verdict {
                state: error.state(self.is_partition_aware(&acceptance.framework)),
                reason: match error {
                    LaunchError::Invalid(_) => Reason::TaskGroupInvalid,
                    _ => Reason::TaskGroupUnauthorized,
                },
                message: &error.to_string(),
            };
            for (task, agent) in &ids {
                self.refuse_task(turn, &acceptance.framework, (task, agent), verdict);
            }
        }
    }

    /// Sends the group to its agent.
    fn launch_together(
        &mut self,
        turn: &mut Turn<'_, '_>,
        acceptance: &mut Acceptance,
        mut executor: v1::ExecutorInfo,
        mut group: v1::TaskGroupInfo,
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
        Resources::from_proto(&executor.resources)
            .and_then(|_| checks::resources_of(&group.tasks))
            .map_err(|error| error.to_string())?;
        self.authorize_launch(framework.info(), agent, &group.tasks, Some(&executor))?;
        allocate(&mut executor.resources, role);
        copies.take(binary::size_in_memory(&executor).saturating_mul(group.tasks.len()))?;
        for task in &mut group.tasks {
            complete_task(task, role, framework_id.as_str());
            // The task's record needs the ID of its executor.
            task.executor.get_or_insert_with(|| executor.clone());
        }
        let available = pool.available();
        let launch = checks::Launch {
            framework,
            agent,
            sharing,
            available: &available,
        };
        checks::fragments(&available).map_err(|error| error.to_string())?;
        launch
            .check_group(&group, &executor)
            .map_err(|error| error.to_string())?;
        self.charge_unpreemptible(team_usage, (framework, role), &group.tasks)?;
        for task in &mut group.tasks {
            self.bound_limits(task, framework_id, role);
        }
        let is_new = executor_is_new(framework, agent_id, &executor);
        let old_form = !agent.reads_reservations();
        let mut message = RunTaskGroupMessage {
            framework: framework.info().clone(),
            executor: executor.clone(),
            task_group: v1::TaskGroupInfo::default(),
            resource_version_uuids: resource_versions(agent),
            launch_executor: Some(is_new),
        };
        let pid = agent.pid().clone();
        if is_new {
            let used = Resources::from_proto_lossy(&executor.resources);
            pool.take(&used);
            self.add_executor(framework_id, Executor::new(executor, agent_id, used));
        } else if let Some(agent) = self.agents.get_mut(agent_id) {
            let executor = ExecutorId::from(&executor.executor_id);
            for task in &group.tasks {
                agent.await_task(framework_id, &TaskId::from(&task.task_id), &executor);
            }
        }
        if let Some(framework) = self.frameworks.get_mut(framework_id) {
            framework.metrics_mut().operated(Type::LaunchGroup);
        }
        for task in &group.tasks {
            sharing.add(&message.executor.executor_id, task);
            let resources = Resources::from_proto_lossy(&task.resources);
            pool.take(&resources);
            let record = Task::launched(task, framework_id, agent_id, resources);
            self.add_task(turn, record);
        }
        if old_form {
            resources_to_old_form(&mut message.executor.resources);
            group.tasks.iter_mut().for_each(to_old_form);
        }
        message.task_group = group;
        turn.tell_agent(&pid, MasterToAgent::RunTaskGroup(message));
        Ok(())
    }
}

#[cfg(test)]
mod tests;
