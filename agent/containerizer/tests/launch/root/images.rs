//! Containers in images. Those of these tests come from a folder.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use containerizer::{
    Backend, ContainerConfig, ContainerResources, Containerizer as _, ImageOptions,
    MesosContainerizer,
};
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};
use serde_json::{Value, json};
use tests::Part;
use tests::images::{Layer, TestImage};

use crate::{Fixture, MEGABYTE, launcher_dir};

const ISOLATION: &str =
    "cgroups/mem,cgroups/devices,filesystem/linux,volume/secret,namespaces/pid,namespaces/ipc";

fn image(name: &str) -> Value {
    json!({"type": "DOCKER", "docker": {"name": name}})
}

/// A small file system, which is removed when this is dropped.
struct SmallDisk(PathBuf);

impl SmallDisk {
    fn at(folder: PathBuf) -> Self {
        fs::create_dir_all(&folder).unwrap();
        mount("tmpfs", &folder, "tmpfs", MountFlags::empty(), c"size=256k").unwrap();
        Self(folder)
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        unmount(&self.0, UnmountFlags::DETACH).unwrap();
    }
}

impl Fixture {
    /// Replaces the containerizer by one that provides images.
    pub(crate) fn provide_images(&mut self, backend: Option<Backend>) {
        let registry = self.path("registry");
        fs::create_dir_all(&registry).unwrap();
        let store = ::images::Options {
            folder: self.path("store"),
            source: registry.to_str().unwrap().parse().unwrap(),
            registries: ::images::Registries::default(),
            docker_config: None,
            fetcher: launcher_dir().join("mesos-fetcher"),
            hadoop_home: None,
            reserve: None,
            stall_timeout: Duration::ZERO,
            gc: None,
        };
        let images = ImageOptions {
            store,
            backend,
            sandbox_directory: "/mnt/mesos/sandbox".into(),
            ignores_runtime: false,
            domain_socket: None,
        };
        let options = self.options.clone();
        self.containerizer = MesosContainerizer::with_images(options, Some(images)).unwrap();
    }

    /// Creates a fixture with this image, whose name is `app`.
    fn with_image(backend: Option<Backend>, image: &TestImage) -> Self {
        Part::Root.require();
        let mut fixture = Self::isolated(ISOLATION);
        fixture.provide_images(backend);
        image.save(&fixture.path("registry"), "app");
        fixture
    }

    fn in_image(&self, id: &str, command: &str, volumes: Value) -> ContainerConfig {
        let fields = json!({"mesos": {"image": image("app")}, "volumes": volumes});
        self.with_container(id, command, fields)
    }

    /// Runs a container whose command must succeed, and returns its output.
    async fn output_of(&self, config: ContainerConfig) -> String {
        let log = config.directory.join("stderr");
        let (status, output) = self.run(config).await;
        assert_eq!(
            status,
            Some(0),
            "{output}{}",
            fs::read_to_string(log).unwrap()
        );
        output
    }

    fn assert_no_roots(&self) {
        assert_eq!(self.path("image-roots").read_dir().unwrap().count(), 0);
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
        let below = format!("{}/", self.path("image-roots").display());
        assert!(!mounts.contains(&below), "{mounts}");
    }
}

#[tokio::test]
async fn a_container_sees_its_hundred_layers_and_little_of_the_host() {
    Part::Root.require();
    let first = Layer::new().file("gone", "").device("zero", 1, 5);
    let mut app = TestImage::busybox().layer(first);
    for number in 3..100 {
        app = app.layer(
            Layer::new()
                .folder("layers")
                .file(&format!("layers/{number}"), ""),
        );
    }
    let app = app.layer(Layer::new().whiteout("gone"));
    let command = r#"set -e
        ls /layers | wc -l; echo $$ $PWD $MESOS_SANDBOX $HOME
        cat /sys/fs/cgroup/memory.max 2> /dev/null || cat /sys/fs/cgroup/memory/memory.limit_in_bytes
        echo kept > file; head -c 1 /dev/urandom > /dev/shm/byte
        test -e /dev/pts/ptmx -a -e /dev/stdout -a ! -e /gone -a ! -e /changed -a ! -e /proc/1/root/usr
        head -c 1 /zero > /changed
        for refused in 'echo 1 > /proc/sys/vm/stat_refresh' 'mkdir /sys/fs/cgroup/memory/more'; do
            if sh -c "$refused"; then echo "$refused works"; fi
        done"#;
    for backend in [None, Some(Backend::Copy)] {
        let fixture = Fixture::with_image(backend, &app);
        // The second one must not see the changes of the first.
        for id in ["first", "second"] {
            let output = fixture
                .output_of(fixture.in_image(id, command, json!([])))
                .await;
            let sandbox = "/mnt/mesos/sandbox";
            assert_eq!(
                output,
                format!("97\n1 {sandbox} {sandbox} /root\n{}\n", 64 * MEGABYTE)
            );
            assert!(fixture.sandbox(id).join("file").exists());
        }
        fixture.assert_no_roots();
    }
}

