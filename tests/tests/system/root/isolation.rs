//! Tasks that exceed a limit or need an isolator, as their framework sees them.

use std::fs;

use serde_json::{Value, json};
use tests::Part;
use tests::cluster::Cluster;
use tests::scheduler::{Scheduler, command_task, framework_info};

/// Runs a command with 32 MB of memory and 1 MB of disk space until it fails, and returns its last status.
fn failure(command: Value) -> Value {
    Part::Root.require();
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
    scheduler.wait_for_state("t", "TASK_FAILED")
}

#[test]
fn a_task_that_takes_too_much_memory_fails_whatever_its_exit_status() {
    for end in ["exit 0", "exit 1", "sleep 1000"] {
        let command = format!("head -c 400m /dev/zero | tail > /dev/null; {end}");
        let status = failure(json!({"value": command}));
        assert_eq!(status["reason"], "REASON_CONTAINER_LIMITATION_MEMORY");
        let message = status["message"].as_str().unwrap();
        assert!(message.contains("more than its 32 MB"), "{end}: {message}");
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
    let status = failure(json!({"value": "true", "uris": uris}));
    assert_eq!(status["reason"], "REASON_CONTAINER_LIMITATION_DISK");
    assert_eq!(status["limitation"]["resources"][0]["name"], "disk");
}

#[test]
fn the_isolators_of_a_site_give_its_tasks_their_volumes() {
    Part::Root.require();
    let mut cluster = Cluster::master(&[]);
    cluster.add_agent(&[
        "--resources=cpus:8;mem:4096;disk:4096",
        "--isolation=cgroups/all,network/cni,filesystem/linux,docker/runtime,volume/secret,volume/csi,\
         namespaces/pid,namespaces/ipc,linux/capabilities",
        "--cgroups_root=/mesos/",
        "--cgroups_limit_swap",
        "--cgroups_cpu_enable_pids_and_tids_count",
        "--disallow_sharing_agent_pid_namespace",
        "--default_container_shm_size=2MB",
        r#"--allowed_capabilities={"capabilities": ["DAC_OVERRIDE"]}"#,
        r#"--default_container_info={"type": "MESOS", "volumes":
            [{"host_path": ".private/tmp", "container_path": "/var/tmp", "mode": "RW"}]}"#,
    ]);
    let run = |id, command, container: Option<Value>, state| {
        let mut scheduler = Scheduler::subscribe(cluster.address, &framework_info(id));
        let offer = scheduler.offer();
        let mut task = command_task(id, &offer, command);
        if let Some(container) = container {
            task["container"] = container;
        }
        scheduler.launch(&offer, &[task], 1000.0);
        let status = scheduler.wait_for_state(id, state);
        scheduler.teardown();
        status
    };
    let command = "touch /var/tmp/own && test -e .private/tmp/own && df -k /dev/shm | grep -w 2048 && \
                   grep 'CapEff:.0*2$' /proc/self/status";
    run("private", command, None, "TASK_FINISHED");
    let source =
        json!({"type": "SECRET", "secret": {"type": "VALUE", "value": {"data": "aHVudGVyMg=="}}});
    let container = json!({"type": "MESOS", "volumes": [{"source": source, "container_path": "key", "mode": "RO"}]});
    run(
        "secret",
        "test $(tr a-z A-Z < key) = HUNTER2",
        Some(container),
        "TASK_FINISHED",
    );
    let container = json!({"type": "MESOS", "linux_info": {"share_pid_namespace": true}});
    let refused = run("sharing", "true", Some(container), "TASK_FAILED");
    let message = refused["message"].as_str().unwrap();
    assert!(message.contains("share_pid_namespace"), "{message}");
    let log = cluster.agents[0].0.printed();
    assert!(!log.contains("hunter2") && !log.contains("aHVudGVyMg"));
}
