//! Tasks that take over the executor and the container of an earlier one.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;
use tests::cluster::{Cluster, start_agent, wait_for_metric};
use tests::process::{Process, program};
use tests::scheduler::{Scheduler, command_task, framework_info};

/// A framework on a cluster with one agent.
pub(crate) struct SharingFramework {
    pub(crate) scheduler: Scheduler,
    offers: Vec<Value>,
    /// The latest status of each task.
    statuses: BTreeMap<String, Value>,
    pub(crate) cluster: Cluster,
    /// The agent's work directory. Below `/tmp`, tasks would get no `/tmp` of their own.
    _work_dir: TempDir,
}

impl SharingFramework {
    pub(crate) fn start(isolation: &str) -> Self {
        Self::with_framework(isolation, &framework_info("sharing"))
    }

    pub(crate) fn with_framework(isolation: &str, framework: &Value) -> Self {
        let mut cluster = Cluster::master(&["--allocation_interval=10ms"]);
        let isolation = format!("--isolation={isolation}");
        let work_dir = tempfile::tempdir_in("/var/tmp").unwrap();
        let flags = ["--resources=cpus:8;mem:4096", &isolation];
        cluster
            .agents
            .push(start_agent(cluster.address, work_dir.path(), &flags));
        Self {
            scheduler: Scheduler::subscribe(cluster.address, framework),
            offers: Vec::new(),
            statuses: BTreeMap::new(),
            cluster,
            _work_dir: work_dir,
        }
    }

    fn handle_event(&mut self) {
        let event = self.scheduler.event().unwrap();
        let offers = event["offers"]["offers"].as_array();
        self.offers.extend(offers.into_iter().flatten().cloned());
        let status = &event["update"]["status"];
        if let Some(task) = status["task_id"]["value"].as_str() {
            let fields = ["agent_id", "task_id", "uuid"].map(|it| (it, &status[it]));
            let call = json!({"type": "ACKNOWLEDGE", "acknowledge": BTreeMap::from(fields)});
            assert_eq!(self.scheduler.call(call).status, 202);
            self.statuses.insert(task.to_owned(), status.clone());
        }
    }

    /// Launches a command with 32 MB of memory, and returns the ID of its task.
    pub(crate) fn launch(&mut self, command: &str, shares: bool) -> String {
        while self.offers.is_empty() {
            self.handle_event();
        }
        let (id, offer) = (format!("t{}", self.statuses.len()), self.offers.remove(0));
        let mut task = command_task(&id, &offer, command);
        task["labels"] =
            json!({"labels": [{"key": "share_executor", "value": shares.to_string()}]});
        self.statuses.insert(id.clone(), Value::Null);
        self.scheduler.launch(&offer, &[task], 0.0);
        id
    }

    pub(crate) fn wait_for(&mut self, task: &str, states: &[&str]) -> Value {
        while !states.iter().any(|it| self.statuses[task]["state"] == *it) {
            self.handle_event();
        }
        self.statuses[task].clone()
    }

    pub(crate) fn end(&mut self, task: &str) -> Value {
        self.wait_for(task, &["TASK_FINISHED", "TASK_FAILED", "TASK_KILLED"])
    }

    pub(crate) fn run(&mut self, command: &str, shares: bool) -> Value {
        let task = self.launch(command, shares);
        self.end(&task)
    }

    /// Runs a command in the executor of an earlier one. An idle executor doesn't wait long, so this may take
    /// several attempts.
    pub(crate) fn run_after(&mut self, earlier: &str, command: &str) -> Value {
        let mut attempts = (0..20).map(|_| (self.run(earlier, true), self.run(command, true)));
        let found = attempts.find(|(first, second)| first["executor_id"] == second["executor_id"]);
        found.expect("no executor was used twice").1
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.cluster.folder.path().join(name).display().to_string()
    }
}

