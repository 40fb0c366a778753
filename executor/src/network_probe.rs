//! HTTP and TCP probes. They run in the network of the task and reach any of its addresses.
//!
//! Apache Mesos runs `curl -L -k` for an HTTP probe, and tasks rely on the way in which that judges.

mod socket;
mod url;

use std::io;
use std::time::Instant;

use client::probe::{self, Outcome};
use tokio::net::TcpStream;
use tokio::time::timeout;

use self::socket::{Network, TOO_LATE, host_addresses, task_addresses};
use self::url::Url;
use crate::check::{Finding, Probe, ProbeResult, Target};
use crate::machine::Pending;

/// Maximum number of redirects to follow, as in curl.
const MAX_REDIRECTS: usize = 50;

/// Runs an HTTP or TCP probe in the network of process `pid`, or in that of this process.
pub fn run(probe: &Probe, pid: Option<i64>) -> Pending<ProbeResult> {
    let probe = probe.clone();
    Box::pin(async move {
        let deadline = Instant::now() + probe.timeout;
        match timeout(probe.timeout, look(probe.target, Network { pid, deadline })).await {
            Ok(found) => found.map_err(|error| error.to_string()),
            Err(_) => Err(TOO_LATE.to_owned()),
        }
    })
}

async fn look(target: Target, network: Network) -> io::Result<Finding> {
    let connect = |port, is_ipv6| network.connect(move || Ok(task_addresses(port, is_ipv6)));
    match target {
        Target::Command(_) => Err(io::Error::other("this is not a network probe")),
        Target::Tcp { port, is_ipv6 } => connect(port, is_ipv6).await.map(|_| Finding::Connected),
        Target::Http {
            is_encrypted,
            port,
            is_ipv6,
            path,
        } => {
            let (socket, peer) = connect(port, is_ipv6).await?;
            let url = Url::new(is_encrypted, peer, &path)?;
            follow(url, socket, network).await.map(Finding::Responded)
        }
    }
}

/// Requests a URL through a connection to its host, and follows redirects. Returns the last status code.
async fn follow(mut url: Url, mut socket: TcpStream, network: Network) -> io::Result<u16> {
    let mut redirects = 0;
    loop {
        let location = match get(&url, socket).await? {
            Outcome::Status(code) => return Ok(code),
            Outcome::Redirect(location) => location,
        };
        redirects += 1;
        if redirects > MAX_REDIRECTS {
            let words = format!("the task redirects more than {MAX_REDIRECTS} times");
            return Err(io::Error::other(words));
        }
        let failed = |error| io::Error::other(format!("cannot follow a redirect: {error}"));
        url = url.join(&location).map_err(failed)?;
        let (host, port) = (url.host.clone(), url.port);
        let connected = network.connect(move || host_addresses(&host, port));
        (socket, _) = connected.await.map_err(failed)?;
    }
}

async fn get(url: &Url, socket: TcpStream) -> io::Result<Outcome> {
    let login = url.credentials.as_ref().map(|it| format!("Basic {it}"));
    let mut headers = vec![("User-Agent", "mesos"), ("Accept", "*/*")];
    headers.extend(login.as_deref().map(|login| ("Authorization", login)));
    let (authority, target) = (url.authority(), url.target());
    let request = probe::Request {
        tls_host: url.is_encrypted.then_some(&url.host),
        authority: &authority,
        target: &target,
        headers: &headers,
    };
    probe::get(socket, request).await?.finish().await
}

#[cfg(test)]
mod tests;
