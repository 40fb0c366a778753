//! Agents that die at any moment and start again: their tasks go on, and every task ends once.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::process::{Process, program, wait_for_end};
use tests::scheduler::{Scheduler, command_task};
use tests::workload::{Workload, framework};

const RESOURCES: &str = "--resources=cpus:8;mem:4096;disk:4096";

/// Number of times that the agent is killed.
const KILLS: usize = 50;

#[test]
fn tasks_survive_an_agent_that_is_killed_again_and_again() {
    let mut cluster = Cluster::master(&[]);
    let at = cluster.add_agent(&[RESOURCES]);
    let workload = Workload::start(Command::new(framework()), &cluster.address.to_string());
    for _ in 0..KILLS {
        let (agent, _) = &mut cluster.agents[0];
        agent.kill();
        agent.restart(at.port());
        agent.wait_for_line("Re-registered with master");
    }
    workload.wait_for_progress();
    workload.finish();
}

#[test]
fn tasks_survive_an_orderly_restart() {
    let mut cluster = Cluster::master(&[]);
    let at = cluster.add_agent(&[RESOURCES]);
    let workload = Workload::start(Command::new(framework()), &cluster.address.to_string());
    let (agent, _) = &mut cluster.agents[0];
    assert_eq!(agent.terminate().code(), Some(0));
    agent.restart(at.port());
    workload.wait_for_progress();

    // SIGUSR1 ends them.
    agent.signal(Signal::USR1);
    assert_eq!(agent.wait().code(), Some(0));
    workload.process.wait_for_line("status long-0 TASK_");
    cluster.wait_for_metric("master/slaves_connected", |count| count == 0.0);
}

