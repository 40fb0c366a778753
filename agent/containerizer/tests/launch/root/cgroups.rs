//! The place of containers in the cgroups of this machine.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use containerizer::{Containerizer as _, IsolatorOptions, MesosContainerizer};
use tempfile::TempDir;
use tests::Part;

use super::limits::{EAT_MEMORY, assert_no_cgroup, limited};
use crate::{Fixture, MEGABYTE, isolators};

const TOP: &str = "/sys/fs/cgroup";

fn is_v2() -> bool {
    Path::new(TOP).join("cgroup.controllers").exists()
}

/// Reports a test as skipped because it needs another layout of cgroups. No machine has all, so CI accepts this.
fn skip_on_this_layout(reason: &str) {
    use std::io::Write as _;
    // The test harness hides the output of `eprintln!` for tests that pass.
    let _ = writeln!(std::io::stderr(), "left out, since it needs: {reason}");
}

/// Returns whether this machine has version 2. If not, `cgroups_2` runs the test in a virtual machine.
fn has_v2() -> bool {
    if !is_v2() {
        skip_on_this_layout("cgroups v2, as in the virtual machine of `containers`");
    }
    is_v2()
}

/// Returns the number in a control file of a memory cgroup, or `None` for `max`.
fn memory_value(cgroup: &str, name: &str) -> Option<u64> {
    let top = Path::new(TOP).join(if is_v2() { "" } else { "memory" });
    let text = fs::read_to_string(top.join(cgroup).join(name)).unwrap();
    text.trim().parse().ok()
}

/// Gives a fixture a new containerizer, as if its agent had been restarted with other flags.
fn reconfigure(fixture: &mut Fixture, change: impl FnOnce(&mut IsolatorOptions)) {
    let mut options = fixture.options.clone();
    change(&mut options.isolators);
    fixture.containerizer = MesosContainerizer::new(options).unwrap();
}

/// Removes a cgroup from all hierarchies.
fn remove(cgroup: &str) {
    let tops = fs::read_dir(TOP).unwrap().map(|top| top.unwrap().path());
    for top in tops.chain([TOP.into()]) {
        let _ = fs::remove_dir(top.join(cgroup));
    }
}

/// Runs the calling test again, in a process of its own and in a new cgroup below `top`. Returns that cgroup in
/// the new process, and `None` in this one when the test has passed.
fn in_own_cgroup(top: &Path) -> Option<PathBuf> {
    const VARIABLE: &str = "TEST_CGROUP";
    if let Some(cgroup) = std::env::var_os(VARIABLE).map(PathBuf::from) {
        fs::write(cgroup.join("cgroup.procs"), "0").unwrap();
        return Some(cgroup);
    }
    let cgroup = TempDir::with_prefix_in("mesos-test-unit", top)
        .unwrap()
        .keep();
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", std::thread::current().name().unwrap()])
        .env(VARIABLE, &cgroup)
        .output();
    let _ = fs::remove_dir(cgroup.join("agent.leaf"));
    let _ = fs::remove_dir(cgroup);
    let output = String::from_utf8(output.unwrap().stdout).unwrap();
    assert!(output.contains("ok. 1 passed"), "{output}");
    None
}

#[tokio::test]
async fn limits_hold_with_any_spelling_of_the_root() {
    let mut fixture = limited("cgroups/mem,cgroups/cpuset");
    let root = fixture.options.isolators.cgroups_root.clone();
    for (id, spelling) in [
        ("a", format!("/{root}")),
        ("b", format!("//{root}/./inner/")),
    ] {
        reconfigure(&mut fixture, |options| options.cgroups_root = spelling);
        let launched = fixture.containerizer.launch(fixture.config(id, EAT_MEMORY));
        launched.await.unwrap();
        assert!(!Path::new("/").join(&root).exists());
        let ended = fixture.containerizer.wait(&id.into()).await.unwrap();
        assert_eq!(ended.limitation.unwrap().limit, 64 * MEGABYTE);
    }
    remove(&format!("{root}/inner"));
    // Without isolators that need cgroups, other errors make the agent do without them.
    let mut options = fixture.options.clone();
    options.isolators = isolators("posix/mem");
    options.isolators.cgroups_root = format!("../{root}");
    let error = MesosContainerizer::new(options).unwrap_err().to_string();
    assert!(error.contains("--cgroups_root"), "{error}");
}

#[tokio::test]
async fn all_cgroups_are_those_that_the_machine_has() {
    let fixture = limited("cgroups/all,cgroups/net_prio");
    let (containerizer, id) = (&fixture.containerizer, ["c".into()]);
    containerizer
        .launch(fixture.config("c", "sleep 1000"))
        .await
        .unwrap();
    let usage = containerizer.usage(&id).await.unwrap().remove("c").unwrap();
    let root = &fixture.options.isolators.cgroups_root;
    let cpuset = match is_v2() {
        true => format!("{TOP}/{root}/c/cpuset.cpus.effective"),
        false => format!("{TOP}/cpuset/{root}/c/cpuset.cpus"),
    };
    let processors = fs::read_to_string(cpuset);
    containerizer.destroy(&id[0]).await.unwrap();
    assert_ne!(processors.unwrap().trim(), "");
    assert!(usage.mem_total_bytes.is_some() && usage.cpus_user_time_secs.is_some());
    assert!(usage.processes >= Some(1) && usage.threads >= Some(1));
    assert!(!usage.blkio_statistics.unwrap().throttling.is_empty());
    assert_no_cgroup(&fixture, "c");
}

