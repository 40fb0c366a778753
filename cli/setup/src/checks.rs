//! Checks of a machine before anything is changed. Each error says what to do.

use std::ffi::OsString;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::Path;
use std::time::Duration;

use crate::config::{self, PACKAGED_ZK, TASK_USER, WORK_DIR, ZK_FILE};
use crate::files::{self, File};
use crate::machine::Machine;
use crate::services::Service;
pub(crate) use crate::services::accepts;
use crate::{Result, date, list, now, protocol};

/// Maximum difference between the clocks of a machine and a server.
const MAX_CLOCK_DIFFERENCE: Duration = Duration::from_secs(60);
/// The start of 2026, since 1970. A clock that shows less was never set.
const EARLIEST_TIME: Duration = Duration::from_secs(1_767_225_600);
/// The starts of the names of interfaces for containers, which lead to no other machine.
const LOCAL_INTERFACES: [&str; 6] = ["docker", "br-", "cni", "mesos", "podman", "virbr"];
/// The folders in which an agent looks for CNI plugins by default, and those with a system's programs.
const CNI_FOLDERS: &str = "/opt/cni/bin:/usr/lib/cni:/usr/libexec/cni";
const SYSTEM_FOLDERS: &str = "/usr/local/sbin:/usr/sbin:/sbin:/usr/bin";

pub(crate) fn is_root(command: &str) -> Result<()> {
    match nix::unistd::geteuid().is_root() {
        true => Ok(()),
        false => Err(format!("Only root can do that. Run `sudo mesos {command} …`.").into()),
    }
}

/// Returns the addresses at which other machines may reach this one.
pub(crate) fn own_addresses() -> Result<Vec<Ipv4Addr>> {
    let interfaces = nix::ifaddrs::getifaddrs()?;
    let outer = interfaces.filter(|it| {
        !LOCAL_INTERFACES
            .iter()
            .any(|name| it.interface_name.starts_with(name))
    });
    let addresses = outer.filter_map(|it| Some(it.address?.as_sockaddr_in()?.ip()));
    Ok(addresses
        .filter(|it| !it.is_loopback() && !it.is_link_local())
        .collect())
}

/// Returns the one of these servers that this machine is.
pub(crate) fn own_server(servers: &[Ipv4Addr]) -> Result<Ipv4Addr, String> {
    let is_own = |server: &Ipv4Addr| {
        route_to(*server).is_ok_and(|it| it == *server)
            || own_addresses().is_ok_and(|it| it.contains(server))
    };
    match Vec::from_iter(servers.iter().copied().filter(is_own))[..] {
        [address] => Ok(address),
        [] => Err(format!(
            "This machine is none of the servers {}. Its addresses are: {}.",
            list(servers),
            list(own_addresses().unwrap_or_default())
        )),
        ref several => Err(format!(
            "This machine is several of the servers: {}.",
            list(several)
        )),
    }
}

/// Returns the address from which this machine reaches another one.
pub(crate) fn route_to(other: Ipv4Addr) -> Result<Ipv4Addr> {
    // Connecting sends nothing: it only selects the route.
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    let connected = socket.connect((other, protocol::PORT));
    connected.map_err(|error| format!("This machine has no route to {other}: {error}."))?;
    match socket.local_addr()? {
        SocketAddr::V4(own) => Ok(*own.ip()),
        SocketAddr::V6(_) => Err("A cluster needs IPv4 addresses.".into()),
    }
}

/// Checks this machine's clock, against that of a server in seconds since 1970 if there is one.
pub(crate) fn clock(server: Option<u64>) -> Result<()> {
    let (own, advice) = (now(), "Set it, for example with `timedatectl set-ntp true`");
    let shown = date(own.as_secs());
    match server {
        Some(server) if own.abs_diff(Duration::from_secs(server)) > MAX_CLOCK_DIFFERENCE => Err(format!(
            "This machine's clock shows {shown}, and the server's {}. One of them is wrong. {advice}.",
            date(server)
        )
        .into()),
        None if own < EARLIEST_TIME => Err(format!("This machine's clock shows {shown}. {advice}.").into()),
        _ => Ok(()),
    }
}

