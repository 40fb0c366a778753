//! Checks of a definition's volumes.

use std::collections::BTreeSet;

use super::{MAX_AMOUNT, Problems};
use crate::spec::{
    Constraint, DiskChoice, DiskKind, Engine, GroupVolume, Operator, PLACEHOLDER_PATH, Task,
    Volume, VolumeSource,
};

/// Maximum number of its group's volumes that a task uses.
const MAX_GROUP_VOLUMES: usize = 64;

impl Problems {
    pub(super) fn volumes(&mut self, task: &Task) {
        let (mut paths, mut names) = (BTreeSet::new(), BTreeSet::new());
        for (index, Volume { path, source, .. }) in task.volumes.iter().enumerate() {
            let field = |name| format!("volumes/{index}/{name}");
            let is_new = !path.is_empty() && paths.insert(path);
            self.require(is_new, &field("path"), "must be unique, and not empty");
            match source {
                VolumeSource::Persistent { megabytes } => {
                    self.folder(&field("path"), path);
                    self.size(&field("source"), *megabytes);
                    if let Some(disk) = task.disks.get(path) {
                        self.disk(&field("disk"), disk, *megabytes);
                    }
                }
                VolumeSource::Group { name, megabytes } => {
                    self.folder(&field("path"), path);
                    self.size(&field("source"), megabytes.unwrap_or(1));
                    let is_valid = GroupVolume::is_name(name) && names.insert(name);
                    let message = format!("needs {}, used once", GroupVolume::NAME_RULE);
                    self.require(is_valid, &field("source"), &message);
                    // Docker would follow the links that another task puts into the volume.
                    let message = "a volume with a 'name' needs `containerizer: mesos`";
                    self.require(task.engine() == Engine::Mesos, "volumes", message);
                }
                VolumeSource::Secret(_) => {
                    let message =
                        "Docker can't mount a secret: use a variable, or the Mesos containerizer";
                    self.require(task.engine() == Engine::Mesos, &field("source"), message);
                }
                VolumeSource::Host(name) | VolumeSource::External { name, .. } => {
                    self.require(!name.is_empty(), &field("source"), "must not be empty");
                }
            }
        }
        let message = format!("must have at most {MAX_GROUP_VOLUMES} different names");
        self.require(names.len() <= MAX_GROUP_VOLUMES, "volumes", &message);
    }

    fn folder(&mut self, field: &str, path: &str) {
        let is_plain = !path.contains('/') && !matches!(path, "." | ".." | PLACEHOLDER_PATH);
        self.require(is_plain, field, "must be a folder's name, such as 'data'");
    }

    fn size(&mut self, field: &str, megabytes: u64) {
        let is_valid = (1.0..=MAX_AMOUNT).contains(&(megabytes as f64));
        self.require(is_valid, field, "needs a size from 1 to 10^12 MB");
    }

    fn disk(&mut self, path: &str, disk: &DiskChoice, megabytes: u64) {
        let is_bound = |most| disk.kind == DiskKind::Mount && most >= megabytes;
        let message = "a maximum size needs the type mount, and must not be below the size";
        self.require(disk.max_megabytes.is_none_or(is_bound), path, message);
        let is_pattern = |it: &Constraint| {
            it.field == "path" && matches!(it.operator, Operator::Like(_) | Operator::Unlike(_))
        };
        let is_valid = |it| disk.kind != DiskKind::Root && is_pattern(it);
        let message =
            "constraints need the type path or mount, and must be 'path LIKE' or 'path UNLIKE'";
        self.require(disk.constraints.iter().all(is_valid), path, message);
        self.constraints(&format!("{path}/constraints"), &disk.constraints);
    }
}
