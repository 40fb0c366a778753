//! Users who work against the agent from within their sandboxes.

use std::fs::{self};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Command;

use containerizer::{Containerizer as _, MesosContainerizer, SessionInput};
use messages::v1;
use tests::Part;

use super::limits::volume;
use crate::Fixture;
use crate::attacks::nested;

/// Returns the settings of a container that requests these capabilities.
fn with_capabilities(capability: v1::capability_info::Capability) -> Option<v1::ContainerInfo> {
    let capabilities = vec![capability as i32];
    Some(v1::ContainerInfo {
        r#type: v1::container_info::Type::Mesos as i32,
        linux_info: Some(v1::LinuxInfo {
            effective_capabilities: Some(v1::CapabilityInfo { capabilities }),
            ..Default::default()
        }),
        ..Default::default()
    })
}

#[tokio::test]
async fn a_nested_container_has_no_more_privileges_than_its_parent() {
    use v1::capability_info::Capability::{Kill, SysAdmin};
    Part::Root.require();
    let fixture = Fixture::isolated("linux/capabilities,linux/nnp");
    let mut parent = fixture.config("c", "sleep 1000");
    parent.container_info = with_capabilities(Kill);
    fixture.containerizer.launch(parent).await.unwrap();
    // The next agent would not restrict new containers.
    let mut options = fixture.options.clone();
    options.isolators.isolation = "linux/capabilities".parse().unwrap();
    let next = MesosContainerizer::new(options).unwrap();
    next.recover(["c".into()].into()).await.unwrap();
    let nested = |id| {
        nested(
            &fixture,
            id,
            "grep -E 'CapEff|NoNewPrivs' /proc/self/status",
        )
    };

    next.launch(nested("c.plain")).await.unwrap();
    next.wait(&"c.plain".into()).await.unwrap();
    let output = fs::read_to_string(fixture.sandbox("c").join("containers/plain/stdout"));
    let mut greedy = nested("c.greedy");
    greedy.container_info = with_capabilities(SysAdmin);
    let refused = next.launch(greedy).await;
    fixture.containerizer.destroy(&"c".into()).await.unwrap();

    assert_eq!(
        output.unwrap(),
        "CapEff:\t0000000000000020\nNoNewPrivs:\t1\n"
    );
    let error = refused.unwrap_err().to_string();
    assert!(error.contains("request them for the parent"), "{error}");
}

/// Lets a container try to change the program with which it was started, as it would change its executor.
/// Returns whether that has worked.
async fn overwrites_its_program(user: &str, is_read_only: bool) -> bool {
    // A running program can't be written, so the shell keeps it open and becomes another one.
    const ATTACK: &str = "exec 3< /proc/self/exe; exec /bin/sh -c 'echo; echo >> /proc/self/fd/3'";
    let fixture = Fixture::isolated("volume/host_path");
    let folder = tempfile::tempdir().unwrap();
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let program = folder.path().join("executor").display().to_string();
    let copied = Command::new("cp").args(["/bin/sh", &program]).status();
    assert!(copied.unwrap().success());
    let mut config = fixture.config("c", &program);
    config.command.shell = Some(false);
    config.command.arguments = ["sh", "-c", ATTACK].map(Into::into).into();
    config.user = Some(user.to_owned());
    config.container_info = is_read_only.then(|| v1::ContainerInfo {
        r#type: v1::container_info::Type::Mesos as i32,
        volumes: vec![volume(Path::new(&program), &program)],
        ..Default::default()
    });
    let (_, output) = fixture.run(config).await;
    assert_eq!(output, "\n", "the attack has run");
    fs::read(program).unwrap() != fs::read("/bin/sh").unwrap()
}

#[tokio::test]
async fn only_a_task_of_root_can_overwrite_its_executor() {
    Part::Root.require();
    assert!(!overwrites_its_program("daemon", false).await);
    assert!(!overwrites_its_program("root", true).await);
    // Containers share the machine's files, as `docs/operate/security.md` says.
    assert!(overwrites_its_program("root", false).await);
}

#[tokio::test]
async fn a_session_does_not_open_its_input_through_the_proc_of_a_task() {
    Part::Root.require();
    let fixture = Fixture::isolated("volume/host_path");
    let (secret, proc) = (fixture.path("secret"), fixture.path("proc"));
    fs::write(&secret, "secret").unwrap();
    fs::create_dir_all(proc.join("self/fd")).unwrap();
    symlink(&secret, proc.join("self/fd/3")).unwrap();
    let mut parent = fixture.config("c", "sleep 1000");
    let mut volume = volume(&proc, "/proc");
    volume.mode = v1::volume::Mode::Rw as i32;
    parent.container_info = Some(v1::ContainerInfo {
        r#type: v1::container_info::Type::Mesos as i32,
        volumes: vec![volume],
        ..Default::default()
    });
    let containerizer = &fixture.containerizer;
    containerizer.launch(parent).await.unwrap();
    let config = nested(&fixture, "c.session", "head -c 6");
    let mut session = containerizer.open_session(config, None).await.unwrap();
    // This fails if the command has read something else, and has ended.
    let _ = session
        .input
        .send(SessionInput::Data("theirs".into()))
        .await;
    let output = session.output.recv().await;
    containerizer.destroy(&"c".into()).await.unwrap();
    assert_eq!(output.unwrap().data, "theirs");
}
