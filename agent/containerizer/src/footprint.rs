//! The disk space that containers take.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use messages::v1::volume::Mode;
use model::ids::ContainerId;
use model::resources::Resource;
use rustix::fs::{AtFlags, FileType, statat};

use crate::container::Container;
use crate::walk::{Step, Walk};

/// Size of a block in the metadata of files.
const BLOCK_BYTES: u64 = 512;

/// The size of the contents of folders.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FolderSize {
    /// Allocated space.
    pub bytes: u64,
    /// Files and folders. Hard links to a file count once.
    pub inodes: u64,
}

/// The space that a container takes on the file system of the work directory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Footprint {
    /// Its sandbox and its changes to images, with those of its nested containers.
    pub sandbox: FolderSize,
    /// Its writable persistent volumes.
    pub volumes: FolderSize,
    /// The part of `volumes` that is in those without a size.
    pub without_size: FolderSize,
    /// The part of `volumes` that is shared with a container earlier in the same measurement.
    pub repeated: FolderSize,
}

impl FolderSize {
    const fn add(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.inodes += other.inodes;
    }
}

/// Footprints by container.
pub type Footprints = BTreeMap<ContainerId, Footprint>;

/// Measures a container. `measured` has the sizes of the volumes of earlier ones, and gets those of this one. Blocks.
pub(crate) fn measure(
    container: &Container,
    nested: &[Arc<Container>],
    work_dir: &Path,
    measured: &mut BTreeMap<PathBuf, FolderSize>,
) -> Footprint {
    let mut sandbox = vec![container.directory.clone()];
    for container in nested.iter().map(Arc::as_ref).chain([container]) {
        sandbox.extend_from_slice(&container.record.get().images.changes);
    }
    let device = |path: &Path| fs::metadata(path).map(|it| it.dev()).ok();
    let is_read_only = |volume: &Resource| {
        let mount = volume.disk().and_then(|it| it.volume.as_ref());
        mount.is_some_and(|it| it.mode() == Mode::Ro)
    };
    let resources = container.resources();
    let volumes = resources.volumes().filter(|it| !is_read_only(it));
    let volumes =
        volumes.filter_map(|it| Some((it.volume_path(work_dir)?, it.is_unsized_volume())));
    let volumes: BTreeMap<_, _> = volumes
        .filter(|(it, _)| device(it) == device(work_dir))
        .collect();
    let mut footprint = Footprint {
        sandbox: size(&sandbox),
        ..Footprint::default()
    };
    for (folder, is_unsized) in volumes {
        if let Some(known) = measured.get(&folder) {
            footprint.repeated.add(*known);
        }
        let found = measured
            .entry(folder)
            .or_insert_with_key(|it| size(std::slice::from_ref(it)));
        footprint.volumes.add(*found);
        if is_unsized {
            footprint.without_size.add(*found);
        }
    }
    footprint
}

/// Returns the size of the contents of folders, without mounts in them. Blocks.
pub fn size(folders: &[PathBuf]) -> FolderSize {
    let mut size = FolderSize::default();
    for mut walk in folders.iter().filter_map(|it| Walk::inside(it).ok()) {
        let mut hard_links = BTreeSet::new();
        while let Some(step) = walk.step() {
            // Files can vanish at any time.
            if let Step::Entry(name) = step
                && let Ok(found) = statat(walk.folder(), &name, AtFlags::SYMLINK_NOFOLLOW)
            {
                let is_folder = FileType::from_raw_mode(found.st_mode).is_dir();
                if is_folder || found.st_nlink == 1 || hard_links.insert(found.st_ino) {
                    size.bytes += u64::try_from(found.st_blocks).unwrap_or(0) * BLOCK_BYTES;
                    size.inodes += 1;
                }
                if is_folder {
                    let _ = walk.enter(&name);
                }
            }
        }
    }
    size
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_count_and_links_do_not() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("a")).unwrap();
        fs::write(folder.path().join("a/b"), vec![1; 1 << 20]).unwrap();
        std::os::unix::fs::symlink("/", folder.path().join("root")).unwrap();
        fs::hard_link(folder.path().join("a/b"), folder.path().join("c")).unwrap();
        let size = size(&[folder.path().to_owned()]);
        assert!((1 << 20..2 << 20).contains(&size.bytes), "{size:?}");
        assert_eq!(size.inodes, 3);
    }

    #[test]
    fn changes_to_images_count_for_the_sandbox_also_in_nested_containers() {
        let work = tempfile::tempdir().unwrap();
        let [outer, inner] = ["a", "a.b"].map(|id| {
            let container = Container::in_folder(id, work.path());
            let upper = work.path().join(format!("upper-{id}"));
            fs::create_dir(&upper).unwrap();
            fs::write(upper.join("file"), "x").unwrap();
            container.record.get().images.changes.push(upper);
            container
        });
        let footprint = measure(&outer, &[inner], work.path(), &mut BTreeMap::new());
        assert_eq!(footprint.sandbox.inodes, 2);
    }
}
