//! Tests the frameworks of `scheduler` and `examples/framework` with real daemons. The former
//! must survive `kill -9` of themselves and of the master, over HTTP and libprocess.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use rustix::process::Signal;
use tests::cluster::Cluster;
use tests::gated::Gated;
use tests::process::{Process, program};

/// `mesos-run` with its state file and transport.
struct Tool<'a> {
    cluster: &'a Cluster,
    state: PathBuf,
    transport: &'static str,
}

impl<'a> Tool<'a> {
    fn new(cluster: &'a Cluster, transport: &'static str) -> Self {
        Self {
            cluster,
            state: cluster.folder.path().join("state"),
            transport,
        }
    }

    fn start(&self, flags: &[&str]) -> Process {
        let mut command = Command::new(program("mesos-run"));
        command
            .arg(format!("--master={}", self.cluster.address))
            .arg(format!("--state={}", self.state.display()))
            .arg(format!("--transport={}", self.transport))
            .arg("--no-quiet")
            .args(flags);
        Process::start(&mut command)
    }
}

fn kill(process: &mut Process) {
    process.signal(Signal::KILL);
    process.wait();
}

const COMMANDS: usize = 20;

/// Starts the framework with the given transport.
type Start<'a> = dyn Fn(&Cluster, &'static str) -> Process + 'a;

/// Runs commands and calls `disturb` while all of them are running. Asserts that each command runs
/// exactly once and finishes.
fn run_commands_through(
    transport: &'static str,
    disturb: impl FnOnce(&mut Cluster, &mut Process, &Start<'_>),
) {
    let mut cluster = Cluster::start();
    let gated = Gated::new(cluster.folder.path(), COMMANDS);
    let commands = format!("--commands={}", gated.commands().display());
    let start = |cluster: &Cluster, transport| Tool::new(cluster, transport).start(&[&commands]);
    let mut framework = start(&cluster, transport);
    framework.wait_for_lines(COMMANDS, &["update", "TASK_RUNNING"]);
    disturb(&mut cluster, &mut framework, &start);
    gated.open();
    let status = framework.wait();
    let printed = framework.printed();
    assert_eq!(status.code(), Some(0), "{printed}");
    assert!(printed.contains("20 of 20 commands finished"), "{printed}");
    gated.assert_each_ran_once();
}

/// Kills the framework and restarts it with the given transport.
fn next_life(transport: &'static str) -> impl FnOnce(&mut Cluster, &mut Process, &Start<'_>) {
    move |cluster, framework, start| {
        kill(framework);
        *framework = start(cluster, transport);
        framework.wait_for_lines(COMMANDS, &["update", "TASK_RUNNING"]);
    }
}

#[test]
fn commands_run_once_if_the_framework_is_killed() {
    run_commands_through("http", next_life("http"));
}

#[test]
fn commands_run_once_if_the_framework_is_killed_with_libprocess() {
    run_commands_through("libprocess", next_life("libprocess"));
}

#[test]
fn commands_run_once_if_the_framework_changes_its_transport() {
    run_commands_through("http", next_life("libprocess"));
    run_commands_through("libprocess", next_life("http"));
}

#[test]
fn commands_run_once_if_the_master_is_killed() {
    run_commands_through("http", |cluster, framework, _| {
        cluster.restart_master();
        framework.wait_for_lines(2, &["subscribed"]);
    });
}

#[test]
fn commands_run_once_if_the_master_is_killed_with_libprocess() {
    run_commands_through("libprocess", |cluster, framework, _| {
        cluster.restart_master();
        framework.wait_for_lines(2, &["subscribed"]);
    });
}

#[test]
fn the_example_runs_its_tasks_and_reports_failures() {
    let cluster = Cluster::start();
    let run = |command: &str| {
        let mut program = Command::new(program("example-framework"));
        program.args([&cluster.address.to_string(), "3", command]);
        let mut framework = Process::start(&mut program);
        (framework.wait().code(), framework.printed())
    };
    assert_eq!(run("true").0, Some(0));
    let (code, printed) = run("exit 3");
    assert_eq!(code, Some(1));
    assert!(printed.contains("3 tasks failed"), "{printed}");
}

#[test]
fn failed_commands_are_retried_and_reported() {
    let cluster = Cluster::start();
    let folder = cluster.folder.path();
    let file = folder.join("commands");
    let once = folder.join("once");
    let text = format!(
        "# two of three\nexit 3\n\ntrue\n[ -e {0} ] || {{ touch {0}; exit 1; }}\n",
        once.display()
    );
    fs::write(&file, text).unwrap();
    let commands = format!("--commands={}", file.display());
    let tool = Tool::new(&cluster, "http");
    let mut framework = tool.start(&[&commands, "--attempts=2", "--content_type=json"]);
    assert_eq!(framework.wait().code(), Some(2));
    let printed = framework.printed();
    assert!(printed.contains("2 of 3 commands finished"), "{printed}");
    assert!(printed.contains("exited with status 3"), "{printed}");
    // After a restart, it reports the result immediately.
    let mut again = tool.start(&[&commands, "--attempts=2"]);
    assert_eq!(again.wait().code(), Some(2));
    // Different commands need a different state file.
    fs::write(&file, "true").unwrap();
    let mut other = tool.start(&[&commands]);
    assert_eq!(other.wait().code(), Some(1));
    assert!(other.printed().contains("use another file"));
}
