//! Reads an app's container, network, ports, volumes and files. Chronos shares some of these forms.

use std::collections::{BTreeMap, BTreeSet};

use scheduler_core::Name;
use scheduler_core::spec::{
    Container, Engine, Fetch, HostPort, Network, Port, Volume, VolumeSource,
};

use super::app::{Secrets, secret};
use crate::field::Field;

/// The endings of the `uris` that are unpacked.
const ARCHIVES: &[&str] = &[
    ".tgz", ".tar.gz", ".tbz2", ".tar.bz2", ".txz", ".tar.xz", ".zip",
];

pub(crate) const ENGINES: &[(&str, Engine)] =
    &[("DOCKER", Engine::Docker), ("MESOS", Engine::Mesos)];

pub(super) const NO_LINUX_INFO: &str =
    "is not supported: the agent's flags set these for all tasks";

pub(super) fn container(field: &Field<'_>, secrets: &Secrets) -> Option<Container> {
    if field.is_blank() {
        return None;
    }
    field
        .get("appc")
        .forbid("AppC images are not supported: use a Docker image");
    field.get("linuxInfo").forbid(NO_LINUX_INFO);
    let docker = field.get("docker");
    docker.get("credential").ignore("use 'pullConfig'");
    let usual = if docker.is_set() {
        Engine::Docker
    } else {
        Engine::Mesos
    };
    let mut container = image(&docker, field.get("type").choice(ENGINES).unwrap_or(usual));
    match container.engine {
        Engine::Mesos => container.pull_config = pull_config(&docker, secrets),
        _ => docker
            .get("pullConfig")
            .ignore("it needs the type MESOS. Docker logs in with the agent's --docker_config"),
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
    let parameters = docker
        .get("parameters")
        .gives("container/parameters")
        .items();
    let pair = |it: Field<'_>| {
        let (key, value) = (it.get("key").required().text(), it.get("value").text());
        Some((key?, value.unwrap_or_default()))
    };
    Container {
        engine,
        image: docker.get("image").gives("container/image").text(),
        force_pull: docker.get("forcePullImage").is_on(),
        privileged: docker
            .get("privileged")
            .gives("container/privileged")
            .is_on(),
        parameters: parameters.filter_map(pair).collect(),
        pull_config: None,
    }
}

/// Reads `HOST`, `BRIDGE` or `USER`. The last one needs the network's name.
pub(crate) fn docker_network(mode: &Field<'_>, name: &Field<'_>) -> Option<Network> {
    let modes = [
        ("HOST", Some(Network::Host)),
        ("BRIDGE", Some(Network::Bridge)),
        ("USER", None),
    ];
    mode.choice(&modes)?
        .or_else(|| name.clone().required().text().map(Network::Named))
}

fn network(app: &Field<'_>) -> Network {
    let address = app.get("ipAddress");
    let name = address.get("networkName");
    address.get("groups").ignore("networks have no groups");
    address
        .get("labels")
        .ignore("labels are not passed to networks");
    let discovery = address.get("discovery").get("ports");
    discovery.forbid("is not supported: list the ports in container.portMappings");
    let old_mode = app.get("container").get("docker").get("network");
    let old = docker_network(&old_mode, &name).or_else(|| name.filled().map(Network::Named));
    if !matches!(old, Some(Network::Named(_))) {
        address.ignore("an address of its own needs a 'networkName', and the network USER");
    }

    let new = listed_network(app);
    if old.is_some() && new.is_some() && old != new {
        old_mode.refuse("contradicts 'networks': remove one of them");
    }
    new.or(old).unwrap_or_default()
}

/// Reads the `networks` of an app or a pod.
pub(super) fn listed_network(owner: &Field<'_>) -> Option<Network> {
    let mut networks = owner.get("networks").gives("network").items();
    let first = networks.next()?;
    networks.for_each(|it| it.refuse("only one network is supported"));
    first
        .get("labels")
        .ignore("labels are not passed to networks");
    let modes = [
        ("host", Some(Network::Host)),
        ("container/bridge", Some(Network::Bridge)),
        ("container", None),
    ];
    let named = || {
        let name = first.get("name");
        if !name.is_set() {
            name.refuse("is required: there is no default network");
        }
        Network::Named(name.text().unwrap_or_default())
    };
    let mode = first.get("mode").choice(&modes).flatten();
    Some(mode.unwrap_or_else(named))
}

