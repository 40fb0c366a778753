//! The keys by which parts find each other: `uses` and `publish`.

use std::collections::BTreeSet;

use super::{HostPort, Port, Problem, Spec, Task};
use crate::Name;
use crate::placement::variable_name;
use crate::proxy::{Protocol, PublishedPort};

/// The first port that needs no grant. `mode: host` shadows programs on the machine, so it is allowed only for lower ports.
pub const FIRST_UNPRIVILEGED_PORT: u16 = 1024;

impl Spec {
    /// Iterates over the services whose addresses its tasks get.
    pub fn uses(&self) -> impl Iterator<Item = &Name> {
        self.task.uses.iter()
    }

    /// Iterates over the ports in its `publish` keys.
    pub fn published(&self) -> impl Iterator<Item = PublishedPort> {
        self.task.ports.iter().flat_map(Port::published)
    }

    /// Iterates over those that the proxies serve.
    pub fn proxied_ports(&self) -> impl Iterator<Item = PublishedPort> {
        let ports = self.task.ports.iter().filter(|it| !it.is_direct);
        ports.flat_map(Port::published)
    }

    /// Iterates over those with `mode: host`.
    pub fn direct_ports(&self) -> impl Iterator<Item = PublishedPort> {
        let ports = self.task.ports.iter().filter(|it| it.is_direct);
        ports.flat_map(Port::published)
    }

    pub(super) fn publishing_problems(&self) -> Vec<Problem> {
        let (mut problems, mut numbers) = (Vec::new(), BTreeSet::new());
        let ports = &self.task.ports;
        for (index, port) in ports.iter().enumerate() {
            let message = match port.publish {
                None if port.loopback => "needs a 'publish' number for 'loopback'",
                None if port.is_direct => "needs a 'publish' number for 'mode: host'",
                None => continue,
                Some(_) if self.job().is_some() => "can only be published by a service",
                Some(_) if port.loopback && !self.is_member() => {
                    "needs `private_network: true` for 'loopback': in any other network, other machines \
                     could reach the port"
                }
                Some(_) if port.loopback && (port.host != HostPort::None || port.service != 0) => {
                    "can't have 'loopback' and a port of the agent or a service port, which other machines \
                     could reach: remove 'host'"
                }
                Some(_) if port.is_direct && !self.is_member() => {
                    "needs `private_network: true` for 'mode: host'"
                }
                Some(_) if port.is_direct && (port.loopback || port.host != HostPort::None) => {
                    "can't have 'mode: host' with 'loopback' or 'host': remove that"
                }
                Some(FIRST_UNPRIVILEGED_PORT..) if port.is_direct => {
                    "can have 'mode: host' only below 1024, where a grant is needed: write 'host' in place of \
                     'publish' and 'mode', with a port that the agents offer"
                }
                Some(0) => "must be published on a number from 1 to 65535",
                Some(number) if ports.iter().any(|it| it.host == HostPort::Fixed(number)) => {
                    "can't have the same number in 'publish' and 'host': remove 'host'"
                }
                Some(_)
                    if !port
                        .published()
                        .all(|it| numbers.insert(it.on_all_agents())) =>
                {
                    "needs a 'publish' number of its own"
                }
                Some(_) => continue,
            };
            problems.push(Problem::new(format!("ports/{index}"), message));
        }
        let mut prefixes = BTreeSet::new();
        for prefix in self.uses().map(variable_prefix) {
            if let Some(prefix) = prefixes.replace(prefix) {
                let message = format!("has two services that would both set {prefix}_HOST");
                problems.push(Problem::new("uses", message));
            }
        }
        problems
    }
}

impl Task {
    /// Iterates over the indexes and keys of its ports. A key identifies a port in all versions of a service: it
    /// is the port's name, or else its index.
    pub(crate) fn keyed_ports(&self) -> impl Iterator<Item = (usize, String, &Port)> {
        self.ports.iter().enumerate().map(|(index, it)| {
            let key = it.name.clone().unwrap_or_else(|| index.to_string());
            (index, key, it)
        })
    }

    /// Iterates over the indexes and keys of its TCP ports.
    pub fn tcp_ports(&self) -> impl Iterator<Item = (usize, String, &Port)> {
        self.keyed_ports().filter(|it| it.2.has(Protocol::Tcp))
    }
}

impl Port {
    pub(crate) fn has(&self, protocol: Protocol) -> bool {
        self.protocols().any(|it| it == protocol.name())
    }

    /// Iterates over what its `publish` key opens: a port for each of its protocols.
    pub fn published(&self) -> impl Iterator<Item = PublishedPort> {
        let protocols = [Protocol::Tcp, Protocol::Udp].into_iter();
        protocols.filter(|it| self.has(*it)).filter_map(|protocol| {
            Some(PublishedPort {
                number: self.publish?,
                protocol,
                is_loopback: self.loopback,
                is_direct: false,
            })
        })
    }
}

/// Returns the beginning of the variables of a used service: `DB` for `shop/db`.
pub(crate) fn variable_prefix(used: &Name) -> String {
    variable_name(used.as_str().rsplit('/').next().unwrap_or_default())
}
