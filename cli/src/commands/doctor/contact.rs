//! Probes the port of a suspect, and the other ports of its machine.

use std::io::ErrorKind;
use std::time::Duration;

use bytes::Bytes;
use client::http_client::{Client, Endpoint};
use client::{gateway, settings};
use futures_util::future::join_all;
use http::Method;
use runtime::tls::Tls;
use runtime::{Node, World};
use setup::protocol;
use tokio::net::{TcpStream, lookup_host};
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
pub(super) async fn examine(suspects: Vec<Suspect>) -> Vec<Outage> {
    let count = gateway::selected().map_or(MAX_PROBED, |_| 0);
    // A wrong clock makes certificates fail, and must still be read. These requests have no login.
    let unverified = settings::selected().and_then(|_| Tls::client(None).ok());
    let client = Client::new(
        unverified.map_or_else(|| Node::offline(World::Real), Node::offline_with),
        None,
    );
    let probes = suspects.iter().take(count).map(|it| gather(it, &client));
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
        request(&suspect.address, client),
        join_all(others.iter().map(|it| connect(it)))
    );
    Some(Evidence {
        contact,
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

async fn request(address: &str, client: &Client) -> Contact {
    if let Err(contact) = connect(address).await {
        return contact;
    }
    let clock = async {
        let (endpoint, sent) = (Endpoint::at(address, "/version").ok()?, now());
        let response = client
            .request(Method::GET, &endpoint, Bytes::new())
            .await
            .ok()?;
        probe::clock(response.headers(), sent, now()).map(|(least, _)| least)
    };
    // ZooKeeper ends the handshake at once, which is a sign of life, too.
    timeout(PROBE_TIMEOUT, clock)
        .await
        .map_or(Contact::Mute, Contact::Responds)
}
