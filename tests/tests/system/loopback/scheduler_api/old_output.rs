//! The output of tasks that the master and the agent have forgotten.

use serde_json::json;
use tests::cluster::{Cluster, wait_for_metric};
use tests::http;

use super::{ServiceCluster, assert_has, start_scheduler, subscribed};

/// Returns a flag by which only the sandboxes of these teams may be read.
fn readable(roles: &[&str]) -> String {
    let rules = json!({"access_sandboxes": [
        {"principals": {"type": "ANY"}, "users": {"values": roles}},
        {"principals": {"type": "NONE"}, "users": {"type": "ANY"}},
    ]});
    format!("--acls={rules}")
}

#[test]
fn a_team_reads_its_output_until_the_sandbox_is_removed() {
    let mut cluster = Cluster::master(&[
        "--max_completed_tasks_per_framework=0",
        &readable(&["teams/shop"]),
    ]);
    // Only the master refuses the second team's output.
    let agent = cluster.add_agent(&[
        "--gc_disk_headroom=0",
        &readable(&["teams/shop", "teams/blog"]),
    ]);
    let roles = "--group_roles=shop=teams/shop,blog=teams/blog";
    let scheduler = start_scheduler(&cluster, "scheduler", &[roles]);
    let mut site = ServiceCluster {
        address: subscribed(&scheduler),
        scheduler,
        cluster,
    };
    let count = site.cluster.folder.path().join("count");
    let command = format!(
        "echo >> {0}; echo attempt $(wc -l < {0}) >&2; exit 1",
        count.display()
    );
    let job = json!({"job": "shop/sum", "command": command, "retries": 1, "retry_delay": "0s"});
    site.deploy(0, &job.to_string());
    site.deploy(0, "job: blog/sum\ncommand: echo hidden");
    site.mesos(1, "trigger shop/sum", "");
    site.mesos(1, "trigger shop/sum", "");
    site.mesos(0, "trigger blog/sum", "");
    let log = format!("--log={}", site.cluster.folder.path().join("log").display());
    let batch = "--role=teams/shop --share_executors --array=1-2 --at_most=1 echo part-{}";
    site.mesos(0, &format!("run {log} {batch}"), "");
    wait_for_metric(agent, "slave/frameworks_active", |it| it == 0.0);

    site.cluster.agents[0].0.kill();
    site.cluster.restart_master();
    site.cluster.agents[0].0.restart(agent.port());
    for name in ["master/slaves_active", "master/frameworks_active"] {
        site.cluster.wait_for_metric(name, |it| it == 1.0);
    }
    let reads = [
        ("logs shop/sum", "attempt 4"),
        ("logs shop/sum --previous", "attempt 3"),
        ("logs shop/sum@1", "attempt 2"),
        ("why shop/sum", "attempt 4"),
        ("why shop/sum@1", "attempt 2"),
        (&format!("logs {log} 2"), "part-2"),
    ];
    for (arguments, output) in reads {
        assert_has(&site.mesos(0, arguments, ""), output);
    }
    assert_has(&site.mesos(1, "logs blog/sum", ""), "access_sandboxes");
    let status = site.get("/v1/workloads/shop/sum");
    let task = status["runs"][1]["task_id"].as_str().unwrap();
    let page = format!("/output/shop/sum?task={task}&file=stderr");
    assert_has(&http::get(site.address, &page).text(), "attempt 2");

    let (process, _) = &mut site.cluster.agents[0];
    process.kill();
    process.restart_with(&[&format!("--port={}", agent.port()), "--gc_delay=0secs"]);
    tests::cluster::address(process);
    wait_for_metric(agent, "gc/path_removals_succeeded", |it| it > 0.0);
    wait_for_metric(agent, "gc/path_removals_pending", |it| it == 0.0);
    for (arguments, _) in reads {
        let status = i32::from(arguments.starts_with("logs"));
        assert_has(&site.mesos(status, arguments, ""), "was removed at 20");
    }
    assert_has(&http::get(site.address, &page).text(), "was removed at 20");
}
