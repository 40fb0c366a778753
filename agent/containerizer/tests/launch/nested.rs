//! Nested containers with limits, namespaces and privileges of their own, as the tasks of a group have them.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::limits::{EAT_MEMORY, assert_no_cgroup, limited, runtime};
use super::*;

const TERM: i32 = Signal::TERM.as_raw();

impl Fixture {
    /// Launches the container `c` with these fields.
    async fn launch_parent(&self, fields: Value) {
        let mut config = self.with_container("c", "sleep 1000", fields);
        config.resources = resources("cpus:2;mem:512");
        self.containerizer.launch(config).await.unwrap();
    }

    /// Returns a container that is nested in `c`.
    fn nested(&self, name: &str, command: &str, fields: Value) -> ContainerConfig {
        ContainerConfig {
            directory: self.sandbox("c").join("containers").join(name),
            ..self.with_container(&format!("c.{name}"), command, fields)
        }
    }

    /// Returns the output of a container that is nested in `c`.
    async fn output(&self, name: &str, command: &str, fields: Value) -> String {
        self.run(self.nested(name, command, fields)).await.1
    }

    async fn assert_too_much(&self, name: &str, fields: Value, field: &str) {
        let expected = format!("{field}: a nested container gets no more rights");
        let config = self.nested(name, "true", fields);
        self.assert_refused(config, &expected).await;
    }

    /// Destroys `c`, and asserts that no record of it or its nested containers is left.
    async fn destroy_parent(&self) {
        self.containerizer.destroy(&"c".into()).await.unwrap();
        assert_eq!(fs::read_dir(self.path("run")).unwrap().count(), 0);
    }
}

fn linux(info: Value) -> Value {
    json!({"linux_info": info})
}

#[tokio::test]
async fn a_container_that_exceeds_its_own_memory_limit_ends_alone() {
    let Some(fixture) = limited("cgroups/cpu,cgroups/mem") else {
        return;
    };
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
    if !has_root() {
        return;
    }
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
async fn namespaces_are_the_parents_or_new_ones_but_never_the_agents() {
    let Some(fixture) = limited("namespaces/pid,namespaces/ipc") else {
        return;
    };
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
    let Some(fixture) = limited("linux/capabilities,posix/rlimits") else {
        return;
    };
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
    let Some(fixture) = limited("linux/capabilities,cgroups/devices,cgroups/mem") else {
        return;
    };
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
