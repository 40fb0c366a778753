//! Agents that restart with other settings: they refuse what would end their tasks, and explain the rest.

mod masters;

use std::fs;
use std::path::Path;
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tests::Part;
use tests::agent::Agent;
use tests::cluster::{Cluster, address, metric, write_credentials};
use tests::process::{program, wait_for_end};
use tests::scheduler::{Scheduler, command_task};

const RESOURCES: &str = "--resources=cpus:8;mem:4096;disk:4096";

/// Launches the task `t` of a new framework with checkpointing, and waits until it runs.
fn launch(cluster: &Cluster, command: &str) -> Scheduler {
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

/// Pretends a reboot under a running task, and starts the agent again with these resources.
fn reboot(cluster: &Cluster, resources: &str) -> (Agent, Scheduler) {
    let boot_id = cluster.folder.path().join("boot_id");
    fs::write(&boot_id, "first boot").unwrap();
    let pretend = format!(
        "mount --bind {} /proc/sys/kernel/random/boot_id && exec \"$0\" \"$@\"",
        boot_id.display()
    );
    let mut command = Command::new("unshare");
    command
        .args(["--mount", "sh", "-c", &pretend])
        .arg(program("mesos-agent"))
        .arg(format!("--master={}", cluster.address))
        .args(["--ip=127.0.0.1", "--port=0", RESOURCES]);
    let mut agent = Agent::start(&mut command, &cluster.folder.path().join("agent"));
    let port = format!("--port={}", address(&agent).port());
    let pipe = cluster.folder.path().join("pids");
    assert!(
        Command::new("mkfifo")
            .arg(&pipe)
            .status()
            .unwrap()
            .success()
    );
    let command = format!("echo $PPID $$ > {}; exec sleep 1000", pipe.display());
    let scheduler = launch(cluster, &command);
    agent.kill();
    kill_task(&pipe);
    fs::write(&boot_id, "second boot").unwrap();
    agent.restart_with(&[&port, resources]);
    (agent, scheduler)
}

/// Kills the processes whose IDs a task writes to a pipe.
fn kill_task(pipe: &Path) {
    for pid in fs::read_to_string(pipe).unwrap().split_whitespace() {
        let pid = pid.parse().unwrap();
        kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL).unwrap();
        wait_for_end(pid);
    }
}

#[test]
fn tasks_learn_of_a_reboot() {
    if !Part::Root.is_selected() {
        return;
    }
    let cluster = Cluster::master(&[]);
    let (_agent, mut scheduler) = reboot(&cluster, RESOURCES);
    let failed = scheduler.wait_for_state("t", "TASK_FAILED");
    let message = failed["message"].as_str().unwrap();
    assert!(message.contains("machine was restarted"), "{message}");
}

#[test]
fn a_machine_that_is_smaller_after_a_reboot_joins_as_a_new_agent() {
    if !Part::Root.is_selected() {
        return;
    }
    let cluster = Cluster::master(&[]);
    let (agent, mut scheduler) = reboot(&cluster, "--resources=cpus:2;mem:1024;disk:1024");
    agent.wait_for_line("starting as a new agent");
    agent.wait_for_line("Registered with master");
    scheduler.wait_for_state("t", "TASK_LOST");
}
