//! Tasks that exceed a limit, as their framework sees them.

use std::fs;

use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::scheduler::{Scheduler, command_task, framework_info};
use tests::skip;

/// Runs a command with 32 MB of memory and 1 MB of disk space until it fails, and returns its last status.
/// Returns `None` if this user can't limit tasks.
fn failure(command: Value) -> Option<Value> {
    if !rustix::process::geteuid().is_root() {
        skip::because("only root can use cgroups");
        return None;
    }
    let mut cluster = Cluster::master(&[]);
    cluster.add_agent(&[
        "--resources=cpus:8;mem:4096;disk:4096",
        "--isolation=cgroups/mem,disk/du",
        "--enforce_container_disk_quota",
        "--container_disk_watch_interval=10ms",
    ]);
    let mut scheduler = Scheduler::subscribe(cluster.address, &framework_info("limited"));
    let offer = scheduler.offer();
    let mut task = command_task("t", &offer, "");
    task["command"] = command;
    let scalar = |name, value| json!({"name": name, "type": "SCALAR", "scalar": {"value": value}});
    task["resources"] = json!([scalar("cpus", 1), scalar("mem", 32), scalar("disk", 1)]);
    scheduler.launch(&offer, &[task], 1000.0);
    Some(scheduler.wait_for_state("t", "TASK_FAILED"))
}

#[test]
fn a_task_that_takes_too_much_memory_fails_whatever_its_exit_status() {
    for end in ["exit 0", "exit 1", "sleep 1000"] {
        let command = format!("head -c 400m /dev/zero | tail > /dev/null; {end}");
        let Some(status) = failure(json!({"value": command})) else {
            return;
        };
        assert_eq!(status["reason"], "REASON_CONTAINER_LIMITATION_MEMORY");
        let message = status["message"].as_str().unwrap();
        assert!(message.contains("MB of 64 MB"), "{end}: {message}");
    }
}

#[test]
fn a_task_whose_download_exceeds_its_disk_quota_fails() {
    // The second download never begins, so the fetcher doesn't end by itself.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let large = tempfile::NamedTempFile::new().unwrap();
    fs::write(&large, vec![1; 2 << 20]).unwrap();
    let uris = json!([
        {"value": large.path()},
        {"value": format!("http://{}/file", silent.local_addr().unwrap())},
    ]);
    let Some(status) = failure(json!({"value": "true", "uris": uris})) else {
        return;
    };
    assert_eq!(status["reason"], "REASON_CONTAINER_LIMITATION_DISK");
    assert_eq!(status["limitation"]["resources"][0]["name"], "disk");
}
