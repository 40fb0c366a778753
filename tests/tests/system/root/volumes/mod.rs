//! Persistent volumes with other users and mounted disks.

mod disks;

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;
use tests::Part;
use tests::stateful::{scalar, task_with};

use crate::loopback::volumes::{READ, RESOURCES, WRITE, start};

#[test]
fn a_task_of_a_group_has_its_volume_and_may_be_another_user() {
    Part::Root.require();
    let (cluster, mut framework) = start(&[RESOURCES]);
    fs::set_permissions(cluster.folder.path(), Permissions::from_mode(0o755)).unwrap();
    let volume = framework.create_volume("v");
    let framework_id = json!({"value": framework.scheduler.framework});
    let status = framework.attempt(&[&volume, &scalar("disk", 10.0)], false, |offer, id| {
        let mut task = task_with(id, offer, &volume, WRITE);
        task["command"]["user"] = json!("nobody");
        let executor = json!({
            "type": "DEFAULT", "executor_id": {"value": id}, "framework_id": framework_id,
            "resources": [scalar("cpus", 0.1), scalar("mem", 32.0), scalar("disk", 10.0)],
        });
        let group = json!({"executor": executor, "task_group": {"tasks": [task]}});
        vec![json!({"type": "LAUNCH_GROUP", "launch_group": group})]
    });
    assert_eq!(status["state"], "TASK_FINISHED", "{status:#}");
    framework.run(&volume, READ);
}
