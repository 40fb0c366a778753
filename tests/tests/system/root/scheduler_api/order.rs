//! A service that exits because its machine shuts down.

use tests::Part;

use crate::loopback::scheduler_api::{ServiceCluster, assert_has};

#[test]
fn a_database_that_exits_with_0_at_a_shutdown_has_not_finished() {
    Part::Root.require();
    // In a PID namespace, the executor is process 1. It outlives SIGTERM, and reports the task's exit.
    let site =
        ServiceCluster::with_agent_flags(26_400, &["--isolation=filesystem/linux,namespaces/pid"]);
    let folder = tempfile::tempdir().unwrap();
    let stopped = folder.path().join("stopped");
    let stopped = stopped.display();
    let command = format!(
        "trap 'exit 0' TERM; test -e {stopped} || {{ touch {stopped}; kill 1 $$; }}; exec sleep 600"
    );
    site.deploy(
        0,
        &format!("service: db\ncommand: {command}\nrestart: on-failure"),
    );
    let status = site.get("/v1/workloads/db");
    assert_eq!(status["instances"][0]["state"], "running", "{status}");
    assert_has(&status["last_failure"].to_string(), "exited with status 0");

    let deployed = site.deploy(0, "service: init\ncommand: exit 0\nrestart: on-failure");
    assert_has(&deployed, "init finished");
}
