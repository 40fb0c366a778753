//! The state of ZooKeeper's servers, and the masters that they know.

use client::cluster::Cluster;
use daemon::flags::{MasterLocator, ZkUrl};
use runtime::{Node, World};
pub(super) use zookeeper::health::{Candidate, EnsembleHealth as Ensemble};

use crate::ask_agents::master_flags;
use crate::commands::backup::SESSION_TIMEOUT;

/// Returns the leading master's view of ZooKeeper. If it tells none, asks the servers from here.
pub(super) async fn ask(cluster: &Cluster, locator: &str) -> Option<Ensemble> {
    if let Ok(ensemble) = cluster.json("/master/election").await {
        return ensemble;
    }
    match ask_locator(locator).await {
        Some(ensemble) => Some(ensemble),
        None => ask_servers(master_flags(cluster).await.get("zk")?).await,
    }
}

/// Asks the servers in the value of `--master`, if it names ZooKeeper.
pub(super) async fn ask_locator(locator: &str) -> Option<Ensemble> {
    // The list of masters can be read without the credentials, which this hides.
    ask_servers(&MasterLocator::read(locator).ok()?.to_string()).await
}

async fn ask_servers(url: &str) -> Option<Ensemble> {
    let registered = |url: ZkUrl| async move {
        let client = zookeeper::open(&url, SESSION_TIMEOUT);
        zookeeper::election::registered(&*client).await.ok()
    };
    Ensemble::ask(&Node::offline(World::Real), url, registered).await
}
