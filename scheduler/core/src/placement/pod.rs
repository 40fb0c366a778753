//! The group of tasks of a pod's instance, with the names and variables that Marathon gives them.

use messages::v1::offer::operation::LaunchGroup;
use messages::v1::volume::{Source, source};
use messages::v1::{self, ContainerInfo, ExecutorInfo, TaskInfo, executor_info};
use model::{FrameworkId, TaskId};

use super::container::{mesos, mount, volume};
use super::task_info::{TaskParts, Variables, inner_port, label_variables, labels, variable_name};
use crate::spec::{Mount, PodContainer, Task, Volume, VolumeSource};

/// Returns the launch of a pod's instance. The executor has the ports, the persistent volumes and the
/// network, and each container is nested in it.
pub(crate) fn task_group(
    parts: &TaskParts<'_>,
    framework_id: Option<&FrameworkId>,
    of_executor: Vec<v1::Resource>,
    of_containers: Vec<Vec<v1::Resource>>,
) -> LaunchGroup {
    let (pod, instance) = (parts.task(), parts.instance);
    let executor = ExecutorInfo {
        r#type: Some(executor_info::Type::Default.into()),
        executor_id: v1::ExecutorId {
            value: format!("{}.{}", instance.id, instance.launches),
        },
        framework_id: framework_id.map(FrameworkId::to_proto),
        resources: of_executor,
        container: Some(mesos(parts, pod)),
        labels: labels(&pod.labels),
        ..ExecutorInfo::default()
    };
    let containers = pod.containers().iter().zip(&instance.containers);
    let tasks = containers
        .zip(of_containers)
        .map(|((container, task), resources)| TaskInfo {
            resources,
            ..container_task(parts, container, &task.task_id)
        });
    LaunchGroup {
        executor,
        task_group: v1::TaskGroupInfo {
            tasks: tasks.collect(),
        },
    }
}

fn container_task(parts: &TaskParts<'_>, container: &PodContainer, id: &TaskId) -> TaskInfo {
    let (pod, task) = (parts.task(), with_defaults(parts.task(), container));
    let service = parts.revision.spec.service();
    let check = container
        .health_check
        .and_then(|index| service?.health_checks.get(index));
    let ports = container.ports.iter();
    let ports = ports.filter_map(|index| parts.ports().nth(*index));
    let mounts = container.mounts.iter();
    let mut own = mesos(parts, &task);
    let info = ContainerInfo {
        volumes: mounts.filter_map(|it| mounted(parts, it)).collect(),
        linux_info: Some(v1::LinuxInfo {
            share_cgroups: pod.pod.as_ref().map(|it| it.shares_cgroups),
            ..own.linux_info.take().unwrap_or_default()
        }),
        ..own
    };
    TaskInfo {
        name: container.name.clone(),
        container: Some(info),
        health_check: check.and_then(|it| parts.health_check(it)),
        discovery: Some(parts.discovery(ports)),
        ..parts.basic_info(&task, id, variables(parts, &container.name, &task))
    }
}

/// Returns a container's task with the variables, labels and user that it gets from its pod.
fn with_defaults(pod: &Task, container: &PodContainer) -> Task {
    let own = container.task.clone();
    Task {
        env: pod.env.clone().into_iter().chain(own.env).collect(),
        labels: pod.labels.clone().into_iter().chain(own.labels).collect(),
        user: own.user.or_else(|| pod.user.clone()),
        ..own
    }
}

fn variables(parts: &TaskParts<'_>, container: &str, task: &Task) -> Variables {
    let (mut variables, resources) = (Variables::new(), task.resources);
    let mut set = |name: &str, value: String| drop(variables.insert(name.to_owned(), value));
    set("MARATHON_APP_ID", format!("/{}", parts.name));
    set("MARATHON_APP_VERSION", parts.revision.version.to_string());
    set("MARATHON_CONTAINER_ID", container.to_owned());
    for (name, amount) in [
        ("CPUS", format!("{:?}", resources.cpus)),
        ("MEM", format!("{:?}", resources.mem)),
        ("DISK", format!("{:?}", resources.disk)),
        ("GPUS", resources.gpus.to_string()),
    ] {
        set(&format!("MARATHON_CONTAINER_RESOURCE_{name}"), amount);
    }
    label_variables(&task.labels, &mut set);
    for (port, on_host) in parts.ports() {
        let name = variable_name(port.name.as_deref().unwrap_or_default());
        for (prefix, number) in [
            ("ENDPOINT", inner_port(parts.task(), port, on_host)),
            ("EP_HOST", on_host),
            ("EP_CONTAINER", Some(port.container).filter(|it| *it > 0)),
        ] {
            if let Some(number) = number {
                set(&format!("{prefix}_{name}"), number.to_string());
            }
        }
    }
    variables
}

/// Returns a volume of the pod at its place in a container.
fn mounted(parts: &TaskParts<'_>, at: &Mount) -> Option<v1::Volume> {
    let mut volumes = parts.task().volumes.iter();
    let placed = Volume {
        path: at.path.clone(),
        read_only: at.read_only,
        source: volumes.find(|it| it.path == at.volume)?.source.clone(),
    };
    let folder = match &placed.source {
        VolumeSource::Persistent { .. } => &at.volume,
        VolumeSource::Host(path) if !path.starts_with('/') => path,
        _ => return volume(&placed, parts),
    };
    let source = Source {
        r#type: Some(source::Type::SandboxPath.into()),
        sandbox_path: Some(source::SandboxPath {
            r#type: Some(source::sandbox_path::Type::Parent.into()),
            path: folder.clone(),
        }),
        ..Source::default()
    };
    Some(v1::Volume {
        source: Some(source),
        ..mount(&placed)
    })
}
