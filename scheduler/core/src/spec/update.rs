//! Settings that a new definition of a task takes over from the one before it.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::{File, FileChanges, HostPort, Network, Port, Task};

/// The service ports that the scheduler assigns, as Marathon does.
pub(crate) const SERVICE_PORTS: RangeInclusive<u16> = 10_000..=20_000;

/// The generation of the readers that have produced a task. A later one may find more settings in the
/// same file. It is no part of the definition, so all editions are equal.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub enum Edition {
    /// Ignores `tty`, the labels of networks and `networkNames`, and adds no port mappings.
    First,
    /// Reads all of these.
    #[default]
    Second,
}

impl Edition {
    pub(super) fn first() -> Self {
        Self::First
    }

    pub(super) fn is_first(&self) -> bool {
        matches!(self, Self::First)
    }
}

impl PartialEq for Edition {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Port {
    /// Returns whether the scheduler has yet to give it a service port.
    pub(crate) const fn needs_service_port(&self) -> bool {
        self.service == 0 && !self.loopback && !self.is_direct
    }
}

impl Task {
    /// Gives its ports without a service port those of `old` that it doesn't name, in their order.
    pub fn keep_service_ports(&mut self, old: &Self) {
        let is_fixed = |it: &Port| matches!(it.host, HostPort::Fixed(_));
        let is_mixed = old.network == Network::Host && old.ports.iter().any(is_fixed);
        for (port, old) in self.ports.iter_mut().zip(&old.ports) {
            // Beside a fixed port, Marathon's JSON can show one with any number only as a required 0.
            if is_mixed && old.host == HostPort::Any {
                port.wants_service_port &= old.wants_service_port;
            }
            // A client has sent the assigned number back as it has read it.
            if old.wants_service_port && port.host == HostPort::Fixed(old.service) {
                (port.host, port.wants_service_port) = (HostPort::Any, true);
            }
        }
        let named = Vec::from_iter(self.ports.iter().map(|it| it.service));
        let former = old.ports.iter().map(|it| it.service);
        let former = former.filter(|it| SERVICE_PORTS.contains(it) && !named.contains(it));
        let open = self.ports.iter_mut().filter(|it| it.needs_service_port());
        for (port, number) in open.zip(former) {
            port.service = number;
        }
    }

    /// Lets the uploads that `old` has, too, go on replacing files. They have done so already, and no instance restarts.
    pub fn keep_replacing(&mut self, old: &Self) {
        for file in self
            .files
            .iter_mut()
            .filter(|it| it.changes == FileChanges::Kept)
        {
            let is_same = |it: &File| it.path == file.path && it.content == file.content;
            file.replaces |= old.files.iter().any(|it| it.replaces && is_same(it));
        }
    }

    /// Gives its container the rules of another task's.
    pub fn take_rules(&mut self, other: &Self) {
        if let (Some(own), Some(other)) = (&mut self.container, &other.container) {
            (own.rules, own.docker_defaults) = (other.rules, other.docker_defaults);
        }
    }

    /// Returns whether tasks that were launched from `old` can stay when this replaces it.
    pub(super) fn can_keep(&self, old: &Self) -> bool {
        self == old || old.edition.is_first() && self.as_first_edition(old) == *old
    }

    /// Returns what the first edition would have read from the same file, if that gave it `old`.
    fn as_first_edition(&self, old: &Self) -> Self {
        let mut task = self.clone();
        task.tty = false;
        task.network_labels.clear();
        for container in task.pod.iter_mut().flat_map(|it| &mut it.containers) {
            container.task.tty = false;
        }
        for port in &mut task.ports {
            port.networks.clear();
            port.wants_service_port = false;
        }
        let mut added = task.ports.iter().skip(old.ports.len());
        let are_defaults = added.all(|it| {
            let has_number = it.container != 0 || matches!(it.host, HostPort::Fixed(_));
            !has_number && it.name.as_ref().is_none_or(|name| name == "default")
        });
        if are_defaults && task.network != Network::Host {
            task.ports.truncate(old.ports.len());
        }
        task
    }
}
