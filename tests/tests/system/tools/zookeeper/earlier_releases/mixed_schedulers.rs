//! A new scheduler among older ones, with the records of f2f396b8 in ZooKeeper.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use actors::runtime::run;
use serde_json::json;
use tests::cluster::Cluster;
use tests::process::{EVENT_TIMEOUT, Process, program};
use tests::zookeeper::ZooKeeperServer;
use zookeeper::NodeKind;

use crate::loopback::earlier_releases::unpack;

#[test]
fn the_records_keep_their_format_until_no_older_scheduler_is_left() {
    let server = ZooKeeperServer::start();
    let cluster = Cluster::master(&[]);
    let (former, key) = (
        cluster.folder.path().join("former"),
        cluster.folder.path().join("key"),
    );
    unpack(
        "../f2f396b8/scheduler.redb.gz",
        &former.join("scheduler.redb"),
    );
    fs::write(&key, "k".repeat(32)).unwrap();
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
    let flags = [
        format!("--master={}", cluster.address),
        format!("--zk={}", server.url("/mesos")),
        format!("--secrets_key={}", key.display()),
    ];
    let mut restore = Command::new(program("mesos"));
    let mut restore = Process::start(restore.args(["state", "restore"]).arg(former).args(&flags));
    assert!(restore.wait().success());

    let url = server.url("/mesos/scheduler").parse().unwrap();
    let session = run(zookeeper::open(&url, EVENT_TIMEOUT).connect()).unwrap();
    // Their nodes have no version.
    let add_older = |port: u16| {
        let info = json!({"id": port.to_string(), "ip": 0, "port": port, "pid": format!("scheduler@127.0.0.1:{port}")});
        let data = info.to_string().into_bytes();
        run(session.create("/json.info_", &data, NodeKind::EphemeralSequential)).unwrap()
    };
    let start = || {
        let mut command = Command::new(program("mesos-scheduler"));
        let scheduler = Process::start(command.args(["--ip=127.0.0.1", "--port=0"]).args(&flags));
        scheduler.wait_for_line("standing for election");
        scheduler
    };

    let (first, mut newer, last) = (add_older(1), start(), add_older(2));
    run(session.delete(&first)).unwrap();
    newer.wait_for_line("leaving the lead to the older scheduler at 127.0.0.1:2");
    assert_eq!(newer.wait().code(), Some(1));

    let newer = start();
    run(session.delete(&last)).unwrap();
    newer.wait_for_line("migrating the records");
    newer.wait_for_line("this scheduler leads");
}
