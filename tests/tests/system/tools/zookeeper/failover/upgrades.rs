//! Masters that are replaced by newer ones.

use tests::ha_cluster::HaCluster;

#[test]
fn three_masters_are_replaced_one_by_one() {
    // Nobody waits that long for the end of a session, so each leader must hand over by itself.
    let mut cluster = HaCluster::start_with(2, "1mins");
    let workload = cluster.start_workload();
    let first = cluster.leader();
    for index in [first, (first + 1) % 3, (first + 2) % 3] {
        assert!(cluster.masters[index].terminate().success());
        cluster.restart_master(index);
        cluster.masters[index].wait_for_line("standing for election");
        cluster.wait_for_agents(cluster.leader());
        workload.wait_for_progress();
    }
    workload.finish();
    cluster.assert_one_led_at_a_time();
}
