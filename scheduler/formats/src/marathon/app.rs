//! Reads an app.

use std::collections::BTreeMap;
use std::time::Duration;

use scheduler_core::spec::{
    Backoff, Command, Count, Engine, EnvValue, KillOrder, Kind, Resources, Rollout, Service, Spec,
    Task, Unreachable, VolumeSource,
};
use serde_json::json;

use super::secrets::{Secrets, secret, secrets};
use super::{
    NO_PODS, checks, container, dependencies, network, resolve, within_limit, without_nulls,
};
use crate::field::{Field, number};
use crate::{Definitions, constraints};

pub(super) const ONE_ROLE: &str = "the scheduler's --role and --group_roles decide";

pub(super) const NO_CHECK: &str = "use a health check";

/// The keys of an exported app that describe its state.
const STATE_KEYS: &[&str] = &[
    "deployments",
    "lastTaskFailure",
    "readinessCheckResults",
    "taskStats",
    "tasks",
    "tasksHealthy",
    "tasksRunning",
    "tasksStaged",
    "tasksStats",
    "tasksUnhealthy",
    "version",
    "versionInfo",
];

pub(crate) fn add_app(app: &Field<'_>, base: &str, found: &mut Definitions) {
    if app.has("containers") {
        return app.refuse(NO_PODS);
    }
    let id = app.get("id").required().gives("name");
    let path = id
        .text()
        .and_then(|it| within_limit(&id, resolve(base, &it)));
    let name = path.as_ref().and_then(|path| id.name_of(path));
    let task = task(app);
    let service = service(app, &path.unwrap_or_default(), &task);
    app.skip(STATE_KEYS);
    report_unsupported(app);
    let spec = Spec {
        task,
        kind: Kind::Service(service),
        notes: BTreeMap::new(),
        concealed: [].into(),
    };
    found.add(app, name, spec, super::definition);
}

fn report_unsupported(app: &Field<'_>) {
    let executor = app.get("executor").echo_text();
    if executor.value != "//cmd" {
        executor.forbid("custom executors are not supported");
    }
    report_role(app);
    app.get("storeUrls")
        .forbid("is not supported: list the files in 'fetch'");
    let residency = app.get("residency");
    residency.ignore("an instance with persistent volumes always waits for its agent");
    let text = |key| residency.value.get(key).and_then(|it| it.as_str());
    let timeout = residency.value.get("relaunchEscalationTimeoutSeconds");
    let known = json!({
        "taskLostBehavior": text("taskLostBehavior"),
        "relaunchEscalationTimeoutSeconds": timeout.and_then(|it| it.as_i64()),
    });
    residency.echo(residency.is_set().then(|| without_nulls(known)));
    app.get("check").only_echo(NO_CHECK);
    app.get("executorResources")
        .only_echo("tasks have no executor of their own");
}

pub(super) fn report_role(owner: &Field<'_>) {
    let role = owner.get("role").echo_text();
    if role.value != "*" {
        role.ignore(ONE_ROLE);
    }
}

pub(super) fn tty(owner: &Field<'_>) -> bool {
    let tty = owner.get("tty");
    // Early versions have an object with the terminal's size.
    let is_on = tty.value.is_object() || tty.is_on();
    tty.echo(tty.is_set().then_some(is_on));
    is_on
}

fn task(app: &Field<'_>) -> Task {
    let secrets = secrets(app);
    let amount = |key, default| {
        let field = app.get(key).gives(&format!("resources/{key}"));
        field.number().unwrap_or(default)
    };
    let (networked, settings) = (network::read(app), app.get("container"));
    let container = container::container(&settings, &secrets, &networked.network);
    let is_docker = container
        .as_ref()
        .is_some_and(|it| it.engine == Engine::Docker);
    if is_docker && !networked.network_labels.is_empty() {
        app.get("networks")
            .warn("has labels, which Docker doesn't get");
    }
    let linux = settings.get("linuxInfo");
    if is_docker {
        linux.only_echo("it needs the type MESOS. Docker has 'parameters' for this");
    }
    let (list, mut disks) = (settings.get("volumes").gives("volumes"), BTreeMap::new());
    let volumes = list
        .items()
        .filter_map(|it| container::volume(&it, &secrets, &mut disks));
    let roles = app.get("acceptedResourceRoles").gives("accepted_roles");
    Task {
        command: command(app),
        container,
        resources: Resources {
            cpus: amount("cpus", 1.0),
            mem: amount("mem", 128.0),
            disk: amount("disk", 0.0),
            gpus: app.get("gpus").whole().unwrap_or(0),
        },
        limits: limits(&app.get("resourceLimits")),
        env: env(&app.get("env").gives("env"), &secrets),
        labels: app.get("labels").text_map(),
        user: app.get("user").echo_text().filled(),
        fetch: container::fetch(app, container::download),
        volumes: volumes.collect(),
        disks,
        constraints: constraints::read(app),
        accepted_roles: roles.texts(),
        kill_grace: app.get("taskKillGracePeriodSeconds").duration(),
        tty: tty(app),
        linux: (!is_docker)
            .then(|| container::linux(linux.gives("linux")))
            .flatten(),
        ..networked
    }
}

