//! Decides which services are jobs, and translates `depends_on`, `restart` and `healthcheck`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};

use super::definition::Definition;
use super::time;
use crate::node::At;
use crate::project::lifecycle::{
    Condition, HealthCheck, ImageCheck, Lifecycle, Mode, Restart, Test, UpdateOrder,
};
use crate::project::{Project, Service};
use crate::report::Report;

/// The further attempts of a job that Docker would restart for ever, and the seconds between them.
const JOB_RETRIES: u32 = 20;
const JOB_RETRY_DELAY_SECONDS: u32 = 5;

/// The failures that a rollout allows a service while its database is starting too, and the longest delay
/// after one. Together they give it about two minutes.
const EARLY_FAILURES: u32 = 15;
const EARLY_DELAY_SECONDS: u32 = 10;

/// The short form's default for `rollout.timeout`.
const ROLLOUT_TIMEOUT: Duration = Duration::from_secs(600);

/// The most failures that the short form allows a check with `kill: false`.
const MAX_CHECK_FAILURES: u32 = 500;

pub(super) struct Order<'a> {
    project: &'a Project,
    report: &'a Report,
    jobs: BTreeSet<&'a str>,
    /// The services on which others depend.
    awaited: BTreeSet<&'a str>,
}

impl<'a> Order<'a> {
    pub(super) fn new(project: &'a Project, report: &'a Report) -> Self {
        check_cycles(project, report);
        let dependencies = project
            .services
            .values()
            .flat_map(|it| &it.lifecycle.dependencies);
        let awaited: BTreeSet<_> = dependencies
            .map(|(name, it)| (name.as_str(), it.value.condition))
            .collect();
        let as_job = |(name, service): (&'a String, &Service)| {
            let name = name.as_str();
            let is_awaited = |condition| awaited.contains(&(name, condition));
            let Lifecycle {
                restart,
                check,
                mode,
                replicas,
                ..
            } = &service.lifecycle;
            let seems_to_end = restart
                .as_ref()
                .is_some_and(|it| it.value == Restart::Never)
                && service.ports.is_empty()
                && check.is_none()
                && !is_awaited(Condition::Started)
                && !is_awaited(Condition::Healthy)
                && runs_once(&service.lifecycle);
            let must_end = is_awaited(Condition::Completed) || mode.value == Mode::Job;
            // Files switch a service off in this way. It stays a service, without instances.
            let is_off = replicas.as_ref().is_some_and(|it| it.value == 0);
            if let Some(restart) = restart.as_ref().filter(|_| seems_to_end && !must_end) {
                report.warn(
                    &restart.place,
                    "makes the service a job, which the deployment waits for. Remove this key if it keeps running",
                );
            }
            (seems_to_end || must_end && !is_off).then_some(name)
        };
        let jobs = project.services.iter().filter_map(as_job).collect();
        Self {
            project,
            report,
            jobs,
            awaited: awaited.iter().map(|it| it.0).collect(),
        }
    }

    pub(super) fn is_job(&self, name: &str) -> bool {
        self.jobs.contains(name)
    }

    pub(super) fn add(
        &self,
        name: &str,
        service: &Service,
        group: &str,
        definition: &mut Definition,
    ) {
        self.add_dependencies(&service.lifecycle, group, definition);
        if self.is_job(name) {
            self.add_job(service, definition);
        } else {
            self.add_service(name, service, definition);
        }
    }

    fn add_dependencies(&self, lifecycle: &Lifecycle, group: &str, definition: &mut Definition) {
        for (
            name,
            At {
                place,
                value: dependency,
            },
        ) in &lifecycle.dependencies
        {
            let Some(awaited) = self.project.services.get(name) else {
                let unknown = "names no service of the project";
                match (self.project.disabled.contains(name), dependency.is_required) {
                    (false, true) => self.report.refuse(place, unknown),
                    // The output of `docker compose config` lacks the services of other profiles.
                    (false, false) => self.report.warn(place, unknown),
                    (true, true) => self.report.refuse(place, "names a service of another profile: add its --profile, or `required: false`"),
                    (true, false) => {}
                }
                continue;
            };
            let is_unchecked = matches!(
                awaited.lifecycle.image_check,
                Some(At {
                    value: ImageCheck::Disabled,
                    ..
                })
            );
            if dependency.condition == Condition::Healthy && is_unchecked {
                self.report.warn(
                    place,
                    &format!(
                        "can't wait for the health of {name}, whose `healthcheck` is disabled"
                    ),
                );
            }
            // Without the slash, the name would first be looked for inside the group.
            let name = format!("/{group}/{name}");
            match dependency.condition {
                Condition::Started => {
                    definition.push("after", place, json!({"name": name, "until": "started"}))
                }
                Condition::Healthy | Condition::Completed => definition.push("after", place, name),
            }
        }
    }

    fn add_job(&self, service: &Service, definition: &mut Definition) {
        let lifecycle = &service.lifecycle;
        definition.set("on_deploy", &service.place, true);
        definition.set("resume", &service.place, true);
        if let Some(At { place, value }) = lifecycle
            .restart
            .as_ref()
            .filter(|it| it.value != Restart::Never)
        {
            let retries = if let Restart::OnFailure(Some(most @ 1..)) = value {
                *most
            } else {
                JOB_RETRIES
            };
            definition.set("retries", place, retries);
            definition.set("retry_delay", place, JOB_RETRY_DELAY_SECONDS);
        }
        if let Some(check) = &lifecycle.check {
            self.report.warn(
                &check.place,
                "has no effect: the service runs to its end, as a job",
            );
        }
        if !runs_once(lifecycle) {
            let place = lifecycle
                .replicas
                .as_ref()
                .map_or(&lifecycle.mode.place, |it| &it.place);
            self.report.refuse(
                place,
                "is not supported for a service that runs to its end: remove it",
            );
        }
    }

