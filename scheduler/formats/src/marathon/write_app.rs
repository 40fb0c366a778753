//! Writes an app's definition. Reading the result gives the same task and checks again, apart from
//! fractions of seconds.
//!
//! PyPI's `marathon` fails on keys that it doesn't know, so rare ones appear only when they are set.

use std::collections::BTreeMap;
use std::time::Duration;

use scheduler_core::spec::{
    Checker, Command, Count, DiskChoice, Engine, EnvValue, Fetch, HealthCheck, HostPort, IpcMode,
    KillOrder, Network, Port, PortRef, Probe, ReadinessCheck, Service, Spec, Task,
    UNSIZED_MEGABYTES, Volume, VolumeSource,
};
use scheduler_core::state::{Revision, Workload};
use serde_json::{Map, Value, json};

use super::container::DISK_KINDS;
use super::{id, without_nulls};
use crate::{constraints, written};

/// Writes a time in whole seconds, rounded up. One fraction would make Traefik drop all apps.
pub(crate) fn seconds(time: Duration) -> u64 {
    time.as_secs() + u64::from(time.subsec_nanos() > 0)
}

/// Adds the keys of the object `more` that are not `null`.
pub(crate) fn extended(mut object: Value, more: Value) -> Value {
    if let (Some(object), Value::Object(more)) = (object.as_object_mut(), without_nulls(more)) {
        object.extend(more);
    }
    object
}

/// Writes one version of a service.
pub fn app(workload: &Workload, revision: &Revision) -> Value {
    let (spec, version) = (&*revision.spec.as_written(), revision.version.to_string());
    let state = json!({
        "id": id(&workload.name),
        "version": version,
        "versionInfo": {"lastScalingAt": version, "lastConfigChangeAt": revision.config.to_string()},
    });
    extended(
        state,
        written::restore(definition(spec, workload.wanted), spec),
    )
}

/// Writes an app from its model alone. `wanted` is the number of its agents, if it runs on each.
pub(super) fn definition(spec: &Spec, wanted: u32) -> Value {
    let task = &spec.task;
    let service = spec.service().map(|it| service_fields(it, task, wanted));
    let app = extended(without_nulls(task_fields(task)), port_fields(task));
    extended(app, service.unwrap_or_default())
}

fn task_fields(task: &Task) -> Value {
    let (cmd, args) = match &task.command {
        Command::OfImage => (None, None),
        Command::Shell(text) => (Some(text), None),
        Command::Arguments(arguments) | Command::Program { arguments, .. } => {
            (None, Some(arguments))
        }
    };
    json!({
        "cmd": cmd,
        "args": args,
        "container": container(task),
        "cpus": task.resources.cpus,
        "mem": task.resources.mem,
        "disk": task.resources.disk,
        "gpus": task.resources.gpus,
        "resourceLimits": limits(task),
        "env": env(task),
        "secrets": secrets(task),
        "labels": task.labels,
        "user": task.user,
        "executor": "",
        "fetch": fetch(&task.fetch),
        "constraints": constraints::write(&task.constraints, "IS"),
        "acceptedResourceRoles": (!task.accepted_roles.is_empty()).then_some(&task.accepted_roles),
        "taskKillGracePeriodSeconds": task.kill_grace.map(seconds),
        "tty": task.tty.then_some(true),
    })
}

pub(super) fn env(task: &Task) -> Map<String, Value> {
    let variable = |(key, value): (&String, &EnvValue)| match value {
        EnvValue::Text(text) => (key.clone(), json!(text)),
        EnvValue::Secret(name) => (key.clone(), json!({"secret": name})),
    };
    task.env.iter().map(variable).collect()
}

pub(super) fn secrets(task: &Task) -> Map<String, Value> {
    let secrets = task.secrets();
    secrets
        .map(|name| (name.to_string(), json!({"source": name})))
        .collect()
}

pub(super) fn limits(task: &Task) -> Option<Value> {
    let limit =
        |(key, limit): (_, &Option<f64>)| (key, limit.map_or(json!("unlimited"), Value::from));
    let limits: BTreeMap<_, _> = task.limits.iter().map(limit).collect();
    (!limits.is_empty()).then(|| json!(limits))
}

pub(super) fn networks(task: &Task) -> Value {
    let write = |mode: &str, name: Option<&str>, labels: &BTreeMap<String, String>| {
        let labels = (!labels.is_empty()).then_some(labels);
        without_nulls(json!({"mode": mode, "name": name, "labels": labels}))
    };
    let named = task.named_networks();
    match &task.network {
        Network::Host => json!([write("host", None, &task.network_labels)]),
        Network::Bridge => json!([write("container/bridge", None, &task.network_labels)]),
        Network::Named(_) => named
            .map(|it| write("container", Some(it.0), it.1))
            .collect(),
    }
}

