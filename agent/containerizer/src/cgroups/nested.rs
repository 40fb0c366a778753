//! The cgroups of nested containers that have limits of their own (`share_cgroups: false`). They are below those of
//! the parent, whose limits hold for the sum.

use std::fs;
use std::path::{Path, PathBuf};

use model::ids::ContainerId;

use super::setup::move_to_leaf;
use super::{Cgroups, Controller, Version, create};
use crate::isolator::{IsolatorError, write};

/// The cgroup of version 2 to which the processes of the parent move. No container has a dot in its name.
const LEAF: &str = "executor.leaf";

/// The controllers that limit and measure such a container by itself.
const CONTROLLERS: [Controller; 3] = [Controller::Cpu, Controller::Cpuacct, Controller::Memory];

/// Returns the cgroup of version 1 below `folder` that a nested container has if it is separate. Containers that are
/// nested deeper share it.
pub(super) fn folder_in_v1(folder: &Path, id: &ContainerId) -> Option<PathBuf> {
    let mut names = id.as_str().split('.');
    let (root, child) = (names.next()?, names.next()?);
    Some(folder.join(root).join(format!("{root}.{child}")))
}

impl Cgroups {
    /// Prepares limits for the child of a top-level container. Must be called before [`create`](Self::create).
    pub(crate) fn separate(&self, id: &ContainerId) -> Result<(), IsolatorError> {
        let root = id.root();
        for controller in CONTROLLERS {
            let Some(folder) = self.folders.get(&controller) else {
                continue;
            };
            let parent = self.own_folder(folder, &root);
            match (self.version, controller) {
                (Version::V1, _) => {
                    // Before Linux 5.11, a memory limit need not hold for the cgroups below.
                    let hierarchy = parent.join("memory.use_hierarchy");
                    if fs::read_to_string(&hierarchy).is_ok_and(|it| it.trim() == "0") {
                        write(&hierarchy, 1)?;
                    }
                    folder_in_v1(folder, id).map_or(Ok(()), |own| create(&own))?;
                }
                (Version::V2, Controller::Cpuacct) => {}
                (Version::V2, _) => {
                    move_to_leaf(&parent, LEAF)?;
                    let enabled = format!("+{}", controller.name());
                    write(&parent.join("cgroup.subtree_control"), enabled)?;
                }
            }
        }
        Ok(())
    }

    /// Returns whether a container has another cgroup of a controller than its top-level container.
    pub(crate) fn is_separate(&self, controller: Controller, id: &ContainerId) -> bool {
        self.folder(controller, id) != self.folder(controller, &id.root())
    }

    /// Returns the cgroup of version 2 with the processes of a container whose children are separate.
    pub(crate) fn leaf(&self, id: &ContainerId) -> Option<PathBuf> {
        let leaf = self.folder(Controller::Freezer, id).join(LEAF);
        (self.version == Version::V2 && leaf.is_dir()).then_some(leaf)
    }
}
