//! Makes the same calls for reservations, volumes, quota and maintenance to clusters of both kinds and to
//! mixed ones. All must give the responses, offers and statuses of Apache Mesos.

use std::any::Any;
use std::net::SocketAddr;

use interop::storage::{framework, launch_with_volume, offer_where, reserved, resources, volume};
use interop::{Agents, Master, Mesos};
use serde_json::{Value, json};
use tests::cluster::{Cluster, start_agent};
use tests::http;
use tests::scheduler::{Scheduler, command_task};

/// The CPUs of each agent.
const CPUS: f64 = 16.0;
const RESOURCES: &str = "--resources=cpus:16;mem:16384;disk:10000;ports:[31000-32000]";
/// Keys whose values differ from run to run.
const VARYING: [&str; 7] = [
    "agent_id",
    "framework_id",
    "frameworks",
    "uuid",
    "timestamp",
    "executor_id",
    "url",
];

#[derive(Debug, Clone, Copy)]
enum Maker {
    Apache,
    Ours,
}

/// A master with one agent, and all that it has said.
struct Witness {
    master: SocketAddr,
    agent_id: Value,
    said: Vec<(String, Value)>,
    /// The agent, the master and their folder, which end in this order.
    _owned: [Box<dyn Any>; 3],
}

/// Sorts lists, writes all numbers alike, and hides values that vary.
fn comparable(value: &Value) -> Value {
    match value {
        Value::Array(items) => {
            let mut items: Vec<_> = items.iter().map(comparable).collect();
            items.sort_by_key(Value::to_string);
            items.into()
        }
        Value::Object(fields) => {
            let field = |(key, value): (&String, &Value)| match VARYING.contains(&key.as_str()) {
                true => (key.clone(), Value::Null),
                false => (key.clone(), comparable(value)),
            };
            fields.iter().map(field).collect()
        }
        Value::Number(number) => number.as_f64().into(),
        other => other.clone(),
    }
}

