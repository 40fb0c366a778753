//! Tests agents of Apache Mesos with our master.

use std::collections::BTreeSet;

use interop::{Agents, Driver, Mesos, command_task};
use serde_json::{Value, json};
use tests::cluster::Cluster;

const AGENTS: usize = 50;
const TASKS: usize = 20;

fn metric(cluster: &Cluster, name: &str) -> f64 {
    cluster.get("/metrics/snapshot")[name].as_f64().unwrap()
}

/// Returns the IDs of all running tasks according to the master.
fn running(cluster: &Cluster) -> BTreeSet<String> {
    let tasks = cluster.get("/tasks?limit=1000")["tasks"].clone();
    let running = |task: &&Value| task["state"] == "TASK_RUNNING";
    let id = |task: &Value| task["id"].as_str().unwrap().to_owned();
    tasks
        .as_array()
        .unwrap()
        .iter()
        .filter(running)
        .map(id)
        .collect()
}

#[test]
fn fifty_agents_run_tasks_and_reregister_after_interruptions() {
    let mesos = Mesos::install();
    // Mark agents unreachable after 3 seconds instead of the default 75.
    let mut cluster =
        Cluster::master(&["--agent_ping_timeout=1secs", "--max_agent_ping_timeouts=3"]);
    let folder = cluster.folder.path().join("agents");
    let agents = Agents::start(&mesos, AGENTS, cluster.address, &folder, &[]);
    cluster
        .master
        .wait_for_lines(AGENTS, &["registered an agent"]);

    let mut info = json!({"user": "root", "name": "fifty", "failover_timeout": 3600.0});
    let mut driver = Driver::start(&mesos, cluster.address, &info);
    let framework = driver.registered();
    let mut names = BTreeSet::new();
    while names.len() < TASKS {
        let offer = driver.offer();
        let name = format!("task-{}", names.len());
        driver.launch(&offer, &[command_task(&name, &offer, "sleep 600")]);
        names.insert(name);
    }
    for name in &names {
        if !running(&cluster).contains(name) {
            driver.status(name, "TASK_RUNNING");
        }
    }
    assert_eq!(running(&cluster), names);

    // They ignore requests for usage, and stay connected.
    let usage = cluster.get("/master/usage");
    assert_eq!(usage["tasks_total"], TASKS);
    assert_eq!(usage["agents_reporting"], 0);
    let page = tests::http::get(cluster.address, &format!("/task/{framework}/task-0")).text();
    assert!(page.contains("does not report its usage"), "{page}");
    assert_eq!(metric(&cluster, "master/slaves_connected"), AGENTS as f64);

    // Restart the master. The agents miss its pings, look for a master and reregister.
    cluster.restart_master();
    cluster
        .master
        .wait_for_lines(AGENTS, &["an agent returned"]);
    // The line precedes the agent's tasks.
    cluster.wait_for_metric("master/tasks_running", |count| count == TASKS as f64);
    assert_eq!(running(&cluster), names);
    cluster.wait_for_metric("master/slaves_active", |count| count == AGENTS as f64);
    info["id"] = json!({"value": framework});
    let mut driver = Driver::start(&mesos, cluster.address, &info);
    assert_eq!(driver.registered(), framework);
    driver.call(&json!({"call": "reconcile", "statuses": []}));
    for name in &names {
        let status = driver.wait_for("status", |event| {
            event["status"]["task_id"]["value"] == name.as_str()
                && event["status"]["reason"] == "REASON_RECONCILIATION"
        });
        assert_eq!(status["status"]["state"], "TASK_RUNNING");
    }

    // Agents that don't respond are marked unreachable. When they return, they are accepted and
    // their tasks continue.
    agents.freeze();
    cluster
        .master
        .wait_for_lines(AGENTS, &["marking an agent unreachable"]);
    let mut lost = BTreeSet::new();
    while lost.len() < AGENTS {
        let event = driver.wait_for("agent_lost", |_| true);
        lost.insert(event["agent_id"].to_string());
    }
    let is_lost = |event: &&Value| event["status"]["state"] == "TASK_LOST";
    assert_eq!(driver.passed.iter().filter(is_lost).count(), TASKS);
    assert_eq!(metric(&cluster, "master/slaves_unreachable"), AGENTS as f64);
    assert_eq!(running(&cluster), BTreeSet::new());
    agents.thaw();
    cluster
        .master
        .wait_for_lines(2 * AGENTS, &["an agent returned"]);
    for name in &names {
        driver.call(&json!({"call": "reconcile", "statuses": [
            {"task_id": {"value": name}, "state": "TASK_STAGING"},
        ]}));
        driver.status(name, "TASK_RUNNING");
    }
    assert_eq!(running(&cluster), names);
    cluster.wait_for_metric("master/slaves_unreachable", |count| count == 0.0);

    for name in &names {
        driver.call(&json!({"call": "kill", "task": name}));
    }
    let mut killed = BTreeSet::new();
    while killed.len() < TASKS {
        let event = driver.wait_for("status", |event| event["status"]["state"] == "TASK_KILLED");
        killed.insert(
            event["status"]["task_id"]["value"]
                .as_str()
                .unwrap()
                .to_owned(),
        );
    }
    assert_eq!(killed, names);

    // The master detects dead agents immediately by their closed connections.
    drop(agents);
    cluster
        .master
        .wait_for_lines(AGENTS, &["an agent disconnected"]);
    driver.call(&json!({"call": "stop"}));
    cluster.master.wait_for_line("removing a framework");
}
