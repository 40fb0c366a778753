//! The registry that a release has stored in ZooKeeper.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use tests::cluster::Cluster;
use tests::process::program;
use tests::zookeeper::ZooKeeperServer;
use zookeeper::NodeKind;

use crate::loopback::earlier_releases::data::assert_registry;
use crate::loopback::earlier_releases::fixture;

/// Runs `mesos registry`, and returns its standard output.
fn mesos_registry(arguments: &[&str]) -> Vec<u8> {
    let mut mesos = Command::new(program("mesos"));
    let output = mesos.arg("registry").args(arguments).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    output.stdout
}

fn exported(source: &str) -> Value {
    let export = mesos_registry(&["export", source]);
    serde_json::from_slice::<Value>(&export).unwrap()["registry"].take()
}

#[test]
fn its_registry_in_zookeeper_opens_and_its_export_is_restored() {
    let server = ZooKeeperServer::start();
    let url = server.url("/mesos");
    actors::runtime::run(async {
        let zookeeper = zookeeper::open(&url.parse().unwrap(), Duration::from_secs(10));
        let session = zookeeper.connect().await.unwrap();
        let create = |node: &str, file: &Path| {
            session.create(node, &fs::read(file).unwrap(), NodeKind::Persistent)
        };
        create("registry", &fixture("zookeeper/head.json"))
            .await
            .unwrap();
        for part in fs::read_dir(fixture("zookeeper/parts")).unwrap() {
            let part = part.unwrap();
            let node = format!("registry/{}", part.file_name().display());
            create(&node, &part.path()).await.unwrap();
        }
    });
    let cluster = Cluster::master(&[&format!("--zk={url}")]);
    assert_registry(&cluster.get("/registrar(1)/registry"), "export.json");

    let other = format!("--zk={}", server.url("/restored"));
    mesos_registry(&["restore", fixture("export.json").to_str().unwrap(), &other]);
    assert_registry(&exported(&other), "export.json");
}
