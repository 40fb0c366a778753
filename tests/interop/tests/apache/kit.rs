//! Tests our framework library with a master of Apache Mesos, over HTTP and libprocess.

use std::path::Path;
use std::process::Command;

use interop::{Agents, Master, Mesos};
use rustix::process::Signal;
use tests::gated::Gated;
use tests::process::{Process, program};

/// Flags of the master. Its agents only look for a new master after missing pings, so the ping
/// timeout is 3 seconds instead of the default 75.
const FLAGS: [(&str, &str); 3] = [
    ("MESOS_AGENT_PING_TIMEOUT", "1secs"),
    ("MESOS_MAX_AGENT_PING_TIMEOUTS", "3"),
    ("MESOS_ALLOCATION_INTERVAL", "100ms"),
];
const COMMANDS: usize = 20;

fn start(master: &Master, folder: &Path, gated: &Gated, transport: &str) -> Process {
    let mut command = Command::new(program("mesos-run"));
    command
        .arg(format!("--master={}", master.address))
        .arg(format!("--state={}", folder.join("state").display()))
        .arg(format!("--commands={}", gated.commands().display()))
        .arg(format!("--transport={transport}"))
        .arg("--no-quiet");
    Process::start(&mut command)
}

/// Runs 20 tasks, kills the framework and then the master, and asserts that each task has run once.
fn run(transport: &str) {
    let mesos = Mesos::install();
    let folder = tempfile::tempdir().unwrap();
    let registry = folder.path().join("master");
    let mut master = Master::start(&mesos, 0, &registry, &FLAGS);
    let work_dir = folder.path().join("agents");
    let agents = Agents::start(&mesos, 2, master.address, &work_dir, &[]);
    let gated = Gated::new(folder.path(), COMMANDS);
    let running = ["update", "TASK_RUNNING"];

    let mut framework = start(&master, folder.path(), &gated, transport);
    framework.wait_for_lines(COMMANDS, &running);
    framework.signal(Signal::KILL);
    framework.wait();
    let mut framework = start(&master, folder.path(), &gated, transport);
    framework.wait_for_lines(COMMANDS, &running);

    master.restart(&mesos, &registry, &FLAGS);
    framework.wait_for_lines(2, &["subscribed"]);
    gated.open();
    assert_eq!(framework.wait().code(), Some(0), "{}", framework.printed());
    gated.assert_each_ran_once();
    drop(agents);
}

#[test]
fn the_framework_library_works_with_apache_mesos_over_http() {
    run("http");
}

#[test]
fn the_framework_library_works_with_apache_mesos_over_libprocess() {
    run("libprocess");
}
