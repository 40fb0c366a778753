//! The ACL of a cluster's path in ZooKeeper.

use std::process::Command;
use std::time::Duration;

use actors::runtime::run;
use tests::masters::{Masters, start_agent};
use tests::process::{Process, program};
use tests::zookeeper::ZooKeeperServer;
use zookeeper::{NodeKind, ZkError, open};

#[test]
fn only_masters_protect_an_existing_path() {
    let server = ZooKeeperServer::start();
    let url = server.url("/mesos");
    let with_user = |user: &str| url.replace("//", &format!("//{user}:secret@"));
    let zookeeper = open(&url.parse().unwrap(), Duration::from_secs(10));
    let stranger = run(zookeeper.connect()).unwrap();
    let create = |name| run(stranger.create(name, b"", NodeKind::Persistent));

    let mut masters = Masters::new(&url);
    masters.start(1);
    let _agent = start_agent(&with_user("agent"), &masters.folder().join("agent"));
    let (master, zk) = (with_user("framework"), with_user("operator"));
    for arguments in [
        &["run", "--master", &master, "true"][..],
        &["masters", "--master", &zk],
        &["registry", "show", "--zk", &zk],
    ] {
        let mut command = Process::start(Command::new(program("mesos")).args(arguments));
        assert!(command.wait().success(), "{arguments:?}");
    }
    create("before").unwrap();

    let mut protecting = Masters::new(&with_user("master"));
    protecting.start(1);
    protecting.processes[0].wait_for_line("everybody could change this path");
    assert_eq!(create("after"), Err(ZkError::NotAllowed));
}
