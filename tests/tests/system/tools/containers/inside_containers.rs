//! Commands beside a task in Docker.

use std::io::Write as _;

use serde_json::json;
use tests::docker::DockerCluster;
use tests::process::Process;

use crate::loopback::inside_containers::{mesos, task};

#[test]
fn a_command_runs_in_a_docker_container() {
    let cluster = DockerCluster::start(&[]);
    let mut info = task("web", "sleep 1000");
    info["container"] = json!({"type": "DOCKER", "docker": {"image": "busybox"}});
    let running = cluster.execute("task", &info);
    running.wait_for_line("TASK_RUNNING");
    let master = format!("{}:5050", cluster.ip());
    let (mut shell, mut input) = Process::start_with_input(&mut mesos(&master, &["exec", "web"]));
    writeln!(input, "echo in $MESOS_CONTAINER_NAME; exit 5").unwrap();
    shell.wait_for_line("in mesos-");
    assert_eq!(shell.wait().code(), Some(5));
}
