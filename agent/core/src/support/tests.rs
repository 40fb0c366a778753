use messages::json::from_value;
use serde_json::{Value, json};

use super::*;
use crate::testing::{World, command_task, config, custom_executor, executor_task};

fn container(mut fields: Value) -> Option<v1::ContainerInfo> {
    fields["type"] = json!("MESOS");
    Some(from_value(&fields).unwrap())
}

fn task_in(fields: Value) -> v1::TaskInfo {
    v1::TaskInfo {
        container: container(fields),
        ..command_task("t", "true")
    }
}

fn group_executor() -> v1::ExecutorInfo {
    v1::ExecutorInfo {
        r#type: Some(executor_info::Type::Default.into()),
        command: None,
        ..custom_executor("e")
    }
}

/// Returns the message with which the launched task has failed, or `None` if it is being started.
fn failure(config: Config, launch: impl FnOnce(&mut World)) -> Option<String> {
    let mut world = World::registered_with(config);
    launch(&mut world);
    if !world.launches().is_empty() {
        return None;
    }
    let status = world.only_update().status;
    assert_eq!(status.state(), v1::TaskState::TaskFailed);
    assert_eq!(
        status.reason(),
        v1::task_status::Reason::ContainerLaunchFailed
    );
    status.message
}

#[track_caller]
fn assert_names(failure: Option<String>, words: &str) {
    let message = failure.unwrap_or_default();
    assert!(message.contains(words), "{words}: {message}");
}

/// Returns the fields of which the agent has warned. The tasks must be starting.
fn warned(config: Config, launch: impl FnOnce(&mut World)) -> Vec<&'static str> {
    let mut world = World::registered_with(config);
    launch(&mut world);
    assert!(!world.launches().is_empty());
    let warnings = world.agent.warnings.0.iter();
    warnings.map(|(_, field)| *field).collect()
}

#[test]
fn a_field_that_apache_mesos_ignores_causes_a_warning_wherever_it_is_set() {
    let mapping = json!([{"host_port": 31000, "container_port": 80}]);
    for (field, fields) in [
        ("hostname", json!({"hostname": "web"})),
        ("tty_info", json!({"tty_info": {}})),
        ("docker", json!({"docker": {"image": "busybox"}})),
        (
            "network_infos.port_mappings",
            json!({"network_infos": [{"port_mappings": mapping}]}),
        ),
        (
            "network_infos.ip_addresses",
            json!({"network_infos": [{"ip_addresses": [{"ip_address": "192.0.2.1"}]}]}),
        ),
        (
            "linux_info.ipc_mode",
            json!({"linux_info": {"ipc_mode": "PRIVATE"}}),
        ),
        (
            "linux_info.shm_size",
            json!({"linux_info": {"shm_size": 8}}),
        ),
    ] {
        let expected = [format!("container.{field}")];
        let task = task_in(fields.clone());
        assert_eq!(warned(config(), |it| it.run(task.clone())), expected);
        let in_group = warned(config(), |it| it.run_group(group_executor(), vec![task]));
        assert_eq!(in_group, expected);
        let mut custom = executor_task("t", "e");
        custom.container = container(fields.clone());
        assert_eq!(warned(config(), |it| it.run(custom.clone())), [""; 0]);
        custom.executor.as_mut().unwrap().container = container(fields.clone());
        assert_eq!(warned(config(), |it| it.run(custom)), expected);
        let config = Config {
            default_container_info: container(fields),
            ..config()
        };
        let plain = warned(config.clone(), |it| it.run(command_task("t", "true")));
        assert_eq!(plain, expected);
        assert_eq!(warned(config, |it| it.run(task_in(json!({})))), [""; 0]);
    }
}

#[test]
fn the_memory_of_warnings_is_bounded() {
    let (mut warnings, max) = (Warnings::default(), crate::limits::MAX_REMEMBERED_WARNINGS);
    let (field, reason) = ("a", "b");
    for number in 0..max + 10 {
        let framework = format!("f{number}").into();
        warnings.log(&framework, vec![Ignored { field, reason }; 2]);
        assert_eq!(warnings.0.len(), max.min(number + 1));
    }
}

#[test]
fn a_named_network_is_for_whole_executors() {
    let task = task_in(json!({"network_infos": [{}, {"name": "overlay"}], "hostname": "web"}));
    assert_eq!(warned(config(), |it| it.run(task.clone())), [""; 0]);
    let in_group = warned(config(), |it| it.run_group(group_executor(), vec![task]));
    assert_eq!(
        in_group,
        ["container.hostname", "container.network_infos.name"]
    );
}

