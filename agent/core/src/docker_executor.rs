//! The program that runs an executor's work in a Docker container.

use std::collections::BTreeMap;
use std::path::Path;

use messages::{json, v1};
use model::docker_variables::{EXECUTOR, REGISTRY_CONFIG, SETTINGS};
use model::ids::ContainerId;
use model::image_rules::ImageRules;
use runtime_core::units::DurationText;

use crate::config::Config;
use crate::environment::shutdown_grace_period;

/// File name of the program.
const PROGRAM: &str = "mesos-docker-executor";

/// Returns whether a container is one of Docker.
pub(crate) fn is_docker(container: Option<&v1::ContainerInfo>) -> bool {
    let kind = container.map(v1::ContainerInfo::r#type);
    kind == Some(v1::container_info::Type::Docker)
}

/// Decides between the containerizers for a task of the type `DOCKER` that has an image for both, and removes the
/// other's fields. Offers don't tell a framework whether an agent has Docker.
pub(crate) fn choose_containerizer(config: &Config, task: &mut v1::TaskInfo) {
    let Some(container) = &mut task.container else {
        return;
    };
    if !is_docker(Some(container)) || container.mesos.iter().all(|it| it.image.is_none()) {
        return;
    }
    if config.docker.is_none() || extensions::networks::is_requested(container) {
        container.set_type(v1::container_info::Type::Mesos);
        container.docker = None;
        return;
    }
    container.mesos = None;
    let network = container.docker.as_ref().map(|it| it.network());
    if network != Some(v1::container_info::docker_info::Network::User) {
        container.network_infos.clear();
    }
}

/// Returns the command that runs the work of `executor` in Docker, and adds variables for it. Returns `None` if
/// the executor needs no Docker. `is_generated` tells whether it is the agent's own for a single task.
pub(crate) fn command(
    config: &Config,
    container: &ContainerId,
    executor: &v1::ExecutorInfo,
    is_generated: bool,
    variables: &mut BTreeMap<String, String>,
) -> Option<v1::CommandInfo> {
    let docker = config.docker.as_ref()?;
    if !is_docker(executor.container.as_ref()) {
        return None;
    }
    let program = config.launcher_dir.join(PROGRAM).display().to_string();
    let (rules, usual) = (
        ImageRules::of(executor.labels.as_ref()),
        Path::new(&config.sandbox_directory),
    );
    let sandbox = rules.sandbox(usual, executor.container.as_ref());
    let mut arguments = vec![
        PROGRAM.to_owned(),
        format!("--container=mesos-{container}"),
        format!("--docker_socket={}", docker.socket.display()),
        format!("--mapped_directory={}", sandbox.display()),
        format!("--work_dir={}", config.work_dir.display()),
        format!("--cgroups_enable_cfs={}", docker.limits_cpus),
        format!(
            "--pull_timeout={}",
            DurationText(config.executor_registration_timeout)
        ),
    ];
    if let Some(timeout) = docker.stop_timeout {
        // As Apache Mesos: the flag can only extend the grace period. Sites set it to its default, zero.
        let timeout = timeout.max(shutdown_grace_period(config, executor));
        arguments.push(format!("--stop_timeout={}", DurationText(timeout)));
    }
    variables.insert(SETTINGS.to_owned(), docker.executor_settings.clone());
    if let Some(text) = &docker.registry_config {
        variables.insert(REGISTRY_CONFIG.to_owned(), text.clone());
    }
    if !is_generated && let Ok(text) = json::to_json(executor) {
        let text = String::from_utf8_lossy(&text).into_owned();
        variables.insert(EXECUTOR.to_owned(), text);
    }
    let own = executor.command.as_ref();
    Some(v1::CommandInfo {
        uris: own.map_or_else(Vec::new, |command| command.uris.clone()),
        // The program runs as root. So it must not have the task's variables, such as LD_PRELOAD.
        environment: None,
        shell: Some(false),
        value: Some(program),
        arguments,
        user: own.and_then(|command| command.user.clone()),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::config::{DockerConfig, DomainSocket};
    use crate::testing::{World, config, custom_executor, task};

    fn docker() -> Config {
        Config {
            docker: Some(DockerConfig {
                socket: "/run/docker.sock".into(),
                stop_timeout: None,
                registry_config: Some("{}".to_owned()),
                limits_cpus: false,
                executor_settings: "{}".to_owned(),
            }),
            ..config()
        }
    }

    fn executor(kind: v1::container_info::Type) -> v1::ExecutorInfo {
        v1::ExecutorInfo {
            container: Some(v1::ContainerInfo {
                r#type: kind.into(),
                ..Default::default()
            }),
            ..custom_executor("e")
        }
    }

    #[test]
    fn a_task_with_an_image_for_both_containerizers_gets_the_agents() {
        use v1::container_info::MesosInfo;
        use v1::container_info::Type::{Docker, Mesos};
        let image = Some(v1::Image::default());
        for (config, image, expected) in [
            (docker(), image.clone(), Docker),
            (config(), image, Mesos),
            (config(), None, Docker),
        ] {
            let mut task = v1::TaskInfo {
                container: executor(Docker).container,
                ..Default::default()
            };
            task.container.as_mut().unwrap().mesos = Some(MesosInfo { image });
            choose_containerizer(&config, &mut task);
            let container = task.container.unwrap();
            assert_eq!(container.r#type(), expected);
            let has_image = container.mesos.is_some_and(|it| it.image.is_some());
            assert_eq!(has_image, expected == Mesos);
        }
    }

    #[test]
    fn only_docker_containers_need_the_program() {
        let mut variables = BTreeMap::new();
        let id = ContainerId::from("c");
        let of_mesos = executor(v1::container_info::Type::Mesos);
        assert_eq!(
            command(&docker(), &id, &of_mesos, true, &mut variables),
            None
        );
        let of_docker = executor(v1::container_info::Type::Docker);
        assert_eq!(
            command(&config(), &id, &of_docker, true, &mut variables),
            None
        );
        assert!(variables.is_empty());
        let found = command(&docker(), &id, &of_docker, true, &mut variables).unwrap();
        assert_eq!(found.value(), "/l/mesos-docker-executor");
        assert!(found.arguments.contains(&"--container=mesos-c".to_owned()));
        assert_eq!(variables[REGISTRY_CONFIG], "{}");
        assert!(!variables.contains_key(EXECUTOR));
        command(&docker(), &id, &of_docker, false, &mut variables);
        assert!(variables[EXECUTOR].contains("\"run\""));
    }

    #[test]
    fn the_stop_timeout_only_extends_the_grace_period() {
        for (seconds, expected) in [(0, "--stop_timeout=5secs"), (20, "--stop_timeout=20secs")] {
            let mut config = docker();
            config.docker.as_mut().unwrap().stop_timeout = Some(Duration::from_secs(seconds));
            let (id, executor) = ("c".into(), executor(v1::container_info::Type::Docker));
            let found = command(&config, &id, &executor, true, &mut BTreeMap::new()).unwrap();
            assert_eq!(found.arguments.last().unwrap(), expected);
        }
    }

    #[test]
    fn custom_executors_get_the_domain_socket_on_request_and_outside_of_docker() {
        use v1::container_info::Type::{Docker, Mesos};
        for (is_for_all_executors, kind, gets_it) in [
            (false, Mesos, false),
            (true, Mesos, true),
            (true, Docker, false),
        ] {
            let path = "/w/agent.sock".into();
            let mut world = World::registered_with(Config {
                domain_socket: Some(DomainSocket {
                    path,
                    is_for_all_executors,
                }),
                ..docker()
            });
            world.run_group(executor(kind), vec![task("t")]);
            let variables = &world.launches()[0].environment;
            assert_eq!(variables.contains_key("MESOS_DOMAIN_SOCKET"), gets_it);
        }
    }
}
