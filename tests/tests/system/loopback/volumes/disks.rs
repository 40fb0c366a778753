//! Volumes on `PATH` disks.

use std::path::Path;

use serde_json::{Value, json};
use tests::stateful::{create, destroy, reserve, reserved, scalar, volume};

use super::{READ, WRITE, start};

/// Writes, reads and destroys a volume on a disk. `folder` is where its data must be.
pub(crate) fn use_disk(source: Value, folder: &Path) {
    let (mut disk, mut reserved) = (scalar("disk", 10.0), reserved(10.0));
    disk["disk"] = json!({"source": source});
    reserved["disk"] = disk["disk"].clone();
    let resources = json!([scalar("cpus", 1.0), scalar("mem", 512.0), disk]);
    let (mut cluster, mut framework) = start(&[&format!("--resources={resources}")]);
    let volume = volume("v", reserved.clone());
    framework.apply(&[&disk], &reserve(&reserved));
    framework.apply(&[&reserved], &create(&volume));
    framework.run(&volume, WRITE);
    assert!(folder.join("file").exists());

    let (agent, address) = &mut cluster.agents[0];
    agent.kill();
    agent.restart(address.port());
    agent.wait_for_line("Re-registered with master");
    framework.resubscribe();
    framework.run(&volume, READ);
    framework.apply(&[&volume], &destroy(&volume));
    assert!(!folder.join("file").exists());
}

#[test]
fn a_volume_on_a_path_disk_is_a_folder_there() {
    let root = tempfile::tempdir().unwrap();
    let source = json!({"type": "PATH", "path": {"root": root.path()}});
    use_disk(source, &root.path().join("volumes/roles/db/v"));
}
