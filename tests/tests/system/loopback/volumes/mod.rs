//! Reservations, persistent volumes and revocable resources, with real daemons.

mod bad_input;
mod crashes;
pub(crate) mod disks;
mod revocable;

use std::path::{Path, PathBuf};
use std::time::Instant;

use serde_json::{Value, json};
use tests::cluster::{Cluster, wait_for_metric};
use tests::http;
use tests::process::{EVENT_TIMEOUT, may_retry};
use tests::stateful::{
    Stateful, create, destroy, launch, reserve, reserved, scalar, task_with, volume,
};

pub(crate) const RESOURCES: &str = "--resources=cpus:4;mem:1024;disk:1000";

pub(crate) const WRITE: &str = "echo kept > data/file";
pub(crate) const READ: &str = "grep -x kept data/file";

/// Starts a master, an agent with these flags, and the framework.
pub(crate) fn start(flags: &[&str]) -> (Cluster, Stateful) {
    let mut cluster = Cluster::master(&["--allocation_interval=20ms"]);
    cluster.add_agent(flags);
    let framework = Stateful::subscribe(cluster.address, "");
    (cluster, framework)
}

/// Returns the folder of a volume on the root disk.
pub(crate) fn folder(cluster: &Cluster, id: &str) -> PathBuf {
    let volumes = cluster.folder.path().join("agent-1/volumes/roles/db");
    volumes.join(id)
}

fn wait_for_path(path: &Path, exists: bool) {
    let deadline = Instant::now() + EVENT_TIMEOUT;
    while path.exists() != exists {
        assert!(may_retry(deadline), "{} stays as it is", path.display());
    }
}

fn kill(framework: &mut Stateful, running: &Value) {
    let call = json!({"type": "KILL", "kill": {"task_id": running["task_id"]}});
    assert_eq!(framework.scheduler.call(call).status, 202);
    let status = framework.status(running["task_id"]["value"].as_str().unwrap(), false);
    assert_eq!(status["state"], "TASK_KILLED", "{status:#}");
}

#[test]
fn data_outlives_tasks_sandboxes_and_the_agents_id_until_it_is_destroyed() {
    let (mut cluster, mut framework) = start(&[RESOURCES, "--gc_delay=0secs"]);
    let volume = volume("v", reserved(10.0));
    // The task arrives before the volume's folder exists.
    let first = framework.attempt(&[&scalar("disk", 10.0)], false, |offer, id| {
        let task = task_with(id, offer, &volume, WRITE);
        vec![reserve(&reserved(10.0)), create(&volume), launch(&task)]
    });
    assert_eq!(first["state"], "TASK_FINISHED", "{first:#}");
    let address = cluster.agents[0].1;
    wait_for_metric(address, "gc/path_removals_succeeded", |it| it >= 3.0);
    framework.run(&volume, READ);

    let agent = &mut cluster.agents[0].0;
    agent.kill();
    let port = format!("--port={}", address.port());
    agent.restart_with(&[&port, "--recover=cleanup"]);
    agent.wait_for_line("cleanup complete");
    agent.restart_with(&[&port, "--resources=cpus:4;mem:1024;disk:9"]);
    agent.wait_for_line("incompatible with --resources");
    agent.wait_for_line("Restore --resources");
    agent.restart_with(&[&port, "--resources=cpus:1;mem:512;disk:10"]);
    agent.wait_for_line("Registered with master");
    framework.resubscribe();
    let last = framework.run(&volume, READ);
    assert_ne!(last["agent_id"], first["agent_id"]);
    let agents = cluster.folder.path().join("agent-1/slaves");
    let former = agents.join(first["agent_id"]["value"].as_str().unwrap());
    wait_for_path(&former, false);
    assert!(folder(&cluster, "v/file").exists());
    for (name, total) in [("cpus", 1.0), ("mem", 512.0), ("disk", 10.0)] {
        cluster.wait_for_metric(&format!("master/{name}_total"), |it| it == total);
        cluster.wait_for_metric(&format!("master/{name}_used"), |it| it == 0.0);
    }

    framework.apply(&[&volume], &destroy(&volume));
    assert!(!folder(&cluster, "v").exists());
    framework.apply(&[&reserved(10.0)], &create(&volume));
    framework.run(&volume, "test -d data && test ! -e data/file");
}

#[test]
fn a_volume_grows_and_shrinks_with_its_data() {
    let (_cluster, mut framework) = start(&[RESOURCES]);
    let small = framework.create_volume("v");
    framework.run(&small, WRITE);
    let (addition, large) = (reserved(20.0), volume("v", reserved(30.0)));
    framework.apply(&[&scalar("disk", 20.0)], &reserve(&addition));
    let grow =
        json!({"type": "GROW_VOLUME", "grow_volume": {"volume": small, "addition": addition}});
    framework.apply(&[&small, &addition], &grow);
    framework.run(&large, READ);
    let shrink = json!({"volume": large, "subtract": {"value": 20}});
    framework.apply(
        &[&large],
        &json!({"type": "SHRINK_VOLUME", "shrink_volume": shrink}),
    );
    framework.run(&small, READ);
}

#[test]
fn the_disk_use_of_a_task_includes_its_volume() {
    let (cluster, mut framework) = start(&[
        RESOURCES,
        "--isolation=disk/du",
        "--container_disk_watch_interval=50ms",
    ]);
    let volume = framework.create_volume("v");
    let command = "head -c 3m /dev/urandom > data/a; head -c 1m /dev/urandom > b; exec sleep 600";
    framework.launch(&volume, command, true, |_| ());
    let deadline = Instant::now() + EVENT_TIMEOUT;
    loop {
        let usage = cluster.get("/master/usage?sort=disk");
        let bytes = usage["tasks"][0]["used"]["disk_bytes"].as_u64();
        if bytes.is_some_and(|it| it >> 20 == 4) {
            break;
        }
        assert!(may_retry(deadline), "{usage:#}");
    }
}

#[test]
fn tasks_share_a_volume_which_clients_can_read_meanwhile() {
    let (cluster, mut framework) = start(&[RESOURCES]);
    let mut shared = volume("v", reserved(10.0));
    shared["shared"] = json!({});
    framework.apply(&[&scalar("disk", 10.0)], &reserve(&reserved(10.0)));
    framework.apply(&[&reserved(10.0)], &create(&shared));
    let reader = framework.launch(&shared, "exec sleep 600", true, |_| ());
    framework.run(&shared, WRITE);

    let executor = reader["task_id"]["value"].as_str().unwrap();
    let frameworks = format!("/frameworks/{}", framework.scheduler.framework);
    let file = format!("{frameworks}/executors/{executor}/runs/latest/data/file");
    let download = || http::get(cluster.agents[0].1, &format!("/files/download?path={file}"));
    assert_eq!(download().text(), "kept\n");
    kill(&mut framework, &reader);
    assert_ne!(download().status, 200);
    framework.apply(&[&shared], &destroy(&shared));
}
