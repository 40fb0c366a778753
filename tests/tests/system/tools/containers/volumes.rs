//! Persistent volumes in Docker.

use serde_json::json;
use tests::docker::DockerCluster;
use tests::stateful::Stateful;

use crate::loopback::volumes::{READ, WRITE};

#[test]
fn a_task_in_docker_has_its_volume() {
    let cluster = DockerCluster::start(&[]);
    cluster.on_host(|| {
        let mut framework = Stateful::subscribe((cluster.ip(), 5050).into(), "");
        let volume = framework.create_volume("v");
        let command = format!("cd $MESOS_SANDBOX && {WRITE}");
        let status = framework.launch(&volume, &command, false, |task| {
            task["container"] = json!({"type": "DOCKER", "docker": {"image": "busybox"}});
        });
        assert_eq!(status["state"], "TASK_FINISHED", "{status:#}");
        framework.run(&volume, READ);
    });
}
