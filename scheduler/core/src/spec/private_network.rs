//! The part of a definition that puts its tasks into the private network of their group.

use std::collections::BTreeSet;

use extensions::networks::{GroupName, HostName, MAX_FURTHER_NETWORKS, ValueError};
use serde::{Deserialize, Serialize};

use super::{Engine, HostPort, Network, Port, PortRef, Probe, Problem, Spec, Task};
use crate::Name;

/// The advice for a check that would have to reach a private port from outside.
const OUT_OF_REACH: &str = "runs on the scheduler, which reaches only the published ports of a private network: \
                            publish the port without 'loopback', or use one `health` check, which runs inside";

/// Maximum number of segments that one workload is in.
const MAX_SEGMENTS: usize = 32;

/// A workload's membership in the network of the group directly above it. Its last name is its host name there.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PrivateNetwork {
    /// Further host names.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<HostName>,
    /// The other groups whose networks it joins as a guest.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub further: Vec<Name>,
    /// The parts of the network that it is in. It reaches only the members that share one, or that name none.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub segments: BTreeSet<String>,
    /// Whether it has no way out of its networks, and the guests of its own have no way to it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_internal: bool,
}

impl PrivateNetwork {
    /// Returns whether it keeps the workload from anything.
    pub(crate) fn separates(&self) -> bool {
        self.is_internal || !self.segments.is_empty()
    }
}

impl Name {
    /// Returns the group directly above it: `team/shop` for `team/shop/db`.
    pub fn group(&self) -> Option<Self> {
        self.groups().last()
    }

    /// Returns its name in its group's network: `db` for `team/shop/db`.
    pub(crate) fn host_name(&self) -> Result<HostName, ValueError> {
        let last = self.as_str().rsplit('/').next().unwrap_or_default();
        last.to_ascii_lowercase().parse()
    }

    /// Returns the name that it has in a group's network whoever else joins. For a guest, that is its path without the
    /// groups that both have in common: `blog-web` for `team/blog/web` in `team/proxy`.
    pub fn host_name_in(&self, group: &Self) -> Result<HostName, ValueError> {
        let parts: Vec<_> = self.as_str().split('/').collect();
        let common = parts.iter().zip(group.as_str().split('/'));
        let common = common.take_while(|(own, other)| *own == other).count();
        let rest = parts.get(common.min(parts.len() - 1)..).unwrap_or_default();
        rest.join("-").to_ascii_lowercase().parse()
    }

    /// Returns the name by which agents know the network of this group.
    pub(crate) fn network_name(&self) -> Result<GroupName, ValueError> {
        self.as_str().parse()
    }
}

impl Task {
    /// Takes the agent's port from each port that is neither published on all agents nor has a fixed one, if the
    /// task is in a private network.
    pub fn close_unpublished_ports(&mut self) {
        let is_member = self.private_network.is_some();
        for port in self.ports.iter_mut().filter(|_| is_member) {
            if port.host == HostPort::Any
                && (port.publish.is_none() || port.loopback || port.is_direct)
            {
                port.host = HostPort::None;
            }
        }
    }

    /// Returns whether no other machine can reach one of its ports, except through the private network.
    pub(crate) fn is_private(&self, port: &Port) -> bool {
        self.private_network.is_some() && port.host == HostPort::None
    }

    /// Iterates over those [TCP ports](Self::tcp_ports) that all proxies can reach.
    pub(crate) fn open_ports(&self) -> impl Iterator<Item = (usize, String, &Port)> {
        self.tcp_ports().filter(|it| !self.is_private(it.2))
    }
}

impl Spec {
    /// Returns whether its tasks are in the private network of their group.
    pub fn is_member(&self) -> bool {
        self.task.private_network.is_some()
    }

    /// Returns the other groups whose networks its tasks join.
    pub fn further_networks(&self) -> &[Name] {
        (self.task.private_network.as_ref()).map_or(&[], |it| &it.further)
    }

    /// Iterates over the groups in whose networks the tasks of the workload `own` are. Its own group comes first.
    pub(crate) fn networks(&self, own: &Name) -> impl Iterator<Item = Name> + use<'_> {
        let group = own.group().filter(|_| self.is_member());
        group
            .into_iter()
            .chain(self.further_networks().iter().cloned())
    }

    /// Returns the host names of the workload `own` in its private network.
    pub fn host_names(&self, own: &Name) -> Vec<HostName> {
        let Some(network) = &self.task.private_network else {
            return Vec::new();
        };
        let aliases = network.aliases.iter().cloned();
        // As in Docker, the neighbours know the name that the image announces.
        let hostname = self.task.image_settings.hostname.iter();
        let hostname = hostname.filter_map(|it| it.to_ascii_lowercase().parse().ok());
        let names = own.host_name().into_iter().chain(aliases);
        names.chain(hostname).collect()
    }

    /// Returns whether the workload `own` reaches a service by its host name, and needs no proxy for it.
    pub(crate) fn reaches_by_name(&self, own: &Name, used: &Name) -> bool {
        self.is_member() && own.group() == used.group()
    }

    /// Iterates over the services that the workload `own` uses through the proxy.
    pub(crate) fn proxied_uses<'a>(&'a self, own: &'a Name) -> impl Iterator<Item = &'a Name> {
        self.uses().filter(|it| !self.reaches_by_name(own, it))
    }

    pub(super) fn private_network_problems(&self) -> Vec<Problem> {
        let (task, mut problems) = (&self.task, Vec::new());
        let Some(network) = &task.private_network else {
            return problems;
        };
        if network.separates() && task.image_like_docker().is_none() {
            let message = "needs an 'image' for 'segments' and 'internal'";
            problems.push(Problem::new("private_network", message));
        }
        if network.segments.len() > MAX_SEGMENTS {
            let message = format!("can name at most {MAX_SEGMENTS} segments");
            problems.push(Problem::new("private_network", message));
        }
        if task.engine() != Engine::Mesos || task.pod.is_some() {
            let message = "needs the Mesos containerizer, and a service that is no pod";
            problems.push(Problem::new("private_network", message));
        }
        if self.further_networks().len() > MAX_FURTHER_NETWORKS {
            let message = format!(
                "can name at most {MAX_FURTHER_NETWORKS} networks: let the others join this group's"
            );
            problems.push(Problem::new("networks", message));
        }
        if task.network != Network::Bridge {
            let message = "can't be combined with another 'network' than the bridge";
            problems.push(Problem::new("private_network", message));
        }
        for (index, port) in task.ports.iter().enumerate() {
            if port.container == 0 {
                let message = "needs a number in a private network, such as {container: 8080}. \
                               Each instance has an address of its own there, so any number will do";
                problems.push(Problem::new(format!("ports/{index}"), message));
            }
        }
        let Some(service) = self.service() else {
            return problems;
        };
        let is_closed = |port: PortRef| match port {
            PortRef::Index(index) => task.ports.get(index).is_some_and(|it| task.is_private(it)),
            PortRef::Number(_) => true,
        };
        for (index, check) in service.health_checks.iter().enumerate() {
            if let Probe::Http { port, .. } | Probe::Tcp(port) = check.probe
                && service.agent_check() != Some(index)
                && is_closed(port)
            {
                problems.push(Problem::new(format!("health_checks/{index}"), OUT_OF_REACH));
            }
        }
        for (index, check) in service.readiness_checks.iter().enumerate() {
            if is_closed(check.port) {
                let path = format!("readiness_checks/{index}");
                problems.push(Problem::new(path, OUT_OF_REACH));
            }
        }
        problems
    }
}
