//! A scheduler's state on its way into ZooKeeper, and back from its local copy.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use tests::zookeeper::ZooKeeperServer;

use crate::loopback::scheduler_api::backup::refusal;
use crate::loopback::scheduler_api::volumes::database;
use crate::loopback::scheduler_api::{ServiceCluster, assert_has, eventually, start_scheduler};

#[test]
fn a_state_moves_to_zookeeper_and_returns_from_its_local_copy() {
    let zookeeper = ZooKeeperServer::start();
    let mut site = ServiceCluster::start(31_800);
    site.mesos(0, "secret set token", "hunter2");
    site.deploy(0, &database(10));
    let tasks = site.all_tasks();
    site.stop_scheduler();
    fs::write(site.path("key"), "k".repeat(32)).unwrap();
    fs::set_permissions(site.path("key"), fs::Permissions::from_mode(0o600)).unwrap();
    let key = format!("--secrets_key={}", site.path("key"));
    let [first, second] = ["/first", "/second"].map(|path| format!("--zk={}", zookeeper.url(path)));

    let log = refusal(start_scheduler(&site.cluster, "shared", &[&first, &key]));
    assert_has(&log, &format!("mesos state restore PATH {first}"));
    let restore = format!("state restore {} {first}", site.path("scheduler"));
    assert_has(&site.mesos(1, &restore, ""), "Add the --secrets-key");
    site.mesos(0, &format!("{restore} {key}"), "");
    site.replace_scheduler("shared", &[&first, &key]);
    site.scheduler
        .wait_for_line("the state is copied to this machine");
    assert_has(
        &site.mesos(1, &format!("{restore} {key} --force"), ""),
        "Stop all schedulers",
    );

    // The other path is as empty as an ensemble that has lost its data.
    site.stop_scheduler();
    let restore = format!("state restore {} {second}", site.path("shared/state_copy"));
    assert_has(
        &refusal(start_scheduler(&site.cluster, "shared", &[&second, &key])),
        &restore,
    );
    site.mesos(0, &restore, "");
    site.replace_scheduler("shared", &[&second, &key]);
    assert_has(&site.mesos(0, "secret list", ""), "token");
    eventually("the master has reported all tasks", || {
        site.get("/v1/workloads/shop/db")["summary"] == "1/1, running"
    });
    assert_eq!(site.all_tasks(), tasks);
}
