//! Draining, deactivating and reactivating agents.

use std::fs;

use serde_json::json;
use tests::process::Process;

use super::{
    NODE1, assert_prints, assert_refused, call, command, cpus, execute, mesos, restart_master,
    start, subscribe,
};

#[test]
fn a_drained_agent_stays_out_until_it_is_reactivated() {
    let mut cluster = start();
    let mut task = execute(&cluster, "--name=web");
    task.wait_for_line("TASK_RUNNING");
    mesos(&cluster, "deactivate node1");
    assert_prints(&cluster, "agents", "node1 deactivated");
    assert_prints(&cluster, "ps", "web running");

    assert_prints(&cluster, "drain node1", "node1 is drained");
    task.wait();
    assert!(
        task.printed().contains("REASON_AGENT_DRAINING"),
        "{}",
        task.printed()
    );

    restart_master(&mut cluster);
    assert_prints(&cluster, "agents", "node1 drained");
    let mut scheduler = subscribe(&cluster, "eng");
    assert_prints(&cluster, "why eng", "no: drained for maintenance");
    mesos(&cluster, "reactivate node1");
    assert_eq!(cpus(&scheduler.offer()), 4.0);
    assert_prints(
        &cluster,
        "reactivate node1",
        "neither drained nor deactivated",
    );
}

#[test]
fn a_drain_shows_its_progress_and_outlives_the_master() {
    let mut cluster = start();
    let release = cluster.folder.path().join("release");
    let script = format!(
        "trap '' TERM; echo ready; until [ -e {} ]; do sleep 0.1; done",
        release.display()
    );
    let task = json!({
        "name": "slow",
        "task_id": {"value": "slow"},
        "resources": [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 1}}],
        "command": {"value": script},
        "kill_policy": {"grace_period": {"nanoseconds": 600_000_000_000_u64}},
    });
    let mut execute = command(&cluster, "execute --checkpoint");
    let execute = Process::start(execute.arg(format!("--task={task}")));
    execute.wait_for_line("TASK_RUNNING");
    Process::start(&mut command(&cluster, "logs --follow slow")).wait_for_line("ready");

    let mut drain = Process::start(&mut command(&cluster, "drain node1"));
    drain.wait_for_line("Tasks left: slow");
    assert_refused(&cluster, &[("reactivate node1", "still draining")]);
    cluster.kill_master();
    drain.wait_for_line("The master does not answer");
    cluster.start_master();
    cluster.wait_for_metric("master/slaves_connected", |count| count == 1.0);
    assert_prints(&cluster, "agents", "node1 draining");

    fs::write(release, "").unwrap();
    drain.wait_for_line("node1 is drained");
    assert!(drain.wait().success());
}

#[test]
fn an_agent_can_be_drained_for_good() {
    let mut cluster = start();
    cluster.add_agent(&NODE1);
    assert_refused(
        &cluster,
        &[
            ("drain node1", "names several agents"),
            ("drain node", "`mesos agents` lists them"),
            ("deactivate node2", "`mesos agents` lists them"),
            ("drain", "<HOST>"),
            ("drain S0 --grace-period=soon", "a time such as"),
        ],
    );
    for kind in ["DRAIN_AGENT", "DEACTIVATE_AGENT", "REACTIVATE_AGENT"] {
        let answer = call(&cluster, kind, json!({"agent_id": {"value": "unknown"}}));
        assert_eq!(answer.status, 400, "{kind}: {}", answer.text());
    }
    assert_eq!(mesos(&cluster, "agents").matches("node1 active").count(), 2);
    // Other commands, pages and routes take the same names.
    assert_refused(&cluster, &[("actors NODE1", "names several agents")]);
    assert_prints(&cluster, "maintenance schedule S1 --in=1hrs", "Scheduled");
    assert_prints(&cluster, "maintenance cancel S1", "Cancelled");
    let status = |path| tests::http::get(cluster.address, path).status;
    assert_eq!(status("/master/agent/S1"), 200);
    assert_eq!(status("/master/agent/node1"), 400);
    assert_eq!(status("/master/agent/node2"), 404);
    assert_eq!(cluster.get("/master/usage?agent_id=S1")["agents_total"], 1);

    assert_prints(
        &cluster,
        "drain S1 --gone --grace-period=1secs",
        "has left the cluster",
    );
    let agents = mesos(&cluster, "agents");
    assert!(
        agents.contains("-S0") && !agents.contains("-S1"),
        "{agents}"
    );
}
