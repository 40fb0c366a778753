//! Reads a pod.

use std::collections::BTreeMap;

use scheduler_core::Name;
use scheduler_core::spec::{
    Checker, Command, Container, Count, Engine, HealthCheck, Kind, Mount, Network, Pod,
    PodContainer, Port, PortRef, Probe, Resources, Service, Spec, Task, Volume, VolumeSource,
};

use super::container::Disks;
use super::secrets::{self, Secrets};
use super::{app, checks, container, network, resolve};
use crate::field::Field;
use crate::{Definitions, constraints};

/// The folder in the executor's sandbox that has the ephemeral volumes.
pub(super) const EPHEMERAL_FOLDER: &str = "volumes";

const EXECUTOR_RESOURCES: Resources = Resources {
    cpus: 0.1,
    mem: 32.0,
    disk: 10.0,
    gpus: 0,
};

const CONTAINER_RESOURCES: Resources = Resources {
    cpus: 1.0,
    mem: 128.0,
    disk: 0.0,
    gpus: 0,
};

/// The settings that a pod's containers use, and those that they add to it.
struct Shared {
    secrets: Secrets,
    network: Network,
    ports: Vec<Port>,
    health_checks: Vec<HealthCheck>,
}

pub(crate) fn add_pod(pod: &Field<'_>, base: &str, found: &mut Definitions) {
    let id = pod.get("id").required().gives("name");
    let name = id.text().and_then(|it| id.name_of(&resolve(base, &it)));
    pod.skip(&["version"]);
    app::report_role(pod);
    let (networked, mut disks) = (network::listed(pod).unwrap_or_default(), Disks::new());
    let mut shared = Shared {
        secrets: secrets::secrets(pod),
        network: networked.network.clone(),
        ports: Vec::new(),
        health_checks: Vec::new(),
    };
    let containers = pod.get("containers").required().gives("containers").items();
    let containers = containers
        .enumerate()
        .map(|(index, it)| read_container(&it, index, &mut shared))
        .collect();
    let (scheduling, volumes) = (pod.get("scheduling"), pod.get("volumes").gives("volumes"));
    let placement = scheduling.get("placement");
    let roles = placement.get("acceptedResourceRoles");
    let executor = pod.get("executorResources").gives("resources");
    let task = Task {
        container: Some(in_mesos()),
        resources: resources(&executor, EXECUTOR_RESOURCES),
        env: app::env(&pod.get("environment").gives("env"), &shared.secrets),
        labels: pod.get("labels").text_map(),
        user: pod.get("user").filled(),
        volumes: Vec::from_iter(
            volumes
                .items()
                .filter_map(|it| volume(&it, &shared.secrets, &mut disks)),
        ),
        disks,
        linux: container::linux(pod.get("linuxInfo").gives("linux")),
        ports: shared.ports,
        uses: uses(&pod.get("uses").gives("uses"), name.as_ref()),
        constraints: constraints::read(&placement),
        accepted_roles: roles.gives("accepted_roles").texts(),
        pod: Some(Pod {
            containers,
            shares_cgroups: pod.get("legacySharedCgroups").is_on(),
        }),
        ..networked
    };
    let backoff = ["backoff", "backoffFactor", "maxLaunchDelay"];
    let service = Service {
        count: count(&pod.get("scaling")),
        health_checks: shared.health_checks,
        rollout: app::rollout(&scheduling.get("upgrade"), &task),
        backoff: app::backoff(&scheduling.get("backoff"), backoff),
        unreachable: app::unreachable(&scheduling, &task),
        kill_order: app::kill_order(&scheduling),
        ..Service::default()
    };
    let spec = Spec {
        task,
        kind: Kind::Service(service),
        notes: BTreeMap::new(),
        concealed: [].into(),
    };
    found.add(pod, name, spec, super::definition);
}

fn in_mesos() -> Container {
    Container {
        engine: Engine::Mesos,
        ..Container::default()
    }
}

