//! The state of ZooKeeper's servers, and the masters that they know.

use std::io;
use std::time::Duration;

use daemon::flags::ZkUrl;
use futures_util::future::join_all;
use messages::v1::MasterInfo;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::commands::backup::SESSION_TIMEOUT;

/// Maximum time for a server's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// Maximum size of the response to `srvr`.
const MAX_RESPONSE_BYTES: u64 = 4096;

/// The servers in a URL of ZooKeeper.
#[derive(Debug, Clone, Default)]
pub(super) struct Ensemble {
    /// Each server's address, and the reason if it doesn't serve.
    pub(super) servers: Vec<(String, Option<String>)>,
    /// Whether the URL has a user and password, which protect the nodes.
    pub(super) has_credentials: bool,
    /// The candidates of the election. `None` if they can't be read.
    pub(super) masters: Option<Vec<MasterInfo>>,
}

impl Ensemble {
    /// Asks the servers of a URL. Returns `None` if it is no URL of ZooKeeper.
    pub(super) async fn ask(url: &str) -> Option<Self> {
        // A master's flags hide the credentials. The list of masters can be read without them.
        let visible = url.replacen("****@", "", 1);
        let parsed: ZkUrl = visible.parse().ok()?;
        let servers = parsed.servers.iter().map(|server| async move {
            let result = timeout(RESPONSE_TIMEOUT, ask_server(server)).await;
            let fault = match result {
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
            let client = zookeeper::open(&parsed, SESSION_TIMEOUT);
            let listed = timeout(RESPONSE_TIMEOUT, zookeeper::election::registered(&*client));
            masters = listed.await.ok().and_then(Result::ok);
        }
        Some(Self {
            servers,
            has_credentials: url.contains('@'),
            masters,
        })
    }
}

/// Sends `srvr`, the only command of four letters that servers allow by default.
async fn ask_server(server: &str) -> io::Result<String> {
    let port = if server.contains(':') { "" } else { ":2181" };
    let mut stream = TcpStream::connect(format!("{server}{port}")).await?;
    stream.write_all(b"srvr").await?;
    let mut text = Vec::new();
    // A port with TLS resets the connection, which still shows that the server is up.
    let _ = stream.take(MAX_RESPONSE_BYTES).read_to_end(&mut text).await;
    Ok(String::from_utf8_lossy(&text).into_owned())
}
