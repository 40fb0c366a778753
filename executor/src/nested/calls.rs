//! The calls to the agent for the container of a task, and the meaning of its responses.

use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

use messages::v1::agent::{Call, Response, call};
use messages::v1::environment::Variable;
use messages::v1::task_status::Reason;
use messages::v1::volume::source::{self, SandboxPath, sandbox_path};
use messages::v1::{
    CommandInfo, ContainerId, ContainerInfo, Environment, Resource, TaskInfo, Volume,
    container_info, volume,
};
use model::resources::Resources;
use rustix::process::Signal;

use crate::command::{ALLOCATION_ROLE, Variables, allocation_role};
use crate::exit::Exit;

/// Variable with the ID of a task's container, without those of its parents.
const CONTAINER_ID: &str = "MESOS_CONTAINER_ID";
/// Variable that the agent sets for each container.
const SANDBOX: &str = "MESOS_SANDBOX";

const MEGABYTE: f64 = (1_u64 << 20) as f64;

/// Returns the variables of a task: those of the executor, and then its own. With an image, it inherits only
/// those of Mesos, because others such as `PATH` would replace the image's.
fn environment(task: &TaskInfo, id: &ContainerId, executor: &Variables) -> Environment {
    let variable = |name: &str, value: &str| Variable {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        ..Variable::default()
    };
    let mesos = task.container.as_ref().and_then(|it| it.mesos.as_ref());
    let has_image = mesos.is_some_and(|it| it.image.is_some());
    let inherited = executor.iter().filter_map(|(name, value)| {
        let name = name.to_str().filter(|name| *name != SANDBOX)?;
        (!has_image || name.starts_with("MESOS_")).then_some(variable(name, value.to_str()?))
    });
    let own = task.command.iter().flat_map(|it| &it.environment);
    let own = own.flat_map(|it| &it.variables).cloned();
    let role = allocation_role(task).map(|role| variable(ALLOCATION_ROLE, role));
    let all = inherited.chain(own).chain(role);
    Environment {
        variables: all.chain([variable(CONTAINER_ID, &id.value)]).collect(),
    }
}

/// Returns the command of a task, with all its variables.
pub(super) fn command(task: &TaskInfo, id: &ContainerId, executor: &Variables) -> CommandInfo {
    // Without a command, the image's entry point runs.
    let mut command = task.command.clone().unwrap_or_else(|| CommandInfo {
        shell: Some(false),
        ..CommandInfo::default()
    });
    command.environment = Some(environment(task, id, executor));
    command
}

pub(super) fn launch(task: &TaskInfo, id: &ContainerId, command: CommandInfo) -> Call {
    let mut container = task.container.clone();
    for volume in task.resources.iter().filter_map(persistent_volume) {
        let container = container.get_or_insert_with(|| ContainerInfo {
            r#type: container_info::Type::Mesos.into(),
            ..ContainerInfo::default()
        });
        container.volumes.push(volume);
    }
    Call {
        r#type: Some(call::Type::LaunchContainer.into()),
        launch_container: Some(call::LaunchContainer {
            container_id: id.clone(),
            command: Some(command),
            resources: task.resources.clone(),
            container,
            limits: task.limits.clone(),
        }),
        ..Call::default()
    }
}

/// Returns the volume through which a task sees a resource, if that is a persistent volume. The agent has attached
/// it to the executor's sandbox.
fn persistent_volume(resource: &Resource) -> Option<Volume> {
    let disk = resource.disk.as_ref().filter(|it| it.persistence.is_some());
    let place = disk?.volume.as_ref()?;
    Some(Volume {
        mode: place.mode,
        container_path: place.container_path.clone(),
        source: Some(volume::Source {
            r#type: Some(source::Type::SandboxPath.into()),
            sandbox_path: Some(SandboxPath {
                r#type: Some(sandbox_path::Type::Parent.into()),
                path: place.container_path.clone(),
            }),
            ..volume::Source::default()
        }),
        ..Volume::default()
    })
}

