//! Connections of probes, and the addresses that they go to.

use std::fs::File;
use std::io::{self, Read};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::os::fd::AsFd as _;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Instant;

use nix::ifaddrs::getifaddrs;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tokio::sync::oneshot;

/// Message for a task that takes longer than the probe's timeout.
pub(super) const TOO_LATE: &str = "the task did not respond in time";
/// Maximum size of the addresses of a host, as text.
const MAX_LOOKUP_BYTES: u64 = 16 << 10;
const LOOPBACK: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::LOCALHOST),
    IpAddr::V6(Ipv6Addr::LOCALHOST),
];

/// The network of a task, for the time of one probe.
#[derive(Debug, Clone, Copy)]
pub(super) struct Network {
    /// A process in that network, or `None` for the network of this process.
    pub(super) pid: Option<i64>,
    /// The end of the probe's timeout.
    pub(super) deadline: Instant,
}

impl Network {
    /// Connects to the first of the `addresses` where somebody listens, and returns that address too. They are listed
    /// inside the network.
    pub(super) async fn connect(
        self,
        addresses: impl FnOnce() -> io::Result<Vec<SocketAddr>> + Clone + Send + 'static,
    ) -> io::Result<(tokio::net::TcpStream, SocketAddr)> {
        let ((sender, receiver), list) = (oneshot::channel(), addresses.clone());
        // A thread can enter another network without its process. The socket stays in that network.
        let started = thread::Builder::new().spawn(move || {
            let entered = self.pid.map_or(Ok(()), enter_network);
            let _ = sender.send(entered.and_then(|()| self.connect_to_first(list()?)));
        });
        // The executor of a task that is process 1 can start no thread.
        if started.is_err() && self.pid.is_none() {
            return connect_without_thread(addresses()?).await;
        }
        started?;
        let failed = |_| io::Error::other("the probe has failed");
        let (stream, peer) = receiver.await.map_err(failed)??;
        stream.set_nonblocking(true)?;
        Ok((tokio::net::TcpStream::from_std(stream)?, peer))
    }

    fn connect_to_first(self, addresses: Vec<SocketAddr>) -> io::Result<(TcpStream, SocketAddr)> {
        let mut refusal = None;
        for peer in addresses {
            let left = self.deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(io::Error::other(TOO_LATE));
            }
            match TcpStream::connect_timeout(&peer, left) {
                Ok(stream) => return Ok((stream, peer)),
                Err(error) => _ = refusal.get_or_insert((peer, error)),
            }
        }
        Err(not_connected(refusal))
    }
}

async fn connect_without_thread(
    addresses: Vec<SocketAddr>,
) -> io::Result<(tokio::net::TcpStream, SocketAddr)> {
    let mut refusal = None;
    for peer in addresses {
        match tokio::net::TcpStream::connect(peer).await {
            Ok(stream) => return Ok((stream, peer)),
            Err(error) => _ = refusal.get_or_insert((peer, error)),
        }
    }
    Err(not_connected(refusal))
}

/// Describes the failure at the first address, if there was any address.
fn not_connected(refusal: Option<(SocketAddr, io::Error)>) -> io::Error {
    io::Error::other(match refusal {
        Some((peer, error)) => format!("cannot connect to {peer}: {error}"),
        None => "the host has no address".to_owned(),
    })
}

fn enter_network(pid: i64) -> io::Result<()> {
    let network = File::open(format!("/proc/{pid}/ns/net"))?;
    Ok(move_into_link_name_space(
        network.as_fd(),
        Some(LinkNameSpaceType::Network),
    )?)
}

/// Returns a port at all addresses of this network. The first is the loopback address of the check's protocol.
pub(super) fn task_addresses(port: u16, is_ipv6: bool) -> Vec<SocketAddr> {
    let mut addresses: Vec<SocketAddr> = LOOPBACK.map(|ip| (ip, port).into()).into();
    if is_ipv6 {
        addresses.reverse();
    }
    let interfaces = getifaddrs().into_iter().flatten();
    for address in interfaces.filter_map(|interface| interface.address) {
        let v4 = address
            .as_sockaddr_in()
            .map(|&it| SocketAddr::V4(it.into()));
        let v6 = address
            .as_sockaddr_in6()
            .map(|&it| SocketAddr::V6(it.into()));
        if let Some(mut address) = v4.or(v6) {
            address.set_port(port);
            if !address.ip().is_loopback() {
                addresses.push(address);
            }
        }
    }
    addresses
}

/// Returns a port at the addresses of a host.
pub(super) fn host_addresses(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let name = host.to_ascii_lowercase();
    let ips = match host.parse() {
        Ok(ip) => vec![ip],
        Err(_) if name == "localhost" || name.ends_with(".localhost") => LOOPBACK.into(),
        Err(_) => look_up(host)
            .map_err(|error| io::Error::other(format!("cannot look up '{host}': {error}")))?,
    };
    Ok(ips.into_iter().map(|ip| (ip, port).into()).collect())
}

/// Looks up a host with getent(1). `mesos-executor` is linked statically, and can crash if it loads the modules of
/// the system's C library itself.
fn look_up(host: &str) -> io::Result<Vec<IpAddr>> {
    let mut getent = Command::new("/usr/bin/getent")
        .args(["--", "ahosts", host])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(|error| io::Error::other(format!("cannot start getent: {error}")))?;
    let output = getent.stdout.take();
    let text = output.map(|it| io::read_to_string(it.take(MAX_LOOKUP_BYTES)));
    // The executor may have reaped it already.
    let _ = getent.wait();
    let text = text.transpose()?.unwrap_or_default();
    let address = |line: &str| line.split_whitespace().next()?.parse().ok();
    let mut ips: Vec<IpAddr> = text.lines().filter_map(address).collect();
    ips.dedup();
    match ips.is_empty() {
        true => Err(io::Error::other("there is no such host")),
        false => Ok(ips),
    }
}
