//! Limits that the kernel enforces, in cgroups of this machine.

use std::fs;
use std::path::Path;

use containerizer::{ContainerConfig, Containerizer as _, LimitedResource, MesosContainerizer};
use messages::v1;
use tests::Part;

use crate::limits::runtime;
use crate::{Fixture, MEGABYTE, isolators, resources, until_closed, with_fetcher};

/// Returns a fixture with isolators that need cgroups and root.
pub(crate) fn limited(isolation: &str) -> Fixture {
    Part::Root.require();
    Fixture::isolated(isolation)
}

/// Launches a container that nobody watches afterwards, as if its agent had exited.
pub(crate) fn launch_and_exit(fixture: &Fixture, config: ContainerConfig) {
    let launch = async { fixture.containerizer.launch(config).await };
    runtime().block_on(launch).unwrap();
}

/// Allocates memory in a child of the shell, which survives it.
pub(crate) const EAT_MEMORY: &str = "dd if=/dev/zero bs=200M count=1 | wc -c; sleep 1000";

#[tokio::test]
async fn a_container_that_needs_too_much_memory_is_killed() {
    let fixture = limited("cgroups/mem");
    let config = fixture.config("c", EAT_MEMORY);
    let id = config.container_id.clone();
    fixture.containerizer.launch(config).await.unwrap();
    let ended = fixture.containerizer.wait(&id).await.unwrap();
    let limitation = ended.limitation.unwrap();
    assert_eq!(limitation.resource, LimitedResource::Memory);
    assert_eq!(limitation.limit, 64 * MEGABYTE);
    let message = limitation.message;
    assert!(message.contains("used 64 MB of 64 MB"), "{message}");
}

#[tokio::test]
async fn a_container_is_vacant_unless_processes_or_memory_are_left() {
    let fixture = limited("cgroups/cpu,cgroups/mem");
    let file = tempfile::NamedTempFile::new_in("/dev/shm").unwrap();
    let fill = format!("head -c 20m /dev/zero > {};", file.path().display());
    for (id, before) in [
        ("tidy", "true;"),
        ("process", "sleep 1000 3>&- &"),
        ("memory", &fill),
    ] {
        let up = fixture.fifo(id);
        let command = format!("exec 3> {}; {before} exec sleep 1000 3>&-", up.display());
        let containerizer = &fixture.containerizer;
        containerizer
            .launch(fixture.config(id, &command))
            .await
            .unwrap();
        until_closed(up).await;
        assert_eq!(containerizer.is_vacant(&id.into()), id == "tidy", "{id}");
        containerizer.destroy(&id.into()).await.unwrap();
    }
}

#[tokio::test]
async fn the_memory_limit_holds_after_a_large_file_was_fetched() {
    Part::Root.require();
    // The agent moves the fetcher into its cgroups after its start.
    let script = "until grep -q '/c fetcher$' /proc/self/cgroup; do :; done
        head -c 100m /dev/zero > large";
    let fixture = Fixture::with(with_fetcher(script), isolators("cgroups/mem"));
    let mut config = fixture.config("c", "dd if=/dev/zero bs=200M count=1 | wc -c");
    config.command.uris = vec![v1::command_info::Uri::default()];
    fixture.containerizer.launch(config).await.unwrap();
    let ended = fixture.containerizer.wait(&"c".into()).await.unwrap();
    let message = ended.limitation.unwrap().message;
    assert!(message.contains("used 64 MB of 64 MB"), "{message}");
}

#[tokio::test]
async fn an_operator_can_lower_the_memory_limit_down_to_the_usage() {
    let fixture = limited("cgroups/mem");
    let (up, go) = (fixture.fifo("up"), fixture.fifo("go"));
    // `tail` keeps a line until its end.
    let command = format!(
        "(head -c 40m /dev/zero; echo > {}; cat {}; head -c 200m /dev/zero) | tail | wc -c",
        up.display(),
        go.display()
    );
    let mut config = fixture.config("c", &command);
    config.resources = resources("cpus:1.5;mem:512");
    let (id, resources) = (config.container_id.clone(), config.resources.clone());
    let containerizer = &fixture.containerizer;
    containerizer.launch(config).await.unwrap();
    until_closed(up).await;
    let limit = |megabytes| containerizer.limit_memory(&id, megabytes * MEGABYTE);
    limit(128).await.unwrap();
    let error = limit(32).await.unwrap_err();
    assert!(error.contains("to 32 MB: the container uses"), "{error}");
    // Neither the refused limit nor the tasks' resources replace the accepted one.
    containerizer.update(&id, resources).await.unwrap();
    fs::write(go, "").unwrap();
    let ended = containerizer.wait(&id).await.unwrap();
    assert_eq!(ended.limitation.unwrap().limit, 128 * MEGABYTE);
}

