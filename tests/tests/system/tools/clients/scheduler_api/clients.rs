//! Unmodified published clients. `tests/install-tools` puts most of them into `target/clients`.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, thread};

use serde_json::{Value, json};
use tests::process::Process;
use tests::{Part, http};

use crate::loopback::scheduler_api::{ServiceCluster, assert_has, eventually};
use crate::root::scheduler_api::WEB_SERVER;
use crate::root::scheduler_api::require_web_server;

/// Returns the path of a client.
fn client(name: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../target/clients/bin")
        .join(name);
    Part::Clients.require_file(&path);
    path
}

fn output(command: &mut Command) -> String {
    let output = command
        .env("NO_PROXY", "127.0.0.1")
        .env("no_proxy", "127.0.0.1")
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{command:?}\n{text}\n{errors}");
    text
}

fn run_script(name: &str, first_port: u16) {
    let python = client("python");
    let site = ServiceCluster::start(first_port);
    let script = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("clients")
        .join(name);
    assert_has(
        &output(
            Command::new(python)
                .arg(script)
                .arg(site.address.to_string()),
        ),
        "passed",
    );
}

#[test]
fn pypi_marathon_manages_apps_groups_and_events() {
    run_script("use_marathon.py", 29_700);
}

#[test]
fn chronos_python_manages_jobs_under_both_prefixes() {
    run_script("use_chronos.py", 29_800);
}

fn sleeper() -> Value {
    json!({"id": "/web", "cmd": "sleep 600", "cpus": 0.1, "labels": {"team": "shop"}})
}

#[test]
fn dcos_marathon_manages_an_app_and_a_pod() {
    let program = client("dcos");
    let site = ServiceCluster::start(29_900);
    let folder = site.cluster.folder.path();
    let (config, app) = (folder.join("dcos.toml"), folder.join("app.json"));
    let url = format!("http://{}/", site.address);
    fs::write(
        &config,
        format!("[core]\nreporting = false\ndcos_url = \"{url}\"\n[marathon]\nurl = \"{url}\"\n"),
    )
    .unwrap();
    fs::set_permissions(&config, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    fs::write(&app, sleeper().to_string()).unwrap();
    let dcos = |arguments: &str| {
        let mut command = Command::new(&program);
        command
            .current_dir(folder)
            .env("DCOS_DIR", folder)
            .env("DCOS_CONFIG", &config);
        output(command.arg("marathon").args(arguments.split(' ')))
    };
    assert_has(&dcos("app add app.json"), "Created deployment");
    site.wait_for_deployments();
    assert_has(&dcos("app list"), "1/1");
    assert_has(&dcos("task list"), "web.instance-");
    assert_has(&dcos("app update web instances=2"), "Created deployment");
    site.wait_for_deployments();
    assert_eq!(site.get("/v2/apps/web")["app"]["tasksRunning"], 2);
    dcos("app remove web");
    assert_eq!(site.get("/v2/apps")["apps"], json!([]));

    let container = json!({"name": "main", "resources": {"cpus": 0.1, "mem": 32}, "exec": {"command": {"shell": "exec sleep 600"}}});
    let pod = json!({"id": "/pair", "containers": [container]});
    fs::write(folder.join("pod.json"), pod.to_string()).unwrap();
    assert_has(&dcos("pod add pod.json"), "Created deployment");
    site.wait_for_deployments();
    assert_has(&dcos("pod list"), "STABLE");
    let shown: Value = serde_json::from_str(&dcos("pod show pair")).unwrap();
    let instance = shown["instances"][0]["id"].as_str().unwrap();
    dcos(&format!("pod kill pair {instance}"));
    dcos("pod remove pair");
    assert_eq!(site.get("/v2/pods"), json!([]));
}

#[test]
fn prometheus_discovers_the_instances() {
    let promtool = client("promtool");
    let site = ServiceCluster::start(30_000);
    site.deploy(0, &sleeper().to_string());
    let config = site.cluster.folder.path().join("prometheus.yml");
    let servers = json!([{"servers": [format!("http://{}", site.address)]}]);
    fs::write(
        &config,
        json!({"scrape_configs": [{"job_name": "apps", "marathon_sd_configs": servers}]})
            .to_string(),
    )
    .unwrap();
    let port = &site.get("/v2/tasks")["tasks"][0]["ports"][0];
    // `promtool` always waits for its whole time limit.
    eventually("Prometheus finds the task", || {
        let mut command = Command::new(&promtool);
        let found = output(
            command
                .args(["check", "service-discovery", "--timeout=6s"])
                .arg(&config)
                .arg("apps"),
        );
        found.contains(&format!("\"127.0.0.1:{port}\"")) && found.contains("app_label_team")
    });
}

#[test]
fn traefik_loses_no_request_in_a_good_and_a_broken_upgrade() {
    let traefik = client("traefik");
    require_web_server();
    let site = ServiceCluster::start(30_100);
    // Traefik applies at most one change in 2 seconds, so the usual handover of 3 leaves a busy
    // machine too little time. Nor may a slow start or response count as a failed check.
    let web = |command: &str, version: u8, grace: u8| {
        format!(
            "service: web\ninstances: 2\ncommand: {command}\nenv: {{VERSION: {version}}}\n\
             health: {{path: /, interval: 100ms, timeout: 60, grace: {grace}, failures: 1}}\n\
             rollout: {{max_failures: 1, handover: 15}}\n\
             labels: {{traefik.http.routers.web.rule: PathPrefix(`/`)}}"
        )
    };
    site.deploy(0, &web(WEB_SERVER, 1, 60));
    let address: SocketAddr = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap();
    let _traefik = Process::start(
        Command::new(traefik)
            .args([
                "--global.checknewversion=false",
                "--global.sendanonymoususage=false",
            ])
            .arg("--providers.marathon.forcetaskhostname=true")
            .arg(format!(
                "--providers.marathon.endpoint=http://{}",
                site.address
            ))
            .arg(format!("--entrypoints.web.address={address}")),
    );
    eventually("Traefik routes", || {
        TcpStream::connect(address).is_ok() && http::get(address, "/").status == 200
    });

    let mut versions = Vec::new();
    thread::scope(|scope| {
        let upgrades = scope.spawn(|| {
            site.deploy(0, &web(&format!("sleep 1; {WEB_SERVER}"), 2, 60));
            // This version runs, but never listens.
            assert_has(&site.deploy(1, &web("sleep 600", 3, 3)), "It was reverted.");
        });
        while !upgrades.is_finished() {
            let answer = http::get(address, "/");
            assert_eq!(answer.status, 200, "after {} requests", versions.len());
            versions.push(answer.text());
        }
    });
    assert_eq!(
        (versions[0].as_str(), versions.last().unwrap().as_str()),
        ("1\n", "2\n")
    );
}
