//! Reads the container of a command from the flags.

use daemon::flags::{FlagError, Flags};
use messages::json::{self, JsonError};
use messages::v1::ContainerInfo;
use serde_json::{Map, Value, json};
use thiserror::Error;

/// Flags that only one containerizer knows.
const FLAGS: &[(&str, &str)] = &[
    ("rlimits", "mesos"),
    ("effective_capabilities", "mesos"),
    ("bounding_capabilities", "mesos"),
];

/// The reason why the flags don't describe a container.
#[derive(Debug, Error)]
pub(crate) enum ContainerError {
    #[error(transparent)]
    Flag(#[from] FlagError),
    #[error("Unsupported containerizer: {0}")]
    Containerizer(String),
    #[error("'--{flag}' needs '--containerizer={containerizer}'")]
    WrongContainerizer {
        flag: &'static str,
        containerizer: &'static str,
    },
    #[error("'Docker' containerizer requires docker image name: give '--docker_image'")]
    NoImage,
    #[error("'Docker' containerizer can only support a single network")]
    SeveralNetworks,
    #[error("Failed to parse the flags of the container: {0}")]
    Json(#[from] JsonError),
}

/// Reads the description of the container. Returns `None` if the command needs nothing special.
pub(crate) fn read(flags: &Flags) -> Result<Option<ContainerInfo>, ContainerError> {
    let containerizer: String = flags.get("containerizer")?;
    if !["mesos", "docker"].contains(&containerizer.as_str()) {
        return Err(ContainerError::Containerizer(containerizer));
    }
    let mut needs = FLAGS.iter().filter(|(_, needed)| *needed != containerizer);
    if let Some((flag, containerizer)) = needs.find(|(flag, _)| flags.is_given(flag)) {
        return Err(ContainerError::WrongContainerizer {
            flag,
            containerizer,
        });
    }
    let mut info = Map::new();
    for (flag, field) in [("volumes", "volumes"), ("rlimits", "rlimit_info")] {
        if let Some(value) = flags.get::<Option<Value>>(flag)? {
            info.insert(field.to_owned(), value);
        }
    }
    let mut linux = Map::new();
    for flag in ["effective_capabilities", "bounding_capabilities"] {
        if let Some(value) = flags.get::<Option<Value>>(flag)? {
            linux.insert(flag.to_owned(), value);
        }
    }
    if !linux.is_empty() {
        info.insert("linux_info".to_owned(), linux.into());
    }
    let image: Option<String> = flags.get("docker_image")?;
    let networks: Option<String> = flags.get("networks")?;
    if let Some(networks) = &networks {
        let named = networks.split(',').map(|name| json!({ "name": name }));
        info.insert("network_infos".to_owned(), named.collect());
    }
    if containerizer == "docker" {
        let image = image.ok_or(ContainerError::NoImage)?;
        let mut docker = json!({ "image": image });
        if let Some(network) = networks {
            if network.contains(',') {
                return Err(ContainerError::SeveralNetworks);
            }
            docker = json!({"image": image, "network": "USER"});
        }
        info.insert("docker".to_owned(), docker);
    } else if let Some(name) = image {
        let image = json!({"type": "DOCKER", "docker": {"name": name}});
        info.insert("mesos".to_owned(), json!({ "image": image }));
    }
    if info.is_empty() {
        return Ok(None);
    }
    info.insert("type".to_owned(), containerizer.to_uppercase().into());
    Ok(Some(json::from_value_strictly(&info.into())?))
}

#[cfg(test)]
mod tests {
    use messages::v1::container_info::{Type, docker_info::Network};

    use crate::execute::work::tests::read;

    const COMMAND: [&str; 2] = ["--name=n", "--command=true"];

    fn refusal(more: &[&str]) -> String {
        read(&[&COMMAND, more].concat()).unwrap_err().to_string()
    }

    #[test]
    fn a_command_runs_in_docker() {
        let flags = [
            "--containerizer=docker",
            "--docker_image=busybox",
            "--networks=mine",
            r#"--volumes=[{"container_path": "/data", "host_path": "/srv", "mode": "RO"}]"#,
        ];
        let work = read(&[&COMMAND, &flags[..]].concat()).unwrap();
        let container = work.tasks[0].container.as_ref().unwrap();
        let docker = container.docker.as_ref().unwrap();
        assert_eq!(container.r#type(), Type::Docker);
        assert_eq!(
            (docker.image.as_str(), docker.network()),
            ("busybox", Network::User)
        );
        assert_eq!(container.network_infos[0].name(), "mine");
        assert_eq!(container.volumes[0].container_path, "/data");
    }

    #[test]
    fn an_image_runs_its_own_command_without_docker() {
        let flags = [
            "--name=n",
            "--no-shell",
            "--docker_image=nginx",
            "--networks=a,b",
        ];
        let task = &read(&flags).unwrap().tasks[0];
        assert_eq!(task.command.as_ref().unwrap().value, None);
        let container = task.container.as_ref().unwrap();
        assert_eq!(container.r#type(), Type::Mesos);
        let image = container.mesos.as_ref().unwrap().image.as_ref().unwrap();
        assert_eq!(image.docker.as_ref().unwrap().name, "nginx");
        assert_eq!(container.network_infos[1].name(), "b");
    }

    #[test]
    fn limits_and_capabilities_need_no_image() {
        let flags = [
            r#"--rlimits={"rlimits": [{"type": "RLMT_NOFILE", "soft": 9, "hard": 9}]}"#,
            r#"--effective_capabilities={"capabilities": ["NET_RAW"]}"#,
        ];
        let work = read(&[&COMMAND, &flags[..]].concat()).unwrap();
        let container = work.tasks[0].container.as_ref().unwrap();
        assert_eq!(container.r#type(), Type::Mesos);
        assert_eq!(container.rlimit_info.as_ref().unwrap().rlimits.len(), 1);
        let linux = container.linux_info.as_ref().unwrap();
        assert!(linux.effective_capabilities.is_some());
        assert!(read(&COMMAND).unwrap().tasks[0].container.is_none());
    }

    #[test]
    fn flags_that_do_not_fit_are_reported() {
        assert!(refusal(&["--containerizer=docker"]).contains("--docker_image"));
        assert_eq!(
            refusal(&["--containerizer=docker", "--rlimits={}"]),
            "'--rlimits' needs '--containerizer=mesos'"
        );
        assert!(refusal(&["--containerizer=lxc"]).contains("lxc"));
        assert!(refusal(&["--volumes=[1]"]).contains("container"));
    }
}