#[tokio::test]
async fn a_container_with_too_large_a_sandbox_is_killed() {
    let fixture = limited("disk/du");
    let config = fixture.config("c", "head -c 2m /dev/zero > file; sleep 1000");
    let id = config.container_id.clone();
    fixture.containerizer.launch(config).await.unwrap();
    let ended = fixture.containerizer.wait(&id).await.unwrap();
    let limitation = ended.limitation.unwrap();
    assert_eq!(limitation.resource, LimitedResource::Disk);
    assert!(
        limitation.message.contains("exceeds quota (1 MB)"),
        "{}",
        limitation.message
    );
}

#[tokio::test]
async fn processes_that_have_left_their_cgroup_are_killed_for_a_limit() {
    let fixture = limited("disk/du");
    let script = "(cd /sys/fs/cgroup; cd freezer; echo $$ > cgroup.procs) || exit
        sleep 60 & printf $!; head -c 2m /dev/zero > file; wait";
    let (code, child) = fixture.run(fixture.config("c", script)).await;
    assert_eq!(code, None);
    let command = fs::read_to_string(format!("/proc/{child}/cmdline"));
    assert_eq!(command.unwrap_or_default(), "");
}

#[tokio::test]
async fn the_limit_of_a_recovered_container_applies_when_it_is_known() {
    let fixture = limited("disk/du");
    let mut config = fixture.config("c", "head -c 2m /dev/zero > file; sleep 1000");
    config.resources = resources("disk:4");
    let id = config.container_id.clone();
    fixture.containerizer.launch(config).await.unwrap();
    let next = MesosContainerizer::new(fixture.options.clone()).unwrap();
    next.recover([id.clone()].into()).await.unwrap();
    next.update(&id, resources("disk:1")).await.unwrap();
    let ended = next.wait(&id).await.unwrap();
    assert_eq!(ended.limitation.unwrap().limit, MEGABYTE);
}

#[test]
fn new_limits_apply_to_containers_of_an_earlier_agent() {
    let fixture = limited("posix/mem");
    let go = fixture.fifo("go");
    let config = fixture.config("c", &format!("cat {}; {EAT_MEMORY}", go.display()));
    let (id, resources) = (config.container_id.clone(), config.resources.clone());
    launch_and_exit(&fixture, config);
    let mut options = fixture.options.clone();
    options.isolators.isolation = "cgroups/mem".parse().unwrap();
    let next = MesosContainerizer::new(options).unwrap();
    runtime().block_on(async {
        next.recover([id.clone()].into()).await.unwrap();
        next.update(&id, resources).await.unwrap();
        fs::write(go, "").unwrap();
        let ended = next.wait(&id).await.unwrap();
        assert_eq!(ended.limitation.unwrap().resource, LimitedResource::Memory);
    });
}

#[tokio::test]
async fn a_fork_bomb_stays_small_and_can_be_destroyed() {
    let fixture = limited("cgroups/pids");
    let up = fixture.fifo("up");
    // A shell ends when it can't start others, so the first process starts none.
    let bomb = format!(
        "(while :; do setsid sleep 1000 & done) 2>/dev/null & echo > {}; exec sleep 1000",
        up.display()
    );
    let config = fixture.config("c", &bomb);
    let id = config.container_id.clone();
    fixture.containerizer.launch(config).await.unwrap();
    until_closed(up).await;
    let usages = fixture
        .containerizer
        .usage(std::slice::from_ref(&id))
        .await
        .unwrap();
    assert!(usages[&id].processes <= Some(10));
    fixture.containerizer.destroy(&id).await.unwrap();
}

#[tokio::test]
async fn processor_time_is_limited_and_measured() {
    let fixture = limited("cgroups/cpu,cgroups/mem");
    let up = fixture.fifo("up");
    let command = format!("echo > {}; while :; do :; done", up.display());
    let mut config = fixture.config("c", &command);
    config.resources.cpus_limit = Some(0.1);
    let id = config.container_id.clone();
    fixture.containerizer.launch(config).await.unwrap();
    until_closed(up).await;
    let usage = loop {
        let usages = fixture
            .containerizer
            .usage(std::slice::from_ref(&id))
            .await
            .unwrap();
        let usage = usages[&id].clone();
        if usage.cpus_nr_throttled > Some(0) {
            break usage;
        }
    };
    assert_eq!(usage.cpus_limit, Some(0.1));
    assert!(usage.cpus_user_time_secs.is_some() && usage.mem_total_bytes > Some(0));
    fixture.containerizer.destroy(&id).await.unwrap();
}

