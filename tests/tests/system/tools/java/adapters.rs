//! Tests of `V1Mesos` and `V0Mesos`.

use std::process::Command;

use tests::cluster::Cluster;
use tests::process::Process;
use tests::spark::assert_no_jni_warnings;

use super::programs::java;

/// Runs a framework that throws an exception at the event `fails`.
fn run(adapter: &str, fails: &str) -> Process {
    run_command(&mut java("Adapter"), adapter, fails)
}

fn run_command(command: &mut Command, adapter: &str, fails: &str) -> Process {
    let cluster = Cluster::start();
    let master = cluster.address.to_string();
    let mut framework = Process::start(command.args([adapter, &master, fails]));
    framework.wait_for_line("torn down");
    assert!(framework.wait().success());
    assert_no_jni_warnings(&framework);
    cluster.master.wait_for_line("removing a framework");
    framework
}

#[test]
fn frameworks_of_the_v1_api_run_tasks() {
    for adapter in ["V1Mesos", "V0Mesos"] {
        let framework = run(adapter, "none");
        framework.wait_for_line("TASK_FINISHED");
    }
}

#[test]
fn an_operation_is_reported_acknowledged_and_reconciled() {
    let mut command = java("Adapter");
    let framework = run_command(command.env("ADAPTER_RESERVES", "1"), "V1Mesos", "none");
    framework.wait_for_line("OPERATION_FINISHED");
    // The master forgets an operation when its end is acknowledged.
    framework.wait_for_line("OPERATION_UNKNOWN");
}

#[test]
fn an_exception_ends_the_connection() {
    let framework = run("V1Mesos", "OFFERS");
    framework.wait_for_line("received ERROR");
    framework.wait_for_line("a callback has thrown an exception");
}
