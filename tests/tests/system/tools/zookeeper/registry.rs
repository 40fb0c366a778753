//! Tests `mesos registry` with a real ZooKeeper server.

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tests::cluster::Cluster;
use tests::process::{Process, program};
use tests::zookeeper::ZooKeeperServer;

/// Runs `mesos registry` and returns what it prints, and whether it succeeded.
fn registry(command: &str, path: Option<&Path>, flags: &[&str]) -> (bool, String) {
    let mut mesos = Command::new(program("mesos"));
    mesos.args(["registry", command]).args(path).args(flags);
    let mut process = Process::start(&mut mesos);
    let is_successful = process.wait().success();
    (is_successful, process.printed())
}

/// Returns the flag for a cluster on a server.
fn zk(zookeeper: &ZooKeeperServer) -> String {
    format!("--zk={}", zookeeper.url("/mesos"))
}

#[test]
fn the_registry_of_a_single_master_moves_to_zookeeper() {
    let zookeeper = ZooKeeperServer::start();
    let mut cluster = Cluster::start();
    cluster.kill_master();
    let work_dir = cluster.folder.path().join("master");
    let zk = &*zk(&zookeeper);

    let (is_successful, error) = registry("show", None, &[zk]);
    assert!(!is_successful && error.contains("no registry"), "{error}");
    let (is_successful, printed) = registry("restore", Some(&work_dir), &[zk]);
    assert!(is_successful, "{printed}");
    let (_, shown) = registry("show", None, &[zk]);
    assert!(shown.contains("1 (0 unreachable, 0 gone)"), "{shown}");

    let registry_in = |path: Option<&Path>, flags: &[&str]| {
        let (is_successful, printed) = registry("export", path, flags);
        assert!(is_successful, "{printed}");
        serde_json::from_str::<Value>(&printed).unwrap()["registry"].take()
    };
    assert_eq!(registry_in(Some(&*work_dir), &[]), registry_in(None, &[zk]));

    let (is_successful, error) = registry("restore", Some(&work_dir), &[zk]);
    assert!(!is_successful && error.contains("--force"), "{error}");
    assert!(registry("restore", Some(&work_dir), &[zk, "--force"]).0);

    let (export, other) = (
        work_dir.with_file_name("export"),
        work_dir.with_file_name("other"),
    );
    assert!(
        registry(
            "export",
            None,
            &[zk, &format!("--output={}", export.display())]
        )
        .0
    );
    assert!(
        registry(
            "restore",
            Some(&export),
            &[&format!("--work_dir={}", other.display())]
        )
        .0
    );
    assert_eq!(registry_in(Some(&*other), &[]), registry_in(None, &[zk]));
}

#[test]
fn a_masters_copy_replaces_a_registry_that_zookeeper_has_lost() {
    let zookeeper = ZooKeeperServer::start();
    let mut cluster = Cluster::master(&["--zk_session_timeout=1secs", &zk(&zookeeper)]);
    cluster.add_agent(&[]);
    // Masters copy the registry when they start, and later at intervals.
    cluster.restart_master();
    cluster.master.wait_for_line("the registry is copied");
    cluster.kill_master();
    let copy = cluster.folder.path().join("master/registry_copy");
    let (_, shown) = registry("show", Some(&copy), &[]);
    assert!(shown.contains("1 (0 unreachable, 0 gone)"), "{shown}");

    // A new server has no data, like one that has lost its disk.
    let zookeeper = ZooKeeperServer::start();
    let start_master = || {
        let work_dir = cluster.folder.path().join("master");
        let mut master = Command::new(program("mesos-master"));
        master.args(["--ip=127.0.0.1", "--port=0", &zk(&zookeeper)]);
        Process::start(master.arg("--work_dir").arg(work_dir))
    };
    let mut master = start_master();
    assert!(!master.wait().success());
    let printed = master.printed();
    let command = printed.split('\'').find(|it| it.starts_with("mesos "));
    let mut words = command.expect(&printed).split(' ');
    let mut restore = Command::new(program(words.next().unwrap()));
    assert!(Process::start(restore.args(words)).wait().success());
    start_master().wait_for_line("recovered the registry agents=1");
}
