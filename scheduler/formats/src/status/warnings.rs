//! Warnings about a definition that runs, but loses data or leaves out ports of its image.

use std::path::{Component, Path};

use scheduler_core::spec::{
    Command, Engine, EnvValue, Fetch, FileContent, HostPort, Network, Task, Volume, VolumeSource,
    is_scratch,
};
use scheduler_core::state::{ExposedPort, Instance, Workload};

/// Maximum number of ports that a warning names.
const MAX_PORTS: usize = 8;

/// Maximum number of volumes with a relative `host` that are checked. Each is compared with all others.
const MAX_VOLUMES: usize = 32;

/// Returns a sentence for each declaration of a service's image that its current definition doesn't use. A job often
/// runs only a client from a server's image, so it gets none.
pub(super) fn of_image(workload: &Workload) -> Vec<String> {
    let mut current = workload
        .tasks()
        .filter(|it| it.config == workload.current.config);
    let found = current.find_map(|it| Some((it, it.image.as_ref()?)));
    let Some((instance, image)) = found.filter(|_| workload.spec().job().is_none()) else {
        return Vec::new();
    };
    let task = &workload.spec_of(instance).task;
    let volumes = image
        .volumes
        .iter()
        .filter_map(|path| lost_volume(task, path));
    let unused = image
        .ports
        .iter()
        .filter(|it| !workload.leads_to(instance, **it));
    let unused: Vec<_> = unused.copied().collect();
    volumes
        .chain(unused_ports(task, instance, &unused))
        .collect()
}

/// Returns the paths of `VOLUME` in which a service's running tasks have data without a volume.
pub(crate) fn unkept_volumes(workload: &Workload) -> Vec<&str> {
    let found = workload
        .tasks()
        .find_map(|it| Some((it, it.image.as_ref()?)));
    let Some((instance, image)) = found.filter(|_| workload.spec().job().is_none()) else {
        return Vec::new();
    };
    let (task, paths) = (&workload.spec_of(instance).task, image.volumes.iter());
    paths
        .filter(|it| lost_volume(task, it).is_some())
        .map(String::as_str)
        .collect()
}

/// Returns a sentence if no agent could tell which image the current version's tag stands for.
pub(super) fn of_unresolved_image(workload: &Workload) -> Option<String> {
    let spec = workload.spec();
    let lacks_files = spec.service().is_some_and(|it| it.keeps_files)
        && !spec.task.keeps_files()
        && workload.gates.image.is_none();
    let reason = (workload.current.unresolved.as_deref())
        .or(lacks_files.then_some("it has not been looked up for the running instances"))?;
    if spec.job().is_some() {
        return Some(format!(
            "Each run takes the image that its agent has under the tag, because the lookup has failed: {reason}. `mesos deploy --pull` tries again."
        ));
    }
    Some(format!(
        "Its image is not fixed, and `keep_files`, VOLUME and HEALTHCHECK don't apply, because {reason}. `mesos restart {}` tries again.",
        scheduler_core::shell_word(workload.name.as_str())
    ))
}

/// Returns a sentence if its image may be older than the registry's.
pub(super) fn of_stored_image(workload: &Workload) -> Option<String> {
    let error = workload
        .spec()
        .task
        .resolved_image()?
        .registry_error
        .as_ref()?;
    Some(format!(
        "It has an image that was pulled earlier, because the lookup has failed: {error}. `mesos deploy --pull` tries again."
    ))
}

/// Returns the paths of `VOLUME` for which the current version has a volume, and the one before it had none.
pub(super) fn added_volumes(workload: &Workload) -> Vec<String> {
    let mut revisions = workload.revisions.values().rev();
    let mut next = || {
        let image = revisions.next()?.spec.task.resolved_image();
        image.map(|image| image.added_volumes.as_slice())
    };
    let current = next().unwrap_or_default();
    let before = next().unwrap_or_default();
    let added = current.iter().filter(|path| !before.contains(path));
    added.cloned().collect()
}

/// Returns a sentence for each volume that the previous version had from its image, and that the current one lacks.
pub(super) fn of_left_volumes(workload: &Workload) -> Vec<String> {
    let previous = (workload.previous_version()).and_then(|it| workload.revisions.get(&it));
    let image = previous.and_then(|it| it.spec.task.resolved_image());
    let paths = image.iter().flat_map(|it| &it.added_volumes);
    let task = &workload.spec().task;
    let is_left = |path: &&String| {
        let folder = Volume::folder_for(path);
        workload.gates.image.is_none() && task.own_volumes().all(|(it, _)| it.path != folder)
    };
    let warning = |path| {
        format!(
            "This version lacks the data that the previous one had in {path}. `mesos volumes` lists it, and `mesos rollback {}` brings it back.",
            scheduler_core::shell_word(workload.name.as_str())
        )
    };
    paths.filter(is_left).map(warning).collect()
}

