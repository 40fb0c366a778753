//! A cluster on ZooKeeper 3.4, which Apache Mesos bundles.

use std::process::Command;

use tests::masters::Masters;
use tests::process::{Process, program};
use tests::zookeeper::ZooKeeperServer;

/// Runs a command of `mesos` that must succeed, and returns what it prints.
fn mesos(arguments: &[&str]) -> String {
    let mut process = Process::start(Command::new(program("mesos")).args(arguments));
    assert!(process.wait().success(), "{arguments:?}");
    process.printed()
}

#[test]
fn daemons_and_commands_work_on_zookeeper_3_4() {
    let server = ZooKeeperServer::version_3_4();
    let url = server.url("/mesos");
    let mut masters = Masters::new(&url.replace("//", "//master:secret@"));
    masters.start(2);
    let _agent = masters.add_agent();
    let master = format!("--master={url}");
    assert!(mesos(&["masters", &master]).contains("waits"));
    assert!(mesos(&["run", &master, "true"]).contains("finished"));

    assert!(masters.processes[0].terminate().success());
    masters.processes[1].wait_for_line("an agent returned");
    assert!(mesos(&["run", &master, "true"]).contains("finished"));

    let file = masters.folder().join("registry.json");
    let file = file.to_str().unwrap();
    mesos(&["registry", "export", "--zk", &url, "--output", file]);
    let other = server.url("/other");
    mesos(&["registry", "restore", file, "--zk", &other]);
    let shown = mesos(&["registry", "show", "--zk", &other]);
    assert!(shown.contains("1 (0 unreachable, 0 gone)"), "{shown}");
    server.assert_knew_all_requests();
}
