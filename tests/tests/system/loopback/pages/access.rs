//! The rules for usage, command lines and shells.

use std::fs;
use std::net::SocketAddr;
use std::time::Instant;

use tests::cluster::{Cluster, write_credentials};
use tests::http::{self, Answer, Connection};
use tests::process::{EVENT_TIMEOUT, may_retry};
use tests::scheduler::{Scheduler, command_task, framework_info};

const OPS: (&str, &str) = ("Authorization", "Basic b3BzOnNlY3JldA==");
const DEV: (&str, &str) = ("Authorization", "Basic ZGV2OnNlY3JldA==");

/// Returns rules by which only `ops` may do these things.
fn only_ops(actions: &[&str]) -> String {
    let rules = r#"[{"principals": {"values": ["ops"]}, "users": {"type": "ANY"}},
                    {"principals": {"type": "NONE"}, "users": {"type": "ANY"}}]"#;
    let all = actions
        .iter()
        .map(|action| format!(r#""{action}": {rules}"#));
    format!("{{{}}}", Vec::from_iter(all).join(","))
}

fn get(master: SocketAddr, login: (&str, &str), path: &str) -> Answer {
    http::call(master, "GET", path, &[login], b"")
}

#[test]
fn usage_commands_and_shells_obey_the_rules() {
    let folder = tempfile::tempdir().unwrap();
    let [credentials, acls] = ["credentials", "acls"].map(|name| folder.path().join(name));
    write_credentials(&credentials, "ops", "secret\ndev secret");
    fs::write(&acls, "{}").unwrap();
    let mut cluster = Cluster::master(&[
        "--authenticate_http_readonly",
        "--authenticate_http_readwrite",
        &format!("--credentials={}", credentials.display()),
        &format!("--acls=file://{}", acls.display()),
    ]);
    cluster.add_agent(&[]);
    let master = cluster.address;
    let mut scheduler = Scheduler::subscribe(master, &framework_info("f"));
    let offer = scheduler.offer();
    scheduler.launch(&offer, &[command_task("t", &offer, "sleep 654")], 3600.0);
    scheduler.wait_for_state("t", "TASK_RUNNING");
    let task = format!("framework_id={}&task_id=t", scheduler.framework);
    let page = format!("/task/{}/t", scheduler.framework);
    let mut changes = 0;
    let mut restrict = |actions: &[&str]| {
        fs::write(&acls, only_ops(actions)).unwrap();
        changes += 1;
        cluster
            .master
            .wait_for_lines(changes, &["the ACLs have changed"]);
    };
    let shell = |login| {
        let mut connection = Connection::open(master);
        connection.request("POST", &format!("/master/shell?{task}"), &[login], b"");
        connection.stream_head().status
    };
    let is_measured = |login| {
        let top = get(master, login, "/master/usage").json();
        top["tasks"][0]["used"]["mem_bytes"].is_u64()
    };
    let deadline = Instant::now() + EVENT_TIMEOUT;
    while !is_measured(DEV) {
        assert!(may_retry(deadline), "the task is not measured");
    }

    let sessions = "launch_nested_container_sessions_under_parent_with_user";
    restrict(&["view_containers", "access_sandboxes", sessions]);
    assert!(is_measured(OPS) && !is_measured(DEV));
    for path in ["usage/history", "task-command"] {
        let status = |login| get(master, login, &format!("/master/{path}?{task}")).status;
        assert_eq!([OPS, DEV].map(status), [200, 403], "{path}");
    }
    for part in ["sleep 654", "<svg", "Open a shell"] {
        let is_shown = |login| get(master, login, &page).text().contains(part);
        assert_eq!([OPS, DEV].map(is_shown), [true, false], "{part}");
    }
    assert_eq!([OPS, DEV].map(shell), [200, 403]);
    let input = format!("/master/shell/input?{task}&shell_id=x");
    assert_eq!(
        http::call(master, "POST", &input, &[DEV], b"id\n").status,
        403
    );

    // Without a rule for sessions, a shell needs the right to run tasks.
    restrict(&["run_tasks"]);
    assert_eq!([OPS, DEV].map(shell), [200, 403]);

    restrict(&["view_tasks"]);
    assert_eq!(get(master, DEV, "/master/usage").json()["tasks_total"], 0);
    assert_eq!((get(master, DEV, &page).status, shell(DEV)), (404, 404));
}

#[test]
fn commands_and_shells_need_a_login_if_any_frameworks_do() {
    let folder = tempfile::tempdir().unwrap();
    let credentials = folder.path().join("credentials");
    write_credentials(&credentials, "ops", "secret");
    // This flag doesn't apply to the test's framework, which uses HTTP.
    let mut cluster = Cluster::master(&[
        "--authenticate_frameworks",
        &format!("--credentials={}", credentials.display()),
    ]);
    cluster.add_agent(&[]);
    let mut scheduler = Scheduler::subscribe(cluster.address, &framework_info("f"));
    let offer = scheduler.offer();
    scheduler.launch(&offer, &[command_task("t", &offer, "sleep 654")], 3600.0);
    scheduler.wait_for_state("t", "TASK_RUNNING");
    let call = |method, path: &str| http::call(cluster.address, method, path, &[], b"");
    let task = format!("framework_id={}&task_id=t", scheduler.framework);
    for (method, path) in [("GET", "task-command"), ("POST", "shell")] {
        let answer = call(method, &format!("/master/{path}?{task}"));
        assert_eq!(answer.status, 403, "{path}");
        assert!(answer.text().contains("since frameworks need one"));
    }
    let page = call("GET", &format!("/task/{}/t", scheduler.framework));
    assert!(page.status == 200 && !page.text().contains("sleep 654"));
}