#[tokio::test]
async fn a_container_in_namespaces_sees_only_itself() {
    let fixture = limited("namespaces/pid,namespaces/ipc");
    let command = "echo $$; set -- /proc/[0-9]*; echo $#; ls /dev/shm | wc -l; exit 7";
    let (code, output) = fixture.run(fixture.config("c", command)).await;
    assert_eq!((code, output.as_str()), (Some(7), "1\n1\n0\n"));
}

#[tokio::test]
async fn a_container_can_open_the_standard_devices_alone() {
    let fixture = limited("cgroups/devices");
    fs::File::open("/dev/kmsg").unwrap();
    let command = "for name in null kmsg; do (: < /dev/$name) && echo $name; done; true";
    let (code, output) = fixture.run(fixture.config("c", command)).await;
    assert_eq!((code, output.as_str()), (Some(0), "null\n"));
}

pub(crate) fn volume(host_path: &Path, container_path: &str) -> v1::Volume {
    v1::Volume {
        mode: v1::volume::Mode::Ro as i32,
        host_path: Some(host_path.display().to_string()),
        container_path: container_path.to_owned(),
        ..Default::default()
    }
}

#[tokio::test]
async fn links_of_a_task_do_not_lead_volumes_out_of_its_sandbox() {
    Part::Root.require();
    let outside = tempfile::tempdir().unwrap();
    let file = outside.path().join("file");
    fs::write(&file, "precious").unwrap();
    let script = format!(
        "ln -s {0} folder; ln -s {0}/file link; ln -s {0}/new dangling",
        outside.path().display()
    );
    let fixture = Fixture::with(with_fetcher(&script), isolators("volume/host_path"));
    for (id, place) in [("a", "folder/new"), ("b", "link"), ("c", "dangling")] {
        let mut config = fixture.config(id, "true");
        config.command.uris = vec![v1::command_info::Uri::default()];
        config.container_info = Some(v1::ContainerInfo {
            r#type: v1::container_info::Type::Mesos as i32,
            volumes: vec![volume(Path::new("/etc/hostname"), place)],
            ..Default::default()
        });
        let error = fixture.containerizer.launch(config).await.unwrap_err();
        assert!(error.to_string().contains(place), "{error}");
    }
    assert_eq!(fs::read_to_string(file).unwrap(), "precious");
    assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 1);
}

