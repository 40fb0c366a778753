//! Pods: services whose instances are several containers on one agent.

use serde::{Deserialize, Serialize};

use super::{Resources, Task};

/// The containers of a pod.
///
/// The [`Task`] that has it describes what they share: the network, the ports, the volumes by their
/// names, the placement, and the defaults of their variables and user. Its resources are the
/// executor's.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Pod {
    /// The containers. Each is a task of one group.
    pub containers: Vec<PodContainer>,
    /// Whether the containers have one limit together, instead of one each.
    pub shares_cgroups: bool,
}

/// A container of a pod.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PodContainer {
    /// Its name, which is unique in the pod.
    pub name: String,
    /// Its command, image, resources, limits, variables, labels, user, files and grace period.
    pub task: Task,
    /// The indexes of its ports among the pod's.
    pub ports: Vec<usize>,
    /// The places where it sees the pod's volumes.
    pub mounts: Vec<Mount>,
    /// The index of its health check among the service's.
    pub health_check: Option<usize>,
}

/// The place of a pod's volume in a container.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    /// The volume's name, which is its [`path`](super::Volume::path) in the pod.
    pub volume: String,
    /// Its path in the container, or a relative one in the container's sandbox.
    pub path: String,
    /// Whether the container may only read it.
    pub read_only: bool,
}

impl Task {
    /// Returns the containers of a pod. Any other task has none.
    pub fn containers(&self) -> &[PodContainer] {
        self.pod.as_ref().map_or(&[], |pod| &pod.containers)
    }

    /// Returns the resources of an instance: those of the task and of its containers.
    pub fn total_resources(&self) -> Resources {
        // Mesos counts thousandths.
        let add = |one: f64, other: f64| ((one + other) * 1000.0).round() / 1000.0;
        let containers = self.containers().iter().map(|it| it.task.resources);
        containers.fold(self.resources, |sum, more| Resources {
            cpus: add(sum.cpus, more.cpus),
            mem: add(sum.mem, more.mem),
            disk: add(sum.disk, more.disk),
            gpus: sum.gpus.saturating_add(more.gpus),
        })
    }
}
