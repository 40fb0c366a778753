//! A single attached command of `mesos run`, which behaves as with `ssh`.

use std::io::Write as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::Command;

use rustix::process::Signal;
use tests::cluster::Cluster;
use tests::process::{Process, programs_folder};

fn bash(cluster: &Cluster, script: &str) -> Command {
    let path = format!("{}:{}", programs_folder().display(), env!("PATH"));
    let mut bash = Command::new("bash");
    bash.args(["-o", "pipefail", "-c", script])
        .current_dir(cluster.folder.path())
        .env("PATH", path)
        .env("MESOS_MASTER", cluster.address.to_string());
    bash
}

/// Runs a script, and checks its exit status and its standard output. Returns its standard error.
#[track_caller]
fn check(cluster: &Cluster, script: &str, status: i32, stdout: &str) -> String {
    let output = bash(cluster, script).output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert_eq!(
        (output.status.code(), &*printed),
        (Some(status), stdout),
        "{script}\n{errors}"
    );
    errors
}

#[test]
fn output_and_exit_status_are_those_of_the_command() {
    let cluster = Cluster::start();
    let errors = check(&cluster, "mesos run 'echo a; echo b >&2; exit 3'", 3, "a\n");
    assert!(errors.starts_with("b\ncommand-1  failed"), "{errors}");
    check(&cluster, "mesos run 'kill -9 $$'", 137, "");
    check(&cluster, "mesos run echo -- -r --log", 0, "-- -r --log\n");
    assert_eq!(check(&cluster, "mesos run --only-output true", 0, ""), "");
    let endless = "mesos run 'while echo y; do sleep 0.1; done' | head -1";
    check(&cluster, endless, 141, "y\n");
    cluster.wait_for_metric("master/tasks_running", |count| count == 0.0);
    check(&cluster, "mesos run --array=3 'exit {}' >&2", 2, "");
    check(
        &cluster,
        "mesos run --follow=false 'rm stdout; echo lost'",
        255,
        "",
    );
}

#[test]
fn ctrl_c_ends_the_run_so_that_a_shell_leaves_its_loop() {
    let cluster = Cluster::start();
    let script = "exec mesos run 'echo ready; sleep 600'";
    let mut run = Process::start(&mut bash(&cluster, script));
    run.wait_for_line("ready");
    run.signal(Signal::INT);
    assert_eq!(run.wait().signal(), Some(Signal::INT.as_raw()));
}

#[test]
fn input_reaches_the_command_or_is_refused() {
    let cluster = Cluster::start();
    check(&cluster, "seq 3 | mesos run wc -l", 0, "3\n");
    check(&cluster, "seq 3 | mesos run 'cat; exit 4'", 4, "1\n2\n3\n");
    let reopened = "echo a | mesos run 'cat; cat /dev/stdin'";
    check(&cluster, reopened, 0, "a\n");
    let copy = "head -c 3M /dev/urandom > data; cat data | mesos run cat | cmp - data";
    check(&cluster, copy, 0, "");
    let errors = check(
        &cluster,
        "mesos run --array=1-2 'echo {}' < data >&2",
        0,
        "",
    );
    assert!(
        errors.contains("only a single attached command"),
        "{errors}"
    );
    for flags in ["--state=state", "--image=busybox --"] {
        let errors = check(&cluster, &format!("mesos run {flags} wc < data"), 1, "");
        assert!(errors.contains("gets no input"), "{errors}");
    }
}

#[test]
fn an_open_pipe_holds_no_command_up_and_late_input_arrives() {
    let cluster = Cluster::start();
    let (mut run, _open) = Process::start_with_input(&mut bash(&cluster, "mesos run true"));
    assert!(run.wait().success(), "{}", run.printed());

    let script = "mesos run 'echo ready; read word; echo got-$word'";
    let (mut run, mut input) = Process::start_with_input(&mut bash(&cluster, script));
    run.wait_for_line("ready");
    input.write_all(b"late\n").unwrap();
    run.wait_for_line("got-late");
    assert!(run.wait().success(), "{}", run.printed());
}

#[test]
fn a_loop_over_a_list_loses_no_line_in_silence() {
    let cluster = Cluster::start();
    let pairs = r#"while read a; do mesos run "read b; echo $a \$b"; done"#;
    check(
        &cluster,
        &format!("seq 4 > list; {pairs} < list"),
        0,
        "1 2\n3 4\n",
    );
    let finished_pipe = format!("exec 3< <(seq 4); wait $!; {pairs} <&3");
    check(&cluster, &finished_pipe, 0, "1 2\n3 4\n");

    let script = "mesos run 'read first'";
    let (mut run, mut input) = Process::start_with_input(&mut bash(&cluster, script));
    input.write_all(b"1\n2\n").unwrap();
    assert!(run.wait().success(), "{}", run.printed());
    assert!(run.printed().contains("left 2 bytes"), "{}", run.printed());
}

#[test]
fn a_repeat_is_announced_and_never_joins_two_outputs() {
    let cluster = Cluster::start();
    let twice = "mesos run --workdir=. --attempts=2 'echo out; [ -e ran ] || ! touch ran'";
    let errors = check(&cluster, twice, 0, "out\n");
    assert!(errors.contains("the command starts again"), "{errors}");

    let errors = check(
        &cluster,
        "seq 3 | mesos run --attempts=2 'wc >&2; false'",
        255,
        "",
    );
    assert!(errors.contains("doesn't start again"), "{errors}");

    let mut run = Process::start(&mut bash(&cluster, "mesos run 'echo begun; sleep 1000'"));
    run.wait_for_line("begun");
    let agents = cluster.get("/slaves");
    let id = agents["slaves"][0]["id"].as_str().unwrap();
    check(&cluster, &format!("mesos drain {id} >&2"), 0, "");
    assert_eq!(run.wait().code(), Some(255), "{}", run.printed());
    assert!(
        run.printed().contains("doesn't start again"),
        "{}",
        run.printed()
    );
}