/// Starts one of our programs for a cluster, in the cluster's folder.
pub(crate) fn start(cluster: &Cluster, name: &str, arguments: &[&str]) -> Process {
    let mut command = Command::new(program(name));
    command.arg(format!("--master={}", cluster.address));
    Process::start(command.args(arguments).current_dir(&cluster.folder))
}

#[test]
fn a_command_ends_in_the_same_way_with_and_without_sharing() {
    let mut site = SharingFramework::start("posix/cpu,posix/mem");
    let neighbour = site.launch("sleep 1000", true);
    site.wait_for(&neighbour, &["TASK_RUNNING"]);
    let (crash, group) = (site.path("crash"), site.path("group"));
    fs::write(&crash, "kill -9 $$").unwrap();
    for command in [
        "/usr/bin/setsid /bin/false".to_owned(),
        format!("/bin/sh {crash}"),
        // Written by the task, since a fork of another test could keep it open for writing.
        format!("printf '#!/bin/sh\\nkill 0' > {group}; chmod +x {group}"),
        group.clone(),
        format!("/bin/sh {group}"),
        format!("exec {group}"),
        "./missing".to_owned(),
        "exec ./missing".to_owned(),
        "kill $PPID; sleep 1000".to_owned(),
    ] {
        let [shared, alone] = [true, false].map(|shares| site.run(&command, shares));
        for field in ["state", "source", "reason", "message"] {
            assert_eq!(shared[field], alone[field], "{command}");
        }
    }
    assert_eq!(site.statuses[&neighbour]["state"], "TASK_RUNNING");
}

#[test]
fn a_task_without_a_folder_fails_like_one_without_a_sandbox() {
    let mut site = SharingFramework::start("posix/cpu,posix/mem");
    // A file in the place of the next task's folder.
    let blocked = site.run_after("touch ../t$((${MESOS_EXECUTOR_ID#t} + 1))", "true");
    assert_eq!(blocked["state"], "TASK_FAILED");
    assert_eq!(blocked["reason"], "REASON_CONTAINER_LAUNCH_FAILED");
}

#[test]
fn each_command_has_unchanged_uploads_and_keeps_only_small_or_changed_ones() {
    const SCRIPT: &str = r#"#!/bin/sh -e
        test $(stat -c %s large) = 1000000
        test $(cat small) = new
        echo used > small
        test $1 != 3 || echo >> large
        echo $PWD >> $2"#;
    let cluster = Cluster::start();
    let _store = start(
        &cluster,
        "mesos-scheduler",
        &["--ip=127.0.0.1", "--port=0", "--work_dir=store"],
    );
    cluster.wait_for_metric("master/frameworks_active", |count| count == 1.0);
    for (name, content) in [
        ("script", SCRIPT),
        ("small", "new"),
        ("large", &"x".repeat(1_000_000)),
    ] {
        let path = cluster.folder.path().join(name);
        fs::write(&path, content).unwrap();
        fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
    }
    let flags = "--file=script --file=small --file=large --array=1-8 --at_most=1 --share_executors";
    let list = cluster.folder.path().join("folders");
    let command = format!("./script {{}} {}", list.display());
    let arguments: Vec<_> = flags.split(' ').chain([command.as_str()]).collect();
    let mut batch = start(&cluster, "mesos-run", &arguments);
    assert!(batch.wait().success());
    let list = fs::read_to_string(list).unwrap();
    let folders: Vec<_> = list.lines().map(Path::new).collect();
    assert!(
        folders
            .windows(2)
            .any(|it| it[0].parent() == it[1].parent())
    );
    let count = |name| folders.iter().filter(|it| it.join(name).exists()).count();
    assert_eq!([count("small"), count("large")], [8, 1]);
    for metric in ["slave/executors_running", "slave/executors_terminating"] {
        wait_for_metric(cluster.agents[0].1, metric, |count| count == 0.0);
    }
    assert_eq!(count("../../.uploads"), 0);
}
