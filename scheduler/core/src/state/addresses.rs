//! The addresses at which instances are reached.

use std::collections::BTreeSet;

use model::TaskId;
use serde::{Deserialize, Serialize};

use super::{Agent, Goal, Instance, NetworkFault, Workload};
use crate::placement::inner_port;
use crate::proxy::{ConnectFailure, PublishedPort, local_address};
use crate::spec::Spec;

/// A number that new users of a service no longer get. It stays open for the tasks that have it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerPort {
    /// The key of the port that it leads to.
    pub key: String,
    /// The tasks that may have been given the number, and have not ended.
    pub users: BTreeSet<TaskId>,
}

/// The reason why requests to a published port, or in a private network, may fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PortFault {
    /// It can't be opened.
    Taken {
        /// The port.
        port: PublishedPort,
        /// The host and the cause, or the service that has the port.
        reason: String,
    },
    /// No proxy runs on this host.
    ProxyMissing(String),
    /// The proxy on this host doesn't answer the scheduler, so its addresses may be out of date.
    ProxySilent(String),
    /// The proxy on this host has as many connections as it may have.
    ProxyFull(String),
    /// The private network of its group has a fault.
    Network(NetworkFault),
    /// A proxy can't connect to instances behind it. That is no reason to stop them, since the fault may be the network's.
    Unanswered {
        /// The published port.
        port: PublishedPort,
        /// The proxy's host.
        host: String,
        /// The addresses of those instances.
        addresses: BTreeSet<String>,
        /// The failure at the first address.
        failure: ConnectFailure,
    },
}

impl Agent {
    /// Returns its IP address, or else its host name. Containers often can't resolve the name.
    pub fn address(&self) -> &str {
        self.ip.as_deref().unwrap_or(&self.host)
    }
}

impl Workload {
    /// Returns the definition that serves: the current one, unless that waits behind an earlier one.
    pub fn serving_spec(&self) -> &Spec {
        &self.serving().spec
    }

    /// Iterates over the definitions whose published ports are open, the oldest first: the one that serves, and those
    /// of canaries and of other instances that are meant to run.
    pub fn publishing_specs(&self) -> impl Iterator<Item = &Spec> {
        let running = self.tasks().filter(|it| it.goal == Goal::Run);
        let serving = self.serving();
        let wanted = self
            .canary()
            .into_iter()
            .chain([serving])
            .map(|it| it.version);
        // Instances with the serving configuration publish the same ports, whatever their version.
        let outdated = running.filter(|it| it.config != serving.config);
        let versions = BTreeSet::from_iter(outdated.map(|it| it.version).chain(wanted));
        let open = versions.into_iter().filter(|_| !self.is_removed);
        open.filter_map(|it| Some(&self.revisions.get(&it)?.spec))
    }

    /// Returns the `host:port` of an instance's port: on the agent if it is mapped, else in the container. The
    /// scheduler and the proxies have no way into a private network.
    pub fn address_of(&self, instance: &Instance, port: usize) -> Option<String> {
        let task = &self.spec_of(instance).task;
        Some(match *instance.ports.get(port)? {
            Some(number) => authority(instance.agent.address(), number),
            None if task.private_network.is_some() => return None,
            None => authority(
                instance.addresses.first()?,
                inner_port(task, task.ports.get(port)?, None)?,
            ),
        })
    }

    /// Returns the entry for the proxies' lists of an instance's port, if only its machine publishes that. It has the
    /// container's address on the bridge, which the agent reports before that in the private network.
    pub fn loopback_address_of(&self, instance: &Instance, port: usize) -> Option<String> {
        let port = self.spec_of(instance).task.ports.get(port);
        let number = port.filter(|it| it.loopback || it.is_direct)?.container;
        let address = authority(instance.addresses.first()?, number);
        Some(local_address(&address, instance.agent.address()))
    }
}

/// Returns `host:port`, with brackets around an IPv6 address.
pub(crate) fn authority(host: &str, port: u16) -> String {
    match host.contains(':') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    }
}
