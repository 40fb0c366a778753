//! Several teams on one scheduler: rules, the audit log, and roles of groups.

use std::fs;

use serde_json::{Value, json};
use tests::http::{self, Answer, Connection};

use super::{QUICK, ServiceCluster, assert_has, eventually, start_scheduler, subscribed};

/// The headers with which `ann:one` and `ops:two` log in.
const ANN: (&str, &str) = ("Authorization", "Basic YW5uOm9uZQ==");
const OPS: (&str, &str) = ("Authorization", "Basic b3BzOnR3bw==");

impl ServiceCluster {
    pub(super) fn restart_scheduler_with(&mut self, flags: &[&str]) {
        self.scheduler.terminate();
        self.scheduler = start_scheduler(&self.cluster, "scheduler", flags);
        self.address = tests::cluster::address(&self.scheduler);
    }

    /// Makes a request such as `GET /v2/apps`.
    fn call_as(&self, login: (&str, &str), call: &str, body: &Value) -> Answer {
        let (method, path) = call.split_once(' ').unwrap();
        let headers = [login, ("Content-Type", "application/json")];
        http::call(
            self.address,
            method,
            path,
            &headers,
            body.to_string().as_bytes(),
        )
    }
}

/// Returns rules by which `ann` has these groups, and `ops` everything.
fn rules(groups: &[&str]) -> String {
    let ann = json!({"values": ["ann"]});
    let ops = json!({"principals": {"values": ["ops"]}, "groups": {"type": "ANY"}});
    let groups = json!([ops, {"principals": ann, "groups": {"values": groups}}]);
    let users = json!([{"principals": {"type": "ANY"}, "users": {"type": "ANY"}}]);
    json!({"permissive": false, "view_groups": groups, "change_groups": groups, "deploy_as_users": users}).to_string()
}

fn refusals_have_facts_and_name_no_other_team(site: &ServiceCluster) {
    let deploy = |login, name: &str, port: u16| {
        let service = json!({"service": name, "command": "true", "instances": 0, "ports": [{"publish": port}]});
        site.call_as(login, "POST /v1/workloads", &json!([service]))
            .json()
    };
    let facts = |refusal: Value| json!([refusal["code"], refusal["workload"], refusal["path"]]);
    assert_eq!(
        facts(deploy(ANN, "shop/low", 80)),
        json!(["forbidden", "shop/low", "(0)/ports(0)"])
    );
    assert_eq!(
        facts(deploy(ANN, "blog/new", 27_399)),
        json!(["forbidden", "blog/new", "(0)"])
    );

    deploy(OPS, "blog/front", 27_399);
    let taken = deploy(ANN, "shop/front", 27_399).to_string();
    assert!(
        taken.contains("a service of another team has that port") && !taken.contains("blog"),
        "{taken}"
    );
    assert_has(
        &deploy(OPS, "shop/front", 27_399).to_string(),
        "'blog/front' has that port",
    );
    // Marathon's clients fail on keys that they don't know.
    assert_eq!(
        site.call_as(ANN, "GET /v2/apps/none", &Value::Null)
            .json()
            .get("code"),
        None
    );
}

