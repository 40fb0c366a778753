//! Checks the ports between a machine that joins and its servers, in both directions.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;

use client::settings::MASTER_PORT;
use futures_util::future::join_all;
use tokio::net::TcpStream;

use crate::api::{CallError, Servers};
use crate::machine::Machine;
use crate::protocol::{self, Call, Ticket};
use crate::services::{AGENT_PORT, Service, scheduler_port};
use crate::{list, zookeeper};

/// Maximum time for a connection. It covers two lost packets.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);

/// The result of an attempt to connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Probe {
    Open,
    /// Nothing listens, or a firewall rejects the connection.
    Refused,
    /// The host is down, or a firewall drops the connection.
    Silent,
}

/// A port of a server that answers, as this machine finds it.
#[derive(Debug, Clone, Copy)]
struct ServerPort {
    server: Ipv4Addr,
    port: u16,
    /// Whether a daemon listens there on each server that works.
    is_always_open: bool,
    probe: Probe,
}

/// The servers' ports that this machine can't reach.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Findings {
    /// The ports without which this machine would not work, as `address:port`.
    pub(super) blocked: Vec<String>,
    /// The servers and ports that may only be down, while others do their work.
    pub(super) doubtful: Vec<String>,
    /// The servers that answer.
    pub(super) answering: Vec<Ipv4Addr>,
}

/// Tries to connect to a port.
async fn probe(address: Ipv4Addr, port: u16) -> Probe {
    match tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect((address, port))).await {
        Ok(Ok(_)) => Probe::Open,
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Probe::Refused,
        _ => Probe::Silent,
    }
}

/// Tries each port that this machine needs on each server.
pub(super) async fn outbound(machine: &Machine) -> Findings {
    let mut needed = vec![
        (protocol::PORT, true),
        (MASTER_PORT, true),
        (scheduler_port(&machine.defaults), true),
    ];
    if machine.zookeeper.is_some() {
        // Only ZooKeeper's leader listens for followers, and a server need not run an agent.
        let [followers, election] = zookeeper::QUORUM_PORTS;
        needed.extend([(zookeeper::CLIENT_PORT, true), (election, true)]);
        needed.extend([(followers, false), (AGENT_PORT, false)]);
    }
    let servers = machine.other_servers().into_iter();
    let pairs = servers.flat_map(|server| needed.iter().map(move |it| (server, *it)));
    let probes = pairs.map(async |(server, (port, is_always_open))| ServerPort {
        server,
        port,
        is_always_open,
        probe: probe(server, port).await,
    });
    judge(&join_all(probes).await, machine.is_server())
}

/// Sorts out what a firewall causes from what a server that is down causes, as far as that is possible.
fn judge(ports: &[ServerPort], is_server: bool) -> Findings {
    let mut findings = Findings::default();
    let is_open = |it: &&ServerPort| it.probe == Probe::Open;
    let mut up: Vec<_> = ports.iter().filter(is_open).map(|it| it.server).collect();
    up.dedup();
    for it in ports {
        let address = format!("{}:{}", it.server, it.port);
        let is_open_elsewhere = (ports.iter().filter(is_open)).any(|other| other.port == it.port);
        match it.probe {
            Probe::Open if it.port == protocol::PORT => findings.answering.push(it.server),
            Probe::Open => {}
            // A server expects others that have not joined yet.
            _ if !up.contains(&it.server) => {
                if it.port == protocol::PORT && !is_server {
                    findings.doubtful.push(it.server.to_string());
                }
            }
            Probe::Refused if !it.is_always_open => {}
            Probe::Refused if is_open_elsewhere => findings.doubtful.push(address),
            Probe::Refused | Probe::Silent => findings.blocked.push(address),
        }
    }
    findings
}

impl Findings {
    /// Returns the error for the blocked ports, if there are any.
    pub(super) fn error(&self) -> Option<String> {
        (!self.blocked.is_empty()).then(|| {
            format!(
                "This machine can't connect to {}. Open the firewalls for that, or start the daemon there. If you \
                 have changed its port, add --ignore-closed-ports.",
                list(&self.blocked)
            )
        })
    }
}

/// Has a server check the token, and each of the `answering` ones connect to the ports of this machine's daemons.
pub(super) async fn inbound(
    machine: &Machine,
    ticket: &Ticket,
    servers: &Servers,
    answering: &[Ipv4Addr],
) -> Result<(), CallError> {
    let services = Service::of(machine).into_iter();
    let ports: Vec<_> = services.flat_map(|it| it.ports(machine)).collect();
    // If a port is taken, this machine's former daemon answers.
    let listen = |port: &u16| TcpListener::bind((machine.address, *port));
    let _listeners: Vec<_> = ports.iter().map(listen).collect();
    let call = Call::Check {
        ticket: ticket.clone(),
        address: machine.address,
        ports,
    };
    servers.call::<()>(&call).await?;
    let first = servers.addresses().first();
    for server in answering.iter().filter(|it| Some(*it) != first) {
        // Any other refusal may come from a roster that is behind.
        if let Err(CallError::Refused { status: 409, text }) =
            servers.at(&[*server]).call::<()>(&call).await
        {
            let text = format!("{server}: {text}");
            return Err(CallError::Refused { status: 409, text });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::Probe::{Open, Refused, Silent};
    use super::*;

    /// Judges the ports 5055 and 5050 of some servers, and returns those that are blocked and doubtful.
    fn judged(servers: &[[Probe; 2]]) -> [String; 2] {
        let ports = servers.iter().zip(1..).flat_map(|(probes, number)| {
            let pairs = [protocol::PORT, MASTER_PORT].into_iter().zip(*probes);
            pairs.map(move |(port, probe)| ServerPort {
                server: Ipv4Addr::new(10, 0, 0, number),
                port,
                is_always_open: true,
                probe,
            })
        });
        let findings = judge(&ports.collect::<Vec<_>>(), false);
        [list(findings.blocked), list(findings.doubtful)]
    }

    #[test]
    fn a_firewall_stops_a_join_and_a_server_that_is_down_does_not() {
        let works = [Open, Open];
        assert_eq!(judged(&[works, works]), ["", ""]);
        assert_eq!(judged(&[works, [Silent, Silent]]), ["", "10.0.0.2"]);
        assert_eq!(judged(&[works, [Open, Refused]]), ["", "10.0.0.2:5050"]);
        assert_eq!(judged(&[works, [Open, Silent]]), ["10.0.0.2:5050", ""]);
        assert_eq!(judged(&[works, [Silent, Open]]), ["10.0.0.2:5055", ""]);
        assert_eq!(judged(&[[Open, Refused]]), ["10.0.0.1:5050", ""]);
    }
}
