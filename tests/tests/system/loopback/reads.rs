//! Tests the paths, methods, parameters and media types of the master's read endpoints. The
//! contents are tested with the views.

use std::net::SocketAddr;

use serde_json::{Value, json};
use tests::cluster::{Cluster, metric};
use tests::http::{self, Connection};
use tests::scheduler::{Scheduler, command_task, framework_info};

const JSON: (&str, &str) = ("Content-Type", "application/json");

/// Sends an operator call to the longer path that some clients use.
fn call(master: SocketAddr, body: &Value) -> http::Answer {
    http::post(master, "/api/v1/operator", body)
}

fn ids(tasks: &Value) -> Vec<&str> {
    let tasks = tasks["tasks"].as_array().unwrap();
    tasks
        .iter()
        .map(|task| task["id"].as_str().unwrap())
        .collect()
}

/// Acknowledges updates until `count` tasks are running.
fn wait_until_running(scheduler: &mut Scheduler, mut count: usize) {
    while count > 0 {
        let update = scheduler.wait_for("UPDATE", |_| true);
        let status = &update["update"]["status"];
        count -= usize::from(status["state"] == "TASK_RUNNING");
        let answer = scheduler.call(json!({
            "type": "ACKNOWLEDGE",
            "acknowledge": {
                "agent_id": status["agent_id"],
                "task_id": status["task_id"],
                "uuid": status["uuid"],
            },
        }));
        assert_eq!(answer.status, 202, "{}", answer.text());
    }
}

#[test]
fn read_endpoints_work_under_all_their_names() {
    let cluster = Cluster::master(&["--cluster=reads", "--weights=heavy=2"]);
    for path in [
        "state",
        "state-summary",
        "slaves",
        "frameworks",
        "tasks",
        "roles",
    ] {
        for path in [
            format!("/{path}"),
            format!("/master/{path}"),
            format!("/{path}/"),
        ] {
            let answer = http::get(cluster.address, &path);
            assert_eq!(answer.status, 200, "{path}");
            assert_eq!(
                answer.header("content-type"),
                Some("application/json"),
                "{path}"
            );
            assert!(answer.json().is_object(), "{path}");
        }
        for method in ["OPTIONS", "POST", "PUT"] {
            let answer = http::call(cluster.address, method, &format!("/{path}"), &[], b"");
            assert_eq!(answer.status, 200, "{method} /{path}");
        }
        let answer = http::get(cluster.address, &format!("/{path}.json"));
        assert_eq!(
            (answer.status, answer.text().as_str()),
            (404, "404 Not Found.")
        );
    }
    assert_eq!(cluster.get("/state")["cluster"], "reads");
    assert_eq!(
        cluster.get("/weights"),
        json!([{"weight": 2.0, "role": "heavy"}])
    );
    for path in ["/quota", "/maintenance/schedule", "/maintenance/status"] {
        assert_eq!(cluster.get(path), json!({}), "{path}");
    }
    let script = http::get(cluster.address, "/master/state?jsonp=cb");
    assert_eq!(script.header("content-type"), Some("text/javascript"));
    assert!(script.text().starts_with("cb({"), "{}", script.text());
}

#[test]
fn health_and_redirect_work_for_monitoring() {
    let cluster = Cluster::master(&[]);
    for method in ["GET", "HEAD"] {
        let health = http::call(cluster.address, method, "/master/health", &[], b"");
        assert_eq!((health.status, health.body.len()), (200, 0));
        let redirect = http::call(cluster.address, method, "/redirect", &[], b"");
        assert_eq!(redirect.status, 307);
        let port = cluster.address.port();
        let location = redirect.header("location").unwrap();
        assert!(
            location.starts_with("//") && location.ends_with(&format!(":{port}")),
            "{location}"
        );
    }
    assert_eq!(
        http::get(cluster.address, "/master/redirect/state").status,
        404
    );
}

#[test]
fn wrong_methods_and_empty_bodies_are_refused() {
    let cluster = Cluster::master(&[]);
    for (method, path, status) in [
        ("PUT", "/weights", 400),
        ("POST", "/weights", 405),
        ("POST", "/quota", 400),
        ("DELETE", "/quota", 400),
        ("POST", "/maintenance/schedule", 400),
        ("POST", "/maintenance/status", 405),
        ("GET", "/teardown", 405),
    ] {
        let answer = http::call(cluster.address, method, path, &[], b"");
        assert_eq!(answer.status, status, "{method} {path}");
        assert_eq!(
            answer.header("allow").is_some(),
            status == 405,
            "{method} {path}"
        );
        assert!(!answer.text().is_empty(), "{method} {path}");
    }
}