/// Returns the call for a check's command. It runs as its task's user, with the task's variables and its own.
pub(super) fn session(id: &ContainerId, command: &CommandInfo, task: &CommandInfo) -> Call {
    let environments = task.environment.iter().chain(&command.environment);
    let variables = environments.flat_map(|it| &it.variables).cloned().collect();
    Call {
        r#type: Some(call::Type::LaunchNestedContainerSession.into()),
        launch_nested_container_session: Some(call::LaunchNestedContainerSession {
            container_id: id.clone(),
            command: Some(CommandInfo {
                environment: Some(Environment { variables }),
                uris: Vec::new(),
                user: task.user.clone(),
                ..command.clone()
            }),
            container: None,
        }),
        ..Call::default()
    }
}

pub(super) fn wait(id: &ContainerId) -> Call {
    Call {
        r#type: Some(call::Type::WaitContainer.into()),
        wait_container: Some(call::WaitContainer {
            container_id: id.clone(),
        }),
        ..Call::default()
    }
}

pub(super) fn kill(id: &ContainerId, signal: Signal) -> Call {
    Call {
        r#type: Some(call::Type::KillContainer.into()),
        kill_container: Some(call::KillContainer {
            container_id: id.clone(),
            signal: Some(signal.as_raw()),
        }),
        ..Call::default()
    }
}

/// Reads the end of a container from the response to [`wait`]. The error is a message for users.
pub(super) fn exit(response: &Response) -> Result<Exit, String> {
    let ended = response.wait_container.as_ref();
    let ended = ended.ok_or("the agent's response has no 'wait_container'")?;
    if ended.reason == Some(Reason::ContainerLimitationMemory.into()) {
        let limit = ended.limitation.as_ref();
        let limit = limit.map(|it| Resources::from_proto_lossy(&it.resources).mem());
        let limit_bytes = limit.map_or(0, |it| (it.to_f64() * MEGABYTE) as u64);
        return Ok(Exit::OutOfMemory { limit_bytes });
    }
    let status = ended.exit_status.map(ExitStatus::from_raw);
    let exit = status.and_then(|status| match status.code() {
        Some(code) => Some(Exit::Status(code)),
        None => Some(Exit::Signal {
            number: status.signal()?,
            core_dumped: status.core_dumped(),
        }),
    });
    exit.ok_or_else(|| "the launch of its container was interrupted".to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn task(mut fields: Value) -> TaskInfo {
        fields["name"] = json!("t");
        fields["task_id"] = json!({"value": "t"});
        fields["agent_id"] = json!({"value": "a"});
        messages::json::from_value(&fields).unwrap()
    }

    #[test]
    fn a_task_with_an_image_inherits_only_the_variables_of_mesos() {
        let executor = ["PATH", "MESOS_SLAVE_ID", SANDBOX].map(|name| (name.into(), "x".into()));
        let names = |task: &TaskInfo| {
            let all = environment(task, &ContainerId::default(), &executor.clone().into());
            let names = all.variables.into_iter().map(|it| it.name);
            names.collect::<Vec<_>>()
        };
        let own = json!({"environment": {"variables": [{"name": "A", "value": "1"}]}});
        let plain = task(json!({"command": own}));
        assert_eq!(names(&plain), ["MESOS_SLAVE_ID", "PATH", "A", CONTAINER_ID]);
        let image = json!({"type": "DOCKER", "docker": {"name": "busybox"}});
        let in_image = task(json!({"container": {"type": "MESOS", "mesos": {"image": image}}}));
        assert_eq!(names(&in_image), ["MESOS_SLAVE_ID", CONTAINER_ID]);
    }

    #[test]
    fn a_limit_explains_more_than_a_signal() {
        let ended = |fields: Value| {
            exit(&messages::json::from_value(&json!({"wait_container": fields})).unwrap())
        };
        assert_eq!(ended(json!({"exit_status": 3 << 8})), Ok(Exit::Status(3)));
        let killed = ended(json!({"exit_status": 9})).unwrap();
        assert_eq!(killed.to_string(), "terminated with signal Killed");
        let memory = json!([{"name": "mem", "type": "SCALAR", "scalar": {"value": 64}}]);
        let limited = json!({
            "exit_status": 9,
            "reason": "REASON_CONTAINER_LIMITATION_MEMORY",
            "limitation": {"resources": memory},
        });
        let limit_bytes = 64 << 20;
        assert_eq!(ended(limited), Ok(Exit::OutOfMemory { limit_bytes }));
        ended(json!({})).unwrap_err();
    }
}
