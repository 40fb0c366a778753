//! The ways in which a task reaches the machine of its agent.

use model::host_access::{is_in_sandbox, is_remote};

use crate::proxy::SYSTEM_PORTS;
use crate::spec::{Engine, File, IpcMode, TIME_ZONE_FILES, Task, Ulimit, Volume, VolumeSource};

/// Something on the host that rules can allow.
pub(super) enum HostAccess<'a> {
    /// A Unix user.
    User(&'a str),
    /// An absolute path, without empty parts, `.` or `..`.
    Path(String),
    /// A published port below 1024.
    Port(u16),
    /// A setting that may reach anything, with its description.
    Privileged(&'static str),
}

impl HostAccess<'_> {
    /// Returns the path of the task's setting that asks for it, or an empty one if that is not known.
    pub(super) fn setting(&self, task: &Task) -> String {
        let found = match self {
            Self::Port(number) => (task.ports.iter())
                .position(|it| it.publish == Some(*number))
                .map(|index| format!("ports/{index}")),
            Self::Path(path) => (task.volumes.iter())
                .position(
                    |it| matches!(source(task, it), Some(HostAccess::Path(own)) if own == *path),
                )
                .map(|index| format!("volumes/{index}")),
            Self::User(_) | Self::Privileged(_) => None,
        };
        found.unwrap_or_default()
    }
}

/// The users of a task.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Identity<'a> {
    /// The user that masters and agents know it by. `None` for that of the framework.
    pub(crate) user: Option<&'a str>,
    /// The user inside its image, if that is another one. An empty name stands for the image's `USER`.
    pub(crate) image_user: Option<&'a str>,
}

impl<'a> Identity<'a> {
    /// Returns the users of a task in a group that may have a user of its own. There, `user` only selects among the
    /// users of a confined image, which reach nothing of the host.
    pub(crate) fn of(task: &'a Task, group_user: Option<&'a str>) -> Self {
        let named = task.user.as_deref();
        let is_mounted = |it: &Volume| source(task, it).is_some() && !is_own(&it.source);
        let reaches_host = exceptions(task).next().is_some()
            || shares_ipc(task)
            || task.volumes.iter().any(is_mounted);
        let is_confined =
            task.image().is_some() && task.pod.is_none() && task.engine() != Engine::Docker;
        match group_user.filter(|_| is_confined && (named.is_none() || !reaches_host)) {
            Some(user) => Self {
                user: Some(user),
                image_user: Some(named.unwrap_or_default()),
            },
            None => Self {
                user: named.or(group_user),
                image_user: None,
            },
        }
    }
}

/// Returns whether a volume is a path in the sandbox.
fn is_own(source: &VolumeSource) -> bool {
    matches!(source, VolumeSource::Host(path) if is_in_sandbox(path))
}

fn shares_ipc(task: &Task) -> bool {
    (task.linux.iter()).any(|it| it.ipc == Some(IpcMode::ShareParent))
}

/// Returns all that a task, or the containers of a pod, can reach.
pub(super) fn host_access<'a>(
    task: &'a Task,
    identity: Identity<'a>,
    default_user: &'a str,
) -> Vec<HostAccess<'a>> {
    let user = identity.user.unwrap_or(default_user);
    let mut all = Vec::from_iter(exceptions(task).chain(fetched_paths(task)));
    // The parent of a pod's container is only its pod.
    if shares_ipc(task) {
        all.push(HostAccess::Privileged("the host's shared memory"));
    }
    let ulimits = &task.image_settings.ulimits;
    if Ulimit::PRIVILEGED
        .iter()
        .any(|it| ulimits.contains_key(*it))
    {
        all.push(HostAccess::Privileged(
            "the ulimits msgqueue, nice, rtprio and sigpending",
        ));
    }
    // Docker follows the links that another task of the same user can put into the sandbox.
    let may_use_docker = identity.image_user.is_none() && task.engine() != Engine::Mesos;
    if may_use_docker && task.files.iter().any(File::is_mounted) {
        all.push(HostAccess::Privileged(
            "a file at an absolute path without `containerizer: mesos`",
        ));
    }
    // The proxy may have the privilege for these, and listens on each agent.
    let numbers = (task.ports.iter()).flat_map(|it| it.publish.into_iter().chain([it.service]));
    all.extend(
        numbers
            .filter(|it| SYSTEM_PORTS.contains(it))
            .map(HostAccess::Port),
    );
    if task.pod.is_none() {
        all.push(as_user(user));
        let places = task.volumes.iter().map(|it| &it.path);
        all.extend(places.filter_map(|it| mount_point(task, it)));
    }
    for container in task.containers() {
        let own = &container.task;
        all.push(as_user(own.user.as_deref().unwrap_or(user)));
        all.extend(exceptions(own).chain(fetched_paths(own)));
        all.extend((container.mounts.iter()).filter_map(|it| mount_point(own, &it.path)));
    }
    // A task with a user inside its image never runs in Docker.
    let volumes = task
        .volumes
        .iter()
        .filter(|it| identity.image_user.is_none() || !is_own(&it.source));
    all.extend(volumes.filter_map(|it| source(task, it)));
    all
}

