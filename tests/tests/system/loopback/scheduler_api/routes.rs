//! The parts of Marathon's and Chronos' APIs that the published clients don't reach.

use serde_json::json;
use tests::http;

use super::{ServiceCluster, assert_has, eventually};

#[test]
fn errors_and_warnings_have_marathons_form() {
    let site = ServiceCluster::start(29_500);
    let wrong = site.call(
        "POST",
        "/v2/apps",
        &json!({"id": "a", "cmd": "x", "healthChecks": [{"port": "x"}]}),
    );
    assert_eq!(
        (wrong.status, &wrong.json()["details"][0]["path"]),
        (422, &json!("/healthChecks(0)/port"))
    );
    assert_eq!(
        http::call(site.address, "POST", "/v2/apps", &[], b"{").status,
        400
    );
    assert_eq!(
        http::get(site.address, "/v2/apps/a").json()["message"],
        "App '/a' does not exist"
    );
    assert_eq!(
        site.call("PATCH", "/v2/apps/a", &json!({"cmd": "x"}))
            .status,
        404
    );
    assert_eq!(site.call("POST", "/v2/pods", &json!({})).status, 422);
    assert_eq!(http::get(site.address, "/v1/scheduler/job/a").status, 400);

    let repeated =
        br#"{"id": "b", "cmd": "x", "cmd": "y", "instances": 0, "dependencies": ["bd"]}"#;
    let repeated = http::call(site.address, "POST", "/v2/apps", &[], repeated);
    assert_has(repeated.header("warning").unwrap(), "/cmd is set twice");
    let printed = site.deploy(0, "service: cache\ncommand: x\ninstances: 0\nafter: bd");
    assert_has(&printed, "after names 'bd'");
    assert_has(&site.mesos(1, "status cahce", ""), "Did you mean 'cache'?");

    let mut events = http::Connection::open(site.address);
    events.request("GET", "/v2/events", &[], b"");
    assert_eq!(events.stream_head().status, 200);
    tests::cluster::wait_for_metric(site.address, "scheduler/event_streams", |it| it == 1.0);

    let app = json!({"id": "a", "cmd": "x", "cpus": 1000, "lables\r\n": {}});
    let created = site.call("POST", "/v2/apps/", &app);
    assert_eq!(created.status, 201);
    assert_has(created.header("warning").unwrap(), "did you mean 'labels'?");
    assert_eq!(site.call("POST", "/v2/apps", &app).status, 409);
    let locked = site.call("PUT", "/v2/apps//a?force=False", &json!({"instances": 0}));
    assert_eq!(
        (locked.status, &locked.json()["deployments"]),
        (409, &created.json()["deployments"])
    );
    assert_eq!(site.get("/v2/queue")["queue"][0]["count"], 1);
    assert_eq!(site.get("/v2/plugins"), json!({"plugins": []}));
    assert_has(&http::get(site.address, "/").text(), "in progress");
}

#[test]
fn a_group_is_replaced_as_a_whole_and_its_export_deploys_unchanged() {
    let site = ServiceCluster::start(29_600);
    let app = |id: &str| json!({"id": id, "cmd": "x", "instances": 0, "labels": {"tier": id}});
    let group = json!({"id": "shop", "apps": [app("a"), app("b")], "groups": [{"id": "db", "apps": [app("c")]}]});
    assert_eq!(site.call("POST", "/v2/groups", &group).status, 201);
    site.wait_for_deployments();
    assert_eq!(
        site.call(
            "PUT",
            "/v2/groups/shop",
            &json!({"id": "shop", "apps": [app("b")]})
        )
        .status,
        200
    );
    site.wait_for_deployments();
    let ids = |query: &str| {
        let apps = site.get(&format!("/v2/apps?{query}"));
        json!(Vec::from_iter(
            apps["apps"].as_array().unwrap().iter().map(|it| &it["id"])
        ))
    };
    assert_eq!(ids(""), json!(["/shop/b", "/shop/db/c"]));
    assert_eq!(ids("label=tier%20in%20(a,c),tier"), json!(["/shop/db/c"]));
    let within = site.get("/v2/apps/shop/db/*");
    assert_eq!(within["*"][0]["id"], "/shop/db/c");
    assert_eq!(site.get("/v2/apps/*")["*"][0]["id"], "/shop/b");
    let printed = site.deploy(0, &site.get("/v2/groups").to_string());
    assert_eq!(
        (
            printed.matches("unchanged").count(),
            printed.contains("warning")
        ),
        (2, false),
        "{printed}"
    );
    assert_eq!(
        site.call("DELETE", "/v2/groups/shop", &json!(null)).status,
        200
    );
    assert_eq!(site.get("/v2/groups")["groups"], json!([]));
}

