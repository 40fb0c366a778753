//! The daemons run on Linux 4.18. A seccomp filter makes this kernel refuse all system calls that came later.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use rustix::io::Errno;
use rustix::process::{PidfdFlags, getpid, pidfd_open};
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};
use serde_json::{Value, json};
use tests::cluster::{Cluster, wait_for_metric};
use tests::http::{get, post};
use tests::process::{Process, program};
use tests::scheduler::{Scheduler, command_task};

use super::run;

/// Makes newer system calls fail in this thread, and in the programs that it starts.
fn become_linux_4_18() {
    // The first one after 4.18 is `pidfd_send_signal`. Since then, all architectures use the same numbers.
    let newer = (424..1024).map(|number| (number, Vec::new())).collect();
    let missing = SeccompAction::Errno(Errno::NOSYS.raw_os_error().cast_unsigned());
    let architecture = std::env::consts::ARCH.try_into().unwrap();
    let filter = SeccompFilter::new(newer, SeccompAction::Allow, missing, architecture);
    seccompiler::apply_filter(&BpfProgram::try_from(filter.unwrap()).unwrap()).unwrap();
    let opened = pidfd_open(getpid(), PidfdFlags::empty());
    assert_eq!(opened.unwrap_err(), Errno::NOSYS);
}

/// Starts a cluster on the old kernel. Returns it with the agent's address, and a scheduler that checkpoints.
pub(crate) fn start(flags: &[&str]) -> (Cluster, SocketAddr, Scheduler) {
    become_linux_4_18();
    let mut cluster = Cluster::master(&[]);
    let agent = cluster.add_agent(&[&["--resources=cpus:8;mem:4096;disk:4096"], flags].concat());
    cluster.agents[0]
        .0
        .wait_for_line("this kernel lacks pidfd_open");
    let info = json!({"user": tests::user(), "name": "old", "checkpoint": true});
    let scheduler = Scheduler::subscribe(cluster.address, &info);
    (cluster, agent, scheduler)
}

/// Launches a task with further fields, and waits for a state.
pub(crate) fn launch(scheduler: &mut Scheduler, id: &str, fields: Value, state: &str) -> Value {
    scheduler.passed.retain(|event| event["type"] == "OFFERS");
    let offer = match scheduler.passed.pop() {
        Some(event) => event["offers"]["offers"][0].clone(),
        None => scheduler.offer(),
    };
    let mut task = command_task(id, &offer, "");
    for (name, value) in fields.as_object().unwrap() {
        task[name] = value.clone();
    }
    scheduler.launch(&offer, &[task], 0.0);
    scheduler.wait_for_state(id, state)
}

pub(crate) fn shell(command: &str) -> Value {
    json!({"command": {"value": command}})
}

/// Returns the sandbox of the agent's only running executor.
fn sandbox(agent: SocketAddr) -> String {
    let state = get(agent, "/state").json();
    let directory = &state["frameworks"][0]["executors"][0]["directory"];
    directory.as_str().unwrap().to_owned()
}

#[test]
fn tasks_fetch_their_files_and_show_them() {
    let (cluster, agent, mut scheduler) = start(&["--isolation=posix/cpu,posix/mem,disk/du"]);
    let folder = cluster.folder.path();
    let script = r#"mkdir -p app/v1 outside; ln -s v1 app/now; ln -s "$PWD/outside" app/out
        echo text > file; tar -czf app.tgz app; echo secret > outside/secret
        tar -cf more.tar --transform s,^,app/now/, file; tar -cf out.tar --transform s,^,app/out/, file"#;
    let made = Command::new("sh")
        .args(["-ec", script])
        .current_dir(folder)
        .status();
    assert!(made.unwrap().success());
    let fetching = |second: &str| {
        let uris = ["app.tgz", second].map(|it| json!({"value": folder.join(it), "cache": true}));
        json!({"command": {"value": "sleep 1000", "uris": uris}})
    };
    launch(&mut scheduler, "web", fetching("more.tar"), "TASK_RUNNING");
    let sandbox = sandbox(agent);
    let download = |path| get(agent, &format!("/files/download?path={sandbox}/{path}"));
    assert_eq!(download("app/now/file").text(), "text\n");
    assert_eq!(download("app/out/secret").status, 404);
    let listing = get(agent, &format!("/files/browse?path={sandbox}/app/v1")).json();
    assert_eq!(listing[0]["size"], 5);

    let status = launch(&mut scheduler, "out", fetching("out.tar"), "TASK_FAILED");
    assert!(
        status["message"].to_string().contains("app/out/file"),
        "{status}"
    );
    assert!(!folder.join("outside/file").exists());
}

