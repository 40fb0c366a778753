//! Installations in a folder, which have the same links as the packages.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;
use tests::agent::Agent;
use tests::cluster::Cluster;
use tests::process::program;
use tests::scheduler::{Scheduler, command_task, framework_info};

use super::{repository, run};

const INSTALL: &str = r#"packaging/install "$folder""#;

fn installed() -> TempDir {
    let prefix = tempfile::tempdir().unwrap();
    run(INSTALL, prefix.path());
    prefix
}

fn help(program: &Path) -> String {
    let output = Command::new(program).arg("--help").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn every_program_that_cargo_builds_is_installed() {
    let prefix = installed();
    for source in fs::read_dir(repository().join("programs/src/bin")).unwrap() {
        let source = source.unwrap().path();
        let name = source.file_stem().unwrap().to_str().unwrap();
        let places = ["bin", "sbin", "libexec/mesos"].map(|it| prefix.path().join(it).join(name));
        let path = places.iter().find(|path| path.exists());
        let text = help(path.unwrap_or_else(|| panic!("packaging/install lacks {name}")));
        assert_eq!(text, help(&program(name)));
        assert!(text.contains(&name.replace("slave", "agent")), "{text}");
    }
}

#[test]
fn an_agent_starts_tasks_after_its_files_were_replaced() {
    let prefix = installed();
    let cluster = Cluster::master(&[]);
    let mut command = Command::new(prefix.path().join("sbin/mesos-agent"));
    command
        .args(["--ip=127.0.0.1", "--port=0"])
        .args(["--registration_backoff_factor=10ms"])
        .arg(format!("--master={}", cluster.address));
    let agent = Agent::start(&mut command, &cluster.folder.path().join("agent"));
    agent.wait_for_line("Registered with master");

    run(INSTALL, prefix.path());
    let file = fs::read_link(format!("/proc/{}/exe", agent.id())).unwrap();
    assert!(file.ends_with("bin/mesos (deleted)"), "{file:?}");

    let mut scheduler = Scheduler::subscribe(cluster.address, &framework_info("upgraded"));
    let offer = scheduler.offer();
    let mut task = command_task("fetching", &offer, "test -s LICENSE");
    task["command"]["uris"] = json!([{"value": repository().join("LICENSE")}]);
    scheduler.launch(&offer, &[task], 0.0);
    scheduler.wait_for_state("fetching", "TASK_FINISHED");
}