#[tokio::test]
async fn the_limit_on_swap_space_follows_that_on_memory() {
    let mut fixture = limited("cgroups/mem");
    reconfigure(&mut fixture, |options| options.cgroups_limit_swap = true);
    let config = fixture.config("c", "sleep 1000");
    let (id, mut resources) = (config.container_id.clone(), config.resources.clone());
    let cgroup = format!("{}/c", fixture.options.isolators.cgroups_root);
    // Returns the limit on memory and swap space together.
    let sum = || match is_v2() {
        true => {
            Some(memory_value(&cgroup, "memory.swap.max")? + memory_value(&cgroup, "memory.max")?)
        }
        false => memory_value(&cgroup, "memory.memsw.limit_in_bytes").filter(|it| *it < 1 << 62),
    };
    fixture.containerizer.launch(config).await.unwrap();
    assert_eq!(sum(), Some(64 * MEGABYTE));
    for limit in [
        Some(128 * MEGABYTE),
        Some(48 * MEGABYTE),
        None,
        Some(64 * MEGABYTE),
    ] {
        resources.mem_limit_bytes = limit.or(Some(u64::MAX));
        fixture
            .containerizer
            .update(&id, resources.clone())
            .await
            .unwrap();
        assert_eq!(sum(), limit);
    }
    let next = MesosContainerizer::new(fixture.options.clone()).unwrap();
    next.recover([id.clone()].into()).await.unwrap();
    next.limit_memory(&id, 256 * MEGABYTE).await.unwrap();
    assert_eq!(sum(), None);
    fixture.containerizer.destroy(&id).await.unwrap();
}

#[tokio::test]
async fn revocable_processors_yield_to_others() {
    let fixture = limited("cgroups/cpu");
    let mut cpus = model::resources::Resource::scalar("cpus", model::resources::Scalar::whole(3));
    cpus.set_revocable(true);
    let mut config = fixture.config("c", "sleep 1000");
    config.resources.requests = cpus.into();
    fixture.containerizer.launch(config).await.unwrap();
    let root = &fixture.options.isolators.cgroups_root;
    let (file, expected) = match is_v2() {
        true => (format!("{TOP}/{root}/c/cpu.weight"), "2\n"),
        false => (format!("{TOP}/cpu/{root}/c/cpu.shares"), "30\n"),
    };
    let share = fs::read_to_string(file);
    fixture.containerizer.destroy(&"c".into()).await.unwrap();
    assert_eq!(share.unwrap(), expected);
}

#[tokio::test]
async fn the_cgroups_above_containers_protect_their_memory() {
    if !has_v2() {
        return;
    }
    let mut fixture = limited("cgroups/mem");
    let outer = fixture.options.isolators.cgroups_root.clone();
    let root = format!("{outer}/inner");
    reconfigure(&mut fixture, |options| {
        options.cgroups_root.clone_from(&root)
    });
    let protected = || [&root, &outer].map(|it| memory_value(it, "memory.low").unwrap() / MEGABYTE);
    let containerizer = &fixture.containerizer;
    for id in ["a", "b"] {
        containerizer
            .launch(fixture.config(id, "sleep 1000"))
            .await
            .unwrap();
    }
    assert_eq!(protected(), [128, 128]);
    containerizer.destroy(&"a".into()).await.unwrap();
    assert_eq!(protected(), [64, 128]);
    containerizer.destroy(&"b".into()).await.unwrap();
    remove(&root);
}

#[tokio::test]
async fn an_agent_at_the_top_of_a_cgroup_namespace_moves_to_a_leaf() {
    use nix::sched::{CloneFlags, unshare};
    use rustix::mount::{
        MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_change, unmount,
    };
    // This also enables the controllers at the top of the machine.
    Part::Root.require();
    if !has_v2() {
        return;
    }
    if in_own_cgroup(Path::new(TOP)).is_none() {
        return;
    }
    unshare(CloneFlags::CLONE_NEWCGROUP | CloneFlags::CLONE_NEWNS).unwrap();
    // The root of an initial RAM disk refuses this, but it shares no mounts either.
    let _ = mount_change(
        "/",
        MountPropagationFlags::PRIVATE | MountPropagationFlags::REC,
    );
    unmount(TOP, UnmountFlags::DETACH).unwrap();
    mount("cgroup2", TOP, "cgroup2", MountFlags::empty(), None).unwrap();
    let fixture = Fixture::isolated("cgroups/cpu,cgroups/mem");
    assert_eq!(
        fs::read_to_string("/proc/self/cgroup").unwrap(),
        "0::/agent.leaf\n"
    );
    fixture
        .containerizer
        .launch(fixture.config("c", EAT_MEMORY))
        .await
        .unwrap();
    let ended = fixture.containerizer.wait(&"c".into()).await.unwrap();
    assert_eq!(ended.limitation.unwrap().limit, 64 * MEGABYTE);
}

#[tokio::test]
async fn containers_leave_the_agents_unit_on_a_hybrid_system() {
    let unified = Path::new(TOP).join("unified");
    Part::Root.require();
    if !unified.join("cgroup.procs").exists() {
        return skip_on_this_layout("both versions of cgroups");
    }
    if in_own_cgroup(&unified).is_none() {
        return;
    }
    let fixture = Fixture::new();
    let config = fixture.config("c", "grep ^0:: /proc/self/cgroup");
    let root = &fixture.options.isolators.cgroups_root;
    assert_eq!(fixture.run(config).await.1, format!("0::/{root}\n"));
}
