//! Isolation with only the system calls of Linux 4.18.

use std::fs;

use serde_json::json;
use tests::Part;

use crate::loopback::packages::old_kernel::{launch, shell, start};

#[test]
fn containers_are_isolated() {
    Part::Root.require();
    let isolation = "--isolation=filesystem/linux,namespaces/pid,namespaces/ipc,linux/capabilities";
    let (cluster, _, mut scheduler) = start(&[isolation, "--launcher=posix"]);
    let host = cluster.folder.path().join("host");
    fs::create_dir(&host).unwrap();
    fs::write(host.join("file"), "text").unwrap();
    let mut task = shell("test $$ -lt 100 && grep text data/in/file && ! touch data/in/new");
    let volume = json!({"host_path": host, "container_path": "data/in", "mode": "RO"});
    task["container"] = json!({"type": "MESOS", "volumes": [volume]});
    launch(&mut scheduler, "reader", task, "TASK_FINISHED");
}
