//! The regions of several masters.

use tests::cluster::address;
use tests::http;
use tests::masters::Masters;
use tests::zookeeper::ZooKeeperServer;

use crate::loopback::reconfiguration::masters::{domain, domain_flag};

#[test]
fn all_masters_are_in_one_region() {
    let zookeeper = ZooKeeperServer::start();
    let mut masters = Masters::new(&zookeeper.url("/mesos"));
    masters.flags = vec![domain_flag("west", "a")];
    masters.start(1);
    masters.flags = vec![domain_flag("west", "b")];
    masters.start(1);
    // It can know the leader's region only from ZooKeeper.
    masters.flags = vec![domain_flag("east", "a")];
    masters
        .spawn()
        .wait_for_line("the leading master is in the region 'west'");
    assert!(!masters.processes[2].wait().success());
    masters.replace_leader();
    let state = http::get(address(&masters.processes[0]), "/state").json();
    assert_eq!(state["domain"], domain("west", "b"));
}
