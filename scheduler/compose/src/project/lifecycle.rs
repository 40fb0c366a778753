//! Reads when a service starts, how often it runs, and when it is healthy.

use std::collections::BTreeMap;
use std::time::Duration;

use super::service::{duration, either};
use crate::node::{At, Field, Value};

/// Docker's default for both the interval and the timeout of a check.
const CHECK_TIME: Duration = Duration::from_secs(30);

/// Docker's default number of failed checks after which a container is unhealthy.
const CHECK_RETRIES: u32 = 3;

#[derive(Debug)]
pub(crate) struct Lifecycle {
    pub(crate) dependencies: BTreeMap<String, At<Dependency>>,
    /// `None` if the file doesn't say.
    pub(crate) restart: Option<At<Restart>>,
    pub(crate) mode: At<Mode>,
    pub(crate) replicas: Option<At<u32>>,
    /// `None` if the file doesn't say.
    pub(crate) update_order: Option<At<UpdateOrder>>,
    pub(crate) check: Option<At<HealthCheck>>,
    /// The use of the image's `HEALTHCHECK`, if the file has a `healthcheck` without a command.
    pub(crate) image_check: Option<At<ImageCheck>>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Dependency {
    pub(crate) condition: Condition,
    pub(crate) is_required: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Condition {
    Started,
    Healthy,
    Completed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Restart {
    Never,
    /// With the most restarts, if they are limited.
    OnFailure(Option<u32>),
    Always,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Replicated,
    Global,
    Job,
}

/// The order in which an old instance ends and its successor starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UpdateOrder {
    StartFirst,
    StopFirst,
}

#[derive(Debug)]
pub(crate) struct HealthCheck {
    pub(crate) test: Test,
    pub(crate) interval: Duration,
    pub(crate) timeout: Duration,
    pub(crate) start_period: Duration,
    pub(crate) retries: u32,
}

#[derive(Debug)]
pub(crate) enum ImageCheck {
    Disabled,
    /// The settings that replace the image's.
    Adjusted {
        interval: Option<Duration>,
        timeout: Option<Duration>,
        start_period: Option<Duration>,
        retries: Option<u32>,
    },
}

#[derive(Debug)]
pub(crate) enum Test {
    Shell(String),
    Program(Vec<String>),
}

impl Lifecycle {
    pub(super) fn read(service: Field<'_>, links: &[At<(String, String)>]) -> Self {
        let mut dependencies = BTreeMap::new();
        for link in links {
            let value = Dependency {
                condition: Condition::Started,
                is_required: true,
            };
            dependencies.insert(
                link.value.0.clone(),
                At {
                    place: link.place.clone(),
                    value,
                },
            );
        }
        let written = service.get("depends_on").entries();
        dependencies
            .extend(written.filter_map(|(name, it)| Some((name.to_owned(), dependency(it)?))));
        let deploy = service.get("deploy");
        let mode =
            deploy
                .get("mode")
                .parse("replicated, global or replicated-job", |it| match it {
                    "replicated" => Some(Mode::Replicated),
                    "global" => Some(Mode::Global),
                    "replicated-job" => Some(Mode::Job),
                    _ => None,
                });
        let check = health_check(service.get("healthcheck"));
        Self {
            image_check: image_check(service.get("healthcheck")).filter(|_| check.is_none()),
            dependencies,
            restart: restart_policy(deploy.get("restart_policy"))
                .or(restart(service.get("restart"))),
            mode: deploy.get("mode").at(mode.unwrap_or(Mode::Replicated)),
            replicas: either(service.get("scale"), deploy.get("replicas"), |it| {
                Some(it.at(it.whole()?))
            }),
            update_order: update_order(deploy.get("update_config").get("order")),
            check,
        }
    }
}

fn update_order(field: Field<'_>) -> Option<At<UpdateOrder>> {
    field.filled()?;
    let order = field.parse("start-first or stop-first", |text| match text {
        "start-first" => Some(UpdateOrder::StartFirst),
        "stop-first" => Some(UpdateOrder::StopFirst),
        _ => None,
    });
    Some(field.at(order?))
}

fn dependency(field: Field<'_>) -> Option<At<Dependency>> {
    let wanted = "service_started, service_healthy or service_completed_successfully";
    let condition = field.required("condition").parse(wanted, |it| match it {
        "service_started" => Some(Condition::Started),
        "service_healthy" => Some(Condition::Healthy),
        "service_completed_successfully" => Some(Condition::Completed),
        _ => None,
    })?;
    let is_required = field.get("required").flag().unwrap_or(true);
    Some(field.at(Dependency {
        condition,
        is_required,
    }))
}

fn restart(field: Field<'_>) -> Option<At<Restart>> {
    field.filled()?;
    let restart = field.parse(
        "no, always, unless-stopped, on-failure or on-failure:N",
        |it| match it {
            "no" | "none" => Some(Restart::Never),
            "always" | "unless-stopped" | "any" => Some(Restart::Always),
            "on-failure" => Some(Restart::OnFailure(None)),
            _ => Some(Restart::OnFailure(Some(
                it.strip_prefix("on-failure:")?.parse().ok()?,
            ))),
        },
    );
    Some(field.at(restart?))
}

fn restart_policy(policy: Field<'_>) -> Option<At<Restart>> {
    let (mut restart, attempts) = (restart(policy.get("condition")), policy.get("max_attempts"));
    match restart.as_mut().map(|it| &mut it.value) {
        Some(Restart::OnFailure(most)) => *most = attempts.whole(),
        _ if attempts.is_set() => attempts.warn("has no effect without `condition: on-failure`"),
        _ => {}
    }
    restart
}

fn health_check(field: Field<'_>) -> Option<At<HealthCheck>> {
    if !field.is_set() || field.get("disable").is_on() {
        return None;
    }
    let time = |key| time(field, key);
    Some(field.at(HealthCheck {
        interval: time("interval").unwrap_or(CHECK_TIME),
        timeout: time("timeout").unwrap_or(CHECK_TIME),
        start_period: time("start_period").unwrap_or_default(),
        retries: retries(field).unwrap_or(CHECK_RETRIES),
        test: test(field.get("test"))?,
    }))
}

fn image_check(field: Field<'_>) -> Option<At<ImageCheck>> {
    let is_disabled = field.get("disable").is_on() || field.get("test").is_set();
    field.is_set().then(|| {
        field.at(match is_disabled {
            true => ImageCheck::Disabled,
            false => ImageCheck::Adjusted {
                interval: time(field, "interval"),
                timeout: time(field, "timeout"),
                start_period: time(field, "start_period"),
                retries: retries(field),
            },
        })
    })
}

/// Reads a time of a check. Zero stands for the default.
fn time(check: Field<'_>, key: &str) -> Option<Duration> {
    duration(check.get(key))
        .map(|it| it.value)
        .filter(|it| !it.is_zero())
}

fn retries(check: Field<'_>) -> Option<u32> {
    check.get("retries").whole().filter(|it| *it > 0)
}

fn test(field: Field<'_>) -> Option<Test> {
    if !matches!(field.value(), Value::List(_)) {
        return Some(Test::Shell(field.text()?.to_owned()));
    }
    let words: Vec<_> = field.items().filter_map(Field::text).collect();
    let program = |words: &[&str]| {
        Some(Test::Program(
            words.iter().map(|it| (*it).to_owned()).collect(),
        ))
    };
    match &words[..] {
        ["NONE", ..] => None,
        ["CMD-SHELL", script] => Some(Test::Shell((*script).to_owned())),
        ["CMD-SHELL", rest @ ..] if !rest.is_empty() => {
            program(&[&["/bin/sh", "-c"][..], rest].concat())
        }
        ["CMD", rest @ ..] if !rest.is_empty() => program(rest),
        _ => {
            field.refuse("must be a text, [CMD, PROGRAM, …], [CMD-SHELL, SCRIPT] or [NONE]");
            None
        }
    }
}
