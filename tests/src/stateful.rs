//! A framework with reservations and volumes on a single agent, for our master and that of Apache Mesos.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Instant;

use serde_json::{Value, json};

use crate::process::EVENT_TIMEOUT;
use crate::scheduler::{Scheduler, command_task};

/// A subscribed framework of the role `db`.
pub struct Stateful {
    /// The connection to the master.
    pub scheduler: Scheduler,
    master: (SocketAddr, &'static str),
    /// Offers that are neither used nor rescinded.
    offers: Vec<Value>,
    /// The latest status of each task and operation.
    statuses: BTreeMap<String, Value>,
    last_id: u32,
}

/// Returns an unreserved resource.
pub fn scalar(name: &str, amount: f64) -> Value {
    json!({"name": name, "type": "SCALAR", "scalar": {"value": amount}})
}

/// Returns this many megabytes of the root disk, dynamically reserved for the framework.
pub fn reserved(size: f64) -> Value {
    let mut disk = scalar("disk", size);
    disk["reservations"] = json!([{"type": "DYNAMIC", "role": "db"}]);
    disk
}

/// Returns a volume on a disk, which tasks have at `data`.
pub fn volume(id: &str, mut disk: Value) -> Value {
    disk["disk"]["persistence"] = json!({"id": id});
    disk["disk"]["volume"] = json!({"container_path": "data", "mode": "RW"});
    disk
}

/// Returns the operation `RESERVE`.
pub fn reserve(resource: &Value) -> Value {
    json!({"type": "RESERVE", "reserve": {"resources": [resource]}})
}

/// Returns the operation `CREATE`.
pub fn create(volume: &Value) -> Value {
    json!({"type": "CREATE", "create": {"volumes": [volume]}})
}

/// Returns the operation `DESTROY`.
pub fn destroy(volume: &Value) -> Value {
    json!({"type": "DESTROY", "destroy": {"volumes": [volume]}})
}

/// Returns whether an offer has at least a resource.
pub fn has(offer: &Value, wanted: &Value) -> bool {
    let same = [
        "/name",
        "/reservations/0/role",
        "/reservations/1/role",
        "/disk/persistence/id",
        "/disk/source/type",
        "/revocable",
    ];
    let amount = |resource: &Value| resource["scalar"]["value"].as_f64();
    offer["resources"].as_array().unwrap().iter().any(|it| {
        same.iter()
            .all(|key| it.pointer(key) == wanted.pointer(key))
            && amount(it) >= amount(wanted)
    })
}

fn info() -> Value {
    let capabilities = [
        "MULTI_ROLE",
        "RESERVATION_REFINEMENT",
        "SHARED_RESOURCES",
        "REVOCABLE_RESOURCES",
    ];
    json!({
        "user": crate::user(), "name": "database", "roles": ["db"], "checkpoint": true, "failover_timeout": 3600,
        "capabilities": capabilities.map(|kind| json!({"type": kind})),
    })
}

impl Stateful {
    /// Subscribes to a master whose paths have this prefix.
    pub fn subscribe(master: SocketAddr, prefix: &'static str) -> Self {
        Self {
            scheduler: Scheduler::subscribe_below(master, prefix, &info()),
            master: (master, prefix),
            offers: Vec::new(),
            statuses: BTreeMap::new(),
            last_id: 0,
        }
    }

    /// Subscribes again under the same ID.
    pub fn resubscribe(&mut self) {
        let mut info = info();
        info["id"] = json!({"value": self.scheduler.framework});
        self.scheduler = Scheduler::subscribe_below(self.master.0, self.master.1, &info);
        self.offers.clear();
    }

    /// Handles events until `done` returns something. Acknowledges all statuses.
    fn until<T>(&mut self, awaited: &str, mut done: impl FnMut(&mut Self) -> Option<T>) -> T {
        let deadline = Instant::now() + EVENT_TIMEOUT;
        loop {
            if let Some(result) = done(self) {
                return result;
            }
            assert!(
                Instant::now() < deadline,
                "no {awaited}: {:#?}",
                self.statuses
            );
            let event = self.scheduler.event().expect("the stream has ended");
            match event["type"].as_str().unwrap() {
                "OFFERS" => {
                    let offers = event["offers"]["offers"].as_array().unwrap();
                    self.offers.extend_from_slice(offers);
                }
                "RESCIND" => self
                    .offers
                    .retain(|it| it["id"] != event["rescind"]["offer_id"]),
                "UPDATE" => self.record("acknowledge", "task_id", &event["update"]["status"]),
                "UPDATE_OPERATION_STATUS" => {
                    let status = &event["update_operation_status"]["status"];
                    self.record("acknowledge_operation_status", "operation_id", status);
                }
                _ => {}
            }
        }
    }

    fn record(&mut self, call: &str, key: &str, status: &Value) {
        if let Some(uuid) = status.get("uuid") {
            let uuid = uuid.get("value").unwrap_or(uuid);
            let body = json!({"agent_id": status["agent_id"], key: status[key], "uuid": uuid});
            let answer = self
                .scheduler
                .call(json!({"type": call.to_uppercase(), call: body}));
            assert_eq!(answer.status, 202, "{}", answer.text());
        }
        let id = status[key]["value"].as_str().unwrap().to_owned();
        self.statuses.insert(id, status.clone());
    }