pub(crate) fn fetch(files: &[Fetch]) -> Value {
    let write = |file: &Fetch| {
        without_nulls(json!({
            "uri": file.uri,
            "extract": file.extract,
            "executable": file.executable,
            "cache": file.cache,
            "destPath": file.destination,
        }))
    };
    files.iter().map(write).collect()
}

fn port_fields(task: &Task) -> Value {
    let is_required = task
        .ports
        .iter()
        .any(|it| it.wants_service_port || matches!(it.host, HostPort::Fixed(_)));
    let definition = |port: &Port| {
        let number = match port.host {
            HostPort::Fixed(number) => number,
            _ if is_required && !port.wants_service_port => 0,
            _ => port.service,
        };
        described(port, json!({"port": number}))
    };
    match &task.network {
        Network::Host => json!({
            "networks": networks(task),
            "portDefinitions": task.ports.iter().map(definition).collect::<Value>(),
            "requirePorts": is_required,
        }),
        _ => json!({"networks": networks(task), "requirePorts": false}),
    }
}

fn described(port: &Port, numbers: Value) -> Value {
    let description = json!({"name": port.name, "protocol": port.protocol, "labels": port.labels, "networkNames": network_names(port)});
    extended(without_nulls(numbers), description)
}

pub(super) fn network_names(port: &Port) -> Option<&[String]> {
    (!port.networks.is_empty()).then_some(&port.networks)
}

pub(crate) fn mappings(task: &Task) -> Option<Value> {
    let write = |port: &Port| {
        let host = match port.host {
            HostPort::Any => Some(0),
            HostPort::Fixed(number) => Some(number),
            HostPort::None => None,
        };
        let (container, service) = (port.container, port.service);
        described(
            port,
            json!({"containerPort": container, "hostPort": host, "servicePort": service}),
        )
    };
    (task.network != Network::Host).then(|| task.ports.iter().map(write).collect())
}

pub(crate) fn engine(task: &Task) -> &'static str {
    match task.engine() {
        Engine::Docker | Engine::Any => "DOCKER",
        Engine::Mesos => "MESOS",
    }
}

/// Writes the image and Docker's options, if there is an image.
pub(crate) fn image(task: &Task) -> Option<Value> {
    let container = task.container.as_ref()?;
    let parameters = container.parameters.iter();
    let parameters = parameters.map(|(key, value)| json!({"key": key, "value": value}));
    Some(without_nulls(json!({
        "image": container.image.as_ref()?,
        "forcePullImage": container.force_pull,
        "privileged": container.privileged,
        "parameters": parameters.collect::<Value>(),
        "pullConfig": container.pull_config.as_ref().map(|name| json!({"secret": name})),
    })))
}

fn container(task: &Task) -> Option<Value> {
    (task.container.is_some() || !task.volumes.is_empty()).then(|| {
        without_nulls(json!({
            "type": engine(task),
            "docker": image(task),
            "portMappings": mappings(task),
            "volumes": task.volumes.iter().map(|it| volume(it, task)).collect::<Value>(),
            "linuxInfo": linux(task),
        }))
    })
}

pub(super) fn linux(task: &Task) -> Option<Value> {
    let linux = task.linux.as_ref()?;
    let seccomp = json!({"profileName": linux.seccomp_profile, "unconfined": linux.unconfined});
    let has_seccomp = linux.unconfined || linux.seccomp_profile.is_some();
    let mode = linux.ipc.map(|mode| match mode {
        IpcMode::Private => "PRIVATE",
        IpcMode::ShareParent => "SHARE_PARENT",
    });
    Some(without_nulls(json!({
        "seccomp": has_seccomp.then(|| without_nulls(seccomp)),
        "ipcInfo": mode.map(|it| without_nulls(json!({"mode": it, "shmSize": linux.shm_megabytes}))),
    })))
}

pub(super) fn persistent(megabytes: u64, disk: &DiskChoice) -> Value {
    json!({"persistent": without_nulls(json!({
        "type": DISK_KINDS.iter().find(|it| it.1 == disk.kind).map(|it| it.0),
        "size": megabytes,
        "maxSize": disk.max_megabytes,
        "constraints": constraints::write(&disk.constraints, "IS"),
    }))})
}

