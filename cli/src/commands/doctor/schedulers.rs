//! The schedulers that may see the user's login. Any framework can claim to be one.

use client::cluster::Cluster;
use client::http_client::Client;

use super::probe;
use super::zookeeper::Candidate;
use crate::scheduler::named_address;

/// The addresses of the scheduler that the user has named, and of those that stand for election with it.
pub(super) struct TrustedSchedulers(Vec<String>);

impl TrustedSchedulers {
    pub(super) async fn find(cluster: &Cluster) -> Self {
        let Some(named) = named_address(cluster) else {
            return Self(Vec::new());
        };
        let candidates = probe::candidates(cluster.client(), &named).await;
        Self(candidates.iter().map(advertised).chain([named]).collect())
    }

    /// Returns a client for the scheduler at `host:port`.
    pub(super) fn client(&self, cluster: &Cluster, address: &str) -> Client {
        match self.0.iter().any(|it| it == address) {
            true => cluster.client(),
            false => cluster.client_for_strangers(),
        }
    }
}

/// Returns the `host:port` that a scheduler tells the master when it leads.
pub(super) fn advertised(scheduler: &Candidate) -> String {
    let (_, port) = scheduler.address.rsplit_once(':').unwrap_or_default();
    match scheduler.hostname.contains(':') {
        true => format!("[{}]:{port}", scheduler.hostname),
        false => format!("{}:{port}", scheduler.hostname),
    }
}