/// Counts the number 0 as root, as Docker's rules for images do.
fn as_user(user: &str) -> HostAccess<'_> {
    let name = user.split(':').next().unwrap_or_default();
    match name == "root" || name.parse::<u32>() == Ok(0) {
        true => HostAccess::User("root"),
        false => HostAccess::User(user),
    }
}

/// Iterates over the settings that lift a container's isolation.
fn exceptions<'a>(task: &Task) -> impl Iterator<Item = HostAccess<'a>> + use<'a> {
    let (container, linux) = (task.container.as_ref(), task.linux.as_ref());
    let joins_container = (task.named_networks()).any(|(name, _)| name.starts_with("container:"));
    let all = [
        (container.is_some_and(|it| it.privileged), "'privileged'"),
        (
            container.is_some_and(|it| !it.parameters.is_empty()),
            "Docker's parameters",
        ),
        (
            linux.is_some_and(|it| it.unconfined || it.seccomp_profile.is_some()),
            "its seccomp profile",
        ),
        (joins_container, "the network of another container"),
    ];
    all.into_iter()
        .filter_map(|(is_set, cause)| is_set.then_some(HostAccess::Privileged(cause)))
}

/// Iterates over the files that the fetcher reads from the host.
fn fetched_paths(task: &Task) -> impl Iterator<Item = HostAccess<'_>> {
    task.fetch.iter().filter_map(|fetch| {
        let path = match fetch.uri.split_once("://") {
            _ if is_remote(&fetch.uri) => return None,
            Some(("file", rest)) => rest.strip_prefix("localhost").unwrap_or(rest),
            // Hadoop has further schemes for local files.
            Some(_) => return Some(HostAccess::Privileged("the scheme of a download")),
            None => fetch.uri.as_str(),
        };
        Some(host_path(path))
    })
}

fn source<'a>(task: &Task, volume: &Volume) -> Option<HostAccess<'a>> {
    // Many images mount these. The Mesos containerizer checks that all users of the host may read them anyway.
    let is_public = |path: &str| {
        volume.read_only
            && TIME_ZONE_FILES.contains(&path)
            && task.engine() == Engine::Mesos
            && task
                .image_like_docker()
                .is_some_and(|it| it.docker_defaults)
    };
    match &volume.source {
        VolumeSource::Host(path) if is_public(path) => None,
        VolumeSource::Persistent { .. } | VolumeSource::Group { .. } => None,
        VolumeSource::Secret(_) => None,
        // All teams share their names, and the options of a driver can name any path.
        VolumeSource::External { .. } => Some(HostAccess::Privileged("an external volume")),
        VolumeSource::Host(path) => {
            // Docker follows links in the sandbox, which a fetched archive may have put there.
            let is_safe =
                task.engine() == Engine::Mesos || task.volume_folders().any(|it| it == path);
            (!is_safe || !is_in_sandbox(path)).then(|| host_path(path))
        }
    }
}

/// Returns the path of the host that a volume covers. Without an image, a volume over `/etc` would
/// deceive the host's setuid programs.
fn mount_point<'a>(task: &Task, path: &str) -> Option<HostAccess<'a>> {
    let is_inside = match path.starts_with('/') {
        true => task.image().is_some(),
        false => is_in_sandbox(path),
    };
    (!is_inside).then(|| host_path(path))
}

/// Returns a path as rules compare it. One that the agent or Docker may read differently can be any.
fn host_path<'a>(path: &str) -> HostAccess<'a> {
    let parts = Vec::from_iter(path.split('/').filter(|it| !matches!(*it, "" | ".")));
    match path.starts_with('/') && !parts.contains(&"..") && !path.contains([':', '%']) {
        true => HostAccess::Path(format!("/{}", parts.join("/"))),
        false => HostAccess::Privileged("a path that is relative, or has '..', ':' or '%'"),
    }
}
