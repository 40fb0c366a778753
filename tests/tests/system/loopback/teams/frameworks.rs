//! The frameworks of a team's members, and of tasks with logins.

use std::fs;
use std::process::Command;

use rustix::process::Signal;
use serde_json::json;
use tests::cluster::Cluster;
use tests::process::Process;

use super::{NODE1, command, run};

const ANN: &str = "teams/shop/ann";
const NIGHTLY: &str = "tasks/teams/shop/nightly";
/// The label for its secret `secret`. Stored jobs have such labels, so later releases must accept it.
const NIGHTLY_HASH: &str =
    "sha256:d78b01fc2dd15e14a3afe844099df726c526df53a0af99e15b4c970da829898b";
const RUN: &str = "run --role=teams/shop --user=team-shop";

fn command_as(cluster: &Cluster, principal: &str, line: &str) -> Command {
    let mut command = command(cluster, line);
    command
        .env("MESOS_PRINCIPAL", principal)
        .env("MESOS_SECRET", "secret");
    command
}

#[track_caller]
fn assert_ends(cluster: &Cluster, principal: &str, line: &str, expected: (i32, &str)) {
    let (code, printed) = run(&mut command_as(cluster, principal, line));
    assert!(
        code == Some(expected.0) && printed.contains(expected.1),
        "{principal}: mesos {line}: {code:?}, {printed}"
    );
}

#[test]
fn members_and_tasks_run_frameworks_that_no_rule_allows() {
    let only_admin = |objects: &str| {
        json!([
            {"principals": {"values": ["admin"]}, objects: {"type": "ANY"}},
            {"principals": {"type": "NONE"}, objects: {"type": "ANY"}},
        ])
    };
    let acls = json!({
        "register_frameworks": only_admin("roles"),
        "run_tasks": only_admin("users"),
        "teardown_frameworks": only_admin("framework_principals"),
    });
    let credentials = tempfile::NamedTempFile::new().unwrap();
    fs::write(
        &credentials,
        format!("admin secret\n{ANN} secret\nteams/blog/bob secret\n"),
    )
    .unwrap();
    let mut cluster = Cluster::master(&[
        "--team_frameworks",
        "--authenticate_http_readwrite",
        "--authenticate_http_frameworks",
        &format!("--credentials={}", credentials.path().display()),
        &format!("--acls={acls}"),
    ]);
    cluster.add_agent(&[NODE1[1], "--no-switch_user"]);
    assert_ends(&cluster, ANN, &format!("{RUN} echo hello"), (0, "hello"));
    assert_ends(
        &cluster,
        ANN,
        "execute --name=a --command=true",
        (1, "Use the one role 'teams/shop'"),
    );
    assert_ends(
        &cluster,
        NIGHTLY,
        "agents",
        (1, "needs a principal and its secret"),
    );

    let task = json!({
        "name": "holder", "task_id": {"value": "holder"}, "agent_id": {"value": ""},
        "resources": [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}}],
        "command": {"value": "exec sleep 600", "user": "team-shop"},
        "labels": {"labels": [{"key": "mesos.login", "value": NIGHTLY_HASH}]},
    });
    let mut holder = command_as(&cluster, "admin", "execute --checkpoint --role=teams/shop");
    let _holder = Process::start(holder.arg(format!("--task={task}")));
    cluster.wait_for_metric("master/task_logins", |it| it == 1.0);
    let mut batch = command_as(
        &cluster,
        NIGHTLY,
        &format!("{RUN} --name=nightly --array=1-2"),
    );
    let mut batch = Process::start(batch.arg("exec sleep 60{}"));
    cluster.wait_for_metric("master/tasks_running", |it| it == 3.0);

    // The batch outlasts the time in which the new master doesn't know its login.
    cluster.agents[0].0.signal(Signal::STOP);
    cluster.restart_master();
    cluster.wait_for_metric("daemon/http_logins_refused", |it| it >= 1.0);
    assert_ends(&cluster, NIGHTLY, "agents", (1, "some agents are missing"));
    cluster.agents[0].0.signal(Signal::CONT);
    cluster.wait_for_metric("master/frameworks_connected", |it| it == 2.0);

    assert_ends(&cluster, ANN, "kill holder", (1, "not authorized"));
    assert_ends(
        &cluster,
        "teams/blog/bob",
        "kill nightly-1",
        (1, "not authorized"),
    );
    assert_ends(&cluster, ANN, "kill nightly-1", (0, ""));
    assert_ends(&cluster, "admin", "kill holder", (0, ""));
    assert!(!batch.wait().success());
    assert!(
        batch.printed().contains("secret is wrong"),
        "{}",
        batch.printed()
    );
}
