//! Users who work against the agent from within their sandboxes.

use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::symlink;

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

pub(crate) fn nested(fixture: &Fixture, id: &str, command: &str) -> ContainerConfig {
    ContainerConfig {
        latest_link: None,
        ..fixture.config(id, command)
    }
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
