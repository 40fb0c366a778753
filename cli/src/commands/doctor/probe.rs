//! One request to a daemon, which yields its clock and the metrics that the checks need.

use std::time::Duration;

use bytes::Bytes;
use client::http_client::{Client, Endpoint};
use http::header::DATE;
use http::{HeaderMap, Method, StatusCode};
use scheduler_core::proxy::ProxyRelease;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::zookeeper::Candidate;
use crate::commands::now;

/// Maximum time for a daemon's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);

/// Maximum size of a response. A master has some kilobytes of metrics for each framework.
const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// Maximum size of a list of schedulers, volumes or proxies. The proxies of 50,000 agents fit.
const MAX_LIST_BYTES: usize = 8 << 20;

/// Time by which `Date` can be behind: it has whole seconds, and servers cache it for half a second.
const DATE_LAG_SECS: f64 = 1.5;

/// A daemon's response.
#[derive(Debug, Clone, Default)]
pub(super) struct Answer {
    /// The least and the most seconds by which its clock can be ahead of this machine's.
    pub(super) clock: Option<(f64, f64)>,
    /// `None` if it doesn't show them to this user.
    pub(super) metrics: Option<Metrics>,
    /// The reason why a master that responds at its address does not respond at its host name.
    pub(super) hostname_fault: Option<String>,
    /// The folders of an agent's volumes that all users of its machine can enter.
    pub(super) open_volumes: Vec<String>,
    /// The proxies that a leading scheduler has reached.
    pub(super) proxies: Vec<ProxyRelease>,
}

/// Some of `/metrics/snapshot`. Daemons of Apache Mesos lack most of them.
#[derive(Debug, Clone, Default, Deserialize)]
pub(super) struct Metrics {
    #[serde(rename = "daemon/open_to_all")]
    pub(super) open_to_all: Option<f64>,
    #[serde(rename = "daemon/acls_damaged")]
    pub(super) acls_damaged: Option<f64>,
    #[serde(rename = "daemon/credentials_damaged")]
    pub(super) credentials_damaged: Option<f64>,
    #[serde(rename = "daemon/whitelist_damaged")]
    pub(super) whitelist_damaged: Option<f64>,
    #[serde(rename = "daemon/copy_damaged")]
    pub(super) copy_damaged: Option<f64>,
    #[serde(rename = "runtime/tls_certificate_days_left")]
    pub(super) certificate_days: Option<f64>,
    #[serde(rename = "runtime/tls_files_unusable")]
    pub(super) tls_files_unusable: Option<f64>,
    #[serde(rename = "system/disk_total_bytes")]
    pub(super) disk_bytes: Option<f64>,
    #[serde(rename = "system/disk_free_bytes")]
    pub(super) disk_free_bytes: Option<f64>,
    #[serde(rename = "system/disk_wait_secs")]
    pub(super) disk_wait_secs: Option<f64>,
    #[serde(rename = "slave/executor_directory_max_allowed_age_secs")]
    pub(super) sandbox_max_age: Option<f64>,
    #[serde(rename = "slave/disk_pressure")]
    pub(super) disk_pressure: Option<f64>,
    #[serde(rename = "containerizer/mesos/cni/forwarding_off")]
    pub(super) forwarding_off: Option<f64>,
    #[serde(rename = "containerizer/mesos/cni/bridge_programs_missing")]
    pub(super) bridge_programs_missing: Option<f64>,
    #[serde(rename = "scheduler/state_unusable")]
    pub(super) state_unusable: Option<f64>,
    #[serde(rename = "master/frameworks_connected")]
    pub(super) frameworks_connected: Option<f64>,
    #[serde(rename = "master/zookeeper_connected")]
    pub(super) zookeeper_connected: Option<f64>,
    #[serde(rename = "master/masters_quorum_mismatch")]
    pub(super) quorum_mismatch: Option<f64>,
}

impl Metrics {
    pub(super) fn has_hung_disk(&self) -> bool {
        /// A busy disk answers sooner.
        const MAX_WAIT_SECS: f64 = 20.0;
        self.disk_wait_secs > Some(MAX_WAIT_SECS)
    }

    pub(super) fn disk_free_fraction(&self) -> Option<f64> {
        Some(self.disk_free_bytes? / self.disk_bytes.filter(|it| *it > 0.0)?)
    }
}

/// Asks the daemon at `host:port`. The error is the reason why it gave no usable response.
pub(super) async fn ask(client: Client, address: &str) -> Result<Answer, String> {
    let endpoint = Endpoint::at(address, "/metrics/snapshot").map_err(|it| it.to_string())?;
    let client = client.with_timeout(RESPONSE_TIMEOUT);
    let client = client.with_max_response_bytes(MAX_RESPONSE_BYTES);
    let sent = now();
    let response = client.request(Method::GET, &endpoint, Bytes::new()).await;
    let (response, received) = (response.map_err(|it| it.to_string())?, now());
    let metrics = match response.status() {
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => None,
        StatusCode::OK => Some(
            serde_json::from_slice(response.body())
                .map_err(|_| format!("{address} is not a daemon of Mesos"))?,
        ),
        status => return Err(format!("{address} answers {status}")),
    };
    Ok(Answer {
        clock: clock(response.headers(), sent, received),
        metrics,
        ..Answer::default()
    })
}

/// Returns the value of [`Answer::clock`] for a response.
pub(super) fn clock(headers: &HeaderMap, sent: f64, received: f64) -> Option<(f64, f64)> {
    let date = parse_date(headers.get(DATE)?.to_str().ok()?)?;
    Some((date - received, date + DATE_LAG_SECS - sent))
}

/// Returns the schedulers that stand for election with the one at `host:port`, the leader first.
pub(super) async fn candidates(client: Client, address: &str) -> Vec<Candidate> {
    list(client, address, "/candidates").await
}

/// Returns the folders of the volumes that all users of an agent's machine can enter.
pub(super) async fn open_volumes(client: Client, address: &str) -> Vec<String> {
    list(client, address, "/open-volumes").await
}

/// Returns the proxies of a scheduler. Only the leader has any.
pub(super) async fn proxies(client: Client, address: &str) -> Vec<ProxyRelease> {
    list(client, address, "/proxies").await
}

/// Returns the list at a daemon's endpoint. It is empty if the daemon doesn't tell it.
async fn list<T: DeserializeOwned>(client: Client, address: &str, path: &str) -> Vec<T> {
    let ask = async {
        let endpoint = Endpoint::at(address, path).ok()?;
        let client = client.with_timeout(RESPONSE_TIMEOUT);
        let client = client.with_max_response_bytes(MAX_LIST_BYTES);
        let response = client.request(Method::GET, &endpoint, Bytes::new()).await;
        serde_json::from_slice(response.ok()?.body()).ok()
    };
    ask.await.unwrap_or_default()
}

/// Parses a date such as `Sun, 06 Nov 1994 08:49:37 GMT` into seconds since 1970.
fn parse_date(text: &str) -> Option<f64> {
    let time = httpdate::parse_http_date(text).ok()?;
    Some(
        time.duration_since(std::time::UNIX_EPOCH)
            .ok()?
            .as_secs_f64(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_of_http_are_parsed() {
        assert_eq!(
            parse_date("Sun, 06 Nov 1994 08:49:37 GMT"),
            Some(784_111_777.0)
        );
        assert_eq!(parse_date("Sun, 31 Nov 1994 08:49:37 GMT"), None);
        assert_eq!(parse_date("soon"), None);
    }
}
