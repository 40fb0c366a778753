//! The volumes of a task in a group. The executor can't mount, so each is a link in the task's folder.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Component, Path, PathBuf};

use messages::v1::volume::source::{Type, sandbox_path};
use messages::v1::{Resource, Volume, mount_propagation, volume};

/// Advice for volumes that need a mount.
const MOUNT: &str = "give the volume to the group's executor";

/// The place that a volume shows.
enum Origin {
    /// A path of the host, which must exist.
    Host(PathBuf),
    /// A path in the executor's sandbox. A folder is created if nothing is there.
    Sandbox(PathBuf),
}

/// Links a volume into the folder `task`, which is in the executor's `sandbox`.
pub(crate) fn link(volume: &Volume, sandbox: &Path, task: &Path) -> Result<(), String> {
    let target = &volume.container_path;
    let linked = origin(volume, sandbox, task).and_then(|origin| {
        if volume.mode() == volume::Mode::Ro {
            return Err(format!("in a group, 'mode' cannot be RO; {MOUNT}"));
        }
        if !is_inside(target) {
            return Err(format!(
                "in a group, 'container_path' must be relative, without '..'; {MOUNT}"
            ));
        }
        // A link can't be created at a path that ends with a slash.
        let link: PathBuf = task.join(target).components().collect();
        create(&origin, &link).map_err(|error| error.to_string())
    });
    linked.map_err(|reason| format!("cannot create the volume at '{target}': {reason}"))
}

/// Links a resource into the folder `task` if it is a persistent volume. The agent has attached it to the executor's
/// `sandbox`, with its mode.
pub(crate) fn link_persistent(
    resource: &Resource,
    sandbox: &Path,
    task: &Path,
) -> Result<(), String> {
    let disk = resource.disk.as_ref().filter(|it| it.persistence.is_some());
    let Some(target) = disk.and_then(|it| Some(&it.volume.as_ref()?.container_path)) else {
        return Ok(());
    };
    let [source, link]: [PathBuf; 2] =
        [sandbox, task].map(|it| it.join(target).components().collect());
    let linked = match is_inside(target) && source.exists() {
        true => create(&Origin::Host(source), &link).map_err(|error| error.to_string()),
        false => Err(
            "tasks of one executor that share a volume need the same 'container_path'".to_owned(),
        ),
    };
    linked.map_err(|reason| format!("cannot use the persistent volume at '{target}': {reason}"))
}

fn origin(volume: &Volume, sandbox: &Path, task: &Path) -> Result<Origin, String> {
    let inside = |base: &Path, field: &str, path: &str| match is_inside(path) {
        true => Ok(Origin::Sandbox(base.join(path))),
        false => Err(format!("'{field}' must be relative, without '..'")),
    };
    let refuse = |field: &str| Err(format!("a task of a group cannot have '{field}'; {MOUNT}"));
    let source = match (&volume.host_path, &volume.source) {
        (Some(path), _) if path.starts_with('/') => return on_host(path),
        (Some(path), _) => return inside(task, "host_path", path),
        (None, Some(source)) => source,
        (None, None) => return Err("'image': container images are not supported yet".to_owned()),
    };
    match (source.r#type(), &source.sandbox_path, &source.host_path) {
        (Type::SandboxPath, Some(shared), _) => match shared.r#type() {
            sandbox_path::Type::Parent => inside(sandbox, "sandbox_path", &shared.path),
            _ => inside(task, "sandbox_path", &shared.path),
        },
        (Type::HostPath, _, Some(host)) => match host.mount_propagation.map(|it| it.mode()) {
            Some(mount_propagation::Mode::Bidirectional) => refuse("mount_propagation"),
            _ => on_host(&host.path),
        },
        (kind, ..) => refuse(&format!("source.{}", kind.as_str_name().to_lowercase())),
    }
}

fn on_host(path: &str) -> Result<Origin, String> {
    match Path::new(path).metadata() {
        _ if !path.starts_with('/') => Err("'host_path' must be absolute".to_owned()),
        Ok(_) => Ok(Origin::Host(path.into())),
        Err(error) => Err(format!("cannot use the 'host_path' '{path}': {error}")),
    }
}

