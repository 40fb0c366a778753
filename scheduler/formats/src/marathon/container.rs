//! Reads an app's container, volumes and files. Chronos shares some of these forms.

use std::collections::{BTreeMap, BTreeSet};

use scheduler_core::Name;
use scheduler_core::spec::{
    Container, DiskChoice, DiskKind, Engine, Fetch, IpcMode, Linux, Network, Port, Volume,
    VolumeSource,
};

use super::secrets::{Secrets, secret};
use crate::constraints;
use crate::field::Field;

/// The endings of the `uris` that are unpacked.
const ARCHIVES: &[&str] = &[
    ".tgz", ".tar.gz", ".tbz2", ".tar.bz2", ".txz", ".tar.xz", ".zip",
];

pub(crate) const ENGINES: &[(&str, Engine)] =
    &[("DOCKER", Engine::Docker), ("MESOS", Engine::Mesos)];

/// Reads the container of an app. Outside the host's network, it always has one.
pub(super) fn container(
    field: &Field<'_>,
    secrets: &Secrets,
    network: &Network,
) -> Option<Container> {
    if field.is_blank() && *network == Network::Host {
        return None;
    }
    field
        .get("appc")
        .forbid("AppC images are not supported: use a Docker image");
    let docker = field.get("docker");
    docker.get("credential").ignore("use 'pullConfig'");
    let usual = if docker.is_set() {
        Engine::Docker
    } else {
        Engine::Mesos
    };
    let mut container = image(&docker, field.get("type").choice(ENGINES).unwrap_or(usual));
    match container.engine {
        Engine::Mesos => {
            container.pull_config = pull_config(&docker, secrets);
            container.privileged = false;
            docker
                .get("privileged")
                .only_echo_flag("it needs the type DOCKER");
        }
        _ => docker
            .get("pullConfig")
            .only_echo("it needs the type MESOS. Docker logs in with the agent's --docker_config"),
    }
    Some(container)
}

/// Reads the secret with the login for an image's registry.
pub(super) fn pull_config(image: &Field<'_>, secrets: &Secrets) -> Option<Name> {
    let config = Some(image.get("pullConfig")).filter(|it| !it.is_blank())?;
    secret(&config.get("secret").required(), secrets)
}

/// Reads an image and Docker's options.
pub(crate) fn image(docker: &Field<'_>, engine: Engine) -> Container {
    Container {
        engine,
        image: docker.get("image").gives("container/image").text(),
        force_pull: docker.get("forcePullImage").is_on(),
        privileged: docker
            .get("privileged")
            .gives("container/privileged")
            .is_on(),
        parameters: pairs(&docker.get("parameters").gives("container/parameters")),
        ..Container::default()
    }
}

/// Reads a list of objects with a `key` and a `value`.
pub(crate) fn pairs(list: &Field<'_>) -> Vec<(String, String)> {
    let pair = |it: Field<'_>| {
        let (key, value) = (it.get("key").required().text(), it.get("value").text());
        Some((key?, value.unwrap_or_default()))
    };
    list.items().filter_map(pair).collect()
}

/// Reads a `linuxInfo`, unless it sets nothing.
pub(super) fn linux(field: Field<'_>) -> Option<Linux> {
    let (seccomp, ipc) = (field.get("seccomp"), field.get("ipcInfo"));
    let modes = [
        ("PRIVATE", IpcMode::Private),
        ("SHARE_PARENT", IpcMode::ShareParent),
    ];
    let linux = Linux {
        seccomp_profile: seccomp.get("profileName").filled(),
        unconfined: seccomp.get("unconfined").is_on(),
        ipc: ipc.get("mode").choice(&modes),
        shm_megabytes: ipc.get("shmSize").whole(),
    };
    let is_set = linux != Linux::default();
    field.echo((!is_set && field.value.is_object()).then_some(field.value));
    is_set.then_some(linux)
}

/// Returns a TCP port that may have any number.
pub(crate) fn dynamic_port(name: Option<String>) -> Port {
    Port {
        name,
        protocol: "tcp".to_owned(),
        ..Port::default()
    }
}

/// Reads a port's name, protocol and labels.
pub(crate) fn described_port(field: &Field<'_>) -> Port {
    let protocol = field.get("protocol").filled();
    Port {
        name: field.get("name").filled(),
        protocol: protocol.map_or_else(|| "tcp".to_owned(), |it| it.to_lowercase()),
        labels: field.get("labels").text_map(),
        ..Port::default()
    }
}

/// The disks of a task's persistent volumes, by the volumes' paths.
pub(crate) type Disks = BTreeMap<String, DiskChoice>;

