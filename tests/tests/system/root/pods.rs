//! Groups of tasks, each in a nested container.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown, symlink};
use std::process::Command;

use serde_json::{Value, json};
use tests::agent::Agent;
use tests::cluster::{Cluster, address, write_credentials};
use tests::process::{program, wait_for_end};
use tests::{Part, http};

use crate::loopback::tasks::framework::{Framework, health_check};

const RESOURCES: &str = "--resources=cpus:8;mem:4096;disk:4096";
const NOBODY: u32 = 65534;

/// Starts a cluster whose agent has these flags.
fn start(flags: &[&str], info: &Value) -> Framework {
    let mut cluster = master();
    cluster.add_agent(&[&[RESOURCES], flags].concat());
    Framework::on(cluster, info)
}

/// Starts a master with a folder `out`, to which all users can write.
fn master() -> Cluster {
    Part::Root.require();
    let cluster = Cluster::master(&[]);
    let out = cluster.folder.path().join("out");
    fs::create_dir(&out).unwrap();
    fs::set_permissions(out, Permissions::from_mode(0o777)).unwrap();
    fs::set_permissions(cluster.folder.path(), Permissions::from_mode(0o755)).unwrap();
    cluster
}

fn info(user: &str, checkpoint: bool) -> Value {
    json!({"name": "pods", "user": user, "checkpoint": checkpoint})
}

impl Framework {
    /// Returns a task whose variable `OUT` names the folder `out`.
    fn member(&self, id: &str, command: &str) -> Value {
        let mut task = self.task(id, command);
        let out = json!({"name": "OUT", "value": self.path("out")});
        task["command"]["environment"] = json!({"variables": [out]});
        task
    }

    /// Waits for a process ID that a task writes to a file in `out`.
    fn pid(&self, name: &str) -> i32 {
        let text = self.wait_for_file(&format!("out/{name}"));
        text.trim().parse().unwrap()
    }

    /// Waits until a task runs, and returns the ID of its container.
    fn container(&mut self, task: &str) -> Value {
        let mut status = self.status(task, |it| it["state"] == "TASK_RUNNING");
        assert_eq!(status["state"], "TASK_RUNNING", "{status:#}");
        status["container_status"]["container_id"].take()
    }

    fn restart_agent(&mut self) {
        let (agent, at) = &mut self.cluster.agents[0];
        agent.restart(at.port());
        agent.wait_for_line("Re-registered with master");
    }

    /// Returns the output of a command of `mesos`.
    fn mesos(&self, words: &[&str]) -> String {
        let mut command = Command::new(program("mesos"));
        command.arg(format!("--master={}", self.cluster.address));
        let output = command.args(words).output().unwrap();
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    }
}

#[test]
fn a_pod_runs_with_its_user_volumes_and_checks() {
    Part::Root.require();
    let mut framework = Framework::start();
    let host = framework.path("host");
    fs::create_dir(&host).unwrap();
    fs::set_permissions(&host, Permissions::from_mode(0o777)).unwrap();
    let ephemeral =
        json!({"type": "SANDBOX_PATH", "sandbox_path": {"type": "PARENT", "path": "volumes/v1"}});
    let mut tasks = [
        framework.task(
            "writer",
            "echo $(id -un) $MESOS_CONTAINER_IP > v1/new; mv v1/new v1/text",
        ),
        framework.task(
            "reader",
            "until test -e v1/text; do sleep 0.05; done; cp v1/text out; sleep 1000",
        ),
    ];
    for task in &mut tasks {
        task["command"]["user"] = json!("nobody");
        task["container"] = json!({
            "type": "MESOS",
            "linux_info": {"share_cgroups": false},
            "volumes": [
                {"mode": "RW", "container_path": "v1", "source": ephemeral},
                {"mode": "RW", "container_path": "out", "host_path": host},
            ],
        });
    }
    tasks[1]["health_check"] = health_check(json!({"value": "test -d v1"}));
    framework.launch(&[], &[&tasks]);
    framework.end("writer", "TASK_FINISHED");
    assert_eq!(framework.wait_for_file("host/text"), "nobody 127.0.0.1\n");
    let status = framework.assert_healthy("reader");
    let network = &status["container_status"]["network_infos"][0];
    assert_eq!(network["ip_addresses"][0]["ip_address"], "127.0.0.1");
    framework.kill("reader");
    framework.end("reader", "TASK_KILLED");
}

