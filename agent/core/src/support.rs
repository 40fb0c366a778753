//! The fields of tasks and executors that this agent can't honour. A task that sets one fails with the field's
//! name, unless Apache Mesos would run it: then the agent warns. `docs/apache/tasks.md` lists them.
//!
//! The volumes and Linux settings of an executor's container are checked by the isolators, and Docker containers by
//! their executor.

mod group;
mod ignored;

use std::fmt::Display;

use messages::v1::{self, executor_info};
use model::secrets::{self, UnresolvedSecret};

use crate::config::Config;
use crate::docker_executor::is_docker;

pub(crate) use group::check_further_tasks;
pub use ignored::{Ignored, Nesting, Warnings, remove_ignored};

/// A field that this agent can't honour.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{field}'{owner}: {reason}")]
pub struct Unsupported {
    field: &'static str,
    /// The message that has the field, such as ` of task 'web'`. Empty if there is only one.
    owner: String,
    reason: String,
}

impl Unsupported {
    fn of(self, owner: impl Display) -> Self {
        let owner = format!(" of {owner}");
        Self { owner, ..self }
    }

    fn of_task(self, task: &v1::TaskInfo) -> Self {
        self.of(format_args!("task '{}'", task.task_id.value))
    }
}

fn refuse(field: &'static str, reason: impl Display) -> Result<(), Unsupported> {
    Err(Unsupported {
        field,
        owner: String::new(),
        reason: reason.to_string(),
    })
}

/// Checks tasks and their executor. `is_generated` tells whether that is the agent's own for a single task.
pub(crate) fn check_launch(
    config: &Config,
    executor: &v1::ExecutorInfo,
    is_generated: bool,
    tasks: &[v1::TaskInfo],
) -> Result<(), Unsupported> {
    let runs_groups = executor.r#type() == executor_info::Type::Default;
    let default = config.default_container_info.as_ref();
    if executor.container.is_none() && runs_groups {
        let checked = match is_docker(default) {
            true => refuse("container.type", "groups of tasks can't run in Docker"),
            false if default.is_some_and(has_root_image) => refuse(
                "container.mesos.image",
                "the executor for groups can't run in an image; give the image to the tasks",
            ),
            false => Ok(()),
        };
        checked.map_err(|it| it.of("--default_container_info"))?;
    }
    if is_docker(container_of(config, executor)) {
        return Ok(());
    }
    if !is_generated {
        check_secrets(executor.command.as_ref()).map_err(|it| it.of("the executor"))?;
    }
    // A framework's own executor decides what the fields of its tasks mean.
    for task in tasks.iter().filter(|_| is_generated || runs_groups) {
        check_secrets(task.command.as_ref()).map_err(|it| it.of_task(task))?;
    }
    Ok(())
}

/// Returns the fields of tasks and their executor that have no effect.
pub(crate) fn ignored_fields(
    config: &Config,
    executor: &v1::ExecutorInfo,
    is_generated: bool,
    tasks: &[v1::TaskInfo],
) -> Vec<Ignored> {
    let runs_groups = executor.r#type() == executor_info::Type::Default;
    let of_container = |container: Option<&v1::ContainerInfo>, nesting| {
        container.map_or_else(Vec::new, |it| {
            remove_ignored(config, &mut it.clone(), nesting)
        })
    };
    let container = container_of(config, executor);
    let mut ignored = of_container(container, Nesting::outermost(executor));
    let empty_secret = |field, command| {
        let reason = "there is no secret resolver, so a variable with a reference is empty";
        unresolved_secret(command).map(|_| Ignored { field, reason })
    };
    ignored.extend(empty_secret(
        "command.environment",
        executor.command.as_ref(),
    ));
    for task in tasks.iter().filter(|_| is_generated || runs_groups) {
        ignored.extend(empty_secret("command.environment", task.command.as_ref()));
        for (field, command) in check_commands(task) {
            ignored.extend(empty_secret(field, command));
        }
        if runs_groups {
            ignored.extend(of_container(task.container.as_ref(), Nesting::Nested));
            ignored.extend(group::ignored_user(config, task));
        }
    }
    ignored
}

fn container_of<'a>(
    config: &'a Config,
    executor: &'a v1::ExecutorInfo,
) -> Option<&'a v1::ContainerInfo> {
    let default = config.default_container_info.as_ref();
    executor.container.as_ref().or(default)
}

fn has_root_image(container: &v1::ContainerInfo) -> bool {
    container.mesos.iter().any(|it| it.image.is_some())
}

/// Returns whether the launch of an executor's container includes pulling images.
pub(crate) fn pulls_images(config: &Config, executor: &v1::ExecutorInfo) -> bool {
    let container = container_of(config, executor);
    let has_image = |it: &v1::ContainerInfo| {
        has_root_image(it) || it.volumes.iter().any(|volume| volume.image.is_some())
    };
    !is_docker(container) && container.is_some_and(has_image)
}

/// Returns the commands of a task's checks, each with the name of its field for variables.
fn check_commands(task: &v1::TaskInfo) -> [(&'static str, Option<&v1::CommandInfo>); 2] {
    let health = task.health_check.as_ref();
    let check = task.check.as_ref().and_then(|it| it.command.as_ref());
    [
        (
            "health_check.command.environment",
            health.and_then(|it| it.command.as_ref()),
        ),
        ("check.command.environment", check.map(|it| &it.command)),
    ]
}

fn unresolved_secret(command: Option<&v1::CommandInfo>) -> Option<UnresolvedSecret> {
    let mut variables = command?.environment.as_ref()?.variables.iter();
    variables.find_map(|it| secrets::value_of(it).err())
}

fn check_secrets(command: Option<&v1::CommandInfo>) -> Result<(), Unsupported> {
    unresolved_secret(command).map_or(Ok(()), |error| refuse("command.environment", error))
}

#[cfg(test)]
mod tests;
