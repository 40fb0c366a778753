//! The addresses on which the proxy listens, and those from which its own machine connects.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;
use nix::ifaddrs::getifaddrs;

/// The default bridges of Docker and of the Mesos containerizer.
const BRIDGES: [&str; 2] = ["docker0", "mesosbr0"];

/// Returns all of the machine's addresses, unless the agent itself can't be reached from outside.
pub(super) fn listen_address(agent: &str) -> IpAddr {
    match agent.parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() => ip,
        Ok(IpAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
        _ => Ipv4Addr::UNSPECIFIED.into(),
    }
}

/// Returns the machine's address on a bridge. Containers on all bridges reach it, which they can't on loopback.
pub(super) fn bridge_address() -> Option<IpAddr> {
    let all = getifaddrs().ok()?;
    let mut bridges = all.filter(|it| BRIDGES.contains(&it.interface_name.as_str()));
    bridges.find_map(|it| Some(it.address?.as_sockaddr_in()?.ip().into()))
}

/// Returns the machine's IPv4 addresses, and if wanted those of IPv6 that are valid beyond their link.
pub(super) fn machine_addresses(has_ipv6: bool) -> Vec<IpAddr> {
    let all = getifaddrs().into_iter().flatten();
    let ips = all.filter_map(|it| {
        let address = it.address?;
        let six = address.as_sockaddr_in6().map(|it| it.ip());
        let six = six.filter(|it| has_ipv6 && !it.is_unicast_link_local());
        let four = address.as_sockaddr_in().map(|it| IpAddr::from(it.ip()));
        four.or(six.map(IpAddr::from))
    });
    ips.collect()
}

/// Returns the machine's own addresses, and the subnets of its containers.
pub(super) fn local_networks() -> Vec<IpNet> {
    let all = getifaddrs().into_iter().flatten();
    let bridges = all.filter_map(|interface| {
        let address = interface.address?.as_sockaddr_in()?.ip();
        let mask = interface.netmask?.as_sockaddr_in()?.ip();
        let subnet = IpNet::with_netmask(address.into(), mask.into()).ok()?;
        has_only_containers(&interface.interface_name).then_some(subnet)
    });
    let own = machine_addresses(true).into_iter().map(IpNet::from);
    own.chain(bridges).collect()
}

/// Returns whether an interface is a bridge to containers. Docker and the CNI plugins give their links this prefix, and a
/// bridge to the machine's neighbours has another port.
fn has_only_containers(interface: &str) -> bool {
    let ports = fs::read_dir(format!("/sys/class/net/{interface}/brif"));
    let is_link = |port: fs::DirEntry| port.file_name().as_encoded_bytes().starts_with(b"veth");
    BRIDGES.contains(&interface) || ports.is_ok_and(|ports| ports.flatten().all(is_link))
}
