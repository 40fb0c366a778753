//! A scheduler that uses the v1 API directly.

use std::net::SocketAddr;
use std::time::Instant;

use serde_json::{Value, json};

use crate::http::{Answer, Connection, call};
use crate::process::EVENT_TIMEOUT;

/// A subscribed scheduler.
pub struct Scheduler {
    master: SocketAddr,
    path: String,
    stream: Connection,
    /// Value of the `Mesos-Stream-Id` header.
    pub stream_id: String,
    /// Framework ID.
    pub framework: String,
    /// Events that were skipped while waiting for others.
    pub passed: Vec<Value>,
    /// UUIDs of the statuses that were acknowledged.
    acknowledged: Vec<Value>,
}

/// Returns a minimal valid `FrameworkInfo`.
pub fn framework_info(name: &str) -> Value {
    json!({"user": crate::user(), "name": name})
}

/// Returns a `TaskInfo` that runs a shell command.
pub fn command_task(id: &str, offer: &Value, command: &str) -> Value {
    json!({
        "name": id,
        "task_id": {"value": id},
        "agent_id": offer["agent_id"],
        "command": {"value": command, "shell": true},
        "resources": [
            {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}},
            {"name": "mem", "type": "SCALAR", "scalar": {"value": 32}},
        ],
    })
}

impl Scheduler {
    /// Subscribes and waits for the SUBSCRIBED event.
    pub fn subscribe(master: SocketAddr, info: &Value) -> Self {
        Self::subscribe_below(master, "", info)
    }

    /// Subscribes to a master whose paths have a prefix, and waits for the SUBSCRIBED event.
    pub fn subscribe_below(master: SocketAddr, prefix: &str, info: &Value) -> Self {
        let mut scheduler = Self::open(master, prefix, info);
        let subscribed = scheduler.event().unwrap();
        assert_eq!(subscribed["type"], "SUBSCRIBED", "{subscribed:#}");
        scheduler.framework = subscribed["subscribed"]["framework_id"]["value"]
            .as_str()
            .unwrap()
            .to_owned();
        scheduler
    }

    /// Subscribes without reading the first event.
    pub fn subscribe_raw(master: SocketAddr, info: &Value) -> Self {
        Self::open(master, "", info)
    }

    fn open(master: SocketAddr, prefix: &str, info: &Value) -> Self {
        let path = format!("{prefix}/api/v1/scheduler");
        let mut body = json!({"type": "SUBSCRIBE", "subscribe": {"framework_info": info}});
        if let Some(id) = info.get("id") {
            body["framework_id"] = id.clone();
        }
        let mut stream = Connection::open(master);
        let headers = [
            ("Content-Type", "application/json"),
            ("Accept", "application/json"),
        ];
        stream.request("POST", &path, &headers, body.to_string().as_bytes());
        let head = stream.stream_head();
        assert_eq!(head.status, 200, "{}", head.text());
        let stream_id = head.header("mesos-stream-id").unwrap().to_owned();
        Self {
            master,
            path,
            stream,
            stream_id,
            framework: String::new(),
            passed: Vec::new(),
            acknowledged: Vec::new(),
        }
    }

    /// Reads the next event, or returns `None` at the end of the stream. Asserts that each event is
    /// a single chunk with its length at the start.
    pub fn event(&mut self) -> Option<Value> {
        let chunk = self.stream.chunk()?;
        let text = String::from_utf8(chunk).unwrap();
        let (length, payload) = text.split_once('\n').unwrap();
        assert_eq!(length.parse::<usize>().unwrap(), payload.len(), "{text}");
        assert!(!payload.contains('\n'), "{payload}");
        Some(serde_json::from_str(payload).unwrap())
    }

    /// Reads events until one has this type and `wanted` returns true.
    pub fn wait_for(&mut self, kind: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        // Heartbeats keep arriving, so reading alone never times out.
        let deadline = Instant::now() + EVENT_TIMEOUT;
        loop {
            assert!(
                Instant::now() < deadline,
                "no {kind} came; passed: {:#?}",
                self.passed
            );
            let event = self.event().unwrap_or_else(|| {
                panic!("the stream ended before {kind}; passed: {:#?}", self.passed)
            });
            if event["type"] == kind && wanted(&event) {
                return event;
            }
            // An agent that was killed before it had stored an acknowledgement sends the status again.
            let status = &event["update"]["status"];
            if self.acknowledged.contains(&status["uuid"]) {
                self.acknowledge(status);
            }
            self.passed.push(event);
        }
    }

    /// Waits for the next offer.
    pub fn offer(&mut self) -> Value {
        let event = self.wait_for("OFFERS", |_| true);
        event["offers"]["offers"][0].clone()
    }

    /// Waits for the next status of a task, and acknowledges it if necessary.
    pub fn status(&mut self, task: &str) -> Value {
        let event = self.wait_for("UPDATE", |event| {
            event["update"]["status"]["task_id"]["value"] == task
        });
        let status = event["update"]["status"].clone();
        if let Some(uuid) = status.get("uuid") {
            self.acknowledge(&status);
            self.acknowledged.push(uuid.clone());
        }
        status
    }

    fn acknowledge(&self, status: &Value) {
        let answer = self.call(json!({
            "type": "ACKNOWLEDGE",
            "acknowledge": {
                "agent_id": status["agent_id"],
                "task_id": status["task_id"],
                "uuid": status["uuid"],
            },
        }));
        assert_eq!(answer.status, 202, "{}", answer.text());
    }

    /// Waits until a task is in this state, and returns that status.
    pub fn wait_for_state(&mut self, task: &str, state: &str) -> Value {
        loop {
            let status = self.status(task);
            if status["state"] == state {
                return status;
            }
            let now = status["state"].as_str().unwrap();
            assert!(
                matches!(
                    now,
                    "TASK_STAGING" | "TASK_STARTING" | "TASK_RUNNING" | "TASK_KILLING"
                ),
                "{task} ended otherwise: {status:#}"
            );
        }
    }

    /// Sends a call on behalf of this framework.
    pub fn call(&self, mut body: Value) -> Answer {
        body["framework_id"] = json!({"value": self.framework});
        let headers = [
            ("Content-Type", "application/json"),
            ("Mesos-Stream-Id", self.stream_id.as_str()),
        ];
        call(
            self.master,
            "POST",
            &self.path,
            &headers,
            body.to_string().as_bytes(),
        )
    }

    /// Launches tasks on an offer. The remaining resources are declined for `refuse_seconds`.
    pub fn launch(&self, offer: &Value, tasks: &[Value], refuse_seconds: f64) {
        let answer = self.call(json!({
            "type": "ACCEPT",
            "accept": {
                "offer_ids": [offer["id"]],
                "operations": [{"type": "LAUNCH", "launch": {"task_infos": tasks}}],
                "filters": {"refuse_seconds": refuse_seconds},
            },
        }));
        assert_eq!(answer.status, 202, "{}", answer.text());
    }

    /// Declines an offer.
    pub fn decline(&self, offer: &Value, refuse_seconds: f64) {
        let answer = self.call(json!({
            "type": "DECLINE",
            "decline": {"offer_ids": [offer["id"]], "filters": {"refuse_seconds": refuse_seconds}},
        }));
        assert_eq!(answer.status, 202, "{}", answer.text());
    }

    /// Tears down the framework and reads the stream to its end.
    pub fn teardown(mut self) {
        assert_eq!(self.call(json!({"type": "TEARDOWN"})).status, 202);
        while self.event().is_some() {}
    }
}
