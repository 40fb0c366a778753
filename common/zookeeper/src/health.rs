//! The state of an ensemble's servers, for `mesos doctor`.

use std::io;
use std::time::Duration;

use daemon_flags::ZkUrl;
use futures_util::future::join_all;
use messages::v1::MasterInfo;
use runtime::Node;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::settings;

/// Maximum time for a server's response.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum size of the response to `srvr`.
const MAX_RESPONSE_BYTES: u64 = 4096;

/// An ensemble, as one client sees it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct EnsembleHealth {
    /// Each server's address, and the reason if it doesn't serve.
    pub servers: Vec<(String, Option<String>)>,
    /// Whether the URL has a user and password, which protect the nodes, or ZooKeeper gets a certificate. An encrypted
    /// port requires one by default.
    pub has_credentials: bool,
    /// The candidates of the election. `None` if they can't be read.
    pub masters: Option<Vec<Candidate>>,
}

/// A master or a scheduler that stands for election.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Candidate {
    /// Its ID, which changes at each start.
    pub id: String,
    /// The name that it advertises.
    pub hostname: String,
    /// The `ip:port` that it advertises.
    pub address: String,
    /// Empty if it is unknown.
    pub version: String,
}

impl From<&MasterInfo> for Candidate {
    fn from(info: &MasterInfo) -> Self {
        Self {
            id: info.id.clone(),
            hostname: info.hostname().to_owned(),
            address: info
                .pid()
                .split_once('@')
                .map_or("", |(_, it)| it)
                .to_owned(),
            version: info.version().to_owned(),
        }
    }
}

/// Returns whether this process shows a certificate to ZooKeeper.
fn shows_certificate() -> bool {
    matches!(crate::settings::certificates(), Ok(Some(texts)) if texts.identity.is_some())
}

impl EnsembleHealth {
    /// Asks the servers of a URL, whose credentials may be hidden as in a daemon's flags. `registered` lists the
    /// candidates at that URL. Returns `None` if it is no URL of ZooKeeper.
    pub async fn ask<F>(node: &Node, url: &str, registered: impl FnOnce(ZkUrl) -> F) -> Option<Self>
    where
        F: Future<Output = Option<Vec<MasterInfo>>>,
    {
        let parsed: ZkUrl = url.replacen("****@", "", 1).parse().ok()?;
        let servers = parsed.servers.iter().map(|server| async move {
            let fault = match timeout(RESPONSE_TIMEOUT, ask_server(node, server)).await {
                Ok(Ok(text)) if text.contains("not currently serving") => {
                    Some("has no majority".to_owned())
                }
                Ok(Ok(_)) => None,
                Ok(Err(error)) => Some(error.to_string()),
                Err(_) => Some("no response".to_owned()),
            };
            (server.clone(), fault)
        });
        let servers = join_all(servers).await;
        let mut masters = None;
        if servers.iter().any(|(_, fault)| fault.is_none()) {
            masters = timeout(RESPONSE_TIMEOUT, registered(parsed))
                .await
                .ok()
                .flatten();
        }
        Some(Self {
            servers,
            has_credentials: url.contains('@') || shows_certificate(),
            masters: masters.map(|all| all.iter().map(Candidate::from).collect()),
        })
    }
}

/// Sends `srvr`, the only command of four letters that servers allow by default.
async fn ask_server(node: &Node, server: &str) -> io::Result<String> {
    let (host, port) = match server.rsplit_once(':').filter(|_| !server.ends_with(']')) {
        Some((host, port)) => (host, port.parse().map_err(io::Error::other)?),
        None => (server, 2181),
    };
    let (address, name) = match host.trim_matches(['[', ']']).parse() {
        Ok(ip) => (std::net::SocketAddr::new(ip, port), None),
        Err(_) => (node.world().resolve(host, port).await?, Some(host)),
    };
    let mut socket = match settings::certificates().map_err(io::Error::other)? {
        Some(_) => node.connect(address, name).await?,
        None => node.world().connect(address).await?,
    };
    socket.write_all(b"srvr").await?;
    socket.flush().await?;
    let mut text = Vec::new();
    // A server may close or reset the connection at any point, which still shows that it is up.
    let _ = socket.take(MAX_RESPONSE_BYTES).read_to_end(&mut text).await;
    Ok(String::from_utf8_lossy(&text).into_owned())
}
