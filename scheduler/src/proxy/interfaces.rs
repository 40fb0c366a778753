//! The addresses on which the proxy listens.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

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
