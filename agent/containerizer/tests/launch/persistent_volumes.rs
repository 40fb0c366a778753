//! Persistent volumes in the resources of containers.

use serde_json::{Value, json};

use super::*;

/// Returns a volume of 1 MB, whose ID is also its `container_path`.
pub(crate) fn volume(id: &str, mode: &str) -> Value {
    json!({
        "name": "disk", "type": "SCALAR", "scalar": {"value": 1},
        "reservations": [{"type": "STATIC", "role": "db"}],
        "disk": {"persistence": {"id": id}, "volume": {"container_path": id, "mode": mode}},
    })
}

impl Fixture {
    /// Returns resources with these volumes, whose folders it creates as the agent does.
    pub(crate) fn with_volumes(&self, volumes: &[Value]) -> ContainerResources {
        let parse = |it| messages::json::from_value_strictly(it).unwrap();
        let volumes: Vec<v1::Resource> = volumes.iter().map(parse).collect();
        let mut resources = resources("cpus:1;mem:64;disk:1");
        resources.requests += &Resources::from_proto(&volumes).unwrap();
        for volume in resources.volumes() {
            fs::create_dir_all(volume.volume_path(self.work.path()).unwrap()).unwrap();
        }
        resources
    }

    pub(crate) fn using(&self, id: &str, command: &str, volumes: &[Value]) -> ContainerConfig {
        ContainerConfig {
            resources: self.with_volumes(volumes),
            ..self.config(id, command)
        }
    }

    pub(crate) fn data(&self, id: &str) -> PathBuf {
        self.path("volumes/roles/db").join(id)
    }

    /// Runs a command in the namespaces of the container `c`, and returns its exit code.
    pub(crate) async fn run_inside(&self, name: &str, command: &str) -> Option<i32> {
        let mut config = self.config(&format!("c.{name}"), &format!("cd ../..; {command}"));
        config.directory = self.sandbox("c").join("containers").join(name);
        self.run(config).await.0
    }
}

#[tokio::test]
async fn a_volume_has_a_quota_of_its_own() {
    let fixture = Fixture::isolated("disk/du");
    let (containerizer, id) = (&fixture.containerizer, ["c".into()]);
    let mut data = volume("data", "RW");
    data["scalar"]["value"] = json!(4);
    let config = fixture.using("c", "head -c 2m /dev/zero > data/a; sleep 1000", &[data]);
    containerizer.launch(config).await.unwrap();
    let usage = loop {
        let usage = containerizer.usage(&id).await.unwrap().remove("c").unwrap();
        let mut disks = usage.disk_statistics.iter();
        if disks.any(|it| it.persistence.is_some() && it.used_bytes() >= 2 * MEGABYTE) {
            break usage;
        }
    };
    assert!(usage.disk_used_bytes() < MEGABYTE);
    assert_eq!(usage.disk_limit_bytes(), MEGABYTE);
    fs::write(fixture.data("data").join("b"), vec![1; 3 << 20]).unwrap();
    let ended = containerizer.wait(&id[0]).await.unwrap();
    let message = ended.limitation.unwrap().message;
    assert!(
        message.ends_with("(4 MB) of persistent volume 'data'"),
        "{message}"
    );
}

#[tokio::test]
async fn a_fetched_folder_in_place_of_a_volume_fails_the_launch() {
    let fixture = Fixture::fetching_by("rm data; mkdir data");
    let mut config = fixture.using("c", "true", &[volume("data", "RW")]);
    config.command.uris = vec![v1::command_info::Uri::default()];
    fixture.assert_refused(config, "has replaced").await;
}
