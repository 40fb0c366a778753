//! Checks whether the private networks of groups would work on a machine. Nothing else needs them, so most findings
//! only warn.

use std::io::{self, ErrorKind};
use std::net::Ipv4Addr;
use std::time::Duration;

use extensions::networks::Subnet;
use extensions::networks::probe::{ANSWER, PORT, REQUEST, TUNNEL_PORTS};
use futures_util::future::join_all;
use tokio::net::UdpSocket;
use tokio::time::timeout;

use super::say;
use crate::list;
use crate::machine::Machine;

/// Number of datagrams that are sent to a server, and the time for the answer to each.
const ATTEMPTS: usize = 3;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The way to give an existing cluster another subnet.
pub(super) const CHANGE_SUBNET: &str =
    "write it into /etc/mesos-scheduler/network_subnet on each server, and restart mesos-scheduler";

/// Returns a sentence about a route of this machine that leads into a subnet.
pub(super) fn collision(subnet: Subnet) -> Option<String> {
    let mut routes = procfs::net::route().ok()?.into_iter();
    // Default routes lead everywhere, also the two halves by which a VPN replaces one.
    let is_specific = |mask: Ipv4Addr| mask.to_bits().count_ones() > 1;
    let route =
        routes.find(|it| is_specific(it.mask) && subnet.overlaps(it.destination, it.mask))?;
    let (destination, bits) = (route.destination, route.mask.to_bits().count_ones());
    Some(format!(
        "The subnet of private networks, {subnet}, collides with this machine's route to {destination}/{bits} on {}.",
        route.iface
    ))
}

/// Warns if a machine has a route into its cluster's subnet.
pub(super) fn warn_of_collision(machine: &Machine) {
    let found = collision(machine.subnet.unwrap_or(Subnet::DEFAULT));
    if let Some(collision) = found.filter(|_| machine.runs_agent) {
        say(&format!(
            "Warning: {collision} No service with `private_network` can run here. Choose a free subnet, such as \
             172.29.0.0/16: {CHANGE_SUBNET}."
        ));
    }
}

/// Warns if the UDP ports of the tunnels are closed between a machine and some of these servers.
pub(super) async fn warn_of_closed_tunnels(machine: &Machine, servers: &[Ipv4Addr]) {
    let servers = servers.iter().filter(|_| machine.runs_agent);
    let probes = servers.map(async |server| {
        let is_open = passes(*server, PORT).await.unwrap_or(false);
        (!is_open).then_some(*server)
    });
    let closed: Vec<_> = join_all(probes).await.into_iter().flatten().collect();
    if !closed.is_empty() {
        say(&format!(
            "Warning: UDP doesn't pass between this machine and {}. Private networks need UDP ports {PORT}-{} to be \
             open between all machines that run tasks.",
            list(closed),
            TUNNEL_PORTS.end()
        ));
    }
}

/// Returns whether a datagram reaches a machine. If no agent listens there, its kernel says so.
async fn passes(address: Ipv4Addr, port: u16) -> io::Result<bool> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?;
    socket.connect((address, port)).await?;
    let mut answer = [0; ANSWER.len()];
    for _ in 0..ATTEMPTS {
        let exchange = async {
            socket.send(REQUEST).await?;
            socket.recv(&mut answer).await
        };
        match timeout(ANSWER_TIMEOUT, exchange).await {
            Ok(Ok(_)) => return Ok(true),
            Ok(Err(error)) => return Ok(error.kind() == ErrorKind::ConnectionRefused),
            Err(_) => {}
        }
    }
    Ok(false)
}
