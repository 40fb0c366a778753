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
