//! Users who work against the agent from within their sandboxes.

use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::symlink;

use containerizer::SessionInput;

use super::*;

fn uri() -> v1::command_info::Uri {
    v1::command_info::Uri {
        value: "a".into(),
        ..Default::default()
    }
}

#[tokio::test]
async fn pipes_in_the_place_of_the_output_are_not_opened() {
    let fixture = Fixture::fetching_by("rm -f stdout stderr; mkfifo stdout stderr");
    let mut config = fixture.config("c", "echo ran; echo ran > file");
    config.command.uris = vec![uri()];
    let id = config.container_id.clone();
    fixture.containerizer.launch(config).await.unwrap();
    let termination = fixture.containerizer.wait(&id).await.unwrap();
    assert_eq!(termination.status.unwrap().code(), Some(0));
    let written = fs::read_to_string(fixture.sandbox("c").join("file")).unwrap();
    assert_eq!(written, "ran\n");
}

#[tokio::test]
async fn a_folder_that_others_may_have_filled_is_no_sandbox() {
    let fixture = Fixture::fetching_by("true");
    let mut config = fixture.config("c", "true");
    config.command.uris = vec![uri()];
    config.user = is_root().then(|| "nobody".into());
    let kept = fixture.path("kept");
    fs::write(&kept, "").unwrap();
    fs::create_dir_all(&config.directory).unwrap();
    fs::hard_link(&kept, config.directory.join("stdout")).unwrap();
    let owner = fs::metadata(&kept).unwrap().uid();
    let launched = fixture.containerizer.launch(config).await;
    assert_eq!(fs::metadata(&kept).unwrap().uid(), owner);
    let error = launched.unwrap_err().to_string();
    assert!(error.starts_with("cannot create sandbox '"), "{error}");
    assert!(error.contains("File exists"), "{error}");
}

/// Opens a file so that whoever else wants to open it waits until this one is closed.
fn open_exclusively(path: &Path) -> File {
    use nix::libc::{F_SETLEASE, F_WRLCK, SIGURG, fcntl};
    // `libc` leaves this one out.
    const F_SETSIG: i32 = 10;
    let file = File::open(path).unwrap();
    // The kernel sends the signal when somebody waits; SIGURG does nothing.
    for (command, argument) in [(F_SETSIG, SIGURG), (F_SETLEASE, F_WRLCK)] {
        // SAFETY: takes no pointer.
        #[expect(unsafe_code, reason = "`nix` has no leases")]
        let result = unsafe { fcntl(file.as_raw_fd(), command, argument) };
        assert_eq!(result, 0, "{}", std::io::Error::last_os_error());
    }
    file
}

#[tokio::test]
async fn a_program_that_does_not_open_holds_up_its_own_task_alone() {
    /// More than are started at once.
    const TASKS: usize = 20;
    let fixture = Fixture::new();
    let program = fixture.path("program");
    fs::copy("/bin/sleep", &program).unwrap();
    let opened = open_exclusively(&program);
    let launches: Vec<_> = (0..TASKS)
        .map(|number| {
            let mut config = fixture.config(&format!("held-{number}"), program.to_str().unwrap());
            config.command.shell = Some(false);
            config.command.arguments = ["sleep", "1000"].map(Into::into).into();
            fixture.containerizer.launch(config)
        })
        .collect();
    let other = fixture.config("other", "echo ran");
    assert_eq!(fixture.run(other).await, (Some(0), "ran\n".into()));
    let held = |number| format!("held-{number}").into();
    assert!((0..TASKS).all(|number| fixture.containerizer.status(&held(number)).is_none()));
    drop(opened);
    for (number, launch) in launches.into_iter().enumerate() {
        launch.await.unwrap();
        fixture.containerizer.destroy(&held(number)).await.unwrap();
    }
}

fn nested(fixture: &Fixture, id: &str, command: &str) -> ContainerConfig {
    ContainerConfig {
        latest_link: None,
        ..fixture.config(id, command)
    }
}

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
    if !has_root() {
        return;
    }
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

