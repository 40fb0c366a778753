//! Environment variables whose values are secrets.

use std::fs;

use serde_json::{Value, json};
use tests::http;

use super::framework::{Framework, health_check};

const SECRET: &str = "open sesame!";
const SECRET_IN_BASE64: &str = "b3BlbiBzZXNhbWUh";

fn environment(secret: Value) -> Value {
    json!({"variables": [{"name": "KEY", "type": "SECRET", "secret": secret}]})
}

#[test]
fn a_secret_reaches_its_command_and_nobody_else() {
    let mut framework = Framework::start();
    let command = |case: &str, rest: &str| {
        json!({
            "value": format!("echo \"$KEY\" > {}; {rest}", framework.path(case).display()),
            "environment": environment(json!({"type": "VALUE", "value": {"data": SECRET_IN_BASE64}})),
        })
    };
    let task = |id: &str| {
        let mut task = framework.task(id, "");
        task["command"] = command(id, "sleep 1000");
        task
    };
    let mut checked = framework.task("checked", "sleep 1000");
    checked["health_check"] = health_check(command("check", ""));
    let mut custom = task("custom");
    custom["executor"] = framework.executor("e");
    custom["executor"]["command"] = custom["command"].take();
    // The error for this task shows both executors.
    let mut conflicting = custom.clone();
    conflicting["task_id"]["value"] = json!("conflicting");
    conflicting["executor"]["name"] = json!("other");
    let nested = command("nested", "sleep 1000");
    framework.launch(
        &[task("single"), checked, custom, conflicting],
        &[&[task("member")]],
    );

    let (master, agent) = (framework.cluster.address, framework.cluster.agents[0].1);
    let parent = framework.assert_healthy("checked")["container_status"]["container_id"].take();
    let nested = json!({"container_id": {"value": "inner", "parent": parent}, "command": nested});
    let call = json!({"type": "LAUNCH_CONTAINER", "launch_container": nested});
    assert_eq!(http::post(agent, "/api/v1", &call).status, 200);
    for case in ["single", "check", "custom", "member", "nested"] {
        assert_eq!(framework.wait_for_file(case).trim(), SECRET, "{case}");
    }

    let mut shown = vec![
        framework.end("conflicting", "TASK_ERROR"),
        framework.cluster.master.printed(),
        framework.cluster.agents[0].0.printed(),
    ];
    for daemon in [master, agent] {
        shown.push(http::get(daemon, "/state").text());
        shown.push(http::post(daemon, "/api/v1", &json!({"type": "GET_STATE"})).text());
    }
    let processes = fs::read_dir("/proc").unwrap().flatten();
    shown.extend(processes.filter_map(|it| fs::read_to_string(it.path().join("cmdline")).ok()));
    for text in shown {
        assert!(
            !text.contains(SECRET) && !text.contains(SECRET_IN_BASE64),
            "{text}"
        );
    }
}

#[test]
fn a_reference_to_a_secret_fails_with_its_variable() {
    let mut framework = Framework::start();
    let mut task = framework.task("t", "true");
    task["command"]["environment"] =
        environment(json!({"type": "REFERENCE", "reference": {"name": "/db"}}));
    framework.launch(&[task], &[]);
    let message = framework.end("t", "TASK_FAILED");
    assert!(message.contains("variable 'KEY'"), "{message}");
}
