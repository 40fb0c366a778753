//! Moves a working cluster of Apache Mesos to ours, without packages and under load.

use std::net::SocketAddr;
use std::process::Command;

use interop::storage::{framework, launch_with_volume, reserved, volume};
use interop::{Agents, Master, Mesos};
use serde_json::{Value, json};
use tests::agent::Agent;
use tests::cluster::{address, wait_for_metric};
use tests::http;
use tests::masters::Masters;
use tests::process::{Process, program};
use tests::scheduler::Scheduler;
use tests::workload::{self, Workload};
use tests::zookeeper::ZooKeeperServer;

const HOSTS: [&str; 2] = ["database", "worker"];
const RESOURCES: &str = "cpus:4;mem:4096;disk:4096";

fn call(master: SocketAddr, kind: &str, body: Value) -> http::Answer {
    let call = json!({"type": kind, kind.to_lowercase(): body});
    let response = http::post(master, "/master/api/v1", &call);
    assert!(response.status < 300, "{kind}: {}", response.text());
    response
}

fn agent_id(master: SocketAddr, host: &str) -> Value {
    let agents = http::get(master, "/master/slaves").json();
    let mut agents = agents["slaves"].as_array().unwrap().iter();
    json!({"value": agents.find(|agent| agent["hostname"] == host).unwrap()["id"]})
}

/// Returns the settings that operators have made.
fn settings(master: SocketAddr) -> [Value; 3] {
    ["GET_QUOTA", "GET_WEIGHTS", "GET_MAINTENANCE_SCHEDULE"]
        .map(|kind| call(master, kind, json!({})).json())
}

#[test]
fn a_working_cluster_moves_with_its_volume_and_settings() {
    let (mesos, zookeeper) = (Mesos::install(), ZooKeeperServer::start());
    let url = zookeeper.url("/mesos");
    let mut masters = Masters::new(&url);
    let folder = masters.folder().to_owned();
    let flags = [("MESOS_ALLOCATION_INTERVAL", "100ms")];
    let apache = Master::elected(&mesos, &url, &folder.join("apache"), &flags);
    let old = apache.address;
    let old_agents = HOSTS.map(|host| {
        let flags = [("MESOS_HOSTNAME", host), ("MESOS_RESOURCES", RESOURCES)];
        Agents::start(&mesos, 1, &url, &folder.join(host), &flags)
    });
    apache
        .process
        .wait_for_lines(HOSTS.len(), &["Registered agent"]);

    let quota = json!({"role": "db", "limits": {"cpus": {"value": 1.0}}});
    call(old, "UPDATE_QUOTA", json!({"quota_configs": [quota]}));
    call(
        old,
        "UPDATE_WEIGHTS",
        json!({"weight_infos": [{"role": "db", "weight": 2.0}]}),
    );
    let window = json!({"machine_ids": [{"hostname": "spare"}], "unavailability": {"start": {"nanoseconds": 1}}});
    call(
        old,
        "UPDATE_MAINTENANCE_SCHEDULE",
        json!({"schedule": {"windows": [window]}}),
    );
    let home = agent_id(old, HOSTS[0]);
    call(
        old,
        "RESERVE_RESOURCES",
        json!({"agent_id": home, "resources": [reserved("disk", 100.0, &["db"])]}),
    );
    call(
        old,
        "CREATE_VOLUMES",
        json!({"agent_id": home, "volumes": [volume("data", 100.0, &["db"])]}),
    );
    let mut db = Scheduler::subscribe_below(old, "/master", &framework("db"));
    launch_with_volume(&mut db, "write", "echo kept > data/file");
    db.wait_for_state("write", "TASK_FINISHED");
    db.teardown();
    let workload = Workload::start(Command::new(workload::framework()), &url);

    let mut new_agents = Vec::new();
    for (host, old_agent) in HOSTS.into_iter().zip(old_agents) {
        let mut drain = Command::new(program("mesos"));
        drain.args(["drain", host, "--gone", "--yes", "--master", &url]);
        let mut drain = Process::start(&mut drain);
        assert!(drain.wait().success(), "{}", drain.printed());
        drop(old_agent);
        let mut command = Command::new(program("mesos-agent"));
        command
            .args([
                "--ip=127.0.0.1",
                "--port=0",
                "--registration_backoff_factor=10ms",
            ])
            .args([
                format!("--master={url}"),
                format!("--hostname={host}"),
                format!("--resources={RESOURCES}"),
            ]);
        let agent = Agent::start(&mut command, &folder.join(host).join("agents/0/work"));
        agent.wait_for_line("Registered with master");
        new_agents.push(agent);
        workload.wait_for_finished(workload.finished() + 3);
    }
    call(
        old,
        "DEACTIVATE_AGENT",
        json!({"agent_id": agent_id(old, HOSTS[1])}),
    );

    let before = settings(old);
    let master = masters.spawn();
    master.wait_for_line("copying the registry of Apache Mesos");
    drop(apache);
    master.wait_for_line("elected: the registry is recovered");
    let new = address(master);
    wait_for_metric(new, "master/slaves_connected", |count| count == 2.0);
    assert_eq!(settings(new), before);
    call(
        new,
        "REACTIVATE_AGENT",
        json!({"agent_id": agent_id(new, HOSTS[1])}),
    );
    workload.wait_for_finished(workload.finished() + 6);
    workload.finish();

    let mut db = Scheduler::subscribe(new, &framework("db"));
    launch_with_volume(&mut db, "read", "grep kept data/file");
    db.wait_for_state("read", "TASK_FINISHED");
}