#[test]
fn rules_hold_in_all_apis_events_and_pages() {
    let mut site = ServiceCluster::start(27_300);
    let folder = site.cluster.folder.path();
    let (logins, acls) = (folder.join("logins"), folder.join("acls.json"));
    fs::write(&logins, "ann one\nops two\n").unwrap();
    fs::write(&acls, rules(&["shop"])).unwrap();
    site.restart_scheduler_with(&[
        &format!("--http_credentials={}", logins.display()),
        &format!("--acls=file://{}", acls.display()),
        "--authenticate_http_readonly",
        "--authenticate_http_readwrite",
    ]);
    let none = Value::Null;
    eventually("it leads", || {
        site.call_as(OPS, "GET /v2/apps", &none).status == 200
    });
    let mut events = Connection::open(site.address);
    events.request("GET", "/v2/events", &[ANN], b"");
    assert_eq!(events.stream_head().status, 200);

    let app = |id: &str| json!({"id": id, "cmd": "sleep 600", "instances": 0});
    let job = |name: &str| json!({"name": name, "command": "true", "schedule": "R1/2099-01-01T00:00:00Z/PT1H"});
    let short = |name: &str| json!({"service": name, "command": "sleep 600", "instances": 0});
    for (login, group) in [(OPS, "blog"), (ANN, "shop")] {
        let secret = format!("PUT /v1/secrets/{group}/key");
        let upload = format!("PUT /v1/uploads/{group}/{}-512", "a".repeat(64));
        for (call, body) in [
            ("POST /v2/apps", app(&format!("{group}/app"))),
            ("POST /scheduler/iso8601", job(&format!("{group}/job"))),
            ("POST /v1/workloads", short(&format!("{group}/web"))),
            (secret.as_str(), json!("hunter2")),
            (upload.as_str(), json!("the first part")),
        ] {
            if group == "blog" {
                let refused = site.call_as(ANN, call, &body);
                assert_eq!(refused.status, 403, "{call}: {}", refused.text());
            }
            let answer = site.call_as(login, call, &body);
            assert!(answer.status < 300, "{call}: {}", answer.text());
        }
    }

    for path in [
        "/",
        "/services",
        "/jobs",
        "/deployments",
        "/v1/workloads",
        "/v1/secrets",
        "/v2/apps",
        "/v2/groups",
        "/scheduler/jobs",
    ] {
        let call = format!("GET {path}");
        let seen = site.call_as(ANN, &call, &none).text();
        assert!(
            seen.contains("shop/") && !seen.contains("blog"),
            "{path}: {seen}"
        );
        assert_has(&site.call_as(OPS, &call, &none).text(), "blog/");
    }
    for (call, status) in [
        ("GET /ui/blog/web", 404),
        ("GET /ui/blog", 404),
        ("GET /v1/addresses/blog/web", 404),
        ("GET /v1/definitions/blog/web", 404),
        ("DELETE /v2/apps/blog/app", 404),
        ("PUT /scheduler/job/blog/job", 400),
        ("DELETE /v1/secrets/blog/key", 403),
        ("GET /v1/unknown", 403),
        ("GET /evacuate/S0", 403),
        ("POST /v1/evacuate/S0", 403),
    ] {
        assert_eq!(site.call_as(ANN, call, &none).status, status, "{call}");
    }
    refusals_have_facts_and_name_no_other_team(&site);
    assert_eq!(site.call_as(OPS, "GET /v1/evacuate/S0", &none).status, 200);
    let history = site.call_as(ANN, "GET /v1/history/shop/web", &none).json();
    assert_eq!(history[0]["author"], "ann");

    site.call_as(OPS, "POST /v1/trigger/blog/job", &json!({}));
    let mut output = String::new();
    eventually("the output of a run can be read", || {
        let status = site
            .call_as(OPS, "GET /v1/workloads/blog/job", &none)
            .json();
        let task = status["runs"][0]["task_id"].as_str().unwrap_or_default();
        output = format!("GET /output/blog/job?task={task}&file=stdout");
        site.call_as(OPS, &output, &none).status == 200
    });
    assert_eq!(site.call_as(ANN, &output, &none).status, 404);

    let mut read_until = |words| {
        let mut seen = String::new();
        while !seen.contains(words) {
            seen += &String::from_utf8(events.chunk().unwrap()).unwrap();
        }
        seen
    };
    let seen = read_until("shop/web");
    assert!(!seen.contains("blog"), "{seen}");

    // New rules also apply to the open stream.
    fs::write(&acls, rules(&["shop", "blog"])).unwrap();
    eventually("the rules are read again", || {
        site.call_as(ANN, "GET /ui/blog/web", &none).status == 200
    });
    assert_eq!(
        site.call_as(ANN, "POST /v2/apps", &app("blog/new")).status,
        201
    );
    read_until("blog/new");

    site.call_as(ANN, "DELETE /v1/secrets/a%0Aforged", &none);
    for words in [
        &["audit: refused", "ann", "define blog/app", "change_groups"][..],
        &["audit: a client", "ops", "PUT /v1/secrets/blog/key"],
        &["audit: a client", "ann", "define shop/job"],
        &["audit: refused", "ann", "forged"],
    ] {
        site.scheduler.wait_for_lines(1, words);
    }
    assert!(!site.scheduler.printed().contains("hunter2"));
}