#[test]
fn tasks_are_listed_by_parameters_and_end_with_their_framework() {
    let cluster = Cluster::start();
    let mut scheduler = Scheduler::subscribe(cluster.address, &framework_info("reads"));
    let offer = scheduler.offer();
    let tasks = ["first", "second"].map(|id| command_task(id, &offer, "sleep 100"));
    scheduler.launch(&offer, &tasks, 0.0);
    wait_until_running(&mut scheduler, tasks.len());
    let frameworks = cluster.get("/frameworks");
    let framework = frameworks["frameworks"][0]["id"]
        .as_str()
        .unwrap()
        .to_owned();
    let get = |query: &str| cluster.get(&format!("/tasks?{query}"));
    assert_eq!(ids(&get("limit=-1")).len(), 2);
    assert_eq!(ids(&get("limit=nonsense")).len(), 2);
    assert_eq!(ids(&get("limit=1")).len(), 1);
    assert_eq!(ids(&get("limit=0")).len(), 0);
    assert_eq!(ids(&get("offset=1")).len(), 1);
    assert_eq!(ids(&get("offset=2&limit=10")).len(), 0);
    assert_eq!(ids(&get("offset=-1")).len(), 0);
    assert_eq!(ids(&get("task_id=second")), ["second"]);
    assert_eq!(
        ids(&get(&format!("task_id=first&framework_id={framework}"))),
        ["first"]
    );
    assert_eq!(ids(&get("framework_id=none")).len(), 0);
    let newest_first = get("order=desc");
    let mut oldest_first = ids(&newest_first);
    oldest_first.reverse();
    assert_eq!(ids(&get("order=asc")), oldest_first);

    let one = cluster.get(&format!("/frameworks?framework_id={framework}"));
    assert_eq!(one["frameworks"].as_array().unwrap().len(), 1);
    assert_eq!(
        cluster.get("/frameworks?framework_id=x")["frameworks"],
        json!([])
    );
    assert_eq!(cluster.get("/slaves?slave_id=x")["slaves"], json!([]));

    let teardown = |body: &str| {
        http::call(
            cluster.address,
            "POST",
            "/master/teardown",
            &[],
            body.as_bytes(),
        )
    };
    let unknown = teardown("frameworkId=x");
    assert_eq!(
        (unknown.status, unknown.text().as_str()),
        (400, "No framework found with specified ID")
    );
    let missing = teardown("framework=x");
    assert_eq!(
        (missing.status, missing.text().as_str()),
        (
            400,
            "Missing 'frameworkId' query parameter in the request body"
        )
    );
    assert_eq!(teardown(&format!("frameworkId={framework}")).status, 200);
    let ended = cluster.get("/frameworks");
    assert_eq!(ended["frameworks"], json!([]));
    let completed = &ended["completed_frameworks"][0]["completed_tasks"];
    assert_eq!(completed.as_array().unwrap().len(), 2);
}

#[test]
fn every_operator_read_call_has_a_response_of_its_type() {
    let cluster = Cluster::start();
    let names = [
        "GET_HEALTH",
        "GET_FLAGS",
        "GET_VERSION",
        "GET_METRICS",
        "GET_LOGGING_LEVEL",
        "GET_STATE",
        "GET_AGENTS",
        "GET_FRAMEWORKS",
        "GET_EXECUTORS",
        "GET_OPERATIONS",
        "GET_TASKS",
        "GET_ROLES",
        "GET_WEIGHTS",
        "GET_MASTER",
        "GET_MAINTENANCE_STATUS",
        "GET_MAINTENANCE_SCHEDULE",
        "GET_QUOTA",
    ];
    for name in names {
        let body = json!({"type": name, "get_metrics": {}});
        let answer = call(cluster.address, &body);
        assert_eq!(answer.status, 200, "{name}: {}", answer.text());
        assert_eq!(
            answer.header("content-type"),
            Some("application/json"),
            "{name}"
        );
        let answer = answer.json();
        assert_eq!(answer["type"], name);
        // The response omits the list of weights if there are none.
        let shown = answer[name.to_lowercase()].is_object();
        assert_eq!(shown, name != "GET_WEIGHTS", "{name}: {answer}");

        let headers = [JSON, ("Accept", "application/x-protobuf")];
        let body = body.to_string();
        let binary = http::call(
            cluster.address,
            "POST",
            "/api/v1",
            &headers,
            body.as_bytes(),
        );
        assert_eq!(
            binary.header("content-type"),
            Some("application/x-protobuf"),
            "{name}"
        );
        // The first field is the type, a varint.
        assert_eq!(binary.body.first(), Some(&8), "{name}");
    }
    let agents = call(cluster.address, &json!({"type": "GET_AGENTS"})).json();
    assert_eq!(agents["get_agents"]["agents"][0]["active"], true);
}

#[test]
fn empty_responses_have_no_content_type() {
    let cluster = Cluster::master(&[]);
    let set = json!({
        "type": "SET_LOGGING_LEVEL",
        "set_logging_level": {"level": 1, "duration": {"nanoseconds": 1_000_000}},
    });
    let answer = call(cluster.address, &set);
    assert_eq!((answer.status, answer.body.len()), (200, 0));
    assert_eq!(answer.header("content-length"), Some("0"));
    assert_eq!(answer.header("content-type"), None);

    let gone = json!({"type": "MARK_AGENT_GONE", "mark_agent_gone": {"agent_id": {"value": "x"}}});
    let gone = call(cluster.address, &gone);
    assert_eq!(
        (gone.status, gone.text().as_str()),
        (404, "Agent 'x' not found")
    );
}

