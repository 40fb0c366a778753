//! Tests the program `mesos` with a real cluster.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::symlink;
use std::process::Command;

use serde_json::Value;
use tests::cluster::Cluster;
use tests::process::{Process, program};

fn mesos(cluster: &Cluster, arguments: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(program("mesos"));
    command.args(arguments);
    command.env("MESOS_MASTER", cluster.address.to_string());
    let mut process = Process::start(&mut command);
    let code = process.wait().code();
    (code, process.printed())
}

/// Returns what `mesos` prints. Panics if it fails.
#[track_caller]
fn printed(cluster: &Cluster, arguments: &[&str]) -> String {
    let (code, printed) = mesos(cluster, arguments);
    assert_eq!(code, Some(0), "{arguments:?}: {printed}");
    printed
}

fn execute(cluster: &Cluster, name: &str, command: &str, flags: &[&str]) -> Process {
    let mut execute = Command::new(program("mesos-execute"));
    execute
        .args(["--master", &cluster.address.to_string()])
        .args(["--name", name, "--command", command])
        .args(flags);
    Process::start(&mut execute)
}

#[test]
fn a_failed_task_is_explained_with_its_output() {
    let cluster = Cluster::start();
    execute(&cluster, "bad", "echo output; echo broken >&2; exit 3", &[]).wait();
    assert_eq!(printed(&cluster, &["logs", "bad"]), "output");
    assert!(printed(&cluster, &["logs", "--stderr", "bad"]).contains("broken"));
    let why = printed(&cluster, &["why", "bad"]);
    assert!(
        why.contains("It failed: Command exited with status 3"),
        "{why}"
    );
    assert!(why.ends_with("standard error:\n  broken"), "{why}");
    assert!(!printed(&cluster, &["ps"]).contains("bad"));
    assert!(printed(&cluster, &["ps", "--all"]).contains("failed"));
    assert!(printed(&cluster, &["inspect", "bad"]).contains("It runs."));
    let tasks = printed(&cluster, &["ps", "--state=failed", "--json"]);
    let tasks: Value = serde_json::from_str(&tasks).unwrap();
    assert_eq!(tasks[0]["name"], "bad");
}

#[test]
fn a_running_task_can_be_followed_and_killed() {
    let cluster = Cluster::start();
    let mut task = execute(&cluster, "server", "echo started; exec sleep 600", &[]);
    task.wait_for_line("TASK_RUNNING");
    let mut follow = Command::new(program("mesos"));
    follow.env("MESOS_MASTER", cluster.address.to_string());
    let mut follow = Process::start(follow.args(["logs", "--follow", "server"]));
    follow.wait_for_line("started");
    let end = printed(&cluster, &["kill", "server"]);
    assert!(end.starts_with("It was killed"), "{end}");
    assert_eq!(task.wait().code(), Some(2));
    assert_eq!(follow.wait().code(), Some(0));
    let (code, again) = mesos(&cluster, &["kill", "server"]);
    assert_eq!(code, Some(1));
    assert!(again.contains("has ended already"), "{again}");
}

#[test]
fn a_waiting_framework_is_explained_and_removed() {
    let cluster = Cluster::start();
    let huge = "--resources=cpus:500;mem:32";
    let mut waiting = execute(&cluster, "huge", "true", &[huge]);
    waiting.wait_for_line("Declined an offer");
    waiting.wait_for_line("No agent has cpus:500; mem:32");
    let why = printed(&cluster, &["why", "huge"]);
    assert!(why.contains("It needs cpus:500; mem:32."), "{why}");
    assert!(why.contains("No agent has that much"), "{why}");
    assert!(printed(&cluster, &["frameworks"]).contains("huge"));
    assert!(printed(&cluster, &["teardown", "huge"]).contains("Removed 'huge'"));
    assert_eq!(waiting.wait().code(), Some(1));
    assert!(printed(&cluster, &["why", "huge"]).contains("It has ended"));
}

#[test]
fn mistakes_get_advice() {
    let cluster = Cluster::start();
    let (code, text) = mesos(&cluster, &["logs", "nothing"]);
    assert_eq!(code, Some(1));
    assert!(text.contains("`mesos ps --all` lists them"), "{text}");
    let (code, text) = mesos(&cluster, &["nothing"]);
    assert_eq!(code, Some(1));
    assert!(text.contains("no program 'mesos-nothing'"), "{text}");
    let mut wrong = execute(&cluster, "n", "true", &["--resources=cpu:1;memory:32"]);
    assert_eq!(wrong.wait().code(), Some(1));
    assert!(wrong.printed().contains("did you mean 'cpus'?"));
    let mut lost = Command::new(program("mesos"));
    let mut lost = Process::start(lost.args(["--master=127.0.0.1:1", "ps"]));
    assert_eq!(lost.wait().code(), Some(1));
    assert!(lost.printed().contains("Is a master running there?"));
}