#[tokio::test]
async fn a_volume_inside_another_one_creates_nothing_on_the_host() {
    let fixture = limited("volume/host_path");
    let outside = tempfile::tempdir().unwrap();
    let mut outer = volume(outside.path(), "outer");
    outer.mode = v1::volume::Mode::Rw as i32;
    let mut config = fixture.config("c", "true");
    config.container_info = Some(v1::ContainerInfo {
        r#type: v1::container_info::Type::Mesos as i32,
        volumes: vec![outer, volume(Path::new("/bin/sh"), "outer/new")],
        ..Default::default()
    });
    let error = fixture.containerizer.launch(config).await.unwrap_err();
    assert!(error.to_string().contains("outer/new"), "{error}");
    assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn volumes_and_capabilities_are_those_that_were_requested() {
    let fixture = limited("volume/host_path,linux/capabilities,linux/nnp");
    fs::create_dir(fixture.path("data")).unwrap();
    fs::write(fixture.path("data/file"), "from the host\n").unwrap();
    let capabilities = v1::CapabilityInfo {
        capabilities: vec![v1::capability_info::Capability::Kill as i32],
    };
    let command = "cat in/side/file; echo x > in/side/file || echo read-only; \
                   grep -E 'CapEff|CapBnd|NoNewPrivs' /proc/self/status";
    let mut config = fixture.config("c", command);
    config.container_info = Some(v1::ContainerInfo {
        r#type: v1::container_info::Type::Mesos as i32,
        volumes: vec![volume(&fixture.path("data"), "in/side")],
        linux_info: Some(v1::LinuxInfo {
            effective_capabilities: Some(capabilities),
            ..Default::default()
        }),
        ..Default::default()
    });
    let (_, output) = fixture.run(config).await;
    assert_eq!(
        output,
        "from the host\nread-only\nCapEff:\t0000000000000020\nCapBnd:\t0000000000000020\n\
         NoNewPrivs:\t1\n"
    );
    assert!(!fixture.sandbox("c").join("in/side/file").exists());
}

#[tokio::test]
async fn no_cgroup_is_left() {
    let fixture = limited("cgroups/cpu,cgroups/mem,cgroups/pids");
    fixture
        .run(fixture.config("c", "(setsid sleep 1000 &); true"))
        .await;
    assert_no_cgroup(&fixture, "c");
}

#[tokio::test]
async fn cgroups_that_a_task_has_created_end_with_it() {
    let fixture = limited("cgroups/mem");
    let root = &fixture.options.isolators.cgroups_root;
    let script = format!(
        "set -e; cd /sys/fs/cgroup; test -e cgroup.procs || cd freezer
        mkdir -p {root}/c/own/inner; cd {root}/c/own/inner
        setsid sleep 1000 & printf $!; echo $! > cgroup.procs
        test ! -e freezer.state || echo FROZEN > freezer.state"
    );
    let (code, child) = fixture.run(fixture.config("c", &script)).await;
    assert_eq!(code, Some(0));
    let command = fs::read_to_string(format!("/proc/{child}/cmdline"));
    assert_eq!(command.unwrap_or_default(), "");
    assert_no_cgroup(&fixture, "c");
}

#[test]
fn no_cgroup_is_left_of_an_orphan_with_a_nested_container() {
    let fixture = limited("cgroups/mem");
    runtime().block_on(async {
        for id in ["c", "c.nested"] {
            let mut config = fixture.config(id, "sleep 1000");
            config.latest_link = None;
            fixture.containerizer.launch(config).await.unwrap();
        }
    });
    let next = MesosContainerizer::new(fixture.options.clone()).unwrap();
    runtime().block_on(next.recover([].into())).unwrap();
    assert_no_cgroup(&fixture, "c");
    assert_no_cgroup(&fixture, "c.nested");
}

#[test]
fn cgroups_of_former_isolators_are_removed() {
    let fixture = limited("cgroups/cpu,cgroups/mem");
    launch_and_exit(&fixture, fixture.config("c", "sleep 1000"));
    let mut options = fixture.options.clone();
    options.isolators.isolation = "posix/mem".parse().unwrap();
    let next = MesosContainerizer::new(options).unwrap();
    runtime().block_on(next.recover([].into())).unwrap();
    assert_no_cgroup(&fixture, "c");
}

pub(crate) fn assert_no_cgroup(fixture: &Fixture, id: &str) {
    let root = fixture.options.isolators.cgroups_root.clone();
    let hierarchies = fs::read_dir("/sys/fs/cgroup").unwrap();
    let folders = hierarchies.map(|folder| folder.unwrap().path().join(&root));
    let folders = folders.chain([Path::new("/sys/fs/cgroup").join(&root)]);
    let folders: Vec<_> = folders.filter(|folder| folder.exists()).collect();
    assert!(!folders.is_empty());
    for folder in folders {
        assert!(!folder.join(id).exists(), "{}", folder.display());
    }
}

#[test]
fn a_limit_that_was_exceeded_without_an_agent_is_reported_by_the_next() {
    let fixture = limited("cgroups/mem");
    let alive = fixture.fifo("alive");
    let command = format!("exec 3> {}; head -c 200m /dev/zero | tail", alive.display());
    launch_and_exit(&fixture, fixture.config("c", &command));
    fs::read(alive).unwrap();
    let next = MesosContainerizer::new(fixture.options.clone()).unwrap();
    runtime().block_on(async {
        next.recover(["c".into()].into()).await.unwrap();
        next.wait(&"c".into()).await.unwrap();
    });
    let limitation = next.limitation(&"c".into()).unwrap();
    assert_eq!(limitation.resource, LimitedResource::Memory);
}

#[tokio::test]
async fn a_common_memory_limit_only_ends_the_container_that_the_kernel_chooses() {
    let fixture = limited("cgroups/mem");
    let root = &fixture.options.isolators.cgroups_root;
    fs::write(format!("/sys/fs/cgroup/{root}/memory.max"), "40M")
        .or_else(|_| {
            fs::write(
                format!("/sys/fs/cgroup/memory/{root}/memory.limit_in_bytes"),
                "40M",
            )
        })
        .unwrap();
    let containerizer = &fixture.containerizer;
    for (id, command) in [("idle", "sleep 1000"), ("greedy", EAT_MEMORY)] {
        containerizer
            .launch(fixture.config(id, command))
            .await
            .unwrap();
    }
    let greedy = containerizer.wait(&"greedy".into()).await.unwrap();
    let idle = containerizer.destroy(&"idle".into()).await.unwrap();
    assert_eq!(idle.unwrap().limitation, None);
    let message = greedy.limitation.unwrap().message;
    assert!(message.contains("within its limit"), "{message}");
}

#[tokio::test]
async fn a_refused_process_is_reported() {
    let fixture = limited("cgroups/pids");
    let command = "for i in $(seq 20); do sleep 1000 & done";
    fixture.run(fixture.config("c", command)).await;
    let limitation = fixture.containerizer.limitation(&"c".into()).unwrap();
    assert_eq!(limitation.resource, LimitedResource::Processes);
    assert_eq!(limitation.limit, 10);
}
