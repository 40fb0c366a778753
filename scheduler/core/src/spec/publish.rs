//! The keys by which parts find each other: `uses` and `publish`.

use std::collections::BTreeSet;

use super::{HostPort, Port, Problem, Spec, Task};
use crate::Name;
use crate::placement::variable_name;

impl Spec {
    /// Iterates over the services whose addresses its tasks get.
    pub fn uses(&self) -> impl Iterator<Item = &Name> {
        self.task.uses.iter()
    }

    /// Iterates over the numbers in its `publish` keys.
    pub fn published(&self) -> impl Iterator<Item = u16> {
        self.task.ports.iter().filter_map(|it| it.publish)
    }

    pub(super) fn publishing_problems(&self) -> Vec<Problem> {
        let (mut problems, mut numbers) = (Vec::new(), BTreeSet::new());
        let ports = &self.task.ports;
        for (index, port) in ports.iter().enumerate() {
            let message = match port.publish {
                None => continue,
                Some(_) if self.job().is_some() => "can only be published by a service",
                Some(_) if !port.has_tcp() => "needs the protocol tcp to be published",
                Some(0) => "must be published on a number from 1 to 65535",
                Some(number) if ports.iter().any(|it| it.host == HostPort::Fixed(number)) => {
                    "can't have the same number in 'publish' and 'host': remove 'host'"
                }
                Some(number) if !numbers.insert(number) => "needs a 'publish' number of its own",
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
    /// Iterates over the indexes and keys of its TCP ports. A key identifies a port in all versions of a service: it
    /// is the port's name, or else its index.
    pub fn tcp_ports(&self) -> impl Iterator<Item = (usize, String, &Port)> {
        let ports = self.ports.iter().enumerate().filter(|(_, it)| it.has_tcp());
        ports.map(|(index, it)| {
            let key = it.name.clone().unwrap_or_else(|| index.to_string());
            (index, key, it)
        })
    }
}

impl Port {
    fn has_tcp(&self) -> bool {
        self.protocols().any(|it| it == "tcp")
    }
}

/// Returns the beginning of the variables of a used service: `DB` for `shop/db`.
pub(crate) fn variable_prefix(used: &Name) -> String {
    variable_name(used.as_str().rsplit('/').next().unwrap_or_default())
}
