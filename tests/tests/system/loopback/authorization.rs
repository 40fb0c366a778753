//! Daemons with rules for who may do what.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use messages::v1::{agent, master};
use serde_json::{Value, json};
use tests::cluster::{Cluster, endpoints, start_agent, write_credentials};
use tests::http::{self, Answer};
use tests::process::{Process, program};

/// Only `ops` sees and ends what others run, and reads the daemons' flags.
const ACLS: &str = r#"{
  "view_frameworks": [
    {"principals": {"values": ["ops"]}, "users": {"type": "ANY"}},
    {"principals": {"type": "NONE"}, "users": {"type": "ANY"}}
  ],
  "teardown_frameworks": [
    {"principals": {"values": ["ops"]}, "framework_principals": {"type": "ANY"}},
    {"principals": {"type": "NONE"}, "framework_principals": {"type": "ANY"}}
  ],
  "access_sandboxes": [
    {"principals": {"values": ["ops"]}, "users": {"type": "ANY"}},
    {"principals": {"type": "NONE"}, "users": {"type": "ANY"}}
  ],
  "view_flags": [
    {"principals": {"values": ["ops"]}, "flags": {"type": "ANY"}},
    {"principals": {"type": "NONE"}, "flags": {"type": "ANY"}}
  ],
  "register_agents": [
    {"principals": {"values": ["ops"]}, "agents": {"type": "ANY"}},
    {"principals": {"type": "NONE"}, "agents": {"type": "ANY"}}
  ],
  "launch_nested_container_sessions_as_user": [
    {"principals": {"values": ["ops"]}, "users": {"type": "ANY"}},
    {"principals": {"type": "NONE"}, "users": {"type": "ANY"}}
  ]
}"#;

fn ask(daemon: SocketAddr, principal: &str, method: &str, path: &str, body: &[u8]) -> Answer {
    let basic = match principal {
        "ops" => "Basic b3BzOnNlY3JldA==",
        _ => "Basic ZGV2OnNlY3JldA==",
    };
    let headers = [
        ("Authorization", basic),
        ("Content-Type", "application/json"),
    ];
    http::call(daemon, method, path, &headers, body)
}

fn get(daemon: SocketAddr, principal: &str, path: &str) -> Value {
    ask(daemon, principal, "GET", path, b"").json()
}

/// Returns the command `mesos` of a principal.
fn mesos(master: SocketAddr, principal: &str) -> Command {
    let mut command = Command::new(program("mesos"));
    command
        .env("MESOS_MASTER", master.to_string())
        .env("MESOS_PRINCIPAL", principal)
        .env("MESOS_SECRET", "secret");
    command
}

#[test]
fn principals_see_and_do_only_what_they_may() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    write_credentials(&path("credentials"), "ops", "secret");
    let both = "ops secret\ndev secret\n";
    fs::write(path("credentials"), both).unwrap();
    fs::write(path("acls"), ACLS).unwrap();
    let [credentials, acls] = ["credentials", "acls"].map(|name| path(name).display().to_string());
    let acls = format!("--acls=file://{acls}");
    let flags = [
        "--authenticate_http_readonly",
        "--authenticate_http_readwrite",
    ];
    let master_flags = [
        flags[0],
        flags[1],
        "--authenticate_http_frameworks",
        // So that `mesos run` can read the agent's files through the master. That also needs the rule for agents.
        "--authenticate_agents",
        &format!("--credentials={credentials}"),
        &acls,
    ];
    let cluster = Cluster::master(&master_flags);
    let master = cluster.address;
    write_credentials(&path("credential"), "ops", "secret");
    let agent_flags = [
        &format!("--credential={}", path("credential").display()),
        flags[0],
        flags[1],
        &format!("--http_credentials={credentials}"),
        &acls,
    ];
    let (agent_process, agent) = start_agent(master, &path("agent"), &agent_flags);

    let _task = Process::start(mesos(master, "ops").args(["run", "echo here; sleep 1000"]));
    agent_process.wait_for_line("Executor subscribed");
    let logs = Process::start(mesos(master, "ops").args(["logs", "--follow", "command"]));
    logs.wait_for_line("here");
    let frameworks = |principal: &str| {
        let state = get(master, principal, "/state");
        state["frameworks"].as_array().unwrap().clone()
    };
    assert_eq!(frameworks("dev"), [] as [Value; 0]);
    let framework = frameworks("ops")[0].clone();
    assert_eq!(get(agent, "dev", "/state")["frameworks"], json!([]));
    assert_eq!(
        get(agent, "ops", "/state")["frameworks"][0]["id"],
        framework["id"]
    );
    for daemon in [master, agent] {
        assert_eq!(ask(daemon, "dev", "GET", "/flags", b"").status, 403);
        assert_eq!(get(daemon, "dev", "/state")["flags"], json!({}));
        assert!(get(daemon, "ops", "/flags")["flags"]["acls"].is_string());
    }

    let executors = &get(agent, "ops", "/state")["frameworks"][0]["executors"];
    let sandbox = executors[0]["directory"].as_str().unwrap();
    let file = format!("/files/read?path={sandbox}/stdout&offset=0");
    assert_eq!(ask(agent, "dev", "GET", &file, b"").status, 403);
    assert_eq!(get(agent, "ops", &file)["data"], "here\n");

    let id = framework["id"].as_str().unwrap();
    let teardown = format!("frameworkId={id}");
    let refused = ask(master, "dev", "POST", "/teardown", teardown.as_bytes());
    assert_eq!(refused.status, 403);
    let reason = "Principal 'dev' is not authorized: rule 2 of 'teardown_frameworks' refuses";
    assert!(refused.text().starts_with(reason), "{}", refused.text());

    // The rules are read again.
    fs::write(path("acls"), "{}").unwrap();
    cluster.master.wait_for_line("the ACLs have changed");
    assert_eq!(frameworks("dev").len(), 1);
    assert_eq!(
        ask(master, "dev", "POST", "/teardown", teardown.as_bytes()).status,
        200
    );
}

