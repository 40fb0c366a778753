//! HTTP and TCP probes. They run in the network of the task and reach any of its addresses.

mod http;
mod response;
mod socket;
mod tls;
mod url;

use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;
use std::thread;

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tokio::sync::oneshot;
use tokio::time::timeout;

use self::socket::{Deadline, Socket, TOO_LATE, task_addresses};
use self::url::Url;
use crate::check::{Finding, Probe, ProbeResult, Target};
use crate::machine::Pending;

/// Runs an HTTP or TCP probe in the network of process `pid`, or in that of this process.
pub(crate) fn run(probe: &Probe, pid: Option<i64>) -> Pending<ProbeResult> {
    let (probe, time) = (probe.clone(), probe.timeout);
    let (sender, receiver) = oneshot::channel();
    // A thread can enter another network without its process.
    let started = thread::Builder::new().spawn(move || {
        let entered = pid.map_or(Ok(()), enter_network);
        let found = entered.and_then(|()| look(&probe));
        let _ = sender.send(found.map_err(|error| error.to_string()));
    });
    Box::pin(async move {
        started.map_err(|error| error.to_string())?;
        match timeout(time, receiver).await {
            Ok(found) => found.unwrap_or_else(|_| Err("the probe has failed".to_owned())),
            Err(_) => Err(TOO_LATE.to_owned()),
        }
    })
}

fn enter_network(pid: i64) -> io::Result<()> {
    let network = File::open(format!("/proc/{pid}/ns/net"))?;
    Ok(move_into_link_name_space(
        network.as_fd(),
        Some(LinkNameSpaceType::Network),
    )?)
}

fn look(probe: &Probe) -> io::Result<Finding> {
    let deadline = Deadline::after(probe.timeout);
    let connect = |port, is_ipv6| Socket::connect(task_addresses(port, is_ipv6), deadline);
    match &probe.target {
        Target::Command(_) => Err(io::Error::other("this is not a network probe")),
        Target::Tcp { port, is_ipv6 } => connect(*port, *is_ipv6).map(|_| Finding::Connected),
        Target::Http {
            is_encrypted,
            port,
            is_ipv6,
            path,
        } => {
            let socket = connect(*port, *is_ipv6)?;
            let url = Url::new(*is_encrypted, socket.peer, path)?;
            http::get(url, socket).map(Finding::Responded)
        }
    }
}

#[cfg(test)]
mod tests;
