//! The address of a daemon that was given none.
//!
//! A master refuses an agent that returns with another address. So only a new daemon takes the address of its route
//! to the cluster, and records it in its work directory.

use std::fs::{self, DirBuilder};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

/// The file in the work directory with the chosen address. Daemons that share the directory share the address.
pub(super) const RECORD: &str = "address";

/// Entries of a work directory that don't show that its daemon has run.
const NO_STATE: [&str; 2] = ["lost+found", "scheduler"];

/// Returns the address for a daemon whose cluster is at `hosts`, or loopback without a network.
pub(super) fn choose<'a>(hosts: impl Iterator<Item = &'a str>, work_dir: Option<&Path>) -> IpAddr {
    let kept = work_dir.and_then(|folder| match recorded(folder) {
        Some(ip) => Some(ip).filter(|ip| is_own(*ip)),
        // Earlier releases kept no record, and took the default route.
        None => has_state(folder).then(default_route),
    });
    let routed = || {
        let addresses = hosts.flat_map(|host| (host, 9).to_socket_addrs().into_iter().flatten());
        addresses.filter(SocketAddr::is_ipv4).find_map(source_for)
    };
    let kept = kept.filter(|ip| !ip.is_loopback());
    kept.or_else(routed).unwrap_or_else(default_route)
}

/// Records a chosen address. Keeps an earlier one that others could reach: its interface may only be late.
pub(super) fn record(ip: IpAddr, work_dir: &Path) -> io::Result<()> {
    if recorded(work_dir).is_some_and(|it| it == ip || !it.is_loopback()) {
        return Ok(());
    }
    write(work_dir, RECORD, &ip.to_string())
}

/// Replaces a file in the work directory with one line.
pub(super) fn write(work_dir: &Path, name: &str, line: &str) -> io::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o755)
        .create(work_dir)?;
    // Another daemon may read the file at any time.
    let new = work_dir.join(format!(".{name}.{}", std::process::id()));
    fs::write(&new, format!("{line}\n"))?;
    fs::File::open(&new)?.sync_all()?;
    fs::rename(new, work_dir.join(name))
}

/// Returns whether this machine has an address.
pub(super) fn is_own(ip: IpAddr) -> bool {
    UdpSocket::bind((ip, 0)).is_ok()
}

fn recorded(work_dir: &Path) -> Option<IpAddr> {
    let text = fs::read_to_string(work_dir.join(RECORD)).ok()?;
    text.trim().parse().ok()
}

pub(super) fn has_state(work_dir: &Path) -> bool {
    let entries = fs::read_dir(work_dir).into_iter().flatten().flatten();
    let mut names = entries.map(|it| it.file_name().to_string_lossy().into_owned());
    names.any(|name| !name.starts_with('.') && name != RECORD && !NO_STATE.contains(&name.as_str()))
}

/// Returns the source address of packets on the default route, or loopback if there is none.
pub(super) fn default_route() -> IpAddr {
    let documentation_only = (Ipv4Addr::new(192, 0, 2, 1), 9);
    source_for(documentation_only.into()).unwrap_or(Ipv4Addr::LOCALHOST.into())
}

/// Returns the source address of packets to `peer`, unless that is loopback.
fn source_for(peer: SocketAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    // Sends nothing: connecting a datagram socket only consults the routing table.
    socket.connect(peer).ok()?;
    let ip = socket.local_addr().ok()?.ip();
    (!ip.is_unspecified() && !ip.is_loopback()).then_some(ip)
}
