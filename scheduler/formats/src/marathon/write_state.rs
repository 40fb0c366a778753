//! Writes tasks, deployments and the launch queue.

use scheduler_core::Timestamp;
use scheduler_core::state::{
    Action, ActionKind, Deployment, Failure, Health, Instance, Phase, Shortage, State, Workload,
};
use serde_json::{Value, json};

use super::write_app::{app, extended};
use super::{id, pod, without_nulls};

/// The optional parts of an app. Its counts, deployments and last failure are always there.
#[derive(Debug, Clone, Copy, Default)]
pub struct Embed {
    /// Its `tasks`.
    pub tasks: bool,
    /// Its `readinessCheckResults`.
    pub readiness: bool,
}

fn time(time: Option<Timestamp>) -> Option<String> {
    time.map(|it| it.to_string())
}

/// Writes a service with its state.
pub fn app_with_state(workload: &Workload, embed: Embed) -> Value {
    let counts = workload.counts();
    let tasks = workload.instances.values().map(|it| task(workload, it));
    let state = json!({
        "tasksStaged": counts.staged,
        "tasksRunning": counts.running,
        "tasksHealthy": counts.healthy,
        "tasksUnhealthy": counts.unhealthy,
        "deployments": workload.deployment.iter().map(|id| json!({"id": id})).collect::<Value>(),
        "lastTaskFailure": workload.last_failure.as_ref().map(|it| failure(workload, it)),
        "tasks": embed.tasks.then(|| tasks.collect::<Value>()),
        "readinessCheckResults": embed.readiness.then(|| readiness(workload)),
    });
    extended(app(workload, &workload.current), state)
}

/// Writes the numbers and ages of a service's tasks. As in Marathon, empty selections are left out.
pub fn task_stats(workload: &Workload, now: Timestamp) -> Value {
    let current = &workload.current;
    let of = |is_selected: &dyn Fn(&Instance) -> bool| {
        let tasks = Vec::from_iter(workload.tasks().filter(|it| is_selected(it)));
        (!tasks.is_empty()).then(|| json!({"stats": statistics(&tasks, now)}))
    };
    without_nulls(json!({
        "totalSummary": of(&|_| true),
        "startedAfterLastScaling": of(&|it| it.staged >= current.version),
        "withLatestConfig": of(&|it| it.config == current.config),
        "withOutdatedConfig": of(&|it| it.config != current.config),
    }))
}

fn statistics(tasks: &[&Instance], now: Timestamp) -> Value {
    let running = || tasks.iter().filter(|it| it.phase == Phase::Running);
    let with_health = |alive| {
        running()
            .filter(|it| it.is_healthy() == Some(alive))
            .count()
    };
    let is_staged = |it: &&&Instance| matches!(it.phase, Phase::Staging | Phase::Starting);
    let mut ages = Vec::from_iter(running().filter_map(|it| Some(now.since(it.started?))));
    ages.sort_unstable();
    let life_time = ages.get(ages.len() / 2).map(|median| {
        let average = ages.iter().map(|it| it.as_secs_f64()).sum::<f64>() / ages.len() as f64;
        json!({"averageSeconds": average, "medianSeconds": median.as_secs_f64()})
    });
    without_nulls(json!({
        "counts": {
            "staged": tasks.iter().filter(is_staged).count(),
            "running": running().count(),
            "healthy": with_health(true),
            "unhealthy": with_health(false),
        },
        "lifeTime": life_time,
    }))
}

fn failure(workload: &Workload, failure: &Failure) -> Value {
    json!({
        "appId": id(&workload.name),
        "taskId": failure.task_id,
        "host": failure.host,
        "slaveId": failure.agent_id,
        "state": failure.state,
        "message": failure.message,
        "timestamp": failure.time.to_string(),
        "version": failure.version.to_string(),
    })
}

fn readiness(workload: &Workload) -> Value {
    let results = workload.tasks().flat_map(|instance| {
        let service = workload.spec_of(instance).service();
        let checks = service.into_iter().flat_map(|it| &it.readiness_checks);
        checks.zip(&instance.ready).map(
            |(check, ready)| json!({"name": check.name, "taskId": instance.task_id, "ready": ready}),
        )
    });
    results.collect()
}

/// Writes an instance's task. One that only keeps its volumes has no ports, times and results.
pub fn task(workload: &Workload, instance: &Instance) -> Value {
    // Traefik sends requests to every `TASK_RUNNING`, healthy or not. So unlike in Marathon, a task
    // is starting until each of its health checks has passed once.
    let is_unproven = |it: &Health| it.first_success.is_none() && it.alive != Some(true);
    let phase = match instance.phase {
        Phase::Running if instance.health.iter().any(is_unproven) => Phase::Starting,
        phase => phase,
    };
    let result = |health: &Health| {
        Some(json!({
            "alive": health.alive?,
            "consecutiveFailures": health.failures,
            "firstSuccess": time(health.first_success),
            "lastSuccess": time(health.last_success),
            "lastFailure": time(health.last_failure),
            "lastFailureCause": health.last_failure_cause,
            "instanceId": instance.id,
        }))
    };
    let ports = &workload.spec_of(instance).task.ports;
    let stopped = without_nulls(json!({
        "id": instance.task_id,
        "appId": id(&workload.name),
        "host": instance.agent.host,
        "slaveId": instance.agent.id,
        "region": instance.agent.attributes.get("@region"),
        "zone": instance.agent.attributes.get("@zone"),
        "ports": [],
        "servicePorts": ports.iter().filter(|it| !it.loopback && !it.is_direct).map(|it| it.service).collect::<Value>(),
        "ipAddresses": [],
        "state": phase.task_state().as_str_name(),
        "healthCheckResults": [],
        "localVolumes": local_volumes(workload, instance),
    }));
    if phase == Phase::Idle {
        return stopped;
    }
    let running = json!({
        "ports": instance.ports.iter().flatten().collect::<Vec<_>>(),
        "ipAddresses": ip_addresses(instance),
        "stagedAt": instance.staged.to_string(),
        "startedAt": time(instance.started),
        "version": instance.version.to_string(),
        "healthCheckResults": instance.health.iter().filter_map(result).collect::<Value>(),
    });
    extended(stopped, running)
}