impl Witness {
    fn start(mesos: &Mesos, master: Maker, agent: Maker) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (address, master): (_, Box<dyn Any>) = match master {
            Maker::Apache => {
                let flags = [("MESOS_ALLOCATION_INTERVAL", "50ms")];
                let master = Master::start(mesos, 0, &folder.path().join("master"), &flags);
                (master.address, Box::new(master))
            }
            Maker::Ours => {
                let cluster = Cluster::master(&["--allocation_interval=50ms"]);
                (cluster.address, Box::new(cluster))
            }
        };
        let work_dir = folder.path().join("agent");
        let agent: Box<dyn Any> = match agent {
            Maker::Apache => {
                let flags = [("MESOS_HOSTNAME", "node")];
                Box::new(Agents::start(mesos, 1, address, &work_dir, &flags))
            }
            Maker::Ours => Box::new(start_agent(
                address,
                &work_dir,
                &[RESOURCES, "--hostname=node"],
            )),
        };
        let mut witness = Self {
            master: address,
            agent_id: Value::Null,
            said: Vec::new(),
            _owned: [agent, master, Box::new(folder)],
        };
        let mut first = witness.subscribe("first");
        witness.agent_id = first.offer()["agent_id"].clone();
        first.teardown();
        witness
    }

    fn subscribe(&self, role: &str) -> Scheduler {
        Scheduler::subscribe_below(self.master, "/master", &framework(role))
    }

    fn note(&mut self, what: &str, value: &Value) {
        self.said.push((what.to_owned(), comparable(value)));
    }

    /// Makes a call of the operator API, and notes the status of the response.
    fn call(&mut self, kind: &str, body: Value) {
        let call = json!({"type": kind, kind.to_lowercase(): body});
        let status = http::post(self.master, "/master/api/v1", &call).status;
        self.note(&format!("{kind} {}", comparable(&body)), &status.into());
    }

    /// Does the same for a call that names the agent.
    fn call_for_agent(&mut self, kind: &str, mut body: Value) {
        body["agent_id"] = self.agent_id.clone();
        self.call(kind, body);
    }

    /// Makes a reading call, and notes these parts of the response.
    fn read(&mut self, kind: &str, pointers: &[&str]) {
        let response = http::post(self.master, "/master/api/v1", &json!({"type": kind})).json();
        for pointer in pointers {
            let part = response[kind.to_lowercase()].pointer(pointer);
            self.note(&format!("{kind} {pointer}"), part.unwrap_or(&Value::Null));
        }
    }

    /// Sends a request to one of the older endpoints, and notes the response.
    fn request(&mut self, method: &str, path: &str, body: &str) {
        let url = format!("/master{path}");
        let response = http::call(self.master, method, &url, &[], body.as_bytes());
        let body = body.replace(self.agent_id["value"].as_str().unwrap(), "AGENT");
        self.note(&format!("{method} {path} {body}"), &response.status.into());
        if method == "GET" && response.status == 200 {
            self.note(path, &response.json());
        }
    }

    /// Posts a form with resources for the agent.
    fn form(&mut self, path: &str, field: &str, resource: Value) {
        let agent = self.agent_id["value"].as_str().unwrap();
        self.request(
            "POST",
            path,
            &format!("slaveId={agent}&{field}=[{resource}]"),
        );
    }

    /// Notes the resources of the next offer that has all CPUs.
    fn whole_offer(&mut self, scheduler: &mut Scheduler) -> Value {
        let offer = offer_where(scheduler, |offer| {
            let cpus = resources(offer).iter().filter(|it| it["name"] == "cpus");
            let amounts = cpus.filter_map(|it| it["scalar"]["value"].as_f64());
            amounts.sum::<f64>() == CPUS
        });
        self.note("offer", &offer["resources"]);
        offer
    }

    /// Applies an operation with an ID to the next offer, and notes its status.
    fn operate(&mut self, scheduler: &mut Scheduler, kind: &str, body: Value) {
        let offer = self.whole_offer(scheduler);
        let id = json!({"value": format!("operation-{}", self.said.len())});
        let operation = json!({"id": id, "type": kind, kind.to_lowercase(): body});
        scheduler.call(json!({"type": "ACCEPT", "accept": {
            "offer_ids": [offer["id"]], "operations": [operation], "filters": {"refuse_seconds": 0.0},
        }}));
        let event = scheduler.wait_for("UPDATE_OPERATION_STATUS", |event| {
            event["update_operation_status"]["status"]["operation_id"] == id
        });
        let mut status = event["update_operation_status"]["status"].clone();
        if let Some(uuid) = status.get("uuid") {
            scheduler.call(json!({
                "type": "ACKNOWLEDGE_OPERATION_STATUS",
                "acknowledge_operation_status": {
                    "agent_id": self.agent_id, "uuid": uuid["value"], "operation_id": id,
                },
            }));
        }
        status.as_object_mut().unwrap().remove("message");
        self.note(&format!("{kind} {body}"), &status);
    }
}

