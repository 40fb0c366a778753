//! Many short tasks of all kinds, while their agent dies again and again. `SOAK_TASKS` sets their number.

use std::process::Command;

use tests::cni::Networks;
use tests::docker::DockerCluster;
use tests::images::TestImage;
use tests::leftovers;
use tests::workload::{Workload, framework};

/// Number of tasks in ordinary test runs.
const DEFAULT_TASKS: usize = 60;
/// Number of times that the agent is killed.
const KILLS: usize = 20;

#[test]
fn each_task_ends_once_and_nothing_is_left() {
    let networks = Networks::create();
    networks.add_bridge("apps", 1);
    let ([configs, plugins], images) = (networks.flags(), tempfile::tempdir().unwrap());
    TestImage::busybox().save(images.path(), "busybox");
    let mut cluster = DockerCluster::start(&[
        "--docker_remove_delay=0secs",
        "--isolation=posix/cpu,posix/mem,filesystem/linux,docker/runtime",
        "--image_providers=docker",
        &format!("--docker_registry={}", images.path().display()),
        &configs,
        &plugins,
    ]);
    let tasks = std::env::var("SOAK_TASKS")
        .ok()
        .and_then(|text| text.parse().ok());
    let tasks: usize = tasks.unwrap_or(DEFAULT_TASKS);
    let mut command = Command::new(framework());
    command.env("MIXED", "1");
    let workload = Workload::start(command, &format!("{}:5050", cluster.ip()));
    for kill in 1..=KILLS {
        workload.wait_for_finished(tasks * kill / KILLS);
        cluster.agent.kill();
        cluster.restart_agent();
    }
    // The kills may have hit all launches of a kind.
    for kind in ["Command", "Docker", "Group", "Image", "Pod"] {
        workload.process.wait_for_line(&format!("finished {kind}"));
    }
    workload.finish();
    cluster.engine.wait_for_containers(0, &["--all"]);
    leftovers::wait_for_none(|| leftovers::of_agent(&cluster.engine.folder.path().join("agent")));
    leftovers::wait_for_none(|| networks.leftovers(cluster.host()));
}
