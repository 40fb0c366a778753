//! An agent reports a task's end only after the acknowledgement of its start, so `min_uptime` counts from that.

use messages::v1::TaskState;
use scheduler_core::Input;

use crate::cluster::{Cluster, put, service};

/// Returns a cluster in a rollout, and its new task. The acknowledgement of that task's start waits behind other calls.
fn with_unacknowledged_start() -> (Cluster, String) {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("web", service("old", 1, |_| {})));
    cluster.is_silent = true;
    cluster.start(put("web", service("new", 1, |_| {})));
    cluster.pass(2);
    let task = cluster.launched[1].task_id.value.clone();
    cluster.send(&task, TaskState::TaskRunning, |status| {
        status.uuid = Some(vec![1; 16].into());
    });
    cluster.pass(10);
    (cluster, task)
}

#[test]
fn an_old_instance_stays_while_the_crash_of_the_new_one_waits_for_an_acknowledgement() {
    let (mut cluster, task) = with_unacknowledged_start();
    cluster.end(&task, TaskState::TaskFailed);
    cluster.pass(10);
    assert_eq!(cluster.count("old"), 1);
}

#[test]
fn min_uptime_counts_from_the_acknowledgement() {
    let (mut cluster, task) = with_unacknowledged_start();
    cluster.feed(Input::Acknowledged(task.into()));
    cluster.pass(2);
    assert_eq!(cluster.workload("web").counts().running, 2);
    cluster.pass(2);
    assert_eq!(cluster.workload("web").counts().running, 1);
}
