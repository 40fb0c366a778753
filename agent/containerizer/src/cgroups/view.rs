//! The cgroups that a container sees in its image. Runtimes such as Java read their limits there.
//!
//! They look for the path in `/proc/self/cgroup` below the mount point. In version 1, they first remove the root of the
//! mount from it. In version 2 they don't, so the container also needs a cgroup namespace, in which that path is `/`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use model::ids::ContainerId;
use procfs::process::MountInfo;

use super::{Cgroups, Controller, Version};

const MOUNT_POINT: &str = "/sys/fs/cgroup";

/// The controllers of version 1 that Java needs. It ignores all limits if one of them is not mounted.
const EXPECTED: [Controller; 4] = [
    Controller::Cpu,
    Controller::Cpuacct,
    Controller::Cpuset,
    Controller::Memory,
];

impl Cgroups {
    /// Returns whether programs find the [`view`](Self::view) only in a cgroup namespace.
    pub(crate) fn view_needs_namespace(&self) -> bool {
        self.version == Version::V2
    }

    /// Returns the paths at which programs look for their cgroups, each with the cgroup to show there. `limited` is the
    /// container whose limits hold for the container `id`.
    pub(crate) fn view(
        &self,
        id: &ContainerId,
        limited: &ContainerId,
    ) -> BTreeMap<PathBuf, PathBuf> {
        let top = Path::new(MOUNT_POINT);
        if self.version == Version::V2 {
            return [(top.to_owned(), self.folder(Controller::Freezer, limited))].into();
        }
        let own = self.folders.iter().filter_map(|(&controller, folder)| {
            // Containers share their cgroup in these.
            let is_shared = matches!(controller, Controller::Systemd | Controller::Unified);
            let hierarchy = folder.ancestors().nth(self.root.depth())?;
            (!is_shared).then(|| (hierarchy, self.folder(controller, id)))
        });
        // They also show the cgroups below the agent's, so only a container with limits gets them.
        let has_limits = EXPECTED.iter().any(|it| self.uses(*it));
        let inherited = self.inherited.iter();
        let inherited = inherited.filter(|(_, cgroup)| has_limits && cgroup.is_dir());
        let inherited = inherited.map(|(hierarchy, cgroup)| (hierarchy.as_path(), cgroup.clone()));
        let mut view = BTreeMap::new();
        // Own ones last, since a hierarchy can have both kinds of controllers.
        for (hierarchy, cgroup) in inherited.chain(own) {
            let Some(name) = hierarchy.file_name().and_then(|it| it.to_str()) else {
                continue;
            };
            // A hierarchy such as `cpu,cpuacct` is also found under each of its names.
            for name in name.split(',').chain([name]) {
                view.insert(top.join(name), cgroup.clone());
            }
        }
        view
    }
}

/// Returns the agent's own cgroups in the hierarchies of version 1 that runtimes expect. `own` is the text of
/// `/proc/self/cgroup`, with lines such as `4:cpu,cpuacct:/system.slice`.
pub(super) fn inherited(mounts: &[MountInfo], own: &str) -> BTreeMap<PathBuf, PathBuf> {
    let find = |controller: Controller| {
        let mount = mounts.iter().find(|it| controller.is_mounted_at(it))?;
        let mut lines = own
            .lines()
            .filter_map(|it| it.split_once(':')?.1.split_once(':'));
        let (_, path) =
            lines.find(|(names, _)| names.split(',').any(|it| it == controller.name()))?;
        let below = Path::new(path).strip_prefix(&mount.root).ok()?;
        Some((mount.mount_point.clone(), mount.mount_point.join(below)))
    };
    EXPECTED.into_iter().filter_map(find).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_agents_cgroups_are_found_below_the_roots_of_their_mounts() {
        let mounts = [
            "1 0 0:1 / /cg/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct",
            "2 0 0:2 /docker/a /cg/cpuset rw - cgroup cgroup rw,cpuset",
            "3 0 0:3 / /cg/pids rw - cgroup cgroup rw,pids",
        ];
        let mounts = mounts.map(|line| MountInfo::from_line(line).unwrap());
        let own = "3:pids:/\n2:cpuset:/docker/a\n1:cpu,cpuacct:/system.slice\n";
        let expected = [
            ("/cg/cpu,cpuacct", "/cg/cpu,cpuacct/system.slice"),
            ("/cg/cpuset", "/cg/cpuset"),
        ];
        let expected = expected.map(|(top, cgroup)| (top.into(), cgroup.into()));
        assert_eq!(inherited(&mounts, own), expected.into());
    }
}
