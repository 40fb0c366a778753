//! The example in `tests/README.md`.

use tests::cluster::Cluster;
use tests::scheduler::{Scheduler, command_task, framework_info};

#[test]
fn a_failed_task_names_its_exit_status() {
    let cluster = Cluster::start();
    let mut framework = Scheduler::subscribe(cluster.address, &framework_info("example"));
    let offer = framework.offer();
    framework.launch(&offer, &[command_task("t", &offer, "exit 3")], 0.0);
    let status = framework.wait_for_state("t", "TASK_FAILED");
    assert_eq!(status["message"], "Command exited with status 3");
}
