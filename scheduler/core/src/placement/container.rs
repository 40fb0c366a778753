//! The `ContainerInfo` of a task: image, network and mounts.

use messages::v1::container_info::{DockerInfo, MesosInfo, Type, docker_info};
use messages::v1::volume::{Mode, Source, source};
use messages::v1::{self, ContainerInfo, NetworkInfo, image, network_info};

use super::task_info::{TaskParts, inner_port};
use crate::spec::{Container, Engine, Network, Task, Volume, VolumeSource};

/// The CNI network that Marathon uses as the bridge of the Mesos containerizer.
const MESOS_BRIDGE: &str = "mesos-bridge";

/// Returns the container of a task, or `None` if the agent's default will do.
pub(super) fn container_info(parts: &TaskParts<'_>) -> Option<ContainerInfo> {
    let task = &parts.revision.spec.task;
    let volumes: Vec<_> = task
        .volumes
        .iter()
        .filter_map(|it| volume(it, parts))
        .collect();
    if task.container.is_none() && volumes.is_empty() {
        return None;
    }
    let mappings = port_mappings(task, &parts.instance.ports);
    let in_mesos = mesos(parts, task, mappings.clone());
    let info = match task.container.as_ref().map(|it| (it, it.engine)) {
        Some((container, Engine::Docker)) => docker(container, &task.network, mappings),
        // An agent without the Docker containerizer runs such a task by its other fields.
        Some((container, Engine::Any)) => ContainerInfo {
            mesos: in_mesos.mesos,
            network_infos: in_mesos.network_infos,
            ..docker(container, &task.network, mappings)
        },
        Some((_, Engine::Mesos)) | None => in_mesos,
    };
    Some(ContainerInfo { volumes, ..info })
}

fn docker(
    container: &Container,
    network: &Network,
    mappings: Vec<network_info::PortMapping>,
) -> ContainerInfo {
    let (mode, name) = match network {
        Network::Host => (docker_info::Network::Host, None),
        Network::Bridge => (docker_info::Network::Bridge, None),
        Network::Named(name) => (docker_info::Network::User, Some(name.as_str())),
    };
    let mapping = |it: network_info::PortMapping| docker_info::PortMapping {
        host_port: it.host_port,
        container_port: it.container_port,
        protocol: it.protocol,
    };
    ContainerInfo {
        r#type: Type::Docker.into(),
        docker: Some(DockerInfo {
            image: container.image.clone().unwrap_or_default(),
            network: Some(mode.into()),
            port_mappings: mappings.into_iter().map(mapping).collect(),
            privileged: Some(container.privileged),
            parameters: container
                .parameters
                .iter()
                .map(|(key, value)| parameter(key, value))
                .collect(),
            force_pull_image: Some(container.force_pull),
            ..DockerInfo::default()
        }),
        network_infos: network_infos(name, Vec::new()),
        ..ContainerInfo::default()
    }
}

/// Returns a container of the Mesos containerizer, without volumes.
pub(super) fn mesos(
    parts: &TaskParts<'_>,
    task: &Task,
    mappings: Vec<network_info::PortMapping>,
) -> ContainerInfo {
    let image = task.container.as_ref().and_then(|container| {
        let name = container.image.clone()?;
        Some(v1::Image {
            r#type: image::Type::Docker.into(),
            docker: Some(image::Docker {
                name,
                config: container.pull_config.as_ref().map(|it| parts.secret(it)),
                ..image::Docker::default()
            }),
            cached: Some(!container.force_pull),
            appc: None,
        })
    });
    let name = match &task.network {
        Network::Host => None,
        Network::Bridge => Some(MESOS_BRIDGE),
        Network::Named(name) => Some(name.as_str()),
    };
    ContainerInfo {
        r#type: Type::Mesos.into(),
        mesos: image.map(|image| MesosInfo { image: Some(image) }),
        network_infos: network_infos(name, mappings),
        ..ContainerInfo::default()
    }
}

fn network_infos(
    name: Option<&str>,
    port_mappings: Vec<network_info::PortMapping>,
) -> Vec<NetworkInfo> {
    let info = |name: &str| NetworkInfo {
        name: Some(name.to_owned()),
        port_mappings,
        ..NetworkInfo::default()
    };
    name.map(info).into_iter().collect()
}

pub(super) fn port_mappings(
    task: &Task,
    numbers: &[Option<u16>],
) -> Vec<network_info::PortMapping> {
    let mut mappings = Vec::new();
    for (port, number) in task.ports.iter().zip(numbers) {
        if let (Some(host), Some(inner)) = (*number, inner_port(task, port, *number))
            && task.network != Network::Host
        {
            mappings.extend(port.protocols().map(|protocol| network_info::PortMapping {
                host_port: host.into(),
                container_port: inner.into(),
                protocol: Some(protocol.to_owned()),
            }));
        }
    }
    mappings
}

/// Returns the place and mode of a volume, without its source.
pub(super) fn mount(volume: &Volume) -> v1::Volume {
    let mode = if volume.read_only { Mode::Ro } else { Mode::Rw };
    v1::Volume {
        mode: mode.into(),
        container_path: volume.path.clone(),
        ..v1::Volume::default()
    }
}

/// Returns a volume of the container. A persistent one is a resource instead.
pub(super) fn volume(volume: &Volume, parts: &TaskParts<'_>) -> Option<v1::Volume> {
    let source = match &volume.source {
        VolumeSource::Persistent { .. } => return None,
        VolumeSource::Host(path) => {
            return Some(v1::Volume {
                host_path: Some(path.clone()),
                ..mount(volume)
            });
        }
        VolumeSource::Secret(name) => Source {
            r#type: Some(source::Type::Secret.into()),
            secret: Some(parts.secret(name)),
            ..Source::default()
        },
        VolumeSource::External {
            name,
            driver,
            options,
        } => {
            let parameter: Vec<_> = options
                .iter()
                .map(|(key, value)| parameter(key, value))
                .collect();
            Source {
                r#type: Some(source::Type::DockerVolume.into()),
                docker_volume: Some(source::DockerVolume {
                    driver: Some(driver.clone()),
                    name: name.clone(),
                    driver_options: (!parameter.is_empty()).then_some(v1::Parameters { parameter }),
                }),
                ..Source::default()
            }
        }
    };
    Some(v1::Volume {
        source: Some(source),
        ..mount(volume)
    })
}

fn parameter(key: &str, value: &str) -> v1::Parameter {
    v1::Parameter {
        key: key.to_owned(),
        value: value.to_owned(),
    }
}