#[tokio::test]
async fn the_image_gives_command_variables_folder_and_user_but_no_rights() {
    Part::Root.require();
    let script = "echo $0 $A $B $HOME $PWD $(id -u) $(id -G) $(grep NoNewPrivs /proc/self/status) > /dev/stdout; \
                  touch $MESOS_SANDBOX/file";
    let app = TestImage::busybox().config(json!({
        "Entrypoint": ["sh", "-c", script], "Cmd": ["default"], "Env": ["A=image", "B=image"],
        "User": "app", "WorkingDir": "/new/folder",
    }));
    let fixture = Fixture::with_image(None, &app);
    let config = |id, user: Option<&str>, mut command: Value| {
        command["shell"] = false.into();
        ContainerConfig {
            command: messages::json::from_value(&command).unwrap(),
            user: user.map(str::to_owned),
            ..fixture.in_image(id, "", json!([]))
        }
    };
    let output = fixture.output_of(config("plain", None, json!({}))).await;
    let expected = "default image image /home/app /new/folder 1234 1234 2345 NoNewPrivs: 0\n";
    assert_eq!(output, expected);
    let variables = json!({"variables": [{"name": "B", "value": "task"}]});
    let command = json!({"arguments": ["own"], "environment": variables, "user": "root"});
    let output = fixture.output_of(config("root", None, command)).await;
    assert!(
        output.starts_with("own image task /root /new/folder 0 "),
        "{output}"
    );

    let lacking = TestImage::busybox().config(json!({"User": "postgres"}));
    lacking.save(&fixture.path("registry"), "lacking");
    let fields = json!({"mesos": {"image": image("lacking")}});
    let refused = fixture.with_container("lacking", "true", fields);
    fixture.assert_refused(refused, "user 'postgres'").await;
    fixture.assert_no_roots();

    // The virtual machine has no users.
    if Path::new("/etc/passwd").exists() {
        let output = fixture
            .output_of(config("other", Some("nobody"), json!({})))
            .await;
        assert!(output.ends_with(" 65534 65534 NoNewPrivs: 1\n"), "{output}");
    }
}

#[tokio::test]
async fn volumes_of_all_kinds_are_inside_and_no_link_leads_them_out() {
    Part::Root.require();
    let outside = tempfile::tempdir().unwrap();
    let host = outside.path().to_str().unwrap();
    let links = Layer::new()
        .symlink("absolute", host)
        .symlink("mnt", &format!("../../../../../..{host}/mnt"));
    let links = links.symlink("magic", &format!("/proc/self/root{host}/magic"));
    let links = links
        .folder("etc")
        .symlink("etc/hosts", &format!("{host}/hosts"));
    let fixture = Fixture::with_image(None, &TestImage::busybox().layer(links));
    let tools = TestImage::empty().layer(Layer::new().file("tool", "image\n"));
    tools.save(&fixture.path("registry"), "tools");
    fs::create_dir(fixture.path("host")).unwrap();
    fs::write(fixture.path("host/file"), "host\n").unwrap();
    let secret =
        json!({"type": "SECRET", "secret": {"type": "VALUE", "value": {"data": "c2VjcmV0Cg=="}}});
    let volumes = json!([
        {"host_path": fixture.path("host"), "container_path": "/absolute/data", "mode": "RO"},
        {"host_path": fixture.path("host"), "container_path": "/mnt/mesos/sandbox/near", "mode": "RW"},
        {"host_path": "private", "container_path": "/scratch", "mode": "RW"},
        {"source": secret, "container_path": "/magic/key", "mode": "RO"},
        {"image": image("tools"), "container_path": "/opt/tools", "mode": "RO"},
    ]);
    let command = "cat /absolute/data/file near/file /magic/key /opt/tools/tool && touch /scratch/new && \
                   ! touch /absolute/data/new && ! touch /opt/tools/new";
    let output = fixture
        .output_of(fixture.in_image("all", command, volumes))
        .await;
    assert_eq!(output, "host\nhost\nsecret\nimage\n");
    assert!(fixture.sandbox("all").join("private/new").exists());
    assert_eq!(outside.path().read_dir().unwrap().count(), 0);

    let volumes =
        json!({"volumes": [{"image": image("tools"), "container_path": "tools", "mode": "RW"}]});
    let config =
        fixture.with_container("beside", "echo more >> tools/tool; cat tools/tool", volumes);
    assert_eq!(fixture.output_of(config).await, "image\nmore\n");
    fixture.assert_no_roots();
}

#[tokio::test]
async fn the_variables_of_an_image_mount_nothing() {
    Part::Root.require();
    let outside = tempfile::tempdir().unwrap();
    let variable = format!("MESOS_EXECUTOR_SSL_CA_DIR={}", outside.path().display());
    let app = TestImage::busybox().config(json!({"Env": [variable]}));
    let fixture = Fixture::with_image(None, &app);
    let config = fixture.in_image("c", "test -e /.mesos/CA_DIR || echo absent", json!([]));
    assert_eq!(fixture.output_of(config).await, "absent\n");
}