/// Writes an instance's persistent volumes.
pub(super) fn local_volumes(workload: &Workload, instance: &Instance) -> Value {
    let write = |(path, volume)| json!({"runSpecId": id(&workload.name), "containerPath": path, "uuid": volume, "persistenceId": volume});
    instance.volumes.iter().map(write).collect()
}

/// Writes the addresses of an instance's container.
pub fn ip_addresses(instance: &Instance) -> Value {
    let address = |address: &String| {
        let protocol = if address.contains(':') {
            "IPv6"
        } else {
            "IPv4"
        };
        json!({"ipAddress": address, "protocol": protocol})
    };
    instance.addresses.iter().map(address).collect()
}

fn is_pod(action: &Action, state: &State) -> bool {
    let workload = state.workloads.get(&action.name);
    workload.is_some_and(|it| it.spec().is_pod())
}

fn action(action: &Action, state: &State) -> Value {
    let verb = match action.kind {
        ActionKind::Start => "Start",
        ActionKind::Scale => "Scale",
        ActionKind::Restart => "Restart",
        ActionKind::Stop => "Stop",
    };
    match is_pod(action, state) {
        true => json!({"action": format!("{verb}Pod"), "pod": id(&action.name)}),
        false => json!({"action": format!("{verb}Application"), "app": id(&action.name)}),
    }
}

/// Writes the steps of a deployment that changes only apps.
pub fn steps(deployment: &Deployment) -> Vec<Value> {
    steps_in(deployment, &State::default())
}

/// Writes the steps of a deployment. The state tells which of its services are pods.
pub fn steps_in(deployment: &Deployment, state: &State) -> Vec<Value> {
    let step = |actions: &Vec<Action>| json!({"actions": Value::from_iter(actions.iter().map(|it| action(it, state)))});
    deployment.steps.iter().map(step).collect()
}

/// Writes a deployment that is in progress.
pub fn deployment(deployment: &Deployment, state: &State) -> Value {
    let current = deployment.steps.get(deployment.step).into_iter().flatten();
    let current = current.map(|it| {
        let results = state.workload(&it.name).map_or(json!([]), readiness);
        extended(action(it, state), json!({"readinessCheckResults": results}))
    });
    let affected = |pods: bool| {
        let actions = deployment.actions().filter(|it| is_pod(it, state) == pods);
        Value::from_iter(actions.map(|it| id(&it.name)))
    };
    json!({
        "id": deployment.id,
        "version": deployment.version.to_string(),
        "affectedApps": affected(false),
        "affectedPods": affected(true),
        "steps": steps_in(deployment, state),
        "currentActions": current.collect::<Value>(),
        "currentStep": deployment.step + 1,
        "totalSteps": deployment.steps.len(),
    })
}

/// Writes a service's entry in the launch queue, if launches wait.
pub fn queue_item(workload: &Workload, now: Timestamp) -> Option<Value> {
    let waiting = workload.waiting.as_ref()?;
    let left = workload
        .delay
        .map(|it| it.until.since(now))
        .unwrap_or_default();
    let reasons = waiting.declined.iter().map(|(shortage, count)| {
        let reason = match shortage {
            Shortage::Constraint
            | Shortage::Ability(_)
            | Shortage::Extensions
            | Shortage::Proxy
            | Shortage::Answer
            | Shortage::Network
            | Shortage::Tunnel
            | Shortage::Address
            | Shortage::BrokenAgent
            | Shortage::CallSize => "UnfulfilledConstraint",
            Shortage::Cpus => "InsufficientCpus",
            Shortage::Mem => "InsufficientMemory",
            Shortage::Disk => "InsufficientDisk",
            Shortage::Gpus => "InsufficientGpus",
            Shortage::Ports => "InsufficientPorts",
            Shortage::Volume => "NoCorrespondingReservationFound",
            Shortage::Maintenance => "AgentMaintenance",
        };
        json!({"reason": reason, "declined": count, "processed": waiting.offers})
    });
    let reasons: Value = reasons.collect();
    let (kind, definition) = match workload.spec().is_pod() {
        true => ("pod", pod(workload, &workload.current)),
        false => ("app", app(workload, &workload.current)),
    };
    Some(json!({
        kind: definition,
        "count": waiting.count,
        "since": waiting.since.to_string(),
        "delay": {"timeLeftSeconds": left.as_secs(), "overdue": left.is_zero()},
        "processedOffersSummary": without_nulls(json!({
            "processedOffersCount": waiting.offers,
            "unusedOffersCount": waiting.declined.values().sum::<u64>(),
            "lastUnusedOfferAt": time(waiting.last_declined),
            "rejectSummaryLastOffers": reasons,
            "rejectSummaryLaunchAttempt": reasons,
        })),
    }))
}