fn count(scaling: &Field<'_>) -> Count {
    scaling.get("kind").choice(&[("fixed", ())]);
    scaling
        .get("maxInstances")
        .only_echo("only 'instances' sets their number");
    Count::Fixed(scaling.get("instances").gives("count").whole().unwrap_or(1))
}

fn resources(field: &Field<'_>, usual: Resources) -> Resources {
    Resources {
        cpus: field.get("cpus").number().unwrap_or(usual.cpus),
        mem: field.get("mem").number().unwrap_or(usual.mem),
        disk: field.get("disk").number().unwrap_or(usual.disk),
        gpus: field.get("gpus").whole().unwrap_or(usual.gpus),
    }
}

fn volume(field: &Field<'_>, secrets: &Secrets, disks: &mut Disks) -> Option<Volume> {
    let is_plain = |it: &str| !it.contains('/') && !matches!(it, "" | "." | "..");
    let name = field.get("name").required();
    let name = name.parse("a name without '/'", |it| {
        is_plain(it).then(|| it.to_owned())
    });
    let sources = ["host", "persistent", "secret"].map(|key| field.get(key));
    let source = match sources.each_ref().map(|it| it.is_set().then_some(it)) {
        [None, None, None] => VolumeSource::Host(format!("{EPHEMERAL_FOLDER}/{}", name.as_ref()?)),
        [Some(host), None, None] => VolumeSource::Host(host.text()?),
        [None, Some(disk), None] => container::persistent(disk, name.clone()?, disks)?,
        [None, None, Some(key)] => VolumeSource::Secret(secrets::secret(key, secrets)?),
        _ => {
            field.refuse("may have only one of host, persistent and secret");
            return None;
        }
    };
    Some(Volume {
        path: name?,
        read_only: false,
        source,
    })
}

fn read_container(field: &Field<'_>, index: usize, shared: &mut Shared) -> PodContainer {
    let get = |key, model_path| {
        field
            .get(key)
            .gives(&format!("containers/{index}/{model_path}"))
    };
    field.get("check").only_echo(app::NO_CHECK);
    let first_port = shared.ports.len();
    for it in field.get("endpoints").items() {
        let it = it.gives(&format!("ports/{}", shared.ports.len()));
        shared.ports.push(endpoint(&it, &shared.network));
    }
    let check = field.get("healthCheck");
    let health_check = (!check.is_blank()).then(|| {
        let position = shared.health_checks.len();
        let check = check.gives(&format!("health_checks/{position}"));
        let probe = probe(&check, &shared.ports);
        let check = checks::timed(&check, probe, Checker::Agent);
        shared.health_checks.push(check);
        position
    });
    let mount = |it: Field<'_>| Mount {
        volume: it.get("name").required().text().unwrap_or_default(),
        path: it.get("mountPath").required().text().unwrap_or_default(),
        read_only: it.get("readOnly").is_on(),
    };
    let artifacts = get("artifacts", "fetch").items();
    let task = Task {
        command: command(&get("exec", "command")),
        container: Some(image(&get("image", "container"), &shared.secrets)),
        resources: resources(
            &get("resources", "resources").required(),
            CONTAINER_RESOURCES,
        ),
        limits: app::limits(&get("resourceLimits", "limits")),
        env: app::env(&get("environment", "env"), &shared.secrets),
        labels: field.get("labels").text_map(),
        user: field.get("user").filled(),
        fetch: artifacts.map(|it| container::artifact(&it)).collect(),
        kill_grace: field
            .get("lifecycle")
            .get("killGracePeriodSeconds")
            .duration(),
        tty: app::tty(field),
        linux: container::linux(get("linuxInfo", "linux")),
        ..Task::default()
    };
    PodContainer {
        name: get("name", "name").required().text().unwrap_or_default(),
        task,
        ports: (first_port..shared.ports.len()).collect(),
        mounts: get("volumeMounts", "mounts").items().map(mount).collect(),
        health_check,
    }
}

