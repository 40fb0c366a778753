use super::*;
use crate::info::{Capabilities, Credentials, ImageFiles, Kept, Root, Volume};
use crate::system::fake::FakeSystem;

const EXEC: &str = r#"exec /bin/tool ["tool", "-v"]"#;

fn plain() -> LaunchInfo {
    LaunchInfo {
        directory: "/box".into(),
        programs: vec!["/bin/tool".into()],
        arguments: vec!["tool".into(), "-v".into()],
        ..LaunchInfo::default()
    }
}

fn confined() -> LaunchInfo {
    let mut info = plain();
    info.cgroups = vec!["/c/tasks".into()];
    info.namespaces.pid = true;
    info.user = Some(Credentials {
        uid: 7,
        gid: 8,
        groups: Vec::new(),
    });
    info.capabilities = Some(Capabilities {
        effective: Some(1),
        bounding: 3,
    });
    info.no_new_privileges = true;
    info.system_calls = vec![Vec::new()];
    info.folder = "task".into();
    info
}

const CONFINED: [&str; 17] = [
    "cgroup /c/tasks",
    "setsid",
    "unshare CLONE_NEWPID",
    "fork",
    "setsid",
    "unshare CLONE_NEWNS",
    "stop propagation",
    "mount /proc",
    "chdir /box",
    "bounding 3",
    "keep capabilities",
    "user 7",
    "effective 1",
    "no new privileges",
    "seccomp",
    "chdir task",
    EXEC,
];

