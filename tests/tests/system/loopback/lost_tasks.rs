//! Tasks that are lost with their agent: their framework hears of it, and they end.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use rustix::process::Signal;
use serde_json::json;
use tests::cluster::{Cluster, spawn_agent};
use tests::process::{EVENT_TIMEOUT, Process, may_retry, program, wait_for_end};
use tests::scheduler::{Scheduler, command_task, framework_info};

/// The agent dies after a new master has heard of the task, and before the framework is back:
/// nobody is there to be told.
#[test]
fn a_framework_hears_of_tasks_that_were_lost_while_it_was_away() {
    let mut cluster = Cluster::start();
    let mut command = Command::new(program("mesos-execute"));
    command
        .arg(format!("--master={}", cluster.address))
        .args(["--name=lost", "--command=sleep 1000"]);
    let mut framework = Process::start(&mut command);
    framework.wait_for_line("TASK_RUNNING");

    framework.signal(Signal::STOP);
    cluster.restart_master();
    cluster.wait_for_metric("master/slave_reregistrations", |count| count > 0.0);
    cluster.agents[0].0.kill();
    cluster.wait_for_metric("master/slaves_connected", |count| count == 0.0);
    framework.signal(Signal::CONT);

    assert_eq!(framework.wait().code(), Some(2));
    let printed = framework.printed();
    assert!(
        printed.contains("Task 'lost' ended with TASK_GONE (REASON_RECONCILIATION)"),
        "{printed}"
    );
}

/// The master reports the task as lost, and the framework may start a replacement.
#[test]
fn tasks_of_a_crashed_agent_end_when_another_takes_its_place() {
    let mut cluster = Cluster::start();
    let mut info = framework_info("crash");
    info["checkpoint"] = json!(true);
    let mut scheduler = Scheduler::subscribe(cluster.address, &info);
    let offer = scheduler.offer();
    let file = cluster.folder.path().join("pid");
    let command = format!("echo $$ > {}; exec sleep 1000", file.display());
    scheduler.launch(&offer, &[command_task("t", &offer, &command)], 0.0);
    scheduler.wait_for_state("t", "TASK_RUNNING");
    let task = process_in(&file);

    let (agent, at) = &mut cluster.agents[0];
    agent.kill();
    // The machine has lost its disk.
    let work_dir = cluster.folder.path().join("new-disk");
    let next = spawn_agent(cluster.address, at.port(), &work_dir, &[]);
    next.wait_for_line("Registered with master");
    scheduler.wait_for_state("t", "TASK_LOST");
    wait_for_end(task);
}

#[test]
fn an_agent_joins_soon_after_its_master_starts() {
    let mut cluster = Cluster::master(&[]);
    cluster.kill_master();
    let work_dir = cluster.folder.path().join("agent");
    let agent = spawn_agent(cluster.address, 0, &work_dir, &[]);
    agent.wait_for_line("Cannot connect to the master");
    cluster.start_master();
    agent.wait_for_line("Registered with master");
}

/// The process whose id a task writes to this file.
fn process_in(file: &Path) -> i32 {
    let deadline = Instant::now() + EVENT_TIMEOUT;
    loop {
        let text = fs::read_to_string(file).unwrap_or_default();
        if let Ok(pid) = text.trim().parse() {
            return pid;
        }
        assert!(may_retry(deadline), "no pid was written");
    }
}
