//! The folders of persistent volumes, and the disks that `--resources` names for them.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use agent_core::VolumeFolder;
use containerizer::remove_tree;
use messages::v1::resource::disk_info::{Source, source::Type};
use model::Resources;
use rustix::process::geteuid;
use thiserror::Error;

/// Mode of new folders, and of a volume in a closed folder.
const FOLDER_MODE: u32 = 0o755;
/// Mode of any other volume, as of a sandbox.
const CLOSED_VOLUME_MODE: u32 = 0o750;
/// Mode of the folder of a role's volumes, if they are mounted. An image can then give its volume any owner and mode.
const CLOSED_ROLE_MODE: u32 = 0o700;

/// The reason why a disk in `--resources` can't hold volumes.
#[derive(Debug, Error)]
#[error("--resources: cannot use the disk {disk}: {problem}")]
pub struct SourceError {
    disk: String,
    problem: String,
}

/// Checks the `PATH` and `MOUNT` disks among an agent's resources, and creates the roots of the former.
pub(crate) fn prepare_sources(work_dir: &Path, resources: &Resources) -> Result<(), SourceError> {
    let failed = |disk: &dyn ToString, problem: String| SourceError {
        disk: disk.to_string(),
        problem,
    };
    let mut roots = Vec::new();
    for disk in resources {
        if let Some(source) = disk.disk().and_then(|it| it.source.as_ref()) {
            if matches!(source.r#type(), Type::Raw | Type::Block) {
                tracing::warn!(%disk, "this disk is offered, but can't hold volumes; make it a PATH or MOUNT disk");
                continue;
            }
            let root = prepare_root(work_dir, source).map_err(|it| failed(disk, it.to_string()))?;
            roots.push((disk, root, source.r#type() == Type::Mount));
        }
    }
    let work_dir = fs::canonicalize(work_dir).unwrap_or_else(|_| work_dir.to_owned());
    for (disk, root, is_mount) in &roots {
        let below = roots.iter().filter(|other| other.1.starts_with(root));
        let problem = if root.starts_with(agent_core::paths::agents(&work_dir)) {
            "it is among the sandboxes, which get deleted; choose another root"
        } else if *is_mount && (work_dir.starts_with(root) || below.count() > 1) {
            "it contains --work_dir or another disk, which destroying its volume would delete; \
             make it a PATH disk"
        } else {
            continue;
        };
        return Err(failed(disk, problem.to_owned()));
    }
    Ok(())
}

/// Returns the real path of a disk's root.
fn prepare_root(work_dir: &Path, source: &Source) -> io::Result<PathBuf> {
    let root = match source.r#type() {
        Type::Path => source.path.as_ref().map(|it| it.root()),
        Type::Mount => source.mount.as_ref().map(|it| it.root()),
        Type::Block | Type::Raw | Type::Unknown => None,
    };
    let Some(root) = root.filter(|root| !root.is_empty() && source.id.is_none()) else {
        let text = "its source must be of the type PATH or MOUNT, with a root and without an id";
        return Err(io::Error::other(text));
    };
    let root = work_dir.join(root);
    match source.r#type() {
        Type::Mount => check_mounted(&root)?,
        _ => create_durably(&root)?,
    }
    fs::canonicalize(root)
}

/// Fails unless a file system is mounted at `path`. Otherwise data would go to the disk below.
fn check_mounted(path: &Path) -> io::Result<()> {
    // The table has octal escapes for the characters that separate its fields.
    let escaped = |c: char| match c {
        ' ' | '\t' | '\n' | '\\' => format!("\\{:03o}", u32::from(c)),
        _ => c.to_string(),
    };
    let real = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let wanted: String = real.to_string_lossy().chars().map(escaped).collect();
    let table = fs::read("/proc/self/mounts")?;
    let table = String::from_utf8_lossy(&table);
    match table
        .lines()
        .any(|line| line.split(' ').nth(1) == Some(&wanted))
    {
        true => Ok(()),
        false => Err(io::Error::other(format!(
            "no file system is mounted at '{}'; mount the disk there",
            path.display()
        ))),
    }
}

/// Creates a folder and its missing parents, so that they survive a power failure.
pub(crate) fn create_durably(path: &Path) -> io::Result<()> {
    create_with_mode(path, FOLDER_MODE)
}

fn create_with_mode(path: &Path, mode: u32) -> io::Result<()> {
    let Some(parent) = path.parent().filter(|_| !path.is_dir()) else {
        return Ok(());
    };
    create_durably(parent)?;
    // This succeeds if another thread was faster.
    let mut builder = DirBuilder::new();
    builder.recursive(true).mode(mode).create(path)?;
    sync(parent)
}

fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Returns whether all users of the machine may enter a folder. A missing one is not open.
fn is_open(folder: &Path) -> bool {
    folder.metadata().is_ok_and(|it| it.mode() & 0o001 != 0)
}

/// Returns whether all users of the machine can reach the files in a volume. Folders above `volumes/roles` don't count.
pub(crate) fn is_volume_open(path: &Path) -> bool {
    path.ancestors().take(2).all(is_open)
}

