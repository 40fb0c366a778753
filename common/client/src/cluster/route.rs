//! Finds the leading master, and sends a request to it through elections and redirects.

use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use daemon::flags::{MasterLocator, ZkUrl};
use http::header::{ACCEPT, CONTENT_TYPE, LOCATION};
use http::{Method, Request, StatusCode};
use runtime_core::libprocess::Peer;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::{Cluster, ClusterError, NO_MASTER};
use crate::detector::{Detector, ListDetector, Standings, detector};
use crate::gateway;
use crate::http_client::Endpoint;
use crate::http_client::fetch::FetchError;

/// Media type of calls and responses.
const PROTOBUF: &str = "application/x-protobuf";

/// Maximum size of a response in bytes.
const MAX_RESPONSE_BYTES: usize = 1 << 30;

/// Maximum time for finding the leading master.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(15);

/// Time after which the search for the leading master ends if no server of ZooKeeper, or no listed master, runs.
const ELECTION_GRACE: Duration = Duration::from_secs(1);

/// Maximum time for the restart of a single master that has a supervisor.
const RESTART_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum time for the first master to name the leader, before all are asked.
const REFERRAL_TIMEOUT: Duration = Duration::from_secs(1);

/// Delay before a request is repeated while the leadership passes to another master.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Maximum number of redirects to follow to the leading master.
pub(super) const MAX_REDIRECTS: usize = 5;

/// The way to the leading master.
#[derive(Debug)]
pub(super) enum Route {
    /// The address of one master, which redirects to the leader.
    Address(String),
    /// Several masters, which are asked for the leader.
    List(Vec<Peer>),
    ZooKeeper(ZkUrl, Arc<dyn Detector>),
    /// There is none, for this reason.
    Invalid(String),
}

impl Route {
    pub(super) fn parse(master: &str) -> Self {
        let is_file = master.starts_with("file://");
        match MasterLocator::read(master) {
            Ok(MasterLocator::Fixed(master)) => Self::Address(master.authority()),
            Ok(MasterLocator::List(masters)) => Self::List(masters),
            Ok(MasterLocator::ZooKeeper(url)) => {
                Self::ZooKeeper(url.clone(), detector(&MasterLocator::ZooKeeper(url)))
            }
            Err(error) if is_file || master.contains(',') => Self::Invalid(error.to_string()),
            Err(_) => {
                let (scheme, master) = match master.strip_prefix("https://") {
                    Some(master) => ("https://", master),
                    None => ("", master.strip_prefix("http://").unwrap_or(master)),
                };
                let master = master.trim_end_matches('/');
                let port = if master.contains(':') { "" } else { ":5050" };
                Self::Address(format!("{scheme}{master}{port}"))
            }
        }
    }
}

