//! The cgroups that a container sees in its image. Runtimes such as Java read their limits there.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use model::ids::ContainerId;

use super::{Cgroups, Controller, Version};

const MOUNT_POINT: &str = "/sys/fs/cgroup";

impl Cgroups {
    /// Returns the paths at which programs look for their cgroups, each with the container's cgroup.
    pub(crate) fn view(&self, id: &ContainerId) -> BTreeMap<PathBuf, PathBuf> {
        let top = Path::new(MOUNT_POINT);
        if self.version == Version::V2 {
            return [(top.to_owned(), self.folder(Controller::Freezer, id))].into();
        }
        let mut view = BTreeMap::new();
        for (&controller, folder) in &self.folders {
            // Containers share their cgroup in these.
            if matches!(controller, Controller::Systemd | Controller::Unified) {
                continue;
            }
            let hierarchy = folder.ancestors().nth(self.root.depth());
            let Some(name) = hierarchy.and_then(|it| it.file_name()?.to_str()) else {
                continue;
            };
            // A hierarchy such as `cpu,cpuacct` is also found under each of its names.
            for name in name.split(',').chain([name]) {
                view.insert(top.join(name), self.folder(controller, id));
            }
        }
        view
    }
}
