//! The gateway: one port through which people with a login reach all daemons. It works on every server, whichever leads.
//!
//! | path | leads to |
//! | --- | --- |
//! | `/mesos/…` | the leading master |
//! | `/services/…` | the leading scheduler |
//! | `/to/ADDRESS:PORT/…` | that daemon, if the roster has its machine. Commands use this ([`client::gateway`]) |
//!
//! The gateway has no rights of its own: it shows no certificate, and each daemon checks the client's login.

mod calls;
mod dials;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::{Arc, Mutex, PoisonError};

use client::gateway::DAEMON_PREFIX;
use client::http_client::Authorization;
use client::settings::MASTER_PORT;
use daemon::{CertificateRole, SharedSnapshot};
use http::header::LOCATION;
use http::{HeaderMap, StatusCode};
use membership_core::server::Snapshot;
use runtime::Node;
use runtime::http::{Help, Published, Request, Responder, Response};
use runtime::metrics::Counter;
use runtime::tls::Tls;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use self::calls::CallConnections;
use crate::Result;
use crate::defaults::Adopted;
use crate::machine::Machine;
use crate::relay::{self, Relayed, Upstream};
use crate::roster::Roster;
use crate::services::{AGENT_PORT, scheduler_port};

/// The name by which the node's guard knows all paths of the gateway.
pub(crate) const ENDPOINT: &str = "/gateway";

/// The path that leads to the leading master.
pub const MASTER_PATH: &str = "/mesos";
/// The path that leads to the leading scheduler.
pub const SCHEDULER_PATH: &str = "/services";

/// Maximum number of requests and streams at the same time.
const MAX_REQUESTS: usize = 2048;
/// The same for one login. `mesos logs` reads up to two files of 100 instances.
const MAX_REQUESTS_PER_LOGIN: usize = 256;

struct Gateway {
    /// A client that accepts only the certificates of servers and agents.
    client: Node,
    calls: CallConnections,
    own_address: Ipv4Addr,
    published: SharedSnapshot<Snapshot>,
    requests: Arc<Semaphore>,
    requests_by_login: Mutex<BTreeMap<String, Arc<Semaphore>>>,
    refused: Counter,
}

/// The places of a cluster's daemons.
struct Daemons<'a> {
    roster: &'a Roster,
    /// Reads the scheduler's port, which a request for a master doesn't need.
    scheduler_port: fn(&Adopted) -> u16,
}

/// Adds the gateway to a node, whose guard must require a login for [`ENDPOINT`].
pub(crate) fn install(
    node: &Node,
    machine: &Machine,
    published: SharedSnapshot<Snapshot>,
) -> Result<()> {
    let roles = [
        CertificateRole::Server.name(),
        CertificateRole::Agent.name(),
    ];
    let requests = Arc::new(Semaphore::new(MAX_REQUESTS));
    let gateway = Arc::new(Gateway {
        client: Node::offline_with(Tls::client(Some(&machine.authority))?.only_units(&roles)),
        calls: CallConnections::default(),
        own_address: machine.address,
        published,
        requests: Arc::clone(&requests),
        requests_by_login: Mutex::default(),
        refused: node
            .metrics()
            .counter("membership/gateway_requests_refused"),
    });
    let open = move || (MAX_REQUESTS - requests.available_permits()) as f64;
    node.metrics()
        .pull_gauge("membership/gateway_requests", open);
    let help = Help::new(
        "Passes requests on to the other daemons.",
        "See docs/operate/firewalls.md.",
    );
    let serve = move |request, responder| {
        tokio::task::spawn_local(Arc::clone(&gateway).serve(request, responder));
    };
    let takes = |path: &str| {
        path == "/"
            || [MASTER_PATH, SCHEDULER_PATH, DAEMON_PREFIX]
                .iter()
                .any(|it| path.starts_with(it))
    };
    node.divert(ENDPOINT, takes, Published::later(help, serve));
    Ok(())
}