fn volume(volume: &Volume, task: &Task) -> Value {
    let source = match &volume.source {
        VolumeSource::Host(path) => json!({"hostPath": path}),
        VolumeSource::Persistent { megabytes } => persistent(*megabytes, task.disk_of(volume)),
        VolumeSource::Group { megabytes, .. } => {
            persistent(megabytes.unwrap_or(UNSIZED_MEGABYTES), task.disk_of(volume))
        }
        VolumeSource::Secret(name) => json!({"secret": name}),
        VolumeSource::External {
            name,
            driver,
            options,
        } => {
            let options = options.iter().map(|(key, value)| (key.as_str(), value));
            let options = options.chain([("driver", driver)]);
            let options = options.map(|(key, value)| (format!("dvdi/{key}"), json!(value)));
            let options: Map<_, _> = options.collect();
            json!({"external": {"name": name, "provider": "dvdi", "options": options}})
        }
    };
    extended(source, place(volume))
}

pub(crate) fn place(volume: &Volume) -> Value {
    let mode = if volume.read_only { "RO" } else { "RW" };
    json!({"containerPath": volume.path, "mode": mode})
}

pub(super) fn service_fields(service: &Service, task: &Task, wanted: u32) -> Value {
    let readiness = service
        .readiness_checks
        .iter()
        .map(|it| readiness_check(it, task));
    json!({
        "instances": match service.count {
            Count::Fixed(count) => count,
            Count::PerAgent => wanted,
        },
        "healthChecks": service.health_checks.iter().map(health_check).collect::<Value>(),
        "readinessChecks": readiness.collect::<Value>(),
        "upgradeStrategy": {
            "minimumHealthCapacity": service.rollout.min_healthy,
            "maximumOverCapacity": service.rollout.max_over,
        },
        "backoffSeconds": seconds(service.backoff.initial),
        "backoffFactor": service.backoff.factor,
        "maxLaunchDelaySeconds": seconds(service.backoff.max),
        "unreachableStrategy": service.unreachable.map_or(json!("disabled"), |it| json!({
            "inactiveAfterSeconds": seconds(it.replace_after),
            "expungeAfterSeconds": seconds(it.forget_after),
        })),
        "killSelection": match service.kill_order {
            KillOrder::YoungestFirst => "YOUNGEST_FIRST",
            KillOrder::OldestFirst => "OLDEST_FIRST",
        },
        "dependencies": service.dependencies.iter().map(id).collect::<Value>(),
    })
}

/// Writes a health check.
pub fn health_check(check: &HealthCheck) -> Value {
    let prefix = if check.checker == Checker::Agent {
        "MESOS_"
    } else {
        ""
    };
    let at = |port: &PortRef, protocol: &str| match port {
        PortRef::Index(index) => {
            json!({"protocol": format!("{prefix}{protocol}"), "portIndex": index})
        }
        PortRef::Number(port) => json!({"protocol": format!("{prefix}{protocol}"), "port": port}),
    };
    let probe = match &check.probe {
        Probe::Http { port, path, tls } => extended(at(port, scheme(*tls)), json!({"path": path})),
        Probe::Tcp(port) => at(port, "TCP"),
        Probe::Command(command) => json!({"protocol": "COMMAND", "command": {"value": command}}),
        Probe::Program(words) => {
            json!({"protocol": "COMMAND", "command": {"value": shell_line(words)}})
        }
    };
    extended(probe, check_times(check))
}

pub(super) fn check_times(check: &HealthCheck) -> Value {
    json!({
        "gracePeriodSeconds": seconds(check.grace),
        "intervalSeconds": seconds(check.interval),
        "timeoutSeconds": seconds(check.timeout),
        "delaySeconds": seconds(check.delay),
        "maxConsecutiveFailures": check.max_failures,
    })
}

pub(super) fn scheme(tls: bool) -> &'static str {
    if tls { "HTTPS" } else { "HTTP" }
}

fn readiness_check(check: &ReadinessCheck, task: &Task) -> Value {
    let port = match check.port {
        PortRef::Index(index) => task.ports.get(index).and_then(|it| it.name.as_ref()),
        PortRef::Number(_) => None,
    };
    json!({
        "name": check.name,
        "protocol": scheme(check.tls),
        "path": check.path,
        "portName": port,
        "intervalSeconds": seconds(check.interval),
        "timeoutSeconds": seconds(check.timeout),
        "httpStatusCodesForReady": check.statuses,
        "preserveLastResponse": false,
    })
}

/// Returns the shell command that runs a program with exactly these words.
fn shell_line(words: &[String]) -> String {
    let words: Vec<_> = words
        .iter()
        .map(|it| scheduler_core::shell_word(it))
        .collect();
    words.join(" ")
}
