//! Agents without free file descriptors: running tasks go on, and all is well again once there are enough.

use std::fs::{self};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};
use tests::agent::Agent;
use tests::cluster::{Cluster, start_agent};
use tests::process::{Process, program, wait_for_end};

pub(crate) const RESOURCES: &str = "--resources=cpus:8;mem:4096;disk:4096";

/// Starts a task.
pub(crate) fn execute(master: SocketAddr, name: &str, command: &str) -> Process {
    let mut task = Command::new(program("mesos-execute"));
    task.arg(format!("--master={master}"))
        .args(["--checkpoint", &format!("--name={name}")])
        .arg(format!("--command={command}"));
    Process::start(&mut task)
}

/// Starts a task that ends once the file exists, and waits until it runs.
pub(crate) fn wait_for_file(master: SocketAddr, file: &Path) -> Process {
    let command = format!("until [ -e {} ]; do sleep 0.1; done", file.display());
    let task = execute(master, "waiting", &command);
    task.wait_for_line("TASK_RUNNING");
    task
}

pub(crate) fn assert_finishes(mut task: Process) {
    task.wait_for_line("TASK_FINISHED");
    assert!(task.wait().success());
}

/// Lets the agent open only `free` more files.
fn limit_files(agent: &Agent, free: u64) {
    let pid = agent.id();
    let open = fs::read_dir(format!("/proc/{pid}/fd")).unwrap().count() as u64;
    set_file_limit(agent, open + free);
}

fn set_file_limit(agent: &Agent, files: u64) {
    let limit = Rlimit {
        current: Some(files),
        maximum: getrlimit(Resource::Nofile).maximum,
    };
    let pid = Pid::from_raw(agent.id().try_into().unwrap());
    prlimit(pid, Resource::Nofile, limit).unwrap();
}

#[test]
fn too_many_open_files() {
    let cluster = Cluster::master(&[]);
    let work_dir = cluster.folder.path().join("agent");
    let (agent, _) = start_agent(cluster.address, &work_dir, &[RESOURCES]);
    let end = cluster.folder.path().join("end");
    let running = wait_for_file(cluster.address, &end);

    limit_files(&agent, 2);
    let refused = execute(cluster.address, "refused", "true");
    refused.wait_for_line("Too many open files");

    limit_files(&agent, 1000);
    assert_finishes(execute(cluster.address, "accepted", "true"));
    fs::write(end, "").unwrap();
    assert_finishes(running);
}

#[test]
fn a_container_is_destroyed_once_files_can_be_opened_again() {
    let cluster = Cluster::start();
    let (agent, _) = &cluster.agents[0];
    let file = cluster.folder.path().join("pid");
    let command = format!(
        "until [ -e {0} ]; do sleep 0.1; done; echo $$ > {0}; kill -9 $PPID; exec sleep 1000",
        file.display()
    );
    let task = execute(cluster.address, "orphan", &command);
    task.wait_for_line("TASK_RUNNING");

    set_file_limit(agent, 0);
    fs::write(&file, "").unwrap();
    agent.wait_for_line("trying again to destroy the container");
    limit_files(agent, 1000);
    task.wait_for_line("TASK_FAILED");
    wait_for_end(fs::read_to_string(file).unwrap().trim().parse().unwrap());
}
