//! Agents that restart with other settings: they refuse what would end their tasks, and explain the rest.

pub(crate) mod masters;

use std::fs;

use serde_json::json;
use tests::cluster::{Cluster, metric, write_credentials};
use tests::scheduler::{Scheduler, command_task};

pub(crate) const RESOURCES: &str = "--resources=cpus:8;mem:4096;disk:4096";

/// Launches the task `t` of a new framework with checkpointing, and waits until it runs.
pub(crate) fn launch(cluster: &Cluster, command: &str) -> Scheduler {
    let info = json!({"user": tests::user(), "name": "reconfiguration", "checkpoint": true});
    let mut scheduler = Scheduler::subscribe(cluster.address, &info);
    let offer = scheduler.offer();
    scheduler.launch(&offer, &[command_task("t", &offer, command)], 1000.0);
    scheduler.wait_for_state("t", "TASK_RUNNING");
    scheduler
}

#[test]
fn changes_that_would_end_tasks_are_refused_and_others_explained() {
    let mut cluster = Cluster::master(&[]);
    let (key, end) = (
        cluster.folder.path().join("key"),
        cluster.folder.path().join("end"),
    );
    write_credentials(&key, "first", "key");
    let key_flag = format!("--jwt_secret_key={}", key.display());
    let at = cluster.add_agent(&[RESOURCES, &key_flag, "--authenticate_http_executors=true"]);
    let port = format!("--port={}", at.port());
    let command = format!("until [ -e {} ]; do sleep 0.1; done", end.display());
    let mut scheduler = launch(&cluster, &command);
    let (agent, _) = &mut cluster.agents[0];
    agent.kill();

    write_credentials(&key, "second", "key");
    agent.restart_with(&[&port, "--runtime_dir=other", "--resources=cpus:4"]);
    for change in ["resources: cpus:8", "--runtime_dir: ", "--jwt_secret_key: "] {
        agent.wait_for_line(change);
    }
    assert_eq!(agent.wait().code(), Some(1));

    let without_tokens = "--authenticate_http_executors=false";
    agent.restart_with(&[&port, without_tokens, "--recovery_timeout=1mins"]);
    agent.wait_for_line("--recovery_timeout: 15mins -> 1mins (this applies only to new");
    agent.wait_for_line("Re-registered with master");
    assert!(metric(at, "slave/recovery_time_secs") > 0.0);
    fs::write(end, "").unwrap();
    scheduler.wait_for_state("t", "TASK_FINISHED");
}
