//! Agent and leader are killed at each step of creating a volume.

use std::fs;

use rustix::fs::{CWD, FileType, Mode, mknodat};
use rustix::process::Signal;
use serde_json::json;
use tests::cluster::wait_for_metric;
use tests::stateful::{create, has, scalar, volume};

use super::{READ, WRITE, folder, start, wait_for_path};

/// The last thing that happens to the operation before the kill.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    /// The master has sent it, but the agent has not read it.
    Sent,
    /// The agent has written it as pending.
    Pending,
    /// The agent has created the folder.
    FolderCreated,
    /// The agent has written the status, but the framework has not acknowledged it.
    Finished,
    /// The agent has the acknowledgement, and a task has written to the volume.
    Acknowledged,
}

fn create_and_kill(step: Step, kills_agent: bool, kills_leader: bool) {
    let (mut cluster, mut framework) = start(&["--resources=cpus:4;mem:1024;disk(db):10"]);
    let address = cluster.agents[0].1;
    // The agent logs its ID before it has stored it, and lists its operations afterwards.
    cluster.wait_for_metric("master/messages_update_slave", |count| count > 0.0);
    let mut disk = scalar("disk", 10.0);
    disk["reservations"] = json!([{"type": "STATIC", "role": "db"}]);
    let volume = volume("v", disk.clone());
    let mut operation = create(&volume);
    operation["id"] = json!({"value": "first"});

    // The agent writes to a spare file, and then swaps it with this one. So a FIFO here blocks its second write.
    let files = cluster.folder.path().join("agent-1/meta/resources");
    let state = files.join("resources_and_operations.state");
    let is_blocked = matches!(step, Step::Pending | Step::FolderCreated);
    if is_blocked {
        fs::remove_file(&state).unwrap();
        mknodat(CWD, &state, FileType::Fifo, Mode::RWXU, 0).unwrap();
    }
    let offer = framework.offer(&[&disk]);
    if step == Step::Sent {
        cluster.agents[0].0.signal(Signal::STOP);
    }
    framework.accept(&offer, &[operation]);
    match step {
        Step::Sent => framework.offer(&[&volume]),
        Step::Pending | Step::FolderCreated => {
            wait_for_path(&folder(&cluster, "v"), true);
            json!(null)
        }
        Step::Finished => framework
            .scheduler
            .wait_for("UPDATE_OPERATION_STATUS", |_| true),
        Step::Acknowledged => {
            framework.status("first", false);
            wait_for_metric(address, "slave/operations", |count| count == 0.0);
            framework.run(&volume, WRITE)
        }
    };

    if kills_leader {
        cluster.kill_master();
    }
    match kills_agent {
        true => cluster.agents[0].0.kill(),
        false => cluster.agents[0].0.signal(Signal::CONT),
    }
    if is_blocked {
        fs::remove_file(state.with_extension("spare")).unwrap();
    }
    if step == Step::Pending {
        fs::remove_dir(folder(&cluster, "v")).unwrap();
    }
    if kills_leader {
        cluster.start_master();
        framework.resubscribe();
    }
    if kills_agent {
        cluster.agents[0].0.restart(address.port());
    }
    cluster.agents[0]
        .0
        .wait_for_line("Re-registered with master");

    if !kills_leader {
        // This discards offers from before the agent's return.
        framework.resubscribe();
    }
    let offer = framework.offer(&[&scalar("cpus", 1.0)]);
    framework.scheduler.decline(&offer, 0.0);
    if step == Step::Sent && !has(&offer, &volume) {
        framework.apply(&[&disk], &create(&volume));
    } else {
        let status = framework.status("first", false);
        assert_eq!(status["state"], "OPERATION_FINISHED", "{status:#}");
    }
    if step < Step::Acknowledged {
        framework.run(&volume, WRITE);
    }
    framework.run(&volume, READ);
    wait_for_metric(address, "slave/operations", |count| count == 0.0);
}

fn kill_each_and_both(step: Step) {
    for (agent, leader) in [(true, false), (false, true), (true, true)] {
        create_and_kill(step, agent, leader);
    }
}

#[test]
fn before_the_agent_has_the_operation() {
    kill_each_and_both(Step::Sent);
}

#[test]
fn while_the_operation_is_pending() {
    for step in [Step::Pending, Step::FolderCreated] {
        create_and_kill(step, true, false);
        create_and_kill(step, true, true);
    }
}

#[test]
fn before_the_acknowledgement() {
    kill_each_and_both(Step::Finished);
}

#[test]
fn after_a_task_has_written() {
    kill_each_and_both(Step::Acknowledged);
}