#[test]
fn the_old_endpoints_change_what_they_show_for_good() {
    let mut cluster = Cluster::master(&[]);
    let machine = json!({"hostname": "a", "ip": "10.0.0.1"});
    let window = json!({"machine_ids": [machine], "unavailability": {"start": {"nanoseconds": 1}}});
    let schedule = json!({"windows": [window]});
    let weights = json!([{"role": "a/b", "weight": 2.0}]);
    let cpus = json!({"name": "cpus", "type": "SCALAR", "scalar": {"value": 1.0}});
    let change = |cluster: &Cluster, method, path, body: &Value| {
        let answer = http::call(
            cluster.address,
            method,
            path,
            &[],
            body.to_string().as_bytes(),
        );
        assert_eq!(answer.status, 200, "{method} {path}: {}", answer.text());
    };
    change(&cluster, "PUT", "/weights", &weights);
    change(
        &cluster,
        "POST",
        "/quota",
        &json!({"role": "a/b", "guarantee": [cpus], "force": true}),
    );
    change(&cluster, "POST", "/master/maintenance/schedule", &schedule);
    change(&cluster, "POST", "/machine/down", &json!([machine]));

    cluster.restart_master();
    assert_eq!(cluster.get("/weights"), weights);
    assert_eq!(
        cluster.get("/quota")["configs"][0]["limits"],
        json!({"cpus": {"value": 1.0}})
    );
    assert_eq!(cluster.get("/maintenance/schedule"), schedule);
    assert_eq!(
        cluster.get("/maintenance/status"),
        json!({"down_machines": [machine]})
    );

    change(&cluster, "DELETE", "/master/quota/a/b", &Value::Null);
    change(&cluster, "POST", "/machine/up", &json!([machine]));
    for path in ["/quota", "/maintenance/schedule", "/maintenance/status"] {
        assert_eq!(cluster.get(path), json!({}), "{path}");
    }
}

#[test]
fn the_old_endpoints_reserve_resources() {
    let cluster = Cluster::start();
    let agent = cluster.get("/slaves")["slaves"][0]["id"].take();
    let post = |path, cpus: u32| {
        let resource = json!({
            "name": "cpus", "type": "SCALAR", "scalar": {"value": cpus},
            "role": "db", "reservation": {},
        });
        let form = format!("slaveId={}&resources=[{resource}]", agent.as_str().unwrap());
        http::call(cluster.address, "POST", path, &[], form.as_bytes()).status
    };
    let reserved = || cluster.get("/slaves")["slaves"][0]["reserved_resources"].take();
    assert_eq!((post("/reserve", 9), post("/reserve", 2)), (409, 202));
    assert_eq!(reserved()["db"]["cpus"], 2.0);
    assert_eq!((post("/unreserve", 2), reserved()), (202, json!({})));
}

#[test]
fn operators_receive_events() {
    let cluster = Cluster::start();
    let mut stream = Connection::open(cluster.address);
    stream.request("POST", "/api/v1", &[JSON], br#"{"type":"SUBSCRIBE"}"#);
    assert_eq!(stream.stream_head().status, 200);
    let mut event = || {
        let chunk = stream.chunk().unwrap();
        let text = String::from_utf8(chunk).unwrap();
        let (length, record) = text.split_once('\n').unwrap();
        assert_eq!(length.parse::<usize>().unwrap(), record.len());
        serde_json::from_str::<Value>(record).unwrap()
    };
    let subscribed = event();
    assert_eq!(subscribed["type"], "SUBSCRIBED");
    let state = &subscribed["subscribed"]["get_state"];
    assert_eq!(state["get_agents"]["agents"].as_array().unwrap().len(), 1);
    assert_eq!(subscribed["subscribed"]["heartbeat_interval_seconds"], 15.0);
    assert_eq!(event(), json!({"type": "HEARTBEAT"}));

    let scheduler = Scheduler::subscribe(cluster.address, &framework_info("watched"));
    let added = event();
    assert_eq!(added["type"], "FRAMEWORK_ADDED");
    assert_eq!(
        added["framework_added"]["framework"]["framework_info"]["name"],
        "watched"
    );
    scheduler.teardown();
    assert_eq!(event()["type"], "FRAMEWORK_REMOVED");
}

/// Each call is a batch of its own, so the master soon publishes snapshots only on demand.
#[test]
fn a_busy_master_shows_what_it_has_answered() {
    let cluster = Cluster::master(&[]);
    let mut scheduler = Scheduler::subscribe(cluster.address, &framework_info("busy"));
    let tasks = json!([{"task_id": {"value": "unknown"}}]);
    let reconcile = json!({"type": "RECONCILE", "reconcile": {"tasks": tasks}});
    for count in 1..=900 {
        assert_eq!(scheduler.call(reconcile.clone()).status, 202);
        scheduler.status("unknown");
        if count % 150 == 0 {
            let shown = metric(cluster.address, "master/messages_reconcile_tasks");
            assert_eq!(shown, f64::from(count));
        }
    }
}