#[test]
fn a_task_has_only_a_user_and_host_paths_that_its_framework_has_named() {
    let mut framework = start(&["--isolation=filesystem/linux"], &info("nobody", false));
    let of_host = |path: &str, mode: &str| {
        let volume = json!({"container_path": "host", "host_path": path, "mode": mode});
        json!({"type": "MESOS", "volumes": [volume]})
    };
    let command = "cd $MESOS_SANDBOX && id -un; echo $$ > $OUT/other; sleep 1000";
    let mut other = framework.member("other", command);
    other["command"]["user"] = json!("daemon");
    other["container"] = of_host("/etc", "RO");
    other["health_check"] =
        health_check(json!({"value": "test $(id -un) = daemon -a -e host/passwd"}));
    let mut root = framework.task("root", "true");
    root["command"]["user"] = json!("root");
    let [plain, beside] = ["plain", "beside"].map(|id| framework.task(id, "sleep 1000"));
    framework.launch(&[], &[&[plain, other], &[beside, root]]);
    framework.assert_healthy("other");
    framework.pid("other");
    let parent = framework.container("plain")["parent"].take();
    assert_eq!(framework.mesos(&["logs", "other"]), "daemon\n");
    assert_eq!(framework.mesos(&["exec", "other", "id", "-un"]), "daemon\n");
    assert_eq!(framework.mesos(&["exec", "plain", "id", "-un"]), "nobody\n");
    let message = framework.end("root", "TASK_FAILED");
    assert!(message.contains("only if its executor is"), "{message}");
    framework.end("beside", "TASK_KILLED");

    let agent = framework.cluster.agents[0].1;
    let containers = http::get(agent, "/containers").json();
    let mut containers = containers.as_array().unwrap().iter();
    let executor = containers.find(|it| it["container_id"] == parent["value"]);
    let pid = &executor.unwrap()["status"]["executor_pid"];
    let variables = fs::read_to_string(format!("/proc/{pid}/environ")).unwrap();
    let mut variables = variables.split('\0');
    let token = variables.find_map(|it| it.strip_prefix("MESOS_EXECUTOR_CONTAINERS_TOKEN="));
    let token = token.unwrap();
    assert!(!framework.mesos(&["exec", "plain", "env"]).contains(token));
    let (stranger, none) = (json!({"value": "other"}), json!({"type": "MESOS"}));
    let cases = [
        (token, &parent, "daemon", of_host("/etc", "RO"), 200),
        (token, &parent, "daemon", of_host("/etc", "RW"), 400),
        (token, &parent, "daemon", of_host("/root", "RO"), 400),
        (token, &parent, "root", none.clone(), 403),
        (token, &parent, "bin", none.clone(), 403),
        (token, &stranger, "nobody", none.clone(), 403),
        ("forged", &parent, "nobody", none, 403),
    ];
    for (number, (token, parent, user, container, status)) in cases.into_iter().enumerate() {
        let call = json!({"type": "LAUNCH_CONTAINER", "launch_container": {
            "container_id": {"value": format!("n{number}"), "parent": parent},
            "command": {"value": "true", "user": user},
            "container": container,
        }});
        let (token, body) = (format!("Bearer {token}"), call.to_string());
        let headers = [
            ("Authorization", &*token),
            ("Content-Type", "application/json"),
        ];
        let path = "/slave(1)/api/v1/executor/containers";
        let answer = http::call(agent, "POST", path, &headers, body.as_bytes());
        assert_eq!(answer.status, status, "{number}: {}", answer.text());
    }
}

#[test]
fn a_task_with_cgroups_of_its_own_is_the_one_that_fails_for_its_memory() {
    let mut framework = start(
        &["--isolation=cgroups/cpu,cgroups/mem"],
        &info("root", false),
    );
    let eat = "until test -e $OUT/go; do sleep 0.05; done; head -c 200m /dev/zero | tail";
    let mut tasks = [
        framework.member("greedy", eat),
        framework.task("idle", "sleep 1000"),
    ];
    for (task, megabytes) in tasks.iter_mut().zip([48, 1024]) {
        task["container"] = json!({"type": "MESOS", "linux_info": {"share_cgroups": false}});
        task["limits"] = json!({"mem": {"value": megabytes}});
    }
    framework.launch(&[], &[&tasks]);
    framework.container("idle");
    fs::write(framework.path("out/go"), "").unwrap();
    let message = framework.end("greedy", "TASK_FAILED");
    assert_eq!(message, "Command exceeded its memory limit of 48 MB");
    let failed = framework.status("greedy", |_| false);
    assert_eq!(failed["reason"], "REASON_CONTAINER_LIMITATION_MEMORY");
    let message = framework.end("idle", "TASK_KILLED");
    assert!(message.contains("'greedy' of its group"), "{message}");
}

