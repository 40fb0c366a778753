//! Makes a task's image start as with `docker run`, in either containerizer.
//!
//! Settings travel in the fields of Mesos' protocol. For those without one, Docker gets parameters, and the Mesos
//! containerizer a label.

use std::fmt::Write as _;

use extensions::image_settings::{self, KeptVersion, REQUIREMENT_URI};
use messages::v1::linux_info::IpcMode;
use messages::v1::r_limit_info::RLimit;
use messages::v1::{self, ContainerInfo, TaskInfo, command_info};

use super::files;
use super::task_info::TaskParts;
use crate::spec::{
    Command, Count, ImageSettings, Network, PrivateNetwork, Probe, Tmpfs, Ulimit, Volume,
    VolumeSource, stable_hash,
};

/// Maximum length of the part of a host name that comes from the workload's name.
const MAX_NAME_CHARS: usize = 40;

/// Completes a task that has its files, if it has an image with Docker's rules.
pub(super) fn apply(parts: &TaskParts<'_>, info: &mut TaskInfo) {
    let (task, settings) = (parts.task(), &parts.task().image_settings);
    let (Some(image), Some(container), Some(command)) = (
        task.image_like_docker(),
        &mut info.container,
        &mut info.command,
    ) else {
        return;
    };
    container.hostname.clone_from(&settings.hostname);
    if image.docker_defaults && task.network != Network::Host {
        remove_addresses(parts, command);
        container.hostname = container
            .hostname
            .take()
            .or_else(|| lasting_hostname(parts));
    }
    add_limits(settings, container);
    container
        .volumes
        .extend(files::mounts(&task.files, settings.read_only));
    if let Some(docker) = &mut container.docker {
        docker.parameters.extend(parameters(settings));
    }
    let mut checks = parts.revision.spec.health_checks().iter();
    let kept = files::kept(&task.files);
    if !kept.is_empty() || parts.revision.undo.is_some() {
        let version = KeptVersion {
            number: Some(parts.revision.config.0),
            undo: parts.revision.undo.clone(),
        };
        version.mark(&mut info.labels);
    }
    let is_separated = task.private_network.iter().any(PrivateNetwork::separates);
    let has_settings = !settings.is_empty() || !kept.is_empty() || is_separated;
    if has_settings || checks.any(|it| matches!(it.probe, Probe::Program(_))) {
        require_recent_agent(command);
    }
    // No image's author has written a shell command, and as process 1 its programs would ignore SIGTERM.
    let is_as_written = image.docker_defaults && !matches!(task.command, Command::Shell(_));
    let for_agent = image_settings::ImageSettings {
        is_process_1: settings.init.map_or(is_as_written, |init| !init),
        keeps_user: image.docker_defaults,
        read_only: settings.read_only,
        tmpfs: settings
            .tmpfs
            .iter()
            .map(|(path, it)| (path.into(), *it))
            .collect(),
        kept,
        working_dir: settings.working_dir.clone(),
        lasting: parts.files.clone(),
        dropped_capabilities: settings.cap_drop.clone(),
        max_processes: settings.pids_limit,
        stop_signal: settings.stop_signal.clone(),
        extra_hosts: settings.extra_hosts.clone(),
        is_separated,
    };
    if image.docker_defaults || has_settings || parts.files.is_some() {
        for_agent.mark(&mut info.labels);
    }
}

/// Makes a task fail on agents before 1.13, which would run it wrongly.
pub(super) fn require_recent_agent(command: &mut v1::CommandInfo) {
    if command.uris.iter().all(|it| it.value != REQUIREMENT_URI) {
        let requirement = command_info::Uri {
            value: REQUIREMENT_URI.to_owned(),
            ..command_info::Uri::default()
        };
        command.uris.insert(0, requirement);
    }
}

/// Takes Marathon's `HOST` and `PORT` from a container with its own network. Many images listen on these two, and the
/// agent's address and port don't exist there.
fn remove_addresses(parts: &TaskParts<'_>, command: &mut v1::CommandInfo) {
    let task = parts.task();
    let is_chosen = |name: &str| {
        task.env.contains_key(name) || parts.run.is_some_and(|run| run.env.contains_key(name))
    };
    // In a private network, `PORT` is the container's own. A shell command may ask for it.
    let is_asked_for = task.private_network.is_some() && matches!(task.command, Command::Shell(_));
    let is_mapped = !is_asked_for && task.ports.first().is_some_and(|it| it.container != 0);
    let variables = &mut command.environment.get_or_insert_default().variables;
    variables.retain(|it| match it.name.as_str() {
        "HOST" => is_chosen("HOST"),
        "PORT" => is_chosen("PORT") || !is_mapped,
        _ => true,
    });
    let agent = v1::environment::Variable {
        name: "MESOS_AGENT_HOST".to_owned(),
        value: Some(parts.instance.agent.host.clone()),
        ..v1::environment::Variable::default()
    };
    // First, so that `env` can replace it.
    variables.insert(0, agent);
}

