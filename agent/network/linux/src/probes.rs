//! Answers the datagrams by which `mesos join` tests the way for tunnels.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};

use extensions::networks::probe;
use tokio::net::UdpSocket;

pub(crate) async fn answer(mut address: SocketAddr) -> Result<(), String> {
    let mut socket = UdpSocket::bind(address).await;
    // Behind NAT, the machine doesn't have the address that it advertises.
    if socket
        .as_ref()
        .is_err_and(|it| it.kind() == ErrorKind::AddrNotAvailable)
    {
        address.set_ip(Ipv4Addr::UNSPECIFIED.into());
        socket = UdpSocket::bind(address).await;
    }
    let socket = socket.map_err(|error| {
        format!(
            "cannot use --network_probe_port, so `mesos join` will report closed UDP ports: {error}"
        )
    })?;
    // One more byte, so that a longer datagram differs.
    let mut buffer = [0; probe::REQUEST.len() + 1];
    while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
        if buffer.get(..length) == Some(probe::REQUEST) {
            // The sender tries again.
            let _ = socket.send_to(probe::ANSWER, from).await;
        }
    }
    Ok(())
}
