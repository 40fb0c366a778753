//! Nested containers with limits, namespaces and privileges of their own, as the tasks of a group have them.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::limits::runtime;
use super::*;

pub(crate) const TERM: i32 = Signal::TERM.as_raw();

impl Fixture {
    /// Launches the container `c` with these fields.
    pub(crate) async fn launch_parent(&self, fields: Value) {
        let mut config = self.with_container("c", "sleep 1000", fields);
        config.resources = resources("cpus:2;mem:512");
        self.containerizer.launch(config).await.unwrap();
    }

    /// Returns a container that is nested in `c`.
    pub(crate) fn nested(&self, name: &str, command: &str, fields: Value) -> ContainerConfig {
        ContainerConfig {
            directory: self.sandbox("c").join("containers").join(name),
            ..self.with_container(&format!("c.{name}"), command, fields)
        }
    }

    /// Returns the output of a container that is nested in `c`.
    pub(crate) async fn output(&self, name: &str, command: &str, fields: Value) -> String {
        self.run(self.nested(name, command, fields)).await.1
    }

    pub(crate) async fn assert_too_much(&self, name: &str, fields: Value, field: &str) {
        let expected = format!("{field}: a nested container gets no more rights");
        let config = self.nested(name, "true", fields);
        self.assert_refused(config, &expected).await;
    }

    /// Destroys `c`, and asserts that no record of it or its nested containers is left.
    pub(crate) async fn destroy_parent(&self) {
        self.containerizer.destroy(&"c".into()).await.unwrap();
        assert_eq!(fs::read_dir(self.path("run")).unwrap().count(), 0);
    }
}

pub(crate) fn linux(info: Value) -> Value {
    json!({"linux_info": info})
}

#[test]
fn every_later_agent_knows_the_exit_status() {
    let fixture = Fixture::new();
    let (go, alive) = (fixture.fifo("go"), fixture.fifo("alive"));
    let command = format!("cat {}; exec 3> {}; exit 3", go.display(), alive.display());
    let configs = [
        fixture.nested("ends", &command, json!({})),
        fixture.nested("killed", "sleep 1000", json!({})),
    ];
    runtime().block_on(async {
        fixture.launch_parent(json!({})).await;
        for config in configs.clone() {
            fixture.containerizer.launch(config).await.unwrap();
        }
    });
    fs::write(go, "").unwrap();
    fs::read(alive).unwrap();
    for is_last in [false, true] {
        let next = MesosContainerizer::new(fixture.options.clone()).unwrap();
        runtime().block_on(async {
            next.recover(["c".into()].into()).await.unwrap();
            next.destroy(&"c.killed".into()).await.unwrap();
            let status = async |id: &str| next.wait(&id.into()).await.and_then(|it| it.status);
            assert_eq!(status("c.ends").await.unwrap().code(), Some(3));
            assert_eq!(status("c.killed").await.unwrap().signal(), Some(9));
            let again = next.launch(configs[0].clone()).await;
            assert!(matches!(again, Err(LaunchError::Exists(_))), "{again:?}");
            if is_last {
                next.remove_sandbox(&"c.ends".into()).await.unwrap();
                assert_eq!(status("c.ends").await, None);
                next.destroy(&"c".into()).await.unwrap();
            }
        });
    }
    assert_eq!(fs::read_dir(fixture.path("run")).unwrap().count(), 0);
}

