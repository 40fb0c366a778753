//! Writes a pod's definition and status. Reading the definition gives the same pod again, apart from
//! fractions of seconds.

use scheduler_core::Timestamp;
use scheduler_core::spec::{
    Command, HealthCheck, HostPort, Network, PodContainer, Port, PortRef, Probe, Resources,
    Service, Spec, Task, Volume, VolumeSource,
};
use scheduler_core::state::{ContainerTask, Instance, Phase, Revision, Workload};
use serde_json::{Value, json};

use super::pod::EPHEMERAL_FOLDER;
use super::write_app::{self, extended};
use super::write_state::local_volumes;
use super::{id, without_nulls};
use crate::{constraints, written};

/// Writes one version of a pod.
pub fn pod(workload: &Workload, revision: &Revision) -> Value {
    let spec = &revision.spec;
    let state = json!({"id": id(&workload.name), "version": revision.version.to_string()});
    extended(
        state,
        written::restore(definition(spec, workload.wanted), spec),
    )
}

/// Writes a pod from its model alone.
pub(super) fn definition(spec: &Spec, wanted: u32) -> Value {
    let task = &spec.task;
    let containers = task.containers().iter().map(|it| container(it, spec));
    let executor = task.resources;
    let uses = Vec::from_iter(spec.uses().map(super::id));
    let fields = without_nulls(json!({
        "uses": (!uses.is_empty()).then_some(uses),
        "linuxInfo": write_app::linux(task),
        "labels": task.labels,
        "user": task.user,
        "environment": write_app::env(task),
        "secrets": write_app::secrets(task),
        "containers": containers.collect::<Value>(),
        "volumes": task.volumes.iter().map(|it| volume(it, task)).collect::<Value>(),
        "networks": write_app::networks(task),
        "executorResources": {"cpus": executor.cpus, "mem": executor.mem, "disk": executor.disk},
        "legacySharedCgroups": task.pod.as_ref().and_then(|it| it.shares_cgroups.then_some(true)),
    }));
    let settings = spec.service().map(|it| scheduling(it, task, wanted));
    extended(fields, settings.unwrap_or_default())
}

fn scheduling(service: &Service, task: &Task, wanted: u32) -> Value {
    let mut app = write_app::service_fields(service, task, wanted);
    let mut take = |key: &str| app.get_mut(key).map(Value::take);
    json!({
        "scaling": {"kind": "fixed", "instances": take("instances")},
        "scheduling": {
            "backoff": {
                "backoff": service.backoff.initial.as_secs_f64(),
                "backoffFactor": service.backoff.factor,
                "maxLaunchDelay": service.backoff.max.as_secs_f64(),
            },
            "upgrade": take("upgradeStrategy"),
            "placement": {
                "constraints": constraints::write_objects(&task.constraints),
                "acceptedResourceRoles": task.accepted_roles,
            },
            "killSelection": take("killSelection"),
            "unreachableStrategy": take("unreachableStrategy"),
        },
    })
}

fn volume(volume: &Volume, pod: &Task) -> Value {
    let path = &volume.path;
    let source = match &volume.source {
        VolumeSource::Host(host) if *host != format!("{EPHEMERAL_FOLDER}/{path}") => {
            json!({"host": host})
        }
        VolumeSource::Persistent { megabytes } => {
            write_app::persistent(*megabytes, pod.disk_of(volume))
        }
        VolumeSource::Secret(name) => json!({"secret": name}),
        VolumeSource::Host(_) | VolumeSource::Group { .. } | VolumeSource::External { .. } => {
            json!({})
        }
    };
    extended(source, json!({"name": path}))
}

fn resources(it: Resources) -> Value {
    json!({"cpus": it.cpus, "mem": it.mem, "disk": it.disk, "gpus": it.gpus})
}

fn container(container: &PodContainer, spec: &Spec) -> Value {
    let (task, pod) = (&container.task, &spec.task);
    let exec = match &task.command {
        Command::OfImage => None,
        Command::Shell(text) => Some(json!({"command": {"shell": text}})),
        Command::Arguments(words) => Some(json!({"command": {"argv": words}})),
        Command::Program { arguments, .. } => {
            Some(json!({"command": {"argv": arguments}, "overrideEntrypoint": true}))
        }
    };
    let image = task.container.as_ref().and_then(|it| {
        Some(without_nulls(json!({
            "kind": "DOCKER",
            "id": it.image.as_ref()?,
            "forcePull": it.force_pull,
            "pullConfig": it.pull_config.as_ref().map(|name| json!({"secret": name})),
        })))
    });
    let ports = container.ports.iter().filter_map(|it| pod.ports.get(*it));
    let mounts = container.mounts.iter();
    let mounts =
        mounts.map(|it| json!({"name": it.volume, "mountPath": it.path, "readOnly": it.read_only}));
    let check = container
        .health_check
        .and_then(|index| spec.service()?.health_checks.get(index));
    without_nulls(json!({
        "name": container.name,
        "exec": exec,
        "image": image,
        "resources": resources(task.resources),
        "resourceLimits": write_app::limits(task),
        "endpoints": ports.map(|it| endpoint(it, pod)).collect::<Value>(),
        "environment": write_app::env(task),
        "user": task.user,
        "healthCheck": check.map(|it| health_check(it, pod)),
        "volumeMounts": mounts.collect::<Value>(),
        "artifacts": write_app::fetch(&task.fetch),
        "labels": task.labels,
        "tty": task.tty.then_some(true),
        "linuxInfo": write_app::linux(task),
        "lifecycle": task.kill_grace.map(|it| json!({"killGracePeriodSeconds": it.as_secs_f64()})),
    }))
}

