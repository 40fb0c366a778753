//! Marathon's pods, through its API and through the commands.

use serde_json::json;

use super::{ServiceCluster, assert_has, eventually};

#[test]
fn a_pods_persistent_volume_outlives_a_failed_container() {
    let site = ServiceCluster::start(30_600);
    let container = |name: &str, command: &str| {
        json!({
            "name": name, "resources": {"cpus": 0.1, "mem": 32}, "exec": {"command": {"shell": command}},
            "volumeMounts": [{"name": "data", "mountPath": "data"}],
        })
    };
    let fails_once = "test -e data/tried || { touch data/tried; echo no data $WHEN >&2; exit 3; }; exec sleep 600";
    let pod = json!({
        "id": "db", "environment": {"WHEN": "yet"}, "volumes": [{"name": "data", "persistent": {"size": 10}}],
        "containers": [container("side", "exec sleep 600"), container("main", fails_once)],
        "scheduling": {"backoff": {"backoff": 0.1}},
    });
    assert_eq!(site.call("POST", "/v2/pods", &pod).status, 201);
    eventually("the second launch runs", || {
        let status = site.get("/v2/pods/db::status");
        let task = status["instances"][0]["containers"][1]["containerId"].as_str();
        status["status"] == "STABLE" && task.unwrap().ends_with(".main.2")
    });
    assert_has(
        &site.mesos(0, "status db", ""),
        "main: Command exited with status 3",
    );
    assert_has(&site.mesos(0, "why db", ""), "no data yet");
    site.mesos(0, "remove db --destroy-volumes", "");
}
