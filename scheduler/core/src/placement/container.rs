//! The `ContainerInfo` of a task: image, network and mounts.

use std::collections::BTreeMap;

use messages::v1::container_info::{DockerInfo, MesosInfo, Type, docker_info};
use messages::v1::volume::{Mode, Source, source};
use messages::v1::{self, ContainerInfo, NetworkInfo, image, linux_info, network_info};

use super::task_info::{TaskParts, inner_port, labels};
use crate::spec::{Container, Engine, IpcMode, Linux, Network, Task, Volume, VolumeSource};
use crate::state::registry_login;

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
    if task.container.is_none() && volumes.is_empty() && !task.tty && task.linux.is_none() {
        return None;
    }
    let mappings = port_mappings(task, &parts.instance.ports, None);
    let (in_mesos, tty_info) = (mesos(parts, task), terminal(task));
    let info = match task.container.as_ref().map(|it| (it, it.engine)) {
        Some((container, Engine::Docker)) => docker(container, &task.network, mappings),
        // Only the Mesos containerizer tells the task's user from that in its image.
        Some((_, Engine::Any)) if parts.identity().image_user.is_some() => in_mesos,
        // An agent without the Docker containerizer runs such a task by its other fields.
        Some((container, Engine::Any)) => ContainerInfo {
            mesos: in_mesos.mesos,
            network_infos: in_mesos.network_infos,
            ..docker(container, &task.network, mappings)
        },
        Some((_, Engine::Mesos)) | None => in_mesos,
    };
    Some(ContainerInfo {
        volumes,
        tty_info,
        ..info
    })
}

fn terminal(task: &Task) -> Option<v1::TtyInfo> {
    task.tty.then(v1::TtyInfo::default)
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
    let resolved = container.resolved.as_ref().map(|it| &it.image);
    let resolved = resolved.filter(|it| it.has_manifest_digest());
    let mapping = |it: network_info::PortMapping| docker_info::PortMapping {
        host_port: it.host_port,
        container_port: it.container_port,
        protocol: it.protocol,
    };
    ContainerInfo {
        r#type: Type::Docker.into(),
        docker: Some(DockerInfo {
            image: resolved
                .map(|it| it.name.clone())
                .or(container.image.clone())
                .unwrap_or_default(),
            network: Some(mode.into()),
            port_mappings: mappings.into_iter().map(mapping).collect(),
            privileged: Some(container.privileged),
            parameters: container
                .parameters
                .iter()
                .map(|(key, value)| parameter(key, value))
                .collect(),
            force_pull_image: Some(container.force_pull && resolved.is_none()),
            ..DockerInfo::default()
        }),
        network_infos: Vec::from_iter(name.map(|name| NetworkInfo {
            name: Some(name.to_owned()),
            ..NetworkInfo::default()
        })),
        ..ContainerInfo::default()
    }
}

/// Returns a container of the Mesos containerizer, without volumes.
pub(super) fn mesos(parts: &TaskParts<'_>, task: &Task) -> ContainerInfo {
    let image = task.container.as_ref().and_then(|container| {
        let resolved = container.resolved.as_ref().map(|it| it.image.name.clone());
        let name = resolved.or(container.image.clone())?;
        Some(v1::Image {
            r#type: image::Type::Docker.into(),
            docker: Some(image::Docker {
                name,
                config: registry_login(parts.secrets, parts.name, task)
                    .map(|login| parts.secret(login)),
                ..image::Docker::default()
            }),
            cached: Some(!container.force_pull || container.resolved.is_some()),
            appc: None,
        })
    });
    let bridge = (task.network == Network::Bridge).then_some((MESOS_BRIDGE, &task.network_labels));
    let network = |(name, own): (&str, &BTreeMap<String, String>)| {
        let only = (!task.more_networks.is_empty()).then_some(name);
        NetworkInfo {
            name: Some(name.to_owned()),
            labels: labels(own),
            port_mappings: port_mappings(task, &parts.instance.ports, only),
            ..NetworkInfo::default()
        }
    };
    let networks = bridge.into_iter().chain(task.named_networks());
    let private = super::private_network::requests(parts);
    ContainerInfo {
        r#type: Type::Mesos.into(),
        mesos: image.map(|image| MesosInfo { image: Some(image) }),
        network_infos: networks.map(network).chain(private).collect(),
        linux_info: task.linux.as_ref().map(linux),
        tty_info: terminal(task),
        ..ContainerInfo::default()
    }
}

fn linux(linux: &Linux) -> v1::LinuxInfo {
    let has_seccomp = linux.unconfined || linux.seccomp_profile.is_some();
    let mode = linux.ipc.map(|mode| match mode {
        IpcMode::Private => linux_info::IpcMode::Private,
        IpcMode::ShareParent => linux_info::IpcMode::ShareParent,
    });
    v1::LinuxInfo {
        seccomp: has_seccomp.then(|| v1::SeccompInfo {
            profile_name: linux.seccomp_profile.clone(),
            unconfined: Some(linux.unconfined),
        }),
        ipc_mode: mode.map(Into::into),
        shm_size: linux.shm_megabytes,
        ..v1::LinuxInfo::default()
    }
}

/// Returns the mappings of all ports, or of those in one of several networks.
fn port_mappings(
    task: &Task,
    numbers: &[Option<u16>],
    network: Option<&str>,
) -> Vec<network_info::PortMapping> {
    let mut mappings = Vec::new();
    for (port, number) in task.ports.iter().zip(numbers) {
        let host = number.or(port.publish.filter(|_| port.is_direct));
        if let (Some(host), Some(inner)) = (host, inner_port(task, port, *number))
            && task.network != Network::Host
            && network.is_none_or(|name| port.networks.iter().any(|it| it == name))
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
        VolumeSource::Persistent { .. } | VolumeSource::Group { .. } => return None,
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