#[tokio::test]
async fn an_image_whose_proc_is_a_link_is_refused() {
    Part::Root.require();
    let app = TestImage::busybox().layer(Layer::new().symlink("proc", "elsewhere"));
    let fixture = Fixture::with_image(None, &app);
    let config = fixture.in_image("c", "true", json!([]));
    fixture
        .assert_refused(config, "'proc' is a symbolic link")
        .await;
    fixture.assert_no_roots();
}

#[tokio::test]
async fn nested_containers_share_the_image_of_their_parent_or_have_their_own() {
    Part::Root.require();
    let app = TestImage::busybox().layer(Layer::new().file("name", "app\n"));
    let fixture = Fixture::with_image(None, &app);
    let other = TestImage::busybox().layer(Layer::new().file("name", "other\n"));
    other.save(&fixture.path("registry"), "other");
    let parent = fixture.in_image("parent", "sleep 1000", json!([]));
    fixture.containerizer.launch(parent).await.unwrap();
    // Neither of them may see the host's shared memory.
    let of_host = tempfile::NamedTempFile::new_in("/dev/shm").unwrap();
    let command = format!("cat /name; pwd; test ! -e {}", of_host.path().display());
    for (name, fields, expected) in [
        (
            "same",
            json!({}),
            "app\n/mnt/mesos/sandbox/containers/same\n",
        ),
        (
            "own",
            json!({"mesos": {"image": image("other")}}),
            "other\n/mnt/mesos/sandbox\n",
        ),
    ] {
        let config = ContainerConfig {
            directory: fixture.sandbox("parent").join("containers").join(name),
            resources: ContainerResources::default(),
            ..fixture.with_container(&format!("parent.{name}"), &command, fields)
        };
        assert_eq!(fixture.output_of(config).await, expected);
    }
    fixture
        .containerizer
        .destroy(&"parent".into())
        .await
        .unwrap();
    fixture.assert_no_roots();
}

#[tokio::test]
async fn nothing_is_root_below_the_user_of_an_image() {
    Part::Root.require();
    let app = TestImage::busybox().config(json!({"User": "app"}));
    let fixture = Fixture::with_image(None, &app);
    let parent = fixture.in_image("parent", "sleep 1000", json!([]));
    fixture.containerizer.launch(parent).await.unwrap();
    let mut config = ContainerConfig {
        directory: fixture.sandbox("parent").join("containers/child"),
        resources: ContainerResources::default(),
        ..fixture.with_container("parent.child", "true", json!({}))
    };
    config.command.user = Some("root".to_owned());
    let error = fixture.containerizer.launch(config).await.unwrap_err();
    assert!(error.to_string().contains("the user root"), "{error}");
    fixture
        .containerizer
        .destroy(&"parent".into())
        .await
        .unwrap();
    fixture.assert_no_roots();
}

#[tokio::test]
async fn the_users_of_images_can_write_to_a_volume_of_their_parent() {
    Part::Root.require();
    let app = TestImage::busybox().config(json!({"User": "app"}));
    let fixture = Fixture::with_image(None, &app);
    let parent = fixture.config("parent", "sleep 1000");
    fixture.containerizer.launch(parent).await.unwrap();
    let source =
        json!({"type": "SANDBOX_PATH", "sandbox_path": {"type": "PARENT", "path": "shared"}});
    let volumes = json!([{"source": source, "container_path": "/shared", "mode": "RW"}]);
    let config = ContainerConfig {
        directory: fixture.sandbox("parent").join("containers/task"),
        resources: ContainerResources::default(),
        ..fixture.in_image(
            "parent.task",
            "touch /shared/file; stat -c %u /shared/file",
            volumes,
        )
    };
    assert_eq!(fixture.output_of(config).await, "1234\n");
    fixture
        .containerizer
        .destroy(&"parent".into())
        .await
        .unwrap();
}

#[tokio::test]
async fn a_full_disk_fails_the_launch_and_leaves_nothing() {
    Part::Root.require();
    for (folder, step) in [("store", "cannot pull"), ("image-roots", "cannot copy")] {
        let mut fixture = Fixture::isolated(ISOLATION);
        let disk = SmallDisk::at(fixture.path(folder));
        fixture.provide_images(Some(Backend::Copy));
        TestImage::busybox().save(&fixture.path("registry"), "app");
        let launch = fixture
            .containerizer
            .launch(fixture.in_image("c", "true", json!([])));
        let error = launch.await.unwrap_err().to_string();
        assert!(
            error.contains(step) && error.contains("No space left"),
            "{error}"
        );
        fixture.assert_no_roots();
        // Half a layer would leave no room for this one.
        let small = TestImage::empty().layer(Layer::new().file("file", vec![1; 128 << 10]));
        small.save(&fixture.path("registry"), "small");
        let volumes =
            json!({"volumes": [{"image": image("small"), "container_path": "v", "mode": "RO"}]});
        fixture
            .output_of(fixture.with_container("d", "test -s v/file", volumes))
            .await;
        drop(disk);
    }
}

#[tokio::test]
async fn an_agent_without_a_provider_says_what_it_needs() {
    let fixture = Fixture::new();
    let config = fixture.in_image("c", "true", json!([]));
    fixture
        .assert_refused(config, "--image_providers=docker")
        .await;
}
