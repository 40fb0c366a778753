//! The state that a release's scheduler has stored in ZooKeeper, opened while its tasks run.

use std::fs::{self, File};
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;

use flate2::read::GzDecoder;
use tests::process::EVENT_TIMEOUT;
use tests::zookeeper::ZooKeeperServer;
use zookeeper::NodeKind;

use crate::loopback::earlier_releases::fixture;
use crate::root::earlier_releases::scheduler_state::{Upgrade, name_of};

#[test]
fn the_nodes_in_zookeeper_open_under_running_tasks() {
    let server = ZooKeeperServer::start();
    let url = server.url("/mesos/scheduler").parse().unwrap();
    let packed = File::open(fixture(&name_of("e09da0ff/zookeeper", "nodes.tar.gz"))).unwrap();
    let mut archive = tar::Archive::new(GzDecoder::new(packed));
    let nodes = archive.entries().unwrap().map(|entry| {
        let (mut entry, mut data) = (entry.unwrap(), Vec::new());
        entry.read_to_end(&mut data).unwrap();
        match entry.path().unwrap().to_str().unwrap() {
            "head" => ("/state".to_owned(), data),
            part => (format!("/state/{part}"), data),
        }
    });
    let nodes = Vec::from_iter(nodes);
    actors::runtime::run(async {
        let zookeeper = zookeeper::open(&url, EVENT_TIMEOUT);
        let session = zookeeper.connect().await.unwrap();
        for (path, data) in &nodes {
            let created = session.create(path, data, NodeKind::Persistent);
            created.await.unwrap();
        }
    });

    let folder = tempfile::tempdir().unwrap();
    let key = folder.path().join("key");
    fs::write(&key, "k".repeat(32)).unwrap();
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
    let store = [
        format!("--zk={}", server.url("/mesos")),
        "--zk_session_timeout=30secs".to_owned(),
        format!("--secrets_key={}", key.display()),
    ];
    Upgrade::start("e09da0ff/zookeeper", 30_950, &store).check();
}
