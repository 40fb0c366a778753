//! Containers that run a Docker image, and have no further settings.

use messages::v1::container_info::{DockerInfo, MesosInfo, Type};
use messages::v1::{ContainerInfo, Image, image};

/// Returns a container of the Mesos containerizer.
pub fn mesos_container(name: &str) -> ContainerInfo {
    let image = Image {
        r#type: image::Type::Docker.into(),
        docker: Some(image::Docker {
            name: name.to_owned(),
            ..image::Docker::default()
        }),
        ..Image::default()
    };
    ContainerInfo {
        r#type: Type::Mesos.into(),
        mesos: Some(MesosInfo { image: Some(image) }),
        ..ContainerInfo::default()
    }
}

/// Returns a container that runs in Docker, or in the Mesos containerizer on an agent without Docker.
pub fn any_container(name: &str) -> ContainerInfo {
    ContainerInfo {
        r#type: Type::Docker.into(),
        docker: Some(DockerInfo {
            image: name.to_owned(),
            ..DockerInfo::default()
        }),
        ..mesos_container(name)
    }
}