#[test]
fn a_launch_can_be_cancelled_or_be_repeated_by_the_next_agent() {
    let folder = tempfile::tempdir().unwrap();
    let hangs = folder.path().join("hangs");
    fs::write(&hangs, "").unwrap();
    let script = format!("test ! -e {} || exec sleep 1000", hangs.display());
    let fixture = Fixture::fetching_by(&script);
    let [mut cancelled, mut repeated] =
        ["cancelled", "repeated"].map(|name| fixture.nested(name, "exit 4", json!({})));
    cancelled.command.uris = vec![v1::command_info::Uri::default()];
    repeated.command.uris = cancelled.command.uris.clone();
    let first = runtime();
    first.block_on(async {
        fixture.launch_parent(json!({})).await;
        let launching = fixture.containerizer.launch(cancelled);
        assert!(fixture.containerizer.signal(&"c.cancelled".into(), TERM));
        assert!(matches!(launching.await, Err(LaunchError::Destroyed)));
        drop(fixture.containerizer.launch(repeated.clone()));
        while !fixture.path("run/c.repeated fetcher.json").exists() {
            tokio::task::yield_now().await;
        }
    });
    // The first agent must not see the end of its fetcher, so its records move to the next one.
    let mut options = fixture.options.clone();
    options.runtime_dir = fixture.path("moved");
    fs::rename(fixture.path("run"), &options.runtime_dir).unwrap();
    let next = MesosContainerizer::new(options).unwrap();
    first.block_on(async {
        next.recover(["c".into()].into()).await.unwrap();
        fixture.containerizer.wait(&"c.repeated".into()).await;
        fs::remove_file(&hangs).unwrap();
        next.launch(repeated).await.unwrap();
        let ended = next.wait(&"c.repeated".into()).await.unwrap();
        assert_eq!(ended.status.unwrap().code(), Some(4));
        next.destroy(&"c".into()).await.unwrap();
    });
}

#[tokio::test]
async fn a_seccomp_profile_adds_to_that_of_the_parent() {
    let folder = tempfile::tempdir().unwrap();
    for (name, calls) in [("a", ["mkdir", "mkdirat"]), ("b", ["symlink", "symlinkat"])] {
        let rule = json!({"names": calls, "action": "SCMP_ACT_ERRNO"});
        let profile = json!({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [rule]});
        fs::write(folder.path().join(name), profile.to_string()).unwrap();
    }
    let mut options = isolators("linux/seccomp");
    options.seccomp_config_dir = folder.path().to_owned();
    let fixture = Fixture::with(launcher_dir(), options);
    let profile = |name| linux(json!({"seccomp": {"profile_name": name}}));
    fixture.launch_parent(profile("a")).await;
    let command = "mkdir folder; ln -s folder link; ls";
    let inherited = fixture.output("inherited", command, json!({})).await;
    assert_eq!(inherited, "link\nstderr\nstdout\n");
    let both = fixture.output("both", command, profile("b")).await;
    assert_eq!(both, "stderr\nstdout\n");
    let free = linux(json!({"seccomp": {"unconfined": true}}));
    fixture.assert_too_much("free", free, "unconfined").await;
    fixture.destroy_parent().await;
}

#[tokio::test]
async fn volumes_are_links_if_no_isolator_mounts_them() {
    let fixture = Fixture::new();
    fixture.launch_parent(json!({})).await;
    let of_parent = |path: &str, target: &str, mode: &str| {
        let place = json!({"type": "PARENT", "path": path});
        let source = json!({"type": "SANDBOX_PATH", "sandbox_path": place});
        json!({"volumes": [{"container_path": target, "mode": mode, "source": source}]})
    };
    let writer = of_parent("volumes/v", "data/all/", "RW");
    let write = "echo text > $MESOS_SANDBOX/data/all/file";
    fixture.output("writer", write, writer).await;
    let reader = of_parent("volumes/v/file", "in", "RW");
    assert_eq!(fixture.output("reader", "cat in", reader).await, "text\n");

    // The parent's user must not lead the agent to create folders elsewhere.
    std::os::unix::fs::symlink(fixture.work.path(), fixture.sandbox("c").join("link")).unwrap();
    let missing =
        json!({"volumes": [{"container_path": "a", "mode": "RW", "host_path": "/no/such"}]});
    for (name, fields, expected) in [
        ("a", of_parent("link/new", "a", "RW"), "symbolic link"),
        ("b", of_parent("../new", "a", "RW"), "volume/sandbox_path"),
        ("c", of_parent("v", "../a", "RW"), "volume/sandbox_path"),
        ("d", of_parent("v", "a", "RO"), "volume/sandbox_path"),
        ("e", missing, "no such path"),
    ] {
        let config = fixture.nested(name, "true", fields);
        fixture.assert_refused(config, expected).await;
    }
    assert!(!fixture.path("new").exists());
    fixture.destroy_parent().await;
}