/// Returns the header with a request's login for the gateway. Browsers can't send `Proxy-Authorization`, so a script
/// from an agent never runs in the gateway's origin.
pub(crate) fn login_header(request: &Request) -> &'static str {
    if request.target().starts_with(DAEMON_PREFIX) {
        "proxy-authorization"
    } else {
        "authorization"
    }
}

// === impl Gateway ===

impl Gateway {
    async fn serve(self: Arc<Self>, request: Request, responder: Responder) {
        let Some(_permits) = self.acquire(request.principal().unwrap_or_default()) else {
            self.refused.increment();
            let text = format!(
                "A gateway passes on {MAX_REQUESTS} requests at a time, {MAX_REQUESTS_PER_LOGIN} for each login. End some streams, and try again.\n"
            );
            return responder.answer(Response::text(429, text));
        };
        let cluster = Arc::clone(&self.published.load().cluster);
        let daemons = Daemons {
            roster: &cluster.roster,
            scheduler_port,
        };
        let named = request.target().strip_prefix(DAEMON_PREFIX);
        let result = match named {
            Some(target) => self.ask_daemon(&daemons, target, &request).await,
            None => self.ask_leader(&daemons, &request).await,
        };
        match result {
            Ok(mut upstream) if named.is_none() => {
                daemons.localize(upstream.headers_mut());
                relay::respond(upstream, responder).await;
            }
            Ok(upstream) => relay::respond(upstream, responder).await,
            Err(response) => responder.answer(response),
        }
    }

    fn acquire(&self, login: &str) -> Option<[OwnedSemaphorePermit; 2]> {
        let mut by_login = self
            .requests_by_login
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let own = by_login
            .entry(login.to_owned())
            .or_insert_with(|| Arc::new(Semaphore::new(MAX_REQUESTS_PER_LOGIN)));
        let acquire = |it| Semaphore::try_acquire_owned(Arc::clone(it)).ok();
        Some([acquire(own)?, acquire(&self.requests)?])
    }

    /// Passes a request for `ADDRESS:PORT/PATH` on, with the login that the client has made for that daemon.
    async fn ask_daemon(
        &self,
        daemons: &Daemons<'_>,
        target: &str,
        request: &Request,
    ) -> Result<Upstream, Response> {
        let (address, target) = target.split_at(target.find('/').unwrap_or(0));
        let unknown = || {
            Response::text(
                403,
                "A gateway leads only to the masters, schedulers and agents of its cluster. For any other node, check \
                 that it runs, and that your machine reaches its port.\n",
            )
        };
        let address = daemons.find(address).ok_or_else(unknown)?;
        let authorization = request
            .header("authorization")
            .and_then(|it| it.parse().ok());
        let relayed = Relayed {
            node: &self.client,
            request,
            authorization,
        };
        let result = if address.port() == MASTER_PORT && request.upload().is_none() {
            let copy = relayed.copy().map_err(|it| relay::failure(&it))?;
            let (node, master) = (&self.client, address.into());
            if request.header("mesos-stream-id").is_some() {
                self.calls.send(node, master, target, copy).await
            } else {
                self.calls.send_alone(node, master, target, copy).await
            }
        } else {
            relayed
                .send_to_any(&[*address.ip()], address.port(), target)
                .await
        };
        result.map_err(|it| relay::failure(&it))
    }

    /// Passes a request on to any master or scheduler, and then to the leader if that one redirects.
    async fn ask_leader(
        &self,
        daemons: &Daemons<'_>,
        request: &Request,
    ) -> Result<Upstream, Response> {
        let (port, target) = daemons.route(request.target())?;
        // The client may have sent a chosen password, which the daemons don't know.
        let login = request.principal().and_then(|name| {
            Authorization::basic(name, daemons.roster.login(name)?.secret.expose()).ok()
        });
        let relayed = Relayed {
            node: &self.client,
            request,
            authorization: login.map(|it| it.header().clone()),
        };
        let mut servers = daemons.roster.servers().to_vec();
        servers.sort_by_key(|it| *it != self.own_address);
        let mut result = relayed.send_to_any(&servers, port, target).await;
        if let Some(leader) = result
            .as_ref()
            .ok()
            .and_then(redirect)
            .filter(|it| servers.contains(it))
        {
            result = relayed.send_to_any(&[leader], port, target).await;
        }
        result.map_err(|it| relay::failure(&it))
    }
}