fn create(origin: &Origin, link: &Path) -> std::io::Result<()> {
    let (Origin::Host(source) | Origin::Sandbox(source)) = origin;
    if matches!(origin, Origin::Sandbox(_)) && !source.exists() {
        fs::create_dir_all(source)?;
    }
    // An earlier task with the same ID may have left the link.
    if link == source || link.read_link().is_ok_and(|old| old == *source) {
        return Ok(());
    }
    if let Some(folder) = link.parent() {
        fs::create_dir_all(folder)?;
    }
    symlink(source, link)
}

/// Returns whether a path stays in the folder in which it starts.
fn is_inside(path: &str) -> bool {
    let mut parts = Path::new(path).components();
    !path.is_empty() && parts.all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
}

#[cfg(test)]
mod tests {
    use messages::v1::volume::{Source, source::SandboxPath};

    use super::*;

    fn volume(container_path: &str, path: &str) -> Volume {
        Volume {
            mode: volume::Mode::Rw.into(),
            container_path: container_path.to_owned(),
            source: Some(Source {
                r#type: Some(Type::SandboxPath.into()),
                sandbox_path: Some(SandboxPath {
                    r#type: Some(sandbox_path::Type::Parent.into()),
                    path: path.to_owned(),
                }),
                ..Source::default()
            }),
            ..Volume::default()
        }
    }

    #[test]
    fn tasks_see_the_same_folder() {
        let sandbox = tempfile::tempdir().unwrap();
        let tasks = ["a", "b"].map(|name| sandbox.path().join(name));
        for task in &tasks {
            link(&volume("data/all", "shared"), sandbox.path(), task).unwrap();
        }
        fs::write(tasks[0].join("data/all/file"), "text").unwrap();
        let read = fs::read_to_string(tasks[1].join("data/all/file"));
        assert_eq!(read.unwrap(), "text");
    }

    #[test]
    fn a_persistent_volume_is_linked_only_if_the_agent_has_attached_it() {
        use messages::v1::resource::DiskInfo;
        let sandbox = tempfile::tempdir().unwrap();
        let task = sandbox.path().join("task");
        let resource = Resource {
            disk: Some(Box::new(DiskInfo {
                persistence: Some(Default::default()),
                volume: Some(volume("data/", "")),
                source: None,
            })),
            ..Resource::default()
        };
        link_persistent(&resource, sandbox.path(), &task).unwrap_err();
        fs::create_dir(sandbox.path().join("data")).unwrap();
        link_persistent(&resource, sandbox.path(), &task).unwrap();
        fs::write(task.join("data/file"), "").unwrap();
        assert!(sandbox.path().join("data/file").exists());
    }

    fn host(path: &str) -> Volume {
        Volume {
            source: None,
            host_path: Some(path.to_owned()),
            ..volume("./data/", "")
        }
    }

    #[test]
    fn folders_of_the_host_and_fetched_files_are_linked() {
        let (sandbox, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let task = sandbox.path().join("task");
        fs::write(sandbox.path().join("fetched"), "text").unwrap();
        for volume in [
            host(outside.path().to_str().unwrap()),
            volume("file", "fetched"),
        ] {
            // The second call is that of another task with the same ID.
            link(&volume, sandbox.path(), &task).unwrap();
            link(&volume, sandbox.path(), &task).unwrap();
        }
        fs::copy(task.join("file"), task.join("data/copy")).unwrap();
        assert_eq!(fs::read(outside.path().join("copy")).unwrap(), b"text");
    }

    #[test]
    fn other_volumes_are_refused() {
        let sandbox = tempfile::tempdir().unwrap();
        let refused = |volume: &Volume| {
            let task = sandbox.path().join("task");
            link(volume, sandbox.path(), &task).unwrap_err()
        };
        assert!(refused(&volume("data", "../up")).contains("'..'"));
        assert!(refused(&volume("/etc", "shared")).contains("relative"));
        assert!(refused(&host("/no/such/folder")).contains("'host_path'"));
        let mut secret = volume("data", "");
        secret.source.as_mut().unwrap().set_type(Type::Secret);
        assert!(refused(&secret).contains("'source.secret'"));
        let mut read_only = volume("data", "shared");
        read_only.mode = volume::Mode::Ro.into();
        assert!(refused(&read_only).contains("'mode'"));
    }
}
