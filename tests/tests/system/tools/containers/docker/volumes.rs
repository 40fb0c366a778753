//! Volumes, with and without Docker's client.

use serde_json::json;
use tests::docker::DockerCluster;

use super::{NO_CLIENT, named, task};

fn check_volumes(flags: &[&str]) {
    let cluster = DockerCluster::start(flags);
    let volume =
        |host: &str, inner| json!({"host_path": host, "container_path": inner, "mode": "RW"});
    let host = cluster.engine.folder.path().join("missing/folder");
    let id = "ct:17:0:a,\"b\":";
    let mut info = named(id, task("touch /own/file /host/file", json!({})));
    info["container"]["volumes"] = json!([
        volume("own", "/own"),
        volume(host.to_str().unwrap(), "/host")
    ]);
    cluster.run(&info, "TASK_FINISHED");
    assert!(cluster.sandbox(id).join("own/file").exists());
    assert!(host.join("file").exists());

    let mut writer = task("echo kept > /data/file", json!({"volume_driver": "local"}));
    writer["container"]["volumes"] = json!([volume("lasting", "/data")]);
    cluster.run(&writer, "TASK_FINISHED");
    let mut reader = named("reader", task("cat /data/file", json!({})));
    let source =
        json!({"type": "DOCKER_VOLUME", "docker_volume": {"name": "lasting", "driver": "local"}});
    reader["container"]["volumes"] =
        json!([{"source": source, "container_path": "/data", "mode": "RO"}]);
    cluster.run(&reader, "TASK_FINISHED");
    assert_eq!(cluster.read("reader", "stdout"), "kept\n");
}

#[test]
fn folders_are_created_and_named_volumes_outlive_their_task() {
    check_volumes(&[]);
}

#[test]
fn volumes_need_no_client() {
    check_volumes(&[NO_CLIENT]);
}
