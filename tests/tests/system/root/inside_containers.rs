//! Commands beside the running task of another user.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use serde_json::json;
use tests::cluster::Cluster;
use tests::http::post;

use crate::loopback::inside_containers::{execute, task};
use crate::loopback::scheduler_api::eventually;

#[test]
fn variables_of_a_task_do_not_reach_another_user() {
    tests::Part::Root.require();
    let cluster = Cluster::start();
    // Its process belongs to root, with variables of the task's user.
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("sleep");
    fs::copy("/bin/sleep", &program).unwrap();
    fs::set_permissions(folder.path(), Permissions::from_mode(0o755)).unwrap();
    fs::set_permissions(&program, Permissions::from_mode(0o4755)).unwrap();
    let running = execute(&cluster, "task", &task("web", "sleep 1000"));
    running.wait_for_line("TASK_RUNNING");
    let agent = cluster.agents[0].1;
    let containers = tests::http::get(agent, "/containers").json();
    let outer = json!({"value": "inner", "parent": {"value": containers[0]["container_id"]}});
    let command = json!({
        "value": format!("exec {} 1000", program.display()),
        "user": "nobody",
        "environment": {"variables": [{"name": "WORD", "value": "evil"}]},
    });
    let launch = json!({
        "type": "LAUNCH_CONTAINER",
        "launch_container": {"container_id": outer, "command": command},
    });
    assert_eq!(post(agent, "/api/v1", &launch).status, 200);
    let has_started = || {
        let mut found = Command::new("pgrep");
        let found = found.arg("-f").arg(format!("^{}", program.display()));
        found.output().unwrap().status.success()
    };
    eventually("the program starts", has_started);
    let session = json!({
        "container_id": {"value": "shell", "parent": outer},
        "command": {"value": "echo got$WORD", "user": "root"},
    });
    let call = json!({
        "type": "LAUNCH_NESTED_CONTAINER_SESSION",
        "launch_nested_container_session": session,
    });
    let printed = post(agent, "/api/v1", &call).text();
    // `got`, in base64.
    assert!(printed.contains("Z290Cg=="), "{printed}");
}
