//! Settings of masters that decide which agents register and are offered.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use tests::cluster::{Cluster, spawn_agent};
use tests::http;
use tests::process::{Process, program};
use tests::scheduler::{Scheduler, framework_info};

pub(crate) fn domain(region: &str, zone: &str) -> Value {
    json!({"fault_domain": {"region": {"name": region}, "zone": {"name": zone}}})
}

pub(crate) fn domain_flag(region: &str, zone: &str) -> String {
    format!("--domain={}", domain(region, zone))
}

/// Returns the line of `mesos why` about a host.
fn why(cluster: &Cluster, framework: &str, host: &str) -> String {
    let mut command = Command::new(program("mesos"));
    command.args(["why", framework, &format!("--master={}", cluster.address)]);
    Process::start(&mut command).wait_for_line(host)
}

#[test]
fn remote_agents_are_offered_only_to_region_aware_frameworks() {
    let mut cluster = Cluster::master(&[&domain_flag("west", "a"), "--require_agent_domain"]);
    let state = cluster.get("/state");
    assert_eq!(state["domain"], domain("west", "a"));
    assert_eq!(state["leader_info"]["domain"], domain("west", "a"));
    let master = http::post(cluster.address, "/api/v1", &json!({"type": "GET_MASTER"})).json();
    assert_eq!(
        master["get_master"]["master_info"]["domain"],
        state["domain"]
    );

    let _without = spawn_agent(cluster.address, 0, &cluster.folder.path().join("none"), &[]);
    cluster
        .master
        .wait_for_line("ignoring an agent without a domain");
    cluster.add_agent(&["--hostname=far-host", &domain_flag("east", "a")]);
    cluster.add_agent(&["--hostname=near-host", &domain_flag("west", "b")]);
    assert_eq!(
        cluster.get("/slaves")["slaves"].as_array().unwrap().len(),
        2
    );

    let mut plain = Scheduler::subscribe(cluster.address, &framework_info("plain"));
    assert_eq!(plain.offer()["domain"], domain("west", "b"));
    let line = why(&cluster, "plain", "far-host");
    assert!(line.contains("REGION_AWARE"), "{line}");
    let mut info = framework_info("aware");
    info["capabilities"] = json!([{"type": "REGION_AWARE"}]);
    let mut aware = Scheduler::subscribe(cluster.address, &info);
    assert_eq!(aware.offer()["domain"], domain("east", "a"));
}

#[test]
fn the_whitelist_is_watched_and_explained() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut cluster = Cluster::master(&[&format!("--whitelist=file://{}", file.path().display())]);
    cluster.master.wait_for_line("names no hosts");
    cluster.add_agent(&["--hostname=first-host"]);
    cluster.add_agent(&["--hostname=second-host"]);
    let mut scheduler = Scheduler::subscribe(cluster.address, &framework_info("waiting"));
    fs::write(file.path(), "# In service\r\nsecond-host\r\n").unwrap();
    assert_eq!(scheduler.offer()["hostname"], "second-host");
    let line = why(&cluster, "waiting", "first-host");
    assert!(line.contains("--whitelist"), "{line}");
}

#[test]
fn a_registry_in_memory_needs_no_work_directory() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(program("mesos-master"));
    command.args(["--ip=127.0.0.1", "--port=0", "--registry=in_memory"]);
    let master = Process::start(command.current_dir(folder.path()));
    master.wait_for_line("elected: the registry is recovered");
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
}
