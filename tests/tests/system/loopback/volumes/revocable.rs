//! Tasks with revocable resources.

use serde_json::{Value, json};
use tests::cluster::metric;
use tests::stateful::scalar;

use super::{RESOURCES, start};

const ESTIMATOR: &str = "org_apache_mesos_FixedResourceEstimator";
const CONTROLLER: &str = "org_apache_mesos_LoadQoSController";

/// Runs a command with more revocable cpus than the agent has cpus. Returns the task's last status.
fn run(max_load: &str, command: &str) -> Value {
    let module =
        |name, key, value| json!({"name": name, "parameters": [{"key": key, "value": value}]});
    let modules = [
        module(ESTIMATOR, "resources", "cpus:14"),
        module(CONTROLLER, "load_threshold_5min", max_load),
    ];
    let (cluster, mut framework) = start(&[
        RESOURCES,
        &format!("--modules={}", json!({"libraries": [{"modules": modules}]})),
        &format!("--resource_estimator={ESTIMATOR}"),
        &format!("--qos_controller={CONTROLLER}"),
    ]);
    let mut cpus = scalar("cpus", 10.0);
    cpus["revocable"] = json!({});
    let status = framework.launch(&cpus, command, false, |_| ());
    assert_eq!(
        metric(cluster.agents[0].1, "slave/cpus_revocable_total"),
        14.0
    );
    assert_eq!(cluster.metric("master/cpus_revocable_total"), 14.0);
    status
}

#[test]
fn a_revocable_task_runs_until_the_load_is_too_high() {
    let status = run("1000000", "true");
    assert_eq!(status["state"], "TASK_FINISHED", "{status:#}");
    let status = run("-1", "exec sleep 600");
    assert_eq!(status["reason"], "REASON_CONTAINER_PREEMPTED", "{status:#}");
}
