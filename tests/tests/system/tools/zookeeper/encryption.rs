//! Encrypted connections to ZooKeeper.

use tests::encryption::{Certificates, mesos, start_master};
use tests::zookeeper::ZooKeeperServer;

#[test]
fn connections_to_zookeeper_are_encrypted() {
    let certificates = Certificates::create();
    let (_server, secure) = ZooKeeperServer::encrypted(&certificates);
    let url = format!("zk://{secure}/mesos");
    let settings = certificates.settings(&["ZOOKEEPER=true"]);
    let zk = format!("--zk={url}");
    let _cluster = start_master(&settings, &[&zk]);
    let agents = mesos(&url, &settings, &["agents"]);
    assert!(agents.is_ok(), "{agents:?}");
}
