//! The interfaces and rules in a container's own namespace, as input for `ip` and `nft`. Pure.
//!
//! As in Docker, `eth0` has the address that the container's peers reach, and so has its default route. But `eth0` leads
//! to the bridge. So its packets get the bridge's address as they leave, and those for the group leave through `group0`,
//! which has no address. Further networks are `group1`, `group2` and so on.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use agent_network::{FurtherLink, Member};
use extensions::networks::Subnet;
use messages::v1::NetworkInfo;

use super::rules::{REFUSE, RESOLVER, joined};

/// The interface of a container's first CNI network.
pub(crate) const BRIDGE: &str = "eth0";

/// A container's way out.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bridge {
    /// The address that the plugins have given to the container.
    pub(crate) address: Ipv4Addr,
    pub(crate) gateway: Ipv4Addr,
}

/// The ports of a container that can be reached from outside its networks.
#[derive(Debug, Clone)]
pub(crate) struct OpenPorts {
    to_all: BTreeSet<Port>,
    /// Those that only its own machine can reach.
    pub(crate) to_machine: BTreeSet<Port>,
    /// Whether the container only answers at these ports, and opens no connection to the outside.
    pub(crate) is_internal: bool,
}

impl OpenPorts {
    pub(crate) fn read(requests: &[NetworkInfo]) -> Result<Self, String> {
        Ok(Self {
            to_all: published_ports(requests)?,
            to_machine: machine_ports(requests)?,
            is_internal: requests.iter().any(extensions::networks::is_internal),
        })
    }
}

/// A protocol, and a port of a container.
type Port = (&'static str, u16);

/// Returns the container's ports to which its agent's ports lead.
fn published_ports(requests: &[NetworkInfo]) -> Result<BTreeSet<Port>, String> {
    let mappings = requests.iter().flat_map(|it| &it.port_mappings);
    let ports = mappings.map(|mapping| {
        let given = mapping.protocol.as_deref().filter(|it| !it.is_empty());
        let (given, port) = (given.unwrap_or("tcp"), mapping.container_port);
        let protocol = ["tcp", "udp", "sctp"]
            .into_iter()
            .find(|it| it.eq_ignore_ascii_case(given));
        let found = protocol.zip(u16::try_from(port).ok());
        found.ok_or_else(|| format!("{port}/{given:?} is no port of tcp, udp or sctp"))
    });
    ports.collect()
}

/// Returns the container's ports that only its own machine may reach.
fn machine_ports(requests: &[NetworkInfo]) -> Result<BTreeSet<Port>, String> {
    let ports = requests
        .iter()
        .flat_map(extensions::networks::machine_ports);
    let parse = |(given, port): (&str, &str)| {
        let protocol = ["tcp", "udp"].into_iter().find(|it| *it == given);
        let found = protocol.zip(port.parse().ok());
        found.ok_or_else(|| format!("{port:?}/{given:?} is no port of tcp or udp"))
    };
    ports.map(parse).collect()
}

/// Returns the rules that admit only replies and connections to open ports from outside the container's networks. No
/// firewall of the host can remove them.
///
/// `machine` is the machine's address on the bridge. Linux forwards no packet from outside that claims it.
pub(crate) fn filter_rules(
    member: &Member,
    subnet: Subnet,
    ports: &OpenPorts,
    machine: Option<IpAddr>,
) -> String {
    let accept = |(protocol, port): &Port| format!("{protocol} dport {port} accept\n");
    let mut open: String = ports.to_all.iter().map(accept).collect();
    if let Some(machine) = machine {
        let family = if machine.is_ipv4() { "ip" } else { "ip6" };
        let only_machine = |port| format!("{family} saddr {machine} {}", accept(port));
        open.extend(ports.to_machine.iter().map(only_machine));
    }
    let subnets = joined(member.further.iter().map(|it| it.seen_as).chain([subnet]));
    let staying = if ports.is_internal {
        format!(
            "chain staying {{
                type filter hook output priority 0
                oifname \"group*\" accept
                oifname lo accept
                ct state established,related accept
                {REFUSE}
            }}"
        )
    } else {
        String::new()
    };
    format!(
        "table inet mesos {{
            {staying}
            chain arriving {{ type filter hook prerouting priority -300; iifname \"group*\" notrack; }}
            chain leaving {{ type filter hook output priority -300; oifname \"group*\" notrack; }}
            chain passing {{ type filter hook forward priority 0; policy drop; }}
            chain entering {{
                type filter hook input priority 0
                iifname \"group*\" accept
                iifname lo accept
                ip saddr {{ {subnets} }} drop
                ct state vmap {{ established : accept, related : accept, invalid : drop }}
                icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert, nd-router-advert }} accept
                {open}
                {REFUSE}
            }}
        }}\n"
    )
}