/// Returns the calls of a launch, and the error with which it ends.
fn run(info: &LaunchInfo, failures: &[(&'static str, i32)]) -> (Vec<String>, String) {
    let mut system = FakeSystem {
        failures: failures.to_vec(),
        ..FakeSystem::default()
    };
    let error = separate(&mut system, info).err();
    let error = error.unwrap_or_else(|| execute(&mut system, info));
    (system.calls, error.to_string())
}

#[test]
fn a_plain_container_needs_no_privileged_call() {
    assert_eq!(run(&plain(), &[]).0, ["setsid", "chdir /box", EXEC]);
}

#[test]
fn privileges_are_dropped_after_the_steps_that_need_them() {
    assert_eq!(run(&confined(), &[]).0, CONFINED);
}

#[test]
fn nothing_follows_a_step_that_fails() {
    for step in CONFINED {
        let (calls, error) = run(&confined(), &[(step, libc::EPERM)]);
        assert_eq!(calls.last().unwrap(), step);
        assert!(error.contains("not permitted"), "{error}");
    }
}

#[test]
fn the_parent_of_a_pid_namespace_stays_outside() {
    let mut system = FakeSystem {
        child: Some(Pid::from_raw(9)),
        ..FakeSystem::default()
    };
    assert_eq!(separate(&mut system, &confined()).unwrap(), system.child);
    assert_eq!(system.calls.last().unwrap(), "fork");
}

#[test]
fn a_session_opens_its_terminal_before_it_joins_and_follows_no_link() {
    let mut info = plain();
    (info.joins, info.input) = (Some(5), Input::Terminal);
    let expected = [
        "input Terminal",
        "setsid",
        "join 5",
        "terminal",
        "chdir without links /box",
        EXEC,
    ];
    assert_eq!(run(&info, &[]).0, expected);
}

#[test]
fn all_places_are_created_before_the_first_volume_is_mounted() {
    let mut info = plain();
    let mut data = Volume::of_host("/data".into(), "data".into());
    data.read_only = true;
    info.volumes = vec![
        data,
        Volume::of_secret(Vec::new(), "data/key".into()),
        Volume::of_sandbox("/box".into(), "tmp".into(), true, "/tmp".into()),
        Volume::of_sandbox("/box".into(), "a.sh".into(), true, "/usr".into()),
    ];
    let expected = [
        "CreateFolder /box/data",
        "CreateFile /box/data/key",
        "CreateFolder /box/tmp",
        "copy mode /tmp /box/tmp",
        "CreateFolder /box/a.sh",
        "bind /data /box/data",
        "read-only /box/data",
        "secret /box/data/key",
        "bind /box/tmp /tmp",
        "bind /box/a.sh /usr",
    ];
    assert_eq!(run(&info, &[]).0[4..14], expected);
    let (_, error) = run(&info, &[("read-only", libc::EPERM)]);
    assert!(error.contains("mount '/data' at 'data'"), "{error}");
}

#[test]
fn a_network_is_opened_before_the_parent_is_joined_and_entered_after_it() {
    let mut info = plain();
    info.joins = Some(5);
    (info.network_namespace, info.hostname) = (Some("/net".into()), Some("web".into()));
    let expected = [
        "open /net",
        "join 5",
        "network /net",
        "unshare CLONE_NEWUTS",
        "hostname web",
    ];
    assert_eq!(run(&info, &[]).0[1..6], expected);
}

#[test]
fn the_root_changes_after_all_mounts_and_before_privileges_are_dropped() {
    let mut info = confined();
    info.folder = "/app".into();
    info.volumes = vec![Volume::of_host("/data".into(), "/var/data".into())];
    info.volumes.push(Volume::of_sandbox(
        "/box".into(),
        "db".into(),
        false,
        "/db".into(),
    ));
    info.volumes[1].is_filled = true;
    info.root = Some(Root {
        files: ImageFiles::Overlay {
            layers: vec!["/low".into(), "/high".into()],
            upper: "/upper".into(),
            work: "/work".into(),
            is_lasting: false,
        },
        mount_point: "/r".into(),
        sandbox: "/sandbox".into(),
        is_in_other_image: false,
        creator: None,
        devices: vec!["/dev/net/tun".into()],
        allows_devices: false,
        is_read_only: true,
        first_process: Some(vec!["first".into()]),
        may_be_root: false,
        kept_version: Default::default(),
        kept: vec![Kept {
            replaces: false,
            upload: "id".into(),
            source: "upload".into(),
            target: "/db/conf".into(),
        }],
    });
    let calls = run(&info, &[]).0;
    let shared = "bind /dev/net/tun /r/dev/net/tun".to_owned();
    assert!(calls.contains(&"node /r/dev/net/tun".to_owned()) && !calls.contains(&shared));
    assert!(run(&info, &[("node", libc::EPERM)]).0.contains(&shared));
    let mut rest = calls.iter();
    for step in [
        "stop propagation",
        r#"overlay ["/high", "/low"] /r"#,
        "lock /box",
        "fill /r/db /box/db conf",
        "lock /box",
        "keep /box/db/conf",
        "mount proc /r/proc",
        "link /r/etc/mtab",
        "read-only /r/proc/sys",
        "CreateFolder /r/app",
        "CreateFolder /r/var/data",
        "bind /data /r/var/data",
        "bind /box /r/sandbox",
        "restrict /r",
        "root /r",
        "mount proc /proc",
        "read-only /proc/sys",
        "chdir /app",
        "user 7",
        "send ready",
        "input other",
        r#"exec /bin/tool ["first"]"#,
    ] {
        assert!(rest.any(|call| call == step), "{step}: {calls:#?}");
        assert_eq!(run(&info, &[(step, libc::EPERM)]).0.last().unwrap(), step);
    }
    // The executor doesn't start if process 1 ends before it is confined.
    let mut parent = FakeSystem {
        child: Some(Pid::from_raw(2)),
        failures: vec![("await ready", libc::EPIPE)],
        ..FakeSystem::default()
    };
    let error = execute(&mut parent, &info).to_string();
    assert!(error.starts_with("Failed to start process 1"), "{error}");
    assert_eq!(parent.calls.last().unwrap(), "await ready");
}

#[test]
fn programs_are_tried_as_execvp_does() {
    let mut info = plain();
    info.programs = ["/a", "/b", "/c"].map(Into::into).into();
    let (calls, _) = run(
        &info,
        &[("exec /a", libc::ENOENT), ("exec /b ", libc::ENOEXEC)],
    );
    let script = r#"exec /bin/sh ["/bin/sh", "/b", "-v"]"#;
    assert_eq!(calls.last().unwrap(), script);
    let (_, error) = run(&info, &[("exec /a", libc::EACCES), ("exec", libc::ENOENT)]);
    assert!(error.contains("'tool': Permission denied"), "{error}");
}