pub(super) fn network_and_ports(app: &Field<'_>) -> (Network, Vec<Port>) {
    let (network, container) = (network(app), app.get("container"));
    let (new, old) = (
        container.get("portMappings"),
        container.get("docker").get("portMappings"),
    );
    if !new.is_blank() && new.value != old.value {
        old.forbid("contradicts container.portMappings: remove one of them");
    }
    let mappings = if new.is_blank() { old } else { new };
    let is_required = app.get("requirePorts").is_on();
    if network == Network::Host {
        mappings.ignore("the task is in the host's network; see 'portDefinitions'");
        return (network, host_ports(app, is_required));
    }
    for list in [app.get("ports"), app.get("portDefinitions")] {
        // Exports of older versions repeat the service ports of the mappings here.
        if list.items().count() != mappings.items().count() {
            list.ignore("outside the host's network, ports come from 'portMappings'");
        }
    }
    let ports = mappings
        .gives("ports")
        .items()
        .map(|it| mapping(&it, &network));
    let ports = ports.collect();
    (network, ports)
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

fn host_ports(app: &Field<'_>, is_required: bool) -> Vec<Port> {
    let numbered = |port: Port, number: &Field<'_>| {
        let service = number.whole().unwrap_or(0);
        let host = match is_required && service != 0 {
            true => HostPort::Fixed(service),
            false => HostPort::Any,
        };
        Port {
            host,
            service,
            ..port
        }
    };
    let (new, old) = (app.get("portDefinitions"), app.get("ports"));
    let numbers: Vec<_> = old
        .items()
        .map(|it| numbered(dynamic_port(None), &it))
        .collect();
    if old.is_set() && new.is_blank() {
        old.gives("ports");
        return numbers;
    }
    if !new.is_set() {
        return vec![dynamic_port(Some("default".to_owned()))];
    }
    let ports = new.gives("ports").items();
    let ports: Vec<_> = ports
        .map(|it| numbered(described_port(&it), &it.get("port")))
        .collect();
    if !ports
        .iter()
        .map(|it| it.service)
        .eq(numbers.iter().map(|it| it.service))
    {
        old.forbid("contradicts 'portDefinitions': remove one of them");
    }
    ports
}

pub(crate) fn mapping(field: &Field<'_>, network: &Network) -> Port {
    field.skip(&["networkNames"]); // There is only one network to name.
    Port {
        host: host_port(field, network),
        container: field.get("containerPort").whole().unwrap_or(0),
        service: field.get("servicePort").whole().unwrap_or(0),
        ..described_port(field)
    }
}

pub(super) fn host_port(port: &Field<'_>, network: &Network) -> HostPort {
    match port.get("hostPort").whole() {
        None if matches!(network, Network::Named(_)) => HostPort::None,
        None | Some(0) => HostPort::Any,
        Some(number) => HostPort::Fixed(number),
    }
}

pub(crate) fn volumes(container: &Field<'_>, secrets: &Secrets) -> Vec<Volume> {
    let volumes = container.get("volumes").gives("volumes").items();
    volumes.filter_map(|it| volume(&it, secrets)).collect()
}

fn volume(field: &Field<'_>, secrets: &Secrets) -> Option<Volume> {
    let path = field.get("containerPath").required().text();
    let read_only = field.get("mode").choice(&[("RW", false), ("RO", true)]);
    let sources = ["hostPath", "persistent", "external", "secret"].map(|key| field.get(key));
    let source = match sources.each_ref().map(|it| (!it.is_blank()).then_some(it)) {
        [Some(host), None, None, None] => VolumeSource::Host(host.text()?),
        [None, Some(disk), None, None] => persistent(disk)?,
        [None, None, Some(volume), None] => external(volume)?,
        [None, None, None, Some(name)] => VolumeSource::Secret(secret(name, secrets)?),
        _ => {
            field.refuse("needs exactly one of hostPath, persistent, external and secret");
            return None;
        }
    };
    Some(Volume {
        path: path?,
        read_only: read_only.unwrap_or(false),
        source,
    })
}

pub(super) fn persistent(disk: &Field<'_>) -> Option<VolumeSource> {
    disk.get("type").choice(&[("root", ())]);
    for key in ["constraints", "maxSize", "profileName"] {
        disk.get(key)
            .forbid("is not supported: volumes are on the agent's root disk");
    }
    let megabytes = disk.get("size").required().whole()?;
    Some(VolumeSource::Persistent { megabytes })
}

fn external(volume: &Field<'_>) -> Option<VolumeSource> {
    volume.get("provider").choice(&[("dvdi", ())]);
    let options = volume.get("options").text_map().into_iter();
    let short = |(key, value): (String, _)| (key.trim_start_matches("dvdi/").to_owned(), value);
    let mut options: BTreeMap<_, _> = options.map(short).collect();
    if let Some(size) = volume.get("size").text() {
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
pub(super) fn artifact(it: &Field<'_>) -> Fetch {
    Fetch {
        uri: it.get("uri").required().text().unwrap_or_default(),
        extract: it.get("extract").flag().unwrap_or(true),
        executable: it.get("executable").is_on(),
        cache: it.get("cache").is_on(),
        destination: it
            .get("destPath")
            .filled()
            .or(it.get("outputFile").filled()),
    }
}

/// Reads `fetch`, and the older `uris`. Exports of some versions have each file in both.
pub(crate) fn fetch(workload: &Field<'_>) -> Vec<Fetch> {
    let mut files: Vec<_> = workload
        .get("fetch")
        .gives("fetch")
        .items()
        .map(|it| artifact(&it))
        .collect();
    let listed: BTreeSet<_> = files.iter().map(|it| it.uri.clone()).collect();
    let uris = workload.get("uris").texts().into_iter();
    files.extend(uris.filter(|uri| !listed.contains(uri)).map(download));
    files
}
