//! The `VOLUME` and `EXPOSE` of an instance's image, which its executor reports at the start.

use std::collections::BTreeSet;

use extensions::declarations;
use messages::v1::Label;
use serde::{Deserialize, Serialize};

use super::{Instance, Workload};
use crate::placement::inner_port;

/// The paths and ports that an image declares. They only cause warnings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ImageDeclarations {
    /// The absolute paths of `VOLUME`.
    pub volumes: BTreeSet<String>,
    /// The ports of `EXPOSE`.
    pub ports: BTreeSet<ExposedPort>,
}

/// A port on which an image's program listens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ExposedPort {
    /// Whether it is for UDP. Those for TCP sort first.
    pub is_udp: bool,
    /// Its number in the container.
    pub number: u16,
}

impl ImageDeclarations {
    /// Reads the labels of a status update. Returns `None` if they declare nothing that is valid.
    pub(crate) fn parse(labels: &[Label]) -> Option<Self> {
        // An image's text ends up on users' terminals.
        let is_shown = |it: &&str| !it.contains(char::is_control);
        let absolute = |path: &str| format!("/{}", path.trim_matches('/'));
        let found = Self {
            volumes: declarations::volumes(labels)
                .filter(is_shown)
                .map(absolute)
                .collect(),
            ports: declarations::ports(labels)
                .filter_map(ExposedPort::parse)
                .collect(),
        };
        (found != Self::default()).then_some(found)
    }
}

impl ExposedPort {
    /// Parses `80`, `80/tcp` or `80/udp`.
    fn parse(text: &str) -> Option<Self> {
        let (number, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
        let is_udp = protocol.eq_ignore_ascii_case("udp");
        let number = number.parse().ok()?;
        (is_udp || protocol.eq_ignore_ascii_case("tcp")).then_some(Self { is_udp, number })
    }
}

impl Workload {
    /// Returns whether an entry of an instance's `ports` leads to a port in its container.
    pub fn leads_to(&self, instance: &Instance, exposed: ExposedPort) -> bool {
        let task = &self.spec_of(instance).task;
        let protocol = if exposed.is_udp { "udp" } else { "tcp" };
        task.ports
            .iter()
            .zip(&instance.ports)
            .any(|(port, on_host)| {
                inner_port(task, port, *on_host) == Some(exposed.number)
                    && port.protocols().any(|it| it == protocol)
            })
    }
}
