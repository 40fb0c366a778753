//! Agents without free disk space: running tasks go on, new ones fail with a reason,
//! and all is well again once there are enough. An agent without the cgroups that it needs does not start.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::process::Command;

use tempfile::TempDir;
use tests::Part;
use tests::agent::Agent;
use tests::cluster::{Cluster, metric, start_agent, wait_for_metric};
use tests::images::{Layer, TestImage};
use tests::process::{Process, program};

use crate::loopback::shortages::{RESOURCES, assert_finishes, execute, wait_for_file};

/// A small file system of its own. Dropping it removes it.
struct SmallDisk(TempDir);

impl SmallDisk {
    fn create() -> Self {
        let folder = tempfile::tempdir().unwrap();
        Part::Root.require();
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", "size=24m", "none"]);
        assert!(mount.arg(folder.path()).status().unwrap().success());
        Self(folder)
    }

    fn fill(&self) {
        let path = self.0.path().join("ballast");
        let mut file = File::options()
            .create(true)
            .append(true)
            .open(path)
            .unwrap();
        let full = loop {
            if let Err(error) = file.write_all(&[1; 4096]) {
                break error;
            }
        };
        assert_eq!(full.kind(), ErrorKind::StorageFull);
    }

    fn free(&self) {
        fs::remove_file(self.0.path().join("ballast")).unwrap();
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let unmounted = Command::new("umount").arg(self.0.path()).status();
        assert!(unmounted.unwrap().success() || std::thread::panicking());
    }
}

#[test]
fn a_full_disk() {
    let disk = SmallDisk::create();
    let cluster = Cluster::master(&[]);
    let (mut agent, at) = start_agent(cluster.address, disk.0.path(), &[RESOURCES]);
    let end = cluster.folder.path().join("end");
    let running = wait_for_file(cluster.address, &end);

    disk.fill();
    let refused = execute(cluster.address, "refused", "true");
    refused.wait_for_line("No space left on device");
    // The checkpoints have to grow for these.
    for number in 0..5 {
        disk.fill();
        let mut task = Command::new(program("mesos-execute"));
        task.arg(format!("--master={}", cluster.address))
            .args([
                "--checkpoint",
                "--command=true",
                &format!("--name=large-{number}"),
            ])
            .arg(format!(r#"--env={{"LARGE": "{}"}}"#, "x".repeat(100_000)));
        Process::start(&mut task).wait_for_line("No space left on device");
    }
    agent.kill();
    agent.restart(at.port());
    agent.wait_for_line("Re-registered with master");

    disk.free();
    assert_finishes(execute(cluster.address, "accepted", "true"));
    fs::write(end, "").unwrap();
    assert_finishes(running);
}

#[test]
fn only_the_task_that_fills_the_disk_is_evicted() {
    let disk = SmallDisk::create();
    let cluster = Cluster::master(&[]);
    let flags = [RESOURCES, "--disk_reserve=2GB"];
    let (_agent, at) = start_agent(cluster.address, disk.0.path(), &flags);
    let end = cluster.folder.path().join("end");
    let running = wait_for_file(cluster.address, &end);
    let await_pressure = |wanted| wait_for_metric(at, "slave/disk_pressure", |it| it == wanted);

    let hog = execute(cluster.address, "hog", "cat /dev/zero > blob; sleep 1000");
    hog.wait_for_line("REASON_CONTAINER_LIMITATION_DISK");
    hog.wait_for_line("Evicted, because the agent's disk has 0 MB free");
    await_pressure(0.0);

    disk.fill();
    await_pressure(1.0);
    execute(cluster.address, "refused", "true").wait_for_line("--disk_reserve");
    disk.free();
    await_pressure(0.0);
    assert_finishes(execute(cluster.address, "accepted", "true"));
    fs::write(end, "").unwrap();
    assert_finishes(running);
    assert_eq!(metric(at, "slave/executors_evicted"), 1.0);
}

#[test]
fn the_pull_of_an_image_leaves_the_reserve() {
    let disk = SmallDisk::create();
    let cluster = Cluster::master(&[]);
    let saved = cluster.folder.path();
    // Each layer is smaller than the reserve, which is a tenth of the disk.
    let layer = |number: u8| Layer::new().file(&format!("file-{number}"), vec![number; 1 << 20]);
    ((0..30)
        .map(layer)
        .fold(TestImage::empty(), TestImage::layer))
    .save(saved, "large");
    let flags = [
        RESOURCES,
        "--disk_reserve=2GB",
        "--image_providers=docker",
        "--isolation=filesystem/linux,docker/runtime",
        &format!("--docker_registry={}", saved.display()),
        &format!("--docker_store_dir={}/images", disk.0.path().display()),
    ];
    let _agent = start_agent(cluster.address, disk.0.path(), &flags);
    let mut task = Command::new(program("mesos-execute"));
    task.arg(format!("--master={}", cluster.address));
    task.args(["--name=large", "--docker_image=large", "--command=true"]);
    Process::start(&mut task).wait_for_line("the agent must keep 2 MB free (--disk_reserve)");
}

#[test]
fn an_agent_with_cgroup_isolators_does_not_start_if_the_cgroups_are_hidden() {
    Part::Root.require();
    let folder = tempfile::tempdir().unwrap();
    let hide = "mount -t tmpfs none /sys/fs/cgroup && exec \"$0\" \"$@\"";
    let mut command = Command::new("unshare");
    command
        .args(["--mount", "sh", "-c", hide])
        .arg(program("mesos-agent"));
    command.args([
        "--master=127.0.0.1:1",
        "--port=0",
        "--isolation=cgroups/mem",
    ]);
    let mut agent = Agent::start(&mut command, folder.path());
    agent.wait_for_line("no cgroups are mounted");
    assert_eq!(agent.wait().code(), Some(1));
}
