//! Agents, frameworks and commands that have a list of masters instead of ZooKeeper.

use std::process::Command;

use rustix::process::Signal;
use tests::cluster::address;
use tests::ha_cluster::{HaCluster, Member};
use tests::masters::{Masters, start_agent};
use tests::process::{Process, program};
use tests::zookeeper::ZooKeeperServer;

/// Runs `mesos`, and returns whether it succeeded, with its output.
fn mesos(master: &str, arguments: &[&str]) -> (bool, String) {
    let mut command = Command::new(program("mesos"));
    let mut process = Process::start(command.env("MESOS_MASTER", master).args(arguments));
    (process.wait().success(), process.printed())
}

#[test]
fn all_follow_a_leader_that_vanishes_and_one_that_freezes() {
    let cluster = HaCluster::start_with_list(2);
    let workload = cluster.start_workload();
    let first = cluster.leader();
    cluster.isolate(&[Member::Master(first)]);
    let second = cluster.leader_besides(&[first]);
    cluster.wait_for_agents(second);
    workload.wait_for_progress();

    cluster.masters[second].signal(Signal::STOP);
    cluster.wait_for_agents(cluster.leader_besides(&[first, second]));
    workload.wait_for_progress();
    workload.finish();
}

#[test]
fn all_wait_while_no_master_leads() {
    let mut cluster = HaCluster::start_with_list(1);
    let workload = cluster.start_workload();
    let leader = cluster.leader();
    for index in [(leader + 1) % 3, (leader + 2) % 3, leader] {
        cluster.kill_master(index);
    }
    cluster.agents[0].wait_for_line("found no leading master");
    cluster.restart_master(leader);
    cluster.wait_for_agents(cluster.leader());
    workload.wait_for_progress();
    workload.finish();
}

#[test]
fn commands_pass_over_a_frozen_master_and_name_it() {
    let server = ZooKeeperServer::start();
    let mut masters = Masters::new(&server.url("/mesos"));
    masters.start(3);
    let [leader, standby, frozen] = [0, 1, 2].map(|it| address(&masters.processes[it]));
    masters.processes[2].signal(Signal::STOP);
    let file = masters.folder().join("masters");
    std::fs::write(&file, format!("{frozen},{standby},{leader}\n")).unwrap();
    let list = format!("file://{}", file.display());
    let _agent = start_agent(&list, &masters.folder().join("agent"));
    assert!(mesos(&list, &["run", "true"]).0);

    let (_, table) = mesos(&list, &["masters"]);
    for row in [
        format!("{leader} leads 1."),
        format!("{standby} waits 1."),
        format!("{frozen} missing"),
    ] {
        let words = Vec::from_iter(table.split_whitespace()).join(" ");
        assert!(words.contains(&row), "{table}");
    }

    // The standby names a leader that is not listed.
    assert!(mesos(&format!("{frozen},{standby}"), &["agents"]).0);

    masters.kill_first();
    masters.kill_first();
    let (is_done, error) = mesos(&list, &["agents"]);
    assert!(
        !is_done && error.contains(&format!("{frozen}: does not respond")),
        "{error}"
    );
}
