//! Agents with a bad network, and messages of agents that are gone.

use std::time::Duration;
use std::{fs, thread};

use tests::ha_cluster::{HaCluster, Member};
use tests::http::get;
use tests::process::Process;

#[test]
fn an_agent_loses_its_network_again_and_again() {
    let cluster = HaCluster::start(2);
    let workload = cluster.start_workload();
    for _ in 0..5 {
        cluster.isolate(&[Member::Agent(0)]);
        thread::sleep(Duration::from_secs(1));
        cluster.heal();
        thread::sleep(Duration::from_secs(1));
    }
    cluster.wait_for_agents(cluster.leader());
    workload.wait_for_progress();
    workload.finish();
}

/// The new agent has the address of the old one, but another ID.
#[test]
fn a_late_message_of_a_former_agent_is_ignored() {
    let mut cluster = HaCluster::start(1);
    let leader = cluster.leader();
    let master = cluster.master_address(leader);
    let agents = || get(master, "/slaves").json()["slaves"].clone();
    let former = agents()[0].clone();
    cluster.replace_agent(0);
    cluster.agents[0].wait_for_line("Registered with master");
    let before = agents();
    assert_ne!(before[0]["id"], former["id"]);

    // An `UnregisterSlaveMessage`, whose only field is the ID.
    let id = former["id"].as_str().unwrap();
    let length = u8::try_from(id.len()).unwrap();
    let message = [&[0x0a, length + 2, 0x0a, length][..], id.as_bytes()].concat();
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), message).unwrap();
    let sender = former["pid"].as_str().unwrap();
    let mut command = cluster.host(Member::Agent(0)).command("curl");
    command
        .args(["--fail", "--silent", "--data-binary"])
        .arg(format!("@{}", file.path().display()))
        .arg("--user-agent")
        .arg(format!("libprocess/{sender}"))
        .arg(format!(
            "http://{master}/master/mesos.internal.UnregisterSlaveMessage"
        ));
    assert!(Process::start(&mut command).wait().success());
    cluster.masters[leader].wait_for_line("ignoring an unknown agent that unregisters");
    assert_eq!(agents(), before);
}