/// Returns the rules that translate between the addresses that the container sees, and those on its links.
pub(crate) fn translation_rules(member: &Member, bridge: Option<Bridge>) -> String {
    let mut chains = String::new();
    if let Some(Bridge { address, .. }) = bridge {
        let own = member.address;
        chains += &format!(
            "chain from_bridge {{ type nat hook prerouting priority -100; iifname {BRIDGE} ip daddr {address} dnat to {own}; }}
             chain to_bridge {{ type nat hook postrouting priority 100; oifname {BRIDGE} ip saddr {own} snat to {address}; }}\n"
        );
    }
    for (name, link) in further(member) {
        // The two subnets differ in these bits, so one rule translates in both directions.
        let bits = Ipv4Addr::from_bits(link.address.to_bits() ^ link.seen_address().to_bits());
        let flip = format!("ip saddr set ip saddr ^ {bits} ip daddr set ip daddr ^ {bits}");
        chains += &format!(
            "chain from_{name} {{ type filter hook prerouting priority -300; iifname {name} {flip}; }}
             chain to_{name} {{ type filter hook postrouting priority 300; oifname {name} {flip}; }}\n"
        );
    }
    format!("table ip translation {{\n{chains}}}\n")
}

/// Returns the commands for `ip`. The resolver listens in the router, so one address of loopback leads there.
pub(crate) fn commands(member: &Member, subnet: Subnet, bridge: Option<Bridge>) -> String {
    let (own, bits) = (member.address, subnet.prefix_bits());
    let mut commands = match bridge {
        // The local route lets the container answer for an address that none of its interfaces shows.
        Some(Bridge { address, gateway }) => format!(
            "address flush dev {BRIDGE}
             address add {own}/{bits} dev {BRIDGE} noprefixroute
             route add local {address} dev {BRIDGE}
             route replace default via {gateway} dev {BRIDGE} onlink\n"
        ),
        None => format!("address add {own}/32 dev group0\n"),
    };
    let via = format!("via {} dev group0 onlink src {own}", subnet.router());
    commands += &format!(
        "link set group0 up
         route add {subnet} {via}
         route add {RESOLVER}/32 {via} table local\n"
    );
    for (name, link) in further(member) {
        let address = link.seen_address();
        commands += &format!("address add {address}/{bits} dev {name}\nlink set {name} up\n");
    }
    commands
}

/// Iterates over the further links, each with the name of its interface.
fn further(member: &Member) -> impl Iterator<Item = (String, &FurtherLink)> {
    let links = (1..).zip(&member.further);
    links.map(|(position, it): (usize, _)| (format!("group{position}"), it))
}

#[cfg(test)]
mod tests {
    use messages::v1::network_info::PortMapping;

    use super::*;

    #[test]
    fn no_text_of_a_port_reaches_a_rule() {
        let ports = |protocol: &str, container_port| {
            let mapping = PortMapping {
                host_port: 31000,
                container_port,
                protocol: Some(protocol.to_owned()),
            };
            published_ports(&[NetworkInfo {
                port_mappings: vec![mapping],
                ..NetworkInfo::default()
            }])
        };
        assert_eq!(ports("UDP", 53), Ok([("udp", 53)].into()));
        ports("accept; tcp", 80).unwrap_err();
        ports("tcp", 65536 + 80).unwrap_err();
        let of_machine = |protocol| {
            let mut request = NetworkInfo::default();
            extensions::networks::open_to_machine(&mut request, protocol, 53);
            machine_ports(&[request])
        };
        assert_eq!(of_machine("udp"), Ok([("udp", 53)].into()));
        of_machine("accept; tcp").unwrap_err();
    }
}