/// Returns a host name that stays with a task's data, if it has any. RabbitMQ, for one, finds its data by that name.
fn lasting_hostname(parts: &TaskParts<'_>) -> Option<String> {
    let task = parts.task();
    let is_on_host = |it: &Volume| {
        !it.read_only && matches!(&it.source, VolumeSource::Host(path) if path.starts_with('/'))
    };
    let has_replicas = (parts.revision.spec.service())
        .is_some_and(|service| matches!(service.count, Count::Fixed(2..)));
    let place = match &task.network {
        // Docker gives it the other container's name.
        Network::Named(name) if name.starts_with("container:") => return None,
        // The data of a group's volume outlives the instance. Several instances must tell each other apart.
        _ if task.needs_placeholder() && !has_replicas => parts.name.as_str(),
        // An instance keeps its ID when its volumes move.
        _ if task.has_persistent_volumes() => parts.instance.id.as_str(),
        _ if task.volumes.iter().any(is_on_host) => &parts.instance.agent.host,
        _ => return None,
    };
    let last = parts.name.as_str().rsplit('/').next().unwrap_or_default();
    let letters = last.chars().filter(char::is_ascii_alphanumeric);
    let name: String = letters.take(MAX_NAME_CHARS).collect();
    let name = format!("{}-{:08x}", name.to_lowercase(), stable_hash(place) >> 32);
    Some(name.trim_start_matches('-').to_owned())
}

fn add_limits(settings: &ImageSettings, container: &mut ContainerInfo) {
    if let Some(megabytes) = settings.shm_megabytes {
        let linux = container.linux_info.get_or_insert_default();
        linux.set_ipc_mode(IpcMode::Private);
        linux.shm_size = Some(megabytes);
    }
    for (name, limit) in &settings.ulimits {
        // The protocol has no values for a limit that is infinite.
        let is_finite = limit.soft != Ulimit::UNLIMITED;
        container
            .rlimit_info
            .get_or_insert_default()
            .rlimits
            .push(RLimit {
                r#type: Ulimit::kind(name).map(Into::into),
                soft: is_finite.then_some(limit.soft),
                hard: is_finite.then_some(limit.hard),
            });
    }
}

/// Returns the options of `docker run` for the settings without a field.
fn parameters(settings: &ImageSettings) -> impl Iterator<Item = v1::Parameter> {
    let init = settings.init.map(|it| ("init", it.to_string()));
    let read_only = settings.read_only.then(|| ("read-only", "true".to_owned()));
    let tmpfs = settings.tmpfs.iter();
    let tmpfs = tmpfs.map(|(path, options)| ("tmpfs", tmpfs_option(path, options)));
    let folder = settings.working_dir.clone().map(|it| ("workdir", it));
    let dropped = (settings.cap_drop.iter()).map(|name| ("cap-drop", name.clone()));
    let pids = (settings.pids_limit).map(|limit| ("pids-limit", limit.to_string()));
    let signal = (settings.stop_signal.clone()).map(|signal| ("stop-signal", signal));
    let hosts = (settings.extra_hosts.iter()).map(|host| ("add-host", host.clone().into()));
    let all = init.into_iter().chain(read_only).chain(tmpfs).chain(folder);
    let all = all.chain(dropped).chain(pids).chain(signal).chain(hosts);
    all.map(|(key, value)| v1::Parameter {
        key: key.to_owned(),
        value,
    })
}

fn tmpfs_option(path: &str, tmpfs: &Tmpfs) -> String {
    let exec = if tmpfs.exec { "exec" } else { "noexec" };
    let mut text = format!("{path}:{exec},uid={},gid={}", tmpfs.uid, tmpfs.gid);
    // Writing to a text can't fail.
    if let Some(megabytes) = tmpfs.megabytes {
        let _ = write!(text, ",size={megabytes}m");
    }
    if let Some(mode) = tmpfs.mode {
        let _ = write!(text, ",mode={mode:o}");
    }
    text
}
