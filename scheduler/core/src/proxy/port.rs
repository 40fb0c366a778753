//! The identity of a published port, and the addresses in its list.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

const LOOPBACK_PREFIX: &str = "127.0.0.1:";
const DIRECT_PREFIX: &str = "[::]:";
const UDP_SUFFIX: &str = "/udp";

/// Separates a container's address from the only machine that reaches it, as in `10.231.0.2:5432@10.0.0.1`.
const MACHINE_SEPARATOR: char = '@';

/// A port on which proxies listen. Its text is `8000`, `514/udp`, `127.0.0.1:5432` or `[::]:443`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct PublishedPort {
    /// The number that clients use.
    pub number: u16,
    /// Its protocol. Each has its own numbers.
    pub protocol: Protocol,
    /// Whether it is open only at 127.0.0.1, and only on the machines that run its instances.
    pub is_loopback: bool,
    /// Whether it is the IPv6 side of a port with `mode: host`. Containers have only IPv4, so their machine's proxy serves it.
    pub is_direct: bool,
}

/// The protocol of a published port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    /// Connections.
    Tcp,
    /// Datagrams.
    Udp,
}

impl Protocol {
    /// Returns `tcp` or `udp`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
        }
    }
}

impl PublishedPort {
    /// Returns the TCP port with this number on all agents.
    pub const fn tcp(number: u16) -> Self {
        Self {
            number,
            protocol: Protocol::Tcp,
            is_loopback: false,
            is_direct: false,
        }
    }

    /// Returns whether it is open only on the machines that run its instances.
    pub const fn is_local(self) -> bool {
        self.is_loopback || self.is_direct
    }

    /// Returns the port with the same number and protocol on all agents. A proxy can't listen on both.
    pub(crate) const fn on_all_agents(mut self) -> Self {
        self.is_loopback = false;
        self.is_direct = false;
        self
    }
}

impl fmt::Display for PublishedPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = if self.is_loopback {
            LOOPBACK_PREFIX
        } else if self.is_direct {
            DIRECT_PREFIX
        } else {
            ""
        };
        let suffix = match self.protocol {
            Protocol::Tcp => "",
            Protocol::Udp => UDP_SUFFIX,
        };
        write!(f, "{prefix}{}{suffix}", self.number)
    }
}

impl FromStr for PublishedPort {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let local = text.strip_prefix(LOOPBACK_PREFIX);
        let direct = text.strip_prefix(DIRECT_PREFIX);
        let rest = local.or(direct).unwrap_or(text);
        let (number, protocol) = match rest.strip_suffix(UDP_SUFFIX) {
            Some(number) => (number, Protocol::Udp),
            None => (rest, Protocol::Tcp),
        };
        Ok(Self {
            number: number.parse()?,
            protocol,
            is_loopback: local.is_some(),
            is_direct: direct.is_some(),
        })
    }
}

impl From<PublishedPort> for String {
    fn from(port: PublishedPort) -> Self {
        port.to_string()
    }
}

impl TryFrom<String> for PublishedPort {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

/// Returns the entry of a list for a `host:port` that only the proxy on `machine` reaches.
pub(crate) fn local_address(address: &str, machine: &str) -> String {
    format!("{address}{MACHINE_SEPARATOR}{machine}")
}

/// Splits the entry of a list into its `host:port`, and the machine if only one reaches it.
pub fn split_address(entry: &str) -> (&str, Option<&str>) {
    let parts = entry.split_once(MACHINE_SEPARATOR);
    parts.map_or((entry, None), |(address, machine)| (address, Some(machine)))
}

/// Returns whether the entry of a list is meant for the proxy on `machine`.
pub fn is_for_machine(entry: &str, machine: &str) -> bool {
    split_address(entry).1.is_none_or(|it| it == machine)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_written_as_they_are_read() {
        let json = r#"{"53":0,"127.0.0.1:53":1,"53/udp":2,"127.0.0.1:53/udp":3}"#;
        let ports: std::collections::BTreeMap<PublishedPort, u8> =
            serde_json::from_str(json).unwrap();
        assert_eq!(serde_json::to_string(&ports).unwrap(), json);
        "53/sctp".parse::<PublishedPort>().unwrap_err();
    }
}
