//! Agents whose machine has rebooted.

use std::fs;
use std::path::Path;
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};
use tests::Part;
use tests::agent::Agent;
use tests::cluster::{Cluster, address};
use tests::process::{program, wait_for_end};
use tests::scheduler::Scheduler;

use crate::loopback::reconfiguration::{RESOURCES, launch};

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
    Part::Root.require();
    let cluster = Cluster::master(&[]);
    let (_agent, mut scheduler) = reboot(&cluster, RESOURCES);
    let failed = scheduler.wait_for_state("t", "TASK_FAILED");
    let message = failed["message"].as_str().unwrap();
    assert!(message.contains("machine was restarted"), "{message}");
    let end = failed["labels"]["labels"][0]["value"].as_str().unwrap();
    assert!(end.contains(r#""reboot":true"#), "{end}");
}

#[test]
fn a_machine_that_is_smaller_after_a_reboot_joins_as_a_new_agent() {
    Part::Root.require();
    let cluster = Cluster::master(&[]);
    let (agent, mut scheduler) = reboot(&cluster, "--resources=cpus:2;mem:1024;disk:1024");
    agent.wait_for_line("starting as a new agent");
    agent.wait_for_line("Registered with master");
    scheduler.wait_for_state("t", "TASK_LOST");
}