/// Runs a scenario with Apache Mesos alone, and then with each of these pairs of master and agent.
fn compare(pairs: &[(Maker, Maker)], scenario: fn(&mut Witness)) {
    let mesos = Mesos::install();
    let run = |master, agent| {
        let mut witness = Witness::start(&mesos, master, agent);
        scenario(&mut witness);
        witness.said
    };
    let expected = run(Maker::Apache, Maker::Apache);
    let mut differences = Vec::new();
    for &(master, agent) in pairs {
        let said = run(master, agent);
        assert_eq!(said.len(), expected.len());
        for ((what, theirs), (_, ours)) in expected.iter().zip(&said) {
            if theirs != ours {
                differences.push(format!(
                    "master {master:?}, agent {agent:?}: {what}\n  expected {theirs}\n  got      {ours}"
                ));
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

const ALL_PAIRS: [(Maker, Maker); 3] = [
    (Maker::Ours, Maker::Ours),
    (Maker::Ours, Maker::Apache),
    (Maker::Apache, Maker::Ours),
];

#[test]
fn operators_reserve_and_make_volumes() {
    compare(&ALL_PAIRS, |cluster| {
        let disk = |megabytes| reserved("disk", megabytes, &["db"]);
        for resource in [
            disk(1000.0),
            reserved("cpus", 4.0, &["db"]),
            reserved("cpus", 1.0, &["db", "db/main"]),
            // Each of these is refused.
            reserved("cpus", 99.0, &["db"]),
            reserved("cpus", 1.0, &[]),
            reserved("cpus", 1.0, &["*"]),
            reserved("cpus", 1.0, &["db", "web"]),
            reserved("cpus", 1.0, &["web", "web/main"]),
            reserved("cpus", -1.0, &["db"]),
            volume("early", 10.0, &["db"]),
        ] {
            cluster.call_for_agent("RESERVE_RESOURCES", json!({"resources": [resource]}));
        }
        let unknown = json!({"agent_id": {"value": "unknown"}, "resources": [disk(1.0)]});
        cluster.call("RESERVE_RESOURCES", unknown);
        let moved = json!({"source": [reserved("cpus", 1.0, &["db"])], "resources": [reserved("cpus", 1.0, &["web"])]});
        cluster.call_for_agent("RESERVE_RESOURCES", moved);
        for resource in [
            volume("one", 100.0, &["db"]),
            // Each of these is refused.
            volume("one", 50.0, &["db"]),
            volume("large", 5000.0, &["db"]),
            volume("unreserved", 10.0, &[]),
            volume("../out", 10.0, &["db"]),
            disk(10.0),
        ] {
            cluster.call_for_agent("CREATE_VOLUMES", json!({"volumes": [resource]}));
        }
        let one = |megabytes| volume("one", megabytes, &["db"]);
        for addition in [
            disk(5000.0),
            reserved("disk", 10.0, &[]),
            disk(0.0),
            disk(50.0),
        ] {
            cluster.call_for_agent(
                "GROW_VOLUME",
                json!({"volume": one(100.0), "addition": addition}),
            );
        }
        for subtract in [150.0, 0.0, 30.0] {
            let call = json!({"volume": one(150.0), "subtract": {"value": subtract}});
            cluster.call_for_agent("SHRINK_VOLUME", call);
        }
        cluster.read("GET_AGENTS", &["/agents/0/total_resources"]);
        for resource in [
            disk(1000.0),
            one(120.0),
            reserved("cpus", 1.0, &["db", "db/main"]),
        ] {
            cluster.call_for_agent("UNRESERVE_RESOURCES", json!({"resources": [resource]}));
        }
        for resource in [volume("other", 120.0, &["db"]), one(100.0), one(120.0)] {
            cluster.call_for_agent("DESTROY_VOLUMES", json!({"volumes": [resource]}));
        }
        cluster.form("/reserve", "resources", reserved("mem", 512.0, &["db"]));
        cluster.form("/reserve", "other", reserved("mem", 512.0, &["db"]));
        cluster.form("/unreserve", "resources", reserved("mem", 128.0, &["db"]));
        cluster.form("/create-volumes", "volumes", volume("two", 10.0, &["db"]));
        cluster.form("/create-volumes", "volumes", volume("three", 10.0, &["db"]));
        cluster.form("/destroy-volumes", "volumes", volume("two", 10.0, &["db"]));
        cluster.request("GET", "/reserve", "");
        cluster.read("GET_AGENTS", &["/agents/0/total_resources"]);
        let offer = cluster.subscribe("db/main").offer();
        cluster.note("offer", &offer["resources"]);
    });
}

#[test]
fn frameworks_reserve_and_use_volumes() {
    compare(&ALL_PAIRS, |cluster| {
        let db = &mut cluster.subscribe("db");
        let disk = |megabytes| reserved("disk", megabytes, &["db"]);
        let data = |megabytes| volume("data", megabytes, &["db"]);
        for resource in [disk(500.0), disk(50_000.0), reserved("cpus", 1.0, &["web"])] {
            cluster.operate(db, "RESERVE", json!({"resources": [resource]}));
        }
        for resource in [volume("loose", 10.0, &[]), data(100.0), data(10.0)] {
            cluster.operate(db, "CREATE", json!({"volumes": [resource]}));
        }
        cluster.operate(
            db,
            "GROW_VOLUME",
            json!({"volume": data(100.0), "addition": disk(400.0)}),
        );
        launch_with_volume(db, "write", "echo kept > data/file");
        db.wait_for_state("write", "TASK_FINISHED");
        // No reserved disk is free now. Otherwise Apache Mesos would lose the space that this frees.
        cluster.operate(
            db,
            "SHRINK_VOLUME",
            json!({"volume": data(500.0), "subtract": {"value": 350.0}}),
        );
        launch_with_volume(db, "read", "grep kept data/file");
        db.wait_for_state("read", "TASK_FINISHED");
        cluster.operate(db, "UNRESERVE", json!({"resources": [disk(500.0)]}));
        cluster.operate(db, "DESTROY", json!({"volumes": [data(150.0)]}));
        cluster.operate(db, "UNRESERVE", json!({"resources": [disk(500.0)]}));
        cluster.whole_offer(db);

        let unknown = json!({"operation_id": {"value": "unknown"}, "agent_id": cluster.agent_id});
        db.call(json!({"type": "RECONCILE_OPERATIONS", "reconcile_operations": {"operations": [unknown]}}));
        let event = db.wait_for("UPDATE_OPERATION_STATUS", |event| {
            event["update_operation_status"]["status"]["operation_id"]["value"] == "unknown"
        });
        cluster.note(
            "reconciled",
            &event["update_operation_status"]["status"]["state"],
        );
    });
}

#[test]
fn quota_and_weights_limit_offers() {
    compare(&[(Maker::Ours, Maker::Ours)], |cluster| {
        let amounts = |cpus: f64| json!({"cpus": {"value": cpus}, "mem": {"value": 1024.0}});
        for (force, config) in [
            (false, json!({"role": "web", "limits": amounts(2.0)})),
            (
                false,
                json!({"role": "db", "guarantees": amounts(4.0), "limits": amounts(6.0)}),
            ),
            (false, json!({"role": "huge", "guarantees": amounts(99.0)})),
            (true, json!({"role": "huge", "guarantees": amounts(99.0)})),
            (false, json!({"role": "huge", "limits": amounts(99.0)})),
            (
                false,
                json!({"role": "upside", "guarantees": amounts(2.0), "limits": amounts(1.0)}),
            ),
            (false, json!({"role": "negative", "limits": amounts(-1.0)})),
            (false, json!({"role": "*", "limits": amounts(1.0)})),
            (false, json!({"role": "a b", "limits": amounts(1.0)})),
        ] {
            cluster.call(
                "UPDATE_QUOTA",
                json!({"force": force, "quota_configs": [config]}),
            );
        }
        let request = json!({"role": "old", "guarantee": [reserved("cpus", 1.0, &[])]});
        cluster.call("SET_QUOTA", json!({"quota_request": request}));
        cluster.request("POST", "/quota", &request.to_string());
        cluster.request("GET", "/quota", "");
        cluster.read("GET_QUOTA", &[""]);
        cluster.request("DELETE", "/quota/old", "");
        cluster.request("POST", "/quota", &request.to_string());
        cluster.call("REMOVE_QUOTA", json!({"role": "old"}));
        for (role, weight) in [("web", 2.5), ("web", 0.0), ("a b", 1.0)] {
            cluster.call(
                "UPDATE_WEIGHTS",
                json!({"weight_infos": [{"role": role, "weight": weight}]}),
            );
        }
        cluster.request("PUT", "/weights", r#"[{"role": "db", "weight": 3}]"#);
        cluster.request("GET", "/weights", "");
        cluster.read("GET_WEIGHTS", &[""]);

        let mut web = cluster.subscribe("web");
        let offer = web.offer();
        cluster.note("limited offer", &offer["resources"]);
        web.call(json!({"type": "SUPPRESS"}));
        web.launch(
            &offer,
            &[command_task("sleep", &offer, "sleep 600")],
            3600.0,
        );
        web.wait_for_state("sleep", "TASK_RUNNING");
        let below_use = json!({"role": "web", "limits": amounts(0.01)});
        cluster.call("UPDATE_QUOTA", json!({"quota_configs": [below_use]}));
        // The guarantee of `db` is held back.
        let offer = cluster.subscribe("other").offer();
        cluster.note("offer beside a guarantee", &offer["resources"]);
        web.teardown();
    });
}

#[test]
fn machines_are_maintained_and_drained() {
    compare(&ALL_PAIRS, |cluster| {
        let web = &mut cluster.subscribe("web");
        let offer = web.offer();
        web.call(json!({"type": "SUPPRESS"}));
        web.launch(&offer, &[command_task("sleep", &offer, "sleep 600")], 0.0);
        web.wait_for_state("sleep", "TASK_RUNNING");

        let node = json!({"hostname": "node", "ip": "127.0.0.1"});
        let spare = json!({"hostname": "spare"});
        let window = |machines: Value| {
            let start = json!({"nanoseconds": 4_000_000_000_000_000_000_u64});
            json!({"machine_ids": machines, "unavailability": {"start": start}})
        };
        for windows in [
            json!([window(json!([node])), window(json!([node]))]),
            json!([window(json!([]))]),
            json!([window(json!([{}]))]),
            json!([window(json!([{"ip": "nonsense"}]))]),
            json!([window(json!([node, spare]))]),
        ] {
            cluster.call(
                "UPDATE_MAINTENANCE_SCHEDULE",
                json!({"schedule": {"windows": windows}}),
            );
        }
        web.call(json!({"type": "REVIVE"}));
        let event = web.wait_for("INVERSE_OFFERS", |_| true);
        let inverse = &event["inverse_offers"]["inverse_offers"][0];
        cluster.note("inverse offer", &inverse["unavailability"]);
        web.call(
            json!({"type": "ACCEPT_INVERSE_OFFERS", "accept_inverse_offers": {
                "inverse_offer_ids": [inverse["id"]], "filters": {"refuse_seconds": 3600.0},
            }}),
        );
        let offer = offer_where(web, |_| true);
        cluster.note("offer", &offer["unavailability"]);
        for (kind, machine) in [
            ("START_MAINTENANCE", json!({"hostname": "unknown"})),
            ("STOP_MAINTENANCE", spare.clone()),
            ("START_MAINTENANCE", spare.clone()),
            ("START_MAINTENANCE", spare.clone()),
        ] {
            cluster.call(kind, json!({"machines": [machine]}));
        }
        // A machine that is down must stay in the schedule.
        cluster.request("POST", "/maintenance/schedule", "{}");
        cluster.read("GET_MAINTENANCE_STATUS", &[""]);
        cluster.request("GET", "/maintenance/status", "");
        cluster.request("POST", "/machine/up", &json!([spare]).to_string());
        cluster.request("GET", "/maintenance/schedule", "");
        cluster.read("GET_MAINTENANCE_SCHEDULE", &[""]);
        cluster.call_for_agent("DRAIN_AGENT", json!({}));
        cluster.request("POST", "/maintenance/schedule", "{}");

        let flags = ["/agents/0/deactivated", "/agents/0/drain_info/config"];
        for kind in [
            "REACTIVATE_AGENT",
            "DEACTIVATE_AGENT",
            "DEACTIVATE_AGENT",
            "REACTIVATE_AGENT",
        ] {
            cluster.call_for_agent(kind, json!({}));
            cluster.read("GET_AGENTS", &flags);
        }
        for kind in ["DRAIN_AGENT", "DEACTIVATE_AGENT", "REACTIVATE_AGENT"] {
            cluster.call(kind, json!({"agent_id": {"value": "unknown"}}));
        }
        cluster.call_for_agent("DRAIN_AGENT", json!({"max_grace_period": {"seconds": 1}}));
        cluster.read("GET_AGENTS", &flags);
        let status = web.wait_for_state("sleep", "TASK_KILLED");
        cluster.note("drained task", &status["reason"]);
    });
}