/// Returns a sentence if the files in an image's `VOLUME` end with each task.
fn lost_volume(task: &Task, path: &str) -> Option<String> {
    let mounts = || task.volumes.iter().map(|it| Path::new(&it.path));
    // A `tmpfs` says that the files need not last.
    let tmpfs = task.image_settings.tmpfs.keys().map(Path::new);
    if is_scratch(path) || mounts().chain(tmpfs).any(|mount| mount == Path::new(path)) {
        return None;
    }
    let danger = match mounts().find(|it| Path::new(path).starts_with(it)) {
        Some(_) if task.engine() == Engine::Mesos => return None,
        // Docker mounts an anonymous volume on top.
        Some(above) => format!(
            "which an agent with Docker leaves out of the volume at {}",
            above.display()
        ),
        None if task.keeps_files() => {
            "which has no volume, so each new version loses it".to_owned()
        }
        None => "which has no volume, so each restart loses it".to_owned(),
    };
    // Only a member of a private network can come from a Compose file.
    let in_compose = task
        .private_network
        .as_ref()
        .map(|_| format!(", or `- {path}` in a Compose file"));
    Some(format!(
        "The image has data in {path}, {danger}. To keep it, add `{{path: {path}, size: 1GB}}` to `volumes`{}.",
        in_compose.unwrap_or_default()
    ))
}

/// Returns a sentence about the exposed ports to which no entry of `ports` leads.
fn unused_ports(task: &Task, instance: &Instance, unused: &[ExposedPort]) -> Option<String> {
    let first = unused.first()?;
    let has_only_free_ports = task
        .ports
        .iter()
        .all(|it| it.host == HostPort::Any && it.container == 0);
    // With `ports: []` the user wants none. In a named or private network, each port is reached at the container's address.
    if instance.ports.is_empty()
        || matches!(task.network, Network::Named(_))
        || task.private_network.is_some()
        || has_only_free_ports && passes_port_on(task)
    {
        return None;
    }
    let name = |it: &ExposedPort| format!("{}{}", it.number, if it.is_udp { "/udp" } else { "" });
    let mut names: Vec<_> = unused.iter().take(MAX_PORTS).map(name).collect();
    names.extend((unused.len() > MAX_PORTS).then(|| "…".to_owned()));
    let noun = if unused.len() == 1 { "port" } else { "ports" };
    let exposed = format!("The image exposes {noun} {}", names.join(", "));
    let protocol = if first.is_udp { ", protocol: udp" } else { "" };
    let key = if task.network == Network::Host {
        "host"
    } else {
        "container"
    };
    let number = first.number;
    Some(if has_only_free_ports {
        format!(
            "{exposed}, but checks and clients use the number in $PORT0. Unless the program listens on that, write \
             `ports: [{{container: {number}{protocol}}}]`."
        )
    } else {
        format!(
            "{exposed}, to which nothing leads. If clients need that, add `{{{key}: {number}{protocol}}}` to `ports`."
        )
    })
}

/// Returns whether a definition tells its program on which port to listen, in place of the image's.
fn passes_port_on(task: &Task) -> bool {
    let words = match &task.command {
        Command::OfImage => &[],
        Command::Shell(text) => std::slice::from_ref(text),
        Command::Arguments(words)
        | Command::Program {
            arguments: words, ..
        } => words.as_slice(),
    };
    let values = task.env.values().filter_map(|it| match it {
        EnvValue::Text(text) => Some(text),
        EnvValue::Secret(_) => None,
    });
    let templates = task.files.iter().filter_map(|it| match &it.content {
        FileContent::Template(text) => Some(text),
        _ => None,
    });
    let mut texts = words.iter().chain(values).chain(templates);
    texts.any(|it| it.contains("$PORT") || it.contains("${PORT"))
}

/// Returns a sentence for each volume that is empty at each start. Marathon's definitions use these on purpose.
pub(super) fn of_volumes(task: &Task) -> Vec<String> {
    let is_short_form = task
        .container
        .as_ref()
        .is_some_and(|it| !it.rules.is_apache());
    let volumes = empty_volumes(task).filter(|_| is_short_form);
    volumes
        .map(|(_, volume, text)| format!("The volume at {} {text}.", volume.path))
        .collect()
}

/// Iterates over the volumes whose `host` is a path in the sandbox that nothing provides. Each comes with its index, and
/// with the rest of a sentence about it.
pub(crate) fn empty_volumes(task: &Task) -> impl Iterator<Item = (usize, &Volume, String)> {
    let volumes = task.volumes.iter().enumerate();
    let relative = volumes.filter_map(|(index, volume)| match &volume.source {
        VolumeSource::Host(host) if !host.starts_with('/') => Some((index, volume, host)),
        _ => None,
    });
    let empty = relative
        .take(MAX_VOLUMES)
        .filter(|(_, volume, host)| !is_provided(task, volume, host));
    empty.map(|(index, volume, host)| {
        let text = format!(
            "is empty at each start, because nothing provides '{host}' in the task's sandbox. To keep data, write \
             `{{path: {}, size: 1GB}}`. To bring files, add '{host}' to `files`",
            volume.path
        );
        (index, volume, text)
    })
}

/// Returns whether `host` is the whole sandbox, or a file, a download or another volume may be at that path in it.
fn is_provided(task: &Task, volume: &Volume, host: &str) -> bool {
    let overlaps = |path: &str| names(path).zip(names(host)).all(|(a, b)| a == b);
    let may_fetch = |it: &Fetch| {
        let name = it
            .uri
            .split('?')
            .next()
            .and_then(|it| it.rsplit('/').next());
        it.extract || it.destination.as_deref().or(name).is_some_and(overlaps)
    };
    names(host).next().is_none()
        || task.files.iter().any(|it| overlaps(&it.path))
        || task
            .volumes
            .iter()
            .any(|it| it != volume && overlaps(&it.path))
        || task.fetch.iter().any(may_fetch)
}

/// Iterates over the parts of a path, without a leading `./`.
fn names(path: &str) -> impl Iterator<Item = Component<'_>> {
    Path::new(path)
        .components()
        .filter(|it| *it != Component::CurDir)
}
