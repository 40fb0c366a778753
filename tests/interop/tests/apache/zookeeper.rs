//! Tests masters, agents and drivers of Apache Mesos and ours that find each other in ZooKeeper.

use std::path::Path;
use std::process::Command;

use interop::{Agents, Driver, Master, Mesos, command_task};
use serde_json::{Value, json};
use tests::cluster::wait_for_metric;
use tests::gated::Gated;
use tests::http;
use tests::masters::{Masters, start_agent};
use tests::process::{Process, program};
use tests::zookeeper::ZooKeeperServer;

/// Flags of Apache Mesos' master. It offers resources quickly.
const FLAGS: [(&str, &str); 1] = [("MESOS_ALLOCATION_INTERVAL", "100ms")];
const COMMANDS: usize = 5;

fn start() -> (Mesos, ZooKeeperServer, String) {
    let mesos = Mesos::install();
    let server = ZooKeeperServer::start();
    let url = server.url("/mesos");
    (mesos, server, url)
}

fn framework(name: &str) -> Value {
    json!({"user": "root", "name": name, "failover_timeout": 3600.0})
}

/// Launches a task that runs until it is killed.
fn launch(driver: &mut Driver, name: &str) {
    let offer = driver.offer();
    driver.launch(&offer, &[command_task(name, &offer, "sleep 600")]);
    driver.status(name, "TASK_RUNNING");
}

/// Asserts that the master knows a task as running, and kills it.
fn kill(driver: &mut Driver, name: &str) {
    let task = json!([{"task_id": {"value": name}, "state": "TASK_STAGING"}]);
    driver.call(&json!({"call": "reconcile", "statuses": task}));
    driver.status(name, "TASK_RUNNING");
    driver.call(&json!({"call": "kill", "task": name}));
    driver.status(name, "TASK_KILLED");
}

#[test]
fn agents_and_drivers_of_apache_mesos_follow_our_leader() {
    let (mesos, _server, url) = start();
    let mut masters = Masters::new(&url);
    masters.start(2);
    let folder = masters.folder().join("agents");
    let _agents = Agents::start(&mesos, 2, &url, &folder, &[]);
    masters.processes[0].wait_for_lines(2, &["registered an agent"]);
    let mut driver = Driver::start(&mesos, &url, &framework("followers"));
    driver.registered();
    launch(&mut driver, "first");

    masters.replace_leader();
    driver.registered();
    masters.processes[0].wait_for_lines(2, &["an agent returned"]);
    launch(&mut driver, "second");
    kill(&mut driver, "first");
    kill(&mut driver, "second");
}

#[test]
fn our_agents_and_frameworks_follow_masters_of_apache_mesos() {
    let (mesos, _server, url) = start();
    let folder = tempfile::tempdir().unwrap();
    let registry = folder.path().join("master");
    let master = Master::elected(&mesos, &url, &registry, &FLAGS);
    let agent = start_agent(&url, &folder.path().join("agent"));
    let gated = Gated::new(folder.path(), COMMANDS);
    let mut command = Command::new(program("mesos-run"));
    command
        .arg(format!("--master={url}"))
        .arg(format!("--state={}", folder.path().join("state").display()))
        .arg(format!("--commands={}", gated.commands().display()))
        .arg("--no-quiet");
    let mut framework = Process::start(&mut command);
    framework.wait_for_lines(COMMANDS, &["update", "TASK_RUNNING"]);

    // The next master has another address.
    drop(master);
    let _master = Master::elected(&mesos, &url, &registry, &FLAGS);
    agent.wait_for_line("Re-registered with master");
    framework.wait_for_lines(2, &["subscribed"]);
    gated.open();
    assert_eq!(framework.wait().code(), Some(0), "{}", framework.printed());
    gated.assert_each_ran_once();
}

/// Starts an agent of Apache Mesos and drains it, as before its replacement.
fn replace_agent(mesos: &Mesos, master: &Master, url: &str, folder: &Path) {
    let _agent = Agents::start(mesos, 1, url, &folder.join("drained"), &[]);
    master.process.wait_for_line("Registered agent");
    let agents = http::get(master.address, "/master/slaves").json();
    let call = json!({"type": "DRAIN_AGENT", "drain_agent": {
        "agent_id": {"value": agents["slaves"][0]["id"]}, "mark_gone": true,
    }});
    let answer = http::post(master.address, "/master/api/v1", &call);
    assert_eq!(answer.status, 200, "{}", answer.text());
    master.process.wait_for_line("in the DRAINED state as gone");
}

#[test]
fn a_cluster_moves_from_apache_mesos_to_our_masters_and_back() {
    let (mesos, _server, url) = start();
    let mut masters = Masters::new(&url);
    let registry = masters.folder().join("apache");
    let apache = Master::elected(&mesos, &url, &registry, &FLAGS);
    let weights = json!([{"role": "important", "weight": 3.0}]);
    let call = json!({"type": "UPDATE_WEIGHTS", "update_weights": {"weight_infos": weights}});
    let answer = http::post(apache.address, "/master/api/v1", &call);
    assert_eq!(answer.status, 200, "{}", answer.text());
    replace_agent(&mesos, &apache, &url, masters.folder());
    let folder = masters.folder().join("agents");
    let _theirs = Agents::start(&mesos, 1, &url, &folder, &[]);
    let ours = masters.add_agent();
    let mut driver = Driver::start(&mesos, &url, &framework("moving"));
    driver.registered();
    launch(&mut driver, "before");

    // Two of our masters wait for the end of the last one of Apache Mesos.
    for _ in 0..2 {
        let master = masters.spawn();
        master.wait_for_line("this master stands for election when");
        master.wait_for_line("copying the registry of Apache Mesos");
    }
    drop(apache);
    let event = driver.wait_for("registered", |_| true);
    let port = event["master"]["port"].as_u64().unwrap();
    let leader = format!("127.0.0.1:{port}").parse().unwrap();
    ours.wait_for_line("Re-registered with master");
    assert_eq!(http::get(leader, "/weights").json(), weights);
    launch(&mut driver, "after");
    // A master drops a reconciliation without an agent's ID while any agent has not returned.
    let await_agents =
        |master| wait_for_metric(master, "master/slaves_active", |count| count >= 2.0);
    await_agents(leader);
    kill(&mut driver, "before");

    // Back again, with the registry that Apache Mesos had.
    for master in &mut masters.processes {
        master.terminate();
    }
    let apache = Master::elected(&mesos, &url, &registry, &FLAGS);
    driver.registered();
    ours.wait_for_lines(2, &["Re-registered with master"]);
    await_agents(apache.address);
    kill(&mut driver, "after");
}