/// Returns the machine to which a daemon that doesn't lead redirects.
fn redirect(response: &Upstream) -> Option<Ipv4Addr> {
    let location = response
        .headers()
        .get(LOCATION)
        .filter(|_| response.status() == StatusCode::TEMPORARY_REDIRECT)?;
    let (_, address) = location.to_str().ok()?.split_once("//")?;
    address.split(':').next()?.parse().ok()
}

// === impl Daemons ===

impl Daemons<'_> {
    /// Returns the paths that lead to leaders, each with the port of its daemons.
    fn leaders(&self) -> [(&'static str, u16); 2] {
        [
            (MASTER_PATH, MASTER_PORT),
            (SCHEDULER_PATH, (self.scheduler_port)(&self.roster.defaults)),
        ]
    }

    /// Returns the port and the target for a leader, or else a redirect to a front page.
    fn route<'t>(&self, target: &'t str) -> Result<(u16, &'t str), Response> {
        let found = self
            .leaders()
            .into_iter()
            .find_map(|(path, port)| Some((path, port, target.strip_prefix(path)?)));
        match found.unwrap_or((MASTER_PATH, MASTER_PORT, "")) {
            (_, port, rest) if rest.starts_with('/') => Ok((port, rest)),
            (path, ..) => Err(Response::empty(302).with("Location", format!("{path}/"))),
        }
    }

    /// Parses the address of a daemon. Returns `None` for any other.
    fn find(&self, address: &str) -> Option<SocketAddrV4> {
        let address: SocketAddrV4 = address.parse().ok()?;
        let is_known = match address.port() {
            AGENT_PORT => self.roster.machine(*address.ip()).is_some(),
            port => {
                self.roster.servers().contains(address.ip())
                    && (port == MASTER_PORT || port == (self.scheduler_port)(&self.roster.defaults))
            }
        };
        is_known.then_some(address)
    }

    /// Makes a redirect between the master's pages and the scheduler's lead through the gateway. All links are relative.
    fn localize(&self, headers: &mut HeaderMap) -> Option<()> {
        let (_, url) = headers.get(LOCATION)?.to_str().ok()?.split_once("//")?;
        let (address, target) = url.split_at(url.find('/').unwrap_or(url.len()));
        let port = self.find(address)?.port();
        let (path, _) = self.leaders().into_iter().find(|(_, own)| *own == port)?;
        headers
            .insert(LOCATION, format!("{path}{target}").parse().ok()?)
            .map(drop)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_daemons_of_the_roster_are_reached() {
        let (server, agent) = ([10, 0, 0, 1].into(), [10, 0, 0, 4].into());
        let mut roster = Roster::new(vec![server], Duration::ZERO);
        let (_, member) = Machine::new(agent, vec![server], String::new(), [].into()).unwrap();
        roster.merge(roster.with_machine(agent, Some(member), Duration::ZERO));
        let daemons = Daemons {
            roster: &roster,
            scheduler_port: |_| 5054,
        };
        for known in ["10.0.0.1:5050", "10.0.0.1:5054", "10.0.0.4:5051"] {
            assert!(daemons.find(known).is_some(), "{known}");
        }
        for other in [
            "10.0.0.1:2281",
            "10.0.0.4:5050",
            "10.0.0.9:5051",
            "127.0.0.1:5050",
            "localhost:5050",
            "",
        ] {
            assert!(daemons.find(other).is_none(), "{other}");
        }
    }
}
