//! The settings by which a container reaches more of its machine than its user could.

use messages::v1::linux_info::IpcMode;
use messages::v1::volume::source::Type;
use messages::v1::{ContainerInfo, LinuxInfo, Volume};

/// The schemes of downloads from other machines.
const REMOTE_SCHEMES: [&str; 10] = [
    "ftp", "ftps", "hdfs", "hftp", "http", "https", "s3", "s3a", "s3n", "webhdfs",
];

/// Returns the first such setting of a top-level container, in words.
pub fn of(container: &ContainerInfo) -> Option<&'static str> {
    let linux = container.linux_info.as_ref();
    let shares = |it: &LinuxInfo| it.share_pid_namespace() || it.ipc_mode() == IpcMode::ShareParent;
    let namespace = linux.is_some_and(shares);
    of_nested(container).or(namespace.then_some("a namespace of the host"))
}

/// Does the same for a nested container, which can only share the namespaces of its parent.
pub fn of_nested(container: &ContainerInfo) -> Option<&'static str> {
    let (linux, docker) = (container.linux_info.as_ref(), container.docker.as_ref());
    let has_capabilities = |it: &LinuxInfo| {
        let sets = [
            &it.capability_info,
            &it.effective_capabilities,
            &it.bounding_capabilities,
        ];
        sets.into_iter().any(Option::is_some)
    };
    let seccomp = linux.and_then(|it| it.seccomp.as_ref());
    let settings = [
        (
            container.volumes.iter().any(is_from_outside),
            "a volume of the host",
        ),
        (linux.is_some_and(has_capabilities), "capabilities"),
        (
            seccomp.is_some_and(|it| it.unconfined() || it.profile_name.is_some()),
            "a choice of its seccomp profile",
        ),
        (
            docker.is_some_and(|it| it.privileged() || !it.parameters.is_empty()),
            "Docker's 'privileged' or parameters",
        ),
    ];
    settings
        .into_iter()
        .find_map(|(is_set, words)| is_set.then_some(words))
}

/// Returns whether a volume comes from the host or from a plugin.
pub fn is_from_outside(volume: &Volume) -> bool {
    let mut sources = volume.source.iter().map(|it| it.r#type());
    volume.host_path().starts_with('/')
        || sources.any(|it| matches!(it, Type::HostPath | Type::DockerVolume))
}

/// Returns whether the fetcher takes a URI from another machine, and not from the host's files.
pub fn is_remote(uri: &str) -> bool {
    uri.split_once("://")
        .is_some_and(|(scheme, _)| REMOTE_SCHEMES.contains(&scheme.to_lowercase().as_str()))
}

/// Returns whether a path is relative, and doesn't lead upwards.
pub fn is_in_sandbox(path: &str) -> bool {
    !path.starts_with('/') && path.split('/').all(|it| it != "..")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_settings_that_lead_out_of_the_container_count() {
        for (fields, top, nested) in [
            (
                r#""volumes": [{"mode": "RW", "container_path": "/a", "host_path": "a"}]"#,
                false,
                false,
            ),
            (
                r#""volumes": [{"mode": "RO", "container_path": "a", "host_path": "/a"}]"#,
                true,
                true,
            ),
            (
                r#""linux_info": {"share_pid_namespace": true}"#,
                true,
                false,
            ),
            (r#""linux_info": {"ipc_mode": "PRIVATE"}"#, false, false),
            (
                r#""linux_info": {"seccomp": {"unconfined": true}}"#,
                true,
                true,
            ),
            (r#""linux_info": {"bounding_capabilities": {}}"#, true, true),
            (
                r#""docker": {"image": "a", "privileged": true}"#,
                true,
                true,
            ),
        ] {
            let json = format!(r#"{{"type": "MESOS", {fields}}}"#);
            let container = messages::json::from_json(json.as_bytes()).unwrap();
            let found = [of, of_nested].map(|it| it(&container).is_some());
            assert_eq!(found, [top, nested], "{fields}");
        }
    }
}