/// Creates the folder of a volume, closed to other users. Data that is already there stays as it is. `is_mounted` tells
/// whether this agent can mount volumes.
pub(crate) fn create(folder: &VolumeFolder, is_mounted: bool) -> Result<(), String> {
    let path = &folder.path;
    let above = path.parent().unwrap_or(path);
    let close_disk = || {
        check_mounted(path)?;
        let is_new = fs::read_dir(path)?
            .flatten()
            .all(|it| it.file_name() == "lost+found");
        match is_new && is_volume_open(path) && geteuid().is_root() {
            true => fs::set_permissions(path, Permissions::from_mode(CLOSED_VOLUME_MODE)),
            false => Ok(()),
        }
    };
    let create_folder = || {
        create_with_mode(
            above,
            if is_mounted {
                CLOSED_ROLE_MODE
            } else {
                FOLDER_MODE
            },
        )?;
        create_with_mode(
            path,
            if is_open(above) {
                CLOSED_VOLUME_MODE
            } else {
                FOLDER_MODE
            },
        )?;
        // An agent that was killed may have created `volumes/roles/ROLE/ID`, but not synced it.
        path.ancestors().skip(1).take(4).try_for_each(sync)
    };
    let created = match folder.is_mount_point {
        true => close_disk(),
        false => create_folder(),
    };
    created.map_err(|error| format!("Cannot create the volume at '{}': {error}", path.display()))
}

/// Deletes the data of a volume. Succeeds if there is none.
pub(super) fn erase(folder: &VolumeFolder) -> Result<(), String> {
    let path = &folder.path;
    let remove = |path: &Path| remove_tree(path).map_err(io::Error::other);
    let erase = || {
        if folder.is_mount_point {
            check_mounted(path)?;
            fs::read_dir(path)?.try_for_each(|entry| remove(&entry?.path()))?;
            return sync(path);
        }
        remove(path)?;
        path.parent().filter(|it| it.exists()).map_or(Ok(()), sync)
    };
    erase().map_err(|error| {
        format!(
            "Cannot delete all data of the destroyed volume at '{}': {error}; remove the cause, and the agent \
             deletes the rest",
            path.display()
        )
    })
}

#[cfg(test)]
mod tests {
    use model::Role;

    use super::*;

    #[test]
    fn creating_keeps_data_and_erasing_follows_no_link() {
        let work = tempfile::tempdir().unwrap();
        let folder = VolumeFolder {
            path: work.path().join("volumes/roles/web/v"),
            is_mount_point: false,
        };
        let outside = work.path().join("outside");
        fs::write(&outside, "").unwrap();
        create(&folder, false).unwrap();
        std::os::unix::fs::symlink(work.path(), folder.path.join("link")).unwrap();
        create(&folder, false).unwrap();
        assert!(folder.path.join("link").exists());
        for _ in 0..2 {
            erase(&folder).unwrap();
            assert!(!folder.path.exists() && outside.exists());
        }
    }

    #[test]
    fn new_volumes_are_closed_and_old_ones_stay_as_they_are() {
        let work = tempfile::tempdir().unwrap();
        let created = |name: &str, is_mounted| {
            let (path, is_mount_point) = (work.path().join(name), false);
            create(
                &VolumeFolder {
                    path: path.clone(),
                    is_mount_point,
                },
                is_mounted,
            )
            .unwrap();
            (
                is_volume_open(&path),
                path.metadata().unwrap().mode() & 0o777,
            )
        };
        create_durably(&work.path().join("old/a")).unwrap();
        assert_eq!(created("old/a", true), (true, 0o755));
        assert_eq!(created("old/b", true), (false, 0o750));
        assert_eq!(created("linked/a", false), (false, 0o750));
        assert_eq!(created("mounted/a", true), (false, 0o755));
    }

    #[test]
    fn the_folder_below_a_missing_mount_is_left_alone() {
        let work = tempfile::tempdir().unwrap();
        let folder = VolumeFolder {
            path: work.path().to_owned(),
            is_mount_point: true,
        };
        for result in [create(&folder, false), erase(&folder)] {
            assert!(result.unwrap_err().contains("mount the disk"));
        }
    }

    #[test]
    fn disks_that_would_lose_data_are_refused() {
        let work = tempfile::tempdir().unwrap();
        let prepare = |source: &str| {
            let disk = format!(
                r#"[{{"name":"disk","type":"SCALAR","scalar":{{"value":1}},"disk":{{"source":{source}}}}}]"#
            );
            let resources = Resources::parse(&disk, &Role::any()).unwrap();
            prepare_sources(work.path(), &resources).map_err(|error| error.to_string())
        };
        prepare(r#"{"type":"PATH","path":{"root":"a/b"}}"#).unwrap();
        assert!(work.path().join("a/b").is_dir());
        for (source, words) in [
            (r#"{"type":"PATH"}"#, "with a root"),
            (r#"{"type":"PATH","path":{"root":"slaves/x"}}"#, "sandboxes"),
            (r#"{"type":"MOUNT","mount":{"root":"a"}}"#, "mount the disk"),
            (
                r#"{"type":"MOUNT","mount":{"root":"/"}}"#,
                "contains --work_dir",
            ),
        ] {
            let error = prepare(source).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }
}
