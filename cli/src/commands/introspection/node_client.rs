//! A client of `/__actors__/` on one daemon or framework. Unlike other requests, these are not for the leading master only.

use std::error::Error;
use std::time::Duration;

use actors::workers::NodeLabel;
use bytes::Bytes;
use client::cluster::Cluster;
use client::http_client::{Authorization, Client, Endpoint};
use http::{Method, StatusCode};
use messages::v1::master::{Call, call::Type};
use runtime::Node;
use runtime::tls::Tls;
use serde::de::DeserializeOwned;

use crate::agent_name::find_agent;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The advice if a framework's node can't be reached.
const FRAMEWORK_ADVICE: &str = "No gateway leads to a framework. Run this on a machine that reaches it, such as inside its job";

pub(super) struct NodeClient {
    /// The daemon's `host:port`.
    pub(super) address: String,
    client: Client,
    /// Whether the node is an author's own, to which no gateway leads.
    is_direct: bool,
}

impl NodeClient {
    /// Creates a client of the daemon at `host:port`, with the cluster's credentials.
    pub(super) fn at(address: &str, cluster: &Cluster) -> Self {
        let address = address.rsplit_once('@').map_or(address, |pid| pid.1);
        let address = address.trim_start_matches("http://").trim_end_matches('/');
        Self {
            address: address.to_owned(),
            client: cluster.client().with_timeout(RESPONSE_TIMEOUT),
            is_direct: false,
        }
    }

    /// Creates a client of a framework's node. It gets the label's token, and none of the user's credentials.
    pub(super) fn framework(label: &NodeLabel) -> Result<Self, Box<dyn Error>> {
        let node = match label.certificate.as_str() {
            "" => Node::offline_unencrypted(),
            certificate => Node::offline_with(Tls::pinned(certificate, None)?),
        };
        let client = Client::new(node, Some(Authorization::bearer(&label.token)?));
        Ok(Self::direct(label.address.to_string(), client))
    }

    /// Finds the node at `host:port`: a daemon of the cluster, or else one that needs neither encryption nor a login.
    pub(super) async fn find(address: &str, cluster: &Cluster) -> Result<Self, Box<dyn Error>> {
        let daemon = Self::at(address, cluster);
        let Err(no_daemon) = daemon.request(Method::GET, "data").await else {
            return Ok(daemon);
        };
        let own = Self::direct(
            daemon.address,
            Client::new(Node::offline_unencrypted(), None),
        );
        own.request(Method::GET, "data").await.or(Err(no_daemon))?;
        Ok(own)
    }

    fn direct(address: String, client: Client) -> Self {
        Self {
            address,
            client: client.with_timeout(RESPONSE_TIMEOUT),
            is_direct: true,
        }
    }

    /// Creates a client of the leading master.
    pub(super) async fn leader(cluster: &Cluster) -> Result<Self, Box<dyn Error>> {
        let call = Call {
            r#type: Some(Type::GetMaster.into()),
            ..Call::default()
        };
        let master = cluster.call(call).await?.get_master;
        let pid = master.and_then(|it| it.master_info?.pid);
        Ok(Self::at(
            &pid.ok_or("The master does not tell its address")?,
            cluster,
        ))
    }

    /// Creates a client of the agent with this name.
    pub(super) async fn agent(name: &str, cluster: &Cluster) -> Result<Self, Box<dyn Error>> {
        Ok(Self::at(find_agent(cluster, name).await?.pid(), cluster))
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, Box<dyn Error>> {
        self.json(Method::GET, path).await
    }

    pub(super) async fn json<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
    ) -> Result<T, Box<dyn Error>> {
        let body = self.request(method, path).await?;
        let unreadable = |error| format!("Can't read the response of {}: {error}", self.address);
        Ok(serde_json::from_slice(&body).map_err(unreadable)?)
    }

    /// Makes a request, and returns the body of the response. A relative path is below `/__actors__/`.
    pub(super) async fn request(
        &self,
        method: Method,
        path: &str,
    ) -> Result<Bytes, Box<dyn Error>> {
        let base = if path.starts_with('/') {
            ""
        } else {
            "/__actors__/"
        };
        let endpoint = Endpoint::at(&self.address, format!("{base}{path}"))?;
        let response = if self.is_direct {
            let endpoint = endpoint.direct();
            let response = self.client.request(method, &endpoint, Bytes::new()).await;
            response.map_err(|error| format!("{error}\n{FRAMEWORK_ADVICE}"))?
        } else {
            self.client.request(method, &endpoint, Bytes::new()).await?
        };
        let (address, status) = (&self.address, response.status());
        Err(match status {
            StatusCode::OK => return Ok(response.into_body()),
            StatusCode::UNAUTHORIZED => format!(
                "{address} needs a principal and its secret: set MESOS_PRINCIPAL and MESOS_SECRET, or correct them"
            ),
            StatusCode::NOT_FOUND if !path.starts_with("traces/") => {
                format!("{address} does not show its actors. Is it a daemon of Apache Mesos, or an older one?")
            }
            _ => {
                let text = String::from_utf8_lossy(response.body());
                format!("{address} answered {}: {}", status.as_u16(), text.trim())
            }
        }
        .into())
    }
}
