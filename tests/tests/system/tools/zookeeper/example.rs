//! The example in `tests/README.md`.

use tests::cluster::Cluster;
use tests::zookeeper::ZooKeeperServer;

#[test]
fn a_single_master_is_elected() {
    let zookeeper = ZooKeeperServer::start();
    let cluster = Cluster::master(&[&format!("--zk=zk://{}/mesos", zookeeper.address())]);
    cluster.wait_for_metric("master/elected", |it| it == 1.0);
}