impl Cluster {
    fn leader(&self) -> Option<MutexGuard<'_, Option<String>>> {
        let leader = self.command.as_ref()?.leader.lock();
        Some(leader.unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the address of a master, if possible the leading one.
    pub(super) async fn master_address(&self) -> Result<String, ClusterError> {
        match &self.route {
            Route::Address(address) => Ok(address.clone()),
            Route::List(masters) => self.ask_masters(masters).await,
            Route::ZooKeeper(url, detector) => self.ask_zookeeper(url, &**detector).await,
            Route::Invalid(reason) => Err(ClusterError::Locator(reason.clone())),
        }
    }

    /// Asks the first master for the leader. Through a gateway, asking all at once would open a connection for each.
    async fn ask_first_master(&self) -> Option<String> {
        let (Route::List(masters), Some(_)) = (&self.route, gateway::selected()) else {
            return None;
        };
        let endpoint = Endpoint::at(&masters.first()?.authority(), "/master/redirect").ok()?;
        let client = self.client().with_timeout(REFERRAL_TIMEOUT);
        let response = client
            .request(Method::GET, &endpoint, Bytes::new())
            .await
            .ok()?;
        let location = response.headers().get(LOCATION)?.to_str().ok()?;
        Some(endpoint.redirected(location).ok()?.authority())
    }

    async fn ask_masters(&self, masters: &[Peer]) -> Result<String, ClusterError> {
        let started = Instant::now();
        let gives_up = |standings: &Standings| match started.elapsed() {
            _ if standings.refuser().is_some() => true,
            waited if standings.are_all_down() => waited >= ELECTION_GRACE,
            waited => waited >= ELECTION_TIMEOUT,
        };
        let detector = ListDetector::new(masters.to_vec(), self.authorization.clone());
        match detector.find(&self.node, gives_up).await {
            Ok(leader) => Ok(leader.authority()),
            Err(standings) if standings.refuser().is_some() => Err(ClusterError::Unauthenticated),
            Err(standings) => Err(ClusterError::NoneLeads(standings)),
        }
    }

    async fn ask_zookeeper(
        &self,
        url: &ZkUrl,
        detector: &dyn Detector,
    ) -> Result<String, ClusterError> {
        let detection = detector.detect(&self.node, None);
        let found = tokio::select! {
            biased;
            found = timeout(ELECTION_TIMEOUT, detection) => found.ok().flatten(),
            true = is_down(url) => None,
        };
        match found {
            Some(Peer::Resolved(master)) => Ok(master.address.to_string()),
            _ => Err(ClusterError::NotElected(url.to_string())),
        }
    }

    /// Sends a request to the leading master, and returns the body of the response. If the master has
    /// just failed and others can lead, waits for the next one.
    pub(super) async fn request(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
        only_reads: bool,
    ) -> Result<Bytes, ClusterError> {
        let is_temporary = |result: &Result<Bytes, ClusterError>| match result {
            Err(
                ClusterError::Unreachable(FetchError::Unreachable(_))
                | ClusterError::Refused { status: 503, .. },
            ) => true,
            // The master may have made a change before the connection broke.
            Err(ClusterError::Unreachable(FetchError::Failed(_))) => only_reads,
            _ => false,
        };
        let remembered = self.leader().and_then(|leader| leader.clone());
        let presumed = match remembered {
            None => self.ask_first_master().await,
            remembered => remembered,
        };
        if let Some(leader) = presumed {
            let result = self.try_request(leader, &method, path, &body).await;
            let is_frozen = matches!(
                result,
                Err(ClusterError::Unreachable(FetchError::TimedOut { .. }))
            );
            if !(is_temporary(&result) || is_frozen && only_reads) {
                return result;
            }
        }
        let started = Instant::now();
        loop {
            let result = self
                .try_request(self.master_address().await?, &method, path, &body)
                .await;
            let limit = match self.route {
                Route::List(_) | Route::ZooKeeper(..) => ELECTION_TIMEOUT,
                _ if self.is_from_init() => RESTART_TIMEOUT,
                _ => Duration::ZERO,
            };
            if !is_temporary(&result) || started.elapsed() >= limit {
                return result;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Sends a request to one master, and remembers that master unless the request fails on the way.
    async fn try_request(
        &self,
        master: String,
        method: &Method,
        path: &str,
        body: &Bytes,
    ) -> Result<Bytes, ClusterError> {
        let result = self.follow_redirects(&master, method, path, body).await;
        if let Some(mut leader) = self.leader() {
            let has_failed = result.as_ref().is_err_and(ClusterError::is_temporary);
            *leader = (!has_failed).then_some(master);
        }
        result
    }

    async fn follow_redirects(
        &self,
        master: &str,
        method: &Method,
        path: &str,
        body: &Bytes,
    ) -> Result<Bytes, ClusterError> {
        let mut endpoint = Endpoint::at(master, path)?;
        let client = self.client().with_max_response_bytes(MAX_RESPONSE_BYTES);
        for _ in 0..MAX_REDIRECTS {
            let mut request = Request::new(body.clone());
            *request.method_mut() = method.clone();
            if *method == Method::POST {
                let media = http::HeaderValue::from_static(PROTOBUF);
                request.headers_mut().insert(CONTENT_TYPE, media.clone());
                request.headers_mut().insert(ACCEPT, media);
            }
            let response = client.send(&endpoint, request).await?;
            let location = response.headers().get(LOCATION);
            match (response.status(), location.and_then(|it| it.to_str().ok())) {
                (StatusCode::TEMPORARY_REDIRECT, Some(location)) => {
                    endpoint = endpoint.redirected(location)?;
                }
                (status, _) if status.is_success() => return Ok(response.into_body()),
                (status, _) if is_of_no_master(status, path, response.body()) => {
                    return Err(ClusterError::refused(status, NO_MASTER.as_bytes()));
                }
                (status, _) => return Err(ClusterError::refused(status, response.body())),
            }
        }
        Err(ClusterError::NoLeader)
    }
}

/// Returns whether a refusal is that of a server which doesn't know the request.
fn is_of_no_master(status: StatusCode, path: &str, body: &[u8]) -> bool {
    let is_bare = matches!(body.trim_ascii(), b"" | b"404 Not Found." | [b'<', ..]);
    is_bare && matches!(status.as_u16(), 404 | 405 | 501) && !path.contains("/files/")
}

/// Returns whether no server of ZooKeeper accepts a connection. If one does, waiting is of use even
/// without a registered master: the only one may be restarting.
async fn is_down(url: &ZkUrl) -> bool {
    sleep(ELECTION_GRACE).await;
    for server in &url.servers {
        let port = if server.contains(':') { "" } else { ":2181" };
        if TcpStream::connect(format!("{server}{port}")).await.is_ok() {
            return false;
        }
    }
    true
}
