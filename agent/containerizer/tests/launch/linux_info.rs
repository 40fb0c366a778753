//! The fields of a container's `linux_info`.

use serde_json::{Value, json};

use super::limits::limited;
use super::*;

fn config(fixture: &Fixture, id: &str, command: &str, linux_info: Value) -> ContainerConfig {
    fixture.with_container(id, command, json!({"linux_info": linux_info}))
}

#[tokio::test]
async fn shared_memory_is_private_with_the_requested_size_or_that_of_the_host() {
    if limited("namespaces/ipc").is_none() {
        return;
    }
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
    if limited("namespaces/ipc").is_none() {
        return;
    }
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

/// Runs a command under a profile that allows the system calls of Linux 4 but `mkdir`, and `newer` ones.
async fn output_with_old_profile(default_action: &str, newer: &[&str], command: &str) -> String {
    let old = syscalls::Sysno::iter().filter(|call| call.id() < 424);
    let names = old
        .map(|call| call.name())
        .filter(|name| !name.starts_with("mkdir"));
    let names: Vec<_> = names
        .chain(["no_such_call"])
        .chain(newer.iter().copied())
        .collect();
    let profile = json!({"defaultAction": default_action, "syscalls": [{"names": names, "action": "SCMP_ACT_ALLOW"}]});
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("old")).unwrap();
    fs::write(folder.path().join("old/profile"), profile.to_string()).unwrap();
    let mut options = isolators("linux/seccomp");
    options.seccomp_config_dir = folder.path().to_owned();
    let fixture = Fixture::with(launcher_dir(), options);
    let linux_info = json!({"seccomp": {"profile_name": "old/profile"}});
    fixture
        .run(config(&fixture, "c", command, linux_info))
        .await
        .1
}

#[tokio::test]
async fn system_calls_that_are_newer_than_a_profile_seem_to_be_missing() {
    // Prints the errors of pidfd_open, clone3, close_range and faccessat2 with invalid arguments.
    const CALLS: &str =
        r#"perl -e 'for (434, 435, 436, 439) { syscall($_, -1, 0, -1, -1); print $! + 0, " " }'"#;
    let command = format!("{CALLS}; mkdir a 2>&1 | grep -o 'not permitted'");
    let output = output_with_old_profile("SCMP_ACT_ERRNO", &[], &command).await;
    assert_eq!(output, "38 38 38 38 not permitted\n");
    let output =
        output_with_old_profile("SCMP_ACT_KILL", &["pidfd_open", "faccessat2"], CALLS).await;
    assert_eq!(output, "22 38 38 22 ");
}
