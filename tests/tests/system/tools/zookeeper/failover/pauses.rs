//! Masters that stop for longer than their session lasts, and then go on.

use rustix::process::Signal;
use tests::ha_cluster::HaCluster;
use tests::http::{Connection, get};

#[test]
fn a_leader_that_was_paused_has_no_effect() {
    let mut cluster = HaCluster::start(2);
    let workload = cluster.start_workload();
    let former = cluster.leader();
    cluster.masters[former].signal(Signal::STOP);
    let leader = cluster.leader_besides(&[former]);
    cluster.wait_for_agents(leader);
    workload.wait_for_progress();

    // The paused master reads this when it continues. It still believes that it leads, and that the
    // agents obey it.
    let frameworks = get(cluster.master_address(leader), "/frameworks").json();
    let id = frameworks["frameworks"][0]["id"].as_str().unwrap();
    let mut teardown = Connection::open(cluster.master_address(former));
    let body = format!("frameworkId={id}");
    teardown.request("POST", "/teardown", &[], body.as_bytes());
    cluster.masters[former].signal(Signal::CONT);
    let answer = String::from_utf8(teardown.read_to_end()).unwrap();
    assert!(!answer.starts_with("HTTP/1.1 200"), "{answer}");

    let master = &mut cluster.masters[former];
    assert_eq!(master.wait().code(), Some(1));
    master.wait_for_line("the master can't continue");
    workload.wait_for_progress();
    workload.finish();
}
