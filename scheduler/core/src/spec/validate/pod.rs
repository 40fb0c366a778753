//! Checks of a pod's containers.

use std::collections::BTreeSet;

use super::{Problem, Problems};
use crate::spec::{Checker, Command, Engine, Pod, PodContainer, Spec};

/// Maximum number of containers of a pod.
const MAX_CONTAINERS: usize = 100;

impl Problems {
    pub(super) fn pod(&mut self, spec: &Spec) {
        let (task, Some(pod)) = (&spec.task, &spec.task.pod) else {
            return;
        };
        self.require(spec.service().is_some(), "containers", "need a service");
        let is_plain = task.command == Command::OfImage && task.image().is_none();
        self.require(is_plain, "command", "belongs into a container of the pod");
        self.require(
            (1..=MAX_CONTAINERS).contains(&pod.containers.len()),
            "containers",
            &format!("must be a list of 1 to {MAX_CONTAINERS} containers"),
        );
        let executor = task.resources;
        self.require(
            executor.cpus >= 0.01 && executor.mem >= 32.0 && executor.disk >= 0.001,
            "resources",
            "needs 0.01 CPUs, 32 MB of memory and some disk space",
        );
        let mut names = BTreeSet::new();
        for (index, container) in pod.containers.iter().enumerate() {
            let mut found = Self(Vec::new());
            found.require(names.insert(&container.name), "name", "must be unique");
            found.container(container, pod, spec);
            let within = |it: Problem| Problem {
                path: format!("containers/{index}/{}", it.path),
                ..it
            };
            self.0.extend(found.0.into_iter().map(within));
        }
    }

    fn container(&mut self, container: &PodContainer, pod: &Pod, spec: &Spec) {
        let (name, task) = (&container.name, &container.task);
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        self.require(
            !name.is_empty() && name.bytes().all(is_plain),
            "name",
            "must consist of letters, digits, '-' and '_'",
        );
        self.command(task);
        self.resources(task);
        self.require(
            task.engine() == Engine::Mesos && task.pod.is_none(),
            "container",
            "must be a single container of the Mesos containerizer",
        );
        self.require(
            task.limits.is_empty() || !pod.shares_cgroups,
            "limits",
            "can't be set if the containers share their cgroups",
        );
        let has_ports = container.ports.iter().all(|it| *it < spec.task.ports.len());
        self.require(has_ports, "ports", "must be ports of the pod");
        let check = |index| spec.service()?.health_checks.get::<usize>(index);
        let is_by_agent = |index| check(index).is_some_and(|it| it.checker == Checker::Agent);
        self.require(
            container.health_check.is_none_or(is_by_agent),
            "health_check",
            "must be a check of the service that runs on the agent",
        );
        let mut paths = BTreeSet::new();
        for (index, mount) in container.mounts.iter().enumerate() {
            let exists = spec.task.volumes.iter().any(|it| it.path == mount.volume);
            let message = "must be one of the pod's volumes";
            self.require(exists, &format!("mounts/{index}/name"), message);
            let is_new = !mount.path.is_empty() && paths.insert(&mount.path);
            let message = "must be unique, and not empty";
            self.require(is_new, &format!("mounts/{index}/path"), message);
        }
    }
}
