//! Tests that both masters decide alike by the same ACLs.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;

use interop::{Driver, Master, Mesos};
use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::http;

const ACLS: &str = r#"{
  "register_frameworks": [
    {"principals": {"values": ["ops"]}, "roles": {"values": ["eng/%"]}},
    {"principals": {"type": "NONE"}, "roles": {"values": ["eng/web", "eng"]}}
  ],
  "teardown_frameworks": [
    {"principals": {"values": ["dev"]}, "framework_principals": {"values": ["dev"]}},
    {"principals": {"type": "NONE"}, "framework_principals": {"type": "ANY"}}
  ],
  "view_frameworks": [
    {"principals": {"values": ["ops"]}, "users": {"type": "ANY"}},
    {"principals": {"type": "NONE"}, "users": {"values": ["root"]}}
  ],
  "view_roles": [{"principals": {"values": ["dev"]}, "roles": {"type": "NONE"}}],
  "view_flags": [{"principals": {"values": ["dev"]}, "flags": {"type": "NONE"}}]
}"#;

/// Returns what a master answers to `ops`, `dev` and somebody who can't log in.
fn answers(mesos: &Mesos, master: SocketAddr) -> Vec<String> {
    let mut answers = Vec::new();
    let mut register = |principal: &str, role: &str| {
        let info = json!({"user": "root", "name": "f", "principal": principal, "role": role});
        let mut driver = Driver::start(mesos, master, &info);
        let event = driver.event();
        answers.push(format!("{principal} as {role}: {}", event["event"]));
        driver
    };
    register("dev", "eng/web");
    register("dev", "eng");
    register("dev", "eng/db");
    register("ops", "eng");
    let _driver = register("ops", "eng/web");
    for (principal, credentials) in [
        ("ops", "Basic b3BzOnNlY3JldA=="),
        ("dev", "Basic ZGV2OnNlY3JldA=="),
        ("nobody", "Basic bm9ib2R5Og=="),
    ] {
        let headers = [("Authorization", credentials)];
        let ask = |method, path, body: &[u8]| http::call(master, method, path, &headers, body);
        for path in ["/master/flags", "/master/state", "/master/weights"] {
            let status = ask("GET", path, b"").status;
            answers.push(format!("{principal} {path}: {status}"));
        }
        let state = ask("GET", "/master/state", b"");
        if state.status == 200 {
            // Apache Mesos runs with a framework of the test's own.
            let frameworks = state.json()["frameworks"].as_array().unwrap().clone();
            let frameworks = frameworks.iter().filter(|it| it["name"] == "f").count();
            let roles = ask("GET", "/master/roles", b"").json();
            let roles = roles["roles"].as_array().into_iter().flatten();
            let roles = roles.map(|role| role["name"].clone());
            let roles: Vec<_> = roles.filter(|name| name != "*").collect();
            let roles = Value::from(roles);
            answers.push(format!(
                "{principal} sees {frameworks} frameworks, roles {roles}"
            ));
        }
    }
    let state = http::call(
        master,
        "GET",
        "/master/state",
        &[("Authorization", "Basic b3BzOnNlY3JldA==")],
        b"",
    );
    let frameworks = state.json()["frameworks"].as_array().unwrap().clone();
    let id = &frameworks.iter().find(|it| it["name"] == "f").unwrap()["id"];
    let form = format!("frameworkId={}", id.as_str().unwrap());
    for credentials in ["Basic ZGV2OnNlY3JldA==", "Basic b3BzOnNlY3JldA=="] {
        let headers = [("Authorization", credentials)];
        let status = http::call(
            master,
            "POST",
            "/master/teardown",
            &headers,
            form.as_bytes(),
        )
        .status;
        answers.push(format!("teardown: {status}"));
    }
    answers
}

#[test]
fn both_masters_decide_alike() {
    let mesos = Mesos::install();
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, content: &str| {
        let path = folder.path().join(name);
        fs::write(&path, content).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        path.display().to_string()
    };
    let credentials = write(
        "credentials",
        r#"{"credentials": [{"principal": "ops", "secret": "secret"}, {"principal": "dev", "secret": "secret"}]}"#,
    );
    let acls = format!("file://{}", write("acls", ACLS));
    let flags = [
        ("MESOS_CREDENTIALS", credentials.as_str()),
        ("MESOS_ACLS", acls.as_str()),
        ("MESOS_AUTHENTICATE_HTTP_READONLY", "true"),
        ("MESOS_AUTHENTICATE_HTTP_READWRITE", "true"),
    ];
    let theirs = Master::start(&mesos, 0, &folder.path().join("master"), &flags);
    let ours = Cluster::master(&[
        "--authenticate_http_readonly",
        "--authenticate_http_readwrite",
        &format!("--credentials={credentials}"),
        &format!("--acls={acls}"),
    ]);
    assert_eq!(
        answers(&mesos, ours.address),
        answers(&mesos, theirs.address)
    );
}
