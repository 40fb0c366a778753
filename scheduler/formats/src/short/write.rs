//! Writes a definition in the short form, with all its keys. The short form can't express every
//! definition: [`read_back`] tells what it has kept.

use std::time::Duration;

use extensions::images::Timing;
use scheduler_core::Name;
use scheduler_core::spec::{
    Command, Count, Engine, EnvValue, Fetch, HealthCheck, ImageCheck, Job, Kind, Network, PortRef,
    Probe, ReadinessCheck, Restart, Service, Spec, Task, Trigger,
};
use serde_json::{Value, json};

use super::{files, image_settings, volumes};
use crate::marathon::write_app::extended;
use crate::scope::Scope;
use crate::{Settings, chronos, constraints};

/// The order in which keys are shown. Others follow.
pub(crate) const KEY_ORDER: &[&str] = &[
    "service",
    "job",
    "description",
    "image",
    "entrypoint",
    "command",
    "schedule",
    "timezone",
    "instances",
    "cpus",
    "mem",
    "name",
    "path",
    "uri",
];

pub(crate) fn write(name: &Name, spec: &Spec) -> Value {
    let own = match &spec.kind {
        Kind::Service(it) => service(name, it, &spec.task),
        Kind::Job(it) => job(name, it),
    };
    let note = json!({
        "description": spec.notes.get("description"),
        "private_network": spec.is_member().then_some(true),
        "aliases": spec.task.private_network.as_ref().map(|it| &it.aliases),
        "segments": spec.task.private_network.as_ref().map(|network| &network.segments),
        "internal": spec.task.private_network.iter().any(|network| network.is_internal).then_some(true),
        "networks": spec.further_networks().iter().map(|it| format!("/{it}")).collect::<Value>(),
        "expand": (!spec.task.expands_addresses && spec.task.refers_to_addresses()).then_some(false),
        "uses": references(name, spec.uses()),
        "after": match spec.job().map(|it| &it.trigger) {
            Some(Trigger::Parents(parents)) => references(name, parents.iter()),
            _ => super::after::write(name, spec),
        },
        "on_deploy": spec.runs_on_deploy().then_some(true),
    });
    let task = extended(
        task(&spec.task),
        image_settings::write(&spec.task.image_settings),
    );
    without_blanks(extended(extended(task, note), own))
}

/// Reads a short form that was written from `spec`.
pub(crate) fn read_back(written: &Value, spec: &Spec) -> Option<Spec> {
    let settings = Settings::default();
    let scope = Scope::new(written, &settings.state).with_jobs(spec.jobs_before());
    let found = settings.collect(written, |root, found| super::read(root, &scope, found));
    Some(found.ok()?.workloads.pop()?.spec)
}

fn task(task: &Task) -> Value {
    let container = task.container.as_ref();
    let limits = task.limits.iter();
    let limits = limits.map(|(key, limit)| (key, limit.map_or(json!("unlimited"), number)));
    let env = task.env.iter().map(|(key, value)| match value {
        EnvValue::Text(text) => (key, json!(text)),
        EnvValue::Secret(name) => (key, json!({"secret": name})),
    });
    let constraints = constraints::write(&task.constraints, "IS");
    let constraints = constraints.as_array().into_iter().flatten().map(|words| {
        let words = words.as_array().into_iter().flatten();
        Vec::from_iter(words.filter_map(Value::as_str)).join(" ")
    });
    let entrypoint = match &task.command {
        Command::Program { program, .. } => task.image().map(|_| [program]),
        _ => None,
    };
    json!({
        "image": task.image(),
        "command": match &task.command {
            Command::Shell(text) => json!(text),
            Command::Arguments(words) => json!(words),
            Command::Program { arguments, .. } if entrypoint.is_some() => json!(arguments.get(1..)),
            Command::OfImage | Command::Program { .. } => Value::Null,
        },
        "entrypoint": entrypoint,
        "containerizer": container.and_then(|it| match it.engine {
            Engine::Docker => Some("docker"),
            Engine::Mesos => Some("mesos"),
            Engine::Any => None,
        }),
        "force_pull": container.is_some_and(|it| it.force_pull).then_some(true),
        "pull_secret": container.and_then(|it| it.pull_config.as_ref()),
        "cpus": number(task.resources.cpus),
        "mem": size(task.resources.mem),
        "disk": size(task.resources.disk),
        "gpus": task.resources.gpus,
        "limits": Value::from_iter(limits),
        "env": Value::from_iter(env),
        "labels": task.labels,
        "user": task.user,
        "fetch": Value::from_iter(task.fetch.iter().map(fetch)),
        "files": Value::from_iter(task.files.iter().map(files::write)),
        "network": match &task.network {
            Network::Host => "host",
            Network::Bridge => "bridge",
            Network::Named(name) => name,
        },
        "ports": Value::from_iter(task.ports.iter().map(super::ports::write)),
        "volumes": volumes::write(task),
        "constraints": Value::from_iter(constraints),
        "kill_grace": task.kill_grace.map(time),
    })
}

fn fetch(it: &Fetch) -> Value {
    let (extract, executable) = (it.extract, it.executable);
    json!({"uri": it.uri, "path": it.destination, "extract": extract, "executable": executable, "cache": it.cache})
}

