//! The fields that have no effect on this agent. Apache Mesos runs tasks that set them, and frameworks set them on
//! every task, so they only cause a warning.

use std::collections::BTreeSet;

use messages::v1::{self, container_info, linux_info, mount_propagation, r_limit_info};
use model::ids::FrameworkId;
use model::image_rules::ImageRules;

use super::has_root_image;
use crate::config::Config;
use crate::limits::MAX_REMEMBERED_WARNINGS;

/// A field without effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ignored {
    pub(super) field: &'static str,
    pub(super) reason: &'static str,
}

/// The position of a container among others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Nesting {
    /// The container of an executor, or of a task with a command.
    Outermost {
        /// Whether it asks for Docker's rules, by which an image has its own host name and shared memory.
        follows_docker: bool,
    },
    /// A task of a group, or another container within that of an executor.
    Nested,
    /// A nested container whose input and output belong to a client.
    Session,
}

impl Nesting {
    /// Returns the position of an executor's container.
    pub(crate) fn outermost(executor: &v1::ExecutorInfo) -> Self {
        Self::Outermost {
            follows_docker: ImageRules::of(executor.labels.as_ref()) == ImageRules::Docker,
        }
    }

    /// Returns whether a container in this position is an image with Docker's rules.
    fn is_like_docker(self, container: &v1::ContainerInfo) -> bool {
        matches!(
            self,
            Self::Outermost {
                follows_docker: true
            }
        ) && has_root_image(container)
    }
}

/// The fields of which the agent has warned, for each framework.
#[derive(Debug, Default)]
pub struct Warnings(pub(super) BTreeSet<(FrameworkId, &'static str)>);

impl Warnings {
    /// Logs a warning for each field that the framework has not set before.
    pub fn log(&mut self, framework: &FrameworkId, fields: Vec<Ignored>) {
        for Ignored { field, reason } in fields {
            let key = (framework.clone(), field);
            if self.0.contains(&key) {
                continue;
            }
            if self.0.len() >= MAX_REMEMBERED_WARNINGS {
                self.0.pop_first();
            }
            self.0.insert(key);
            tracing::warn!(%framework, "Ignoring '{field}' of this framework's tasks: {reason}");
        }
    }
}

/// Returns the fields of a container that have no effect, and removes those that the containerizer would refuse.
pub fn remove_ignored(
    config: &Config,
    container: &mut v1::ContainerInfo,
    nesting: Nesting,
) -> Vec<Ignored> {
    let mut ignored = Vec::new();
    let note = &mut |is_set: bool, field, reason| {
        ignored.extend(is_set.then_some(Ignored { field, reason }));
    };
    if container.r#type() == container_info::Type::Docker {
        in_docker(container, note);
        return ignored;
    }
    note(
        container.docker.iter().any(|it| !it.image.is_empty()),
        "container.docker",
        "it needs a container of the type DOCKER; the command runs outside of that image",
    );
    note(
        container.tty_info.is_some() && nesting != Nesting::Session,
        "container.tty_info",
        "only sessions and containers of the type DOCKER have a terminal",
    );
    networks(container, nesting, note);
    namespaces(config, container, nesting, note);
    volumes(container, nesting, note);
    ignored
}

/// Takes whether a field is set in vain, its name, and the reason.
trait Note: FnMut(bool, &'static str, &'static str) {}

impl<F: FnMut(bool, &'static str, &'static str)> Note for F {}

/// The executor leaves these out. It also reports them, and rarer ones, in each task's `stderr`.
fn in_docker(container: &v1::ContainerInfo, note: &mut impl Note) {
    let linux = container.linux_info.as_ref();
    note(
        linux.is_some_and(|it| it.bounding_capabilities.is_some()),
        "container.linux_info.bounding_capabilities",
        "a container keeps Docker's capabilities; use the parameter 'cap-drop'",
    );
    let seccomp = linux.and_then(|it| it.seccomp.as_ref());
    note(
        seccomp.is_some_and(|it| it.profile_name.is_some()),
        "container.linux_info.seccomp.profile_name",
        "a container has Docker's profile; use the parameter 'security-opt'",
    );
    let mut rlimits = container.rlimit_info.iter().flat_map(|it| &it.rlimits);
    note(
        rlimits.any(|it| it.r#type() == r_limit_info::r_limit::Type::RlmtAs),
        "container.rlimit_info: RLMT_AS",
        "Docker has no such limit",
    );
}

fn networks(container: &mut v1::ContainerInfo, nesting: Nesting, note: &mut impl Note) {
    let networks = &mut container.network_infos;
    if !matches!(nesting, Nesting::Outermost { .. }) {
        note(
            networks.iter().any(|it| it.name.is_some()),
            "container.network_infos.name",
            "a nested container shares the network of its executor; name it there",
        );
        networks.retain(|it| it.name.is_none());
    }
    let reason = "it needs a named network in the 'network_infos' of a task or an executor";
    let unnamed = || networks.iter().filter(|it| it.name.is_none());
    let mut addresses = unnamed().flat_map(|it| &it.ip_addresses);
    note(
        addresses.any(|it| !it.ip_address().is_empty()),
        "container.network_infos.ip_addresses",
        reason,
    );
    let mut mappings = unnamed().flat_map(|it| &it.port_mappings);
    note(
        mappings.any(|it| it.host_port != it.container_port),
        "container.network_infos.port_mappings",
        reason,
    );
    let has_named = networks.iter().any(|it| it.name.is_some());
    let has_hostname = !container.hostname().is_empty() && !nesting.is_like_docker(container);
    note(has_hostname && !has_named, "container.hostname", reason);
}

fn namespaces(
    config: &Config,
    container: &mut v1::ContainerInfo,
    nesting: Nesting,
    note: &mut impl Note,
) {
    let has_ipc = config.isolators.contains("namespaces/ipc") || nesting.is_like_docker(container);
    let Some(linux) = &mut container.linux_info else {
        return;
    };
    if !has_ipc {
        let reason = "it needs namespaces/ipc in --isolation";
        let private = i32::from(linux_info::IpcMode::Private);
        let mode = linux.ipc_mode.take_if(|it| *it == private);
        note(mode.is_some(), "container.linux_info.ipc_mode", reason);
        let size = linux.shm_size.take();
        note(size.is_some(), "container.linux_info.shm_size", reason);
    }
    if nesting == Nesting::Session {
        note(
            linux.share_pid_namespace.take() == Some(false),
            "container.linux_info.share_pid_namespace",
            "a session shares the PID namespace of its parent",
        );
    }
}

fn volumes(container: &mut v1::ContainerInfo, nesting: Nesting, note: &mut impl Note) {
    if !matches!(nesting, Nesting::Outermost { .. }) {
        return;
    }
    let sources = container.volumes.iter_mut().flat_map(|it| &mut it.source);
    for path in sources.flat_map(|it| &mut it.host_path) {
        let propagation = &mut path.mount_propagation;
        let removed = propagation.take_if(|it| it.mode() == mount_propagation::Mode::Bidirectional);
        note(
            removed.is_some(),
            "container.volumes.source.host_path.mount_propagation",
            "the host doesn't see the mounts of a container",
        );
    }
}