    /// Waits for an offer that has all of `wanted`, and declines others.
    pub fn offer(&mut self, wanted: &[&Value]) -> Value {
        self.until(&format!("offer of {wanted:?}"), |this| {
            while let Some(offer) = this.offers.pop() {
                if wanted.iter().all(|it| has(&offer, it)) {
                    return Some(offer);
                }
                this.scheduler.decline(&offer, 0.0);
            }
            None
        })
    }

    /// Accepts an offer without waiting for the result.
    pub fn accept(&self, offer: &Value, operations: &[Value]) {
        let answer = self.scheduler.call(json!({"type": "ACCEPT", "accept": {
            "offer_ids": [offer["id"]], "operations": operations, "filters": {"refuse_seconds": 0},
        }}));
        assert_eq!(answer.status, 202, "{}", answer.text());
    }

    /// Waits until a task runs or has ended, or until an operation has ended.
    pub fn status(&mut self, id: &str, may_run: bool) -> Value {
        let passing = [
            "TASK_STARTING",
            "OPERATION_PENDING",
            "OPERATION_UNREACHABLE",
        ];
        self.until(&format!("status of {id}"), |this| {
            let status = this.statuses.get(id)?;
            let state = status["state"].as_str().unwrap();
            let goes_on = passing.contains(&state) || (state == "TASK_RUNNING" && !may_run);
            (!goes_on).then(|| status.clone())
        })
    }

    /// Accepts an offer of `wanted`, or another if it is rescinded or the agent registers again meanwhile.
    /// `operations` gets the offer and
    /// a new ID. Returns the status of the task or operation that has this ID.
    pub fn attempt(
        &mut self,
        wanted: &[&Value],
        may_run: bool,
        operations: impl Fn(&Value, &str) -> Vec<Value>,
    ) -> Value {
        loop {
            self.last_id += 1;
            let (offer, id) = (self.offer(wanted), format!("id-{}", self.last_id));
            self.accept(&offer, &operations(&offer, &id));
            let status = self.status(&id, may_run);
            let message = status["message"].as_str().unwrap_or_default();
            let has_crossed_registration = status["reason"] == "REASON_RECONCILIATION"
                || message == "Operation assumes outdated resource state";
            if !message.contains("invalid offers") && !has_crossed_registration {
                return status;
            }
        }
    }

    /// Applies an operation to an offer of `wanted`, and returns its status.
    pub fn try_apply(&mut self, wanted: &[&Value], operation: &Value) -> Value {
        self.attempt(wanted, false, |_, id| {
            let mut operation = operation.clone();
            operation["id"] = json!({"value": id});
            vec![operation]
        })
    }

    /// Applies an operation to an offer of `wanted`, and asserts that it finishes.
    #[track_caller]
    pub fn apply(&mut self, wanted: &[&Value], operation: &Value) {
        let status = self.try_apply(wanted, operation);
        assert_eq!(status["state"], "OPERATION_FINISHED", "{status:#}");
    }

    /// Reserves 10 MB of the root disk, makes a volume of them, and returns it.
    pub fn create_volume(&mut self, id: &str) -> Value {
        let (disk, volume) = (reserved(10.0), volume(id, reserved(10.0)));
        self.apply(&[&scalar("disk", 10.0)], &reserve(&disk));
        self.apply(&[&disk], &create(&volume));
        volume
    }

    /// Launches a task with one more resource. `change` can change its `TaskInfo`. Returns its status when it
    /// has ended, or already when it runs if `may_run` is set.
    pub fn launch(
        &mut self,
        resource: &Value,
        command: &str,
        may_run: bool,
        change: impl Fn(&mut Value),
    ) -> Value {
        self.attempt(&[resource, &scalar("mem", 32.0)], may_run, |offer, id| {
            let mut task = task_with(id, offer, resource, command);
            change(&mut task);
            vec![launch(&task)]
        })
    }

    /// Runs a command with a volume, and asserts that it succeeds.
    #[track_caller]
    pub fn run(&mut self, volume: &Value, command: &str) -> Value {
        let status = self.launch(volume, command, false, |_| ());
        assert_eq!(status["state"], "TASK_FINISHED", "{command}: {status:#}");
        status
    }
}

/// Returns a task that has one more resource, or this one in place of its own of that name.
pub fn task_with(id: &str, offer: &Value, resource: &Value, command: &str) -> Value {
    let mut task = command_task(id, offer, command);
    let resources = task["resources"].as_array_mut().unwrap();
    resources.retain(|it| it["name"] != resource["name"]);
    resources.push(resource.clone());
    task
}

/// Returns the operation `LAUNCH`.
pub fn launch(task: &Value) -> Value {
    json!({"type": "LAUNCH", "launch": {"task_infos": [task]}})
}
