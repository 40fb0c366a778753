//! The keys of a service.

use std::time::Duration;

use extensions::images::Timing;
use scheduler_core::Name;
use scheduler_core::spec::{
    Backoff, Checker, Count, Engine, HealthCheck, HostPort, ImageCheck, PortRef, Probe,
    ReadinessCheck, Restart, Rollout, Service, Task,
};

use crate::field::Field;
use crate::scope::Scope;

/// Default time between two checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Default time limit of a check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Default time in which a new instance may fail its health checks.
const CHECK_GRACE: Duration = Duration::from_secs(60);

/// Default number of consecutive failed health checks at which an instance is replaced.
const CHECK_FAILURES: u32 = 5;

/// Reads a service. `kept` is its number of instances if it sets none.
pub(super) fn read(
    field: &Field<'_>,
    name: Option<&Name>,
    task: &mut Task,
    kept: Option<u32>,
    scope: &Scope<'_>,
) -> Service {
    let instances = field.get("instances").gives("count");
    let count = instances.parse("a whole number or 'per-agent'", |text| match text {
        "per-agent" => Some(Count::PerAgent),
        text => text.parse().ok().map(Count::Fixed),
    });
    let health = field.get("health").gives("health_checks").one_or_more();
    let ready = field.get("ready").gives("readiness_checks").one_or_more();
    let checks = health.iter().enumerate();
    let health_checks: Vec<_> = checks
        .map(|(index, it)| health_check(it, index, task))
        .collect();
    let commands = health.iter().zip(&health_checks);
    for (check, _) in (commands.filter(|(_, it)| it.probe.is_command())).skip(1) {
        check.forbid("only one check can be a command: join the commands with &&");
    }
    let singleton = field.get("singleton");
    let is_singleton = singleton.is_on();
    let most = if is_singleton { 1 } else { u32::MAX };
    let count = count.unwrap_or(Count::Fixed(kept.unwrap_or(1).min(most)));
    if is_singleton && !matches!(count, Count::Fixed(0 | 1)) {
        singleton.forbid("needs 'instances' of 0 or 1");
    }
    let after = super::after::read(field, name, scope);
    let usual = Service::default();
    Service {
        count,
        health_checks,
        readiness_checks: ready.iter().map(|it| readiness_check(it, task)).collect(),
        rollout: rollout(&field.get("rollout"), task, count, is_singleton),
        unreachable: usual.unreachable.filter(|_| !is_singleton),
        backoff: backoff(&field.get("backoff")),
        dependencies: after.dependencies,
        jobs: after.jobs,
        until_started: after.until_started,
        restart: restart(&field.get("restart").gives("restart"), task),
        image_check: image_check(&field.get("image_health"), task),
        keeps_files: keeps_files(&field.get("keep_files"), task),
        ..usual
    }
}

/// Reads a flag, or the settings that replace those of the image's `HEALTHCHECK`.
fn image_check(field: &Field<'_>, task: &Task) -> ImageCheck {
    if task.image().is_none() {
        field.forbid("needs an 'image'");
    }
    if !field.value.is_object() {
        return if field.flag() == Some(false) {
            ImageCheck::Off
        } else {
            ImageCheck::default()
        };
    }
    ImageCheck::On(Timing {
        interval: field.get("interval").duration(),
        timeout: field.get("timeout").duration(),
        grace: field.get("grace").duration(),
        failures: field.get("failures").whole(),
    })
}

fn keeps_files(field: &Field<'_>, task: &Task) -> bool {
    if task.image().is_none() || task.engine() == Engine::Docker {
        field.forbid("needs an 'image', and the Mesos containerizer");
    }
    field.is_on()
}

/// Reads the policy. All but `always` choose the containerizer that can have them.
fn restart(field: &Field<'_>, task: &mut Task) -> Restart {
    let choices = [
        ("always", Restart::Always),
        ("on-failure", Restart::OnFailure),
        ("never", Restart::Never),
    ];
    let restart = field.choice(&choices).unwrap_or_default();
    if let Some(container) = &mut task.container
        && restart != Restart::Always
        && container.engine == Engine::Any
    {
        container.engine = Engine::Mesos;
    }
    restart
}

/// Reads the name of a port. The default is the first port.
fn port(field: &Field<'_>, task: &Task) -> PortRef {
    let find = |name: &str| {
        task.ports
            .iter()
            .position(|it| it.name.as_deref() == Some(name))
    };
    PortRef::Index(
        field
            .parse("the name of one of the 'ports'", find)
            .unwrap_or(0),
    )
}

/// Splits a check into the field with its path and an object with its settings. A check may be only
/// a path.
fn expand<'a>(check: &Field<'a>) -> (Field<'a>, Field<'a>) {
    match check.value.is_object() {
        true => (check.get("path"), check.clone()),
        false => (check.clone(), check.unset()),
    }
}

