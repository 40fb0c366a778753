//! Hosts that can't reach each other.

use tests::cluster::wait_for_metric;
use tests::ha_cluster::{HaCluster, Member};

/// Cuts off the leader with `others`, waits until another master leads, and heals the network.
fn cut_off_leader_with(others: &[Member]) {
    let mut cluster = HaCluster::start(2);
    let workload = cluster.start_workload();
    let former = cluster.leader();
    cluster.isolate(&[others, &[Member::Master(former)]].concat());
    assert_eq!(cluster.masters[former].wait().code(), Some(1));
    let leader = cluster.leader();
    workload.wait_for_progress();

    cluster.heal();
    cluster.restart_master(former);
    cluster.wait_for_agents(leader);
    workload.wait_for_progress();
    workload.finish();
    cluster.assert_one_led_at_a_time();
}

#[test]
fn the_leader_is_cut_off_from_everybody() {
    cut_off_leader_with(&[]);
}

#[test]
fn the_leader_is_on_the_smaller_side() {
    cut_off_leader_with(&[Member::ZooKeeper(0), Member::Agent(1)]);
}

/// Drops what one side sends to the other until the master gives up the agent.
fn cut_one_way(cut: impl Fn(&HaCluster, Member, Member)) {
    let cluster = HaCluster::start(2);
    let workload = cluster.start_workload();
    let leader = cluster.leader();
    cut(&cluster, Member::Master(leader), Member::Agent(0));
    let address = cluster.master_address(leader);
    wait_for_metric(address, "master/slaves_unreachable", |count| count == 1.0);
    cluster.heal();
    cluster.wait_for_agents(leader);
    workload.wait_for_progress();
    workload.finish();
}

#[test]
fn an_agent_does_not_hear_the_master() {
    cut_one_way(|cluster, master, agent| cluster.cut_one_way(&[master], agent));
}

#[test]
fn the_master_does_not_hear_an_agent() {
    cut_one_way(|cluster, master, agent| cluster.cut_one_way(&[agent], master));
}