/// Reads a volume, and adds the disk of a persistent one to `disks`.
pub(crate) fn volume(field: &Field<'_>, secrets: &Secrets, disks: &mut Disks) -> Option<Volume> {
    let path = field.get("containerPath").text().unwrap_or_default();
    let sources = ["hostPath", "persistent", "external", "secret"].map(|key| field.get(key));
    let source = match sources.each_ref().map(|it| (!it.is_blank()).then_some(it)) {
        [Some(host), None, None, None] => host.text().map(VolumeSource::Host),
        [None, Some(disk), None, None] => persistent(disk, path, disks),
        [None, None, Some(volume), None] => external(volume),
        [None, None, None, Some(name)] => secret(name, secrets).map(VolumeSource::Secret),
        _ => {
            field.refuse("needs exactly one of hostPath, persistent, external and secret");
            None
        }
    };
    mounted(field, source)
}

/// Reads the place and mode of a volume.
pub(crate) fn mounted(field: &Field<'_>, source: Option<VolumeSource>) -> Option<Volume> {
    let path = field.get("containerPath").required().text();
    let read_only = field.get("mode").choice(&[("RW", false), ("RO", true)]);
    Some(Volume {
        path: path?,
        read_only: read_only.unwrap_or(false),
        source: source?,
    })
}

pub(super) const DISK_KINDS: &[(&str, DiskKind)] = &[
    ("root", DiskKind::Root),
    ("path", DiskKind::Path),
    ("mount", DiskKind::Mount),
];

pub(super) fn persistent(
    field: &Field<'_>,
    path: String,
    disks: &mut Disks,
) -> Option<VolumeSource> {
    let message = "is not supported: choose a disk with 'type' and 'constraints'";
    field.get("profileName").forbid(message);
    let disk = DiskChoice {
        kind: field.get("type").choice(DISK_KINDS).unwrap_or_default(),
        max_megabytes: field.get("maxSize").whole(),
        constraints: constraints::read_list(&field.get("constraints")),
        is_unsized: false,
    };
    if disk != DiskChoice::default() {
        disks.insert(path, disk);
    }
    let megabytes = field.get("size").required().whole()?;
    Some(VolumeSource::Persistent { megabytes })
}

fn external(volume: &Field<'_>) -> Option<VolumeSource> {
    volume.get("provider").choice(&[("dvdi", ())]);
    let (shared, size) = (volume.get("shared"), volume.get("size"));
    shared.echo(shared.flag()); // Any app may name the same volume.
    size.echo(size.text().and_then(|it| it.parse::<u64>().ok()));
    let options = volume.get("options").text_map();
    volume.get("options").echo(Some(&options));
    let options = options.into_iter();
    let short = |(key, value): (String, _)| (key.trim_start_matches("dvdi/").to_owned(), value);
    let mut options: BTreeMap<_, _> = options.map(short).collect();
    if let Some(size) = size.text() {
        options.insert("size".to_owned(), size);
    }
    let (name, driver) = (
        volume.get("name").required().text(),
        options.remove("driver"),
    );
    if driver.is_none() {
        volume.get("options").refuse("needs 'dvdi/driver'");
    }
    Some(VolumeSource::External {
        name: name?,
        driver: driver?,
        options,
    })
}

/// Returns a download that is unpacked if it is named like an archive.
pub(crate) fn download(uri: String) -> Fetch {
    let extract = ARCHIVES.iter().any(|ending| uri.ends_with(ending));
    Fetch {
        uri,
        extract,
        ..Fetch::default()
    }
}

/// Reads a file to download.
pub(crate) fn artifact(it: &Field<'_>) -> Fetch {
    Fetch {
        uri: it.get("uri").required().text().unwrap_or_default(),
        extract: it.get("extract").flag().unwrap_or(true),
        executable: it.get("executable").is_on(),
        cache: it.get("cache").is_on(),
        destination: it
            .get("destPath")
            .filled()
            .or(it.get("outputFile").filled())
            .or(it.get("output_file").filled()),
    }
}

/// Reads `fetch`, and the older `uris`. Exports of some versions have each file in both.
pub(crate) fn fetch(workload: &Field<'_>, of_uri: fn(String) -> Fetch) -> Vec<Fetch> {
    let mut files: Vec<_> = workload
        .get("fetch")
        .gives("fetch")
        .items()
        .map(|it| artifact(&it))
        .collect();
    let listed: BTreeSet<_> = files.iter().map(|it| it.uri.clone()).collect();
    let uris = workload.get("uris").items().filter_map(|it| it.text());
    files.extend(uris.filter(|uri| !listed.contains(uri)).map(of_uri));
    files
}
