//! Persistent volumes in the resources of containers.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::Duration;

use containerizer::{Containerizer as _, MesosContainerizer, RemoveError, remove_tree};
use messages::v1;
use rustix::mount::{MountPropagationFlags, UnmountFlags, mount_bind, mount_change, unmount};
use serde_json::json;
use tests::Part;

use super::limits::launch_and_exit;
use super::limits::limited;
use crate::Fixture;
use crate::limits::runtime;
use crate::persistent_volumes::volume;

const LINKED: &str = "posix/cpu";
const MOUNTED: &str = "filesystem/linux";

/// Returns fixtures for both ways to attach a volume.
fn both() -> impl Iterator<Item = Fixture> {
    [Fixture::isolated(LINKED), limited(MOUNTED)].into_iter()
}

#[tokio::test]
async fn the_next_container_reads_what_the_first_has_written_on_each_kind_of_disk() {
    for fixture in both() {
        let mut volumes = ["root", "path", "mount"].map(|id| volume(id, "RW"));
        volumes[1]["disk"]["source"] = json!({"type": "PATH", "path": {"root": fixture.path("p")}});
        volumes[2]["disk"]["source"] = json!({"type": "MOUNT", "mount": {"root": "m"}});
        let write = "for name in root path mount; do echo $name > $name/file; done";
        fixture.run(fixture.using("a", write, &volumes)).await;
        remove_tree(&fixture.sandbox("a")).unwrap();
        let read = fixture.using("b", "cat root/file path/file mount/file", &volumes);
        assert_eq!(fixture.run(read).await.1, "root\npath\nmount\n");
        for folder in ["volumes/roles/db/root", "p/volumes/roles/db/path", "m"] {
            assert!(fixture.path(folder).join("file").exists(), "{folder}");
        }
        assert!(
            fixture
                .sandbox("b")
                .join("root")
                .symlink_metadata()
                .is_err()
        );
    }
}

#[tokio::test]
async fn removing_a_sandbox_never_reaches_an_attached_volume() {
    for fixture in both() {
        let config = fixture.using("c", "sleep 1000", &[volume("data", "RW")]);
        fixture.containerizer.launch(config).await.unwrap();
        fs::write(fixture.sandbox("c").join("data/file"), "").unwrap();
        let removed = remove_tree(&fixture.sandbox("c"));
        fixture.containerizer.destroy(&"c".into()).await.unwrap();
        assert!(matches!(removed, Ok(()) | Err(RemoveError::Mounted(_))));
        remove_tree(&fixture.sandbox("c")).unwrap();
        assert!(fixture.data("data").join("file").exists());
        assert_eq!(fixture.containerizer.counters().destroy_errors, 0);
    }
}

#[tokio::test]
async fn volumes_come_and_go_while_a_container_runs() {
    // The last has a mount namespace of its own.
    for fixture in both().chain([limited("filesystem/linux,namespaces/pid")]) {
        let (containerizer, id) = (&fixture.containerizer, "c".into());
        let config = fixture.using("c", "sleep 1000", &[volume("first", "RW")]);
        containerizer.launch(config).await.unwrap();
        let before = fixture.run_inside("before", "touch first/file").await;
        let resources = fixture.with_volumes(&[volume("second", "RW")]);
        containerizer.update(&id, resources).await.unwrap();
        let command = "touch second/file && test ! -e first";
        let after = fixture.run_inside("after", command).await;
        containerizer.destroy(&id).await.unwrap();
        assert_eq!((before, after), (Some(0), Some(0)));
        assert!(
            ["first", "second"]
                .iter()
                .all(|id| fixture.data(id).join("file").exists())
        );
    }
}

#[tokio::test]
async fn a_mounted_volume_can_be_read_only_also_if_it_comes_later() {
    let fixture = limited("filesystem/linux,namespaces/pid");
    let (containerizer, id, work) = (&fixture.containerizer, "c".into(), fixture.work.path());
    // As on a machine with systemd.
    mount_bind(work, work).unwrap();
    mount_change(work, MountPropagationFlags::SHARED).unwrap();
    let volumes = [volume("early", "RO"), volume("late", "RO")];
    let config = fixture.using("c", "sleep 1000", &volumes[..1]);
    containerizer.launch(config).await.unwrap();
    let updated = containerizer
        .update(&id, fixture.with_volumes(&volumes))
        .await;
    let written = ["early", "late"].map(|id| fs::write(fixture.data(id).join("file"), "").is_ok());
    let command = "cat early/file late/file && ! touch early/new && ! touch late/new";
    let code = fixture.run_inside("probe", command).await;
    containerizer.destroy(&id).await.unwrap();
    let removed = remove_tree(&fixture.sandbox("c"));
    unmount(work, UnmountFlags::DETACH).unwrap();
    updated.unwrap();
    removed.unwrap();
    assert_eq!((written, code), ([true; 2], Some(0)));
}

