//! Connections of probes, and the addresses that they go to.

use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nix::ifaddrs::getifaddrs;

/// Message for a task that takes longer than the probe's timeout.
pub(super) const TOO_LATE: &str = "the task did not respond in time";
/// Maximum size of the addresses of a host, as text.
const MAX_LOOKUP_BYTES: u64 = 16 << 10;
const LOOPBACK: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::LOCALHOST),
    IpAddr::V6(Ipv6Addr::LOCALHOST),
];

/// The end of a probe's timeout.
#[derive(Debug, Clone, Copy)]
pub(super) struct Deadline(Instant);

impl Deadline {
    pub(super) fn after(time: Duration) -> Self {
        Self(Instant::now() + time)
    }

    fn left(self) -> io::Result<Duration> {
        let left = self.0.saturating_duration_since(Instant::now());
        match left.is_zero() {
            true => Err(io::Error::other(TOO_LATE)),
            false => Ok(left),
        }
    }
}

/// A connection whose reads and writes fail after a deadline.
#[derive(Debug)]
pub(super) struct Socket {
    stream: TcpStream,
    pub(super) peer: SocketAddr,
    pub(super) deadline: Deadline,
}

impl Socket {
    /// Connects to the first address where somebody listens.
    pub(super) fn connect(addresses: Vec<SocketAddr>, deadline: Deadline) -> io::Result<Self> {
        let mut refusal = None;
        for peer in addresses {
            match TcpStream::connect_timeout(&peer, deadline.left()?) {
                Ok(stream) => {
                    return Ok(Self {
                        stream,
                        peer,
                        deadline,
                    });
                }
                Err(error) => {
                    let words = format!("cannot connect to {peer}: {error}");
                    refusal.get_or_insert_with(|| io::Error::other(words));
                }
            }
        }
        Err(refusal.unwrap_or_else(|| io::Error::other("the host has no address")))
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.set_read_timeout(Some(self.deadline.left()?))?;
        self.stream.read(buffer).map_err(explain)
    }
}

impl Write for Socket {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.stream.set_write_timeout(Some(self.deadline.left()?))?;
        self.stream.write(data).map_err(explain)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn explain(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::WouldBlock => io::Error::other(TOO_LATE),
        _ => error,
    }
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
