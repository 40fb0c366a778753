//! The fields of a container's `linux_info`.

use serde_json::{Value, json};

use super::*;

pub(crate) fn config(
    fixture: &Fixture,
    id: &str,
    command: &str,
    linux_info: Value,
) -> ContainerConfig {
    fixture.with_container(id, command, json!({"linux_info": linux_info}))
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
