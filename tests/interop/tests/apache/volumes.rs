//! Volumes, drains and revocable resources of our agent under a master of Apache Mesos, and the
//! handover of a work directory between the two agents.

use std::fs;
use std::net::SocketAddr;
use std::time::Instant;

use interop::{Agents, Master, Mesos};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::cluster::{spawn_agent, start_agent, wait_for_metric};
use tests::http;
use tests::process::{EVENT_TIMEOUT, may_retry};
use tests::stateful::{Stateful, destroy, reserve, reserved, scalar, volume};

const FLAGS: [(&str, &str); 1] = [("MESOS_ALLOCATION_INTERVAL", "50ms")];
const RESOURCES: &str = "--resources=cpus:16;mem:16384;disk:10000";

fn call(master: SocketAddr, name: &str, body: Value) {
    let call = json!({"type": name.to_uppercase(), name: body});
    let answer = http::post(master, "/master/api/v1", &call);
    assert!(answer.status < 300, "{}", answer.text());
}

#[test]
fn our_agent_does_operations_and_drains_for_apache_mesos() {
    let mesos = Mesos::install();
    let folder = tempfile::tempdir().unwrap();
    let (registry, work_dir) = (folder.path().join("master"), folder.path().join("agent"));
    let mut master = Master::start(&mesos, 0, &registry, &FLAGS);
    let name = "org_apache_mesos_FixedResourceEstimator";
    let module = json!({"name": name, "parameters": [{"key": "resources", "value": "cpus:20"}]});
    let modules = format!(
        "--modules={}",
        json!({"libraries": [{"modules": [module]}]})
    );
    let flags = [RESOURCES, &modules, &format!("--resource_estimator={name}")];
    let (agent, address) = start_agent(master.address, &work_dir, &flags);
    let mut framework = Stateful::subscribe(master.address, "/master");

    let small = framework.create_volume("v");
    let (addition, large) = (reserved(20.0), volume("v", reserved(30.0)));
    framework.apply(&[&scalar("disk", 20.0)], &reserve(&addition));
    let grow =
        json!({"type": "GROW_VOLUME", "grow_volume": {"volume": small, "addition": addition}});
    framework.apply(&[&small, &addition], &grow);
    wait_for_metric(address, "slave/operations", |count| count == 0.0);

    master.restart(&mesos, &registry, &FLAGS);
    agent.wait_for_line("Re-registered with master");
    framework.resubscribe();
    let mut revocable = scalar("cpus", 20.0);
    revocable["revocable"] = json!({});
    framework.run(&revocable, "true");

    let running = framework.launch(&large, "exec sleep 600", true, |_| ());
    let agent_id = json!({"agent_id": running["agent_id"]});
    call(master.address, "drain_agent", agent_id.clone());
    let killed = framework.status(running["task_id"]["value"].as_str().unwrap(), false);
    assert_eq!(killed["reason"], "REASON_AGENT_DRAINING", "{killed:#}");
    agent.wait_for_line("The agent is drained");
    let deadline = Instant::now() + EVENT_TIMEOUT;
    let agents = || http::get(master.address, "/master/slaves").json();
    while agents()["slaves"][0]["drain_info"]["state"] != "DRAINED" {
        assert!(may_retry(deadline), "{:#}", agents());
    }
    call(master.address, "reactivate_agent", agent_id);

    // The agent reports a failure, and the master adopts its resources again.
    let path = work_dir.join("volumes/roles/db/v");
    framework.apply(&[&large], &destroy(&large));
    assert!(!path.exists());
    fs::write(&path, "a file is in the way").unwrap();
    let create = tests::stateful::create(&large);
    let status = framework.try_apply(&[&reserved(30.0)], &create);
    assert_eq!(status["state"], "OPERATION_FAILED", "{status:#}");
    fs::remove_file(&path).unwrap();
    framework.apply(&[&reserved(30.0)], &create);
}

#[test]
fn agents_take_over_each_others_volumes() {
    let mesos = Mesos::install();
    let folder = tempfile::tempdir().unwrap();
    let master = Master::start(&mesos, 0, &folder.path().join("master"), &FLAGS);
    let mut framework = Stateful::subscribe(master.address, "/master");
    let theirs = folder.path().join("theirs");
    let work_dir = theirs.join("agents/0/work");
    let agents = Agents::start(&mesos, 1, master.address, &theirs, &[]);
    let first = framework.create_volume("first");
    framework.run(&first, "echo kept > data/file");
    let marker = work_dir.join("volumes/roles/db/first/running");
    fs::write(&marker, "").unwrap();
    let command = "while test -e data/running; do sleep 0.1; done";
    let running = framework.launch(&first, command, true, |_| ());
    drop(agents);

    // Two tasks must not write to the same volume.
    let refused = spawn_agent(master.address, 0, &work_dir, &[RESOURCES]);
    let line = refused.wait_for_line("still runs");
    let pid = line
        .split("process ")
        .nth(1)
        .unwrap()
        .split(' ')
        .next()
        .unwrap();
    let pid = rustix::process::Pid::from_raw(pid.parse().unwrap()).unwrap();
    rustix::process::kill_process_group(pid, Signal::KILL).unwrap();
    tests::process::wait_for_end(pid.as_raw_pid());
    fs::remove_file(marker).unwrap();
    drop(refused);
    call(
        master.address,
        "mark_agent_gone",
        json!({"agent_id": running["agent_id"]}),
    );

    let (mut ours, _) = start_agent(master.address, &work_dir, &[RESOURCES]);
    framework.run(&first, "grep -x kept data/file");
    let second = framework.create_volume("second");
    framework.run(&second, "echo also > data/file");
    ours.signal(Signal::USR1);
    ours.wait();

    // Apache Mesos needs this to register anew. It leaves the reservations and volumes alone.
    fs::remove_file(work_dir.join("meta/slaves/latest")).unwrap();
    // The last executor must not wait for this agent after the test.
    let flags = [("MESOS_RECOVERY_TIMEOUT", "1secs")];
    let _agents = Agents::start(&mesos, 1, master.address, &theirs, &flags);
    framework.run(&second, "grep -x also data/file");
}