#[test]
fn a_group_returns_to_a_version_and_apps_have_statistics() {
    let site = ServiceCluster::start(30_300);
    let app = |id: &str, count: u8| json!({"id": id, "cmd": "exec sleep 600", "cpus": 0.1, "instances": count});
    let put = |body: serde_json::Value| {
        let answer = site.call("PUT", "/v2/groups/shop", &body);
        assert_eq!(answer.status, 200, "{}", answer.text());
        site.wait_for_deployments();
        answer.json()["version"].take()
    };
    let first = put(json!({"apps": [app("a", 1)]}));
    let second = put(json!({"apps": [app("a", 2), app("b", 0)]}));
    assert_eq!(site.get("/v2/groups/shop/versions"), json!([second, first]));
    let then = site.get(&format!(
        "/v2/groups/shop/versions/{}",
        first.as_str().unwrap()
    ));
    assert_eq!(then["apps"][0]["instances"], 1);
    assert!(then["apps"][1].is_null());

    let stats = &site.get("/v2/apps/shop/a?embed=app.taskStats")["app"]["taskStats"];
    assert_eq!(stats["totalSummary"]["stats"]["counts"]["running"], 2);
    assert_eq!(
        stats["startedAfterLastScaling"]["stats"]["counts"]["running"],
        1
    );

    let third = put(json!({"version": first}));
    let apps = &site.get("/v2/apps")["apps"];
    assert_eq!(
        (&apps[0]["tasksRunning"], &apps[1]),
        (&json!(1), &json!(null))
    );
    // The versions that had the removed app can't be restored.
    assert_eq!(site.get("/v2/groups/shop/versions"), json!([third]));
    let gone = site.call("PUT", "/v2/groups/shop", &json!({"version": second}));
    assert_eq!(gone.status, 404);
}

#[test]
fn an_update_of_a_group_keeps_at_any_depth_what_it_does_not_list() {
    let site = ServiceCluster::start(28_100);
    let app = |id: &str| json!({"id": id, "cmd": "x", "instances": 0});
    let ids_after = |groups: serde_json::Value| {
        let answer = site.call("PUT", "/v2/groups/shop", &json!({"groups": groups}));
        assert_eq!(answer.status, 200, "{}", answer.text());
        site.wait_for_deployments();
        let apps = site.get("/v2/apps")["apps"].take();
        let ids = apps
            .as_array()
            .unwrap()
            .iter()
            .map(|it| it["id"].as_str().unwrap());
        Vec::from_iter(ids).join(" ")
    };
    let data =
        json!({"id": "data", "apps": [app("a")], "groups": [{"id": "old", "apps": [app("b")]}]});
    let front = json!({"id": "front", "dependencies": ["../data"], "apps": [app("c")]});
    let all = ids_after(json!([data, front]));
    assert_eq!(all, "/shop/data/a /shop/data/old/b /shop/front/c");
    assert_eq!(ids_after(json!([{"id": "data"}, {"id": "front"}])), all);
    assert_eq!(
        site.get("/v2/groups/shop/front")["dependencies"],
        json!(["/shop/data"])
    );
    assert_eq!(
        ids_after(json!([{"id": "data", "apps": []}])),
        "/shop/data/old/b"
    );
    assert_eq!(ids_after(json!([{"id": "data", "groups": []}])), "");
}

#[test]
fn a_stopped_instance_is_listed_with_its_volume_and_can_be_wiped() {
    let site = ServiceCluster::start(28_200);
    let volume = json!({"containerPath": "data", "mode": "RW", "persistent": {"size": 10}});
    let app =
        json!({"cmd": "exec sleep 600", "portDefinitions": [], "container": {"volumes": [volume]}});
    let task_after = |body: &serde_json::Value| {
        assert!(site.call("PUT", "/v2/apps/db", body).status < 300);
        site.wait_for_deployments();
        site.get("/v2/apps/db/tasks")["tasks"][0].take()
    };
    let (running, stopped) = (task_after(&app), task_after(&json!({"instances": 0})));
    assert_eq!(running["localVolumes"][0]["containerPath"], "data");
    assert_eq!(
        (&stopped["localVolumes"], &stopped["state"]),
        (&running["localVolumes"], &json!("TASK_KILLED"))
    );
    // An update that leaves the app out keeps its volume for the app's return.
    site.call("PUT", "/v2/groups", &json!({"apps": []}));
    site.wait_for_deployments();
    assert_eq!(site.get("/v2/apps")["apps"], json!([]));
    assert_eq!(task_after(&app)["localVolumes"], running["localVolumes"]);

    let stopped = task_after(&json!({"instances": 0}));
    let path = format!(
        "/v2/apps/db/tasks/{}?wipe=true",
        stopped["id"].as_str().unwrap()
    );
    assert_eq!(site.call("DELETE", &path, &json!(null)).status, 200);
    eventually("the instance is gone", || {
        site.get("/v2/tasks")["tasks"] == json!([])
    });
}

#[test]
fn a_one_off_runs_each_time_that_it_is_posted_and_gets_its_arguments() {
    let site = ServiceCluster::start(28_300);
    let (path, file) = (
        "/v1/scheduler/job/Report%20%231",
        site.cluster.folder.path().join("out"),
    );
    let command = format!("printf '<%s>' >> {} a # note\n", file.display());
    let job = json!({"name": "Report #1", "command": command, "schedule": "R1//PT0S", "disk": 1});
    let wait_for =
        |count: u8| eventually("the job runs", || site.get(path)["successCount"] == count);
    for count in 1..=2 {
        assert_eq!(site.call("POST", "/scheduler/iso8601", &job).status, 204);
        wait_for(count);
    }
    let run = format!("{path}?arguments=b%3B%20%22%24(c)%20d%22");
    assert_eq!(site.call("PUT", &run, &json!(null)).status, 204);
    wait_for(3);
    assert_eq!(
        std::fs::read_to_string(file).unwrap(),
        "<a><a><a><b;><$(c) d>"
    );
    assert_has(&http::get(site.address, "/").text(), "ui/Report%20%231");
}