fn endpoint(port: &Port, pod: &Task) -> Value {
    without_nulls(json!({
        "name": port.name,
        "containerPort": (pod.network != Network::Host).then_some(port.container),
        "hostPort": match port.host {
            HostPort::Any => Some(0),
            HostPort::Fixed(number) => Some(number),
            HostPort::None => None,
        },
        "protocol": Vec::from_iter(port.protocols()),
        "labels": port.labels,
        "networkNames": write_app::network_names(port),
    }))
}

fn health_check(check: &HealthCheck, pod: &Task) -> Value {
    let name = |port: &PortRef| match port {
        PortRef::Index(index) => pod.ports.get(*index).and_then(|it| it.name.clone()),
        PortRef::Number(_) => None,
    };
    let probe = match &check.probe {
        Probe::Http { port, path, tls } => {
            json!({"http": {"endpoint": name(port), "path": path, "scheme": write_app::scheme(*tls)}})
        }
        Probe::Tcp(port) => json!({"tcp": {"endpoint": name(port)}}),
        Probe::Command(command) => json!({"exec": {"command": {"shell": command}}}),
        Probe::Program(words) => json!({"exec": {"command": {"argv": words}}}),
    };
    extended(probe, write_app::check_times(check))
}

/// Writes the status of a pod and its instances.
pub fn pod_status(workload: &Workload, now: Timestamp) -> Value {
    let stable = workload.tasks().filter(|it| state(it) == "STABLE").count();
    let status = match workload.is_removed {
        true => "TERMINAL",
        false if stable >= workload.count() as usize => "STABLE",
        false => "DEGRADED",
    };
    let ended = workload.last_failure.as_ref();
    let changes = workload.tasks().map(changed).chain(ended.map(|it| it.time));
    let history = ended.map(|it| {
        // A container's task ID ends with its name and the number of the launch.
        let instance = it.task_id.as_str().rsplitn(3, '.').last();
        json!({"instanceID": instance, "terminatedAt": it.time.to_string(), "message": it.message})
    });
    let instances = workload
        .instances
        .values()
        .map(|it| pod_instance(workload, it, now));
    let fields = json!({
        "id": id(&workload.name),
        "spec": pod(workload, &workload.current),
        "status": status,
        "message": workload.waiting.as_ref().and_then(|it| it.never_fits.as_ref()),
        "instances": instances.collect::<Value>(),
        "terminationHistory": Vec::from_iter(history),
    });
    let since = changes.fold(workload.current.version, Timestamp::max);
    extended(times(since, now), fields)
}

fn times(since: Timestamp, now: Timestamp) -> Value {
    let since = since.to_string();
    json!({"statusSince": since, "lastChanged": since, "lastUpdated": now.to_string()})
}

/// Returns the time of the latest change of an instance's containers.
fn changed(instance: &Instance) -> Timestamp {
    let times = instance.containers.iter().map(|it| it.since);
    times.fold(instance.staged, Timestamp::max)
}

fn state(instance: &Instance) -> &'static str {
    let is_healthy = instance.health.is_empty() || instance.is_healthy() == Some(true);
    match instance.phase {
        Phase::Staging | Phase::Starting => "STAGING",
        Phase::Running if is_healthy => "STABLE",
        Phase::Running | Phase::Unreachable => "DEGRADED",
        Phase::Killing | Phase::Idle => "TERMINAL",
    }
}

/// Writes the status of a pod's instance.
pub fn pod_instance(workload: &Workload, instance: &Instance, now: Timestamp) -> Value {
    let pod = &workload.spec_of(instance).task;
    let containers = pod.containers().iter().zip(&instance.containers);
    let containers = containers.map(|(it, task)| container_status(it, task, pod, instance, now));
    let name = match &pod.network {
        Network::Named(name) => Some(name),
        Network::Host | Network::Bridge => None,
    };
    let fields = json!({
        "id": instance.id,
        "status": state(instance),
        "agentHostname": instance.agent.host,
        "agentId": instance.agent.id,
        "agentRegion": instance.agent.attributes.get("@region"),
        "agentZone": instance.agent.attributes.get("@zone"),
        "resources": resources(pod.total_resources()),
        "networks": [without_nulls(json!({"name": name, "addresses": instance.addresses}))],
        "containers": containers.collect::<Value>(),
        "localVolumes": local_volumes(workload, instance),
        "specReference": format!("/v2/pods/{}::versions/{}", workload.name, instance.version),
    });
    extended(times(changed(instance), now), fields)
}

fn container_status(
    container: &PodContainer,
    task: &ContainerTask,
    pod: &Task,
    instance: &Instance,
    now: Timestamp,
) -> Value {
    let health = container
        .health_check
        .and_then(|it| instance.health.get(it));
    let is_healthy = health.and_then(|it| it.alive);
    let condition = is_healthy.map(|is_healthy| {
        let checked = health.and_then(|it| it.last_success.max(it.last_failure));
        let time = checked.unwrap_or(task.since).to_string();
        json!({"name": "healthy", "value": is_healthy.to_string(), "lastChanged": time, "lastUpdated": time})
    });
    let endpoint = |index: &usize| {
        without_nulls(json!({
            "name": pod.ports.get(*index).and_then(|it| it.name.as_ref()),
            "allocatedHostPort": instance.ports.get(*index),
            "healthy": is_healthy,
        }))
    };
    let fields = json!({
        "name": task.name,
        "status": task.task_state().as_str_name(),
        "containerId": task.task_id,
        "conditions": Vec::from_iter(condition),
        "endpoints": container.ports.iter().map(endpoint).collect::<Value>(),
        "resources": resources(container.task.resources),
        "termination": task.end.as_ref().map(|_| json!({"message": task.message})),
    });
    extended(times(task.since, now), fields)
}
