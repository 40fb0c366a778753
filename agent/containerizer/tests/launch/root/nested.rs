//! Nested containers with limits, namespaces and privileges of their own, as the tasks of a group have them.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;

use containerizer::{ContainerConfig, Containerizer as _};
use serde_json::json;
use tests::Part;

use super::limits::{EAT_MEMORY, assert_no_cgroup, limited};
use crate::nested::{TERM, linux};
use crate::{Fixture, MEGABYTE, resources};

#[tokio::test]
async fn a_container_that_exceeds_its_own_memory_limit_ends_alone() {
    let fixture = limited("cgroups/cpu,cgroups/mem");
    let containerizer = &fixture.containerizer;
    fixture.launch_parent(json!({})).await;
    for (name, command) in [("idle", "sleep 1000"), ("greedy", EAT_MEMORY)] {
        let mut config = fixture.nested(name, command, linux(json!({"share_cgroups": false})));
        config.resources.cpus_limit = Some(1.5);
        containerizer.launch(config).await.unwrap();
    }
    let ended = containerizer.wait(&"c.greedy".into()).await.unwrap();
    assert_eq!(ended.limitation.unwrap().limit, 64 * MEGABYTE);
    assert_eq!(containerizer.limitation(&"c".into()), None);
    assert!(containerizer.runs(&"c".into()) && containerizer.runs(&"c.idle".into()));
    // Without that field, only the parent's limit holds.
    let command = "dd if=/dev/zero bs=100M count=1 | wc -c";
    let shared = fixture.output("shared", command, json!({})).await;
    assert_eq!(shared, format!("{}\n", 100 * MEGABYTE));

    let ids = ["c".into(), "c.idle".into()];
    let usages = containerizer.usage(&ids).await.unwrap();
    assert!(usages["c"].processes > usages["c.idle"].processes);
    // The quota of an ended task doesn't keep its parent's from falling.
    containerizer.destroy(&"c.idle".into()).await.unwrap();
    let mut less = resources("cpus:0.1;mem:512");
    less.cpus_limit = Some(0.1);
    containerizer.update(&"c".into(), less).await.unwrap();
    fixture.destroy_parent().await;
    assert_no_cgroup(&fixture, "c");
}

#[tokio::test]
async fn any_user_can_open_the_output_by_name_and_all_of_it_is_logged() {
    Part::Root.require();
    let fixture = Fixture::isolated("filesystem/linux,namespaces/pid");
    fs::set_permissions(fixture.work.path(), fs::Permissions::from_mode(0o755)).unwrap();
    fixture.launch_parent(json!({})).await;
    let command = "set -e; echo 1; echo 2 > /dev/stdout; (echo 3 > /proc/1/fd/1) > /dev/null; \
                   echo a >&2; echo b > /dev/stderr; echo c > /proc/1/fd/2; while echo more; do :; done >&2 & seq 4 100000";
    let config = ContainerConfig {
        user: Some("nobody".to_owned()),
        ..fixture.nested("writer", command, json!({}))
    };
    let errors = config.directory.join("stderr");
    let (status, output) = fixture.run(config).await;
    let errors = fs::read_to_string(errors).unwrap();
    assert!(errors.starts_with("a\nb\nc\n"), "{errors:.200}");
    assert_eq!(status, Some(0));
    assert!(output.lines().eq((1..=100_000).map(|it| it.to_string())));
    fixture.destroy_parent().await;
}

