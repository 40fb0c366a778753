//! The rules, links and names that follow from a list, as input for `nft`, `ip` and resolvers. Pure.
//!
//! Only numbers and parsed names get into these texts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::net::Ipv4Addr;
use std::path::Path;

use extensions::networks::{List, Subnet};

/// The address of Docker's resolver, which the settings of many images name.
pub(crate) const RESOLVER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);

/// The MTU of all links. With WireGuard's headers, a packet fits the 1,450 bytes of most clouds.
pub(crate) const MTU: u16 = 1360;

/// Ends the agent's lines in `/etc/hosts`. Those that the container adds stay.
const HOSTS_MARK: &str = " # group";

/// Answers a packet as a closed port does.
pub(crate) const REFUSE: &str = "meta l4proto tcp reject with tcp reset; reject";

/// The hardware address of both ends of a further link. They need no ARP, whose addresses nothing would translate.
const FURTHER_MAC: &str = "02:00:00:00:00:01";

/// Returns the commands for `ip` in a router that link it to the container with the namespace in the file `namespace`.
/// `position` is that of the network among the container's.
pub(crate) fn link_commands(
    link: &str,
    position: usize,
    address: Ipv4Addr,
    namespace: &Path,
) -> String {
    let settings = if position == 0 {
        format!("mtu {MTU}")
    } else {
        format!("mtu {MTU} address {FURTHER_MAC} arp off")
    };
    format!(
        "link add {link} {settings} up type veth peer name group{position} {settings} netns {}
         route replace {address}/32 dev {link}\n",
        namespace.display()
    )
}

/// Returns the commands for `ip` in a new router. Packets without a better route go to `lo`, so that the rules see them.
pub(crate) fn router_commands(subnet: Subnet) -> String {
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
/// - `separating` refuses the packets between members that share no segment.
pub(crate) fn router_rules(list: &List, local: &BTreeSet<Ipv4Addr>) -> String {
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
    let (own, separating) = (list.subnet.router(), separating_rules(list));
    format!(
        "flush ruleset
        table ip router {{
            {chains}
            map jumps {{ type ipv4_addr : verdict; {jumps} }}
            set pairs {{ type ipv4_addr . ipv4_addr; {pairs} }}
            set members {{ type ipv4_addr; {members} }}
            {separating}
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

/// Returns the sets of a list's segments, and the chain that applies them. A container that the list lacks is not refused.
fn separating_rules(list: &List) -> String {
    if list.segments.is_empty() {
        return String::new();
    }
    let (mut sets, mut shared) = (String::new(), String::new());
    for (number, segment) in list.segments.iter().enumerate() {
        sets += &format!(
            "set segment{number} {{ type ipv4_addr; {} }}\n",
            elements(segment)
        );
        shared += &format!("ip saddr @segment{number} ip daddr @segment{number} accept\n");
    }
    let listed = elements(list.members());
    format!(
        "{sets}set listed {{ type ipv4_addr; {listed} }}
        chain separating {{
            type filter hook forward priority -1
            ct state invalid drop
            ip saddr != @listed accept
            ip daddr != @listed accept
            {shared}
            {REFUSE}
        }}"
    )
}

/// Returns the instances behind each address of a service.
pub(crate) fn instances(list: &List) -> BTreeMap<Ipv4Addr, &BTreeSet<Ipv4Addr>> {
    list.services
        .values()
        .map(|it| (it.address, &it.instances))
        .collect()
}

/// Joins words with commas.
pub(crate) fn joined(words: impl IntoIterator<Item = impl Display>) -> String {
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
pub(crate) fn names(list: &List) -> String {
    let services = list.services.iter();
    services
        .map(|(name, it)| format!("{} {name}\n", it.address))
        .collect()
}

/// Returns the file from which a router's resolver lists the instances of services.
pub(crate) fn tasks(list: &List) -> String {
    let lines = list.services.iter().flat_map(|(name, service)| {
        let (name, instances) = (name.of_tasks(), service.instances.iter());
        instances.map(move |it| format!("{it} {name}\n"))
    });
    lines.collect()
}

/// Replaces the agent's lines in a container's `/etc/hosts`.
pub(crate) fn hosts(former: &str, names: &[(Ipv4Addr, String)]) -> String {
    let kept = former.lines().filter(|it| !it.ends_with(HOSTS_MARK));
    let added = names
        .iter()
        .map(|(address, name)| format!("{address} {name}{HOSTS_MARK}\n"));
    kept.map(|it| format!("{it}\n")).chain(added).collect()
}

/// Splits a `resolv.conf` into one that names only the group's resolver, and the lines of its former servers.
pub(crate) fn with_resolver(former: &str) -> (String, String) {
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
    use super::*;
    use crate::fixtures::list;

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
    fn hosts_keeps_the_lines_of_the_container() {
        let former = "10.232.1.1 DB\n10.232.0.9 gone # group\n10.1.1.1 added";
        assert_eq!(
            hosts(former, &[(Ipv4Addr::new(10, 232, 0, 3), "web".to_owned())]),
            "10.232.1.1 DB\n10.1.1.1 added\n10.232.0.3 web # group\n"
        );
    }

    #[test]
    fn the_former_name_servers_move_behind_the_resolver() {
        let (own, servers) = with_resolver("nameserver 10.0.0.53\nsearch site\n");
        assert_eq!(own, "nameserver 127.0.0.11\noptions ndots:0\nsearch site\n");
        assert_eq!(servers, "nameserver 10.0.0.53\n");
    }
}
