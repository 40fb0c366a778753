//! Batches of `mesos run`.

use std::fs;
use std::io::Write as _;
use std::process::Command;

use rustix::process::Signal;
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
fn output_is_found_after_a_restart_of_the_agent() {
    let mut cluster = Cluster::start();
    let batch = ["run", "--array=1-3", "--state=state", "--log=log"];
    let command = "echo out{}; echo err{} >&2; [ {} != 3 ] || rm stdout";
    printed(&cluster, &[&batch[..], &[command]].concat());
    let (agent, at) = &mut cluster.agents[0];
    wait_for_metric(*at, "slave/frameworks_active", |count| count == 0.0);
    agent.kill();
    agent.restart(at.port());

    let mut run = mesos(&cluster, &[&batch[..], &["--output=out", command]].concat());
    assert_eq!(run.wait().code(), Some(1), "{}", run.printed());
    let text = run.printed();
    assert!(text.contains("command-3: its stdout is missing"), "{text}");
    let read = |name| fs::read_to_string(cluster.folder.path().join("out").join(name)).unwrap();
    assert_eq!(read("command-1.stdout"), "out1\n");
    assert!(read("command-3.stderr").contains("err3\n"));
    assert_eq!(
        printed(&cluster, &["logs", "command-2", "--log=log"]),
        "out2"
    );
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
fn bad_input_is_refused_before_a_master_is_asked() {
    let cluster = Cluster::master(&[]);
    let file = cluster.folder.path().join("file");
    fs::write(&file, "true\n").unwrap();
    for (flags, error) in [
        ("--at_most=0", "give 1 or more"),
        ("--output=file/out", "Can't write in --output 'file/out'"),
        ("--log=file", "is no log of a batch"),
        ("--each_line=file", "The command has no {}"),
        ("--array=1 --each_line=file", "Give only one of"),
        ("--retry_failed", "needs the --state"),
        ("--workdir=missing", "no such directory"),
    ] {
        let words = format!("run {flags} true");
        let mut run = mesos(&cluster, &Vec::from_iter(words.split(' ')));
        assert_eq!(run.wait().code(), Some(1), "{flags}");
        assert!(run.printed().contains(error), "{}", run.printed());
    }
    let long = format!("echo {{}} {}", "x".repeat(1000));
    let mut run = mesos(&cluster, &["run", "--array=1-1000000", &long]);
    assert_eq!(run.wait().code(), Some(1));
    assert!(run.printed().contains("too much memory"));
    assert_eq!(fs::read_to_string(file).unwrap(), "true\n");
    assert_eq!(cluster.metric("master/frameworks_active"), 0.0);
}

/// Returns the name, result and exit status of each line of the log, sorted.
fn logged(cluster: &Cluster) -> Vec<String> {
    let log = fs::read_to_string(cluster.folder.path().join("log")).unwrap();
    let start = |line: &str| Vec::from_iter(line.split('\t').take(3)).join(" ");
    let mut lines = Vec::from_iter(log.lines().skip(2).map(start));
    lines.sort();
    lines
}

#[test]
fn failed_commands_run_again_and_the_log_and_the_output_follow() {
    // Only the log can lead to a command.
    let mut cluster = Cluster::master(&["--max_completed_tasks_per_framework=0"]);
    cluster.add_agent(&["--resources=cpus:8;mem:4096"]);
    let folder = cluster.folder.path();
    let run = |lines: &str, flag: &str| {
        let mut command = Command::new(program("mesos"));
        command
            .current_dir(folder)
            .args(["run", "--each_line=-", "--state=state", "--log=log"])
            .args(["--output=out", "--workdir=.", "--env=A=a", "--env=B=b"])
            .args([flag, &format!("--master={}", cluster.address)])
            .arg("echo $A$B$MESOS_COMMAND_NUMBER >> ran; cat {}");
        let (mut run, mut input) = Process::start_with_input(&mut command);
        input.write_all(lines.as_bytes()).unwrap();
        drop(input);
        run.wait().code()
    };
    let (odd, bytes) = ("it's; $(touch wrong) *", b"\xff\0 no text");
    fs::write(folder.join(odd), bytes).unwrap();
    fs::write(folder.join("right"), "found").unwrap();
    let read = |name| fs::read(folder.join(name)).unwrap();

    assert_eq!(
        run(&format!("{odd}\nwrong\n"), "--share_executors"),
        Some(2)
    );
    assert_eq!(
        logged(&cluster),
        ["command-1 finished 0", "command-2 failed 1"]
    );
    assert_eq!(read("out/command-1.stdout"), bytes);
    assert!(read("out/command-2.stderr").starts_with(b"cat: wrong"));
    let why = printed(&cluster, &["why", "command-2", "--log=log"]);
    assert!(
        why.contains("status 1") && why.contains("cat: wrong"),
        "{why}"
    );

    let corrected = format!("{odd}\nright\n");
    assert_eq!(run(&corrected, "--quiet"), Some(1));
    fs::remove_file(folder.join("out/command-1.stdout")).unwrap();
    assert_eq!(run(&corrected, "--retry_failed"), Some(0));
    assert_eq!(
        logged(&cluster),
        ["command-1 finished 0", "command-2 finished 0"]
    );
    assert_eq!(read("out/command-1.stdout"), bytes);
    assert_eq!(read("out/command-2.stdout"), b"found");
    assert_eq!(printed(&cluster, &["logs", "2", "--log=log"]), "found");
    let ran = read("ran");
    assert!(ran == b"ab1\nab2\nab2\n" || ran == b"ab2\nab1\nab2\n");
}

#[test]
fn no_command_is_repeated_or_lost_if_client_agent_and_master_are_killed() {
    const COMMANDS: usize = 9;
    let mut cluster = Cluster::master(&[]);
    let at = cluster.add_agent(&[
        "--resources=cpus:8;mem:4096",
        "--executor_reregistration_timeout=15secs",
    ]);
    let gated = Gated::new(cluster.folder.path(), COMMANDS);
    let words =
        "run --commands=commands --at_most=3 --share_executors --no-quiet --state=state --log=log";
    let words = Vec::from_iter(words.split(' '));
    let mut run = mesos(&cluster, &words);
    run.wait_for_lines(3, &["TASK_RUNNING"]);
    run.signal(Signal::KILL);
    run.wait();
    cluster.kill_master();
    cluster.agents[0].0.kill();

    // The first commands end while nobody listens.
    gated.open();
    cluster.start_master();
    cluster.agents[0].0.restart(at.port());
    let mut run = mesos(&cluster, &words);
    assert!(run.wait().success(), "{}", run.printed());
    gated.assert_each_ran_once();
    let expected = (1..=COMMANDS).map(|number| format!("command-{number} finished 0"));
    assert_eq!(logged(&cluster), Vec::from_iter(expected));
}

#[test]
fn several_words_are_a_program_with_its_arguments() {
    let cluster = Cluster::start();
    let folder = cluster.folder.path();
    for name in ["old", "notes.txt", "old notes.txt"] {
        fs::write(folder.join(name), "").unwrap();
    }
    printed(&cluster, &["run", "--workdir=.", "rm", "old notes.txt"]);
    let left = ["old", "notes.txt", "old notes.txt"].map(|name| folder.join(name).exists());
    assert_eq!(left, [true, true, false]);

    let mut failing = mesos(&cluster, &["run", "sh", "-c", "exit 3"]);
    assert_eq!(failing.wait().code(), Some(3), "{}", failing.printed());
}

#[test]
fn the_habits_of_bash_and_gnu_parallel_work_or_are_reported() {
    let cluster = Cluster::start();
    let folder = cluster.folder.path();
    let run = |arguments: &[&str]| printed(&cluster, &[&["run"], arguments].concat());
    let in_bash = [
        "--shell=bash",
        "--workdir=.",
        "--cpus=0.2",
        "--mem=64MB",
        "--timeout=5m",
    ];
    run(&[
        &in_bash[..],
        &["--array=010", "echo {} $(({} + 1)) &> both"],
    ]
    .concat());
    assert_eq!(fs::read_to_string(folder.join("both")).unwrap(), "010 11\n");
    assert!(run(&["ls", "-h"]).contains("stdout"));

    run(&["--array=1-10", "--output=out", "--keep_order", "echo {}"]);
    assert!(
        folder.join("out/command-01.stdout").exists()
            && folder.join("out/command-10.stdout").exists()
    );
    assert!(run(&["--output=out", "true"]).contains("the output of 10 earlier commands"));
    fs::write(folder.join("web.yaml"), "").unwrap();
    let agent = format!("--master={}", cluster.agents[0].1);
    for (arguments, words) in [
        (&["run", "web.yaml"][..], "`mesos deploy web.yaml`"),
        (&["run", "true &> log"], "--shell=bash"),
        (&["run", "echo", "a", "--name=b"], "write -- before echo"),
        (&["run", "echo", "a", "|", "cat"], "'echo a | cat'"),
        (&["run", "--cpu=1", "true"], "did you mean --cpus?"),
        (&["run", "--mem=much", "true"], "a size such as 2GB"),
        (
            &["run", "--array=1", "work", "{}", "--output={}.json"],
            "write -- before",
        ),
        (&[&agent, "ps"], "masters have the port 5050"),
    ] {
        let mut refused = mesos(&cluster, arguments);
        assert_eq!(refused.wait().code(), Some(1));
        assert!(refused.printed().contains(words), "{}", refused.printed());
    }

    let mut command = Command::new(program("mesos-run"));
    command.arg(format!("--master={}", cluster.address));
    let output = command
        .args(["--only_output", r"printf '\377\0a'"])
        .output()
        .unwrap();
    assert_eq!(output.stdout, b"\xff\0a");
}

#[test]
fn a_drain_ends_while_the_client_is_away_and_its_results_are_kept() {
    let mut cluster = Cluster::start();
    let gated = Gated::new(cluster.folder.path(), 2);
    let arguments = ["run", "--commands=commands", "--state=state", "--no-quiet"];
    let mut run = mesos(&cluster, &arguments);
    run.wait_for_lines(2, &["TASK_RUNNING"]);
    run.signal(Signal::STOP);
    gated.open();
    wait_for_metric(cluster.agents[0].1, "slave/tasks_finished", |it| it == 2.0);
    let agents = cluster.get("/slaves");
    let id = agents["slaves"][0]["id"].as_str().unwrap();
    printed(&cluster, &["drain", id]);
    printed(&cluster, &["reactivate", id]);
    printed(&cluster, &["run", "true"]);

    // Only the master can tell the results now.
    run.signal(Signal::KILL);
    run.wait();
    printed(&cluster, &["drain", "--gone", "--yes", id]);
    cluster.agents[0].0.wait();
    assert!(printed(&cluster, &arguments).contains("2 of 2 commands finished"));
    gated.assert_each_ran_once();
}

#[test]
fn a_success_counts_although_the_container_dies_before_it_is_reported() {
    const KILL_EXECUTOR: &str = "until read executor sandbox < runs; do sleep 0.02; done
        until [ -s $sandbox/.mesos-successes-v1 ]; do sleep 0.02; done
        kill -9 $executor";
    let mut cluster = Cluster::start();
    let folder = cluster.folder.path().to_owned();
    let command = format!(
        "cd {}; echo $PPID $MESOS_SANDBOX >> runs; until [ -e gate ]; do sleep 0.02; done",
        folder.display()
    );
    fs::write(folder.join("commands"), command).unwrap();
    let mut run = mesos(&cluster, &["run", "--commands=commands", "--no-quiet"]);
    run.wait_for_line("TASK_RUNNING");

    // Without an agent, the executor can't report the success.
    let (agent, at) = &mut cluster.agents[0];
    agent.kill();
    fs::write(folder.join("gate"), "").unwrap();
    let mut killer = Command::new("sh");
    killer.args(["-c", KILL_EXECUTOR]).current_dir(&folder);
    assert!(Process::start(&mut killer).wait().success());
    agent.restart(at.port());
    assert!(run.wait().success(), "{}", run.printed());
    let runs = fs::read_to_string(folder.join("runs")).unwrap();
    assert_eq!(
        runs.lines().count(),
        1,
        "a command that has succeeded must not run again: {}",
        run.printed()
    );
}