fn command(app: &Field<'_>) -> Command {
    let (cmd, args) = (app.get("cmd").gives("command"), app.get("args"));
    match (cmd.filled(), args.texts()) {
        (Some(text), _) => {
            args.forbid("can't be combined with 'cmd'");
            Command::Shell(text)
        }
        (None, words) if words.is_empty() => Command::OfImage,
        (None, words) => Command::Arguments(words),
    }
}

pub(super) fn limits(field: &Field<'_>) -> BTreeMap<String, Option<f64>> {
    let parse = |text: &str| match text {
        "unlimited" => Some(None),
        text => number(text).map(Some),
    };
    let read = |(key, limit): (String, Field<'_>)| {
        let limit = limit.gives(&format!("limits/{key}"));
        Some((key, limit.parse("a number or 'unlimited'", parse)?))
    };
    field.entries().filter_map(read).collect()
}

pub(super) fn env(env: &Field<'_>, secrets: &Secrets) -> BTreeMap<String, EnvValue> {
    let read = |(key, it): (_, Field<'_>)| match it.value.is_object() {
        true => Some((
            key,
            EnvValue::Secret(secret(&it.get("secret").required(), secrets)?),
        )),
        false => Some((key, EnvValue::Text(it.text().unwrap_or_default()))),
    };
    env.entries().filter_map(read).collect()
}

fn service(app: &Field<'_>, path: &str, task: &Task) -> Service {
    let delays = ["backoffSeconds", "backoffFactor", "maxLaunchDelaySeconds"];
    Service {
        count: Count::Fixed(app.get("instances").gives("count").whole().unwrap_or(1)),
        health_checks: checks::health_checks(app),
        readiness_checks: checks::readiness_checks(app, task),
        rollout: rollout(&app.get("upgradeStrategy"), task),
        backoff: backoff(app, delays),
        unreachable: unreachable(app, task),
        kill_order: kill_order(app),
        dependencies: dependencies(app, &resolve(path, "..")),
        ..Service::default()
    }
}

/// Reads a backoff from these keys, which differ between apps and pods.
pub(super) fn backoff(owner: &Field<'_>, [initial, factor, max]: [&'static str; 3]) -> Backoff {
    let factor = owner.get(factor).gives("backoff/factor");
    Backoff {
        initial: checks::seconds(&owner.get(initial), 1),
        factor: factor.number().unwrap_or(1.15),
        max: checks::seconds(&owner.get(max), 300),
    }
}

pub(super) fn kill_order(owner: &Field<'_>) -> KillOrder {
    let orders = [
        ("YOUNGEST_FIRST", KillOrder::YoungestFirst),
        ("OLDEST_FIRST", KillOrder::OldestFirst),
    ];
    let order = owner.get("killSelection").gives("kill_order");
    order.choice(&orders).unwrap_or_default()
}

/// Reads an `upgradeStrategy`. As in Marathon, a deployment never fails by itself.
pub(super) fn rollout(strategy: &Field<'_>, task: &Task) -> Rollout {
    let mut sources = task.volumes.iter().map(|it| &it.source);
    let has_external = sources.any(|it| matches!(it, VolumeSource::External { .. }));
    let (min_healthy, max_over) = match has_external || task.has_persistent_volumes() {
        true => (0.5, 0.0),
        false => (1.0, 1.0),
    };
    let read = |key, model_path| strategy.get(key).gives(model_path).number();
    Rollout {
        min_healthy: read("minimumHealthCapacity", "rollout/min_healthy").unwrap_or(min_healthy),
        max_over: read("maximumOverCapacity", "rollout/max_over").unwrap_or(max_over),
        min_uptime: Duration::ZERO,
        max_failures: None,
        progress_timeout: None,
        auto_revert: false,
        spares_data: false,
        ..Rollout::default()
    }
}

pub(super) fn unreachable(owner: &Field<'_>, task: &Task) -> Option<Unreachable> {
    let strategy = owner.get("unreachableStrategy").gives("unreachable");
    if strategy.value == "disabled" || !strategy.is_set() && task.has_persistent_volumes() {
        return None;
    }
    let replace_after = strategy
        .get("inactiveAfterSeconds")
        .duration()
        .unwrap_or_default();
    Some(Unreachable {
        replace_after,
        forget_after: strategy
            .get("expungeAfterSeconds")
            .duration()
            .unwrap_or(replace_after),
    })
}
