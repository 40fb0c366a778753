//! Defaults that keep data and passwords safe.

use std::fs;

use serde_json::{Value, json};
use tests::http;

use super::{ServiceCluster, assert_has, eventually};

/// The header with which `ann:one` logs in.
const ANN: (&str, &str) = ("Authorization", "Basic YW5uOm9uZQ==");

#[test]
fn data_is_deleted_only_on_request_and_never_kept_in_a_sandbox() {
    let site = ServiceCluster::start(20_700);
    let in_sandbox = "service: db\nimage: db\nvolumes: [{path: /data, host: ./data}]";
    assert_has(&site.deploy(1, in_sandbox), "is empty at each start");

    let database = "service: shop/db\ncommand: echo row >> data/rows; cat data/rows; exec sleep 600\nports: []\n\
                    volumes: [{path: data, size: 10MB}]";
    let remove = |path: &str| {
        let answer = site.call("DELETE", path, &Value::Null);
        assert!(answer.status < 300, "{}", answer.text());
        site.wait_for_deployments();
    };
    for (rows, path) in [
        (1, "/v1/workloads/shop/db"),
        (2, "/v1/groups/shop"),
        (3, "/v1/workloads/shop/db?destroy_volumes=true"),
    ] {
        site.deploy(0, database);
        eventually("the rows are there", || {
            site.mesos(0, "logs shop/db", "").matches("row\n").count() == rows
        });
        remove(path);
    }
    eventually("the volume is gone", || {
        site.get("/v1/volumes") == json!([])
    });
}

#[test]
fn a_reader_sees_no_password_in_urls_checks_or_batches() {
    let mut site = ServiceCluster::start(20_800);
    site.deploy(
        0,
        "service: web\ncommand: x\ninstances: 0\nhealth: /up?key=hunter2\nfetch: ['https://ann:hunter2@localhost/a']",
    );
    site.mesos(0, "run --detach --name=night true hunter2", "");
    site.mesos(0, "wait night", "");
    let batch = site.get("/v1/batches")[0]["id"].clone();
    let batch = format!("/v1/batches/{}", batch.as_str().unwrap());
    let paths = [
        "/v1/definitions/web".to_owned(),
        "/v2/apps".to_owned(),
        "/v1/batches".to_owned(),
        format!("{batch}/commands"),
        format!("{batch}/results"),
        batch,
    ];
    for path in &paths {
        assert_has(&site.get(path).to_string(), "hunter2");
    }

    let folder = site.cluster.folder.path();
    let logins = folder.join("logins");
    fs::write(&logins, "ann one\n").unwrap();
    let everything = json!([{"principals": {"type": "ANY"}, "groups": {"type": "ANY"}}]);
    let rules = json!({"permissive": false, "private_values": true, "view_groups": everything});
    site.restart_scheduler_with(&[
        &format!("--http_credentials={}", logins.display()),
        &format!("--acls={rules}"),
        "--authenticate_http_readonly",
        "--authenticate_http_readwrite",
    ]);
    for path in &paths {
        let read = || http::call(site.address, "GET", path, &[ANN], b"");
        eventually("the scheduler leads", || read().status == 200);
        let seen = read().text();
        assert!(
            seen.contains("(hidden)") && !seen.contains("hunter2"),
            "{path}: {seen}"
        );
    }
}
