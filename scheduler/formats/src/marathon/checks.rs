//! Reads an app's health and readiness checks.

use std::time::Duration;

use scheduler_core::spec::{Checker, HealthCheck, PortRef, Probe, ReadinessCheck, Task};

use super::write_app;
use crate::field::Field;

#[derive(Clone, Copy)]
enum Protocol {
    Http { tls: bool },
    Tcp,
    Command,
}

const PROTOCOLS: &[(&str, (Protocol, Checker))] = &[
    ("HTTP", (Protocol::Http { tls: false }, Checker::Scheduler)),
    ("HTTPS", (Protocol::Http { tls: true }, Checker::Scheduler)),
    ("TCP", (Protocol::Tcp, Checker::Scheduler)),
    (
        "MESOS_HTTP",
        (Protocol::Http { tls: false }, Checker::Agent),
    ),
    (
        "MESOS_HTTPS",
        (Protocol::Http { tls: true }, Checker::Agent),
    ),
    ("MESOS_TCP", (Protocol::Tcp, Checker::Agent)),
    ("COMMAND", (Protocol::Command, Checker::Agent)),
];

pub(super) fn seconds(field: &Field<'_>, default: u64) -> Duration {
    field.duration().unwrap_or(Duration::from_secs(default))
}

/// Reads the path of a request. Marathon adds a missing slash.
pub(super) fn path(field: &Field<'_>) -> String {
    let path = field.clone().echo_text().text().unwrap_or_default();
    format!("/{}", path.strip_prefix('/').unwrap_or(&path))
}

pub(super) fn health_checks(app: &Field<'_>) -> Vec<HealthCheck> {
    let list = app.get("healthChecks");
    let checks = Vec::from_iter(list.items().map(|it| (health_check(&it), it)));
    let shown = checks.iter().map(|it| write_app::health_check(&it.0));
    list.echo(Some(Vec::from_iter(shown)));
    // The agent runs one check, and the scheduler the others. It can't run a command.
    let is_command = |it: &HealthCheck| matches!(it.probe, Probe::Command(_));
    let mut kept: Vec<HealthCheck> = Vec::new();
    for (check, field) in checks {
        if is_command(&check) && kept.iter().any(is_command) {
            field.ignore("only one COMMAND check runs, as in Marathon");
        } else {
            field.gives(&format!("health_checks/{}", kept.len()));
            kept.push(check);
        }
    }
    kept
}

fn health_check(check: &Field<'_>) -> HealthCheck {
    let protocol = check.get("protocol").choice(PROTOCOLS);
    let (protocol, checker) =
        protocol.unwrap_or((Protocol::Http { tls: false }, Checker::Scheduler));
    let index = PortRef::Index(check.get("portIndex").whole().unwrap_or(0));
    let port = check.get("port").whole().map_or(index, PortRef::Number);
    let (target, command) = (check.get("path").echo_text(), check.get("command"));
    let probe = match protocol {
        Protocol::Http { tls } => Probe::Http {
            port,
            path: path(&target),
            tls,
        },
        Protocol::Tcp => Probe::Tcp(port),
        Protocol::Command => {
            Probe::Command(command.get("value").required().text().unwrap_or_default())
        }
    };
    if matches!(probe, Probe::Command(_)) {
        for unused in [check.get("portIndex"), check.get("port")] {
            unused.echo(unused.whole::<u32>());
        }
    } else {
        command.ignore("the protocol is not COMMAND");
    }
    if !matches!(probe, Probe::Http { .. }) && target.value != "/" {
        target.ignore("the protocol is not HTTP");
    }
    check
        .get("ignoreHttp1xx")
        .only_echo_flag("the check waits for the final status");
    let version = check.get("ipProtocol").echo_text();
    if version.value != "IPv4" {
        version.ignore("checks use IPv4");
    }
    timed(check, probe, checker)
}

/// Reads the times and the limit of a health check.
pub(super) fn timed(check: &Field<'_>, probe: Probe, checker: Checker) -> HealthCheck {
    HealthCheck {
        probe,
        checker,
        grace: seconds(&check.get("gracePeriodSeconds"), 300),
        interval: seconds(&check.get("intervalSeconds"), 60),
        timeout: seconds(&check.get("timeoutSeconds"), 20),
        delay: seconds(&check.get("delaySeconds"), 15),
        max_failures: check.get("maxConsecutiveFailures").whole().unwrap_or(3),
        unhealthy_after: None,
        dials_like_proxy: false,
    }
}

pub(super) fn readiness_checks(app: &Field<'_>, task: &Task) -> Vec<ReadinessCheck> {
    let checks = app.get("readinessChecks").gives("readiness_checks").items();
    checks.map(|check| readiness_check(&check, task)).collect()
}

fn readiness_check(check: &Field<'_>, task: &Task) -> ReadinessCheck {
    let field = check.get("portName");
    let name = field.text().unwrap_or_else(|| "http-api".to_owned());
    let index = task
        .ports
        .iter()
        .position(|it| it.name.as_ref() == Some(&name));
    if index.is_none() {
        field.refuse(format!(
            "must be the name of a port, but none is called '{name}'"
        ));
    }
    check
        .get("preserveLastResponse")
        .only_echo_flag("responses are not kept");
    let statuses = check.get("httpStatusCodesForReady");
    let tls = check
        .get("protocol")
        .choice(&[("HTTP", false), ("HTTPS", true)]);
    ReadinessCheck {
        name: check
            .get("name")
            .text()
            .unwrap_or_else(|| "readinessCheck".to_owned()),
        port: PortRef::Index(index.unwrap_or(0)),
        path: path(&check.get("path")),
        tls: tls.unwrap_or(false),
        interval: seconds(&check.get("intervalSeconds"), 30),
        timeout: seconds(&check.get("timeoutSeconds"), 10),
        statuses: match statuses.is_blank() {
            true => vec![200],
            false => statuses.items().filter_map(|it| it.whole()).collect(),
        },
    }
}
