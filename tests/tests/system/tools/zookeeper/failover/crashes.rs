//! Masters that are killed.

use tests::ha_cluster::HaCluster;

#[test]
fn the_leader_is_killed_while_agents_register() {
    let mut cluster = HaCluster::start(2);
    let workload = cluster.start_workload();
    for _ in 0..4 {
        let leader = cluster.leader();
        cluster.wait_for_agents(leader);
        for _ in 0..3 {
            cluster.add_small_agent();
        }
        // The registry is being written for one agent while others still start.
        let first = &cluster.agents[cluster.agents.len() - 3];
        first.wait_for_line("listening at");
        cluster.kill_master(leader);
        cluster.restart_master(leader);
    }
    cluster.wait_for_agents(cluster.leader());
    workload.wait_for_progress();
    workload.finish();
    cluster.assert_one_led_at_a_time();
}

#[test]
fn one_master_is_enough() {
    let mut cluster = HaCluster::start(1);
    let workload = cluster.start_workload();
    let leader = cluster.leader();
    let (standby, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.kill_master(standby);
    cluster.kill_master(other);
    workload.wait_for_progress();

    cluster.restart_master(standby);
    cluster.masters[standby].wait_for_line("standing for election");
    cluster.kill_master(leader);
    assert_eq!(cluster.leader(), standby);
    cluster.wait_for_agents(standby);
    workload.wait_for_progress();
    workload.finish();
    cluster.assert_one_led_at_a_time();
}