/// Creates a folder with all programs. The program `killer` kills the process `victim` when it is started
/// for the first time: `$PPID` is the agent, and `$$` the program itself.
fn launcher_dir(folder: &Path, killer: &str, victim: &str) -> String {
    let dir = folder.join("launcher");
    fs::create_dir(&dir).unwrap();
    for name in ["mesos-containerizer", "mesos-executor"] {
        let real = program(name).display().to_string();
        let kill = match name == killer {
            true => format!(
                "mkdir {} 2>/dev/null && kill -9 {victim}\n",
                folder.join("killed").display()
            ),
            false => String::new(),
        };
        let script = format!("#!/bin/sh\n{kill}exec {real} \"$@\"\n");
        fs::write(dir.join(name), script).unwrap();
        fs::set_permissions(dir.join(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
    format!("--launcher_dir={}", dir.display())
}

/// Runs a task whose agent dies at some step, and is started again. Returns the number of times that the
/// command ran, and the state in which the task ended.
fn interrupted(killer: &str, command: &str) -> (usize, String) {
    let mut cluster = Cluster::master(&[]);
    let launcher_dir = launcher_dir(cluster.folder.path(), killer, "$PPID");
    let at = cluster.add_agent(&[RESOURCES, &launcher_dir]);
    let (agent, _) = &mut cluster.agents[0];
    let runs = cluster.folder.path().join("runs");
    let command = command.replace("$AGENT", &agent.id().to_string());
    let mut task = Command::new(program("mesos-execute"));
    task.arg(format!("--master={}", cluster.address))
        .args(["--checkpoint", "--name=task", "--kill_after=2secs"])
        .arg(format!("--command=echo >> {}; {command}", runs.display()));
    let mut task = Process::start(&mut task);
    agent.wait();
    agent.restart(at.port());
    task.wait();
    let printed = task.printed();
    let mut updates = printed.lines().rev();
    let last = updates.find_map(|line| line.strip_prefix("Received status update "));
    let state = last.unwrap().split(' ').next().unwrap().to_owned();
    let runs = fs::read_to_string(runs).unwrap_or_default();
    (runs.lines().count(), state)
}

#[test]
fn a_task_whose_launch_is_interrupted_does_not_run() {
    for killer in ["mesos-containerizer", "mesos-executor"] {
        let (runs, state) = interrupted(killer, "true");
        assert!(
            (runs, state.as_str()) == (0, "TASK_DROPPED")
                || (runs, state.as_str()) == (1, "TASK_FINISHED"),
            "{killer}: {runs} runs, {state}"
        );
    }
}

#[test]
fn the_end_of_a_task_is_reported_by_the_next_agent() {
    let killed = "kill -9 $AGENT";
    assert_eq!(interrupted("", killed), (1, "TASK_FINISHED".to_owned()));
    let failed = "kill -9 $AGENT; exit 1";
    assert_eq!(interrupted("", failed), (1, "TASK_FAILED".to_owned()));
    let while_it_is_killed = "trap 'kill -9 $AGENT; exit' TERM; while :; do sleep 0.1; done";
    let ended = interrupted("", while_it_is_killed);
    assert_eq!(ended, (1, "TASK_KILLED".to_owned()));
}

/// Launches the task `t` of a new framework with checkpointing.
fn launch(cluster: &Cluster, command: &str) -> Scheduler {
    let info = json!({"user": tests::user(), "name": "recovery", "checkpoint": true});
    let mut scheduler = Scheduler::subscribe(cluster.address, &info);
    let offer = scheduler.offer();
    scheduler.launch(&offer, &[command_task("t", &offer, command)], 1000.0);
    scheduler
}

/// Returns the files in which the first agent records its running containers.
fn container_records(cluster: &Cluster) -> Vec<PathBuf> {
    let entries = fs::read_dir(cluster.folder.path().join("agent-1/run")).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

#[test]
fn a_task_fails_whichever_of_its_processes_is_killed() {
    for (killer, command) in [
        ("mesos-containerizer", "true"),
        ("mesos-executor", "true"),
        ("", "kill -9 $PPID; sleep 1000"),
        ("", "sleep 1000 & kill -9 $$"),
    ] {
        let mut cluster = Cluster::master(&[]);
        let launcher_dir = launcher_dir(cluster.folder.path(), killer, "$$");
        cluster.add_agent(&[RESOURCES, &launcher_dir]);
        let mut scheduler = launch(&cluster, command);
        scheduler.wait_for_state("t", "TASK_FAILED");
        cluster.agents[0].0.wait_for_line("Cleaning up executor");
        assert!(container_records(&cluster).is_empty(), "{killer}{command}");
    }
}

#[test]
fn an_update_is_repeated_if_the_agent_dies_before_its_acknowledgement() {
    let mut cluster = Cluster::start();
    let mut scheduler = launch(&cluster, "exit 7");
    let (agent, at) = &mut cluster.agents[0];
    for state in ["TASK_STARTING", "TASK_RUNNING", "TASK_FAILED"] {
        let first = scheduler.wait_for("UPDATE", |it| it["update"]["status"]["state"] == state);
        agent.kill();
        agent.restart(at.port());
        let (first, again) = (&first["update"]["status"], scheduler.status("t"));
        for field in ["uuid", "state", "message"] {
            assert_eq!(again[field], first[field]);
        }
    }
}

#[test]
fn processes_are_not_taken_over_after_a_reboot() {
    let mut cluster = Cluster::master(&[]);
    // Cgroups would outlive this pretended reboot.
    let at = cluster.add_agent(&[RESOURCES, "--launcher=posix"]);
    let mut scheduler = launch(&cluster, "while kill -0 $PPID; do sleep 0.1; done");
    let running = scheduler.wait_for_state("t", "TASK_RUNNING");
    cluster.agents[0].0.kill();
    let path = container_records(&cluster).remove(0);
    let mut record: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    record["boot_id"] = json!("an earlier boot");
    fs::write(path, record.to_string()).unwrap();
    // The executor now stands for an unrelated process with the same ID and start time.
    let pid = record["process"]["pid"]
        .as_i64()
        .unwrap()
        .try_into()
        .unwrap();
    let stranger = Pid::from_raw(pid).unwrap();
    kill_process(stranger, Signal::STOP).unwrap();

    cluster.agents[0].0.restart(at.port());
    let failed = scheduler.wait_for_state("t", "TASK_FAILED");
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    kill_process(stranger, Signal::KILL).unwrap();
    wait_for_end(pid);
    assert!(status.contains("(stopped)"), "{status}");
    assert_eq!(failed["agent_id"], running["agent_id"]);
    assert!(container_records(&cluster).is_empty());
}
