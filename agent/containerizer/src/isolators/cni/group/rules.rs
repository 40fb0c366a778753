//! The rules, links and names that follow from a list, as input for `nft`, `ip` and resolvers. Pure.
//!
//! Only numbers and parsed names get into these texts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

use group_network::{List, Subnet};
use messages::v1::NetworkInfo;

/// The container's interface in its group's network.
pub(super) const INTERFACE: &str = "group0";

/// The address of Docker's resolver, which the settings of many images name.
pub(super) const RESOLVER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);

/// The MTU of all links. With WireGuard's headers, a packet fits the 1,450 bytes of most clouds.
pub(super) const MTU: u16 = 1360;

/// Ends the agent's lines in `/etc/hosts`. Those that the container adds stay.
const HOSTS_MARK: &str = " # group";

/// Answers a packet as a closed port does.
const REFUSE: &str = "meta l4proto tcp reject with tcp reset; reject";

/// A protocol, and a port of a container.
pub(super) type Port = (&'static str, u16);

/// Returns the container's ports to which its agent's ports lead.
pub(super) fn published_ports(requests: &[NetworkInfo]) -> Result<BTreeSet<Port>, String> {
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
pub(super) fn machine_ports(requests: &[NetworkInfo]) -> Result<BTreeSet<Port>, String> {
    let ports = requests.iter().flat_map(group_network::machine_ports);
    let parse = |(given, port): (&str, &str)| {
        let protocol = ["tcp", "udp"].into_iter().find(|it| *it == given);
        let found = protocol.zip(port.parse().ok());
        found.ok_or_else(|| format!("{port:?}/{given:?} is no port of tcp or udp"))
    };
    ports.map(parse).collect()
}

/// Returns the additions to [`container_rules`] that admit the machine, by its address on the bridge, to these ports.
/// Linux forwards no packet from outside that claims one of the machine's own addresses.
pub(super) fn machine_rules(machine: IpAddr, ports: &BTreeSet<Port>) -> String {
    let family = if machine.is_ipv4() { "ip" } else { "ip6" };
    let rule = |(protocol, port): &Port| {
        format!(
            "insert rule inet mesos entering {family} saddr {machine} {protocol} dport {port} accept\n"
        )
    };
    ports.iter().map(rule).collect()
}

/// Returns the rules in a container's own namespace, where no firewall of the host can remove them. From outside its
/// group, they admit only replies and connections to published ports.
pub(super) fn container_rules(subnet: Subnet, published: &BTreeSet<Port>) -> String {
    let ports = published
        .iter()
        .map(|(protocol, port)| format!("{protocol} dport {port} accept\n"));
    let ports: String = ports.collect();
    format!(
        "table inet mesos {{
            chain arriving {{ type filter hook prerouting priority -300; iifname {INTERFACE} notrack; }}
            chain leaving {{ type filter hook output priority -300; oifname {INTERFACE} notrack; }}
            chain passing {{ type filter hook forward priority 0; policy drop; }}
            chain entering {{
                type filter hook input priority 0
                iifname {INTERFACE} accept
                iifname lo accept
                ip saddr {subnet} drop
                ct state vmap {{ established : accept, related : accept, invalid : drop }}
                icmpv6 type {{ nd-neighbor-solicit, nd-neighbor-advert, nd-router-advert }} accept
                {ports}
                {REFUSE}
            }}
        }}\n"
    )
}

/// Returns the commands for `ip` in a router that link it to the container with the namespace in the file `namespace`.
pub(super) fn link_commands(link: &str, address: Ipv4Addr, namespace: &Path) -> String {
    format!(
        "link add {link} mtu {MTU} up type veth peer name {INTERFACE} mtu {MTU} netns {}
         route replace {address}/32 dev {link}\n",
        namespace.display()
    )
}

/// Returns the commands for `ip` in a container. Its resolver listens in the router, so that one address of loopback
/// leads there.
pub(super) fn container_commands(subnet: Subnet, address: Ipv4Addr) -> String {
    let via = format!(
        "via {} dev {INTERFACE} onlink src {address}",
        subnet.router()
    );
    format!(
        "address add {address}/32 dev {INTERFACE}
         link set {INTERFACE} up
         route add {subnet} {via}
         route add {RESOLVER}/32 {via} table local\n"
    )
}

/// Returns the commands for `ip` in a new router. Packets without a better route go to `lo`, so that the rules see them.
pub(super) fn router_commands(subnet: Subnet) -> String {
    let own = subnet.router();
    format!("address add {own}/32 dev lo\nroute add {subnet} dev lo metric 2\n")
}