#[test]
fn destroying_a_container_ends_the_program_that_fetches_for_it() {
    let home = tempfile::tempdir().unwrap();
    let script = r#"mkdir bin; mkfifo pipe
        printf '#!/bin/sh\nexec sleep 1000 3> %s/pipe' "$PWD" > bin/hadoop; chmod +x bin/hadoop"#;
    run(&format!("cd \"$folder\"; {script}"), home.path());
    let flag = format!("--hadoop_home={}", home.path().display());
    let (_cluster, _, mut scheduler) = start(&[&flag, "--executor_shutdown_grace_period=100ms"]);
    let offer = scheduler.offer();
    let mut task = command_task("slow", &offer, "true");
    task["command"]["uris"] = json!([{"value": "hdfs:///job.jar"}]);
    scheduler.launch(&offer, &[task], 0.0);
    let script = "exec < \"$0\"; echo opened; cat";
    let mut reader = Command::new("sh");
    let mut reader = Process::start(reader.args(["-c", script]).arg(home.path().join("pipe")));
    reader.wait_for_line("opened");
    scheduler.teardown();
    assert!(reader.wait().success());
}

#[test]
fn tasks_outlive_the_agent_and_are_killed() {
    let (mut cluster, agent, mut scheduler) = start(&[]);
    launch(&mut scheduler, "failing", shell("exit 3"), "TASK_FAILED");
    launch(
        &mut scheduler,
        "killed",
        shell("sleep 1000"),
        "TASK_RUNNING",
    );
    let status = launch(
        &mut scheduler,
        "orphaned",
        shell("sleep 1000"),
        "TASK_RUNNING",
    );
    let process = &mut cluster.agents[0].0;
    process.kill();
    process.restart(agent.port());
    process.wait_for_line("Re-registered with master");

    scheduler.call(json!({"type": "KILL", "kill": {"task_id": {"value": "killed"}}}));
    scheduler.wait_for_state("killed", "TASK_KILLED");
    // The new agent is not the executor's parent, and must notice its end nevertheless.
    let executor = status["container_status"]["executor_pid"].to_string();
    assert!(
        Command::new("kill")
            .args(["-9", &executor])
            .status()
            .unwrap()
            .success()
    );
    scheduler.wait_for_state("orphaned", "TASK_FAILED");
    wait_for_metric(agent, "slave/frameworks_active", |count| count == 0.0);
    let records = cluster.folder.path().join("agent-1/run").read_dir();
    assert_eq!(records.unwrap().count(), 0);
}

#[test]
fn containers_are_nested_and_removed() {
    let (cluster, agent, mut scheduler) = start(&[]);
    let status = launch(&mut scheduler, "web", shell("sleep 1000"), "TASK_RUNNING");
    let id = json!({"value": "inner", "parent": status["container_status"]["container_id"]});
    let call = |name: &str, mut body: Value| {
        body["container_id"] = id.clone();
        let answer = post(
            agent,
            "/api/v1",
            &json!({"type": name.to_uppercase(), name: body}),
        );
        assert_eq!(answer.status, 200, "{}", answer.text());
        answer
    };
    call("launch_nested_container", shell("mkdir -p a/b; exit 7"));
    let end = call("wait_nested_container", json!({})).json();
    assert_eq!(end["wait_nested_container"]["exit_status"], 7 << 8);
    let inner = Path::new(&sandbox(agent)).join("containers/inner");
    assert!(inner.join("a/b").is_dir());
    let kept = cluster.folder.path().join("kept");
    fs::create_dir_all(kept.join("folder")).unwrap();
    symlink(&kept, inner.join("link")).unwrap();
    call("remove_nested_container", json!({}));
    assert!(!inner.exists() && kept.join("folder").exists());

    let mut exec = Command::new(program("mesos"));
    exec.arg(format!("--master={}", cluster.address));
    let output = exec
        .args(["exec", "web", "sh", "-c", "ls /proc/$$/fd"])
        .output();
    assert_eq!(
        String::from_utf8_lossy(&output.unwrap().stdout),
        "0\n1\n2\n"
    );
}