fn service(name: &Name, it: &Service, task: &Task) -> Value {
    let (rollout, backoff, may_overlap) = (it.rollout, it.backoff, !it.is_singleton());
    json!({
        "service": name,
        "instances": match it.count {
            Count::Fixed(count) => json!(count),
            Count::PerAgent => json!("per-agent"),
        },
        "singleton": it.is_singleton(),
        "health": Value::from_iter(it.health_checks.iter().map(|it| health(it, task))),
        "ready": Value::from_iter(it.readiness_checks.iter().map(|it| ready(it, task))),
        "rollout": {
            "min_healthy": may_overlap.then(|| number(rollout.min_healthy)),
            "max_over": may_overlap.then(|| number(rollout.max_over)),
            "min_uptime": time(rollout.min_uptime),
            "handover": time(rollout.handover),
            "max_failures": rollout.max_failures,
            "early_failures": rollout.early_failures,
            "start_first": rollout.starts_first.then_some(true),
            "timeout": rollout.progress_timeout.map(time),
            "revert": if rollout.spares_data { json!("unless-written") } else { json!(rollout.auto_revert) },
            "canary": rollout.canary,
        },
        "backoff": {
            "initial": time(backoff.initial),
            "factor": number(backoff.factor),
            "max": time(backoff.max),
        },
        "restart": match it.restart {
            Restart::Always => "always",
            Restart::OnFailure => "on-failure",
            Restart::Never => "never",
        },
        "keep_files": it.keeps_files.then_some(true),
        "image_health": match it.image_check {
            ImageCheck::Off => json!(false),
            ImageCheck::On(it) if it == Timing::default() => Value::Null,
            ImageCheck::On(it) => json!({
                "interval": it.interval.map(time),
                "timeout": it.timeout.map(time),
                "grace": it.grace.map(time),
                "failures": it.failures,
            }),
        },
    })
}

fn health(it: &HealthCheck, task: &Task) -> Value {
    let probe = match &it.probe {
        Probe::Http { port, path, tls } => {
            json!({"path": path, "port": port_name(*port, task), "tls": tls})
        }
        Probe::Tcp(port) => json!({"port": port_name(*port, task)}),
        Probe::Command(command) => json!({"command": command}),
        Probe::Program(words) => json!({"command": words}),
    };
    let times = json!({
        "grace": time(it.grace),
        "interval": time(it.interval),
        "timeout": time(it.timeout),
        "failures": it.unhealthy_after.unwrap_or(it.max_failures),
        "kill": it.unhealthy_after.map(|_| false),
    });
    extended(probe, times)
}

fn ready(it: &ReadinessCheck, task: &Task) -> Value {
    json!({
        "path": it.path,
        "port": port_name(it.port, task),
        "tls": it.tls,
        "interval": time(it.interval),
        "timeout": time(it.timeout),
    })
}

fn port_name(port: PortRef, task: &Task) -> Option<&str> {
    match port {
        PortRef::Index(index) => task.ports.get(index)?.name.as_deref(),
        PortRef::Number(_) => None,
    }
}

fn job(name: &Name, it: &Job) -> Value {
    let (schedule, zone) = chronos::schedule_of(it).unzip();
    json!({
        "job": name,
        "schedule": schedule,
        "timezone": zone,
        "retries": it.retries,
        "retry_delay": time(it.retry_delay),
        "time_limit": it.time_limit.map(time),
        "max_lateness": it.max_lateness.map(time),
        "concurrent": it.concurrent,
        "resume": it.resume,
        "disabled": it.disabled,
    })
}

fn references<'a>(own: &Name, names: impl Iterator<Item = &'a Name>) -> Value {
    names.map(|it| reference(own, it)).collect()
}

/// Writes a full name. One at the top gets a slash, or it could mean a neighbour of `own`.
pub(super) fn reference(own: &Name, name: &Name) -> String {
    if own.group().is_some() && name.group().is_none() {
        format!("/{name}")
    } else {
        name.to_string()
    }
}

fn number(number: f64) -> Value {
    match number.fract() == 0.0 && number.abs() < 1e15 {
        true => json!(number as i64),
        false => json!(number),
    }
}

pub(super) fn size(megabytes: f64) -> Value {
    match megabytes >= 1024.0 && megabytes % 1024.0 == 0.0 {
        true => json!(format!("{}GB", megabytes / 1024.0)),
        false => number(megabytes),
    }
}

fn time(time: Duration) -> String {
    match time.as_millis() {
        0 => "0s".to_owned(),
        millis if millis % 3_600_000 == 0 => format!("{}h", millis / 3_600_000),
        millis if millis % 60_000 == 0 => format!("{}m", millis / 60_000),
        millis if millis % 1000 == 0 => format!("{}s", millis / 1000),
        millis => format!("{millis}ms"),
    }
}

/// Removes the keys without a value. Empty `ports` stay, since a service has one by default.
fn without_blanks(value: Value) -> Value {
    let is_blank = |key: &str, it: &Value| {
        it.is_null() || *it == json!({}) || (*it == json!([]) && key != "ports")
    };
    match value {
        Value::Array(items) => items.into_iter().map(without_blanks).collect(),
        Value::Object(entries) => {
            let entries = entries.into_iter().filter(|(key, it)| !is_blank(key, it));
            entries.map(|(key, it)| (key, without_blanks(it))).collect()
        }
        value => value,
    }
}