#[test]
fn a_group_gets_a_role_with_quota_and_keeps_its_volumes() {
    let mut site = ServiceCluster::start(27_400);
    let database = |name| {
        format!(
            "service: {name}\ncommand: sleep 600\nvolumes: [{{path: data, size: 10MB}}]\n{QUICK}"
        )
    };
    site.deploy(0, &database("shop/old"));
    let history = site.get("/v1/history/shop/old");
    assert_eq!(history[0]["author"], "127.0.0.1");
    let volume = site.get("/v1/volumes")[0]["id"].clone();
    assert!(volume.is_string());

    site.restart_scheduler_with(&["--group_roles=shop=eng/shop,blog=blog"]);
    subscribed(&site.scheduler);
    site.mesos(0, "quota set blog --limit=cpus:0.1", "");
    let blog =
        json!({"id": "blog/web", "cmd": "sleep 600", "cpus": 0.1, "mem": 32, "instances": 2});
    assert_eq!(site.call("POST", "/v2/apps", &blog).status, 201);
    eventually("the master has the new address", || {
        let state = site.cluster.get("/state");
        state["frameworks"][0]["webui_url"] == format!("http://{}", site.address)
    });
    site.mesos(0, "restart shop/old", "");
    site.deploy(0, &database("shop/new"));

    let running = || {
        let state = site.cluster.get("/state");
        let tasks = state["frameworks"][0]["tasks"].as_array().unwrap().iter();
        let describe = |it: &Value| format!("{} {}", it["name"], it["role"]).replace('"', "");
        let mut tasks = Vec::from_iter(tasks.map(describe));
        tasks.sort();
        tasks
    };
    let expected = ["new.shop eng/shop", "old.shop scheduler", "web.blog blog"];
    assert_eq!(running(), expected);
    assert_eq!(site.get("/v1/volumes")[1]["id"], volume);
    site.mesos(0, "quota remove blog", "");
    eventually("the second instance starts", || running().len() == 4);

    site.mesos(0, "remove shop/new --destroy-volumes", "");
    eventually("the reservation is returned", || {
        site.cluster.get("/state")["slaves"][0]["reserved_resources"]["eng/shop"].is_null()
    });
}

#[test]
fn a_changed_limit_applies_to_the_next_request() {
    let mut site = ServiceCluster::start(31_900);
    site.restart_scheduler_with(&["--group_roles=shop=teams/shop"]);
    subscribed(&site.scheduler);
    eventually("the scheduler has the team's limits", || {
        site.get("/v1/teams").to_string().contains("shop")
    });
    for (limit, name, status) in [(1, "a", 403), (1000, "b", 201), (1, "c", 403)] {
        let quota =
            json!({"role": "teams/shop", "limits": {"unpreemptible_cpus": {"value": limit}}});
        let call = json!({"type": "UPDATE_QUOTA", "update_quota": {"quota_configs": [quota]}});
        assert_eq!(
            http::post(site.cluster.address, "/api/v1", &call).status,
            200
        );
        let app = json!({"id": format!("shop/{name}"), "cmd": "sleep 600", "cpus": 50});
        let answer = site.call("POST", "/v2/apps", &app);
        assert_eq!(answer.status, status, "{name}: {}", answer.text());
    }
}
