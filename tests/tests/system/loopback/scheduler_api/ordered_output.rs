//! Output in the order in which it was written, with its times.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, pipe};
use std::path::Path;
use std::process::{Child, Command};

use serde_json::json;

use super::{ServiceCluster, assert_has, eventually, mesos_at};

/// Starts `mesos` with both streams in one pipe, as a terminal shows them.
fn start(site: &ServiceCluster, arguments: &[&str]) -> (Child, BufReader<std::io::PipeReader>) {
    let (reader, writer) = pipe().unwrap();
    let mut mesos: Command = mesos_at(site.cluster.address);
    mesos
        .args(arguments)
        .stdout(writer.try_clone().unwrap())
        .stderr(writer);
    (mesos.spawn().unwrap(), BufReader::new(reader))
}

fn printed(site: &ServiceCluster, arguments: &[&str]) -> Vec<u8> {
    let (mut child, mut reader) = start(site, arguments);
    let mut all = Vec::new();
    reader.read_to_end(&mut all).unwrap();
    assert!(
        child.wait().unwrap().success(),
        "{}",
        String::from_utf8_lossy(&all)
    );
    all
}

fn until_exists(file: &Path) -> String {
    format!("until [ -e {} ]; do sleep 0.05; done", file.display())
}

#[test]
fn both_streams_of_all_instances_are_merged_by_their_times() {
    let site = ServiceCluster::start(25_100);
    let folder = site.cluster.folder.path();
    // Two instances take turns. Each prints a number once its log has the one before.
    let command = format!(
        "turn() {{ until [ -e {0}/$1 ]; do sleep 0.05; done; echo line-$1 >&$2
            until grep -qs line-$1 stdout stderr; do sleep 0.05; done; touch {0}/$(($1 + 1)); }}
        if mkdir {0}/first 2> /dev/null; then turn 1 2; turn 3 1; turn 5 2; else turn 2 1; turn 4 2; fi; exec sleep 600",
        folder.display()
    );
    let service = json!({"service": "pair", "command": command, "instances": 2, "ports": [], "rollout": {"min_uptime": 0}});
    site.deploy(0, &service.to_string());
    let (mut follower, followed) = start(&site, &["logs", "pair", "--follow"]);
    fs::write(folder.join("1"), "").unwrap();
    eventually("all lines are written", || folder.join("6").exists());
    let is_ours = |line: &String| line.contains("line-");
    assert_eq!(
        followed
            .lines()
            .map(Result::unwrap)
            .filter(is_ours)
            .take(5)
            .count(),
        5
    );
    follower.kill().unwrap();
    follower.wait().unwrap();

    let shown = printed(&site, &["logs", "pair", "--timestamps", "--since=1h"]);
    let lines: Vec<_> = shown.lines().map(Result::unwrap).filter(is_ours).collect();
    let words: Vec<Vec<_>> = lines.iter().map(|line| line.split(' ').collect()).collect();
    let texts: Vec<_> = words.iter().map(|words| words[3]).collect();
    assert_eq!(texts, ["line-1", "line-2", "line-3", "line-4", "line-5"]);
    assert!(
        words.is_sorted_by_key(|words| words[2]) && words[0][2].ends_with('Z'),
        "{lines:?}"
    );
    assert!(!site.mesos(0, "logs pair --since=0s", "").contains("line-"));
}

#[test]
fn a_follower_gets_each_byte_of_binary_output_through_rotations() {
    let modules = json!({"libraries": [{"modules": [{
        "name": "org_apache_mesos_LogrotateContainerLogger",
        "parameters": [{"key": "max_stdout_size", "value": "64KB"}, {"key": "logrotate_stdout_options", "value": "rotate 90"}],
    }]}]});
    let flags = [
        "--container_logger=org_apache_mesos_LogrotateContainerLogger",
        &format!("--modules={modules}"),
    ];
    let site = ServiceCluster::with_agent_flags(25_200, &flags);
    let go = site.cluster.folder.path().join("go");
    let copy = site.cluster.folder.path().join("copy");
    // It writes until the agent has rotated its log several times.
    let command = format!(
        "echo ready; {}; until [ -e stdout.4 ]; do head -c 3000 /dev/urandom | tee -a {}; sleep 0.02; done",
        until_exists(&go),
        copy.display()
    );
    site.deploy(0, &json!({"job": "noise", "command": command}).to_string());
    site.mesos(0, "trigger noise --no-wait", "");
    let mut mesos = mesos_at(site.cluster.address);
    let mesos = mesos
        .args(["logs", "noise", "--follow"])
        .stdout(std::process::Stdio::piped());
    eventually("the run has started", || {
        site.get("/v1/workloads/noise")["instances"][0]["state"] == "running"
    });
    let mut follower = mesos.spawn().unwrap();
    let mut reader = BufReader::new(follower.stdout.take().unwrap());
    reader.skip_until(b'\n').unwrap();
    fs::write(go, "").unwrap();
    let mut followed = Vec::new();
    reader.read_to_end(&mut followed).unwrap();
    assert!(follower.wait().unwrap().success());
    assert!(
        followed == fs::read(copy).unwrap(),
        "{} bytes",
        followed.len()
    );
}

#[test]
fn run_follows_one_command_and_reports_after_it() {
    let site = ServiceCluster::start(25_300);
    let go = site.cluster.folder.path().join("go");
    let command = format!("echo first >&2; {}; echo last", until_exists(&go));
    let (mut run, mut reader) = start(&site, &["run", &command]);
    let mut first = String::new();
    reader.read_line(&mut first).unwrap();
    assert_eq!(first, "first\n");
    fs::write(go, "").unwrap();
    let mut rest = String::new();
    reader.read_to_string(&mut rest).unwrap();
    assert!(
        run.wait().unwrap().success() && rest.starts_with("last\n"),
        "{rest}"
    );
    assert_has(&rest, "finished");

    let piped = String::from_utf8(printed(&site, &["run", "echo hello"])).unwrap();
    assert!(piped.starts_with("hello\n"), "{piped}");
    assert_has(
        &site.mesos(1, "run --follow --array=1-2 true {}", ""),
        "is for one command",
    );
}
