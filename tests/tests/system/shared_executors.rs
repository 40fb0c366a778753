//! Tasks that take over the executor and the container of an earlier one.

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};
use tests::Part;
use tests::cluster::{Cluster, wait_for_metric};
use tests::http;
use tests::process::wait_for_end;
use tests::scheduler::{Scheduler, command_task, framework_info};

/// A framework on a cluster with one agent.
struct Site {
    scheduler: Scheduler,
    offers: Vec<Value>,
    /// The latest status of each task.
    statuses: BTreeMap<String, Value>,
    cluster: Cluster,
}

impl Site {
    fn start(isolation: &str) -> Self {
        let mut cluster = Cluster::master(&["--allocation_interval=10ms"]);
        let isolation = format!("--isolation={isolation}");
        cluster.add_agent(&["--resources=cpus:8;mem:4096", &isolation]);
        Self {
            scheduler: Scheduler::subscribe(cluster.address, &framework_info("sharing")),
            offers: Vec::new(),
            statuses: BTreeMap::new(),
            cluster,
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
    fn launch(&mut self, command: &str, shares: bool) -> String {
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

    fn wait_for(&mut self, task: &str, states: &[&str]) -> Value {
        while !states.iter().any(|it| self.statuses[task]["state"] == *it) {
            self.handle_event();
        }
        self.statuses[task].clone()
    }

    fn end(&mut self, task: &str) -> Value {
        self.wait_for(task, &["TASK_FINISHED", "TASK_FAILED", "TASK_KILLED"])
    }

    fn run(&mut self, command: &str, shares: bool) -> Value {
        let task = self.launch(command, shares);
        self.end(&task)
    }

    /// Runs a command in the executor of an earlier one. An idle executor doesn't wait long, so this may take
    /// several attempts.
    fn run_after(&mut self, earlier: &str, command: &str) -> Value {
        let mut attempts = (0..20).map(|_| (self.run(earlier, true), self.run(command, true)));
        let found = attempts.find(|(first, second)| first["executor_id"] == second["executor_id"]);
        found.expect("no executor was used twice").1
    }

    fn path(&self, name: &str) -> String {
        self.cluster.folder.path().join(name).display().to_string()
    }
}

#[test]
fn a_command_ends_in_the_same_way_with_and_without_sharing() {
    let mut site = Site::start("posix/cpu,posix/mem");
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
        "./missing".to_owned(),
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
    let mut site = Site::start("posix/cpu,posix/mem");
    // A file in the place of the next task's folder.
    let blocked = site.run_after("touch ../t$((${MESOS_EXECUTOR_ID#t} + 1))", "true");
    assert_eq!(blocked["state"], "TASK_FAILED");
    assert_eq!(blocked["reason"], "REASON_CONTAINER_LAUNCH_FAILED");
}

#[test]
fn a_command_has_the_cgroups_of_its_executor_to_itself() {
    if !Part::Root.is_selected() {
        return;
    }
    let mut site = Site::start("cgroups/cpu,cgroups/mem");
    let agent = site.cluster.agents[0].1;
    let neighbour = site.launch("sleep 1000", true);
    site.wait_for(&neighbour, &["TASK_RUNNING"]);

    let greedy = site.run_after("true", "head -c 400m /dev/zero | tail > /dev/null; exit 0");
    assert_eq!(greedy["state"], "TASK_FAILED");
    assert_eq!(greedy["reason"], "REASON_CONTAINER_LIMITATION_MEMORY");
    let message = greedy["message"].as_str().unwrap();
    assert!(message.contains("MB of 64 MB"), "{message}");

    let pid = site.path("pid");
    let untidy = site.run(&format!("setsid sleep 1000 & echo $! > {pid}"), true);
    let next = site.run("true", true);
    assert_eq!([&untidy["state"], &next["state"]], ["TASK_FINISHED"; 2]);
    assert_ne!(untidy["executor_id"], next["executor_id"]);
    wait_for_end(fs::read_to_string(pid).unwrap().trim().parse().unwrap());

    let entries = http::get(agent, "/monitor/statistics").json();
    let mut entries = entries.as_array().unwrap().iter();
    let own = &entries.find(|it| it["source"] == neighbour).unwrap()["statistics"];
    assert_eq!(own["mem_limit_bytes"], 64 << 20);
    let kill = json!({"type": "KILL", "kill": {"task_id": {"value": neighbour}}});
    site.scheduler.call(kill);
    assert_eq!(site.end(&neighbour)["state"], "TASK_KILLED");
    wait_for_metric(agent, "slave/executors_running", |count| count == 0.0);
}