    fn add_service(&self, name: &str, service: &Service, definition: &mut Definition) {
        let lifecycle = &service.lifecycle;
        let restart = lifecycle.restart.as_ref().map(|it| it.value);
        let restart_place = lifecycle
            .restart
            .as_ref()
            .map_or(&service.place, |it| &it.place);
        if lifecycle.mode.value == Mode::Global {
            definition.set("instances", &lifecycle.mode.place, "per-agent");
        } else {
            definition.copy("instances", lifecycle.replicas.as_ref());
            // Without ports, a check or dependants, it is probably a set-up script, which must run only once.
            let may_be_script = service.ports.is_empty()
                && lifecycle.check.is_none()
                && !self.awaited.contains(name);
            match restart {
                Some(Restart::Always) => {}
                None if may_be_script => definition.set("restart", restart_place, "never"),
                _ => definition.set("restart", restart_place, "on-failure"),
            }
        }
        if let Some(check) = &lifecycle.image_check {
            definition.set("image_health", &check.place, image_health(&check.value));
        }
        definition.set("keep_files", &service.place, true);
        if matches!(
            restart,
            Some(Restart::Never | Restart::OnFailure(Some(1..)))
        ) {
            self.report.warn(
                restart_place,
                "doesn't limit restarts: a service that fails is always started again",
            );
        }
        // Such a service relies on Docker to restart it until the others are ready.
        let may_start_early = match restart {
            Some(Restart::OnFailure(_)) => true,
            Some(Restart::Always) => lifecycle
                .dependencies
                .values()
                .any(|it| it.value.condition == Condition::Started),
            Some(Restart::Never) | None => false,
        };
        if may_start_early {
            definition.set(
                "backoff",
                restart_place,
                json!({"max": EARLY_DELAY_SECONDS}),
            );
        }
        let slow_check = lifecycle
            .check
            .as_ref()
            .map(|it| add_check(it, definition))
            .filter(|it| *it > ROLLOUT_TIMEOUT);
        let order = lifecycle.update_order.as_ref().map(|order| order.value);
        let none = (order == Some(UpdateOrder::StopFirst)).then_some(0);
        let starts_first = order == Some(UpdateOrder::StartFirst);
        let rollout = json!({
            "early_failures": may_start_early.then_some(EARLY_FAILURES),
            "timeout": slow_check.map(time),
            "min_healthy": none,
            "max_over": none,
            "start_first": starts_first.then_some(true),
            "revert": (!starts_first).then_some("unless-written"),
        });
        definition.set("rollout", &service.place, rollout);
        if let Some(order) = &lifecycle.update_order {
            definition.locate("/rollout/start_first", &order.place);
        }
    }
}

fn runs_once(lifecycle: &Lifecycle) -> bool {
    lifecycle.mode.value != Mode::Global
        && lifecycle.replicas.as_ref().is_none_or(|it| it.value == 1)
}

fn image_health(check: &ImageCheck) -> Value {
    match *check {
        ImageCheck::Disabled => json!(false),
        ImageCheck::Adjusted {
            interval,
            timeout,
            start_period,
            retries,
        } => json!({
            "interval": interval.map(time),
            "timeout": timeout.map(time),
            "grace": start_period.map(time),
            "failures": retries,
        }),
    }
}

/// Adds a health check, and returns the time after which it has judged a new instance.
fn add_check(
    At {
        place,
        value: check,
    }: &At<HealthCheck>,
    definition: &mut Definition,
) -> Duration {
    let failures = check.retries.min(MAX_CHECK_FAILURES);
    let health = json!({
        "command": match &check.test {
            Test::Shell(script) => json!(script),
            Test::Program(words) => json!(words),
        },
        "interval": time(check.interval),
        "timeout": time(check.timeout),
        "grace": time(check.start_period),
        "failures": failures,
        "kill": false,
    });
    definition.set("health", place, health);
    check.start_period + (check.interval + check.timeout) * (failures + 1)
}

/// Refuses one dependency of a cycle, if there is any.
fn check_cycles(project: &Project, report: &Report) {
    let mut finished = BTreeSet::new();
    for name in project.services.keys() {
        // The way from this service, and the dependencies that are left at each step.
        let dependencies = |name: &str| {
            project
                .services
                .get(name)
                .map(|it| it.lifecycle.dependencies.iter())
        };
        let mut way: Vec<_> = dependencies(name)
            .map(|it| (name, it))
            .into_iter()
            .collect();
        let mut positions = BTreeMap::from([(name, 0)]);
        while let Some((current, left)) = way.last_mut() {
            let Some((next, dependency)) = left.find(|it| !finished.contains(it.0)) else {
                finished.insert(*current);
                way.pop();
                continue;
            };
            if let Some(start) = positions.insert(next, way.len()) {
                let names: Vec<_> = way.iter().skip(start).map(|it| it.0.as_str()).collect();
                let message = format!(
                    "closes a cycle, {} -> {next}: remove one of these dependencies",
                    names.join(" -> ")
                );
                return report.refuse(&dependency.place, &message);
            }
            match dependencies(next) {
                Some(further) => way.push((next, further)),
                None => _ = finished.insert(next),
            }
        }
    }
}
