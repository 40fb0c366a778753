//! A router's resolver: a process of its own, which the crate `resolver` describes.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt as _;
use std::time::Duration;

use extensions::networks::Subnet;

use super::router::{Router, system};
use super::rules::RESOLVER;
use super::tools::{Helper, command, replace, text_of};
use crate::Error;
use crate::namespace;

const ADDRESS: (Ipv4Addr, u16) = (RESOLVER, 53);

/// Version of the files that a resolver reads. One that was started for another version is replaced.
const VERSION: &str = "2";
const VERSION_FILE: &str = "resolver.version";

/// A query without a question. A resolver refuses it without asking any server.
const PROBE: [u8; 12] = [0; 12];

/// Number of probes that a resolver must miss, and the time for each.
const PROBE_ATTEMPTS: usize = 3;
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Starts the resolver, unless it runs.
pub(crate) async fn keep_running(router: &Router<'_>, subnet: Subnet) -> Result<(), Error> {
    let version = router.folder.join(VERSION_FILE);
    if process(router).runs() && text_of(&version) == VERSION {
        return Ok(());
    }
    stop(router).await;
    start(router, subnet)?;
    replace(&version, VERSION)
}

/// Stops a resolver that runs, and answers nothing. Blocks.
pub(crate) async fn stop_if_frozen(router: &Router<'_>) {
    let probe = || {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        socket.set_read_timeout(Some(PROBE_TIMEOUT))?;
        let exchange = || {
            socket
                .send_to(&PROBE, ADDRESS)
                .and_then(|_| socket.recv(&mut [0]))
        };
        Ok((0..PROBE_ATTEMPTS).any(|_| exchange().is_ok()))
    };
    if process(router).runs() && matches!(namespace::enter(&router.folder, probe), Ok(false)) {
        tracing::warn!(group = %router.id.group, "replacing the group's resolver, which doesn't answer");
        stop(router).await;
    }
}

pub(crate) async fn stop(router: &Router<'_>) {
    process(router).stop().await;
}

/// Starts the resolver with sockets in the router. It stays in the machine's namespace, to reach the name servers.
fn start(router: &Router<'_>, subnet: Subnet) -> Result<(), Error> {
    let bind = || Ok((UdpSocket::bind(ADDRESS)?, TcpListener::bind(ADDRESS)?));
    let (udp, tcp) = match namespace::enter(&router.folder, bind) {
        // An agent has died before it could note the process.
        Err(error) if error.kind() == ErrorKind::AddrInUse => return Ok(()),
        sockets => sockets.map_err(system("open the sockets of the group's resolver"))?,
    };
    let own = std::env::current_exe().map_err(system("find the agent's program"))?;
    let mut resolver = command(own.with_file_name("mesos"));
    resolver
        .arg0("mesos-resolver")
        .arg(subnet.to_string())
        .current_dir(&router.folder);
    process(router).start(
        resolver
            .stdin(OwnedFd::from(udp))
            .stdout(OwnedFd::from(tcp)),
    )
}

fn process(router: &Router<'_>) -> Helper {
    Helper(router.folder.join("resolver.pid"))
}