#[test]
fn no_volume_is_left_out_so_that_the_containerizer_can_refuse_it() {
    let volume = |mut volume: Value| {
        (volume["mode"], volume["container_path"]) = (json!("RW"), json!("/data"));
        json!({"volumes": [volume]})
    };
    let mounts = |config, task| {
        let mut world = World::registered_with(config);
        world.run(task);
        let container = world.launches()[0].container_info.clone();
        container.unwrap().volumes.len()
    };
    let source = |kind: &str, field: &str, value| json!({"source": {"type": kind, field: value}});
    for origin in [
        json!({"host_path": "tmp"}),
        json!({"host_path": "/srv"}),
        source("SANDBOX_PATH", "sandbox_path", json!({"path": "a"})),
        source("SECRET", "secret", json!({})),
        json!({"image": {"type": "DOCKER"}}),
        source("DOCKER_VOLUME", "docker_volume", json!({"name": "a"})),
    ] {
        assert_eq!(mounts(config(), task_in(volume(origin))), 1);
    }
}

#[test]
fn a_default_image_is_for_all_executors_but_that_for_groups() {
    let image = json!({"type": "DOCKER", "docker": {"name": "busybox"}});
    let config = Config {
        default_container_info: container(json!({"mesos": {"image": image}})),
        ..config()
    };
    let task = command_task("t", "true");
    assert_eq!(failure(config.clone(), |it| it.run(task.clone())), None);
    let in_group = failure(config, |it| it.run_group(group_executor(), vec![task]));
    assert_names(
        in_group,
        "'container.mesos.image' of --default_container_info",
    );
}

#[test]
fn a_network_without_a_name_is_the_agents() {
    let mapping = json!([{"host_port": 31000, "container_port": 31000}]);
    let network = json!({"ip_addresses": [{"protocol": "IPv4"}], "port_mappings": mapping});
    let task = task_in(json!({"network_infos": [network], "mesos": {}, "hostname": ""}));
    assert_eq!(warned(config(), |it| it.run(task)), [""; 0]);
}

#[test]
fn a_reference_to_a_secret_is_refused_except_in_checks_and_in_docker() {
    let secret = json!({"type": "REFERENCE", "reference": {"name": "/db"}});
    let variables = json!([{"name": "KEY", "type": "SECRET", "secret": secret}]);
    let command = json!({"value": "true", "environment": {"variables": variables}});
    let mut tasks = [(); 3].map(|()| command_task("t", "true"));
    tasks[0].command = Some(from_value(&command).unwrap());
    tasks[1].health_check = Some(from_value(&json!({"command": command})).unwrap());
    tasks[2].check = Some(from_value(&json!({"command": {"command": command}})).unwrap());
    let mut custom = executor_task("t", "e");
    custom.executor.as_mut().unwrap().command = tasks[0].command.clone();
    let [mut task, with_health_check, with_check] = tasks;
    for task in [task.clone(), custom] {
        assert_names(failure(config(), |it| it.run(task)), "variable 'KEY'");
    }
    task.container = Some(from_value(&json!({"type": "DOCKER"})).unwrap());
    for (task, field) in [
        (task, "command.environment"),
        (with_health_check, "health_check.command.environment"),
        (with_check, "check.command.environment"),
    ] {
        assert_eq!(warned(config(), |it| it.run(task)), [field]);
    }
}

#[test]
fn an_executor_for_groups_has_the_user_of_its_tasks() {
    let task_of = |id, user: Option<&str>| {
        let mut task = command_task(id, "true");
        task.command.as_mut().unwrap().user = user.map(str::to_owned);
        task
    };
    let mut world = World::registered();
    let mixed = vec![task_of("a", Some("alice")), task_of("b", None)];
    world.run_group(group_executor(), mixed);
    assert_eq!(world.executor("e").user_or("nobody"), "nobody");

    let mut world = World::registered();
    let tasks = ["a", "b"].map(|id| task_of(id, Some("alice")));
    world.run_group(group_executor(), tasks.into());
    assert_eq!(world.launches()[0].user.as_deref(), Some("alice"));
    // Access to the container is authorized for this user.
    assert_eq!(world.executor("e").user_or("nobody"), "alice");
    world.take();
    world.run_group(group_executor(), vec![task_of("c", None)]);
    assert_names(
        world.only_update().status.message,
        "'command.user' of task 'c'",
    );
}
