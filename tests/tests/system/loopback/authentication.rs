//! Daemons that ask for credentials over HTTP.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use serde_json::Value;
use tests::cluster::{Cluster, endpoints, spawn_agent, start_agent, write_credentials};
use tests::http;
use tests::process::program;

/// Endpoints that need no credentials.
const OPEN: [&str; 8] = [
    "/master/assets",
    "/master/health",
    "/master/redirect",
    "/slave(1)/assets",
    "/slave(1)/health",
    "/slave(1)/api/v1/executor",
    "/slave(1)/api/v1/executor/containers",
    "/version",
];

/// `Authorization` headers of nobody, of somebody else, and with a wrong secret.
const WRONG: [&[(&str, &str)]; 4] = [
    &[],
    &[("Authorization", "Basic cTpzZWNyZXQ=")],
    &[("Authorization", "Basic cDp3cm9uZw==")],
    &[("Authorization", "Bearer cDpzZWNyZXQ=")],
];
const RIGHT: (&str, &str) = ("Authorization", "Basic cDpzZWNyZXQ=");

/// Checks that each endpoint of a daemon asks for credentials, with every method.
fn check(daemon: SocketAddr) {
    let endpoints = endpoints(daemon, &[RIGHT]);
    assert!(endpoints.len() > 20, "{endpoints:?}");
    for path in &endpoints {
        for method in ["GET", "POST", "PUT", "DELETE"] {
            for headers in WRONG {
                let answer = http::call(daemon, method, path, headers, b"");
                let is_refused = answer.status == 401;
                assert_ne!(is_refused, OPEN.contains(&path.as_str()), "{method} {path}");
                let asks = answer.header("www-authenticate");
                assert_eq!(
                    is_refused,
                    asks.is_some_and(|it| it.starts_with("Basic realm="))
                );
            }
            // A framework of this principal may subscribe, which has no end.
            let answer = http::call(daemon, method, path, &[RIGHT], b"");
            assert_ne!(answer.status, 401, "{method} {path}");
        }
    }
    for path in ["/", "/nothing", "/%61pi/v1", "//state", "/master/../state"] {
        let status = http::get(daemon, path).status;
        assert!(matches!(status, 401 | 404), "{path}: {status}");
    }
}

#[test]
fn every_endpoint_asks_for_credentials() {
    let folder = tempfile::tempdir().unwrap();
    let credentials = folder.path().join("credentials");
    write_credentials(&credentials, "p", "secret");
    let flags = [
        "--authenticate_http_readonly",
        "--authenticate_http_readwrite",
        "--authenticate_http_frameworks",
        &format!("--credentials={}", credentials.display()),
    ];
    let cluster = Cluster::master(&flags);
    check(cluster.address);

    let flags = [
        flags[0],
        flags[1],
        &format!("--http_credentials={}", credentials.display()),
    ];
    let (_agent, agent) = start_agent(cluster.address, &folder.path().join("agent"), &flags);
    check(agent);

    let mesos = |arguments: &[&str], secret: &str| {
        let output = Command::new(program("mesos"))
            .args(arguments)
            .env("MESOS_MASTER", cluster.address.to_string())
            .env("MESOS_PRINCIPAL", "p")
            .env("MESOS_SECRET", secret)
            .output()
            .unwrap();
        let text = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8(text).unwrap())
    };
    let (succeeded, text) = mesos(&["agents"], "wrong");
    assert!(!succeeded && text.contains("MESOS_SECRET"), "{text}");
    let (succeeded, text) = mesos(&["agents"], "secret");
    assert!(succeeded && text.contains("active"), "{text}");
    let (succeeded, text) = mesos(&["run", "echo hello"], "secret");
    assert!(succeeded && text.contains("finished"), "{text}");
}

#[test]
fn agents_log_in_again_after_a_failover() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("credentials");
    write_credentials(&path, "p", "secret");
    let credentials = format!("--credentials={}", path.display());
    let mut cluster = Cluster::master(&["--authenticate_agents", &credentials]);
    let stranger = folder.path().join("stranger");
    let _stranger = spawn_agent(cluster.address, 0, &stranger, &[]);
    let ignored = "ignoring an agent that has not logged in";
    cluster.master.wait_for_line(ignored);

    let credential = format!("--credential={}", path.display());
    cluster.add_agent(&[&credential]);
    cluster.restart_master();
    cluster.agents[0]
        .0
        .wait_for_line("Re-registered with master");
    let agents = cluster.get("/slaves")["slaves"].as_array().unwrap().len();
    assert_eq!(agents, 1);
}

#[test]
fn a_master_without_usable_credentials_does_not_start() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("credentials");
    let start = |flags: &[&str]| {
        let output = Command::new(program("mesos-master"))
            .args(["--ip=127.0.0.1", "--port=0", "--work_dir=/nowhere"])
            .args(flags)
            .output()
            .unwrap();
        assert!(!output.status.success());
        String::from_utf8(output.stderr).unwrap()
    };
    let text = start(&["--authenticate_http_readonly"]);
    assert!(text.contains("--credentials"), "{text}");
    let flag = format!("--credentials={}", path.display());
    assert!(start(&[&flag]).contains("No such file"));
    fs::write(&path, "{\"credentials\": [{\"principal\": \"p\"}]}").unwrap();
    assert!(start(&[&flag]).contains("line 1, column "));
}

#[test]
fn secrets_are_not_shown() {
    let folder = tempfile::tempdir().unwrap();
    let credentials = folder.path().join("credentials");
    write_credentials(&credentials, "p", "secret");
    let flag = format!("--credentials={}", credentials.display());
    let cluster = Cluster::master(&[&flag]);
    let flags: Value = cluster.get("/flags");
    assert!(!flags.to_string().contains("secret"), "{flags}");
}
