//! The client of the servers' `mesos-membership`.

use std::net::Ipv4Addr;
use std::time::Duration;

use client::http_client::{Authorization, Client, Endpoint};
use client::login::Login;
use client::{gateway, settings};
use http::Method;
use runtime::Node;
use runtime::tls::Tls;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::protocol::{Call, PORT, Request, ServerInfo};
use crate::token::{Token, fingerprint};
use crate::{Result, Secret};

const _: () = assert!(PORT == gateway::PORT);

/// Maximum time for a server's [`ServerInfo`]. It needs no work, so a dead server is passed over soon.
const INFO_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of that response, which comes from a server that has proved nothing yet.
const MAX_INFO_BYTES: usize = 16 << 10;
/// Maximum time for the response to a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The reason why a call failed.
#[derive(Debug, Error)]
pub enum CallError {
    /// No server has responded.
    #[error(
        "No server answers:{0}\nDoes mesos-membership run there, and is its port {PORT} open to this machine?"
    )]
    Unreachable(String),
    /// A server has refused the call.
    #[error("{text}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The server's words.
        text: String,
    },
}

/// A client of the servers that an authority has certified.
#[derive(Debug, Clone)]
pub struct Servers {
    node: Node,
    addresses: Vec<Ipv4Addr>,
}

impl Servers {
    /// Creates a client that trusts only this authority.
    pub fn new(authority: &str, addresses: &[Ipv4Addr]) -> Result<Self> {
        Ok(Self::on(
            Node::offline_with(gateway::tls(authority)?),
            addresses,
        ))
    }

    /// Creates a client with the encryption and the world of a node.
    pub fn on(node: Node, addresses: &[Ipv4Addr]) -> Self {
        let addresses = addresses.to_vec();
        Self { node, addresses }
    }

    /// Finds a server that shows the authority of a token. Nothing secret is sent meanwhile.
    pub async fn of_token(token: &Token) -> Result<(Self, ServerInfo)> {
        let anybody = Client::new(Node::offline_with(Tls::client(None)?), None)
            .with_timeout(INFO_TIMEOUT)
            .with_max_response_bytes(MAX_INFO_BYTES);
        let (mut reasons, mut stranger) = (String::new(), None);
        for (index, address) in token.servers.iter().enumerate() {
            match request::<ServerInfo>(&anybody, *address, None).await {
                Ok(info) if fingerprint(&info.authority) == token.authority => {
                    let addresses = token.servers.get(index..).unwrap_or_default();
                    return Ok((Self::new(&info.authority, addresses)?, info));
                }
                Ok(_) => stranger = Some(address),
                Err(CallError::Unreachable(reason)) => reasons += &reason,
                Err(refusal) => reasons += &format!("\n  {address}: {refusal}"),
            }
        }
        Err(match stranger {
            Some(address) => format!(
                "{address} has another authority than the token, which was not sent. Is the token from another \
                 cluster, or from an earlier one at this address? Run `{}` on a server for a new one.",
                token.ticket.maker()
            )
            .into(),
            None => CallError::Unreachable(reasons).into(),
        })
    }

    /// Checks that the first server answers.
    pub async fn info(&self) -> Result<ServerInfo> {
        let client = Client::new(self.node.clone(), None).with_timeout(INFO_TIMEOUT);
        let first = self.addresses.first().ok_or("The cluster has no server.")?;
        Ok(request(&client, *first, None).await?)
    }

    /// Returns a client of other servers with the same authority.
    pub fn at(&self, addresses: &[Ipv4Addr]) -> Self {
        Self {
            node: self.node.clone(),
            addresses: addresses.to_vec(),
        }
    }

    /// Returns the addresses in the order in which they are tried.
    pub fn addresses(&self) -> &[Ipv4Addr] {
        &self.addresses
    }

    /// Returns a node that trusts only the cluster's authority.
    pub const fn node(&self) -> &Node {
        &self.node
    }

