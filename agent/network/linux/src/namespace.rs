//! The network namespace of a container. A mount keeps it alive, so plugins can use it before the container's first
//! process and after its last.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::thread;

use messages::v1::ResourceStatistics;
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::socket::SockProtocol;
use nix::sys::statfs::{NSFS_MAGIC, statfs};
use rustix::mount::{UnmountFlags, mount_bind, unmount};

use super::failed;
use super::netlink::Netlink;
use crate::Error;

/// Settings of a new namespace. As in Docker and containerd, all users can listen on ports below 1024, and ping.
const SETTINGS: [(&str, &str); 2] = [
    ("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0"),
    ("/proc/sys/net/ipv4/ping_group_range", "0 2147483647"),
];

/// Returns the file at which the namespace is mounted in a container's folder.
pub fn path(folder: &Path) -> PathBuf {
    folder.join("ns")
}

/// Returns whether a folder has a namespace. None outlasts a reboot.
pub fn exists(folder: &Path) -> bool {
    statfs(&path(folder)).is_ok_and(|it| it.filesystem_type() == NSFS_MAGIC)
}

/// Creates a namespace that has only its loopback interface. Blocks.
///
/// # Errors
///
/// Fails without root.
pub fn create(folder: &Path) -> Result<(), Error> {
    let path = path(folder);
    File::create(&path).map_err(failed("create", &path))?;
    // A thread of its own, since it stays in the namespace.
    let creating = thread::Builder::new().spawn(move || {
        unshare(CloneFlags::CLONE_NEWNET)?;
        mount_bind("/proc/thread-self/ns/net", &path)?;
        for (file, value) in SETTINGS {
            // An agent in a container may have a read-only `/proc/sys`.
            if let Err(error) = fs::write(file, value) {
                tracing::warn!(%error, "cannot set {file}: low ports and ping may need root");
            }
        }
        start_loopback()
    });
    let created = creating.and_then(|it| it.join().unwrap_or(Err(io::ErrorKind::Other.into())));
    created.map_err(|reason| Error::System {
        action: "create a network namespace".to_owned(),
        reason,
    })
}

/// Does the same as `ip link set lo up`, see rtnetlink(7).
fn start_loopback() -> io::Result<()> {
    const LOOPBACK_INDEX: u32 = 1;
    let up = libc::IFF_UP.to_ne_bytes();
    // `ifinfomsg`: no family or type, the interface, its flags, and those to change.
    let request = [[0; 4], LOOPBACK_INDEX.to_ne_bytes(), up, up].concat();
    Netlink::open(SockProtocol::NetlinkRoute)?.change(libc::RTM_NEWLINK, &request)
}

/// Does some work in the namespace, on a thread of its own. The sockets that it opens stay there. Blocks.
pub(crate) fn enter<T: Send>(
    folder: &Path,
    work: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<T> {
    thread::scope(|scope| {
        let working = thread::Builder::new().spawn_scoped(scope, || {
            setns(File::open(path(folder))?, CloneFlags::CLONE_NEWNET)?;
            work()
        });
        working?.join().unwrap_or(Err(io::ErrorKind::Other.into()))
    })
}

/// Returns whether the kernel still has to deliver data for a closed TCP connection. Blocks.
pub fn is_sending(folder: &Path) -> bool {
    let reading = enter(folder, || {
        let read = |name| fs::read_to_string(format!("/proc/thread-self/net/{name}"));
        let mut tables = ["tcp", "tcp6"].into_iter().flat_map(read);
        Ok(tables.any(|table| table.lines().any(has_undelivered_data)))
    });
    reading.unwrap_or(false)
}

/// Reads a row of `/proc/net/tcp`.
fn has_undelivered_data(row: &str) -> bool {
    /// `FIN_WAIT1`, `LAST_ACK` and `CLOSING`.
    const CLOSED_STATES: [&str; 3] = ["04", "09", "0B"];
    let mut fields = row.split_whitespace().skip(3);
    let is_closed = fields.next().is_some_and(|it| CLOSED_STATES.contains(&it));
    let queues = fields.next().and_then(|it| it.split_once(':'));
    let bytes = queues.and_then(|(sending, _)| u32::from_str_radix(sending, 16).ok());
    // The FIN counts as one byte.
    is_closed && bytes.is_some_and(|bytes| bytes > 1)
}

/// Removes the mount, if there is one. Its copies in other mount namespaces go when the file is removed.
///
/// # Errors
///
/// Fails if it can't be unmounted.
pub fn remove(folder: &Path) -> Result<(), Error> {
    let path = path(folder);
    match exists(folder) {
        true => {
            unmount(&path, UnmountFlags::DETACH).map_err(|it| failed("unmount", &path)(it.into()))
        }
        false => Ok(()),
    }
}

/// Adds the traffic in the namespace of a process to its statistics.
pub fn count_traffic(pid: i32, usage: &mut ResourceStatistics) {
    if let Ok(table) = fs::read_to_string(format!("/proc/{pid}/net/dev")) {
        add_traffic(&table, usage);
    }
}

/// Sums up the columns of `/proc/net/dev`, without loopback.
fn add_traffic(table: &str, usage: &mut ResourceStatistics) {
    let sum = |column: usize| {
        let rows = table.lines().filter_map(|line| line.rsplit_once(':'));
        let rows = rows.filter(|(interface, _)| interface.trim() != "lo");
        let cells = rows.filter_map(|(_, numbers)| numbers.split_whitespace().nth(column));
        Some(cells.filter_map(|it| it.parse::<u64>().ok()).sum::<u64>())
    };
    (usage.net_rx_bytes, usage.net_rx_packets) = (sum(0), sum(1));
    (usage.net_rx_errors, usage.net_rx_dropped) = (sum(2), sum(3));
    (usage.net_tx_bytes, usage.net_tx_packets) = (sum(8), sum(9));
    (usage.net_tx_errors, usage.net_tx_dropped) = (sum(10), sum(11));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_data_of_a_closed_connection_is_waited_for() {
        let row = |rest| has_undelivered_data(&format!("0: 0200E70A:0050 0200620A:C350 {rest}"));
        assert!(row("04 0021E5B1:00000000 04:00000014"));
        assert!(!row("04 00000001:00000000 01:00000014"));
        assert!(!row("0A 00000080:00000000 00:00000000"));
        assert!(!row("st tx_queue rx_queue"));
    }

    #[test]
    fn the_traffic_of_all_networks_is_added_up() {
        let table = "Inter-|   Receive  |  Transmit\n face |bytes packets|bytes packets\n\
            lo: 900 9 0 0 0 0 0 0 900 9 0 0 0 0 0 0\n\
            eth0: 100 1 2 3 0 0 0 0 200 4 5 6 0 0 0 0\n\
            eth1:1000 1 0 0 0 0 0 0 2000 1 0 0 0 0 0 0\n";
        let mut usage = ResourceStatistics::default();
        add_traffic(table, &mut usage);
        assert_eq!(
            (usage.net_rx_bytes, usage.net_tx_bytes),
            (Some(1100), Some(2200))
        );
        assert_eq!(
            (usage.net_tx_packets, usage.net_tx_dropped),
            (Some(5), Some(6))
        );
    }
}