/// Lets everybody run tasks, but nobody see them.
const HIDING: &str = r#"--acls={
  "permissive": false,
  "register_frameworks": [{"principals": {"type": "ANY"}, "roles": {"type": "ANY"}}],
  "run_tasks": [{"principals": {"type": "ANY"}, "users": {"type": "ANY"}}],
  "register_agents": [{"principals": {"type": "ANY"}, "agents": {"type": "ANY"}}]
}"#;

/// Asks for everything that a daemon can tell. None of it may contain `hidden`.
fn check_that_nothing_is_told(daemon: SocketAddr, id: &str, calls: Vec<&str>) {
    for path in endpoints(daemon, &[]) {
        if path.ends_with("/redirect") {
            continue;
        }
        let answer = http::get(daemon, &path);
        assert!(
            !answer.text().contains("hidden"),
            "{path}: {}",
            answer.text()
        );
    }
    assert!(calls.len() > 20);
    let path = format!("/{id}/api/v1");
    for kind in calls {
        // It is answered by a stream.
        if kind != "SUBSCRIBE" {
            let answer = http::post(daemon, &path, &json!({ "type": kind }));
            assert!(
                !answer.text().contains("hidden"),
                "{kind}: {}",
                answer.text()
            );
        }
    }
}

#[test]
fn whoever_may_see_nothing_sees_nothing() {
    let cluster = Cluster::master(&[HIDING]);
    let folder = tempfile::tempdir().unwrap();
    let (agent_process, agent) = start_agent(cluster.address, folder.path(), &[HIDING]);
    let _task = Process::start(
        Command::new(program("mesos-execute"))
            .arg(format!("--master={}", cluster.address))
            .args(["--name=hidden", "--command=sleep 1000", "--role=hidden"]),
    );
    agent_process.wait_for_line("Executor subscribed");
    let masters = (0..100).filter_map(|kind| master::call::Type::try_from(kind).ok());
    let masters = masters.map(|kind| kind.as_str_name()).collect();
    check_that_nothing_is_told(cluster.address, "master", masters);
    let agents = (0..100).filter_map(|kind| agent::call::Type::try_from(kind).ok());
    let agents = agents.map(|kind| kind.as_str_name()).collect();
    check_that_nothing_is_told(agent, "slave(1)", agents);
}

#[test]
fn a_daemon_with_unusable_rules_does_not_start() {
    let start = |flag: &str| {
        let output = Command::new(program("mesos-master"))
            .args(["--ip=127.0.0.1", "--port=0", "--work_dir=/nowhere", flag])
            .output()
            .unwrap();
        assert!(!output.status.success());
        String::from_utf8(output.stderr).unwrap()
    };
    let text = start(r#"--acls={"run_tasks": [{"principals": {"type": "ANY"}}]}"#);
    assert!(text.contains("each rule of 'run_tasks' needs"), "{text}");
    assert!(
        start(r#"--rate_limits={"limits": [{"principal": "p", "qps": 0}]}"#).contains("positive")
    );
}