/// Returns a router's rules. `local` has the machine's containers, which stay members if a list lacks them.
///
/// - `services` gives each new connection to the next instance.
/// - `own_service` lets an instance reach itself by its service's address.
/// - `passing` resets the connections to a container that has ended. Packets for a member that can't be reached
///   yet, as while the tunnel restarts, are only dropped. So is an invalid one, such as a late copy: it is not
///   translated, and would reset its connection.
pub(super) fn router_rules(list: &List, local: &BTreeSet<Ipv4Addr>) -> String {
    let mut services = instances(list);
    services.retain(|_, instances| !instances.is_empty());
    let chain = |(address, instances): (&Ipv4Addr, &&BTreeSet<Ipv4Addr>)| {
        let turns = instances
            .iter()
            .enumerate()
            .map(|(turn, it)| format!("{turn} : {it}"));
        let (name, count, turns) = (address.to_bits(), instances.len(), joined(turns));
        format!("chain s{name} {{ dnat to numgen inc mod {count} map {{ {turns} }}; }}\n")
    };
    let chains: String = services.iter().map(chain).collect();
    let jumps = services
        .keys()
        .map(|it| format!("{it} : goto s{}", it.to_bits()));
    let served: BTreeSet<_> = services.values().copied().flatten().collect();
    let pairs = served.iter().map(|it| format!("{it} . {it}"));
    let members: BTreeSet<_> = list.members().chain(local.iter().copied()).collect();
    let (jumps, pairs, members) = (elements(jumps), elements(pairs), elements(members));
    let own = list.subnet.router();
    format!(
        "flush ruleset
        table ip router {{
            {chains}
            map jumps {{ type ipv4_addr : verdict; {jumps} }}
            set pairs {{ type ipv4_addr . ipv4_addr; {pairs} }}
            set members {{ type ipv4_addr; {members} }}
            chain services {{ type nat hook prerouting priority -100; ip daddr vmap @jumps; }}
            chain own_service {{ type nat hook postrouting priority 100; ip saddr . ip daddr @pairs snat to {own}; }}
            chain passing {{
                type filter hook forward priority 0
                ct state invalid drop
                ip daddr @members oif != lo accept
                ip daddr @members drop
                {REFUSE}
            }}
        }}\n"
    )
}

/// Returns the instances behind each address of a service.
pub(super) fn instances(list: &List) -> BTreeMap<Ipv4Addr, &BTreeSet<Ipv4Addr>> {
    list.services
        .values()
        .map(|it| (it.address, &it.instances))
        .collect()
}

/// Joins words with commas.
pub(super) fn joined(words: impl IntoIterator<Item = impl Display>) -> String {
    let words: Vec<_> = words.into_iter().map(|it| it.to_string()).collect();
    words.join(", ")
}

/// Returns the content of a set. `nft` refuses an empty one.
fn elements(words: impl IntoIterator<Item = impl Display>) -> String {
    match joined(words).as_str() {
        "" => String::new(),
        words => format!("elements = {{ {words} }};"),
    }
}

/// Returns the file from which a router's resolver answers.
pub(super) fn names(list: &List) -> String {
    let services = list.services.iter();
    services
        .map(|(name, it)| format!("{} {name}\n", it.address))
        .collect()
}

/// Replaces the group's names in a container's `/etc/hosts`. Its own host name keeps its own address.
pub(super) fn hosts(former: &str, hostname: &str, list: &List) -> String {
    let kept = former.lines().filter(|it| !it.ends_with(HOSTS_MARK));
    let services = list.services.iter();
    let others = services.filter(|(name, _)| !name.as_str().eq_ignore_ascii_case(hostname));
    let added = others.map(|(name, it)| format!("{} {name}{HOSTS_MARK}\n", it.address));
    kept.map(|it| format!("{it}\n")).chain(added).collect()
}

/// Splits a `resolv.conf` into one that names only the group's resolver, and the lines of its former servers.
pub(super) fn with_resolver(former: &str) -> (String, String) {
    let lines = former.lines().map(|it| format!("{it}\n"));
    let (servers, others): (String, String) = lines.partition(|it| it.starts_with("nameserver"));
    // As in Docker, a short name is tried before the search domains. A later option wins.
    (
        format!("nameserver {RESOLVER}\noptions ndots:0\n{others}"),
        servers,
    )
}

#[cfg(test)]
mod tests {
    use messages::v1::network_info::PortMapping;

    use super::super::lists::tests::list;
    use super::*;

    #[test]
    fn only_a_service_with_instances_is_translated_and_once_for_all_its_names() {
        let rules = router_rules(&list(), &[Ipv4Addr::new(10, 232, 9, 9)].into());
        let turns = "mod 2 map { 0 : 10.232.1.1, 1 : 10.232.1.2 }";
        assert_eq!(rules.matches(turns).count(), 1, "{rules}");
        assert!(!rules.contains("10.232.0.3"), "{rules}");
        assert!(
            rules.contains("10.232.1.2, 10.232.1.3, 10.232.9.9 }"),
            "{rules}"
        );
    }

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
            group_network::open_to_machine(&mut request, protocol, 53);
            machine_ports(&[request])
        };
        assert_eq!(of_machine("udp"), Ok([("udp", 53)].into()));
        of_machine("accept; tcp").unwrap_err();
    }

    #[test]
    fn hosts_keeps_the_lines_of_the_container_and_its_own_name() {
        let former = "10.232.1.1 DB\n10.232.0.9 gone # group\n10.1.1.1 added";
        assert_eq!(
            hosts(former, "DB", &list()),
            "10.232.1.1 DB\n10.1.1.1 added\n10.232.0.2 postgres # group\n10.232.0.3 web # group\n"
        );
    }

    #[test]
    fn the_former_name_servers_move_behind_the_resolver() {
        let (own, servers) = with_resolver("nameserver 10.0.0.53\nsearch site\n");
        assert_eq!(own, "nameserver 127.0.0.11\noptions ndots:0\nsearch site\n");
        assert_eq!(servers, "nameserver 10.0.0.53\n");
    }
}
