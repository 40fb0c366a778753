//! Executors that must prove who they are.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use serde_json::json;
use tests::cluster::{Cluster, start_agent, write_credentials};
use tests::http::{self};
use tests::process::program;

fn write_key(path: &Path) -> String {
    fs::write(path, "a secret key").unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
    format!("--jwt_secret_key={}", path.display())
}

/// Makes requests with the token in the environment of an executor.
fn check_that_a_token_opens_little(agent: SocketAddr, environment: &[u8]) {
    let environment = String::from_utf8_lossy(environment);
    let variable = |name: &str| {
        let mut variables = environment.split('\0');
        variables.find_map(|it| it.strip_prefix(name)).unwrap()
    };
    let token = variable("MESOS_EXECUTOR_AUTHENTICATION_TOKEN=");
    let token = format!("Bearer {token}");
    let call = |path: &str, kind: &str, body: &str| {
        let headers = [
            ("Authorization", token.as_str()),
            ("Content-Type", kind),
            ("Message-Content-Type", "application/json"),
        ];
        // Only streams have the last one.
        let headers = headers.get(..if kind.ends_with("recordio") { 3 } else { 2 });
        http::call(agent, "POST", path, headers.unwrap(), body.as_bytes())
    };
    for path in ["/slave(1)/state", "/files/read?path=/slave/log"] {
        assert_eq!(call(path, "application/json", "").status, 401, "{path}");
    }
    let input = json!({
        "type": "ATTACH_CONTAINER_INPUT",
        "attach_container_input": {"type": "CONTAINER_ID", "container_id": {"value": "other"}}
    });
    let record = input.to_string();
    let record = format!("{}\n{record}", record.len());
    let answer = call("/slave(1)/api/v1", "application/recordio", &record);
    assert_eq!((answer.status, answer.text().contains("own")), (403, true));
    let container = variable("MESOS_DIRECTORY=").rsplit('/').next();
    let launch = json!({"type": "LAUNCH_NESTED_CONTAINER", "launch_nested_container": {
        "container_id": {"value": "nested", "parent": {"value": container}},
        "command": {"value": "true", "user": "nobody"}
    }});
    let answer = call("/slave(1)/api/v1", "application/json", &launch.to_string());
    assert!(
        answer.text().contains("as their own user"),
        "{}",
        answer.text()
    );
    let limit = json!({"type": "UPDATE_CONTAINER_MEMORY_LIMIT", "update_container_memory_limit": {
        "container_id": {"value": container}, "memory_limit": {"value": 4096}
    }});
    let answer = call("/slave(1)/api/v1", "application/json", &limit.to_string());
    assert_eq!(answer.status, 403);
}

#[test]
fn executors_prove_who_they_are() {
    tests::Part::Root.require();
    let folder = tempfile::tempdir().unwrap();
    let credentials = folder.path().join("credentials");
    write_credentials(&credentials, "p", "secret");
    let cluster = Cluster::master(&[]);
    let flags = [
        "--authenticate_http_executors",
        &write_key(&folder.path().join("key")),
        "--authenticate_http_readwrite",
        &format!("--http_credentials={}", credentials.display()),
    ];
    let (_agent, agent) = start_agent(cluster.address, &folder.path().join("agent"), &flags);
    let run = |flags: &[&str]| {
        let output = Command::new(program("mesos-execute"))
            .arg(format!("--master={}", cluster.address))
            .args(flags)
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            output.status.success() && text.contains("TASK_FINISHED"),
            "{text}"
        );
    };
    // Only the executor has a token, which root can read.
    let environment = folder.path().join("environment");
    run(&[
        "--name=t",
        &format!(
            "--command=test -z \"$MESOS_EXECUTOR_AUTHENTICATION_TOKEN\" && cp /proc/$PPID/environ '{}'",
            environment.display()
        ),
    ]);
    check_that_a_token_opens_little(agent, &fs::read(environment).unwrap());
    // The default executor starts its tasks by the operator API.
    let task = json!({
        "name": "t",
        "task_id": {"value": "t"},
        "agent_id": {"value": ""},
        "resources": [
            {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}},
            {"name": "mem", "type": "SCALAR", "scalar": {"value": 32}}
        ],
        "command": {"value": "true"}
    });
    run(&[&format!("--task_group={}", json!({ "tasks": [task] }))]);

    let call = json!({
        "type": "SUBSCRIBE",
        "framework_id": {"value": "f"},
        "executor_id": {"value": "e"},
        "subscribe": {}
    });
    let answer = http::post(agent, "/slave(1)/api/v1/executor", &call);
    assert_eq!(answer.status, 401);
}
