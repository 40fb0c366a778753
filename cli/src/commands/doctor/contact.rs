//! Probes the port of a suspect, and the other ports of its machine.

use std::io::ErrorKind;
use std::time::Duration;

use bytes::Bytes;
use client::http_client::{Client, Endpoint};
use client::{gateway, settings};
use futures_util::future::join_all;
use http::Method;
use membership::services::Service;
use runtime::tls::Tls;
use runtime::{Node, World};
use setup::protocol;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use super::outages::{Contact, Evidence, Outage};
use super::probe;
use super::suspects::Suspect;
use crate::commands::now;

/// Maximum number of suspects that are probed. The cause of the others stays unknown.
const MAX_PROBED: usize = 50;

/// Maximum time for a connection, and again for a response.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// The ports whose answer, even a refusal, shows that a machine runs.
const WITNESS_PORTS: [u16; 3] = [settings::MASTER_PORT, protocol::AGENT_PORT, protocol::PORT];

/// Finds the cause for each suspect that has one. Behind a gateway, no port can be probed.
pub(super) async fn examine(suspects: Vec<Suspect>, client: &Client) -> Vec<Outage> {
    let count = gateway::selected().map_or(MAX_PROBED, |_| 0);
    let probes = suspects
        .iter()
        .take(count)
        .map(|suspect| gather(suspect, client));
    let mut evidence = join_all(probes).await.into_iter();
    suspects
        .into_iter()
        .filter_map(|it| Outage::of(it, evidence.next().flatten()))
        .collect()
}

/// Returns `None` if the suspect's host name doesn't resolve here.
async fn gather(suspect: &Suspect, client: &Client) -> Option<Evidence> {
    timeout(PROBE_TIMEOUT, lookup_host(&suspect.address))
        .await
        .ok()?
        .ok()?
        .next()?;
    let others = WITNESS_PORTS.map(|port| format!("{}:{port}", suspect.host()));
    let (contact, others) = tokio::join!(
        request(&suspect.address),
        join_all(others.iter().map(|it| connect(it)))
    );
    let mut metrics = None;
    if matches!(contact, Contact::Responds(_))
        && matches!(suspect.service, Service::Agent | Service::Master)
    {
        let answer = timeout(PROBE_TIMEOUT, probe::ask(client.clone(), &suspect.address)).await;
        metrics = answer.ok().and_then(|answer| answer.ok()?.metrics);
    }
    Some(Evidence {
        contact,
        has_hung_disk: metrics.is_some_and(|metrics| metrics.has_hung_disk()),
        is_machine_up: others.iter().any(|it| *it != Err(Contact::Silent)),
    })
}

async fn connect(address: &str) -> Result<(), Contact> {
    match timeout(PROBE_TIMEOUT, TcpStream::connect(address)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Err(Contact::Refused),
        _ => Err(Contact::Silent),
    }
}

async fn request(address: &str) -> Contact {
    if let Err(contact) = connect(address).await {
        return contact;
    }
    clock_offset(address)
        .await
        .map_or(Contact::Mute, Contact::Responds)
}

/// Returns the seconds by which a daemon's clock is ahead, if it tells them. Fails if it doesn't react in time.
pub(super) async fn clock_offset(address: &str) -> Result<Option<f64>, Elapsed> {
    // A wrong clock makes certificates fail, and must still be read. So the request has no login, and passes no gateway.
    let unverified = settings::selected().and_then(|_| Tls::client(None).ok());
    let node = unverified.map_or_else(|| Node::offline(World::Real), Node::offline_with);
    let offset = async {
        let (endpoint, sent) = (Endpoint::at(address, "/version").ok()?.direct(), now());
        // ZooKeeper ends the handshake at once, which is a sign of life, too.
        let response = Client::new(node, None)
            .request(Method::GET, &endpoint, Bytes::new())
            .await
            .ok()?;
        probe::clock(response.headers(), sent, now()).map(|(least, _)| least)
    };
    timeout(PROBE_TIMEOUT, offset).await
}