#[tokio::test]
async fn namespaces_are_the_parents_or_new_ones_but_never_the_agents() {
    let fixture = limited("namespaces/pid,namespaces/ipc");
    fixture.launch_parent(json!({})).await;
    let show = "readlink /proc/self/ns/pid /proc/self/ns/ipc";
    let shared = linux(json!({"share_pid_namespace": true, "ipc_mode": "SHARE_PARENT"}));
    let parents = fixture.output("shared", show, shared).await;
    let (pid, ipc) = parents.trim().split_once('\n').unwrap();
    for (name, found) in [("pid", pid), ("ipc", ipc)] {
        let agents = fs::read_link(format!("/proc/self/ns/{name}")).unwrap();
        assert_ne!(Path::new(found), agents);
    }
    let usual = fixture.output("usual", show, json!({})).await;
    assert!(!usual.contains(pid) && usual.contains(ipc), "{usual}");
    let private = linux(json!({"ipc_mode": "PRIVATE", "shm_size": 5}));
    let size = "echo $(($(stat -f -c '%b * %S' /dev/shm) >> 20))";
    assert_eq!(fixture.output("private", size, private).await, "5\n");

    // As the first process of its namespace, it would ignore the signal.
    let sleeping = fixture.nested("sleeps", "exec sleep 1000", json!({}));
    fixture.containerizer.launch(sleeping).await.unwrap();
    assert!(fixture.containerizer.signal(&"c.sleeps".into(), TERM));
    let ended = fixture.containerizer.wait(&"c.sleeps".into()).await;
    assert_eq!(ended.unwrap().status.unwrap().signal(), Some(TERM));
    fixture.destroy_parent().await;
}

#[tokio::test]
async fn capabilities_and_rlimits_can_fall_but_not_rise() {
    let fixture = limited("linux/capabilities,posix/rlimits");
    let set = |field: &str, names: &[&str]| linux(json!({field: {"capabilities": names}}));
    let effective = |names| set("effective_capabilities", names);
    let files = |hard: u64| json!({"rlimit_info": {"rlimits": [{"type": "RLMT_NOFILE", "soft": 50, "hard": hard}]}});
    let mut parent = effective(&["CHOWN", "KILL"]);
    parent["rlimit_info"] = files(100)["rlimit_info"].take();
    fixture.launch_parent(parent).await;
    let show = "grep CapEff /proc/self/status; ulimit -Hn";
    for (name, fields, expected) in [
        ("same", json!({}), "21\n100\n"),
        ("fewer", files(60), "21\n60\n"),
    ] {
        let output = fixture.output(name, show, fields).await;
        assert!(output.ends_with(expected), "{name}: {output}");
    }
    let less = fixture.nested(
        "less",
        "sleep 1000",
        set("bounding_capabilities", &["KILL"]),
    );
    fixture.containerizer.launch(less).await.unwrap();
    // The direct parent counts.
    let mut deeper = fixture.nested("less.same", show, json!({}));
    deeper.directory = fixture.sandbox("c").join("containers/less/containers/same");
    assert!(fixture.run(deeper).await.1.ends_with("20\n100\n"));
    for (name, fields, field) in [
        ("less.a", effective(&["CHOWN"]), "effective_capabilities"),
        ("b", effective(&["SYS_ADMIN"]), "effective_capabilities"),
        (
            "c",
            set("capability_info", &["SETUID"]),
            "effective_capabilities",
        ),
        (
            "d",
            set("bounding_capabilities", &["SETUID"]),
            "bounding_capabilities",
        ),
        ("e", files(101), "rlimit_info"),
    ] {
        fixture.assert_too_much(name, fields, field).await;
    }
    fixture.destroy_parent().await;
}

#[tokio::test]
async fn the_child_of_an_ordinary_user_gets_no_capabilities_or_devices() {
    let fixture = limited("linux/capabilities,cgroups/devices,cgroups/mem");
    let mut parent = fixture.config("c", "sleep 1000");
    parent.user = Some("nobody".into());
    fixture.containerizer.launch(parent).await.unwrap();
    let kill = linux(json!({"effective_capabilities": {"capabilities": ["KILL"]}}));
    let field = "effective_capabilities";
    fixture.assert_too_much("a", kill, field).await;
    // Its own cgroups don't free it from the parent's list of devices. This one is /dev/kmsg.
    let command = "mknod device c 1 11; (: < device) 2>&1";
    let separate = linux(json!({"share_cgroups": false}));
    let output = fixture.output("b", command, separate).await;
    assert!(output.contains("not permitted"), "{output}");
    fixture.destroy_parent().await;
}
