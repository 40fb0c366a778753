//! `mesos-local` with several masters.

use std::process::Command;

use tests::process::{Process, program, wait_for_end};
use tests::zookeeper;

use crate::loopback::programs::run;

#[test]
fn local_replaces_a_master_that_is_killed_and_leaves_nothing_behind() {
    zookeeper::require_installed();
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(program("mesos-local"));
    command
        .args(["--num_masters=3", "--port=0", "--zookeeper_port=0"])
        // Nobody would remove the cgroups of the killed agent.
        .arg("--launcher=posix")
        .arg(format!("--work_dir={}", folder.path().display()));
    let mut local = Process::start(&mut command);
    let after = |line: &str, words: &str| {
        let rest = line.split_once(words).unwrap().1;
        rest.split_whitespace().next().unwrap().to_owned()
    };
    let master = format!(
        "--master={}",
        after(&local.wait_for_line("zookeeper"), "zookeeper")
    );
    let first = local.wait_for_line(" leads.");
    let mut long = Command::new(program("mesos-execute"));
    let mut long = Process::start(long.args([&master, "--name=long", "--command=sleep 1000"]));
    long.wait_for_line("TASK_RUNNING");

    let killed = Command::new("kill")
        .args(["-9", &after(&first, "-9")])
        .status();
    assert!(killed.unwrap().success());
    local.wait_for_lines(2, &[" leads."]);
    let (code, printed) = run("mesos-execute", &[&master, "--name=x", "--command=true"]);
    assert_eq!(code, Some(0), "{printed}");
    let (_, tasks) = run("mesos", &[&master, "ps"]);
    assert!(
        tasks.contains("long") && tasks.contains("running"),
        "{tasks}"
    );
    long.signal(rustix::process::Signal::INT);
    long.wait();

    local.signal(rustix::process::Signal::KILL);
    local.wait();
    for line in local
        .printed()
        .lines()
        .filter(|line| line.contains("  pid "))
    {
        wait_for_end(after(line, "  pid ").parse().unwrap());
    }
}