fn command(exec: &Field<'_>) -> Command {
    let (command, overrides) = (exec.get("command"), exec.get("overrideEntrypoint"));
    overrides.echo(overrides.flag());
    let (shell, argv) = (command.get("shell").filled(), command.get("argv"));
    let arguments = argv.texts();
    match (shell, arguments.first().cloned()) {
        (Some(text), _) => {
            argv.forbid("can't be combined with 'shell'");
            Command::Shell(text)
        }
        (None, None) => Command::OfImage,
        (None, Some(program)) if overrides.is_on() => Command::Program { program, arguments },
        (None, Some(_)) => Command::Arguments(arguments),
    }
}

fn image(field: &Field<'_>, secrets: &Secrets) -> Container {
    if field.is_blank() {
        return in_mesos();
    }
    field.get("kind").choice(&[("DOCKER", ())]);
    field.get("labels").only_echo("only AppC images have them");
    Container {
        image: field.get("id").required().text(),
        force_pull: field.get("forcePull").is_on(),
        pull_config: container::pull_config(field, secrets),
        ..in_mesos()
    }
}

/// Reads the services that a pod uses, which Marathon has no field for. They are relative to its group.
fn uses(list: &Field<'_>, pod: Option<&Name>) -> Vec<Name> {
    let group = pod.and_then(|it| it.groups().last());
    let base = group.as_ref().map_or("", Name::as_str);
    let read = |it: Field<'_>| it.name_of(&resolve(base, &it.text()?));
    list.items().filter_map(read).collect()
}

fn endpoint(field: &Field<'_>, network: &Network) -> Port {
    // Marathon's own examples name the protocol above TCP.
    let known = [
        ("tcp", "tcp"),
        ("udp", "udp"),
        ("http", "tcp"),
        ("https", "tcp"),
    ];
    let (list, listed) = (field.get("protocol"), field.get("protocol").one_or_more());
    list.echo(list.value.is_array().then(|| list.texts()));
    let listed = Vec::from_iter(listed.iter().filter_map(|it| it.choice(&known)));
    let protocol = match (listed.contains(&"udp"), listed.contains(&"tcp")) {
        (true, true) => "udp,tcp",
        (true, false) => "udp",
        (false, _) => "tcp",
    };
    let inner = field.get("containerPort");
    let container = match network {
        Network::Host => {
            inner.echo(inner.value.as_u64());
            inner.ignore("the pod is in the host's network; see 'hostPort'");
            0
        }
        _ => inner.whole().unwrap_or(0),
    };
    Port {
        name: field.get("name").required().text(),
        protocol: protocol.to_owned(),
        labels: field.get("labels").text_map(),
        host: network::host_port(field, network),
        container,
        networks: field.get("networkNames").texts(),
        ..Port::default()
    }
}

fn probe(check: &Field<'_>, ports: &[Port]) -> Probe {
    let port = |kind: &Field<'_>| {
        let find = |name: &str| ports.iter().position(|it| it.name.as_deref() == Some(name));
        let endpoint = kind.get("endpoint").required();
        let index = endpoint.parse("the name of one of the container's endpoints", find);
        PortRef::Index(index.unwrap_or(0))
    };
    let kinds = ["http", "tcp", "exec"].map(|key| check.get(key));
    match kinds.each_ref().map(|it| it.is_set().then_some(it)) {
        [Some(http), None, None] => {
            let tls = http
                .get("scheme")
                .choice(&[("HTTP", false), ("HTTPS", true)]);
            Probe::Http {
                port: port(http),
                path: checks::path(&http.get("path")),
                tls: tls.unwrap_or(false),
            }
        }
        [None, Some(tcp), None] => Probe::Tcp(port(tcp)),
        [None, None, Some(exec)] => Probe::Command(match command(exec) {
            Command::OfImage => String::new(),
            Command::Shell(text) => text,
            Command::Arguments(arguments) | Command::Program { arguments, .. } => {
                let written = serde_json::json!({"argv": arguments});
                exec.get("command").echo(Some(written));
                let quote = |word: &String| format!("'{}'", word.replace('\'', r"'\''"));
                Vec::from_iter(arguments.iter().map(quote)).join(" ")
            }
        }),
        _ => {
            check.refuse("needs exactly one of http, tcp and exec");
            Probe::Command(String::new())
        }
    }
}
