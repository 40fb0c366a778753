//! Batches of `mesos run` whose commands share executors.

use std::fs;
use std::process::Command;

use serde_json::json;
use tests::cluster::{Cluster, metric, wait_for_metric};
use tests::gated::Gated;
use tests::process::{Process, program, wait_for_end};

fn mesos(cluster: &Cluster, arguments: &[&str]) -> Process {
    let mut command = Command::new(program("mesos"));
    command.current_dir(cluster.folder.path()).args(arguments);
    Process::start(command.env("MESOS_MASTER", cluster.address.to_string()))
}

/// Returns what `mesos` prints. Panics if it fails.
fn printed(cluster: &Cluster, arguments: &[&str]) -> String {
    let mut process = mesos(cluster, arguments);
    assert!(process.wait().success(), "{}", process.printed());
    process.printed()
}

#[test]
fn each_command_has_its_own_folder_output_and_end() {
    let cluster = Cluster::start();
    let (folder, agent) = (cluster.folder.path(), cluster.agents[0].1);
    let commands = [
        r#"echo "$MESOS_EXECUTOR_ID $WHO ${PWD##*/} ${MESOS_SANDBOX##*/}" $(ls)"#,
        "touch mine; echo broken >&2; exit 3",
        "exec sleep 1000",
        "sleep 1000 & echo $!",
        "exec sleep 1000",
        "/bin/echo without  a shell",
        "./missing",
    ];
    fs::write(folder.join("commands"), commands.join("\n")).unwrap();
    let flags = ["--share_executors", "--env=WHO=me", "--no-quiet"];
    let mut run = mesos(
        &cluster,
        &[&["run", "--commands=commands"], &flags[..]].concat(),
    );
    for (task, state) in [
        (1, "FINISHED"),
        (2, "FAILED"),
        (3, "RUNNING"),
        (4, "FINISHED"),
        (5, "RUNNING"),
        (6, "FINISHED"),
        (7, "FAILED"),
    ] {
        run.wait_for_lines(1, &[&format!("command-{task}."), &format!("TASK_{state}")]);
    }
    assert_eq!(
        printed(&cluster, &["logs", "command-1"]),
        "command-1.1 me command-1.1 command-1.1 stderr stdout"
    );
    let why = printed(&cluster, &["why", "command-2"]);
    assert!(why.contains("status 3") && why.ends_with("broken"), "{why}");
    assert_eq!(printed(&cluster, &["logs", "command-6"]), "without a shell");
    assert!(printed(&cluster, &["why", "command-7"]).contains("status 127"));
    wait_for_end(printed(&cluster, &["logs", "command-4"]).parse().unwrap());

    printed(&cluster, &["kill", "command-3"]);
    assert!(printed(&cluster, &["ps"]).contains("command-5"));
    printed(&cluster, &["kill", "command-5"]);
    assert_eq!(run.wait().code(), Some(2));
    assert!(run.printed().contains("3 of 7 commands finished"));
    wait_for_metric(agent, "slave/executors_running", |count| count == 0.0);
}

#[test]
fn a_large_batch_survives_restarts_of_its_agent() {
    const COMMANDS: usize = 300;
    const AT_ONCE: usize = 20;
    let mut cluster = Cluster::master(&[]);
    let at = cluster.add_agent(&[
        "--resources=cpus:8;mem:4096",
        "--executor_reregistration_timeout=15secs",
    ]);
    let gated = Gated::new(cluster.folder.path(), COMMANDS);
    let at_most = format!("--at_most={AT_ONCE}");
    let mut run = mesos(
        &cluster,
        &["run", "--commands=commands", &at_most, "--no-quiet"],
    );
    run.wait_for_lines(AT_ONCE, &["TASK_RUNNING"]);
    assert_eq!(metric(at, "slave/executors_running"), AT_ONCE as f64);

    // The first commands end while there is no agent. Later kills come at any step.
    let (agent, _) = &mut cluster.agents[0];
    agent.kill();
    gated.open();
    agent.restart(at.port());
    for finished in [60, 130, 200] {
        run.wait_for_lines(finished, &["TASK_FINISHED"]);
        agent.kill();
        agent.restart(at.port());
    }
    assert!(run.wait().success(), "{}", run.printed());
    gated.assert_each_ran_once();
}

#[test]
fn an_interrupted_batch_fails_and_a_finished_one_starts_no_framework() {
    let cluster = Cluster::start();
    let gated = Gated::new(cluster.folder.path(), 2);
    let arguments = ["run", "--commands=commands", "--state=state", "--no-quiet"];
    let mut run = mesos(&cluster, &arguments);
    run.wait_for_lines(2, &["TASK_RUNNING"]);
    assert_eq!(run.terminate().code(), Some(130));
    assert!(run.printed().contains("Running commands go on"));

    gated.open();
    for _ in 0..2 {
        assert!(printed(&cluster, &arguments).contains("2 of 2 commands finished"));
    }
    gated.assert_each_ran_once();
    cluster.wait_for_metric("master/frameworks_connected", |count| count == 0.0);
    let state = cluster.get("/state");
    assert_eq!(state["frameworks"], json!([]));
    assert_eq!(state["completed_frameworks"].as_array().unwrap().len(), 1);
}

#[test]
fn commands_may_come_from_a_named_pipe() {
    let cluster = Cluster::start();
    let pipe = cluster.folder.path().join("pipe");
    assert!(
        Command::new("mkfifo")
            .arg(&pipe)
            .status()
            .unwrap()
            .success()
    );
    let mut run = mesos(&cluster, &["run", "--commands=pipe"]);
    fs::write(pipe, "true\ntrue\n").unwrap();
    assert!(run.wait().success(), "{}", run.printed());
    assert!(run.printed().contains("2 of 2 commands finished"));
}

#[test]
fn a_batch_that_could_never_start_is_refused() {
    let cluster = Cluster::master(&[]);
    let mut run = mesos(&cluster, &["run", "--at_most=0", "true"]);
    assert_eq!(run.wait().code(), Some(1));
    assert!(run.printed().contains("give 1 or more"));
}