#[test]
fn other_commands_are_programs() {
    let cluster = Cluster::start();
    let report = printed(&cluster, &["run", "--attempts", "2", "echo hello"]);
    assert!(report.contains("1 of 1 commands finished"), "{report}");
    assert_eq!(printed(&cluster, &["logs", "command-1"]), "hello");
    let script = printed(&cluster, &["completions", "bash"]);
    for word in ["complete", "--dry-run", "--at-most", "--task-group"] {
        assert!(script.contains(word), "{word}");
    }
}

#[test]
fn output_is_read_whole_and_names_cannot_control_the_terminal() {
    let cluster = Cluster::start();
    // The é of Latin-1 is no UTF-8, and the 🦀 do not fit into parts of the file.
    let command = "yes $(printf 'caf\\351 🦀') | head -n 50000";
    execute(&cluster, "odd", command, &[]).wait();
    let output = printed(&cluster, &["logs", "odd"]);
    assert_eq!(output.lines().count(), 50_000);
    assert!(output.lines().all(|line| line == "caf\u{fffd} 🦀"));
    assert_eq!(
        printed(&cluster, &["logs", "-n", "2", "odd"])
            .lines()
            .count(),
        2
    );
    let task = r#"{"name": "a\u001b[2Jb", "task_id": {"value": "t"}, "agent_id": {"value": ""},
        "command": {"value": "true"}, "resources": [
            {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}},
            {"name": "mem", "type": "SCALAR", "scalar": {"value": 32}}]}"#;
    let mut execute = Command::new(program("mesos-execute"));
    execute.args(["--master", &cluster.address.to_string(), "--task", task]);
    assert_eq!(Process::start(&mut execute).wait().code(), Some(0));
    let tasks = printed(&cluster, &["ps", "--all"]);
    assert!(tasks.contains("a\u{fffd}[2Jb"), "{tasks}");
}

#[test]
fn downloads_have_a_length() {
    let cluster = Cluster::start();
    execute(&cluster, "big", "truncate -s 3G big", &[]).wait();
    let task = printed(&cluster, &["inspect", "big"]);
    let value = |title: &str| {
        let line = task.lines().find(|line| line.starts_with(title)).unwrap();
        line.split_whitespace().last().unwrap().to_owned()
    };
    let path = format!("{}/big", value("Sandbox"));
    let target = format!(
        "/master/files/download?agent_id={}&path={path}&jsonp=f",
        value("Agent")
    );
    // The file would not fit into a client's patience or the master's memory if it was collected.
    let mut stream = TcpStream::connect(cluster.address).unwrap();
    write!(stream, "GET {target} HTTP/1.0\r\n\r\n").unwrap();
    let lines = BufReader::new(stream).lines().map(Result::unwrap);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let length = format!("content-length: {}", 3_u64 << 30);
    assert!(
        head.iter().any(|line| line.eq_ignore_ascii_case(&length)),
        "{head:?}"
    );
}

#[test]
fn links_behave_like_the_programs_of_apache_mesos() {
    let cluster = Cluster::start();
    execute(&cluster, "t", "echo hello", &[]).wait();
    let task = printed(&cluster, &["inspect", "t"]);
    let line = task.lines().find(|line| line.starts_with("Framework"));
    let framework = line.unwrap().split_whitespace().last().unwrap();
    let master = cluster.address.to_string();
    let run = |name: &str, arguments: &[&str]| {
        let link = cluster.folder.path().join(name);
        symlink(program("mesos"), &link).unwrap();
        let mut process = Process::start(Command::new(link).args(arguments));
        assert_eq!(process.wait().code(), Some(0), "{}", process.printed());
        process.printed()
    };
    let file = [
        "--master",
        &master,
        "--framework",
        framework,
        "--task=t",
        "--file=stdout",
    ];
    assert_eq!(run("mesos-cat", &file), "hello");
    assert_eq!(run("mesos-tail", &file), "hello");
    assert_eq!(run("mesos-resolve", &[&master]), master);
}

#[test]
fn output_begins_with_its_rotated_part() {
    let cluster = Cluster::start();
    execute(&cluster, "t", "seq 2 > stdout.1; echo 3", &[]).wait();
    assert_eq!(printed(&cluster, &["logs", "t"]), "1\n2\n3");
    assert_eq!(printed(&cluster, &["logs", "-n", "2", "t"]), "2\n3");
}
