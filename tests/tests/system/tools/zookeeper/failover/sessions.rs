//! Sessions with ZooKeeper that expire while everything else is fine.

use tests::ha_cluster::{HaCluster, Member};

#[test]
fn the_leaders_session_expires() {
    let mut cluster = HaCluster::start(1);
    let workload = cluster.start_workload();
    let former = cluster.leader();
    cluster.cut_from_zookeeper(Member::Master(former));
    assert_eq!(cluster.masters[former].wait().code(), Some(1));
    cluster.wait_for_agents(cluster.leader());
    workload.wait_for_progress();
    workload.finish();
    cluster.assert_one_led_at_a_time();
}

#[test]
fn sessions_of_standbys_agents_and_frameworks_expire() {
    let mut cluster = HaCluster::start(1);
    let workload = cluster.start_workload();
    let leader = cluster.leader();
    let (standby, other) = ((leader + 1) % 3, (leader + 2) % 3);
    for member in [Member::Master(standby), Member::Agent(0), Member::Framework] {
        cluster.cut_from_zookeeper(member);
    }
    for process in [&cluster.agents[0], &workload.process] {
        process.wait_for_line("the session has expired");
    }
    cluster.masters[standby].wait_for_line("the session with ZooKeeper has ended");
    workload.wait_for_progress();
    cluster.heal();
    cluster.masters[standby].wait_for_lines(2, &["standing for election"]);

    cluster.kill_master(other);
    cluster.kill_master(leader);
    assert_eq!(cluster.leader(), standby);
    cluster.wait_for_agents(standby);
    workload.wait_for_progress();
    workload.finish();
    cluster.assert_one_led_at_a_time();
}
