//! The address at which a framework waits for its workers.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::str::FromStr;

use runtime::NodeConfig;

use super::error::WorkersError;

/// Returns the addresses that the `LIBPROCESS_` variables name. The default is a free port of the address from which
/// this machine reaches `master`. `variable` reads the environment.
pub(super) fn node_config(
    master: IpAddr,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<NodeConfig, WorkersError> {
    let ip = |name| parse::<IpAddr>(name, "IP address", &variable);
    let port = |name| parse::<u16>(name, "port", &variable);
    let routed = || source_for(master).map_err(WorkersError::NoRoute);
    let listen_ip = ip("LIBPROCESS_IP")?.map_or_else(routed, Ok)?;
    let public_ip = match ip("LIBPROCESS_ADVERTISE_IP")? {
        Some(ip) => ip,
        None if listen_ip.is_unspecified() => routed()?,
        None => listen_ip,
    };
    let listen_port = port("LIBPROCESS_PORT")?.unwrap_or(0);
    let public_port = port("LIBPROCESS_ADVERTISE_PORT")?.unwrap_or(listen_port);
    Ok(NodeConfig {
        advertise: Some(SocketAddr::new(public_ip, public_port)),
        ..NodeConfig::new(SocketAddr::new(listen_ip, listen_port))
    })
}

fn parse<T: FromStr>(
    name: &'static str,
    expected: &'static str,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Option<T>, WorkersError> {
    let Some(value) = variable(name).filter(|it| !it.is_empty()) else {
        return Ok(None);
    };
    match value.parse() {
        Ok(parsed) => Ok(Some(parsed)),
        Err(_) => Err(WorkersError::Variable {
            name,
            value,
            expected,
        }),
    }
}

/// Returns the source address of packets to `destination`. Connecting a UDP socket sends nothing.
fn source_for(destination: IpAddr) -> io::Result<IpAddr> {
    let any: IpAddr = match destination {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect((destination, 9))?;
    Ok(socket.local_addr()?.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(variables: &[(&str, &str)]) -> Result<String, WorkersError> {
        let variable = |name: &str| {
            let found = variables
                .iter()
                .find(|it| name == format!("LIBPROCESS_{}", it.0));
            found.map(|it| it.1.to_owned())
        };
        let config = node_config(Ipv4Addr::LOCALHOST.into(), variable)?;
        Ok(format!("{} {}", config.listen, config.advertise.unwrap()))
    }

    #[test]
    fn variables_replace_the_route_to_the_master() {
        let forwarded = [
            ("PORT", "7"),
            ("ADVERTISE_IP", "10.0.0.9"),
            ("ADVERTISE_PORT", "8"),
        ];
        for (variables, expected) in [
            (&[][..], "127.0.0.1:0 127.0.0.1:0"),
            (&[("IP", "0.0.0.0"), ("PORT", "7")], "0.0.0.0:7 127.0.0.1:7"),
            (&forwarded, "127.0.0.1:7 10.0.0.9:8"),
        ] {
            assert_eq!(addresses(variables).unwrap(), expected);
        }
        let error = addresses(&[("PORT", "65536")]).unwrap_err();
        assert_eq!(
            error.to_string(),
            "LIBPROCESS_PORT is '65536', which is no port"
        );
    }
}
