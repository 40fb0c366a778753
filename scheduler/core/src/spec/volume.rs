//! The volumes of a task.
//!
//! A persistent volume belongs to one instance, or to the group. An instance that has only volumes of its group also gets
//! an empty *placeholder* of its own. So it is like any other instance with volumes: its CPUs and memory are reserved with
//! the placeholder, and the master lets no second task of it start while the first one runs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::Task;
use crate::Name;

/// The disk space that is reserved for a volume without a size.
pub const UNSIZED_MEGABYTES: u64 = 1;

/// The path of a placeholder in the sandbox.
pub const PLACEHOLDER_PATH: &str = ".mesos-placeholder";

/// The files of the host that every agent lets an image read.
pub const TIME_ZONE_FILES: [&str; 2] = ["/etc/localtime", "/etc/timezone"];

/// Maximum length of the name of a group's volume.
const MAX_NAME_BYTES: usize = 100;

static PLACEHOLDER: LazyLock<Volume> = LazyLock::new(|| Volume {
    path: PLACEHOLDER_PATH.to_owned(),
    read_only: false,
    source: VolumeSource::Persistent { megabytes: 1 },
});

/// A folder or file that a task sees.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    /// Its path in the container, or a relative one in the sandbox.
    pub path: String,
    /// Whether the task may only read it.
    pub read_only: bool,
    /// Its content.
    pub source: VolumeSource,
}

/// The content of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumeSource {
    /// A path on the agent. A relative one is in the sandbox, and may name a persistent volume.
    Host(String),
    /// Disk space that belongs to an instance, which then stays on its agent. Needs a relative path.
    Persistent {
        /// Its size.
        megabytes: u64,
    },
    /// A persistent volume of the task's group, which all tasks that name it share. Needs a relative path.
    Group {
        /// Its name in the group.
        name: String,
        /// Its size. A volume for which no task gives one has no quota.
        megabytes: Option<u64>,
    },
    /// A file with the value of a secret.
    Secret(Name),
    /// A volume of a Docker volume driver.
    External {
        /// Name of the volume.
        name: String,
        /// Name of the driver.
        driver: String,
        /// Options for the driver.
        options: BTreeMap<String, String>,
    },
}

/// A volume of the group, as one task uses it.
#[derive(Debug, Clone, Copy)]
pub struct GroupVolume<'a> {
    /// Its folder in the sandbox.
    pub folder: &'a Volume,
    /// Its name in the group.
    pub name: &'a str,
    /// Its size, if this task gives one.
    pub megabytes: Option<u64>,
}

impl Volume {
    /// Returns the folder in the sandbox for an instance's persistent volume at an absolute path.
    pub fn folder_for(path: &str) -> String {
        path.trim_matches('/').replace('/', "-")
    }
}

impl GroupVolume<'_> {
    /// The rule for names, as part of an error message.
    pub const NAME_RULE: &'static str = "a name of up to 100 letters, digits, '-', '_' and '.'";

    /// Returns whether a text follows [`Self::NAME_RULE`].
    pub fn is_name(text: &str) -> bool {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        (1..=MAX_NAME_BYTES).contains(&text.len()) && text.bytes().all(is_plain)
    }

    /// Returns the usual folder in the sandbox for the volume with this name.
    pub fn folder_for(name: &str) -> String {
        format!("volume-{name}")
    }
}

impl Task {
    /// Returns whether its instances stay on their agents.
    pub fn has_persistent_volumes(&self) -> bool {
        self.persistent_volumes().next().is_some()
    }

    /// Iterates over the persistent volumes that each instance has, with their sizes in MB: its own, or else the
    /// placeholder.
    pub fn persistent_volumes(&self) -> impl Iterator<Item = (&Volume, u64)> {
        let placeholder = self.needs_placeholder().then(|| &*PLACEHOLDER);
        self.volumes.iter().chain(placeholder).filter_map(with_size)
    }

    /// Iterates over the persistent volumes in which each instance keeps data of its own, with their sizes in MB.
    pub fn own_volumes(&self) -> impl Iterator<Item = (&Volume, u64)> {
        self.volumes.iter().filter_map(with_size)
    }

    /// Iterates over the volumes of its group that it uses.
    pub fn group_volumes(&self) -> impl Iterator<Item = GroupVolume<'_>> {
        self.volumes.iter().filter_map(|it| match &it.source {
            VolumeSource::Group { name, megabytes } => Some(GroupVolume {
                folder: it,
                name,
                megabytes: *megabytes,
            }),
            _ => None,
        })
    }

    /// Returns whether it may change the data of any persistent volume.
    pub fn writes_to_volumes(&self) -> bool {
        let own = self.own_volumes().map(|(it, _)| it);
        own.chain(self.group_volumes().map(|it| it.folder))
            .any(|it| !it.read_only)
    }

    /// Returns whether it uses a volume of its group.
    pub fn has_group_volumes(&self) -> bool {
        self.group_volumes().next().is_some()
    }

    /// Returns whether all its persistent data is in volumes of its group.
    pub fn needs_placeholder(&self) -> bool {
        self.has_group_volumes() && self.own_volumes().next().is_none()
    }

    /// Iterates over the folders in the sandbox whose data outlives the task.
    pub fn volume_folders(&self) -> impl Iterator<Item = &str> {
        let own = self.own_volumes().map(|(it, _)| it);
        let all = own.chain(self.group_volumes().map(|it| it.folder));
        all.map(|it| it.path.as_str())
    }

    /// Iterates over these folders, and over the volumes that mount one of them or a path in it. Each comes with the
    /// path of its data in the sandbox.
    pub fn persistent_mounts(&self) -> impl Iterator<Item = (&Volume, &str)> {
        let folders: BTreeSet<_> = self.volume_folders().collect();
        self.volumes.iter().filter_map(move |volume| {
            let data = match &volume.source {
                VolumeSource::Host(path) => path,
                VolumeSource::Persistent { .. } | VolumeSource::Group { .. } => &volume.path,
                VolumeSource::Secret(_) | VolumeSource::External { .. } => return None,
            };
            let folder = data.split('/').next()?;
            folders.contains(folder).then_some((volume, data.as_str()))
        })
    }
}

fn with_size(volume: &Volume) -> Option<(&Volume, u64)> {
    match volume.source {
        VolumeSource::Persistent { megabytes } => Some((volume, megabytes)),
        _ => None,
    }
}
