//! Volumes on `MOUNT` disks, and on a disk that is full.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;

use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};
use serde_json::json;
use tempfile::TempDir;
use tests::Part;
use tests::cluster::{Cluster, start_agent};
use tests::stateful::{Stateful, create, destroy, has, reserved, volume};

use crate::loopback::volumes::disks::use_disk;
use crate::loopback::volumes::{RESOURCES, WRITE, folder, start};

/// A small file system in memory.
struct Mounted(TempDir);

impl Mounted {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        Part::Root.require();
        mount(
            "none",
            folder.path(),
            "tmpfs",
            MountFlags::empty(),
            c"size=16m",
        )
        .unwrap();
        Self(folder)
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        let _ = unmount(self.0.path(), UnmountFlags::DETACH);
    }
}

#[test]
fn a_volume_on_a_mount_disk_is_the_whole_disk() {
    let root = Mounted::new();
    let root = root.0.path();
    use_disk(json!({"type": "MOUNT", "mount": {"root": root}}), root);
    assert_eq!(fs::read_dir(root).unwrap().count(), 0);
}

#[test]
fn a_volume_that_has_filled_the_work_directory_can_be_destroyed() {
    let disk = Mounted::new();
    let cluster = Cluster::master(&["--allocation_interval=20ms"]);
    let _agent = start_agent(cluster.address, disk.0.path(), &[RESOURCES]);
    let mut framework = Stateful::subscribe(cluster.address, "");
    let volume = framework.create_volume("v");
    let path = disk.0.path().join("volumes/roles/db/v/file");
    let error = io::copy(&mut io::repeat(1), &mut File::create(&path).unwrap()).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    framework.apply(&[&volume], &destroy(&volume));
    assert!(!path.exists());
}

#[test]
fn a_volume_that_cannot_be_erased_is_never_offered_again() {
    Part::Root.require();
    let (mut cluster, mut framework) = start(&[RESOURCES]);
    let damaged = framework.create_volume("v");
    framework.run(&damaged, WRITE);
    // The agent deletes all but a mounted file system.
    let obstacle = folder(&cluster, "v/mounted");
    fs::create_dir(&obstacle).unwrap();
    mount("none", &obstacle, "tmpfs", MountFlags::empty(), c"size=1m").unwrap();
    let obstacle = Unmount(obstacle);
    let mut operation = destroy(&damaged);
    operation["id"] = json!({"value": "destroy"});
    let offer = framework.offer(&[&damaged]);
    framework.accept(&offer, &[operation]);
    cluster.agents[0].0.wait_for_line("Cannot delete all data");
    assert!(!folder(&cluster, "v/file").exists());

    let (agent, address) = &mut cluster.agents[0];
    agent.kill();
    agent.restart(address.port());
    agent.wait_for_line("Re-registered with master");
    agent.wait_for_line("Cannot delete all data");
    framework.resubscribe();
    let offer = framework.offer(&[&reserved(10.0)]);
    assert!(!has(&offer, &damaged), "{offer:#}");
    framework.scheduler.decline(&offer, 0.0);
    let other = volume("other", reserved(10.0));
    framework.apply(&[&reserved(10.0)], &create(&other));
    framework.run(&other, WRITE);

    drop(obstacle);
    let status = framework.status("destroy", false);
    assert_eq!(status["state"], "OPERATION_FINISHED", "{status:#}");
    assert!(!folder(&cluster, "v").exists());
}

/// A mount point that is unmounted when it is dropped.
struct Unmount(PathBuf);

impl Drop for Unmount {
    fn drop(&mut self) {
        let _ = unmount(&self.0, UnmountFlags::DETACH);
    }
}
