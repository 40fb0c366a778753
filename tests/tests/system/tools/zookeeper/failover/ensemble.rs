//! ZooKeeper servers that fail.

use std::thread;
use std::time::Duration;

use tests::ha_cluster::{HaCluster, Member};
use tests::http::get;

/// The leader's connection looks healthy, since its server still responds.
#[test]
fn the_leaders_zookeeper_server_is_cut_off() {
    let mut cluster = HaCluster::start(1);
    // Each master knows only one server.
    for index in 0..3 {
        let url = cluster.ensemble.servers[index].url("/mesos");
        cluster.masters[index].terminate();
        cluster.restart_master_with(index, &url);
        cluster.masters[index].wait_for_line("standing for election");
    }
    let workload = cluster.start_workload();
    let former = cluster.leader();
    let (server, next) = (Member::ZooKeeper(former), (former + 1) % 3);
    let others = [next, (next + 1) % 3].map(Member::ZooKeeper);
    cluster.cut_one_way(&others, server);
    for other in others {
        cluster.cut_one_way(&[server], other);
    }
    assert_eq!(cluster.masters[former].wait().code(), Some(1));
    let leader = cluster.leader();
    cluster.wait_for_agents(leader);
    workload.wait_for_progress();
    workload.finish();
    cluster.assert_one_led_at_a_time();
}

#[test]
fn the_ensemble_loses_its_majority_and_returns() {
    let mut cluster = HaCluster::start(1);
    let workload = cluster.start_workload();
    let former = cluster.leader();
    for server in &mut cluster.ensemble.servers[..2] {
        server.kill();
    }
    // It can't be sure that it still leads.
    assert_eq!(cluster.masters[former].wait().code(), Some(1));
    cluster.restart_master(former);
    cluster.masters[former].wait_for_line("can't stand for election");
    let answer = get(cluster.master_address(former), "/state");
    assert_eq!(answer.status, 503, "{}", answer.text());

    for server in &mut cluster.ensemble.servers[..2] {
        server.restart();
    }
    cluster.wait_for_progress(&workload);
    workload.finish();
    cluster.assert_one_led_at_a_time();
}

/// Masters may lose their sessions meanwhile. Their supervisor starts them again.
#[test]
fn the_servers_stop_responding_again_and_again() {
    let mut cluster = HaCluster::start(1);
    let workload = cluster.start_workload();
    for pause in [500, 1_000, 3_000, 500, 3_000, 1_000].map(Duration::from_millis) {
        for server in &cluster.ensemble.servers {
            server.pause();
        }
        thread::sleep(pause);
        for server in &cluster.ensemble.servers {
            server.resume();
        }
        thread::sleep(pause);
        cluster.restart_ended_masters();
    }
    cluster.wait_for_progress(&workload);
    workload.finish();
    cluster.assert_one_led_at_a_time();
}
