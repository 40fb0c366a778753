//! The release that a daemon runs.

use std::time::Duration;

use bytes::Bytes;
use client::http_client::{Client, Endpoint};
use http::Method;
use serde::Deserialize;

/// Maximum time for a daemon's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The response of `/version`.
#[derive(Deserialize)]
struct Version {
    /// Missing before 1.13.0, and in Apache Mesos. Their `version` is their release.
    release: Option<String>,
    version: String,
}

/// Asks the daemon at `host:port` for its release. Returns `None` if it doesn't tell.
pub(crate) async fn ask(client: Client, address: &str) -> Option<String> {
    let endpoint = Endpoint::at(address, "/version").ok()?;
    let client = client.with_timeout(RESPONSE_TIMEOUT);
    let response = client.request(Method::GET, &endpoint, Bytes::new()).await;
    let found: Version = serde_json::from_slice(response.ok()?.body()).ok()?;
    Some(found.release.unwrap_or(found.version))
}
