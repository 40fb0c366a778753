//! The address by which others reach a node.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use crate::machine::log::warn;

/// The environment variables that name the address of a node on all addresses, in the order of their precedence.
const IP_VARIABLES: [&str; 2] = ["LIBPROCESS_ADVERTISE_IP", "LIBPROCESS_IP"];

/// Returns the address by which others reach a listener. For one on all addresses, it is that in the environment, or
/// else that of the default route.
pub(crate) fn reachable(bound: SocketAddr) -> SocketAddr {
    // `far` is reserved for documentation, so only the default route matches it.
    let (far, loopback): (IpAddr, IpAddr) = match bound.ip() {
        ip if !ip.is_unspecified() => return bound,
        IpAddr::V4(_) => ([192, 0, 2, 1].into(), Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(_) => (
            [0x2001, 0xdb8, 0, 0, 0, 0, 0, 1].into(),
            Ipv6Addr::LOCALHOST.into(),
        ),
    };
    if let Some(ip) = named_ip(|name| std::env::var(name).ok()) {
        return SocketAddr::new(ip, bound.port());
    }
    // Connecting a UDP socket sends nothing.
    let route = UdpSocket::bind((bound.ip(), 0))
        .and_then(|socket| socket.connect((far, 9)).and_then(|()| socket.local_addr()));
    let ip = route.map(|it| it.ip()).unwrap_or_else(|_| {
        warn!("there is no default route, so pids have the address {loopback}; NodeConfig::advertise sets another");
        loopback
    });
    SocketAddr::new(ip, bound.port())
}

/// Returns the first address in the [`IP_VARIABLES`] that doesn't stand for all addresses.
fn named_ip(variable: impl Fn(&str) -> Option<String>) -> Option<IpAddr> {
    IP_VARIABLES.into_iter().find_map(|name| {
        let text = variable(name).filter(|it| !it.is_empty())?;
        let invalid = |_: &_| warn!("ignoring {name}, since '{text}' is no IP address");
        let ip = text.parse::<IpAddr>().inspect_err(invalid).ok()?;
        (!ip.is_unspecified()).then_some(ip)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_variable_with_a_real_address_names_the_node() {
        for (advertised, own, expected) in [
            ("10.0.0.1", "10.0.0.2", Some("10.0.0.1")),
            ("", "10.0.0.2", Some("10.0.0.2")),
            ("here", "0.0.0.0", None),
        ] {
            let variable = |name: &str| match name {
                "LIBPROCESS_IP" => Some(own.to_owned()),
                _ => Some(advertised.to_owned()),
            };
            assert_eq!(named_ip(variable), expected.map(|it| it.parse().unwrap()));
        }
    }
}
