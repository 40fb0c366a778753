//! `mesos deploy` with Compose files. No container starts here.

use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tests::http;

use super::{ServiceCluster, assert_has, mesos_at, run};

/// Runs a command in a project with few variables, and returns its output.
pub(crate) fn output(command: &mut Command, folder: &Path) -> String {
    let output = command
        .current_dir(folder)
        .env("FROM_PROCESS", "wins")
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

/// Returns a text that is `key` of each item in a list.
pub(crate) fn each(list: &Value, key: impl Fn(&Value) -> String) -> BTreeSet<String> {
    list.as_array()
        .into_iter()
        .flatten()
        .map(key)
        .map(|it| it.replace('"', ""))
        .collect()
}

const SHOP: &str = "
services:
  db:
    image: db
    secrets: [password]
    volumes: [./data:/data]
    healthcheck: {test: ready}
  migrate:
    image: app
    depends_on: {db: {condition: service_healthy}}
  Web:
    image: app:${TAG:?name the version}
    container_name: front
    working_dir: /srv
    environment: {TEXT: '$${PORT} $${{ a }}'}
    ports: ['26850:80', '127.0.0.1:26851:53/udp']
    volumes: [./conf:/etc/app:ro, 'html:/srv', /cache]
    depends_on: {migrate: {condition: service_completed_successfully}}
    logging: {driver: local}
volumes: {html: }
secrets: {password: {file: password.txt}}
";

/// Returns a folder with the project `shop`.
fn shop() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("conf")).unwrap();
    let files = [
        ("compose.yaml", SHOP),
        (".env", "COMPOSE_PROJECT_NAME=shop\nTAG=1"),
        ("conf/a", "a"),
        ("password.txt", "hunter2"),
    ];
    for (name, content) in files {
        fs::write(folder.path().join(name), content).unwrap();
    }
    folder
}