/// Checks that the ports of these daemons are free.
pub(crate) fn ports(machine: &Machine, services: &[Service]) -> Result<()> {
    for (service, port) in services
        .iter()
        .flat_map(|it| it.ports(machine).into_iter().map(move |port| (it, port)))
    {
        if let Err(error) = TcpListener::bind((machine.address, port)) {
            let (name, address) = (service.name(), machine.address);
            return Err(format!(
                "{name} can't listen on {address}:{port}: {error}. `ss -ltnp 'sport = {port}'` shows the program to stop."
            )
            .into());
        }
    }
    Ok(())
}

/// Checks that an agent can isolate its tasks.
pub(crate) fn isolation() -> Result<()> {
    let root = Path::new("/sys/fs/cgroup");
    let unified = fs::read_to_string(root.join("cgroup.controllers")).unwrap_or_default();
    let exists = |name: &&str| {
        unified.split_whitespace().any(|it| it == *name) || root.join(name).join("tasks").exists()
    };
    let missing = Vec::from_iter(
        ["cpu", "memory", "pids"]
            .into_iter()
            // Version 2 limits devices without a controller.
            .chain(unified.is_empty().then_some("devices"))
            .filter(|it| !exists(it)),
    );
    if !missing.is_empty() {
        return Err(format!(
            "An agent needs the cgroup controllers {}, which {} lacks. Enable them on the kernel's command line, \
             such as by `cgroup_enable=memory`. A server can do without, with --no-agent.",
            list(missing),
            root.display()
        )
        .into());
    }
    let advice = |_| {
        format!("Tasks run as the user {TASK_USER}. Create it with `useradd --system {TASK_USER}`.")
    };
    files::user(TASK_USER).map_err(advice)?;
    if !is_in(SYSTEM_FOLDERS, "nft") {
        return Err(
            "An agent needs `nft` to close the ports of its tasks. Install the package nftables."
                .into(),
        );
    }
    Ok(())
}

fn is_in(folders: &str, name: &str) -> bool {
    let mut folders = folders.split(':');
    folders.any(|folder| Path::new(folder).join(name).exists())
}

/// Returns a warning if this machine lacks the programs with which containers get a network of their own.
pub(crate) fn bridge_programs() -> Option<String> {
    let plugins = ["bridge", "host-local", "portmap"].into_iter();
    let mut missing: Vec<_> = plugins.filter(|name| !is_in(CNI_FOLDERS, name)).collect();
    missing.extend((!is_in(SYSTEM_FOLDERS, "iptables")).then_some("iptables"));
    (!missing.is_empty()).then(|| {
        format!(
            "warning: this machine lacks {}, so it can't run Compose projects or images with ports of their own. {}",
            list(missing),
            model::abilities::BRIDGE_ADVICE
        )
    })
}

/// Checks that a machine which belongs to no cluster has neither a configuration nor a state that it would lose.
pub(crate) fn nothing_foreign(machine: &Machine) -> Result<()> {
    let mut files = config::recommended(machine);
    files.extend(config::addresses(machine));
    // The agent also reads the folder with its former name.
    let former = |it: &File| {
        let name = it.path.strip_prefix("/etc/mesos-agent").ok()?;
        Some(File::public(
            Path::new("/etc/mesos-slave").join(name),
            &it.content,
        ))
    };
    files.extend(Vec::from_iter(files.iter().filter_map(former)));
    let is_packaged = |it: &File| {
        it.path == Path::new(ZK_FILE)
            && [PACKAGED_ZK, ""]
                .iter()
                .any(|text| File::public(ZK_FILE, *text).is_written())
    };
    files.retain(|it| it.path.exists() && !it.is_written() && !is_packaged(it));
    if !files.is_empty() {
        return Err(format!(
            "This machine is configured by hand, and these files would be overwritten: {}. Move them away. You \
             can change the new ones afterwards.",
            list(files.iter().map(|it| it.path.display()))
        )
        .into());
    }
    if has_state(Path::new(WORK_DIR)) && !config::state_marker(machine).is_written() {
        return Err(format!(
            "{WORK_DIR} has the state of another cluster, perhaps with volumes. Stop its daemons and tasks, and move \
             the content of that folder away."
        )
        .into());
    }
    Ok(())
}

/// Returns whether a work directory has any content that counts.
pub(crate) fn has_state(folder: &Path) -> bool {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    // Hidden files are locks and leftovers, which `mv /var/lib/mesos/* …` leaves behind.
    let is_state =
        |name: OsString| name != "lost+found" && !name.as_encoded_bytes().starts_with(b".");
    entries.map(|it| it.file_name()).any(is_state)
}
