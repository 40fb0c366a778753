//! The fields of a container's `linux_info`.

use std::fs;
use tests::Part;

use serde_json::json;

use crate::linux_info::config;
use crate::{Fixture, MEGABYTE, isolators, launcher_dir};

#[tokio::test]
async fn shared_memory_is_private_with_the_requested_size_or_that_of_the_host() {
    Part::Root.require();
    let mut options = isolators("namespaces/ipc");
    options.default_shm_bytes = Some(3 * MEGABYTE);
    let fixture = Fixture::with(launcher_dir(), options);
    for (id, linux_info, megabytes) in [
        ("a", json!({}), "3\n"),
        ("b", json!({"ipc_mode": "PRIVATE"}), "3\n"),
        ("c", json!({"ipc_mode": "PRIVATE", "shm_size": 5}), "5\n"),
    ] {
        let command = "echo $(($(stat -f -c '%b * %S' /dev/shm) >> 20))";
        assert_eq!(
            fixture
                .run(config(&fixture, id, command, linux_info))
                .await
                .1,
            megabytes
        );
    }
    let file = tempfile::NamedTempFile::new_in("/dev/shm").unwrap();
    let command = format!(
        "test -e {} && readlink /proc/self/ns/ipc",
        file.path().display()
    );
    let sharing = config(&fixture, "d", &command, json!({"ipc_mode": "SHARE_PARENT"}));
    let own = fs::read_link("/proc/self/ns/ipc").unwrap();
    assert_eq!(fixture.run(sharing).await.1, format!("{}\n", own.display()));
}

#[tokio::test]
async fn a_field_that_cannot_take_effect_fails_with_its_name() {
    Part::Root.require();
    let mut options = isolators("namespaces/pid,namespaces/ipc,linux/capabilities,linux/seccomp");
    options.disallow_sharing_agent_pid_namespace = true;
    options.disallow_sharing_agent_ipc_namespace = true;
    let fixture = Fixture::with(launcher_dir(), options);
    let (kill, none) = (json!({"capabilities": ["KILL"]}), json!({}));
    let cases = [
        (
            json!({"share_pid_namespace": true}),
            "--disallow_sharing_agent_pid_namespace",
        ),
        (
            json!({"ipc_mode": "SHARE_PARENT"}),
            "--disallow_sharing_agent_ipc_namespace",
        ),
        (json!({"shm_size": 1}), "shm_size"),
        (
            json!({"capability_info": kill, "effective_capabilities": kill}),
            "capability_info",
        ),
        (
            json!({"effective_capabilities": kill, "bounding_capabilities": none}),
            "among its bounding",
        ),
        (
            json!({"seccomp": {"unconfined": true, "profile_name": "a"}}),
            "unconfined",
        ),
    ];
    for (number, (linux_info, expected)) in cases.into_iter().enumerate() {
        let config = config(&fixture, &format!("c{number}"), "true", linux_info);
        fixture.assert_refused(config, expected).await;
    }
    let without = Fixture::new();
    let private = config(&without, "c", "true", json!({"ipc_mode": "PRIVATE"}));
    without.assert_refused(private, "namespaces/ipc").await;
}