fn path(field: &Field<'_>) -> Option<String> {
    field.parse("a path such as /health", |it| {
        it.starts_with('/').then(|| it.to_owned())
    })
}

fn health_check(check: &Field<'_>, index: usize, task: &Task) -> HealthCheck {
    let (target, check) = expand(check);
    let (port, tls) = (port(&check.get("port"), task), check.get("tls"));
    let probe = match (command_probe(&check.get("command")), path(&target)) {
        (Some(command), _) => {
            for field in [target, check.get("port"), tls] {
                field.forbid("can't be combined with 'command'");
            }
            command
        }
        (None, Some(path)) => Probe::Http {
            port,
            path,
            tls: tls.is_on(),
        },
        (None, None) => {
            tls.forbid("needs a 'path'");
            Probe::Tcp(port)
        }
    };
    let failures = check.get("failures");
    let failures = failures.gives(&format!("health_checks/{index}/failures"));
    let failures = failures.whole().unwrap_or(CHECK_FAILURES);
    let kills = check.get("kill").flag().unwrap_or(true);
    HealthCheck {
        dials_like_proxy: task.proxied_port(&probe).is_some(),
        probe,
        checker: Checker::Any,
        grace: check.get("grace").duration().unwrap_or(CHECK_GRACE),
        interval: check.get("interval").duration().unwrap_or(CHECK_INTERVAL),
        timeout: check.get("timeout").duration().unwrap_or(CHECK_TIMEOUT),
        delay: Duration::ZERO,
        max_failures: if kills { failures } else { 0 },
        unhealthy_after: (!kills && failures > 0).then_some(failures),
    }
}

/// Reads a shell command, or a program with its arguments.
fn command_probe(field: &Field<'_>) -> Option<Probe> {
    if !field.value.is_array() {
        return field.text().map(Probe::Command);
    }
    let words = field.texts();
    if words
        .first()
        .is_some_and(|it| matches!(it.as_str(), "CMD" | "CMD-SHELL"))
    {
        field.refuse(
            "must start with the program: leave out Docker's CMD, or write a text for CMD-SHELL",
        );
    }
    Some(Probe::Program(words))
}

fn readiness_check(check: &Field<'_>, task: &Task) -> ReadinessCheck {
    let (target, check) = expand(check);
    ReadinessCheck {
        name: "ready".to_owned(),
        port: port(&check.get("port"), task),
        path: path(&target.required()).unwrap_or_default(),
        tls: check.get("tls").is_on(),
        interval: check.get("interval").duration().unwrap_or(CHECK_INTERVAL),
        timeout: check.get("timeout").duration().unwrap_or(CHECK_TIMEOUT),
        statuses: vec![200, 204],
    }
}

fn rollout(field: &Field<'_>, task: &Task, count: Count, is_singleton: bool) -> Rollout {
    let mut usual = Rollout::default();
    // An old instance must end before a new one can have its port or its volume.
    let has_fixed_port = task
        .ports
        .iter()
        .any(|it| matches!(it.host, HostPort::Fixed(_)));
    let get = |key| field.get(key).gives(&format!("rollout/{key}"));
    let starts_first = get("start_first").is_on();
    if is_singleton {
        (usual.min_healthy, usual.max_over) = (0.0, 0.0);
        for key in ["min_healthy", "max_over", "start_first"] {
            get(key).forbid("can't be combined with 'singleton', which stops first");
        }
    } else if task.has_persistent_volumes() && !starts_first {
        // One instance with volumes may always stop, so this also suits it before it is scaled up.
        usual.min_healthy = 0.5;
    } else if has_fixed_port {
        usual.min_healthy = if matches!(count, Count::Fixed(2..)) {
            0.5
        } else {
            0.0
        };
    }
    let revert = get("revert");
    let spares_data = revert.value.as_str() == Some("unless-written") && revert.text().is_some();
    Rollout {
        spares_data,
        min_healthy: get("min_healthy").number().unwrap_or(usual.min_healthy),
        max_over: get("max_over").number().unwrap_or(usual.max_over),
        min_uptime: get("min_uptime").duration().unwrap_or(usual.min_uptime),
        handover: get("handover").duration().unwrap_or(usual.handover),
        max_failures: get("max_failures").whole().or(usual.max_failures),
        early_failures: get("early_failures").whole(),
        starts_first,
        progress_timeout: get("timeout").duration().or(usual.progress_timeout),
        auto_revert: spares_data || revert.flag().unwrap_or(usual.auto_revert),
        canary: get("canary").whole().unwrap_or(usual.canary),
    }
}

fn backoff(field: &Field<'_>) -> Backoff {
    let usual = Backoff::default();
    Backoff {
        initial: field.get("initial").duration().unwrap_or(usual.initial),
        factor: field
            .get("factor")
            .gives("backoff/factor")
            .number()
            .unwrap_or(usual.factor),
        max: field.get("max").duration().unwrap_or(usual.max),
    }
}