#[test]
fn the_next_agent_keeps_the_volumes_of_known_containers_and_detaches_all_others() {
    for fixture in both() {
        for id in ["known", "other"] {
            launch_and_exit(
                &fixture,
                fixture.using(id, "sleep 1000", &[volume(id, "RW")]),
            );
            fs::write(fixture.data(id).join("file"), "").unwrap();
        }
        let sees = |id: &str| fixture.sandbox(id).join(id).join("file").exists();
        // The next agent would only link volumes.
        let mut options = fixture.options.clone();
        options.isolators.isolation = LINKED.parse().unwrap();
        let (next, id) = (MesosContainerizer::new(options).unwrap(), "known".into());
        runtime().block_on(async {
            next.recover(BTreeSet::from(["known".into()]))
                .await
                .unwrap();
            let resources = fixture.with_volumes(&[volume("known", "RW")]);
            next.update(&id, resources).await.unwrap();
            let seen = (sees("known"), sees("other"));
            next.destroy(&id).await.unwrap();
            assert_eq!(seen, (true, false));
        });
        remove_tree(&fixture.path("runs")).unwrap();
        assert!(
            ["known", "other"]
                .iter()
                .all(|id| fixture.data(id).join("file").exists())
        );
    }
}

#[tokio::test]
async fn a_volume_belongs_to_its_user_and_a_shared_one_to_the_first() {
    let fixture = limited(MOUNTED);
    let mut shared = volume("data", "RW");
    shared["shared"] = json!({});
    let containerizer = &fixture.containerizer;
    let launch = async |id: &str, user: &str| {
        let mut config = fixture.using(id, "sleep 1000", std::slice::from_ref(&shared));
        config.user = Some(user.to_owned());
        containerizer.launch(config).await.unwrap();
        let owner = |path: PathBuf| path.metadata().unwrap().uid();
        owner(fixture.sandbox(id).join("data")) == owner(fixture.sandbox(id))
    };
    let owns = [launch("a", "nobody").await, launch("b", "daemon").await];
    for id in ["a", "b"] {
        containerizer.destroy(&id.into()).await.unwrap();
    }
    let owns_later = launch("c", "daemon").await;
    containerizer.destroy(&"c".into()).await.unwrap();
    assert_eq!((owns, owns_later), ([true, false], true));
}

#[tokio::test]
async fn a_volume_that_cannot_be_attached_fails_the_launch() {
    for fixture in both() {
        let at = |id, path: &str| {
            let mut volume = volume(id, "RW");
            volume["disk"]["volume"]["container_path"] = path.into();
            volume
        };
        let cases = [
            (vec![at("a", "../up")], "single name"),
            (vec![at("a", "/etc")], "single name"),
            (vec![at("a", "b/c")], "single name"),
            (vec![at("a", "x"), at("b", "x/")], "same container_path"),
            (vec![at("a", "a"), at("b", "stdout")], "at 'stdout'"),
        ];
        for (number, (volumes, expected)) in cases.iter().enumerate() {
            let config = fixture.using(&number.to_string(), "true", volumes);
            fixture.assert_refused(config, expected).await;
        }
        let config = fixture.using("gone", "true", &[volume("gone", "RW")]);
        fs::remove_dir(fixture.data("gone")).unwrap();
        fixture.assert_refused(config, "db/gone' at 'gone'").await;
        remove_tree(&fixture.path("runs")).unwrap();
    }
}

#[tokio::test]
async fn files_for_docker_are_fetched_before_its_volumes_are_mounted() {
    Part::Root.require();
    let fixture = Fixture::fetching_by("mkdir -p data; echo fetched > data/file");
    let options = containerizer::DockerOptions {
        socket: fixture.path("no-engine").display().to_string(),
        work_dir: String::new(),
        remove_delay: Duration::ZERO,
        limits_cpus: false,
        kills_orphans: false,
    };
    let docker = containerizer::DockerContainerizer::new(fixture.containerizer.clone(), options);
    let mut config = fixture.using("c", "cat data/file", &[volume("data", "RW")]);
    config.command.uris = vec![v1::command_info::Uri::default()];
    config.container_info = Some(v1::ContainerInfo {
        r#type: v1::container_info::Type::Docker.into(),
        ..Default::default()
    });
    fs::write(fixture.data("data").join("file"), "kept").unwrap();
    docker.launch(config).await.unwrap();
    fixture.containerizer.wait(&"c".into()).await.unwrap();
    let output = fs::read_to_string(fixture.sandbox("c").join("stdout"));
    assert_eq!(output.unwrap(), "kept");
}

#[tokio::test]
async fn a_nested_container_sees_a_volume_of_its_parent_with_its_mode() {
    for fixture in both().chain([limited("volume/sandbox_path")]) {
        let volumes = [volume("data", "RW"), volume("fixed", "RO")];
        let parent = fixture.using("c", "sleep 1000", &volumes);
        fixture.containerizer.launch(parent).await.unwrap();
        let of_parent = |name: &str| {
            let place = json!({"type": "PARENT", "path": name});
            let source = json!({"type": "SANDBOX_PATH", "sandbox_path": place});
            json!({"container_path": name, "mode": "RW", "source": source})
        };
        let fields = json!({"volumes": [of_parent("data"), of_parent("fixed")]});
        let mut nested = fixture.with_container("c.a", "touch data/file fixed/file", fields);
        nested.directory = fixture.sandbox("c").join("containers/a");
        fixture.run(nested).await;
        fixture.containerizer.destroy(&"c".into()).await.unwrap();
        assert!(fixture.data("data").join("file").exists());
        assert!(!fixture.data("fixed").join("file").exists());
    }
}