#[test]
fn pods_outlive_an_agent_without_root_that_asks_for_credentials() {
    let mut cluster = master();
    let [work_dir, credentials] = ["agent", "credentials"].map(|it| cluster.folder.path().join(it));
    fs::create_dir(&work_dir).unwrap();
    write_credentials(&credentials, "p", "secret");
    for path in [&work_dir, &credentials] {
        chown(path, Some(NOBODY), Some(NOBODY)).unwrap();
    }
    let mut command = Command::new("setpriv");
    command
        .args([format!("--reuid={NOBODY}"), format!("--regid={NOBODY}")])
        .arg("--clear-groups")
        .arg(program("mesos-agent"))
        .args([
            "--ip=127.0.0.1",
            "--port=0",
            "--registration_backoff_factor=10ms",
        ])
        .args([RESOURCES, "--no-switch_user", "--launcher=posix"])
        .arg(format!("--fetcher_cache_dir={}/cache", work_dir.display()))
        .arg("--authenticate_http_readwrite")
        .arg(format!("--http_credentials={}", credentials.display()))
        .arg(format!("--master={}", cluster.address));
    let agent = Agent::start(&mut command, &work_dir);
    let at = address(&agent);
    cluster.agents.push((agent, at));
    let mut framework = Framework::on(cluster, &info("root", true));

    let ends = |id: &str, status| {
        let daemon = format!("(setsid sleep 1000 & echo $! > $OUT/{id})");
        let wait = "until test -e $OUT/go; do sleep 0.05; done";
        framework.member(id, &format!("{daemon}; {wait}; exit {status}"))
    };
    let mut checked = framework.member("checked", "sleep 1000");
    checked["health_check"] = health_check(json!({"value": "echo $$ > $OUT/check"}));
    checked["health_check"]["interval_seconds"] = json!(0.05);
    let victim = framework.task("victim", "sleep 1000");
    framework.launch(
        &[],
        &[&[ends("good", 0), checked], &[ends("bad", 3), victim]],
    );
    framework.assert_healthy("checked");
    for id in ["good", "bad", "victim"] {
        framework.container(id);
    }
    let daemons = ["good", "bad"].map(|id| framework.pid(id));

    framework.cluster.agents[0].0.kill();
    fs::write(framework.path("out/go"), "").unwrap();
    daemons.into_iter().for_each(wait_for_end);
    framework.restart_agent();
    framework.end("good", "TASK_FINISHED");
    assert_eq!(
        framework.end("bad", "TASK_FAILED"),
        "Command exited with status 3"
    );
    framework.end("victim", "TASK_KILLED");
    // The checks go on, and none has failed meanwhile.
    fs::remove_file(framework.path("out/check")).unwrap();
    framework.pid("check");
    framework.kill("checked");
    let message = framework.end("checked", "TASK_KILLED");
    assert_eq!(message, "Command terminated with signal Terminated");
}

#[test]
fn without_checkpointing_a_pod_ends_with_its_agent() {
    let flags = ["--executor_shutdown_grace_period=100ms"];
    let mut framework = start(&flags, &info("root", false));
    let task = framework.member("a", "echo $$ > $OUT/a; exec sleep 1000");
    framework.launch(&[], &[&[task]]);
    let pid = framework.pid("a");
    framework.cluster.agents[0].0.kill();
    wait_for_end(pid);
}

#[test]
fn an_executor_that_runs_its_group_as_processes_outlives_an_upgrade() {
    let mut cluster = master();
    // Like the default executor of earlier versions, the command executor asks the agent for no container.
    let former = cluster.folder.path().join("former");
    fs::create_dir(&former).unwrap();
    for name in ["mesos-containerizer", "mesos-executor", "mesos-fetcher"] {
        symlink(program(name), former.join(name)).unwrap();
    }
    let executor = former.join("mesos-default-executor");
    let script = format!("#!/bin/sh\nexec {}\n", program("mesos-executor").display());
    fs::write(&executor, script).unwrap();
    fs::set_permissions(executor, Permissions::from_mode(0o755)).unwrap();
    cluster.add_agent(&[RESOURCES, &format!("--launcher_dir={}", former.display())]);
    let mut framework = Framework::on(cluster, &info("root", true));
    let task = framework.member("a", "until test -e $OUT/go; do sleep 0.05; done");
    framework.launch(&[], &[&[task]]);
    framework.container("a");

    let (agent, at) = &mut framework.cluster.agents[0];
    agent.kill();
    let present = program("mesos-executor").with_file_name("");
    let launcher_dir = format!("--launcher_dir={}", present.display());
    agent.restart_with(&[&format!("--port={}", at.port()), &launcher_dir]);
    agent.wait_for_line("Re-registered with master");
    fs::write(framework.path("out/go"), "").unwrap();
    framework.end("a", "TASK_FINISHED");
}
