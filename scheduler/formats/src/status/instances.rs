//! The instances in the status of a service or job.

use model::TaskId;
use scheduler_core::Timestamp;
use scheduler_core::spec::PodContainer;
use scheduler_core::state::{ContainerTask, FinishedInstance, Instance, Phase, Workload};
use serde::{Deserialize, Serialize};

use super::{InstanceState, port_faults, rough};

/// The state of an instance, or of one container of a pod's instance.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct InstanceStatus {
    /// ID of its task.
    pub task_id: TaskId,
    /// `host:port` for each port, or only the host.
    pub addresses: Vec<String>,
    /// The name of its machine, or else its host.
    pub machine: String,
    /// Its state.
    pub state: InstanceState,
    /// Why its latest health check has failed, unless it is healthy.
    pub problem: Option<String>,
    /// The version that it runs.
    pub version: String,
    /// Time since its launch.
    pub age: String,
}

/// Describes an instance, or each container of a pod's instance.
pub(super) fn tasks(workload: &Workload, whole: &Instance, now: Timestamp) -> Vec<InstanceStatus> {
    let answers = !port_faults::is_unanswered(workload, whole);
    if whole.containers.is_empty() {
        return vec![instance(whole, answers, now)];
    }
    let describe = |(container, task): (&PodContainer, &ContainerTask)| {
        let ports = container.ports.iter().filter_map(|it| whole.ports.get(*it));
        let health = container.health_check.and_then(|it| whole.health.get(it));
        let part = Instance {
            task_id: task.task_id.clone(),
            phase: match whole.phase {
                Phase::Staging | Phase::Starting => task.phase,
                phase => phase,
            },
            ports: ports.copied().collect(),
            health: health.into_iter().cloned().collect(),
            agent: whole.agent.clone(),
            version: whole.version,
            staged: whole.staged,
            ..Instance::default()
        };
        let mut status = instance(&part, answers, now);
        if task.end.is_some() && whole.phase != Phase::Idle {
            status.state = InstanceState::ended(task.is_broken());
        }
        status
    };
    let containers = workload.spec_of(whole).task.containers().iter();
    containers.zip(&whole.containers).map(describe).collect()
}

/// Describes a task. `answers` is whether the proxies can connect to it.
fn instance(instance: &Instance, answers: bool, now: Timestamp) -> InstanceStatus {
    let state = match (instance.phase, instance.is_healthy()) {
        (Phase::Running, Some(true)) if answers => InstanceState::Healthy,
        (Phase::Running, Some(true)) => InstanceState::Running,
        (Phase::Running, Some(false)) => InstanceState::Unhealthy,
        (Phase::Running, None) if instance.health.is_empty() => InstanceState::Running,
        (Phase::Staging | Phase::Starting | Phase::Running, _) => InstanceState::Starting,
        (Phase::Killing, _) => InstanceState::Stopping,
        (Phase::Unreachable, _) => InstanceState::Unreachable,
        (Phase::Idle, _) => InstanceState::Stopped,
    };
    let (host, ports) = (&instance.agent.host, instance.ports.iter().flatten());
    let mut addresses: Vec<_> = ports.map(|port| format!("{host}:{port}")).collect();
    if addresses.is_empty() {
        addresses.push(host.clone());
    }
    let mut failing = instance.health.iter().filter(|it| it.alive != Some(true));
    InstanceStatus {
        task_id: instance.task_id.clone(),
        addresses,
        machine: (instance
            .agent
            .attributes
            .get(extensions::machine_names::ATTRIBUTE))
        .unwrap_or(host)
        .clone(),
        state,
        problem: failing.find_map(|it| it.last_failure_cause.clone()),
        version: instance.version.to_string(),
        age: rough(now.since(instance.staged)),
    }
}

pub(super) fn finished_instance(instance: &FinishedInstance, now: Timestamp) -> InstanceStatus {
    InstanceStatus {
        task_id: instance.task_id.clone(),
        addresses: vec![instance.host.clone()],
        machine: instance.host.clone(),
        state: InstanceState::ended(instance.has_failed),
        problem: None,
        version: instance.version.to_string(),
        age: rough(now.since(instance.staged)),
    }
}