#[test]
fn a_project_is_tried_stored_printed_and_changed() {
    let (site, folder) = (ServiceCluster::start(26_800), shop());
    let mesos = |status, arguments: &str| {
        run(
            mesos_at(site.cluster.address).current_dir(folder.path()),
            status,
            arguments,
            "",
        )
    };
    let write = |name: &str, content: &str| fs::write(folder.path().join(name), content).unwrap();
    let secrets = || {
        let mut names = each(&site.get("/v1/secrets"), |it| it["name"].to_string());
        names.retain(|it| it.starts_with("shop/"));
        names
    };

    let tried = mesos(0, "deploy --dry-run compose.yaml");
    assert_has(&tried, "shop/migrate: new job");
    assert_has(&tried, "mount ./conf: uploaded (Web)");
    assert_has(
        &tried,
        "warning: compose.yaml:19: services.Web.logging has no effect",
    );
    assert_eq!(tried.matches("warning").count(), 1, "{tried}");

    // Only the scheduler knows that this port is taken.
    site.mesos(
        0,
        "deploy --no-wait -",
        "service: other\ncommand: sleep 600\ninstances: 0\nports: [{publish: 26852}]",
    );
    write("taken.yaml", "services:\n  db:\n    ports: ['26852:1']");
    let refused = mesos(1, "deploy compose.yaml taken.yaml");
    assert_has(&refused, "services.db");
    assert_has(&refused, "Nothing was changed.");
    assert_eq!(secrets(), BTreeSet::new());

    mesos(0, "deploy --no-wait .");
    assert_eq!(
        mesos(0, "deploy --no-wait .")
            .matches(": unchanged")
            .count(),
        3
    );
    write(
        "short.yaml",
        &output(
            mesos_at(site.cluster.address).args(["deploy", "--print", "."]),
            folder.path(),
        ),
    );
    write("shown.yaml", &mesos(0, "show shop"));
    for file in ["short.yaml", "shown.yaml"] {
        let again = mesos(0, &format!("deploy --no-wait {file}"));
        assert_eq!(again.matches(": unchanged").count(), 3, "{again}");
    }

    write("password.txt", "hunter3");
    assert_has(&mesos(1, "deploy ."), "name the files to deploy");
    let changed = mesos(0, "deploy --no-wait compose.yaml");
    assert_has(
        &changed,
        "shop/db: changed\n  file /run/secrets/password: changed",
    );
    assert_eq!(changed.matches(": unchanged").count(), 2, "{changed}");
    assert_eq!(
        secrets(),
        ["shop/password.v1", "shop/password.v2"]
            .map(String::from)
            .into()
    );
    let told = changed + &mesos(0, "show shop") + &mesos(0, "history shop");
    assert!(!told.contains("hunter"), "{told}");

    write(
        "compose.yaml",
        "services: {db: {image: db, environment: {PASSWORD: hunter4}}}",
    );
    mesos(0, "scale --no-wait shop/db 0");
    let dump = "job: shop/dump\ncommand: x\nschedule: '0 3 1 1 *'";
    site.mesos(0, "deploy --no-wait -", dump);
    mesos(0, "stop --no-wait shop/dump");
    let tried = mesos(0, "deploy --dry-run compose.yaml");
    assert_has(&tried, "`mesos start shop/dump` starts it");
    assert!(!tried.contains("`mesos remove shop/dump`"), "{tried}");
    assert_has(&tried, "`mesos remove shop/Web` removes it");
    assert_has(&tried, "`mesos scale shop/db 1` starts it");
    assert_has(&tried, "  env.PASSWORD: changed");
    write(".env", "PASSWORD=hunter5");
    write(
        "compose.yaml",
        "services: {db: {image: 'db:2', command: [serve, $PASSWORD]}}",
    );
    let tried = mesos(0, "deploy --dry-run -p shop compose.yaml");
    assert_has(&tried, r#"  image: "db" -> "db:2""#);
    assert!(!tried.contains("hunter"), "{tried}");
    assert_has(&mesos(1, "status migrate"), "Did you mean 'shop/migrate'?");
}

#[test]
fn values_are_shown_only_on_request() {
    let (site, folder) = (ServiceCluster::start(21_700), tempfile::tempdir().unwrap());
    let project = "name: shop
services:
  db:
    image: db
    command: [serve, $A]
    labels: {owner: $A}
    env_file: db.env
    healthcheck: {test: check $A}
    configs: [settings]
    volumes: ['./data:/data']
    deploy: {replicas: 0}
configs: {settings: {content: password=$A}}";
    fs::write(folder.path().join("compose.yaml"), project).unwrap();
    let mut told = String::new();
    for value in ["hunter2", "hunter3"] {
        for file in [".env", "db.env"] {
            fs::write(folder.path().join(file), format!("A={value}")).unwrap();
        }
        told += &run(
            mesos_at(site.cluster.address).current_dir(folder.path()),
            0,
            "deploy --no-wait .",
            "",
        );
    }
    site.mesos(0, "rollback --no-wait shop/db 1", "");
    for command in [
        "status shop/db",
        "status",
        "why shop/db",
        "history shop",
        "history shop --json",
    ] {
        told += &site.mesos(0, command, "");
    }
    for page in [
        "/",
        "/services",
        "/deployments",
        "/summary",
        "/ui/shop/db",
        "/ui/shop/db?version=2",
    ] {
        told += &http::get(site.address, page).text();
    }
    assert!(
        told.contains("env.A: changed") && !told.contains("hunter"),
        "{told}"
    );
    for command in ["show shop/db --json", "status --json"] {
        assert_has(&site.mesos(0, command, ""), "hunter2");
    }
    assert_has(
        &http::get(site.address, "/ui/shop/db?version=2&reveal=true").text(),
        "hunter3",
    );
    assert_has(
        &site.mesos(1, "show shop/db 4", ""),
        "has no version 4. The latest is 3",
    );
}

#[test]
fn printing_and_finding_mistakes_need_no_cluster() {
    // It answers nothing.
    let (master, folder) = (TcpListener::bind("127.0.0.1:0").unwrap(), shop());
    let mesos = |status, arguments: &str, input: &str| {
        run(
            mesos_at(master.local_addr().unwrap()).current_dir(folder.path()),
            status,
            arguments,
            input,
        )
    };
    assert_has(
        &mesos(
            0,
            "deploy --print -p team/a -",
            "services: {web: {image: a}}",
        ),
        "service: team/a/web\n",
    );
    let refused = mesos(1, "deploy --env-file /dev/null compose.yaml", "");
    assert_has(
        &refused,
        "compose.yaml:12: services.Web.image needs the variable TAG: name the version",
    );
}
