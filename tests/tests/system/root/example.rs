//! The example in `tests/README.md`.

use tests::Part;
use tests::cluster::Cluster;
use tests::scheduler::{Scheduler, command_task, framework_info};

#[test]
fn a_task_sees_no_process_of_its_machine() {
    Part::Root.require();
    let mut cluster = Cluster::master(&[]);
    cluster.add_agent(&["--isolation=filesystem/linux,namespaces/pid"]);
    let mut framework = Scheduler::subscribe(cluster.address, &framework_info("example"));
    let offer = framework.offer();
    let task = command_task("t", &offer, "! pgrep -x mesos-master");
    framework.launch(&offer, &[task], 0.0);
    framework.wait_for_state("t", "TASK_FINISHED");
}
