//! Tests of `MesosSchedulerDriver` and `MesosExecutorDriver`.

use std::time::Instant;

use serde_json::json;
use tests::cluster::{Cluster, start_agent, write_credentials};
use tests::http;
use tests::process::{EVENT_TIMEOUT, may_retry};
use tests::spark::Spark;

use super::console::Console;
use super::programs::{java, java_with};

#[test]
fn a_framework_acknowledges_updates_itself() {
    let cluster = Cluster::start();
    let mut java = Console::start(cluster.address, "http");
    java.call("new a explicit none");
    java.call("start a");
    java.expect("a: registered");
    java.call("launch a task true");
    for state in ["STARTING", "RUNNING", "FINISHED"] {
        java.expect(&format!("a: statusUpdate task TASK_{state}"));
        java.call("acknowledge a");
    }
    java.call("stop a");
    java.expect("a: = DRIVER_STOPPED");
    java.call("join a");
    assert!(java.end().success());
    cluster.master.wait_for_line("removing a framework");
}

/// Uses the methods that Mesos 1.9 and 1.11 have added.
#[test]
fn a_framework_suppresses_and_updates_its_roles() {
    let mut command = java("Console");
    let mut cluster = Cluster::master(&[]);
    command.env("SUPPRESSED_ROLES", "ads,web");
    let mut java = Console::run(command, cluster.address, "libprocess");
    java.call("new a implicit none");
    java.call("start a");
    let registered = java.process.wait_for_line("a: registered");
    let id = registered.split(' ').nth(2).unwrap();
    let wait_until_suppressed = |cluster: &Cluster, expected: &[&str]| {
        cluster.wait_for_metric("master/frameworks_active", |count| count == 1.0);
        for role in ["ads", "web"] {
            let metric = format!("master/frameworks/a/{id}/roles/{role}/suppressed");
            cluster.wait_for_metric(&metric, |it| (it == 1.0) == expected.contains(&role));
        }
    };
    wait_until_suppressed(&cluster, &["ads", "web"]);
    for (line, suppressed) in [
        ("revive a web", &["ads"][..]),
        ("update a web", &["web"]),
        ("suppress a ads", &["ads", "web"]),
    ] {
        java.call(line);
        wait_until_suppressed(&cluster, suppressed);
    }

    // Without a master, the calls take effect later and in order.
    cluster.kill_master();
    java.expect("a: disconnected");
    java.call("constrain a ads rack");
    java.call("revive a ads");
    java.expect("a: = constrained");
    cluster.start_master();
    java.expect("a: reregistered");
    let deadline = Instant::now() + EVENT_TIMEOUT;
    let constraints = || cluster.get("/state")["frameworks"][0]["offer_constraints"].to_string();
    while !constraints().contains("rack") {
        assert!(may_retry(deadline), "{}", constraints());
    }
    wait_until_suppressed(&cluster, &[]);
    assert!(java.end().success());
}

#[test]
fn executors_and_schedulers_exchange_messages() {
    let cluster = Cluster::start();
    let mut console = Console::start(cluster.address, "libprocess");
    console.call("new a implicit none");
    console.call("start a");
    let executor = java("Console");
    let words = [executor.get_program()]
        .into_iter()
        .chain(executor.get_args());
    let words: Vec<_> = words.map(|word| word.to_str().unwrap()).collect();
    console.call(&format!("execute a task {} executor", words.join(" ")));
    console.expect("a: frameworkMessage registered echo of a");
    console.expect("a: statusUpdate task TASK_RUNNING");
    console.call("send a hello");
    console.expect("a: frameworkMessage echo hello");
    console.call("kill a task");
    console.expect("a: statusUpdate task TASK_KILLED");
    console.expect("a: executorLost echo 0");
    assert!(console.end().success());
}

#[test]
fn two_drivers_share_a_jvm_until_one_is_collected() {
    let cluster = Cluster::start();
    let mut java = Console::start(cluster.address, "libprocess");
    for name in ["a", "b"] {
        java.call(&format!("new {name} implicit none"));
        java.call(&format!("start {name}"));
        java.expect(&format!("{name}: registered"));
    }
    java.call("forget a");
    cluster.wait_for_metric("master/frameworks_active", |count| count == 1.0);
    java.call("stop b");
    java.expect("b: = DRIVER_STOPPED");
    assert!(java.end().success());
}

