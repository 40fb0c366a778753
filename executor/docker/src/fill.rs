//! Fills new persistent volumes from the image. Docker does that only for volumes of its own, when it creates a
//! container. So the executor creates one that has the empty folders as such volumes, and removes it unstarted.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};

use docker::query_parameters::{CreateContainerOptionsBuilder, RemoveContainerOptionsBuilder};
use docker::{Docker, explain};
use messages::v1::{TaskInfo, volume::Mode};
use serde_json::json;

use super::Setting;

/// Returns the task's writable persistent volumes that are empty, each with its absolute path in the container.
fn new_volumes<'a>(task: &'a TaskInfo, sandbox: &str) -> Vec<(PathBuf, &'a str)> {
    let disks = task.resources.iter().flat_map(|it| &it.disk);
    let places = disks.filter_map(|it| it.persistence.as_ref().and(it.volume.as_ref()));
    let names: Vec<_> = places.map(|it| &it.container_path).collect();
    let volumes = task.container.iter().flat_map(|it| &it.volumes);
    let writable = volumes.filter(|it| it.mode() == Mode::Rw && it.container_path.starts_with('/'));
    let new = writable.filter_map(|volume| {
        let name = volume.host_path.as_ref().filter(|it| names.contains(it))?;
        let folder = Path::new(sandbox).join(name);
        let is_empty = folder.read_dir().ok()?.next().is_none();
        is_empty.then_some((folder, volume.container_path.as_str()))
    });
    new.collect()
}

/// Copies the image's files into the task's new volumes.
pub(super) async fn fill(
    engine: &Docker,
    task: &TaskInfo,
    image: &str,
    setting: &Setting,
) -> Result<(), String> {
    let volumes = new_volumes(task, &setting.sandbox);
    if volumes.is_empty() {
        return Ok(());
    }
    let failed = |reason: String| format!("cannot fill a new volume from the image: {reason}");
    let mounts = volumes.iter().map(|(folder, target)| {
        let options = json!({"type": "none", "o": "bind", "device": folder});
        let driver = json!({"DriverConfig": {"Name": "local", "Options": options}});
        json!({"Type": "volume", "Target": target, "VolumeOptions": driver})
    });
    let body = json!({
        "Image": image,
        "Entrypoint": ["never-started"],
        // The agent removes it by this label if the executor dies.
        "Labels": {docker::AGENT_LABEL: setting.work_dir},
        "HostConfig": {"NetworkMode": "none", "Mounts": Vec::from_iter(mounts)},
    });
    let body = serde_json::from_value(body).map_err(|error| failed(error.to_string()))?;
    let before: Vec<_> = volumes.iter().map(|it| fs::metadata(&it.0).ok()).collect();
    let named = CreateContainerOptionsBuilder::new().name(&setting.name);
    let created = engine.create_container(Some(named.build()), body).await;
    created.map_err(|error| failed(explain(&error)))?;
    let with_volumes = RemoveContainerOptionsBuilder::new().v(true).build();
    let removed = engine.remove_container(&setting.name, Some(with_volumes));
    removed.await.map_err(|error| failed(explain(&error)))?;
    // The agent has given the volumes to the task's user, who could not write to a folder of root.
    for ((folder, _), before) in volumes.iter().zip(before) {
        if let Some(before) = before
            && fs::metadata(folder).is_ok_and(|it| it.uid() == 0 && before.uid() != 0)
        {
            let given = chown(folder, Some(before.uid()), Some(before.gid()));
            given.map_err(|error| failed(error.to_string()))?;
        }
    }
    Ok(())
}
