//! A framework that follows several tasks at once, with a cluster of its own.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::time::Instant;

use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::process::{EVENT_TIMEOUT, may_retry};
use tests::scheduler::{Scheduler, command_task, framework_info};

pub(crate) struct Framework {
    pub(crate) scheduler: Scheduler,
    pub(crate) cluster: Cluster,
    /// The status updates so far, by task.
    statuses: BTreeMap<String, Vec<Value>>,
    offer: Value,
}

impl Framework {
    /// Starts a cluster, and waits for an offer. That is good for one launch.
    pub(crate) fn start() -> Self {
        Self::on(Cluster::start(), &framework_info("fields"))
    }

    /// Subscribes to a cluster with an agent, and waits for an offer.
    pub(crate) fn on(cluster: Cluster, info: &Value) -> Self {
        // Tasks of other users must reach their folders.
        fs::set_permissions(cluster.folder.path(), Permissions::from_mode(0o755)).unwrap();
        let mut scheduler = Scheduler::subscribe(cluster.address, info);
        Self {
            offer: scheduler.offer(),
            scheduler,
            cluster,
            statuses: BTreeMap::new(),
        }
    }

    /// Returns a task with a shell command.
    pub(crate) fn task(&self, id: &str, command: &str) -> Value {
        command_task(id, &self.offer, command)
    }

    /// Returns an executor without a type or a command.
    pub(crate) fn executor(&self, id: &str) -> Value {
        let scalar =
            |name, value| json!({"name": name, "type": "SCALAR", "scalar": {"value": value}});
        json!({
            "executor_id": {"value": id},
            "framework_id": {"value": self.scheduler.framework},
            "resources": [scalar("cpus", 0.1), scalar("mem", 32.0), scalar("disk", 10.0)],
        })
    }

    /// Launches single tasks, and groups. The executor of a group is named after its first task.
    pub(crate) fn launch(&self, tasks: &[Value], groups: &[&[Value]]) {
        let group = |tasks: &&[Value]| {
            let mut executor = self.executor(&format!("of-{}", tasks[0]["name"].as_str().unwrap()));
            executor["type"] = json!("DEFAULT");
            executor["container"] = json!({"type": "MESOS"});
            let launch = json!({"executor": executor, "task_group": {"tasks": tasks}});
            json!({"type": "LAUNCH_GROUP", "launch_group": launch})
        };
        let mut operations: Vec<_> = groups.iter().map(group).collect();
        operations.push(json!({"type": "LAUNCH", "launch": {"task_infos": tasks}}));
        let accept = json!({"offer_ids": [self.offer["id"]], "operations": operations});
        let answer = self
            .scheduler
            .call(json!({"type": "ACCEPT", "accept": accept}));
        assert_eq!(answer.status, 202, "{}", answer.text());
    }

    pub(crate) fn kill(&self, task: &str) {
        let call = json!({"type": "KILL", "kill": {"task_id": {"value": task}}});
        assert_eq!(self.scheduler.call(call).status, 202);
    }

    /// Waits for a status of a task, and acknowledges those of all tasks.
    pub(crate) fn status(&mut self, task: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        loop {
            let mut known = self.statuses.get(task).into_iter().flatten();
            if let Some(status) = known.find(|status| wanted(status) || has_ended(status)) {
                return status.clone();
            }
            let status = self.scheduler.wait_for("UPDATE", |_| true)["update"]["status"].take();
            if status.get("uuid").is_some() {
                self.scheduler.call(json!({"type": "ACKNOWLEDGE", "acknowledge": {
                    "agent_id": status["agent_id"], "task_id": status["task_id"], "uuid": status["uuid"],
                }}));
            }
            let id = status["task_id"]["value"].as_str().unwrap().to_owned();
            self.statuses.entry(id).or_default().push(status);
        }
    }

    /// Waits for the end of a task in this state, and returns its message.
    #[track_caller]
    pub(crate) fn end(&mut self, task: &str, state: &str) -> String {
        let status = self.status(task, |_| false);
        assert_eq!(status["state"], state, "{status:#}");
        status["message"].as_str().unwrap_or_default().to_owned()
    }

    #[track_caller]
    pub(crate) fn assert_healthy(&mut self, task: &str) -> Value {
        let status = self.status(task, |status| status.get("healthy").is_some());
        assert_eq!(status["healthy"], true, "{status:#}");
        status
    }

    /// Returns a path outside of all sandboxes.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.cluster.folder.path().join(name)
    }

    /// Waits until a task has written a line to a file outside of its sandbox.
    pub(crate) fn wait_for_file(&self, name: &str) -> String {
        let deadline = Instant::now() + EVENT_TIMEOUT;
        loop {
            match fs::read_to_string(self.path(name)) {
                Ok(text) if text.ends_with('\n') => return text,
                _ => assert!(may_retry(deadline), "{name} is not written"),
            }
        }
    }
}

fn has_ended(status: &Value) -> bool {
    let state = status["state"].as_str().unwrap();
    !["TASK_STARTING", "TASK_RUNNING", "TASK_KILLING"].contains(&state)
}

/// Returns a health check that runs a command at once. Its first failure kills the task.
pub(crate) fn health_check(command: Value) -> Value {
    json!({
        "type": "COMMAND", "command": command,
        "delay_seconds": 0, "grace_period_seconds": 0, "consecutive_failures": 1,
    })
}
