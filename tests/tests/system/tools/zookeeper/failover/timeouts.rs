//! Session timeouts that ZooKeeper doesn't grant.

use tests::cluster::Cluster;
use tests::zookeeper::ZooKeeperServer;

#[test]
fn the_lease_follows_the_granted_timeout() {
    let server = ZooKeeperServer::with_config("maxSessionTimeout=3000\n");
    let mut clusters = ["replicated_log", "in_memory"].map(|registry| {
        Cluster::master(&[
            &format!("--zk={}", server.url(&format!("/{registry}"))),
            &format!("--registry={registry}"),
            "--zk_session_timeout=10mins",
            "--registry_store_timeout=10mins",
        ])
    });
    server.pause();
    for Cluster { master, .. } in &mut clusters {
        master.wait_for_line("ZooKeeper grants a session timeout of 3secs instead of 10mins");
        master.wait_for_line("no write to its registry was acknowledged for 2.0s");
        assert_eq!(master.wait().code(), Some(1));
    }
}