#[tokio::test]
async fn a_nested_container_cannot_pose_as_one_of_docker() {
    let fixture = Fixture::new();
    let options = containerizer::DockerOptions {
        socket: "/nonexistent".to_owned(),
        work_dir: String::new(),
        remove_delay: Duration::ZERO,
        limits_cpus: false,
        kills_orphans: false,
    };
    let docker = containerizer::DockerContainerizer::new(fixture.containerizer.clone(), options);
    docker
        .launch(fixture.config("c", "sleep 1000"))
        .await
        .unwrap();
    let mut nested = fixture.config("c.nested", "true");
    nested.container_info = Some(v1::ContainerInfo {
        r#type: v1::container_info::Type::Docker as i32,
        ..Default::default()
    });
    let launched = docker.launch(nested).await;
    fixture.containerizer.destroy(&"c".into()).await.unwrap();
    assert!(matches!(launched, Err(LaunchError::Unsupported(_))));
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
        volumes: vec![super::limits::volume(Path::new(&program), &program)],
        ..Default::default()
    });
    let (_, output) = fixture.run(config).await;
    assert_eq!(output, "\n", "the attack has run");
    fs::read(program).unwrap() != fs::read("/bin/sh").unwrap()
}

#[tokio::test]
async fn only_a_task_of_root_can_overwrite_its_executor() {
    if !has_root() {
        return;
    }
    assert!(!overwrites_its_program("daemon", false).await);
    assert!(!overwrites_its_program("root", true).await);
    // Containers share the machine's files, as `docs/operate/security.md` says.
    assert!(overwrites_its_program("root", false).await);
}

#[tokio::test]
async fn a_session_does_not_open_its_input_through_the_proc_of_a_task() {
    if !has_root() {
        return;
    }
    let fixture = Fixture::isolated("volume/host_path");
    let (secret, proc) = (fixture.path("secret"), fixture.path("proc"));
    fs::write(&secret, "secret").unwrap();
    fs::create_dir_all(proc.join("self/fd")).unwrap();
    symlink(&secret, proc.join("self/fd/3")).unwrap();
    let mut parent = fixture.config("c", "sleep 1000");
    let mut volume = super::limits::volume(&proc, "/proc");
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

#[tokio::test]
async fn links_do_not_lead_nested_containers_out_of_the_sandbox() {
    let fixture = Fixture::new();
    let containerizer = &fixture.containerizer;
    for id in ["c", "c.a"] {
        let config = nested(&fixture, id, "sleep 1000");
        containerizer.launch(config).await.unwrap();
    }
    let outside = fixture.path("outside");
    fs::create_dir_all(outside.join("a/containers/kept")).unwrap();
    let inner = fixture.sandbox("c").join("containers");
    fs::rename(&inner, fixture.sandbox("c").join("moved")).unwrap();
    symlink(&outside, inner).unwrap();

    let removed = containerizer.remove_sandbox(&"c.a.kept".into()).await;
    let launched = containerizer
        .launch(nested(&fixture, "c.a.new", "true"))
        .await;
    let session = nested(&fixture, "c.a.session", "true");
    let opened = containerizer.open_session(session, None).await;
    containerizer.destroy(&"c".into()).await.unwrap();

    assert!(removed.is_ok() && launched.is_err() && opened.is_err());
    assert!(outside.join("a/containers/kept").exists());
    assert!(!outside.join("a/containers/new").exists());
}

#[tokio::test]
async fn the_work_directory_may_be_a_link() {
    let fixture = Fixture::new();
    fs::create_dir(fixture.path("real")).unwrap();
    symlink(fixture.path("real"), fixture.path("runs")).unwrap();
    let containerizer = &fixture.containerizer;
    for id in ["c", "c.a", "c.a.b"] {
        let config = nested(&fixture, id, "sleep 1000");
        containerizer.launch(config).await.unwrap();
    }
    containerizer.destroy(&"c".into()).await.unwrap();
}

#[tokio::test]
async fn a_nested_container_has_the_rlimits_of_its_parent() {
    let fixture = Fixture::isolated("posix/rlimits");
    let mut parent = fixture.config("c", "sleep 1000");
    let rlimits = vec![v1::r_limit_info::RLimit {
        r#type: Some(v1::r_limit_info::r_limit::Type::RlmtNofile as i32),
        soft: Some(50),
        hard: Some(60),
    }];
    parent.container_info = Some(v1::ContainerInfo {
        r#type: v1::container_info::Type::Mesos as i32,
        rlimit_info: Some(v1::RLimitInfo { rlimits }),
        ..Default::default()
    });
    fixture.containerizer.launch(parent).await.unwrap();
    let mut config = nested(&fixture, "c.a", "ulimit -Hn");
    config.directory = fixture.sandbox("c").join("containers/a");
    let (_, output) = fixture.run(config).await;
    fixture.containerizer.destroy(&"c".into()).await.unwrap();
    assert_eq!(output, "60\n");
}