    /// Makes a call at one server after another, until one decides about it.
    pub async fn call<T: DeserializeOwned>(&self, call: &Call) -> Result<T, CallError> {
        let login = match call {
            Call::Gossip(gossip) => Authorization::basic("server", gossip.secret.expose()).ok(),
            _ => None,
        };
        let client = Client::new(self.node.clone(), login).with_timeout(CALL_TIMEOUT);
        let (mut reasons, mut refusal) = (String::new(), None);
        for address in &self.addresses {
            match request(&client, *address, Some(call)).await {
                Err(CallError::Unreachable(reason)) => reasons += &reason,
                // Another server may know more, or have a disk that works.
                Err(
                    error @ CallError::Refused {
                        status: 404 | 500..,
                        ..
                    },
                ) => refusal = Some(error),
                result => return result,
            }
        }
        Err(refusal.unwrap_or(CallError::Unreachable(reasons)))
    }
}

/// Makes a call, or else asks for the [`ServerInfo`].
async fn request<T: DeserializeOwned>(
    client: &Client,
    address: Ipv4Addr,
    call: Option<&Call>,
) -> Result<T, CallError> {
    let unreachable =
        |reason: &dyn std::fmt::Display| CallError::Unreachable(format!("\n  {reason}"));
    let (method, path, body) = match call.map(serde_json::to_vec) {
        Some(body) => (Method::POST, "/v1", body.map_err(|it| unreachable(&it))?),
        None => (Method::GET, "/authority", Vec::new()),
    };
    let endpoint = Endpoint::new(address.to_string(), PORT, path);
    let response = client.request(method, &endpoint, body.into()).await;
    let (head, body) = response.map_err(|it| unreachable(&it))?.into_parts();
    match head.status.as_u16() {
        200 => serde_json::from_slice(&body)
            .map_err(|_| unreachable(&format!("{address}:{PORT} is no mesos-membership"))),
        status => {
            let text = String::from_utf8_lossy(&body).trim().to_owned();
            Err(CallError::Refused { status, text })
        }
    }
}

/// Returns the cluster that this command has selected.
///
/// # Errors
///
/// If the user has not logged in to it.
pub fn selected() -> Result<&'static settings::KnownCluster> {
    let advice = "This needs a cluster from `mesos init`. Run it as root on a server, or after `mesos login`.";
    Ok(settings::selected().ok_or(advice)?)
}

/// Returns the principal and the secret with which this command acts at the selected cluster.
///
/// # Errors
///
/// If the user has not logged in to it.
pub fn credentials() -> Result<(String, Secret)> {
    let secret = std::env::var("MESOS_SECRET").unwrap_or(selected()?.secret.clone());
    Ok((
        Login::new(None, None)?.principal.unwrap_or_default(),
        secret.into(),
    ))
}

/// Makes a request of a person at the selected cluster.
///
/// # Errors
///
/// If no server answers, or it refuses the request.
pub async fn operate<T: DeserializeOwned>(request: Request) -> Result<T> {
    let (principal, secret) = credentials()?;
    operate_as(&principal, &secret, request).await
}

/// Does the same with a given login.
///
/// # Errors
///
/// The same as for [`operate`].
pub async fn operate_as<T: DeserializeOwned>(
    principal: &str,
    secret: &Secret,
    request: Request,
) -> Result<T> {
    operate_at(&selected()?.servers, principal, secret, request).await
}

/// Does the same at some of the cluster's servers.
///
/// # Errors
///
/// The same as for [`operate`].
pub async fn operate_at<T: DeserializeOwned>(
    servers: &[Ipv4Addr],
    principal: &str,
    secret: &Secret,
    request: Request,
) -> Result<T> {
    let call = Call::Operate {
        principal: principal.to_owned(),
        secret: secret.clone(),
        request,
    };
    let servers = Servers::new(&selected()?.authority, servers)?;
    Ok(servers.call(&call).await?)
}
