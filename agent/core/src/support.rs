//! The fields of tasks and executors that this agent can't honour. A task that sets one fails with the field's
//! name. `docs/tasks.md` lists all fields.
//!
//! The volumes and Linux settings of an executor's container are checked by the isolators, and Docker containers by
//! their executor.

mod group;

use std::fmt::Display;

use messages::v1::{self, container_info, executor_info};
use model::secrets;

use crate::config::Config;
use crate::docker_executor::is_docker;

pub(crate) use group::check_further_tasks;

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
    if executor.container.is_none() {
        let checked = match is_docker(default) && runs_groups {
            true => refuse("container.type", "groups of tasks can't run in Docker"),
            false if runs_groups && default.is_some_and(has_root_image) => refuse(
                "container.mesos.image",
                "the executor for groups can't run in an image; give the image to the tasks",
            ),
            false => default.map_or(Ok(()), check_container),
        };
        checked.map_err(|it| it.of("--default_container_info"))?;
    }
    if !is_generated {
        let checked = check_secrets("command.environment", executor.command.as_ref())
            .and(executor.container.iter().try_for_each(check_container));
        checked.map_err(|it| it.of("the executor"))?;
    }
    for task in tasks {
        let mut checked = match is_generated || runs_groups {
            true => check_task(task),
            // A framework's own executor decides what the other fields of its tasks mean.
            false => Ok(()),
        };
        if runs_groups && task.container.as_ref().is_some_and(has_named_network) {
            let reason = "the tasks of a group share the network of their executor; name it there";
            checked = checked.and(refuse("container.network_infos", reason));
        }
        if runs_groups {
            checked = checked.and(group::check_task(config, task));
        }
        checked.map_err(|it| it.of_task(task))?;
    }
    Ok(())
}

fn has_root_image(container: &v1::ContainerInfo) -> bool {
    container.mesos.iter().any(|it| it.image.is_some())
}

/// Returns whether the launch of an executor's container includes pulling images.
pub(crate) fn pulls_images(config: &Config, executor: &v1::ExecutorInfo) -> bool {
    let default = config.default_container_info.as_ref();
    let container = executor.container.as_ref().or(default);
    let has_image = |it: &v1::ContainerInfo| {
        has_root_image(it) || it.volumes.iter().any(|volume| volume.image.is_some())
    };
    !is_docker(container) && container.is_some_and(has_image)
}

/// Checks a task for one of the agent's own executors.
fn check_task(task: &v1::TaskInfo) -> Result<(), Unsupported> {
    check_secrets("command.environment", task.command.as_ref())?;
    for (field, command) in check_commands(task) {
        check_secrets(field, command)?;
    }
    task.container.iter().try_for_each(check_container)
}

/// Returns the commands of a task's checks, each with the name of its field.
fn check_commands(task: &v1::TaskInfo) -> [(&'static str, Option<&v1::CommandInfo>); 2] {
    let health = task.health_check.as_ref();
    let check = task.check.as_ref().and_then(|it| it.command.as_ref());
    [
        (
            "health_check.command",
            health.and_then(|it| it.command.as_ref()),
        ),
        ("check.command", check.map(|it| &it.command)),
    ]
}

fn check_secrets(
    field: &'static str,
    command: Option<&v1::CommandInfo>,
) -> Result<(), Unsupported> {
    let environment = command.and_then(|command| command.environment.as_ref());
    let mut variables = environment.iter().flat_map(|it| &it.variables);
    let unresolved = variables.find_map(|it| secrets::value_of(it).err());
    unresolved.map_or(Ok(()), |error| refuse(field, error))
}

/// Checks a container of the type `MESOS` that is not a session's. Accepts those of other types.
///
/// # Errors
///
/// Fails with the first field that can't be honoured.
pub fn check_container(container: &v1::ContainerInfo) -> Result<(), Unsupported> {
    if container.r#type() != container_info::Type::Mesos {
        return Ok(());
    }
    if container.docker.iter().any(|it| !it.image.is_empty()) {
        return refuse(
            "container.docker",
            "it needs a container of the type DOCKER",
        );
    }
    let mut unnamed = container
        .network_infos
        .iter()
        .filter(|it| it.name.is_none());
    unnamed.try_for_each(check_host_network)?;
    if !container.hostname().is_empty() && !has_named_network(container) {
        let reason =
            "it needs a named network in network_infos; remove it to use the agent's hostname";
        return refuse("container.hostname", reason);
    }
    if container.tty_info.is_some() {
        let reason = "only sessions and containers of the type DOCKER can have a terminal";
        return refuse("container.tty_info", reason);
    }
    Ok(())
}

fn has_named_network(container: &v1::ContainerInfo) -> bool {
    container.network_infos.iter().any(|it| it.name.is_some())
}

/// Checks the agent's network, which has no name.
fn check_host_network(network: &v1::NetworkInfo) -> Result<(), Unsupported> {
    let reason = "they need a network with a name; remove them to use the agent's network";
    let mut addresses = network.ip_addresses.iter();
    if addresses.any(|it| !it.ip_address().is_empty()) {
        return refuse("container.network_infos.ip_addresses", reason);
    }
    let mut mappings = network.port_mappings.iter();
    if mappings.any(|it| it.host_port != it.container_port) {
        return refuse("container.network_infos.port_mappings", reason);
    }
    Ok(())
}

#[cfg(test)]
mod tests;
