//! Files of the host through which the root of an image reaches no more than any other user, such as `/etc/localtime`.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use messages::v1::volume::Mode;
use messages::v1::{ContainerInfo, Volume};

/// The folders in which such files can be. Elsewhere, the root of another container may own a path, and replace it.
const SYSTEM_FOLDERS: [&str; 2] = ["/etc", "/usr"];

const READABLE_BY_ALL: u32 = 0o004;
const WRITABLE_BY_OTHERS: u32 = 0o022;

/// Returns a container without its read-only volumes of public files. In the container itself, these get their real
/// paths, so that no link can change between this check and the mount.
pub(super) fn set_aside(container: &mut ContainerInfo) -> ContainerInfo {
    let mut others = Vec::new();
    for volume in &mut container.volumes {
        match real_path(volume) {
            Some(path) => volume.host_path = Some(path),
            None => others.push(volume.clone()),
        }
    }
    ContainerInfo {
        volumes: others,
        ..container.clone()
    }
}

/// Returns the path without links, if a volume is a read-only file that all may read, and that only root can replace.
fn real_path(volume: &Volume) -> Option<String> {
    let given = Path::new(volume.host_path.as_ref()?);
    if volume.mode() != Mode::Ro || given.is_relative() {
        return None;
    }
    let path = given.canonicalize().ok()?;
    let file = fs::symlink_metadata(&path).ok()?;
    let is_of_root = |it: &Path| {
        fs::symlink_metadata(it)
            .is_ok_and(|it| it.uid() == 0 && it.mode() & WRITABLE_BY_OTHERS == 0)
    };
    let is_public = file.is_file()
        && file.mode() & READABLE_BY_ALL != 0
        && SYSTEM_FOLDERS.iter().any(|it| path.starts_with(it))
        && path.ancestors().all(is_of_root);
    path.into_os_string()
        .into_string()
        .ok()
        .filter(|_| is_public)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_read_only_file_of_the_system_that_all_may_read_is_public() {
        let folder = tempfile::tempdir().unwrap();
        let [link, own] = ["link", "own"].map(|it| folder.path().join(it));
        std::os::unix::fs::symlink("/etc/passwd", &link).unwrap();
        fs::write(&own, "").unwrap();
        let real = |path: &Path, mode: Mode| {
            real_path(&Volume {
                host_path: Some(path.display().to_string()),
                mode: mode.into(),
                ..Volume::default()
            })
        };
        assert_eq!(real(&link, Mode::Ro).as_deref(), Some("/etc/passwd"));
        assert_eq!(real(&link, Mode::Rw), None);
        for path in [&own, Path::new("/etc"), Path::new("/etc/shadow")] {
            assert_eq!(real(path, Mode::Ro), None, "{}", path.display());
        }
    }
}
