//! Volumes of all kinds.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use tests::Part;

use containerizer::{ContainerConfig, Containerizer as _};
use messages::v1;
use serde_json::{Value, json};

use super::limits::limited;
use crate::{Fixture, isolators, launcher_dir, with_fetcher};

fn volume(host_path: impl AsRef<Path>, container_path: &str, mode: &str) -> Value {
    json!({"host_path": host_path.as_ref(), "container_path": container_path, "mode": mode})
}

fn from(source: Value, container_path: &str, mode: &str) -> Value {
    json!({"source": source, "container_path": container_path, "mode": mode})
}

fn sandbox_path(kind: &str, path: &str) -> Value {
    json!({"type": "SANDBOX_PATH", "sandbox_path": {"type": kind, "path": path}})
}

/// Returns a source with the secret "hunter2".
fn secret() -> Value {
    json!({"type": "SECRET", "secret": {"type": "VALUE", "value": {"data": "aHVudGVyMg=="}}})
}

/// Returns a container of the user `nobody` with these volumes.
fn config(fixture: &Fixture, id: &str, command: &str, volumes: &[Value]) -> ContainerConfig {
    fs::set_permissions(fixture.work.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let mut config = fixture.with_container(id, command, json!({"volumes": volumes}));
    config.user = Some("nobody".to_owned());
    config
}

#[tokio::test]
async fn a_relative_host_path_is_a_folder_of_the_sandbox() {
    for (isolation, owner_and_mode) in [
        ("filesystem/linux", "nobody 755"),
        ("filesystem/shared", "root 1777"),
    ] {
        let fixture = limited(isolation);
        let command = "echo kept > /var/tmp/file; stat -c '%U %a' /var/tmp; grep NoNewPrivs /proc/self/status";
        let volumes = [volume("./.private/tmp/", "/var/tmp", "RW")];
        let (_, output) = fixture.run(config(&fixture, "c", command, &volumes)).await;
        assert_eq!(output, format!("{owner_and_mode}\nNoNewPrivs:\t0\n"));
        let file = fixture.sandbox("c").join(".private/tmp/file");
        assert_eq!(fs::read_to_string(file).unwrap(), "kept\n");
    }
}

#[tokio::test]
async fn a_sandbox_path_can_be_at_another_place_of_the_sandbox() {
    let fixture = limited("volume/sandbox_path");
    let volumes = [from(sandbox_path("SELF", "own"), "other", "RW")];
    let command = "echo kept > other/file; cat own/file";
    let (_, output) = fixture.run(config(&fixture, "c", command, &volumes)).await;
    assert_eq!(output, "kept\n");
}

#[tokio::test]
async fn a_task_that_hides_files_of_the_system_gains_no_privileges() {
    let fixture = limited("volume/sandbox_path");
    let volumes = [from(sandbox_path("SELF", "own"), "/var/lib", "RO")];
    let command = "touch /var/lib/file || grep NoNewPrivs /proc/self/status";
    let (_, output) = fixture.run(config(&fixture, "c", command, &volumes)).await;
    assert_eq!(output, "NoNewPrivs:\t1\n");
}

#[tokio::test]
async fn links_do_not_lead_the_source_of_a_volume_out_of_the_sandbox() {
    Part::Root.require();
    let outside = tempfile::tempdir().unwrap();
    let script = format!("ln -s {} link", outside.path().display());
    let fixture = Fixture::with(with_fetcher(&script), isolators("volume/sandbox_path"));
    for (id, path) in [("a", "link"), ("b", "link/new")] {
        let volumes = json!({"volumes": [volume(path, "/var/tmp", "RW")]});
        let mut config = fixture.with_container(id, "true", volumes);
        config.command.uris = vec![v1::command_info::Uri::default()];
        fixture
            .assert_refused(config, "'link' is a symbolic link")
            .await;
    }
    assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn nested_containers_share_a_folder_of_their_parent() {
    let fixture = limited("volume/sandbox_path,volume/secret,namespaces/pid");
    fixture
        .containerizer
        .launch(config(&fixture, "c", "sleep 1000", &[]))
        .await
        .unwrap();
    let nested = |name: &str, command, target, mode| {
        let volumes = [
            from(sandbox_path("PARENT", "shared"), target, mode),
            from(secret(), "key", "RO"),
        ];
        let mut config = config(&fixture, &format!("c.{name}"), command, &volumes);
        config.directory = fixture.sandbox("c").join("containers").join(name);
        config
    };
    fixture
        .run(nested("writer", "cat key > out/file", "out", "RW"))
        .await;
    let (_, output) = fixture
        .run(nested("reader", "rm -f in/file; cat in/file", "in", "RO"))
        .await;
    let absolute = nested("absolute", "cat /var/tmp/file", "/var/tmp", "RO");
    assert_eq!(fixture.run(absolute).await.1, "hunter2");
    fixture.containerizer.destroy(&"c".into()).await.unwrap();
    assert_eq!(output, "hunter2");
}

#[tokio::test]
async fn a_secret_is_a_file_that_is_only_in_memory() {
    let fixture = limited("volume/secret,namespaces/pid");
    let volumes = [
        from(secret(), "keys/one", "RO"),
        from(secret(), "/etc/hostname", "RO"),
    ];
    let command =
        "cmp keys/one /etc/hostname && tr a-z A-Z < keys/one; stat -f -c ' %T' keys/one /proc";
    let (_, output) = fixture.run(config(&fixture, "c", command, &volumes)).await;
    assert_eq!(output, "HUNTER2 ramfs\n proc\n");
    let found = Command::new("grep")
        .args(["-r", "hunter2"])
        .arg(fixture.work.path())
        .status();
    assert_eq!(found.unwrap().code(), Some(1));
}

#[tokio::test]
async fn missing_host_paths_are_created_only_in_the_allowed_folders() {
    Part::Root.require();
    let host = tempfile::tempdir().unwrap();
    let mut options = isolators("volume/host_path");
    options.host_path_creation = vec![host.path().join("allowed")];
    let fixture = Fixture::with(launcher_dir(), options);
    let at = |id, path| {
        config(
            &fixture,
            id,
            "test -d data",
            &[volume(host.path().join(path), "./data", "RW")],
        )
    };
    for (id, path) in [("a", "allowed-not"), ("b", "allowed/../other")] {
        fixture
            .assert_refused(at(id, path), "--host_path_volume_force_creation")
            .await;
    }
    assert_eq!(fixture.run(at("c", "allowed/new/folder")).await.0, Some(0));
    assert!(host.path().join("allowed/new/folder").is_dir());
    assert_eq!(fs::read_dir(host.path()).unwrap().count(), 1);
}

#[tokio::test]
async fn a_volume_that_cannot_take_effect_fails_with_its_name() {
    let fixture = limited("filesystem/linux,volume/secret,volume/csi,docker/volume");
    let reference =
        json!({"type": "SECRET", "secret": {"type": "REFERENCE", "reference": {"name": "db"}}});
    let both_ways = json!({"type": "HOST_PATH", "host_path": {"path": "/etc", "mount_propagation": {"mode": "BIDIRECTIONAL"}}});
    let work = fixture.work.path().canonicalize().unwrap();
    let cases = [
        (from(reference, "a", "RO"), "secret.reference 'db'"),
        (from(both_ways, "a", "RW"), "BIDIRECTIONAL"),
        (
            from(
                json!({"type": "HOST_PATH", "host_path": {"path": "etc"}}),
                "a",
                "RO",
            ),
            "must be absolute",
        ),
        (
            from(
                json!({"type": "DOCKER_VOLUME", "docker_volume": {"name": "v"}}),
                "a",
                "RW",
            ),
            "docker/volume",
        ),
        (
            from(
                json!({"type": "CSI_VOLUME", "csi_volume": {"plugin_name": "p"}}),
                "a",
                "RW",
            ),
            "volume/csi",
        ),
        (
            json!({"image": {"type": "DOCKER"}, "container_path": "a", "mode": "RO"}),
            "an image needs docker.name",
        ),
        (
            from(json!({"type": "SECRET"}), "a", "RO"),
            "the field of that type",
        ),
        (
            from(sandbox_path("PARENT", "a"), "a", "RW"),
            "needs a nested container",
        ),
        (
            from(sandbox_path("SELF", "/etc"), "/var/tmp", "RW"),
            "must be a relative path",
        ),
        (volume("../a", "/var/tmp", "RW"), "without '..'"),
        (volume("a", "b", "RW"), "needs an absolute container_path"),
        (
            volume("a", work.to_str().unwrap(), "RW"),
            "would hide the sandbox",
        ),
        (volume("/nonexistent", "a", "RO"), "no such path"),
        (volume("/etc", "/nonexistent", "RO"), "must exist"),
        (volume("/etc", "../a", "RO"), "without '..'"),
        (volume("/etc", ".", "RO"), "must name a place"),
    ];
    for (number, (volume, expected)) in cases.into_iter().enumerate() {
        let config = config(&fixture, &format!("c{number}"), "true", &[volume]);
        fixture.assert_refused(config, expected).await;
    }
    let without = Fixture::new();
    for (id, volume, isolator) in [
        ("a", volume("/etc", "a", "RO"), "volume/host_path"),
        ("b", volume("a", "/var/tmp", "RW"), "volume/sandbox_path"),
        ("c", from(secret(), "a", "RO"), "volume/secret"),
    ] {
        without
            .assert_refused(config(&without, id, "true", &[volume]), isolator)
            .await;
    }
}

/// Makes a system call fail with ENOSYS in this thread, and in the threads and processes that it starts.
fn remove_system_call(number: i64) {
    use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};
    let missing = SeccompAction::Errno(libc::ENOSYS.cast_unsigned());
    let processor = std::env::consts::ARCH.try_into().unwrap();
    let filter = SeccompFilter::new(
        [(number, Vec::new())].into(),
        SeccompAction::Allow,
        missing,
        processor,
    );
    seccompiler::apply_filter(&BpfProgram::try_from(filter.unwrap()).unwrap()).unwrap();
}

#[tokio::test]
async fn an_old_kernel_makes_the_mounts_inside_a_volume_read_only_too() {
    use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};
    let fixture = limited("volume/host_path");
    let inner = fixture.path("data/with space");
    fs::create_dir_all(&inner).unwrap();
    mount("tmpfs", &inner, "tmpfs", MountFlags::NOEXEC, None).unwrap();
    remove_system_call(libc::SYS_mount_setattr);
    let command = "touch 'a b/file' 'a b/with space/file' 2>&1 | grep -c Read-only
        grep 'a.040b/with' /proc/self/mountinfo | cut -d' ' -f6";
    let volumes = json!({"volumes": [volume(fixture.path("data"), "a b", "RO")]});
    let (_, output) = fixture
        .run(fixture.with_container("c", command, volumes))
        .await;
    let written_on_host = fs::write(inner.join("file"), "");
    unmount(&inner, UnmountFlags::DETACH).unwrap();
    assert_eq!(output, "2\nro,noexec,relatime\n");
    written_on_host.unwrap();
}