#[test]
fn drivers_that_stop_at_once_leave_no_framework() {
    let cluster = Cluster::start();
    let mut java = Console::start(cluster.address, "libprocess");
    for name in ["a", "b", "c", "d"] {
        java.call(&format!("new {name} implicit none"));
        java.call(&format!("start {name}"));
        java.call(&format!("stop {name}"));
    }
    // The master learns of this one last.
    java.call("new last implicit none");
    java.call("start last");
    java.expect("last: registered");
    cluster.wait_for_metric("master/frameworks_connected", |count| count == 1.0);
    java.call("stop last");
    java.expect("last: = DRIVER_STOPPED");
    assert!(java.end().success());
}

#[test]
fn an_exception_in_a_callback_aborts_the_driver() {
    let cluster = Cluster::start();
    let mut java = Console::start(cluster.address, "libprocess");
    for callback in ["registered", "resourceOffers", "statusUpdate"] {
        java.call(&format!("new {callback} implicit {callback}"));
        java.call(&format!("start {callback}"));
        if callback == "statusUpdate" {
            java.call("launch statusUpdate task true");
        }
        java.call(&format!("join {callback}"));
        java.expect(&format!("{callback}: = DRIVER_ABORTED"));
        java.expect(&format!("thrown by {callback}"));
        java.call(&format!("stop {callback}"));
    }
    // The driver did not acknowledge it.
    assert!(!java.process.printed().contains("TASK_RUNNING"));
    assert!(java.end().success());
}

#[test]
fn offers_that_the_program_cannot_read_are_an_error() {
    let old = java_with(&Spark::find().mesos_jar(), "Console");
    let cluster = Cluster::master(&[]);
    // The classes of Mesos 1.4.3 don't know disks of this type.
    let disk = json!([
        {"name": "cpus", "type": "SCALAR", "scalar": {"value": 1}},
        {"name": "disk", "type": "SCALAR", "scalar": {"value": 100}, "disk": {"source": {"type": "RAW"}}}
    ]);
    let resources = format!("--resources={disk}");
    let work_dir = cluster.folder.path().join("agent");
    let _agent = start_agent(cluster.address, &work_dir, &[&resources]);
    let mut java = Console::run(old, cluster.address, "libprocess");
    java.call("new a implicit none");
    java.call("start a");
    java.expect("a: error the program's classes of Mesos can't read an argument");
    java.call("join a");
    java.expect("a: = DRIVER_ABORTED");
    assert!(java.end().success());
}

#[test]
fn errors_reach_the_framework() {
    let cluster = Cluster::start();
    let mut java = Console::start(cluster.address, "http");
    java.call("new a implicit none");
    java.call("start a");
    java.expect("a: registered");
    let state = cluster.get("/state");
    let id = state["frameworks"][0]["id"].as_str().unwrap();
    let teardown = json!({"type": "TEARDOWN", "teardown": {"framework_id": {"value": id}}});
    assert_eq!(
        http::post(cluster.address, "/api/v1", &teardown).status,
        200
    );
    java.expect("a: error Framework has been removed");
    java.call("join a");
    java.expect("a: = DRIVER_ABORTED");
    assert!(java.end().success());
}

#[test]
fn drivers_log_in_and_abort() {
    let folder = tempfile::tempdir().unwrap();
    let credentials = folder.path().join("credentials");
    write_credentials(&credentials, "java", "secret");
    let cluster = Cluster::master(&[
        "--authenticate_frameworks",
        "--authenticate_http_frameworks",
        &format!("--credentials={}", credentials.display()),
    ]);
    for transport in ["libprocess", "http"] {
        let mut java = Console::log_in(cluster.address, transport, "secret");
        java.call("new a implicit none");
        java.call("start a");
        java.expect("a: registered");
        java.call("abort a");
        java.expect("a: = DRIVER_ABORTED");
        // The tasks went on until now.
        java.call("stop a");
        java.call("join a");
        java.expect("a: = DRIVER_STOPPED");
        assert!(java.end().success());
    }
    cluster.master.wait_for_lines(2, &["removing a framework"]);
}

#[test]
fn a_driver_with_wrong_settings_reports_an_error() {
    let nowhere = ([127, 0, 0, 1], 1).into();
    let mut java = Console::start(nowhere, "telegraph");
    java.call("new a implicit none");
    java.call("start a");
    java.expect("a: error Invalid MESOS_TRANSPORT 'telegraph'");
    java.expect("a: = DRIVER_ABORTED");
    assert!(java.end().success());
}
